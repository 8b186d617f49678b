//! Locks that stay closed for a while after their holder failed, and only then.

use std::sync::mpsc::channel;
use std::thread;
use std::time::{Duration, Instant};

use zookeeper_blocking::recipes::{DelayedLock, lock::DelayedGuard};
use zookeeper_blocking::{Acl, Client, CreateMode, Error, RecipeError, Version};

use crate::fixtures::clients::{doomed, expire, is_late, patience};
use crate::fixtures::faults::figure;
use crate::fixtures::locks::{TestEnv, assert_recipe_error, lock, ms};
use crate::fixtures::nodes::{assert_ours, children, in_callback, we};
use crate::support::proxy::{Act, Pick, Way};
use crate::support::wait::{eventually, scaled};
use crate::support::wire::op;

fn delayed(client: &Client, delay: Duration) -> DelayedLock {
    DelayedLock::new(lock(client), delay)
}

/// A holder whose session ended without a release.
fn failed(env: &TestEnv, delay: Duration) -> DelayedGuard {
    let proxy = env.proxy();
    let (client, session) = doomed(|| env.through(&proxy));
    let guard = delayed(&client, delay).acquire().expect("free");
    expire(&proxy, env.chroot.server(), &session);
    guard.wait_lost(patience()).expect("told");
    guard
}

#[track_caller]
fn await_free(env: &TestEnv) {
    eventually("no node is left", patience(), || env.nodes().is_empty());
}

#[test]
fn lock_stays_closed_after_a_failure_for_the_holders_delay() {
    let env = TestEnv::new();
    let delay = scaled(ms(600));
    let proxy = env.proxy();
    let (client, session) = doomed(|| env.through(&proxy));
    let guard = delayed(&client, delay).acquire().expect("free");
    let fence = guard.fence();
    let waiter = env.client();
    let waiting = thread::spawn(move || {
        // Its own delay is another: that of the failed holder counts.
        let guard = delayed(&waiter, ms(1)).acquire().expect("granted in time");
        (guard, Instant::now())
    });
    env.await_nodes(3);
    // The session is over within this call, not before.
    let before = Instant::now();
    expire(&proxy, env.chroot.server(), &session);
    let (next, at) = waiting.join().expect("no panic");
    let closed = at - before;
    figure("closed after a failure, of a delay of", (closed, delay));
    assert!(closed >= delay, "{closed:?}");
    assert!(next.fence() > fence && next.is_held());
    // A release opens at once. Otherwise these delays would outlast the calls that wait.
    let hour = Duration::from_secs(3_600);
    let after = env.client();
    let last_client = after.clone();
    let waiting = thread::spawn(move || delayed(&after, hour).acquire().expect("granted"));
    env.await_nodes(3);
    next.release().expect("held");
    let last = waiting.join().expect("no panic");
    // So does a drop; if it is not that of the client too.
    drop(last);
    let next = env.client();
    let last = delayed(&next, hour).acquire().expect("free");
    drop((guard, last_client));
    last.release().expect("held");
    assert_eq!(env.nodes(), Vec::<String>::new());
    // A session that ends with the lock held is a failure, however it ends.
    let guard = delayed(&next, hour).acquire().expect("free");
    next.close().expect("acknowledged");
    assert_eq!(env.nodes(), ["lock-delay"]);
    drop(guard);
}

#[test]
fn wait_for_the_delay_can_be_cancelled_and_opened_by_hand() {
    let env = TestEnv::new();
    let _lost = failed(&env, Duration::from_secs(60));
    let client = env.client();
    let late = delayed(&client, ms(1));
    let waiter = late.clone();
    let waiting = thread::spawn(move || waiter.acquire());
    env.await_nodes(2);
    late.cancel();
    let cancelled = waiting.join().expect("no panic");
    assert_recipe_error(cancelled, RecipeError::Cancelled);
    eventually("only the marker", patience(), || env.nodes() == ["lock-delay"]);
    let waiting = thread::spawn(move || late.acquire());
    env.await_nodes(2);
    client.delete("/lock/lock-delay", Version::Any).expect("there");
    let guard = waiting.join().expect("no panic").expect("open");
    drop(guard);
    await_free(&env);
    eventually("no watch left", patience(), || client.watch_count() == 0);
}

