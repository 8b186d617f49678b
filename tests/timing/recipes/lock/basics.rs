//! The deadlines and delays of locks.

use std::thread;
use std::time::{Duration, Instant};

use zookeeper_blocking::recipes::lock::DelayedGuard;
use zookeeper_blocking::recipes::{DelayedLock, Lock, MultiLock, Semaphore};
use zookeeper_blocking::{Client, CreateMode, Error, Version};

use super::env::{
    HOUR, LIMIT, PROMPTLY, TestEnv, at_its_deadline, await_children, children, is_late, lock, ms,
    patience, wait_for,
};
use crate::in_virtual_time;
use crate::support::proxy::{Act, Pick, Way};
use crate::support::wait::eventually;
use crate::support::wire::op;

#[test]
fn deadline_is_kept_in_all_however_often_the_waiter_is_woken() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let held = env.lock().acquire().expect("free");
        let client = env.client();
        let waiter = env.lock();
        let waiting = thread::spawn(move || {
            at_its_deadline("the wait", |limit| waiter.acquire_timeout(limit))
        });
        while !waiting.is_finished() {
            client.set_data(held.path(), "news", Version::Any).expect("there");
            thread::sleep(LIMIT / 10);
        }
        waiting.join().expect("no panic");
        env.await_nodes(1);
    });
}

#[test]
fn deadline_is_kept_when_no_answer_comes_at_any_step() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        // The lock's parents are missing too: their creation is one of the steps.
        for (step, path) in [
            (op::CREATE2, "/a/b/c"),
            (op::CREATE, "/d/e/f"),
            (op::GET_CHILDREN, "/lock"),
            (op::GET_DATA, "/lock"),
        ] {
            let proxy = env.proxy();
            let client = env.through(&proxy).connect().expect("serves");
            let lock = Lock::new(&client, path).expect("legal");
            let held = env.lock().acquire().expect("free");
            proxy.once(Way::ToServer, Pick::Op(step), 1, Act::Hold);
            let error = at_its_deadline(path, |limit| lock.acquire_timeout(limit));
            assert!(matches!(error, Error::Timeout { .. }), "{step}: {error:?}");
            proxy.heal();
            // What was held is carried out now, and cleaned up after.
            client.sync("/").expect("served");
            held.release().expect("held");
            await_children(&env, path, 0);
        }
    });
}

#[test]
fn timeout_leaves_no_orphan_at_any_step_with_or_without_a_connection() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let holder = env.lock().acquire().expect("free");
        for is_away in [false, true] {
            for step in [op::CREATE2, op::GET_CHILDREN, op::GET_DATA] {
                for way in [Way::ToServer, Way::ToClient] {
                    let proxy = env.proxy();
                    let client = env.through(&proxy).session_timeout(HOUR).connect();
                    let lock = lock(&client.expect("serves"));
                    if is_away {
                        proxy.refuse();
                    }
                    proxy.once(way, Pick::Op(step), 1, Act::LoseAndCut);
                    at_its_deadline("the wait", |limit| lock.acquire_timeout(limit));
                    proxy.accept();
                    lock.contenders().expect("connected again");
                    thread::sleep(LIMIT);
                    let nodes = env.nodes();
                    let is_alone = nodes.len() == 1 && holder.path().ends_with(&nodes[0]);
                    assert!(is_alone, "{is_away} {step} {way:?}: {nodes:?}");
                }
            }
        }
    });
}

#[test]
fn drop_of_a_guard_does_not_wait_for_a_server() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        let lock = env.lock_through(&proxy);
        let guard = lock.acquire().expect("free");
        proxy.hold_both();
        let start = Instant::now();
        drop(guard);
        assert!(start.elapsed() < ms(100), "{:?}", start.elapsed());
        proxy.heal();
        env.await_nodes(0);
    });
}

