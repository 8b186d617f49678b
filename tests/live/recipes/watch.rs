//! `DataWatch` and `ChildrenWatch`: the latest state is always reported, once.
//!
//! Covers the behaviour of these tests: Kazoo `test_watchers.py`: `test_data_watcher`,
//! `test_data_watcher_once`, `test_data_watcher_with_event`, `test_func_style_data_watch`,
//! `test_datawatch_across_session_expire`, `test_func_stops`, `test_no_such_node`,
//! `test_no_such_node_for_children_watch`, `test_watcher_evaluating_to_false`,
//! `test_watcher_repeat_delete`, `test_watcher_with_closing`, `test_child_watcher`,
//! `test_child_watch_session_loss`, `test_child_stop_on_session_loss`,
//! `test_patient_children_watch`. Not: what is of Python only (decorators, argument counts).

use std::sync::mpsc::{Receiver, channel};
use std::thread;
use std::time::Instant;

use zookeeper_blocking::recipes::{
    ChildrenWatch, DataWatch, watch::NodeChildren, watch::NodeData, watch::Subscription,
    watch::TryRecv,
};
use zookeeper_blocking::{
    Client, Code, CreateMode, Error, RecipeError, Result, Version, WatcherType, op,
};

use crate::fixtures::clients::{doomed, expire, is_late, patience};
use crate::fixtures::faults::figure;
use crate::fixtures::locks::{TestEnv, assert_code, assert_recipe_error, cancelled, ms};
use crate::fixtures::nodes::{in_callback, whole};
use crate::support::wait::{eventually, scaled};

fn data_watch(client: &Client) -> DataWatch {
    DataWatch::new(client, "/node").expect("legal")
}

fn text(seen: Option<NodeData>) -> Option<String> {
    seen.map(|node| String::from_utf8(node.data).expect("text"))
}

/// Returns the next state that the watch reports.
#[track_caller]
fn next(watch: &DataWatch) -> Option<String> {
    text(watch.recv_timeout(patience()).expect("something new"))
}

/// A callback's states as a queue.
#[track_caller]
fn follow(client: &Client) -> (Subscription, Receiver<Result<Option<NodeData>>>) {
    let (sender, receiver) = channel();
    let following = DataWatch::new(client, "/node").expect("legal").on_change(move |seen| {
        let _ = sender.send(seen);
    });
    (following.expect("open"), receiver)
}

#[track_caller]
fn heard(receiver: &Receiver<Result<Option<NodeData>>>) -> Option<String> {
    text(receiver.recv_timeout(patience()).expect("called").expect("no error"))
}

#[track_caller]
fn assert_nothing_new(watch: &DataWatch) {
    let result = watch.recv_timeout(scaled(ms(60)));
    assert!(is_late(&result), "{result:?}");
}

/// Whether the server still holds a watch of this client's on the path.
fn is_watched(client: &Client, path: &str) -> bool {
    client.call(op::CheckWatches::new(path, WatcherType::Any)).expect("answered")
}

#[test]
fn every_state_of_a_quiet_node_is_reported_once() {
    let env = TestEnv::new();
    let (client, writer) = (env.client(), env.client());
    let watch = data_watch(&client);
    let (following, states) = follow(&client);
    let mut expected = Vec::new();
    for round in 0..3 {
        expected.push(None);
        expected.push(Some(format!("made {round}")));
        expected.push(Some(format!("set {round}")));
        expected.push(Some(format!("set {round}")));
    }
    for (at, state) in expected.iter().enumerate() {
        match (at % 4, state) {
            (0, None) if at == 0 => {}
            (0, None) => writer.delete("/node", Version::Any).expect("there"),
            (1, Some(data)) => {
                writer.create("/node", data, CreateMode::Persistent).expect("new");
            }
            (_, Some(data)) => {
                writer.set_data("/node", data, Version::Any).expect("there");
            }
            _ => unreachable!("as made above"),
        }
        assert_eq!(&next(&watch), state, "state {at}");
        assert_eq!(&heard(&states), state, "state {at}");
        assert_eq!(watch.try_recv().expect("answered"), TryRecv::Unchanged);
    }
    assert_nothing_new(&watch);
    assert!(states.try_recv().is_err());
    drop(following);
}

