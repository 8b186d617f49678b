//! Locks without faults: order, exclusion, deadlines, cancelling, and the cost in requests.
//!
//! Covers the behaviour of these tests: Kazoo `test_lock.py` (`test_lock_one`, `test_lock`,
//! `test_lock_non_blocking`, `test_lock_cancel`, `test_lock_no_double_calls`,
//! `test_lock_same_thread_no_block`, `test_lock_many_threads*`, `test_lock_reacquire`,
//! `test_lock_timeout`); Curator `TestInterProcessMutexBase` (`test2Clients`).

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::channel;
use std::thread;

use zookeeper_blocking::recipes::Lock;
use zookeeper_blocking::{CreateMode, Error, RecipeError};

use crate::fixtures::clients::{is_late, patience};
use crate::fixtures::locks::{
    TestEnv, assert_recipe_error, await_contenders, cancelled, lock, ms, sequence, wait_for,
};
use crate::support::proxy::Way;
use crate::support::wait::scaled;

#[test]
fn contenders_show_who_holds_and_who_waits_in_order() {
    let env = TestEnv::new();
    let holder = env.lock().identifier("holder");
    assert_eq!(holder.contenders().expect("answered"), []);
    let guard = holder.acquire().expect("free");
    let waiter = env.lock().identifier("waiter");
    let waiting = wait_for(&waiter);
    await_contenders(&holder, 2);
    let contenders = waiter.contenders().expect("answered");
    let who: Vec<_> = contenders.iter().map(|contender| contender.identifier_text()).collect();
    assert_eq!(who, ["holder", "waiter"]);
    assert_eq!(contenders[0].session_id, guard.session().id());
    assert_eq!(contenders[0].fence, guard.fence());
    assert!(guard.path().ends_with(&contenders[0].node));
    guard.release().expect("held");
    let second = waiting.join().expect("no panic").expect("not cancelled");
    assert_eq!(second.fence(), contenders[1].fence);
    drop(second);
    env.await_nodes(0);
}

#[test]
fn waiters_are_served_in_the_order_of_their_asking() {
    let env = TestEnv::new();
    let holder = env.lock();
    let first = holder.acquire().expect("free");
    let (sender, served) = channel();
    let mut waiters = Vec::new();
    for number in 0..8 {
        // Some share a client, some have their own.
        let own = if number % 2 == 0 { holder.clone() } else { env.lock() };
        let sender = sender.clone();
        waiters.push(thread::spawn(move || {
            let guard = own.acquire().expect("granted in time");
            sender.send((number, guard.fence())).expect("the test waits");
            guard.release().expect("held");
        }));
        await_contenders(&holder, number + 2);
    }
    let fence = first.fence();
    first.release().expect("held");
    for waiter in waiters {
        waiter.join().expect("no panic");
    }
    let served: Vec<(usize, i64)> = served.try_iter().collect();
    let order: Vec<usize> = served.iter().map(|(number, _)| *number).collect();
    assert_eq!(order, [0, 1, 2, 3, 4, 5, 6, 7]);
    let fences: Vec<i64> = [fence].into_iter().chain(served.iter().map(|(_, f)| *f)).collect();
    assert!(fences.is_sorted_by(|a, b| a < b), "{fences:?}");
}

#[test]
fn twenty_threads_of_one_lock_exclude_each_other() {
    let env = TestEnv::new();
    let lock = env.lock();
    let (inside, served) = (Arc::new(AtomicUsize::new(0)), Arc::new(AtomicUsize::new(0)));
    let threads: Vec<_> = (0..20)
        .map(|_| {
            let (lock, inside, served) = (lock.clone(), inside.clone(), served.clone());
            thread::spawn(move || {
                for _ in 0..3 {
                    let guard = lock.acquire().expect("granted in time");
                    assert_eq!(inside.fetch_add(1, Ordering::SeqCst), 0, "two holders");
                    served.fetch_add(1, Ordering::SeqCst);
                    thread::yield_now();
                    inside.fetch_sub(1, Ordering::SeqCst);
                    guard.release().expect("held");
                }
            })
        })
        .collect();
    for thread in threads {
        thread.join().expect("no panic");
    }
    assert_eq!(served.load(Ordering::SeqCst), 60);
    assert_eq!(env.nodes(), Vec::<String>::new());
}