#[test]
fn waiter_without_a_sequence_number_keeps_its_deadline() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let _held = env.lock().acquire().expect("free");
        env.zk.set_sequence("/lock", i32::MAX).expect("there");
        let waiter = env.lock();
        at_its_deadline("the wait", |limit| waiter.acquire_timeout(limit));
    });
}

#[test]
fn deadline_is_kept_while_too_many_requests_are_in_flight() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        let client = env.through(&proxy).max_in_flight(1).connect().expect("serves");
        proxy.hold(Way::ToServer);
        let in_flight =
            client.submit(zookeeper_blocking::op::Sync::new("/")).expect("room for one");
        let error = at_its_deadline("the wait", |limit| lock(&client).acquire_timeout(limit));
        assert!(matches!(error, Error::Timeout { .. }), "{error:?}");
        proxy.heal();
        in_flight.wait().expect("answered late");
        lock(&client).acquire().expect("free").release().expect("held");
    });
}

#[test]
fn those_with_used_up_numbers_who_come_and_go_are_waited_for() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let other = env.client();
        other.ensure_path("/wrap").expect("created");
        env.zk.set_sequence("/wrap", i32::MAX).expect("there");
        let contender = |round: usize| format!("/wrap/{round:032}__lock__");
        let mut node =
            other.create(&contender(0), "", CreateMode::EphemeralSequential).expect("new");
        assert!(node.ends_with("2147483647"), "{node}");
        let client = env.client();
        let lock = Lock::new(&client, "/wrap").expect("legal");
        let waiting = wait_for(&lock);
        // All the time one of them is there, and never the same for long.
        for round in 1..32 {
            thread::sleep(ms(100));
            assert!(!waiting.is_finished(), "in or out, in round {round}");
            let next =
                other.create(&contender(round), "", CreateMode::EphemeralSequential).expect("new");
            other.delete(&node, Version::Any).expect("there");
            node = next;
        }
        other.delete(&node, Version::Any).expect("there");
        let guard = waiting.join().expect("no panic");
        assert!(guard.path().ends_with("0000000000"), "{guard:?}");
        guard.release().expect("held");
    });
}

#[test]
fn wait_that_is_given_up_without_a_connection_is_cleaned_up_after() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        let client = env.through(&proxy).connect().expect("serves");
        let semaphore = |client: &Client| Semaphore::new(client, "/sem", 1).expect("legal");
        let held = semaphore(&env.client()).acquire().expect("free");
        let own = semaphore(&client);
        let waiting = thread::spawn(move || own.acquire_timeout(LIMIT));
        thread::sleep(LIMIT / 2);
        assert_eq!(children(&env, "/sem-__lock__").len(), 1);
        proxy.refuse();
        proxy.cut();
        let timed_out = waiting.join().expect("no panic");
        assert!(matches!(timed_out, Err(Error::Timeout { .. })), "{timed_out:?}");
        proxy.accept();
        await_children(&env, "/sem-__lock__", 0);
        assert_eq!(children(&env, "/sem").len(), 1);
        held.release().expect("held");
    });
}

fn delayed(client: &Client, delay: Duration) -> DelayedLock {
    DelayedLock::new(lock(client), delay)
}

/// A holder whose session ended without a release.
fn failed(env: &TestEnv, delay: Duration) -> DelayedGuard {
    let proxy = env.proxy();
    let (client, session) = env.doomed(&proxy);
    let guard = delayed(&client, delay).acquire().expect("free");
    env.expire(&proxy, session);
    guard.wait_lost(patience()).expect("told");
    guard
}

