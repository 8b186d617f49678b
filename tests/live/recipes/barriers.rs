//! Barriers: no client passes early, no client hangs, and no node is left behind.
//!
//! Covers the behaviour of these tests: Kazoo `test_barrier.py` (all eight; of "own node existing
//! is re-used" what remains is that a lost answer makes no second member: each entry has a name of
//! its own here); Curator `TestDistributedBarrier` (`testBasic`, `testMultiBarrier`,
//! `testNoBarrier`, `testServerCrash`), `TestDistributedDoubleBarrier` (`testBasic`,
//! `testMultiClient`, `testOverSubscribed`, `testSpuriousWakeup`).

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicUsize, Ordering};
use std::sync::mpsc::channel;
use std::thread;
use std::time::Instant;

use zookeeper_blocking::recipes::{Barrier, DoubleBarrier, barrier::Inside};
use zookeeper_blocking::{Acl, Client, Code, CreateMode, Error, RecipeError, Version, WatcherType};

use crate::fixtures::clients::{doomed, expire, is_late, patience};
use crate::fixtures::faults::figure;
use crate::fixtures::locks::{TestEnv, assert_code, assert_recipe_error, cancelled, ms};
use crate::fixtures::nodes::{
    assert_ours, await_children, await_watchers, await_watching, children, in_callback, we, whole,
};
use crate::support::proxy::{Pick, Way};
use crate::support::wait::{eventually, scaled};
use crate::support::wire::op;

fn barrier(client: &Client) -> Barrier {
    Barrier::new(client, "/a/barrier").expect("legal")
}

fn double(client: &Client, count: usize) -> DoubleBarrier {
    DoubleBarrier::new(client, "/a/double", count).expect("legal")
}

/// Enters in a thread.
fn enter(barrier: &DoubleBarrier) -> thread::JoinHandle<Inside> {
    let barrier = barrier.clone();
    thread::spawn(move || barrier.enter().expect("all come in time"))
}

fn members(env: &TestEnv) -> Vec<String> {
    children(env, "/a/double").into_iter().filter(|name| name.len() == 32).collect()
}

#[track_caller]
fn await_members(env: &TestEnv, count: usize) {
    let start = Instant::now();
    while members(env).len() != count {
        assert!(start.elapsed() < patience(), "not {count} but {:?}", members(env));
        thread::sleep(ms(1));
    }
}

#[track_caller]
fn assert_late<T: std::fmt::Debug>(result: zookeeper_blocking::Result<T>) {
    assert!(is_late(&result), "{result:?}");
}

// ---- the simple one ----

#[test]
fn wait_passes_where_there_is_no_barrier_and_ends_when_it_is_removed() {
    let env = TestEnv::new();
    let client = env.client();
    let barrier = barrier(&client);
    barrier.wait().expect("there is none");
    assert!(barrier.try_wait().expect("answered"));
    assert!(!barrier.remove().expect("answered"));
    barrier.create().expect("made");
    barrier.create().expect("there");
    assert_eq!(client.get_data("/a/barrier").expect("there").0, b"");
    assert!(!barrier.try_wait().expect("answered"));
    assert_late(barrier.wait_timeout(ms(30)));
    eventually("its watch goes with the wait", patience(), || client.watch_count() == 0);
    let waiting: Vec<_> = (0..4)
        .map(|_| {
            let other = self::barrier(&env.client());
            thread::spawn(move || other.wait())
        })
        .collect();
    await_watchers(&env, "/a/barrier", 4);
    assert!(waiting.iter().all(|waiting| !waiting.is_finished()));
    assert!(barrier.remove().expect("answered"));
    for waiting in waiting {
        waiting.join().expect("no panic").expect("open");
    }
}