/// A one-shot watch may skip changes, but it must not miss the last one.
#[test]
fn last_of_many_quick_writes_is_always_seen() {
    let env = TestEnv::new();
    let (client, writer) = (env.client(), env.client());
    writer.create("/node", "-", CreateMode::Persistent).expect("new");
    let watch = data_watch(&client);
    let (following, states) = follow(&client);
    const WRITES: usize = 10_000;
    let writing = thread::spawn(move || {
        for part in 0..10 {
            let writes = (0..WRITES / 10).map(|n| part * (WRITES / 10) + n + 1);
            let ops = writes.map(|n| op::SetData::new("/node", n.to_string()));
            for written in writer.submit_all(ops).expect("room") {
                written.expect("there");
            }
        }
        Instant::now()
    });
    let last = Some(WRITES.to_string());
    let mut seen = 1;
    let mut before = next(&watch);
    while before != last {
        let now = next(&watch);
        assert_ne!(now, before, "told twice");
        (before, seen) = (now, seen + 1);
    }
    let saw = Instant::now();
    let mut calls = 1;
    while heard(&states) != last {
        calls += 1;
    }
    let lag = saw.saturating_duration_since(writing.join().expect("no panic"));
    figure("writes, seen by a wait, by a callback, lag of the last", (WRITES, seen, calls, lag));
    assert_nothing_new(&watch);
    drop(following);
}

/// After a reconnect, the server reports less than what has happened.
#[test]
#[ignore = "takes long; use scripts/test"]
fn state_after_an_outage_is_seen_whatever_happened_during_it() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let client = env.through(&proxy).connect().expect("serves");
    let writer = env.client();
    type History = fn(&Client);
    let set: History = |zk| {
        zk.set_data("/node", "set", Version::Any).expect("there");
    };
    let make: History = |zk| drop(zk.create("/node", "made", CreateMode::Persistent).expect("new"));
    let delete: History = |zk| zk.delete("/node", Version::Any).expect("there");
    let histories = [
        (true, vec![], None),
        (true, vec![set], Some(Some("set"))),
        (true, vec![delete], Some(None)),
        (true, vec![delete, make], Some(Some("made"))),
        (true, vec![delete, make, delete], Some(None)),
        (true, vec![set, delete, make, set], Some(Some("set"))),
        (false, vec![], None),
        (false, vec![make], Some(Some("made"))),
        (false, vec![make, delete], None),
    ];
    for (number, (there, history, wanted)) in histories.iter().enumerate() {
        if *there {
            writer.create("/node", "old", CreateMode::Persistent).expect("new");
        }
        let old = there.then(|| "old".to_owned());
        client.sync("/").expect("connected");
        let watch = data_watch(&client);
        let (following, states) = follow(&client);
        assert_eq!((next(&watch), heard(&states)), (old.clone(), old), "{number}");
        proxy.refuse();
        proxy.cut();
        history.iter().for_each(|step| step(&writer));
        proxy.accept();
        match wanted {
            Some(state) => {
                let state = state.map(str::to_owned);
                assert_eq!((next(&watch), heard(&states)), (state.clone(), state), "{number}");
            }
            None => {
                client.sync("/").or_else(|_| client.sync("/")).expect("connected");
                assert_nothing_new(&watch);
                assert!(states.try_recv().is_err(), "{number}");
            }
        }
        drop((watch, following));
        let _ = writer.delete("/node", Version::Any);
    }
}

/// Kazoo `test_datawatch_across_session_expire`, `test_child_watch_session_loss`.
#[test]
fn watch_continues_in_the_next_session_and_reports_only_changes() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let (client, session) = doomed(|| env.through(&proxy));
    let writer = env.client();
    writer.create("/node", "1", CreateMode::Persistent).expect("new");
    let watch = data_watch(&client);
    let children = ChildrenWatch::new(&client, "/node").expect("legal");
    let (following, states) = follow(&client);
    assert_eq!((next(&watch), heard(&states)), (Some("1".into()), Some("1".into())));
    children.recv().expect("there");
    expire(&proxy, env.chroot.server(), &session);
    eventually("the next session", patience(), || client.session_id() != session.id());
    assert_nothing_new(&watch);
    writer.set_data("/node", "2", Version::Any).expect("there");
    assert_eq!((next(&watch), heard(&states)), (Some("2".into()), Some("2".into())));
    writer.create("/node/child", "", CreateMode::Persistent).expect("new");
    let seen = children.recv_timeout(patience()).expect("news").expect("there");
    assert_eq!(seen.names, ["child"]);
    drop(following);
}

