//! Counters and atomic values: Kazoo's and Curator's formats, and no change is counted twice.
//!
//! Covers the behaviour of these tests: Kazoo `test_counter.py` (all five); Curator
//! `TestDistributedAtomicLong` (`testCorruptedValue`, `testForceSet`,
//! `testCompareAndSetWithFreshInstance`, `testBasic`, `testSimulation`), `TestSharedCount`
//! (`testSimple*`, `testMultiClientVersioned`, `testMultiClientDifferentSeed`,
//! `testDisconnectReconnectEventDoesNotFireValueWatcher`).

use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::Instant;

use zookeeper_blocking::recipes::{
    AtomicValue, Counter, Modeled, NameStyle, SharedCount, value::BinaryNumber, value::Codec,
    value::Number,
};
use zookeeper_blocking::{Acl, Applied, Client, Code, CreateMode, Error, RecipeError, Version};

use crate::fixtures::clients;
use crate::fixtures::clients::{is_late, ran_out};
use crate::fixtures::faults::figure;
use crate::fixtures::locks::{TestEnv, assert_code, assert_recipe_error, cancelled, ms};
use crate::fixtures::nodes::{assert_ours, in_callback, we, whole};
use crate::support::forge::{AUTO, Forge};
use crate::support::server::Place;
use crate::support::wait::scaled;
use crate::support::wire::op;

fn counter<N: Number>(client: &Client) -> Counter<N> {
    Counter::new(client, "/counter").expect("legal")
}

fn binary<N: BinaryNumber>(client: &Client) -> Counter<N> {
    counter(client).name_style(NameStyle::Curator)
}

fn stored(env: &TestEnv) -> Vec<u8> {
    let mut raw = env.raw();
    let data = raw.get(&whole(env, "/counter")).expect("there").0;
    raw.close();
    data
}

fn store(env: &TestEnv, data: &[u8]) {
    let mut raw = env.raw();
    let path = whole(env, "/counter");
    if raw.set(&path, data, -1).is_err() {
        raw.create(&path, data, 0).expect("new");
    }
    raw.close();
}

/// Kazoo `test_int_counter`, `test_counter_value_type`.
#[test]
fn integers_are_written_as_kazoo_writes_them() {
    let env = TestEnv::new();
    let counter: Counter = counter(&env.client());
    assert_eq!(counter.get().expect("answered"), 0);
    let change = counter.add(2).expect("counted");
    assert_eq!((change.before, change.after, change.lost), (0, 2, 0));
    assert_eq!(stored(&env), b"2");
    counter.add(-7).expect("counted");
    assert_eq!(stored(&env), b"-5");
    // As Kazoo makes it: empty. And as a person would type it.
    for (text, value) in
        [(&b""[..], 0), (b"41", 41), (b" 7\n", 7), (b"-9223372036854775808", i64::MIN)]
    {
        store(&env, text);
        assert_eq!(counter.get().expect("a number"), value);
    }
}

/// Kazoo `test_float_counter`.
#[test]
fn floats_are_written_as_kazoo_writes_them() {
    let env = TestEnv::new();
    let counter: Counter<f64> = counter(&env.client());
    counter.add(2.1).expect("counted");
    assert_eq!(stored(&env), b"2.1");
    counter.add(-3.1).expect("counted");
    assert_eq!(stored(&env), b"-1.0");
    counter.set(1e16).expect("set");
    assert_eq!(stored(&env), b"1e+16");
    store(&env, b"inf");
    assert_eq!(counter.get().expect("a number"), f64::INFINITY);
}

/// Kazoo `test_int_curator_counter`; Curator `testBasic`.
#[test]
fn binary_numbers_are_written_as_curator_writes_them() {
    let env = TestEnv::new();
    let client = env.client();
    let four: Counter<i32> = binary(&client);
    four.add(i32::MAX).expect("counted");
    assert_eq!(stored(&env), [0x7f, 0xff, 0xff, 0xff]);
    four.set(-i32::MAX).expect("set");
    assert_eq!(stored(&env), [0x80, 0, 0, 1]);
    let eight: Counter<i64> = binary(&client);
    assert_recipe_error(eight.get(), RecipeError::Unreadable);
    eight.set(-2).expect("set");
    assert_eq!(stored(&env), [0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xfe]);
    assert_eq!(eight.add(3).expect("counted").after, 1);
}