#[test]
fn wait_is_not_ended_by_cuts_and_expiry_and_is_ended_by_cancel() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let (client, session) = doomed(|| env.through(&proxy));
    let barrier = barrier(&client);
    barrier.create().expect("made");
    let waiting = {
        let barrier = barrier.clone();
        thread::spawn(move || barrier.wait())
    };
    let other = env.client();
    for _ in 0..3 {
        proxy.cut();
        thread::sleep(ms(20));
        other.set_data("/a/barrier", "", Version::Any).expect("there");
        let _ = client.remove_watches_local("/a/barrier", WatcherType::Any);
    }
    expire(&proxy, env.chroot.server(), &session);
    thread::sleep(ms(100));
    assert!(!waiting.is_finished());
    // The barrier is removed and created again while the waiter is disconnected. It stays closed.
    proxy.refuse();
    proxy.cut();
    other.delete("/a/barrier", Version::Any).expect("there");
    other.create("/a/barrier", "", CreateMode::Persistent).expect("gone");
    proxy.accept();
    thread::sleep(ms(50));
    assert!(!waiting.is_finished());
    proxy.refuse();
    proxy.cut();
    other.delete("/a/barrier", Version::Any).expect("there");
    proxy.accept();
    waiting.join().expect("no panic").expect("open");
    barrier.create().expect("made");
    let ended = cancelled(|| barrier.cancel(), || barrier.wait());
    assert_recipe_error(ended, RecipeError::Cancelled);
}

#[test]
fn barriers_work_in_callbacks() {
    let env = TestEnv::new();
    let client = env.client();
    barrier(&client).create().expect("made");
    let (own, other) = (client.clone(), env.client());
    in_callback(&client, move || {
        assert_late(barrier(&own).wait_timeout(ms(20)));
        let removing = thread::spawn(move || barrier(&other).remove());
        barrier(&own).wait().expect("open");
        removing.join().expect("no panic").expect("removed");
        let alone = double(&own, 1).enter().expect("enough");
        alone.leave().expect("alone");
    });
}

// ---- the double one ----

/// Kazoo `test_basic`, `test_two`, `test_three`; Curator `testMultiClient`.
#[test]
fn members_enter_together_and_leave_together() {
    let env = TestEnv::new();
    for count in 1..=5 {
        let clients: Vec<_> = (0..count).map(|_| env.client()).collect();
        let (came, left) = (AtomicI64::new(0), AtomicI64::new(0));
        thread::scope(|scope| {
            for client in &clients {
                let (came, left) = (&came, &left);
                scope.spawn(move || {
                    thread::sleep(ms(fastrand(10)));
                    came.fetch_add(1, Ordering::SeqCst);
                    let inside = double(client, count).enter().expect("all come");
                    assert_eq!(came.load(Ordering::SeqCst), count as i64);
                    thread::sleep(ms(fastrand(10)));
                    left.fetch_add(1, Ordering::SeqCst);
                    inside.leave().expect("all leave");
                    assert_eq!(left.load(Ordering::SeqCst), count as i64);
                });
            }
        });
        assert_eq!(members(&env), Vec::<String>::new());
    }
}

/// A number below `limit` from the clock: enough to mix up the order of threads.
fn fastrand(limit: u64) -> u64 {
    let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
    u64::from(now.expect("after 1970").subsec_micros()) % limit
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn rounds_follow_each_other_and_the_price_is_small() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let clients: Vec<_> = (0..3).map(|_| env.through(&proxy).connect().expect("serves")).collect();
    double(&clients[0], 1).enter().expect("alone").leave().expect("alone");
    proxy.reset_counts();
    let start = Instant::now();
    const ROUNDS: usize = 20;
    let (came, left) = (AtomicUsize::new(0), AtomicUsize::new(0));
    thread::scope(|scope| {
        for client in &clients {
            let (came, left) = (&came, &left);
            scope.spawn(move || {
                let barrier = double(client, 3);
                // Nothing but the barrier keeps the rounds apart.
                for round in 1..=ROUNDS {
                    came.fetch_add(1, Ordering::SeqCst);
                    let inside = barrier.enter().expect("all come");
                    assert!(came.load(Ordering::SeqCst) >= 3 * round, "in before all came");
                    left.fetch_add(1, Ordering::SeqCst);
                    inside.leave().expect("all leave");
                    assert!(left.load(Ordering::SeqCst) >= 3 * round, "out before all left");
                }
            });
        }
    });
    let requests = proxy.counts().to_server.requests() as f64 / (3 * ROUNDS) as f64;
    figure(
        "double barrier of 3: time a round, requests a member",
        (start.elapsed() / 20, requests),
    );
    assert!(requests < 16.0, "{requests}");
}

