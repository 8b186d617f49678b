//! Which values the callback of a configuration gets.

use std::sync::mpsc::{Receiver, channel};
use std::thread::sleep;

use zookeeper_blocking::recipes::watch::Subscription;
use zookeeper_blocking::recipes::{Configuration, value::from_text};
use zookeeper_blocking::{Client, CreateMode, Version};
use zookeeper_sim::Sim;

use super::env::{PROMPTLY, TestEnv};
use crate::in_virtual_time;

/// Returns a client, and a configuration with the value 1.
fn open(sim: Sim) -> (Client, Configuration<u32>) {
    let zk = TestEnv::new(sim).client();
    zk.create("/limit", "1", CreateMode::Persistent).expect("new");
    let limit = Configuration::open(&zk, "/limit", from_text).expect("read");
    (zk, limit)
}

/// Writes a value, and waits until it has arrived.
fn set(zk: &Client, value: u32) {
    zk.set_data("/limit", value.to_string(), Version::Any).expect("there");
    sleep(PROMPTLY);
}

struct Calls {
    values: Receiver<u32>,
    _subscription: Subscription,
}

impl Calls {
    fn of(limit: &Configuration<u32>) -> Self {
        let (sender, values) = channel();
        Self { values, _subscription: limit.on_change(move |value| _ = sender.send(**value)) }
    }

    fn take(&self) -> Vec<u32> {
        sleep(PROMPTLY);
        self.values.try_iter().collect()
    }
}

#[test]
fn change_between_get_and_on_change_is_reported_once() {
    in_virtual_time(|sim| {
        let (zk, limit) = open(sim);
        let other = limit.clone();
        assert_eq!(*other.get(), 1);
        set(&zk, 2);
        assert_eq!(*limit.get(), 2, "a later get does not make up for the first");
        let calls = Calls::of(&limit);
        assert_eq!(calls.take(), [2]);
        set(&zk, 3);
        assert_eq!((calls.take(), *other.get()), (vec![3], 3));
    });
}

#[test]
fn first_value_after_the_default_is_reported() {
    in_virtual_time(|sim| {
        let zk = TestEnv::new(sim).client();
        let limit = Configuration::open_with_default(&zk, "/limit", 0, from_text).expect("read");
        assert_eq!(*limit.get(), 0);
        zk.create("/limit", "1", CreateMode::Persistent).expect("new");
        sleep(PROMPTLY);
        assert_eq!(Calls::of(&limit).take(), [1]);
    });
}

#[test]
fn callback_of_another_clone_does_not_hide_a_missed_change() {
    in_virtual_time(|sim| {
        let (zk, limit) = open(sim);
        let other = limit.clone();
        let early = Calls::of(&other);
        assert_eq!(*limit.get(), 1);
        set(&zk, 2);
        assert_eq!(Calls::of(&limit).take(), [2]);
        assert_eq!((early.take(), *other.get()), (vec![2], 2));
    });
}

#[test]
fn program_that_has_missed_nothing_gets_no_call() {
    in_virtual_time(|sim| {
        let (zk, limit) = open(sim);
        set(&zk, 2);
        assert_eq!(Calls::of(&limit).take(), [0; 0], "no get has returned the old value");
        // Each round is a run of a program that restarts itself at each call.
        for value in 2..5 {
            assert_eq!(*limit.get(), value);
            let calls = Calls::of(&limit);
            assert_eq!(calls.take(), [0; 0]);
            set(&zk, value + 1);
            assert_eq!(calls.take(), [value + 1]);
        }
    });
}

#[test]
fn callback_of_the_same_handle_does_not_hide_a_missed_change() {
    in_virtual_time(|sim| {
        let (zk, limit) = open(sim);
        let early = Calls::of(&limit);
        assert_eq!(*limit.get(), 1);
        set(&zk, 2);
        assert_eq!(Calls::of(&limit).take(), [2]);
        assert_eq!(early.take(), [2]);
        assert_eq!(Calls::of(&limit).take(), [0; 0], "each first call needs its own outdated get");
    });
}

#[test]
fn program_that_polls_and_restarts_at_each_call_restarts_once() {
    in_virtual_time(|sim| {
        let (zk, limit) = open(sim);
        let first_run = Calls::of(&limit);
        assert_eq!(*limit.get(), 1);
        set(&zk, 2);
        assert_eq!(first_run.take(), [2]);
        drop(first_run);
        assert_eq!(Calls::of(&limit).take(), [0; 0]);
    });
}