/// Curator `testCorruptedValue`.
#[test]
fn data_that_is_no_number_is_reported_and_left_alone() {
    let env = TestEnv::new();
    let client = env.client();
    // The last but one is a Python integer.
    for junk in [&b"three"[..], b"\xff\xfe", b"9223372036854775808", b"1.5"] {
        store(&env, junk);
        let counter: Counter = counter(&client);
        assert_recipe_error(counter.get(), RecipeError::Unreadable);
        assert_recipe_error(counter.add(1), RecipeError::Unreadable);
        assert_eq!(stored(&env), junk);
    }
    let counter: Counter = counter(&client);
    counter.set(i64::MAX).expect("set");
    assert_recipe_error(counter.add(1), RecipeError::Overflow);
    assert_eq!(counter.get().expect("kept"), i64::MAX);
}

/// Curator `testCompareAndSetWithFreshInstance`, `testForceSet`, `initialize`.
#[test]
fn value_is_set_only_if_it_is_the_expected_one() {
    let env = TestEnv::new();
    let client = env.client();
    let counter: Counter = counter(&client);
    assert!(counter.compare_and_set(0, 10).expect("answered"), "none is 0");
    assert!(!counter.compare_and_set(0, 11).expect("answered"));
    assert!(!counter.initialize(5).expect("answered"));
    assert_eq!(counter.get().expect("answered"), 10);
    let same = counter.update(|_| None).expect("answered");
    assert_eq!((same.before, same.after), (10, 10));
    assert_eq!(client.exists("/counter").expect("answered").expect("there").version, 0);
    let other = AtomicValue::new(&client, "/other").expect("legal");
    assert!(other.initialize("x").expect("answered"));
    other.set("y").expect("set");
    assert_eq!(other.get().expect("answered"), b"y");
}

/// Curator `testSimulation`.
#[test]
#[ignore = "takes long; use scripts/test"]
fn additions_of_many_clients_are_all_counted() {
    let env = TestEnv::new();
    let clients: Vec<_> = (0..4).map(|_| env.client()).collect();
    let lost = AtomicUsize::new(0);
    let start = Instant::now();
    thread::scope(|scope| {
        for number in 0..8 {
            let counter: Counter = counter(&clients[number % 4]);
            let lost = &lost;
            scope.spawn(move || {
                for _ in 0..25 {
                    let change = counter.add(1).expect("counted");
                    assert_eq!(change.after, change.before + 1);
                    lost.fetch_add(change.lost as usize, Ordering::Relaxed);
                }
            });
        }
    });
    figure("counter: 200 additions by 8 threads, lost tries", (start.elapsed(), lost));
    assert_eq!(counter::<i64>(&clients[0]).get().expect("answered"), 200);
}

#[test]
fn whoever_loses_too_often_goes_on_with_a_lock() {
    let env = TestEnv::new();
    let counter: Counter = counter(&env.client());
    let counter = counter.promote_to_lock("/lock", 2).expect("legal");
    let rival = env.client();
    let mut tries = 0;
    let change = counter
        .update(|number| {
            tries += 1;
            assert_eq!(env.nodes().len(), usize::from(tries > 2), "try {tries}");
            if tries < 5 {
                AtomicValue::new(&rival, "/counter").expect("legal").set("1").expect("set");
            }
            Some(number + 1)
        })
        .expect("the rival gives up");
    assert_eq!((change.after, change.lost), (2, 4));
    env.await_nodes(0);
}