#[test]
fn member_that_dies_while_others_wait_counts_no_more() {
    let env = TestEnv::new();
    let (dying, staying) = (env.client(), env.client());
    let late = {
        let barrier = double(&dying, 3);
        thread::spawn(move || barrier.enter())
    };
    let first = enter(&double(&staying, 3));
    await_members(&env, 2);
    dying.close().expect("acknowledged");
    assert!(late.join().expect("no panic").is_err());
    await_members(&env, 1);
    assert!(double(&staying, 3).try_enter().expect("answered").is_none());
    let second = enter(&double(&staying, 3));
    await_members(&env, 2);
    thread::sleep(ms(50));
    assert!(!first.is_finished() && !second.is_finished(), "two of three");
    let third = double(&staying, 3).enter().expect("complete");
    drop((first.join().expect("no panic"), second.join().expect("no panic"), third));
    await_members(&env, 0);
}

#[test]
fn member_that_dies_inside_holds_up_nobody_who_leaves() {
    let env = TestEnv::new();
    let clients: Vec<_> = (0..3).map(|_| env.client()).collect();
    let entering: Vec<_> = clients.iter().map(|client| enter(&double(client, 3))).collect();
    let mut inside: Vec<_> =
        entering.into_iter().map(|entering| entering.join().expect("no panic")).collect();
    inside.sort_by_key(|inside| inside.path().to_owned());
    let lowest = inside.remove(0);
    let leaving: Vec<_> =
        inside.into_iter().map(|inside| thread::spawn(move || inside.leave())).collect();
    await_members(&env, 1);
    assert!(leaving.iter().all(|leaving| !leaving.is_finished()));
    // The one whom all wait for.
    lowest.session().close().expect("acknowledged");
    for leaving in leaving {
        leaving.join().expect("no panic").expect("nobody is left");
    }
    let left = lowest.leave();
    assert!(matches!(left, Err(Error::Closed { .. })), "{left:?}");
}

/// Only the last member opens the barrier. A reconnect or an unrelated event does not.
#[test]
fn cuts_and_foreign_events_let_nobody_in() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let client = env.through(&proxy).connect().expect("serves");
    let waiting = enter(&double(&client, 2));
    await_members(&env, 1);
    for round in 0..5 {
        proxy.cut();
        env.client().ensure_path(&format!("/a/double/junk{round}")).expect("made");
        client.sync("/").or_else(|_| client.sync("/")).expect("connected");
        let _ = client.remove_watches_local("/a/double/ready", WatcherType::Any);
        thread::sleep(ms(20));
        assert!(!waiting.is_finished(), "round {round}");
    }
    let second = double(&env.client(), 2).enter().expect("complete");
    drop((waiting.join().expect("no panic"), second));
}