#[test]
fn try_acquire_of_twenty_threads_gives_the_lock_to_one_at_most_and_leaves_no_node() {
    let env = TestEnv::new();
    let lock = env.lock();
    let threads: Vec<_> = (0..20)
        .map(|_| {
            let lock = lock.clone();
            thread::spawn(move || lock.try_acquire().expect("answered"))
        })
        .collect();
    let guards: Vec<_> =
        threads.into_iter().filter_map(|thread| thread.join().expect("no panic")).collect();
    // None at all, should each have seen another who gave up too.
    assert!(guards.len() <= 1, "{guards:?}");
    assert_eq!(env.nodes().len(), guards.len());
    drop(guards);
    env.await_nodes(0);
    let alone = lock.try_acquire().expect("answered").expect("free");
    assert!(lock.try_acquire().expect("answered").is_none());
    assert_eq!(env.nodes().len(), 1);
    alone.release().expect("held");
}

#[test]
fn a_thread_that_asks_twice_waits_for_itself() {
    let env = TestEnv::new();
    let lock = env.lock();
    let guard = lock.acquire().expect("free");
    let again = lock.acquire_timeout(ms(100));
    assert!(is_late(&again), "{again:?}");
    assert!(guard.is_held());
    guard.release().expect("held");
    env.await_nodes(0);
}

#[test]
fn acquire_waits_longer_than_one_call_may() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let client = env.through(&proxy).call_timeout(scaled(ms(50))).connect().expect("serves");
    proxy.hold(Way::ToServer);
    let lock = lock(&client);
    let waiting = thread::spawn(move || lock.acquire_timeout(patience()));
    thread::sleep(scaled(ms(300)));
    proxy.release(Way::ToServer);
    let guard = waiting.join().expect("no panic").expect("the lock's own time-out counts");
    assert_eq!(env.nodes().len(), 1);
    // In the background: the time of this client's calls is short for a busy machine.
    drop(guard);
    env.await_nodes(0);
}

#[test]
fn cancel_ends_the_waits_of_all_clones_and_nothing_else() {
    let env = TestEnv::new();
    let lock = env.lock();
    let guard = lock.acquire().expect("free");
    let waiting: Vec<_> = (0..3).map(|_| wait_for(&lock.clone())).collect();
    let stranger = wait_for(&env.lock());
    await_contenders(&lock, 5);
    lock.cancel();
    for waiting in waiting {
        assert!(waiting.join().expect("no panic").is_none());
    }
    env.await_nodes(2);
    assert!(guard.is_held());
    guard.release().expect("held");
    drop(stranger.join().expect("no panic"));
    // Not an earlier cancel, either.
    lock.acquire().expect("free").release().expect("held");
    env.await_nodes(0);
}

#[test]
fn cancel_ends_a_wait_without_a_connection_too() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let lock = env.lock_through(&proxy);
    let guard = env.lock().acquire().expect("free");
    // One that waits in the queue, one that has no place yet.
    let queued = wait_for(&lock);
    env.await_nodes(2);
    proxy.refuse();
    proxy.cut();
    let unplaced = wait_for(&lock);
    cancelled(
        || lock.cancel(),
        || {
            assert!(queued.join().expect("no panic").is_none());
            assert!(unplaced.join().expect("no panic").is_none());
        },
    );
    proxy.accept();
    env.await_nodes(1);
    drop(guard);
}

