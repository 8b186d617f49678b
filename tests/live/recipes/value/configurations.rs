//! Typed values that are kept up to date.

use std::sync::mpsc::{RecvTimeoutError, channel};
use std::sync::{Arc, Mutex};

use zookeeper_blocking::recipes::{Configuration, value::ConfigurationProblem};
use zookeeper_blocking::{Client, Code, CreateMode, Result, Version};

use crate::fixtures::clients::{doomed, expire, patience};
use crate::fixtures::locks::{TestEnv, assert_code, ms};
use crate::fixtures::nodes::in_callback;
use crate::support::wait::eventually;

fn number(bytes: &[u8]) -> std::result::Result<i32, String> {
    let text = std::str::from_utf8(bytes).map_err(|error| error.to_string())?;
    text.parse().map_err(|error: std::num::ParseIntError| error.to_string())
}

fn limit(client: &Client) -> Result<Configuration<i32>> {
    Configuration::open(client, "/limit", number)
}

#[test]
fn wait_for_a_change_ends_with_the_client() {
    let env = TestEnv::new();
    let client = env.client();
    client.create("/limit", "1", CreateMode::Persistent).expect("new");
    let limit = limit(&client).expect("read");
    let (sender, receiver) = channel();
    std::thread::spawn(move || {
        let known = limit.get();
        let _ = sender.send(limit.wait_change(&known, std::time::Duration::MAX).is_none());
    });
    std::thread::sleep(ms(30));
    client.close().expect("closed");
    assert_eq!(receiver.recv_timeout(patience()), Ok(true), "it waits for what cannot come");
}

#[test]
fn new_values_come_by_themselves_and_bad_ones_replace_nothing() {
    let env = TestEnv::new();
    let (client, writer) = (env.client(), env.client());
    assert_code(limit(&client), Code::NoNode);
    writer.create("/limit", "many", CreateMode::Persistent).expect("new");
    let refused = limit(&client).expect_err("no number").to_string();
    let wanted = "open /limit: the node's value was rejected: invalid digit found in string";
    assert_eq!(refused, wanted);
    writer.set_data("/limit", "1", Version::Any).expect("there");
    let limit = limit(&client).expect("read");
    let (sender, receiver) = channel();
    let _subscription =
        limit.on_change(move |value| sender.send(**value).expect("the test listens"));
    let mut known = limit.get();
    assert!(*known == 1 && limit.problem().is_none());
    assert!(limit.wait_change(&known, ms(50)).is_none(), "the same is no change");
    for value in 2..5 {
        writer.set_data("/limit", value.to_string(), Version::Any).expect("there");
        known = limit.wait_change(&known, patience()).expect("told");
        assert_eq!((*known, receiver.recv_timeout(patience())), (value, Ok(value)));
    }
    writer.set_data("/limit", "none", Version::Any).expect("there");
    eventually("told what is wrong", patience(), || {
        matches!(limit.problem(), Some(ConfigurationProblem::Refused(_)))
    });
    let problem = limit.problem().map(|problem| problem.to_string()).unwrap_or_default();
    assert_eq!(problem, "the node's value was rejected: invalid digit found in string");
    assert_eq!(*limit.get(), 4);
    writer.delete("/limit", Version::Any).expect("there");
    eventually("told what is wrong", patience(), || {
        matches!(limit.problem(), Some(ConfigurationProblem::Missing))
    });
    assert_eq!(*limit.get(), 4);
    writer.create("/limit", "5", CreateMode::Persistent).expect("new");
    assert_eq!(receiver.recv_timeout(patience()), Ok(5));
    assert!(limit.problem().is_none());
    drop(limit);
    eventually("no watch left", patience(), || client.watch_count() == 0);
}

#[test]
fn value_is_fresh_after_expiry_and_the_last_stays_when_the_client_is_closed() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let (client, session) = doomed(|| env.through(&proxy));
    let writer = env.client();
    let limit =
        Configuration::open_with_default(&client, "/limit", 7, number).expect("there is none");
    assert!(matches!(limit.problem(), Some(ConfigurationProblem::Missing)));
    assert_eq!(*limit.get(), 7);
    expire(&proxy, env.chroot.server(), &session);
    writer.create("/limit", "8", CreateMode::Persistent).expect("new");
    eventually("fresh", patience(), || *limit.get() == 8);
    client.close().expect("acknowledged");
    eventually("told", patience(), || {
        matches!(limit.problem(), Some(ConfigurationProblem::Ended(_)))
    });
    assert_eq!(*limit.get(), 8);
}