#[test]
fn delay_that_is_made_longer_at_its_end_is_waited_for() {
    let env = TestEnv::new();
    let _lost = failed(&env, ms(100));
    let proxy = env.proxy();
    let (client, other) = (env.through(&proxy).connect().expect("serves"), env.client());
    let longer = scaled(ms(1_000));
    // The first transaction finds the marker of the failed holder, the second is to replace it.
    proxy.before(Way::ToServer, Pick::Op(op::MULTI), 2, move || {
        let marker = format!("1 {}", longer.as_millis());
        other.set_data("/lock/lock-delay", marker, Version::Any).expect("there");
    });
    let start = Instant::now();
    let guard = delayed(&client, ms(1)).acquire().expect("granted after the delay");
    assert!(start.elapsed() >= longer);
    drop(guard);
}

/// What a plain lock leaves is no failure, and it ignores a marker.
#[test]
fn plain_locks_neither_leave_a_delay_nor_wait_for_one() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let (client, session) = doomed(|| env.through(&proxy));
    let _plain = lock(&client).acquire().expect("free");
    expire(&proxy, env.chroot.server(), &session);
    let delay = Duration::from_secs(60);
    let guard = delayed(&env.client(), delay).acquire().expect("no delay");
    guard.release().expect("held");
    let _lost = failed(&env, delay);
    let plain = lock(&env.client()).acquire().expect("passes it by");
    plain.release().expect("held");
}

/// A marker that another client wrote, and that cannot be read.
#[test]
fn unreadable_seal_counts_as_our_own_delay() {
    let env = TestEnv::new();
    let client = env.client();
    client.ensure_path("/lock").expect("made");
    client.create("/lock/lock-delay", "?", CreateMode::Persistent).expect("new");
    let (start, delay) = (Instant::now(), scaled(ms(200)));
    let guard = delayed(&client, delay).acquire().expect("free");
    assert!(start.elapsed() >= delay);
    guard.release().expect("held");
    assert_eq!(env.nodes(), Vec::<String>::new());
}

#[test]
fn lost_answers_seal_once_and_leave_nothing_behind() {
    for way in [Way::ToServer, Way::ToClient] {
        for step in [op::CREATE2, op::MULTI] {
            for is_dropped in [false, true] {
                let env = TestEnv::new();
                let proxy = env.proxy();
                let client = env.through(&proxy).connect().expect("serves");
                let lock = delayed(&client, Duration::from_secs(60));
                proxy.once(way, Pick::Op(step), 1, Act::LoseAndCut);
                let guard = lock.acquire().expect("free");
                assert_eq!(env.nodes().len(), 2);
                proxy.once(way, Pick::Op(op::MULTI), 1, Act::LoseAndCut);
                if is_dropped {
                    drop(guard);
                } else {
                    guard.release().expect("held");
                }
                await_free(&env);
            }
        }
    }
}

#[test]
fn wait_that_is_given_up_while_the_seal_is_on_its_way_leaves_nothing_behind() {
    for way in [Way::ToServer, Way::ToClient] {
        let env = TestEnv::new();
        let proxy = env.proxy();
        let client = env.through(&proxy).connect().expect("serves");
        let lock = delayed(&client, Duration::from_secs(60));
        let (hurried, (ended, given_up)) = (lock.clone(), channel());
        proxy.before(way, Pick::Op(op::MULTI), 1, move || {
            hurried.cancel();
            given_up.recv_timeout(patience()).expect("the wait ends");
        });
        let cancelled = lock.acquire().map(drop);
        ended.send(()).expect("the frame waits for it");
        assert_recipe_error(cancelled, RecipeError::Cancelled);
        await_free(&env);
        // Nobody failed.
        drop(delayed(&env.client(), ms(1)).acquire().expect("free"));
    }
}

