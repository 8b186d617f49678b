//! Recipes built on locks: several locks as one, re-entrant locks, and asking a holder to release.
//!
//! Covers the behaviour of Curator's `TestInterProcessMultiMutex`, `TestInterProcessMutexBase`
//! (`testReentrant`, `testReentrant2Threads`, `testReentrantSingleLock`) and
//! `TestInterProcessMutex` (`testRevoking`).

use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use zookeeper_blocking::recipes::{Lock, MultiLock, ReadLock, ReentrantLock, WriteLock};
use zookeeper_blocking::{Client, Error, RecipeError, Version};

use crate::fixtures::clients::{doomed, expire, is_late, patience};
use crate::fixtures::locks::{
    TestEnv, assert_code, assert_recipe_error, await_contenders, lock, ms, wait_for,
};
use crate::support::wait::{eventually, scaled};

fn at(client: &Client, path: &str) -> Lock {
    Lock::new(client, path).expect("legal")
}

fn both(client: &Client) -> MultiLock {
    MultiLock::new().lock(at(client, "/a")).lock(at(client, "/b"))
}

#[track_caller]
fn await_free(lock: &Lock) {
    await_contenders(lock, 0);
}

#[test]
fn several_locks_are_had_together_or_not_at_all() {
    let env = TestEnv::new();
    let (one, two) = (env.client(), env.client());
    let guard = both(&one).acquire().expect("free");
    let fences: Vec<_> = guard.holds().iter().map(|hold| hold.fence()).collect();
    assert!(guard.is_held() && fences.len() == 2 && fences[0] < fences[1], "{fences:?}");
    for path in ["/a", "/b"] {
        assert!(at(&two, path).try_acquire().expect("answered").is_none(), "{path}");
    }
    guard.release().expect("held");
    // Only the second is taken: the first is given back.
    let second = at(&two, "/b").acquire().expect("free");
    assert!(both(&one).try_acquire().expect("answered").is_none());
    await_free(&at(&one, "/a"));
    let timed_out = both(&one).acquire_timeout(scaled(ms(120)));
    assert!(is_late(&timed_out), "{timed_out:?}");
    await_free(&at(&one, "/a"));
    let multi = both(&one);
    let waiter = multi.clone();
    let waiting = thread::spawn(move || waiter.acquire());
    await_contenders(&at(&one, "/b"), 2);
    multi.cancel();
    let cancelled = waiting.join().expect("no panic");
    assert_recipe_error(cancelled, RecipeError::Cancelled);
    await_free(&at(&one, "/a"));
    await_contenders(&at(&one, "/b"), 1);
    second.release().expect("held");
    drop(multi.acquire().expect("free"));
    await_free(&at(&one, "/a"));
    await_free(&at(&one, "/b"));
}

#[test]
fn locks_added_in_any_order_never_wait_for_each_other() {
    let env = TestEnv::new();
    let inside = AtomicUsize::new(0);
    thread::scope(|scope| {
        for number in 0..4 {
            let (client, inside) = (env.client(), &inside);
            scope.spawn(move || {
                let (a, b) = (at(&client, "/a"), at(&client, "/b"));
                let multi = if number % 2 == 0 {
                    MultiLock::new().lock(a).lock(b)
                } else {
                    MultiLock::new().lock(b).lock(a)
                };
                for _ in 0..20 {
                    let guard = multi.acquire_timeout(patience()).expect("no deadlock");
                    assert_eq!(inside.fetch_add(1, Ordering::SeqCst), 0);
                    inside.fetch_sub(1, Ordering::SeqCst);
                    guard.release().expect("held");
                }
            });
        }
    });
}

#[test]
fn readers_and_writers_may_be_among_several() {
    let env = TestEnv::new();
    let client = env.client();
    let read = ReadLock::new(&client, "/r").expect("legal");
    let write = WriteLock::new(&client, "/w").expect("legal");
    let multi = MultiLock::new().write_lock(write.clone()).read_lock(read.clone());
    let guard = multi.acquire().expect("free");
    drop(read.try_acquire().expect("answered").expect("shared"));
    assert!(write.try_acquire().expect("answered").is_none());
    guard.release().expect("held");
    for (wrong, why) in [
        (MultiLock::new(), "none"),
        (MultiLock::new().read_lock(read.clone()).write_lock(write).read_lock(read), "twice"),
    ] {
        let refused = wrong.try_acquire();
        assert!(matches!(refused, Err(Error::Invalid { .. })), "{why}: {refused:?}");
    }
}

#[test]
fn several_locks_are_lost_with_one_of_them() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let (client, session) = doomed(|| env.through(&proxy));
    let other = env.client();
    let multi = MultiLock::new().lock(at(&other, "/a")).lock(at(&client, "/b"));
    let guard = multi.acquire().expect("free");
    expire(&proxy, env.chroot.server(), &session);
    eventually("the loss", patience(), || guard.lost().is_some());
    assert!(!guard.is_held() && guard.holds()[0].is_held());
    assert!(guard.release().is_err());
    await_free(&at(&other, "/a"));
}