#[test]
fn delay_begins_when_the_first_contender_finds_the_failure() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let delay = ms(4_000);
        let _lost = failed(&env, delay);
        assert_eq!(env.nodes(), ["lock-delay"]);
        let client = env.client();
        let late = delayed(&client, delay);
        let start = Instant::now();
        let tried = late.try_acquire();
        let timed_out = late.acquire_timeout(delay / 4);
        assert!(tried.expect("answered").is_none());
        assert!(is_late(&timed_out), "{timed_out:?}");
        eventually("only the marker", patience(), || env.nodes() == ["lock-delay"]);
        let late = delayed(&client, delay);
        let guard = late.acquire().expect("granted in time");
        assert!((delay..delay + PROMPTLY).contains(&start.elapsed()), "{:?}", start.elapsed());
        let (marker, _) = client.get_data("/lock/lock-delay").expect("there");
        let text = format!("{:x} {}", guard.fence(), delay.as_millis());
        assert_eq!(marker, text.as_bytes());
        guard.release().expect("held");
        assert_eq!(env.nodes(), Vec::<String>::new());
    });
}

#[test]
fn session_that_ends_during_the_delay_lines_up_anew() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let delay = LIMIT;
        let _lost = failed(&env, delay);
        let proxy = env.proxy();
        let (client, session) = env.doomed(&proxy);
        let start = Instant::now();
        let waiting = thread::spawn(move || delayed(&client, ms(1)).acquire().expect("granted"));
        env.await_nodes(2);
        env.expire(&proxy, session);
        let guard = waiting.join().expect("no panic");
        assert!(start.elapsed() >= delay, "it did not wait");
        assert!(guard.is_held());
        assert_ne!(guard.session().id(), session, "in the next session");
    });
}

#[test]
fn failed_holders_lock_opens_for_one_that_only_tries_again_and_again() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let guard = failed(&env, LIMIT);
        let lock = delayed(&env.client(), ms(1));
        assert!(lock.try_acquire().expect("answered").is_none(), "at once");
        eventually("open after the delay", patience(), || {
            thread::sleep(ms(500));
            lock.clone().try_acquire().expect("answered").is_some()
        });
        drop(guard);
    });
}

/// A thread sets a watch if the one before it holds the lock for more than 10 ms.
#[test]
fn threads_pass_a_lock_on_without_a_listing() {
    const THREADS: usize = 40;
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        let lock = env.lock_through(&proxy);
        let held = env.lock().acquire().expect("free");
        thread::scope(|scope| {
            for before in 1..=THREADS {
                scope.spawn(|| lock.acquire().expect("granted").release().expect("held"));
                env.await_nodes(before + 1);
            }
            held.release().expect("held");
        });
        let sent = proxy.counts().to_server.ops;
        assert!(sent[&op::GET_CHILDREN] < THREADS, "{sent:?}");
        assert!(sent[&op::MULTI] > THREADS / 4, "{sent:?}");
    });
}

#[test]
fn multi_lock_that_times_out_names_the_lock_that_it_has_waited_for() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let (client, other) = (env.client(), env.client());
        let paths = ["/a", "/b", "/c"];
        let locks = paths.map(|path| Lock::new(&client, path).expect("legal"));
        let all = locks.into_iter().fold(MultiLock::new(), MultiLock::lock);
        for path in paths {
            let _held = Lock::new(&other, path).expect("legal").acquire().expect("free");
            let error = all.acquire_timeout(LIMIT).expect_err("one is held");
            let message = format!("acquire_timeout {path}: timed out waiting for all of the locks");
            assert_eq!(error.to_string(), message);
            // Programs may match on this field.
            assert_eq!(error.at().map(|at| &*at.path), Some("/a"));
        }
    });
}

#[test]
fn delayed_lock_opens_after_its_delay_although_each_attempt_has_a_new_client() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let failed = env.client();
        let _guard = DelayedLock::new(lock(&failed), ms(10_000)).acquire().expect("free");
        thread::sleep(patience());
        failed.close().expect("closed");
        let since = Instant::now();
        while DelayedLock::new(env.lock(), HOUR).try_acquire().expect("answered").is_none() {
            // Release 0.1.23 reads the delay from the same place.
            assert_eq!(env.zk.node("/lock/lock-delay").and_then(|it| it.data).unwrap(), b"0 10000");
            assert!(since.elapsed() < ms(11_000));
            thread::sleep(ms(700));
        }
        assert!(since.elapsed() >= ms(10_000));
    });
}
