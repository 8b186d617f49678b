//! Additions and updates of one client: what they cost, and that each keeps its own outcome.

use std::thread;

use zookeeper_blocking::recipes::{AtomicValue, Counter};
use zookeeper_blocking::{Applied, Client, Error, RecipeError};

use crate::fixtures::clients::patience;
use crate::fixtures::locks::{TestEnv, cancelled, ms};
use crate::support::proxy::{Proxy, Way};
use crate::support::wait::eventually;
use crate::support::wire::op;

fn counter(client: &Client) -> Counter {
    Counter::new(client, "/counter").expect("legal")
}

fn sent(proxy: &Proxy, op: i32) -> usize {
    proxy.counts().to_server.ops.get(&op).copied().unwrap_or(0)
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn only_writer_notices_another() {
    let env = TestEnv::new();
    let proxy = env.proxy().near();
    let (client, other) = (env.through(&proxy).connect().expect("serves"), env.client());
    counter(&other).initialize(0).expect("answered");
    let own = counter(&client);
    for number in 1..=50 {
        assert_eq!(own.add(1).expect("counted").after, number);
    }
    assert_eq!(sent(&proxy, op::SET_DATA), 50);
    for round in 0..10 {
        counter(&other).add(100).expect("counted");
        let change = own.add(1).expect("counted");
        assert_eq!((change.before, change.lost), (150 + 101 * round, 0));
    }
}

#[test]
fn counter_that_was_created_again_with_the_same_version_is_read() {
    let env = TestEnv::new();
    let (own, other) = (counter(&env.client()), env.client());
    for _ in 0..3 {
        own.add(1).expect("counted");
    }
    other.delete("/counter", 2).expect("it has that version");
    for _ in 0..3 {
        counter(&other).add(100).expect("counted");
    }
    assert_eq!(own.add(1).expect("counted").after, 301);
}

#[test]
fn deadline_cancel_and_overflow_of_one_addition_leave_the_others_alone() {
    let env = TestEnv::new();
    let proxy = env.proxy().near();
    let client = env.through(&proxy).connect().expect("serves");
    counter(&client).set(1).expect("set");
    proxy.hold(Way::ToClient);
    thread::scope(|scope| {
        let add = |summand| {
            let own = counter(&client);
            scope.spawn(move || own.add_timeout(summand, patience()))
        };
        let first = add(2);
        eventually("it reads", patience(), || sent(&proxy, op::GET_DATA) == 1);
        let (second, too_large) = (add(4), add(i64::MAX));
        let late = counter(&client).add_timeout(8, ms(50)).expect_err("no reply");
        assert!(matches!(late, Error::Timeout { .. }) && late.applied() == Applied::No, "{late:?}");
        let own = counter(&client);
        let ended = cancelled(|| own.cancel(), || own.add(16)).expect_err("cancelled");
        assert_eq!((ended.recipe(), ended.applied()), (Some(&RecipeError::Cancelled), Applied::No));
        proxy.release(Way::ToClient);
        first.join().expect("no panic").expect("counted");
        second.join().expect("no panic").expect("counted");
        let too_large = too_large.join().expect("no panic").expect_err("too large");
        assert_eq!(too_large.recipe(), Some(&RecipeError::Overflow));
    });
    assert_eq!(counter(&client).get().expect("answered"), 7);
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn updates_of_threads_are_all_applied() {
    let env = TestEnv::new();
    let client = env.client();
    let value = AtomicValue::new(&client, "/value").expect("legal");
    let update = |_| drop(value.update(|old| Some([old, b"x"].concat())).expect("updated"));
    thread::scope(|scope| {
        for _ in 0..16 {
            scope.spawn(|| (0..20).for_each(update));
        }
    });
    assert_eq!(value.get().expect("answered").len(), 320);
}