#[test]
fn thread_takes_its_reentrant_lock_again_and_others_wait_for_the_last_guard() {
    let env = TestEnv::new();
    let lock = ReentrantLock::new(env.lock());
    let outer = lock.acquire().expect("free");
    let inner = lock.acquire().expect("its own");
    let third = lock.try_acquire().expect("answered").expect("its own");
    assert_eq!((outer.fence(), env.nodes().len()), (inner.fence(), 1));
    let waiting = wait_for(lock.lock());
    let own = lock.clone();
    let tried = thread::spawn(move || own.try_acquire().expect("answered").is_none());
    assert!(tried.join().expect("no panic"), "another thread is no owner");
    env.await_nodes(2);
    outer.release().expect("not the last");
    drop(third);
    thread::sleep(ms(30));
    assert!(!waiting.is_finished() && inner.is_held());
    inner.release().expect("held");
    waiting.join().expect("no panic").expect("not cancelled").release().expect("held");
    // Not an owner any more.
    let again = lock.acquire().expect("free");
    again.release().expect("held");
    env.await_nodes(0);
}

#[test]
fn threads_of_one_reentrant_lock_exclude_each_other() {
    let env = TestEnv::new();
    let lock = ReentrantLock::new(env.lock());
    let inside = AtomicUsize::new(0);
    thread::scope(|scope| {
        for _ in 0..5 {
            scope.spawn(|| {
                for _ in 0..10 {
                    let outer = lock.acquire().expect("granted in time");
                    let inner = lock.acquire().expect("its own");
                    assert_eq!(inside.fetch_add(1, Ordering::SeqCst), 0, "two owners");
                    inside.fetch_sub(1, Ordering::SeqCst);
                    drop(outer);
                    drop(inner);
                }
            });
        }
    });
    env.await_nodes(0);
}

#[test]
fn reentrant_lock_that_was_lost_is_not_had_by_asking_again() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let (client, session) = doomed(|| env.through(&proxy));
    let own = ReentrantLock::new(lock(&client));
    let outer = own.acquire().expect("free");
    expire(&proxy, env.chroot.server(), &session);
    assert!(outer.wait_lost(patience()).is_some());
    assert_recipe_error(own.acquire().map(drop), RecipeError::NotHeld);
    let fence = outer.fence();
    drop(outer);
    let next = own.acquire().expect("with the next session");
    assert!(next.fence() > fence);
    next.release().expect("held");
}

#[test]
fn holder_is_notified_that_it_is_asked_to_release() {
    let env = TestEnv::new();
    let holder = env.lock().identifier("holder");
    let guard = holder.acquire().expect("free");
    let mut revocation = guard.revocation().expect("held");
    assert!(!revocation.is_requested().expect("held"));
    assert!(!revocation.wait_requested(ms(30)).expect("held"));
    // Other news of the node is no request.
    env.client().set_data(guard.path(), "other", Version::Any).expect("there");
    assert!(!revocation.wait_requested(ms(50)).expect("held"));
    let other = env.lock();
    let who = other.contenders().expect("answered").remove(0);
    let asking = {
        let (other, who) = (other.clone(), who.clone());
        thread::spawn(move || {
            thread::sleep(ms(30));
            other.revoke(&who).expect("there");
        })
    };
    assert!(revocation.wait_requested(patience()).expect("held"));
    asking.join().expect("no panic");
    assert!(revocation.is_requested().expect("held"), "once asked, always asked");
    assert!(guard.is_held(), "a request, no more");
    // A holder that starts to listen later gets the request too.
    assert!(guard.revocation().expect("held").is_requested().expect("held"));
    guard.release().expect("held");
    assert_code(other.revoke(&who), zookeeper_blocking::Code::NoNode);
}

#[test]
fn listening_for_a_request_ends_with_the_lock() {
    let env = TestEnv::new();
    let client = env.client();
    let guard = lock(&client).acquire().expect("free");
    let mut revocation = guard.revocation().expect("held");
    let node = guard.path().to_owned();
    let waiting = thread::spawn(move || revocation.wait_requested(patience()));
    thread::sleep(ms(20));
    client.delete(&node, Version::Any).expect("there");
    let result = waiting.join().expect("no panic");
    assert_recipe_error(result, RecipeError::NotHeld);
    let lost = guard.revocation();
    assert_recipe_error(lost.map(drop), RecipeError::NotHeld);
    eventually("no watch is left", patience(), || client.watch_count() == 0);
}

#[test]
fn thread_that_lost_a_reentrant_lock_gets_an_error_although_another_holds_it_now() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let (client, session) = doomed(|| env.through(&proxy));
    let lock = ReentrantLock::new(lock(&client));
    let lost = lock.acquire().expect("free");
    expire(&proxy, env.chroot.server(), &session);
    lost.wait_lost(patience()).expect("told");
    let (other, (sender, receiver)) = (lock.clone(), std::sync::mpsc::channel());
    let (stop, stopped) = std::sync::mpsc::channel::<()>();
    let holder = thread::spawn(move || {
        let guard = other.acquire().expect("free");
        let _ = sender.send(());
        let _ = stopped.recv();
        drop(guard);
    });
    receiver.recv_timeout(patience()).expect("it has the lock");
    let again = lock.acquire();
    assert!(matches!(again, Err(Error::Recipe { why: RecipeError::NotHeld, .. })), "{again:?}");
    drop(stop);
    holder.join().expect("no panic");
}
