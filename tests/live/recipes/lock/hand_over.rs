//! Threads of one client, which pass a lock to each other.

use std::thread::{self, JoinHandle};

use zookeeper_blocking::Version;
use zookeeper_blocking::recipes::Lock;

use crate::fixtures::clients::patience;
use crate::fixtures::locks::{TestEnv, await_contenders, ms};
use crate::support::wait::eventually;

/// Lines up behind `before` contenders, and returns its fence and node once it has held the lock.
fn line_up(lock: &Lock, witness: &Lock, before: usize) -> JoinHandle<(i64, String)> {
    let lock = lock.clone();
    let thread = thread::spawn(move || {
        let guard = lock.acquire_timeout(patience()).expect("granted");
        let held = (guard.fence(), guard.path().to_owned());
        if before.is_multiple_of(2) {
            guard.release().expect("held");
        }
        held
    });
    await_contenders(witness, before + 1);
    thread
}

fn join_all(threads: Vec<JoinHandle<(i64, String)>>) -> Vec<(i64, String)> {
    threads.into_iter().map(|thread| thread.join().expect("no panic")).collect()
}

#[test]
fn threads_keep_their_order() {
    const THREADS: usize = 40;
    let env = TestEnv::new();
    let (lock, other) = (env.lock(), env.lock());
    let held = other.acquire().expect("free");
    let threads = (1..=THREADS).map(|before| line_up(&lock, &other, before)).collect();
    held.release().expect("held");
    let held = join_all(threads);
    env.await_nodes(0);
    assert!(held.is_sorted_by(|a, b| a.0 < b.0), "{held:?}");
}

#[test]
fn another_client_between_two_threads_keeps_its_place() {
    let env = TestEnv::new();
    let (lock, other) = (env.lock(), env.lock());
    let held = other.acquire().expect("free");
    let first = line_up(&lock, &other, 1);
    let between = thread::spawn({
        let other = other.clone();
        move || other.acquire_timeout(patience()).expect("granted")
    });
    await_contenders(&other, 3);
    let last = line_up(&lock, &other, 3);
    held.release().expect("held");
    first.join().expect("no panic");
    let between = between.join().expect("no panic");
    thread::sleep(ms(50));
    assert!(!last.is_finished(), "let in while another held");
    drop(between);
    last.join().expect("no panic");
}

#[test]
fn thread_whose_node_was_deleted_lines_up_again() {
    let env = TestEnv::new();
    let (lock, other) = (env.lock(), env.lock());
    let held = other.acquire().expect("free");
    let threads = (1..=4).map(|before| line_up(&lock, &other, before)).collect();
    let deleted = format!("/lock/{}", other.contenders().expect("answered")[2].node);
    env.client().delete(&deleted, Version::Any).expect("there");
    held.release().expect("held");
    let held = join_all(threads);
    assert_ne!(held[1].1, deleted);
    assert!(held[1].0 > held[3].0, "{held:?}");
}

#[test]
fn next_thread_gets_the_lock_if_the_node_of_the_holder_is_deleted() {
    let env = TestEnv::new();
    let (lock, other) = (env.lock(), env.lock());
    let held = lock.acquire().expect("free");
    let next = line_up(&lock, &other, 1);
    env.client().delete(held.path(), Version::Any).expect("there");
    eventually("it is let in", patience(), || next.is_finished());
    assert!(next.join().expect("no panic").0 > held.fence());
}