#[test]
fn lock_that_is_removed_during_the_delay_is_made_again() {
    let env = TestEnv::new();
    let _lost = failed(&env, Duration::from_secs(60));
    let client = env.client();
    let waiter = delayed(&client, ms(1));
    let waiting = thread::spawn(move || waiter.acquire());
    env.await_nodes(2);
    let mut all = client.transaction();
    for name in env.nodes() {
        all = all.delete(format!("/lock/{name}"), Version::Any);
    }
    all.delete("/lock", Version::Any).commit().expect("there");
    let guard = waiting.join().expect("no panic").expect("open");
    assert_eq!(env.nodes().len(), 2);
    guard.release().expect("held");
}

#[test]
fn release_reports_that_the_lock_was_lost() {
    let env = TestEnv::new();
    let client = env.client();
    let lock = delayed(&client, ms(100));
    let guard = lock.acquire().expect("free");
    client.delete(guard.path(), Version::Any).expect("there");
    assert_recipe_error(guard.release(), RecipeError::NotHeld);
    // It did not release: so it failed.
    assert_eq!(env.nodes(), ["lock-delay"]);
    let guard = lock.acquire().expect("free");
    client.delete("/lock/lock-delay", Version::Any).expect("there");
    guard.release().expect("held still");
    let lost = failed(&env, ms(1));
    let released = lost.release();
    assert!(matches!(released, Err(Error::SessionExpired { .. })), "{released:?}");
}

#[test]
fn acl_is_on_the_seal_too() {
    let env = TestEnv::new();
    let client = we(&env);
    let lock = lock(&client).acl([Acl::creator_all()]);
    let guard = DelayedLock::new(lock, ms(1)).acquire().expect("free");
    assert_ours(&env, &["/lock", "/lock/lock-delay", guard.path()]);
}

#[test]
fn delayed_lock_works_in_a_chroot_and_in_a_callback_for_two_round_trips_and_one() {
    let env = TestEnv::without_heartbeats();
    let proxy = env.proxy();
    let client = env.through(&proxy).connect().expect("serves");
    let astray = client.with_chroot("/not/there").expect("legal");
    let inside = astray.clone();
    in_callback(&astray, move || {
        delayed(&inside, ms(50)).acquire().expect("free").release().expect("held");
    });
    assert_eq!(children(&env, "/not/there"), ["lock"]);
    proxy.reset_counts();
    let guard = delayed(&astray, ms(50)).try_acquire().expect("answered").expect("free");
    drop(guard);
    eventually("given up", patience(), || children(&env, "/not/there/lock").is_empty());
    proxy.reset_counts();
    let guard = delayed(&astray, ms(50)).acquire().expect("free");
    // The list of the line goes along with the create.
    assert_eq!(proxy.counts().to_server.requests(), 3);
    guard.release().expect("held");
    assert_eq!(proxy.counts().to_server.requests(), 4);
}

#[test]
fn longest_delay_is_not_taken_for_that_of_whoever_waits() {
    let env = TestEnv::new();
    let guard = failed(&env, Duration::MAX);
    let lock = delayed(&env.client(), ms(1));
    assert!(lock.try_acquire().expect("answered").is_none());
    let result = lock.acquire_timeout(ms(200));
    assert!(is_late(&result), "{result:?}");
    drop(guard);
}

#[test]
fn release_was_done_though_its_answer_is_lost_and_the_next_holds_the_lock() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let client = env.through(&proxy).connect().expect("serves");
    let guard = delayed(&client, ms(1)).acquire().expect("free");
    let next = delayed(&env.client(), ms(1));
    let (sender, receiver) = channel();
    proxy.drop_reply_to(op::MULTI);
    proxy.before(Way::ToServer, Pick::Op(op::MULTI), 2, move || {
        sender.send(next.acquire().expect("released")).expect("the test waits");
    });
    guard.release().expect("it was held until then");
    drop(receiver.recv_timeout(patience()).expect("it was tried again"));
}