#[test]
fn deadline_and_cancel_end_a_change_that_always_loses() {
    let env = TestEnv::new();
    let client = env.client();
    let value = AtomicValue::new(&client, "/counter").expect("legal");
    let rival = value.clone();
    let lose = move |_: &[u8]| {
        rival.set("theirs").expect("set");
        Some(b"ours".to_vec())
    };
    assert!(value.try_update(lose.clone()).expect("answered").is_none());
    value.set("7").expect("set");
    let (counter, rival): (Counter, _) = (counter(&client), value.clone());
    let lose_number = |_| {
        rival.set("7").expect("set");
        Some(8)
    };
    assert!(counter.try_update(lose_number).expect("answered").is_none());
    let late = counter.update_timeout(scaled(ms(50)), lose_number);
    assert!(late.as_ref().is_err_and(ran_out), "{late:?}");
    value.set("theirs").expect("set");
    let start = Instant::now();
    let late = value.update_timeout(scaled(ms(200)), lose.clone());
    let took = start.elapsed();
    // Unknown if the deadline came just in the middle of a write, which lost all the same.
    assert!(late.as_ref().is_err_and(ran_out), "{late:?}");
    assert_eq!(value.get().expect("answered"), b"theirs");
    assert!(took >= scaled(ms(200)), "{took:?}");
    let ended = cancelled(|| value.cancel(), || value.update(lose));
    assert_recipe_error(ended, RecipeError::Cancelled);
    assert_eq!(value.get().expect("answered"), b"theirs");
}

/// The answer is lost with the connection: the addition was made, or it was not.
#[test]
#[ignore = "takes long; use scripts/test"]
fn lost_reply_is_reported_and_lost_request_is_repeated_and_nothing_counts_twice() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let client = env.through(&proxy).connect().expect("serves");
    let counter: Counter = counter(&client);
    let mut expected = 0;
    // The first is a create, the later ones set.
    for code in [op::CREATE, op::SET_DATA, op::SET_DATA] {
        proxy.drop_request(code);
        let change = counter.add(1).expect("not made, so made again");
        expected += 1;
        assert_eq!((change.after, change.lost), (expected, 0));
    }
    proxy.drop_reply_to(op::SET_DATA);
    let error = counter.add(1).expect_err("nobody can tell");
    expected += 1;
    assert_eq!(error.applied(), Applied::Unknown, "{error}");
    assert_eq!(counter.get().expect("answered"), expected, "made once");
    // A read is repeated, whatever happens to it.
    proxy.drop_reply_to(op::GET_DATA);
    assert_eq!(counter.add(1).expect("counted").after, expected + 1);
    client.delete("/counter", Version::Any).expect("there");
    proxy.drop_reply_to(op::CREATE);
    let error = counter.add(1).expect_err("nobody can tell");
    assert_eq!(error.applied(), Applied::Unknown, "{error}");
    assert_eq!(counter.get().expect("answered"), 1, "made once");
}

/// Version -1 means any version to servers before 3.9.
#[test]
#[ignore = "needs Apache's server, for a forged log; use scripts/test"]
fn version_minus_one_is_refused_and_not_overwritten_blindly() {
    let log = Forge::new()
        .create("/counter", b"7", AUTO)
        .set_data("/counter", b"7", -2)
        .set_data("/counter", b"7", -1)
        .finish();
    let server = Place::start_with_log(log);
    let client = clients::connect(&server.connect_string()).expect("serves");
    let counter: Counter = counter(&client);
    assert_eq!(client.exists("/counter").expect("answered").expect("forged").version, -1);
    let refused = counter.add(1);
    assert!(matches!(refused, Err(Error::Invalid { .. })), "{refused:?}");
    assert_eq!(counter.get().expect("answered"), 7);
}

#[test]
fn parents_are_made_again_when_somebody_removed_them() {
    let env = TestEnv::new();
    let client = env.client();
    let counter: Counter = Counter::new(&client, "/a/b/counter").expect("legal");
    for _ in 0..2 {
        assert_eq!(counter.add(3).expect("counted").after, 3);
        client.delete_recursive("/a").expect("there");
    }
    counter.set(4).expect("set");
    assert_eq!(counter.get().expect("answered"), 4);
}

#[test]
fn acl_is_on_the_node_and_on_every_parent() {
    let env = TestEnv::new();
    let counter: Counter = Counter::new(&we(&env), "/a/counter").expect("legal");
    counter.acl([Acl::creator_all()]).add(1).expect("counted");
    assert_ours(&env, &["/a", "/a/counter"]);
    let stranger: Counter = Counter::new(&env.client(), "/a/counter").expect("legal");
    assert_code(stranger.add(1), Code::NoAuth);
}

