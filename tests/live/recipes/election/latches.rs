//! Candidates in the background: latches, and elections that queue again.
//!
//! Covers the behaviour of these tests: Curator `TestLeaderLatch` (`testCallbackNotifyLeader`,
//! `testCallbackSilent`, `testNoServerAtStart`, `testProperCloseWithoutConnectionEstablished`,
//! `testWaiting`, `testErrorPolicies`), `TestLeaderSelector` (`testAutoRequeue`,
//! `testRotatingLeaders`, `testErrorPolicies`). "No server" means here that the client has lost its
//! connection.

use std::ops::ControlFlow;
use std::sync::Mutex;
use std::sync::mpsc::{Receiver, channel};
use std::thread;
use std::time::Instant;

use zookeeper_blocking::recipes::{
    Election, Latch, NameStyle, election::CloseMode, election::Leadership,
};
use zookeeper_blocking::{Acl, Client, Code, Error, RecipeError, Version, op};

use crate::fixtures::clients::{doomed, expire, is_late, patience};
use crate::fixtures::locks::{TestEnv, assert_recipe_error, cancelled, ms};
use crate::fixtures::nodes::{await_watching, we};
use crate::support::process;
use crate::support::process::test_name;
use crate::support::proxy::{Pick, Way};
use crate::support::wait::{eventually, scaled};
use crate::support::wire::op as ops;

fn election(client: &Client) -> Election {
    Election::new(client, "/lock").expect("a legal path")
}

/// A latch, and what its listener receives: fences, and `None`.
fn latch(client: &Client) -> (Latch, Receiver<Option<i64>>) {
    let (sender, receiver) = channel();
    let latch = election(client).latch(move |leadership| {
        // The test may have stopped receiving.
        let _ = sender.send(leadership.map(|leadership| leadership.fence()));
    });
    (latch.expect("a thread"), receiver)
}

#[track_caller]
fn hears(receiver: &Receiver<Option<i64>>) -> Option<i64> {
    receiver.recv_timeout(patience()).expect("told in time")
}

#[test]
fn latches_lead_one_after_the_other_and_are_notified_by_their_mode() {
    let env = TestEnv::new();
    let client = env.client();
    let (first, first_told) = latch(&client);
    first.wait_elected(patience()).expect("alone");
    let fence = hears(&first_told).expect("elected");
    assert_eq!((first.has_leadership(), first.fence()), (true, Some(fence)));
    let (second, second_told) = latch(&client);
    env.await_nodes(2);
    let (third, third_told) = latch(&client);
    env.await_nodes(3);
    assert!(!second.has_leadership() && second.fence().is_none());
    let timed_out = second.wait_elected(scaled(ms(100)));
    assert!(is_late(&timed_out), "{timed_out:?}");
    first.close(CloseMode::NotifyLeader).expect("led");
    assert_eq!(first_told.recv(), Ok(None));
    assert!(first_told.recv().is_err(), "its last word");
    let next = hears(&second_told).expect("elected");
    assert!(next > fence);
    second.close(CloseMode::Silent).expect("led");
    assert!(second_told.recv().is_err(), "not a word");
    assert!(hears(&third_told).expect("elected") > next);
    drop(third);
    eventually("resigned", patience(), || env.nodes().is_empty());
    assert_eq!(Vec::from_iter(third_told), [None], "a drop notifies");
    eventually("no watch left", patience(), || client.watch_count() == 0);
}

#[test]
fn leader_is_notified_before_another_is_elected() {
    let env = TestEnv::new();
    let book = std::sync::Arc::new(Mutex::new(Vec::new()));
    let note = |name: &'static str| {
        let book = book.clone();
        let listener = move |leadership: Option<&Leadership>| {
            book.lock().expect("no panic").push((name, leadership.is_some()));
            // This shows a listener that is notified late.
            thread::sleep(ms(30));
        };
        election(&env.client()).latch(listener).expect("a thread")
    };
    let first = note("first");
    first.wait_elected(patience()).expect("alone");
    let second = note("second");
    env.await_nodes(2);
    first.close(CloseMode::NotifyLeader).expect("led");
    second.wait_elected(patience()).expect("next");
    second.close(CloseMode::NotifyLeader).expect("led");
    let heard = book.lock().expect("no panic").clone();
    assert_eq!(heard, [("first", true), ("first", false), ("second", true), ("second", false)]);
}

#[test]
fn latch_whose_session_expires_is_notified_and_queues_again() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let (client, session) = doomed(|| env.through(&proxy));
    let (latch, receiver) = latch(&client);
    let fence = hears(&receiver).expect("elected");
    expire(&proxy, env.chroot.server(), &session);
    assert_eq!(hears(&receiver), None);
    assert!(hears(&receiver).expect("elected again") > fence);
    assert!(latch.has_leadership());
    latch.close(CloseMode::Silent).expect("led");
}

