//! `put_fenced` next to other writers. `live::faults::stalled_follower` has the late write.

use std::thread;

use zookeeper_blocking::recipes::{Modeled, value::Codec};
use zookeeper_blocking::testing::{Direction, Ensemble, Lag};
use zookeeper_blocking::{Client, RecipeError};

use super::env::{TestEnv, lock, ms};
use crate::in_virtual_time;

fn number(client: &Client) -> Modeled<u32> {
    Modeled::new(client, "/n", Codec::text()).expect("legal")
}

#[test]
fn threads_of_one_holder_each_write_once() {
    in_virtual_time(|sim| {
        let client = TestEnv::new(sim).client();
        let guard = lock(&client).acquire().expect("free");
        let value = number(&client);
        thread::scope(|threads| {
            for _ in 0..8 {
                threads.spawn(|| (0..5).for_each(|n| value.put_fenced(&n, &guard).expect("held")));
            }
        });
        // The first of the 40 writes creates the node.
        assert_eq!(value.get().expect("there").1.version, 39);
    });
}

#[test]
fn holder_on_a_lagging_server_replaces_a_value_that_it_has_not_seen() {
    in_virtual_time(|sim| {
        let servers = sim.ensemble(Ensemble::builder().members(3));
        let [lagging, _, leader] = servers.members() else { unreachable!() };
        leader.elect().expect("it runs");
        let other = number(&Client::connect(&leader.connect_string()).expect("serves"));
        let client = Client::connect(&lagging.connect_string()).expect("serves");
        let guard = lock(&client).acquire().expect("free");
        lagging.lag(Lag::UntilNeeded).expect("it runs");
        // The holder first misses the node's creation, and then a change.
        for n in [1, 2] {
            other.put(&0).expect("written");
            number(&client).put_fenced(&n, &guard).expect("held");
            assert_eq!(other.get().expect("there").0, n);
        }
    });
}

#[test]
fn holder_that_always_loses_to_a_faster_writer_is_told_why() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let network = env.zk.proxy().expect("a port");
        let client = network.client().expect("serves");
        let guard = lock(&client).acquire().expect("free");
        network.delay(Direction::ToServer, ms(400));
        let other = number(&env.client());
        other.put(&0).expect("written");
        thread::spawn(move || {
            while other.put(&0).is_ok() {
                thread::sleep(ms(50));
            }
        });
        // The deadline passes during the second read.
        let error = number(&client.with_timeout(ms(1_050))).put_fenced(&1, &guard).unwrap_err();
        assert!(matches!(error.recipe(), Some(RecipeError::TimedOut { .. })), "{error}");
    });
}