/// Curator `testOverSubscribed`: the count is a threshold, not a limit.
#[test]
fn one_more_than_so_many_passes_too_and_those_of_the_next_round_hold_up_nobody() {
    let env = TestEnv::new();
    let client = env.client();
    let (first, second) = (enter(&double(&client, 2)), enter(&double(&client, 2)));
    let (first, second) = (first.join().expect("no panic"), second.join().expect("no panic"));
    let third = double(&client, 2).enter().expect("enough are inside");
    drop(third);
    await_members(&env, 2);
    first.leave_timeout(ms(1)).expect_err("the second is inside");
    // Members that leave do not wait for one that has arrived, but cannot enter yet.
    await_members(&env, 1);
    let next = enter(&double(&client, 3));
    await_members(&env, 2);
    second.leave().expect("alone, but for the next round");
    await_members(&env, 1);
    let last = double(&client, 2).enter().expect("complete");
    drop((last, next.join().expect("no panic")));
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn deadline_cancel_and_lost_answers_leave_no_member_behind() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let client = env.through(&proxy).connect().expect("serves");
    let barrier = double(&client, 2);
    assert_late(barrier.enter_timeout(scaled(ms(100))));
    await_members(&env, 0);
    let ended = cancelled(|| barrier.cancel(), || barrier.enter());
    assert_recipe_error(ended, RecipeError::Cancelled);
    await_members(&env, 0);
    eventually("no watch left", patience(), || client.watch_count() == 0);
    // Lost answers make no second member.
    for code in [op::CREATE2, op::EXISTS, op::GET_CHILDREN, op::GET_DATA] {
        proxy.drop_reply_to(code);
        let waiting = enter(&barrier);
        await_members(&env, 1);
        thread::sleep(ms(30));
        assert_eq!(members(&env).len(), 1);
        let second = double(&env.client(), 2).enter().expect("complete");
        proxy.drop_reply_to(op::DELETE);
        let first = waiting.join().expect("no panic");
        let leaving = thread::spawn(move || second.leave());
        first.leave().expect("all leave");
        leaving.join().expect("no panic").expect("all leave");
    }
    // The reply to the last member's write, which releases all members, is lost.
    proxy.drop_reply_to(op::MULTI);
    let waiting = enter(&double(&env.client(), 2));
    await_members(&env, 1);
    drop((barrier.enter().expect("complete"), waiting.join().expect("no panic")));
    await_members(&env, 0);
    // The last member to leave used another request, so the armed fault was not used.
    proxy.heal();
    client.sync("/").or_else(|_| client.sync("/")).expect("connected");
}

#[test]
fn waiting_member_comes_again_in_the_next_session_and_after_its_node_was_deleted() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let (client, session) = doomed(|| env.through(&proxy));
    let waiting = enter(&double(&client, 2));
    await_members(&env, 1);
    let before = members(&env);
    expire(&proxy, env.chroot.server(), &session);
    let start = Instant::now();
    while members(&env).is_empty() || members(&env) == before {
        assert!(start.elapsed() < patience());
    }
    // The whole barrier is deleted.
    let before = members(&env);
    env.client().delete_recursive("/a").expect("there");
    let start = Instant::now();
    while members(&env).is_empty() || members(&env) == before {
        assert!(start.elapsed() < patience());
    }
    let second = double(&env.client(), 2).enter().expect("complete");
    drop((waiting.join().expect("no panic"), second));
}

#[test]
fn leaving_with_an_expired_session_says_so() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let (client, session) = doomed(|| env.through(&proxy));
    let inside = double(&client, 1).enter().expect("enough");
    assert!(inside.session().is_alive());
    expire(&proxy, env.chroot.server(), &session);
    let left = inside.leave();
    assert!(matches!(left, Err(Error::SessionExpired { .. })), "{left:?}");
}

/// Kazoo's is silent, and "not participating".
#[test]
fn parent_that_is_ephemeral_is_named_in_the_error() {
    let env = TestEnv::new();
    let client = env.client();
    client.create("/brief", "", CreateMode::Ephemeral).expect("new");
    for path in ["/brief", "/brief/below"] {
        let double = DoubleBarrier::new(&client, path, 1).expect("legal");
        assert_code(double.enter().map(drop), Code::NoChildrenForEphemerals);
    }
    let barrier = Barrier::new(&client, "/brief/below").expect("legal");
    assert_code(barrier.create(), Code::NoChildrenForEphemerals);
    assert!(barrier.try_wait().expect("answered"), "there is none");
}