/// Curator's `SessionConnectionStateErrorPolicy`: a leader is one as long as its session is.
#[test]
fn latch_leads_on_over_a_cut_that_its_session_survives() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let client = env.through(&proxy).connect().expect("serves");
    let (latch, receiver) = latch(&client);
    let fence = hears(&receiver).expect("elected");
    for _ in 0..3 {
        proxy.cut();
        client.sync("/").or_else(|_| client.sync("/")).expect("connected again");
        assert_eq!(latch.fence(), Some(fence));
    }
    assert!(receiver.try_recv().is_err(), "nothing has changed");
    latch.close(CloseMode::Silent).expect("led");
    env.await_nodes(0);
}

#[test]
fn latch_without_a_server_leads_once_there_is_one_and_can_be_closed_before() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let client = env.through(&proxy).connect().expect("serves");
    proxy.refuse();
    proxy.cut();
    eventually("disconnected", patience(), || !client.state().is_connected());
    let (closed, closed_told) = latch(&client);
    let (stays, receiver) = latch(&client);
    let timed_out = stays.wait_elected(ms(100));
    assert!(matches!(timed_out, Err(Error::Timeout { .. })), "{timed_out:?}");
    let start = Instant::now();
    closed.close(CloseMode::NotifyLeader).expect("it only waited");
    assert!(start.elapsed() < patience());
    assert!(closed_told.recv().is_err(), "it never led");
    proxy.accept();
    assert!(hears(&receiver).is_some());
    env.await_nodes(1);
    drop(stays);
}

#[test]
fn latch_that_waits_leaves_the_line_when_it_is_closed_or_dropped() {
    let env = TestEnv::new();
    let client = env.client();
    let held = election(&client).campaign().expect("alone");
    for is_dropped in [false, true] {
        let (waiting, receiver) = latch(&client);
        env.await_nodes(2);
        if is_dropped {
            drop(waiting);
        } else {
            waiting.close(CloseMode::NotifyLeader).expect("stood");
        }
        env.await_nodes(1);
        assert!(receiver.recv().is_err(), "it never led");
    }
    held.resign().expect("led");
    let (latch, _told) = latch(&client);
    latch.wait_elected(patience()).expect("alone");
    client.close().expect("acknowledged");
    let closed = latch.close(CloseMode::Silent);
    assert!(closed.is_err(), "{closed:?}");
}

#[test]
fn latch_reports_why_it_has_stopped() {
    let env = TestEnv::new();
    let client = env.client();
    client.close().expect("acknowledged");
    let (latch, receiver) = latch(&client);
    let closed = latch.wait_elected(patience());
    assert!(matches!(closed, Err(Error::Closed { .. })), "{closed:?}");
    assert!(receiver.recv().is_err());
    let closed = latch.close(CloseMode::Silent);
    assert!(matches!(closed, Err(Error::Closed { .. })), "{closed:?}");
}

/// An administrator does so to have another leader.
#[test]
fn latch_whose_node_is_deleted_leads_no_more_and_stands_again() {
    let env = TestEnv::new();
    let (client, other) = (env.client(), env.client());
    let (first, first_told) = latch(&client);
    let fence = hears(&first_told).expect("elected");
    let (second, second_told) = latch(&other);
    env.await_nodes(2);
    let node = election(&client).leader().expect("answered").expect("the first").node;
    other.delete(&format!("/lock/{node}"), Version::Any).expect("there");
    assert_eq!(hears(&first_told), None);
    assert!(!first.has_leadership());
    assert!(hears(&second_told).expect("the next") > fence);
    env.await_nodes(2);
    assert!(second.has_leadership() && !first.has_leadership());
    second.close(CloseMode::Silent).expect("led");
    assert!(hears(&first_told).is_some(), "its turn again");
}

#[test]
fn latch_that_is_refused_says_why_and_leads_once_it_may() {
    let env = TestEnv::new();
    let we = we(&env);
    we.call(op::Create::new("/lock").acl([Acl::creator_all()])).expect("new");
    let (latch, receiver) = latch(&env.client());
    let refused = latch.wait_elected(patience()).expect_err("may not");
    assert_eq!(refused.code(), Some(Code::NoAuth), "{refused}");
    eventually("it says so", patience(), || {
        latch.failure().is_some_and(|error| error.code() == Some(Code::NoAuth))
    });
    we.call(op::SetAcl::new("/lock", [Acl::open()])).expect("ours");
    assert!(hears(&receiver).is_some());
    assert!(latch.has_leadership() && latch.failure().is_none());
}