#[test]
fn lock_of_a_pinned_handle_ends_with_its_session() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let (client, session) = crate::fixtures::clients::doomed(|| env.through(&proxy));
    let pinned = client.session().expect("connected");
    let states = client.subscribe().expect("open");
    crate::fixtures::clients::expire(&proxy, env.chroot.server(), &session);
    crate::fixtures::clients::await_state(&states, zookeeper_blocking::SessionState::Connected);
    // Without a deadline: it must not wait for a session that cannot come back.
    let lock = lock(&pinned.with_timeout(None));
    let result = lock.acquire();
    assert!(matches!(result, Err(Error::SessionExpired { .. })), "{result:?}");
}

#[test]
fn closed_client_ends_the_wait() {
    let env = TestEnv::new();
    let guard = env.lock().acquire().expect("free");
    let client = env.client();
    let lock = lock(&client);
    let waiting = thread::spawn(move || lock.acquire());
    env.await_nodes(2);
    client.close().expect("acknowledged");
    let result = waiting.join().expect("no panic");
    assert!(matches!(result, Err(Error::Closed { .. })), "{result:?}");
    env.await_nodes(1);
    drop(guard);
}

#[test]
fn lock_may_be_acquired_in_a_callback() {
    let env = TestEnv::new();
    let client = env.client();
    let other = env.lock();
    let guard = other.acquire().expect("free");
    let (sender, receiver) = channel();
    let inner = lock(&client);
    client
        .submit_with(zookeeper_blocking::op::Exists::new("/"), move |_| {
            let result = inner.acquire().and_then(|guard| guard.release());
            sender.send(result).expect("the test waits");
        })
        .expect("open");
    env.await_nodes(2);
    guard.release().expect("held");
    receiver.recv_timeout(patience()).expect("not stuck").expect("granted and released");
}

#[test]
fn node_has_kazoos_name_and_holds_the_identifier() {
    let env = TestEnv::new();
    let lock = env.lock().identifier("we");
    let guard = lock.acquire().expect("free");
    let node = env.nodes().pop().expect("one");
    let (unique, rest) = node.split_at(32);
    assert!(unique.bytes().all(|b| b.is_ascii_digit() || (b'a'..=b'f').contains(&b)), "{node}");
    assert!(rest.starts_with("__lock__") && rest.len() == 18, "{node}");
    assert_eq!(sequence(&node), 0);
    let (data, stat) = env.raw().get(&format!("{}/{node}", env.path())).expect("there");
    assert_eq!((&*data, stat.ephemeral_owner), (&b"we"[..], guard.session().id()));
    let parent = env.raw().get(&env.path()).expect("there");
    assert_eq!((&*parent.0, parent.1.ephemeral_owner), (&b""[..], 0));
    drop(guard);
}

#[test]
fn the_root_and_bad_paths_are_refused_at_once() {
    let env = TestEnv::new();
    let client = env.client();
    for path in ["/", "", "lock", "/lock/", "/a//b"] {
        assert!(matches!(Lock::new(&client, path), Err(Error::Invalid { .. })), "{path}");
    }
}

#[test]
fn release_reports_that_another_client_deleted_the_node() {
    let env = TestEnv::new();
    let lock = env.lock();
    let guard = lock.acquire().expect("free");
    let path = format!("{}{}", env.chroot.path(), guard.path());
    env.raw().delete(&path, -1).expect("there");
    assert!(guard.is_held(), "no server is asked, as documented");
    let client = env.client();
    client.create("/state", b"", CreateMode::Persistent).expect("new");
    let refused =
        guard.transaction().set_data("/state", b"mine", zookeeper_blocking::Version::Any).commit();
    match refused {
        Err(Error::Transaction { index, code, .. }) => {
            assert_eq!((index, code), (0, zookeeper_blocking::Code::NoNode));
        }
        other => panic!("{other:?}"),
    }
    assert_eq!(client.get_data("/state").expect("there").0, b"");
    assert_recipe_error(guard.release(), RecipeError::NotHeld);
}
