//! Updates whose node is deleted and created again while their function runs.

use std::thread::sleep;

use zookeeper_blocking::recipes::value::Codec;
use zookeeper_blocking::recipes::{AtomicValue, Counter, Modeled};
use zookeeper_blocking::testing::Direction;
use zookeeper_blocking::{Client, CreateMode, Version};

use super::env::{HOUR, PROMPTLY, TestEnv, ms};
use crate::in_virtual_time;

const NODE: &str = "/value";

/// Adds 1 to the number in [`NODE`], and calls its second argument in each attempt.
type Update = fn(&Client, &mut dyn FnMut());

const UPDATES: [(&str, Update); 4] = [
    ("Client", |zk, during| {
        zk.update(NODE, |old| next(old, during)).expect("updated");
    }),
    ("AtomicValue", |zk, during| {
        AtomicValue::new(zk, NODE)
            .expect("legal")
            .update(|old| next(old, during))
            .expect("updated");
    }),
    ("Counter", |zk, during| {
        let counter = Counter::<i64>::new(zk, NODE).expect("legal");
        counter.update(|old| next_number(old, during)).expect("updated");
    }),
    ("Modeled", |zk, during| {
        let modeled = Modeled::<i64>::new(zk, NODE, Codec::text()).expect("legal");
        modeled.update(|old| next_number(old, during)).expect("updated");
    }),
];

fn next_number(old: i64, during: &mut dyn FnMut()) -> Option<i64> {
    during();
    Some(old + 1)
}

fn next(old: &[u8], during: &mut dyn FnMut()) -> Option<Vec<u8>> {
    let old = String::from_utf8_lossy(old).parse().expect("a number");
    next_number(old, during).map(|new| new.to_string().into_bytes())
}

/// Replaces the node by a new one, whose version is 0 again.
fn recreate(operator: &Client, number: i64) {
    operator.delete_recursive(NODE).expect("deleted");
    operator.create(NODE, number.to_string(), CreateMode::Persistent).expect("new");
}

fn stored(operator: &Client) -> String {
    String::from_utf8(operator.get_data(NODE).expect("there").0).expect("text")
}

#[test]
fn slow_update_starts_over_with_a_node_that_was_created_again() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let (zk, operator) = (env.client(), env.client());
        for (name, update) in UPDATES {
            recreate(&operator, 1);
            let mut attempts = 0;
            update(&zk, &mut || {
                attempts += 1;
                if attempts == 1 {
                    recreate(&operator, 100);
                }
                sleep(PROMPTLY);
            });
            assert_eq!((&*stored(&operator), attempts), ("101", 2), "{name}");
        }
        let value = AtomicValue::new(&zk, NODE).expect("legal");
        recreate(&operator, 1);
        let mut replace = || {
            recreate(&operator, 100);
            sleep(PROMPTLY);
        };
        assert_eq!(value.try_update(|old| next(old, &mut replace)).expect("answered"), None);
        assert_eq!(stored(&operator), "100");
    });
}

/// An update that keeps losing reads ahead, so the read of its next attempt seems to take no time.
#[test]
fn update_that_has_lost_for_a_long_time_still_notices_a_new_node() {
    in_virtual_time(|sim| {
        sim.set_time_limit(HOUR);
        let env = TestEnv::new(sim);
        let (zk, operator) = (env.client().with_timeout(HOUR), env.client());
        for (name, update) in UPDATES {
            recreate(&operator, 0);
            let mut attempts = 0;
            update(&zk, &mut || {
                attempts += 1;
                if attempts <= 30 {
                    recreate(&operator, 100 * attempts);
                }
                sleep(PROMPTLY);
            });
            assert_eq!(stored(&operator), "3001", "{name}");
        }
    });
}

#[test]
fn only_a_slow_update_reads_twice() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let network = env.zk.proxy().expect("a port");
        let (zk, operator) = (network.client().expect("serves"), env.client());
        let round_trip = ms(500);
        network.delay(Direction::ToClient, round_trip);
        recreate(&operator, 0);
        for (name, update) in UPDATES {
            for (work, round_trips) in [(round_trip / 2, 2), (2 * round_trip, 3)] {
                let began = sim.now();
                // A new ACL is no reason to start over.
                let acl = operator.get_acl(NODE).expect("there").0;
                update(&zk, &mut || {
                    operator.set_acl(NODE, acl.clone(), Version::Any).expect("there");
                    sleep(work);
                });
                let waited = sim.now() - began - work;
                assert_eq!(waited.as_millis() / round_trip.as_millis(), round_trips, "{name}");
            }
        }
    });
}