#[test]
fn listener_that_panics_is_called_again() {
    let env = TestEnv::new();
    let (sender, receiver) = channel();
    let latch = election(&env.client()).latch(move |leadership| {
        sender.send(leadership.is_some()).expect("the test waits");
        assert!(leadership.is_none(), "as the test wants it");
    });
    let latch = latch.expect("a thread");
    assert_eq!(receiver.recv_timeout(patience()), Ok(true));
    latch.close(CloseMode::NotifyLeader).expect("led");
    assert_eq!(receiver.recv_timeout(patience()), Ok(false));
}

#[test]
#[cfg(target_os = "linux")]
fn thread_of_a_latch_ends_with_it() {
    process::alone(test_name!("thread_of_a_latch_ends_with_it"), || {
        let env = TestEnv::new();
        let client = env.client();
        let latches: Vec<_> = (0..5).map(|_| latch(&client)).collect();
        eventually("one leads", patience(), || latches.iter().any(|(it, _)| it.has_leadership()));
        drop(latches);
        eventually("no thread", patience(), || {
            !process::thread_names().iter().any(|name| name.starts_with("zk-latch"))
        });
    });
}

#[test]
fn election_that_runs_again_goes_to_the_end_of_the_line_each_time() {
    let env = TestEnv::new();
    let terms = Mutex::new(Vec::new());
    let run = |client: &Client, name: &'static str| {
        let election = election(client).name_style(NameStyle::Curator);
        let mut left = 5;
        election.run_again(|leadership| {
            terms.lock().expect("no panic").push((name, leadership.fence()));
            // Until the other stands in the line, or has had enough.
            let start = Instant::now();
            let others = || {
                let terms = terms.lock().expect("no panic");
                terms.iter().filter(|(whose, _): &&(&str, i64)| *whose != name).count()
            };
            while election.contenders().expect("answered").len() < 2
                && others() < 5
                && start.elapsed() < patience()
            {
                thread::sleep(ms(1));
            }
            left -= 1;
            if left > 0 { ControlFlow::Continue(()) } else { ControlFlow::Break(name) }
        })
    };
    thread::scope(|scope| {
        for name in ["a", "b"] {
            let (client, run) = (env.client(), &run);
            scope.spawn(move || assert_eq!(run(&client, name).expect("elected"), name));
        }
    });
    let terms = terms.lock().expect("no panic");
    assert_eq!(terms.len(), 10);
    for pair in terms.windows(2) {
        assert!(pair[0].0 != pair[1].0 && pair[0].1 < pair[1].1, "in turn: {terms:?}");
    }
    env.await_nodes(0);
}

#[test]
fn election_that_runs_again_ends_by_a_cancel() {
    let env = TestEnv::new();
    let held = election(&env.client()).campaign().expect("alone");
    let election = election(&env.client());
    let running = election.clone();
    let waiting = thread::spawn(move || running.run_again(|_| ControlFlow::<()>::Continue(())));
    env.await_nodes(2);
    election.cancel();
    assert_recipe_error(waiting.join().expect("no panic"), RecipeError::Cancelled);
    env.await_nodes(1);
    held.resign().expect("led");
    // And between two terms.
    let running = || election.run_again(|_| ControlFlow::<()>::Continue(()));
    let ended = cancelled(|| election.cancel(), running);
    assert_recipe_error(ended, RecipeError::Cancelled);
}

#[test]
fn latch_that_waits_has_left_the_line_when_its_close_returns() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let held = election(&env.client()).campaign().expect("alone");
    let client = env.through(&proxy).connect().expect("serves");
    let (waiting, _told) = latch(&client);
    env.await_nodes(2);
    await_watching(&client, 1);
    proxy.delay(Way::ToServer, ms(200));
    waiting.close(CloseMode::Silent).expect("stood");
    assert_eq!(
        env.nodes().len(),
        1,
        "it stands there until its session ends, if the program does now"
    );
    held.resign().expect("led");
}

#[test]
fn listener_of_a_latch_that_was_dropped_does_not_begin_to_lead() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let client = env.through(&proxy).connect().expect("serves");
    client.ensure_path("/lock").expect("made");
    let (sender, receiver) = channel::<Latch>();
    // The answer that elects it is on its way.
    proxy.before(Way::ToClient, Pick::Op(ops::GET_CHILDREN), 1, move || {
        drop(receiver.recv_timeout(patience()).expect("started"));
    });
    let (latch, told) = latch(&client);
    sender.send(latch).expect("waits for it");
    assert!(told.recv().is_err(), "it leads, and nobody will tell it to stop");
    env.await_nodes(0);
}

#[test]
fn latch_whose_node_is_being_created_has_left_the_line_when_its_close_returns() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let held = election(&env.client()).campaign().expect("alone");
    let client = env.through(&proxy).connect().expect("serves");
    proxy.delay(Way::ToClient, ms(300));
    let (starting, _told) = latch(&client);
    env.await_nodes(2);
    starting.close(CloseMode::Silent).expect("stood");
    assert_eq!(env.nodes().len(), 1);
    held.resign().expect("led");
}