#[test]
fn configurations_may_be_made_in_callbacks_and_a_callback_that_panics_is_called_again() {
    let env = TestEnv::new();
    let client = env.client();
    client.create("/limit", "1", CreateMode::Persistent).expect("new");
    let own = client.clone();
    let limit = in_callback(&client, move || limit(&own)).expect("read");
    let (sender, receiver) = channel();
    let _subscription = limit.on_change(move |value| {
        sender.send(**value).expect("the test listens");
        assert_ne!(**value, 2, "as a user's callback may");
    });
    for value in 2..4 {
        client.set_data("/limit", value.to_string(), Version::Any).expect("there");
        assert_eq!(receiver.recv_timeout(patience()), Ok(value));
    }
}

/// Looks at its configuration when it is dropped.
struct Curious(i32, Arc<Mutex<Option<Configuration<Self>>>>);

impl Drop for Curious {
    fn drop(&mut self) {
        let limit = self.1.lock().expect("no panic").clone();
        drop(limit.map(|limit| limit.get()));
    }
}

#[test]
fn value_that_is_replaced_may_look_at_the_new_one_when_it_is_dropped() {
    let env = TestEnv::new();
    let client = env.client();
    client.create("/limit", "1", CreateMode::Persistent).expect("new");
    let slot = Arc::<Mutex<Option<Configuration<Curious>>>>::default();
    let own = slot.clone();
    let read = move |bytes: &[u8]| Ok(Curious(number(bytes)?, own.clone()));
    let limit = Configuration::open(&client, "/limit", read).expect("read");
    *slot.lock().expect("no panic") = Some(limit.clone());
    let (sender, receiver) = channel();
    let _subscription = limit.on_change(move |value| {
        let _ = sender.send(value.0);
    });
    client.set_data("/limit", "2", Version::Any).expect("there");
    assert_eq!(receiver.recv_timeout(patience()), Ok(2));
    let last = slot.lock().expect("no panic").take();
    drop(last);
}

#[test]
fn value_is_reported_although_another_callback_or_the_check_panics() {
    let env = TestEnv::new();
    let client = env.client();
    client.create("/limit", "1", CreateMode::Persistent).expect("new");
    let limit = Configuration::open(&client, "/limit", |bytes| {
        assert_ne!(bytes, b"bad", "the check gives up");
        number(bytes)
    });
    let limit = limit.expect("read");
    let _panics = limit.on_change(|_| panic!("the first callback gives up"));
    let (sender, receiver) = channel();
    let subscription = limit.on_change(move |value| {
        let _ = sender.send(**value);
    });
    client.set_data("/limit", "2", Version::Any).expect("there");
    assert_eq!(receiver.recv_timeout(patience()), Ok(2));
    client.set_data("/limit", "bad", Version::Any).expect("there");
    eventually("a problem", patience(), || {
        matches!(limit.problem(), Some(ConfigurationProblem::Refused(_)))
    });
    client.set_data("/limit", "3", Version::Any).expect("there");
    assert_eq!(receiver.recv_timeout(patience()), Ok(3));
    drop(subscription);
    let gone = receiver.recv_timeout(patience());
    assert_eq!(gone, Err(RecvTimeoutError::Disconnected), "what the callback owned is dropped");
}

#[test]
fn callback_whose_turn_has_not_come_is_not_called_after_its_subscription_has_ended() {
    let env = TestEnv::new();
    let client = env.client();
    client.create("/limit", "1", CreateMode::Persistent).expect("new");
    let limit = limit(&client).expect("read");
    let (began, begins) = channel();
    let (go_on, waits) = channel::<()>();
    let _first = limit.on_change(move |_| {
        began.send(()).expect("the test listens");
        let _ = waits.recv();
    });
    let (sender, receiver) = channel();
    let second = limit.on_change(move |value| {
        let _ = sender.send(**value);
    });
    client.set_data("/limit", "2", Version::Any).expect("there");
    begins.recv_timeout(patience()).expect("called");
    drop(second);
    drop(go_on);
    assert_eq!(receiver.recv_timeout(patience()), Err(RecvTimeoutError::Disconnected));
}