#[test]
fn pinned_watch_ends_with_its_session() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let (client, session) = doomed(|| env.through(&proxy));
    let pinned = client.session().expect("connected");
    let watch = data_watch(&pinned);
    let (following, states) = follow(&pinned);
    assert_eq!((next(&watch), heard(&states)), (None, None));
    expire(&proxy, env.chroot.server(), &session);
    let result = watch.recv_timeout(patience());
    assert!(matches!(result, Err(Error::SessionExpired { .. })), "{result:?}");
    let last = states.recv_timeout(patience()).expect("called");
    assert!(matches!(last, Err(Error::SessionExpired { .. })), "{last:?}");
    drop(following);
}

/// Kazoo `ExistingDataWatch`, `test_no_such_node`.
#[test]
fn existing_watch_reports_that_the_node_is_gone() {
    let env = TestEnv::new();
    let client = env.client();
    assert_code(data_watch(&client).existing().recv(), Code::NoNode);
    client.create("/node", "1", CreateMode::Persistent).expect("new");
    let watch = data_watch(&client).existing();
    assert_eq!(next(&watch).as_deref(), Some("1"));
    client.delete("/node", Version::Any).expect("there");
    assert_code(watch.recv(), Code::NoNode);
    let (sender, receiver) = channel();
    let ended = watch.on_change(move |seen| {
        let _ = sender.send(seen);
    });
    assert_code(receiver.recv_timeout(patience()).expect("called"), Code::NoNode);
    drop(ended);
    assert_eq!(client.watch_count(), 0);
}

/// A watch that is stopped or dropped leaves nothing behind. Kazoo `test_func_stops`,
/// `test_watcher_with_closing`.
#[test]
fn dropped_watches_are_taken_back_here_and_on_the_server() {
    let env = TestEnv::new();
    let client = env.client();
    for there in [false, true] {
        if there {
            client.create("/node", "", CreateMode::Persistent).expect("new");
        }
        let watch = data_watch(&client);
        watch.recv().expect("answered");
        let (following, states) = follow(&client);
        heard(&states);
        assert!(is_watched(&client, "/node"));
        drop((watch, following));
        eventually("no watch left", patience(), || {
            client.watch_count() == 0 && !is_watched(&client, "/node")
        });
        // Stopped while the first read is on its way.
        for _ in 0..50 {
            drop(follow(&client));
        }
        client.sync("/").expect("connected");
        eventually("no watch left", patience(), || {
            client.watch_count() == 0 && !is_watched(&client, "/node")
        });
    }
    // A wait that times out keeps its watch for the next one, and only one.
    let watch = data_watch(&client);
    watch.recv().expect("there");
    for _ in 0..20 {
        let result = watch.recv_timeout(ms(1));
        assert!(is_late(&result));
    }
    assert_eq!(client.watch_count(), 1);
}

/// Reconnects and foreign events end no wait.
#[test]
fn wait_is_not_ended_by_events_that_are_not_its_turn() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let client = env.through(&proxy).connect().expect("serves");
    let writer = env.client();
    writer.create("/node", "1", CreateMode::Persistent).expect("new");
    let watch = data_watch(&client);
    assert_eq!(next(&watch).as_deref(), Some("1"));
    let waiting = thread::spawn(move || next(&watch));
    for round in 0..5 {
        proxy.cut();
        writer.create(&format!("/node/{round}"), "", CreateMode::Persistent).expect("new");
        client.sync("/").or_else(|_| client.sync("/")).expect("connected");
        client.remove_watches_local("/node", WatcherType::Any).expect("open");
        thread::sleep(ms(10));
        assert!(!waiting.is_finished());
    }
    writer.set_data("/node", "2", Version::Any).expect("there");
    assert_eq!(waiting.join().expect("no panic").as_deref(), Some("2"));
}