#[test]
fn acl_is_on_every_node() {
    let env = TestEnv::new();
    let client = we(&env);
    let barrier = barrier(&client).acl([Acl::creator_all()]);
    barrier.create().expect("made");
    let double = double(&client, 1).acl([Acl::creator_all()]).identifier("me");
    let inside = double.enter().expect("enough");
    assert_ours(&env, &["/a", "/a/barrier", "/a/double", "/a/double/ready", inside.path()]);
    let mut raw = env.raw();
    raw.auth("super:test").expect("as in scripts/zk-server");
    assert_eq!(raw.get(&whole(&env, inside.path())).expect("there").0, b"me");
    inside.leave().expect("alone");
    await_children(&env, "/a/double", 0);
}

/// Its delete was applied and the answer lost; then somebody closes the barrier again.
#[test]
fn barrier_of_the_next_round_stays_though_the_answer_to_its_removal_was_lost() {
    let env = TestEnv::new();
    let proxy = Arc::new(env.proxy());
    let own = barrier(&env.through(&proxy).connect().expect("serves"));
    let next = barrier(&env.client());
    own.create().expect("made");
    let (line, closing) = (proxy.clone(), next.clone());
    proxy.before(Way::ToClient, Pick::Op(op::DELETE), 1, move || {
        closing.create().expect("made");
        line.cut();
    });
    assert!(own.remove().expect("removed"));
    assert!(!next.try_wait().expect("answered"), "it was removed too");
}

/// The barrier opens again between the last member's look and its deletion of `ready`.
#[test]
fn last_member_that_leaves_keeps_the_ready_node_of_the_next_round() {
    let env = TestEnv::new();
    let (proxy, far) = (env.proxy(), env.proxy());
    let last = enter(&double(&env.through(&proxy).connect().expect("serves"), 3));
    let slow = env.through(&far).connect().expect("serves");
    let fast = double(&env.client(), 3);
    drop([enter(&fast), enter(&fast)].map(|other| other.join().expect("inside")));
    let last = last.join().expect("inside");
    await_members(&env, 1);
    let ((reached, has_looked), (go_on, may_go_on)) = (channel(), channel());
    proxy.before(Way::ToServer, Pick::Op(op::MULTI), 1, move || {
        reached.send(()).expect("awaited");
        may_go_on.recv_timeout(patience()).expect("in time");
    });
    let leaving = thread::spawn(move || last.leave());
    has_looked.recv_timeout(patience()).expect("alone");
    let barrier = double(&slow, 3);
    let waiting = thread::spawn(move || barrier.enter_timeout(patience()));
    await_watching(&slow, 2);
    far.hold(Way::ToServer);
    let _inside = fast.enter().expect("the third");
    go_on.send(()).expect("awaited");
    leaving.join().expect("no panic").expect("left");
    far.release(Way::ToServer);
    drop(waiting.join().expect("no panic").expect("it was counted, so it is inside"));
}

#[test]
fn leave_waits_for_a_member_that_entered_the_open_barrier() {
    let env = TestEnv::new();
    let barrier = DoubleBarrier::new(&env.client(), "/round", 2).expect("legal");
    // The order of the members' random names decides who waits for whom.
    for _ in 0..6 {
        thread::scope(|scope| {
            let first = scope.spawn(|| barrier.enter());
            let second = barrier.enter().expect("two are there");
            let first = first.join().expect("no panic").expect("two are there");
            let third = barrier.enter().expect("it is open");
            let leaving = [first, second].map(|inside| scope.spawn(|| inside.leave()));
            thread::sleep(ms(150));
            assert!(leaving.iter().all(|leaving| !leaving.is_finished()), "one is still inside");
            third.leave().expect("all leave");
            for leaving in leaving {
                leaving.join().expect("no panic").expect("all leave");
            }
        });
    }
}

#[test]
fn last_of_the_first_members_does_not_leave_before_a_further_one() {
    let env = TestEnv::new();
    let barrier = double(&env.client(), 2);
    let (first, second) = (enter(&barrier), enter(&barrier));
    let (first, second) = (first.join().expect("no panic"), second.join().expect("no panic"));
    let _third = barrier.enter().expect("it is open");
    drop(first);
    await_members(&env, 2);
    assert_late(second.leave_timeout(ms(500)));
}