#[test]
fn counters_work_in_callbacks_and_cost_two_requests() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let client = env.through(&proxy).connect().expect("serves");
    let counter: Counter = counter(&client);
    let own = counter.clone();
    assert_eq!(in_callback(&client, move || own.add(1)).expect("counted").after, 1);
    proxy.reset_counts();
    counter.add(1).expect("counted");
    assert_eq!(proxy.counts().to_server.requests(), 2);
}

#[test]
fn counter_on_a_pinned_session_does_not_go_on_in_the_next() {
    let env = TestEnv::new();
    let client = env.client();
    let session = client.session().expect("connected");
    let pinned: Counter = counter(&session);
    pinned.add(1).expect("counted");
    client.create("/ephemeral", "", CreateMode::Ephemeral).expect("new");
    client.close().expect("acknowledged");
    assert!(pinned.add(1).is_err());
    assert_eq!(stored(&env), b"1");
}

/// Curator `TestSharedCount`: `testBasic`, `testSimpleVersioned`, `testMultiClientVersioned`,
/// `testMultiClientDifferentSeed`.
#[test]
fn shared_count_is_set_by_version_and_seen_by_all() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let client = env.through(&proxy).connect().expect("serves");
    let count = SharedCount::new(&client, "/a/count", 3).expect("legal");
    let other = SharedCount::new(&env.client(), "/a/count", 9).expect("legal");
    assert_eq!(other.recv().expect("answered"), 9, "none yet: its seed");
    let read = count.get().expect("made");
    assert_eq!((read.value, read.version()), (3, 0));
    assert_eq!(other.recv().expect("made"), 3, "the first seed counts");
    assert_eq!(env.raw().get(&whole(&env, "/a/count")).expect("there").0, [0, 0, 0, 3]);
    assert!(count.try_set(&read, 4).expect("answered"));
    assert!(!other.try_set(&read, 5).expect("answered"), "it is not what was read any more");
    assert_eq!(other.recv().expect("set"), 4);
    other.set(6).expect("set");
    let read = count.get().expect("there");
    assert_eq!(read.value, 6);
    proxy.drop_request(op::SET_DATA);
    assert!(count.try_set(&read, 7).expect("made again"));
    let read = count.get().expect("there");
    proxy.drop_reply_to(op::SET_DATA);
    let error = count.try_set(&read, 8).expect_err("nobody can tell");
    assert_eq!(error.applied(), Applied::Unknown);
    assert_eq!(other.get().expect("there").value, 8);
    let counter: Counter<i32> =
        Counter::new(&client, "/a/count").expect("legal").name_style(NameStyle::Curator);
    assert_eq!(counter.add(1).expect("counted").after, 9);
}

#[test]
fn shared_count_reports_changes_and_not_lost_connections() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let client = env.through(&proxy).connect().expect("serves");
    let count = SharedCount::new(&client, "/count", 3).expect("legal");
    count.set(4).expect("set");
    assert_eq!(count.recv().expect("set"), 4);
    assert_eq!(count.try_recv().expect("answered"), None);
    for value in [5, 6] {
        proxy.cut();
        client.sync("/").or_else(|_| client.sync("/")).expect("connected again");
        let nothing = count.recv_timeout(scaled(ms(60)));
        assert!(is_late(&nothing), "{nothing:?}");
        // Set while there is no connection.
        proxy.refuse();
        proxy.cut();
        SharedCount::new(&env.client(), "/count", 0).expect("legal").set(value).expect("set");
        proxy.accept();
        assert_eq!(count.recv().expect("connected again"), value);
    }
}

#[test]
fn update_that_changes_nothing_does_not_wait_for_other_writers_to_stop() {
    let env = TestEnv::new();
    let client = env.client();
    let counter: Counter = Counter::new(&client, "/busy").expect("legal");
    let overtaken = |number: i64| {
        assert!(number < 10, "it starts over again and again");
        counter.add(1).expect("added");
        None
    };
    counter.update(overtaken).expect("left as it is");
    let modeled = Modeled::new(&client, "/busy", Codec::text()).expect("legal");
    modeled.update(overtaken).expect("left as it is");
}