#[test]
fn wait_is_ended_by_cancel_and_at_its_deadline_also_behind_another() {
    let env = TestEnv::new();
    let client = env.client();
    let watch = data_watch(&client);
    watch.recv().expect("answered");
    let waiting: Vec<_> = (0..3)
        .map(|_| {
            let watch = watch.clone();
            thread::spawn(move || {
                assert_recipe_error(watch.recv(), RecipeError::Cancelled);
            })
        })
        .collect();
    thread::sleep(ms(30));
    let late = watch.recv_timeout(scaled(ms(100)));
    assert!(is_late(&late), "{late:?}");
    let all = || waiting.into_iter().for_each(|one| one.join().expect("no panic"));
    cancelled(|| watch.cancel(), all);
}

#[test]
fn waits_work_in_callbacks_and_cost_one_request_a_state() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let client = env.through(&proxy).connect().expect("serves");
    let writer = env.client();
    writer.create("/node", "1", CreateMode::Persistent).expect("new");
    let watch = data_watch(&client);
    let own = watch.clone();
    let seen = in_callback(&client, move || {
        let first = next(&own);
        writer.set_data("/node", "2", Version::Any).expect("there");
        (first, next(&own), writer)
    });
    assert_eq!((seen.0.as_deref(), seen.1.as_deref()), (Some("1"), Some("2")));
    proxy.reset_counts();
    for n in 0..10 {
        seen.2.set_data("/node", n.to_string(), Version::Any).expect("there");
        assert_eq!(next(&watch), Some(n.to_string()));
        assert_eq!(watch.try_recv().expect("answered"), TryRecv::Unchanged);
    }
    assert_eq!(proxy.counts().to_server.requests(), 10);
}

#[test]
fn slow_callback_gets_the_last_state_and_one_that_panics_is_called_again() {
    let env = TestEnv::new();
    let client = env.client();
    let writer = env.client();
    writer.create("/node", "0", CreateMode::Persistent).expect("new");
    let (sender, receiver) = channel();
    let (go, wait) = channel::<()>();
    let following = DataWatch::new(&client, "/node").expect("legal").on_change(move |seen| {
        let seen = text(seen.expect("no error")).expect("there");
        sender.send(seen.clone()).expect("the test waits");
        match seen.as_str() {
            "0" => wait.recv_timeout(patience()).expect("told to go on"),
            "9" => panic!("as a user's callback may"),
            _ => {}
        }
    });
    let following = following.expect("open");
    let heard = || receiver.recv_timeout(patience()).expect("called");
    assert_eq!(heard(), "0");
    for n in 1..10 {
        writer.set_data("/node", n.to_string(), Version::Any).expect("there");
    }
    go.send(()).expect("waits");
    assert_eq!(heard(), "9", "not each of them");
    writer.set_data("/node", "10", Version::Any).expect("there");
    assert_eq!(heard(), "10");
    drop(following);
    writer.set_data("/node", "11", Version::Any).expect("there");
    client.sync("/").expect("connected");
    in_callback(&client, || ());
    assert!(receiver.try_recv().is_err(), "dropped");
}

#[test]
fn closed_client_is_the_last_state_of_a_callback_and_ends_a_wait() {
    let env = TestEnv::new();
    let client = env.client();
    let watch = data_watch(&client);
    watch.recv().expect("answered");
    let (following, states) = follow(&client);
    assert_eq!(heard(&states), None);
    let waiting = thread::spawn(move || watch.recv_timeout(patience()));
    thread::sleep(ms(20));
    client.close().expect("acknowledged");
    let result = waiting.join().expect("no panic");
    assert!(matches!(result, Err(Error::Closed { .. })), "{result:?}");
    let last = states.recv_timeout(patience()).expect("called");
    assert!(matches!(last, Err(Error::Closed { .. })), "{last:?}");
    drop(following);
}

#[test]
fn following_does_not_keep_the_client_alive() {
    let env = TestEnv::new();
    let client = env.client();
    client.create("/ephemeral", "", CreateMode::Ephemeral).expect("new");
    let (following, states) = follow(&client);
    heard(&states);
    drop(client);
    assert!(env.raw().exists(&whole(&env, "/ephemeral")).is_err(), "the session is closed");
    drop(following);
}

/// Kazoo `test_child_watcher`, `test_no_such_node_for_children_watch`: here it waits for the node.
#[test]
fn children_are_reported_sorted_whenever_they_have_changed() {
    let env = TestEnv::new();
    let client = env.client();
    let watch = ChildrenWatch::new(&client, "/node").expect("legal");
    let next = || watch.recv_timeout(patience()).expect("news");
    assert_eq!(next(), None);
    client.create("/node", "", CreateMode::Persistent).expect("new");
    let empty: Option<NodeChildren> = next();
    assert_eq!(empty.expect("there").names, Vec::<String>::new());
    client.set_data("/node", "data", Version::Any).expect("there");
    for (name, wanted) in [("b", vec!["b"]), ("a", vec!["a", "b"]), ("c", vec!["a", "b", "c"])] {
        client.create(&format!("/node/{name}"), "", CreateMode::Persistent).expect("new");
        assert_eq!(next().expect("there").names, wanted);
    }
    // The same names, but not the same node.
    let again = client.transaction().delete("/node/b", Version::Any).create("/node/b", "");
    again.commit().expect("committed");
    assert_eq!(next().expect("there").names, ["a", "b", "c"]);
    client.delete_recursive("/node").expect("there");
    eventually("gone", patience(), || next().is_none());
}

#[test]
fn many_watches_cost_no_threads() {
    let env = TestEnv::new();
    let client = env.client();
    let (sender, receiver) = channel();
    let following: Vec<_> = (0..1_000)
        .map(|n| {
            let sender = sender.clone();
            let follow = move |_| {
                let _ = sender.send(n);
            };
            DataWatch::new(&client, &format!("/n{n}"))
                .expect("legal")
                .on_change(follow)
                .expect("open")
        })
        .collect();
    for _ in 0..1_000 {
        receiver.recv_timeout(patience()).expect("called");
    }
    // A callback may run before the count of watches is updated.
    eventually("each has its watch", patience(), || client.watch_count() == 1_000);
    client.create("/n500", "", CreateMode::Persistent).expect("new");
    assert_eq!(receiver.recv_timeout(patience()), Ok(500));
    drop(following);
    eventually("no watch left", patience(), || client.watch_count() == 0);
}

#[test]
fn try_recv_does_not_wait_for_a_thread_that_waits() {
    let env = TestEnv::new();
    let client = env.client();
    client.create("/node", "", CreateMode::Persistent).expect("new");
    let watch = data_watch(&client);
    watch.recv().expect("there");
    let waiting = watch.clone();
    let (sender, receiver) = channel();
    let waiter = thread::spawn(move || {
        sender.send(()).expect("the test goes on");
        // A `try_recv` that waits for this call lets it time out.
        waiting.recv_timeout(3 * patience())
    });
    receiver.recv().expect("begun");
    for _ in 0..20 {
        thread::sleep(ms(5));
        assert_eq!(watch.try_recv().expect("no error"), TryRecv::Unchanged);
    }
    client.set_data("/node", "new", Version::Any).expect("there");
    assert_eq!(text(waiter.join().expect("no panic").expect("news")).as_deref(), Some("new"));
}

#[test]
fn state_that_did_not_settle_in_time_is_returned_by_the_next_call() {
    let env = TestEnv::new();
    let client = env.client();
    client.ensure_path("/node/a").expect("made");
    let watch = ChildrenWatch::new(&client, "/node").expect("legal");
    // Longer than the time for it.
    assert!(is_late(&watch.wait_settled(patience(), ms(50))));
    let seen = watch.try_recv().expect("answered");
    assert!(matches!(&seen, TryRecv::Present(seen) if seen.names == ["a"]), "{seen:?}");
    client.create("/node/b", "", CreateMode::Persistent).expect("new");
    let ended = cancelled(|| watch.cancel(), || watch.wait_settled(patience(), 2 * patience()));
    assert_recipe_error(ended, RecipeError::Cancelled);
    let seen = watch.recv_timeout(patience()).expect("nobody has it").expect("there");
    assert_eq!(seen.names, ["a", "b"]);
    assert_eq!(watch.try_recv().expect("answered"), TryRecv::Unchanged, "it is told once");
    client.delete_recursive("/node").expect("there");
    assert_eq!(watch.try_recv().expect("answered"), TryRecv::Absent);
}
