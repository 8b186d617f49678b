//! The model of `io::handoff::in_flight_limit`: the limit on requests in flight.

use std::time::Duration;

use loom::sync::Arc;
use loom::sync::atomic::{AtomicUsize, Ordering};
use loom::thread;

use crate::Model;
use crate::io::handoff::in_flight_limit::InFlightLimit;
use crate::io::handoff::primitives::clock::{self, Instant};

pub(crate) const MODELS: &[Model] = &[
    ("the limit is never exceeded, and every caller gets its permits", 3, every_caller_acquires),
    ("a waiter that times out wakes the next waiter", 3, timeout_wakes_next_waiter),
    ("a refused batch does not block a request that fits", 4, refused_batch_blocks_nobody),
];

fn every_caller_acquires() {
    let in_flight_limit = Arc::new(InFlightLimit::new(2, 1));
    let inside = Arc::new(AtomicUsize::new(0));
    let acquire_and_release = |n: usize| {
        let in_flight_limit = in_flight_limit.clone();
        let inside = inside.clone();
        move || {
            assert!(in_flight_limit.acquire(n, 0, None, || false));
            assert!(inside.fetch_add(n, Ordering::AcqRel) + n <= 2, "too many");
            inside.fetch_sub(n, Ordering::AcqRel);
            in_flight_limit.release(n, 0);
        }
    };
    let others = [thread::spawn(acquire_and_release(2)), thread::spawn(acquire_and_release(1))];
    acquire_and_release(1)();
    others.into_iter().for_each(|other| other.join().unwrap());
    assert_eq!(in_flight_limit.in_flight(), 0);
    assert!(in_flight_limit.try_acquire(2, 0), "no caller waits");
}

fn timeout_wakes_next_waiter() {
    let in_flight_limit = Arc::new(InFlightLimit::new(2, 1));
    assert!(in_flight_limit.try_acquire(1, 0));
    let large = {
        let in_flight_limit = in_flight_limit.clone();
        // This caller must time out, because the first permit is never released.
        let deadline = Instant::now() + Duration::from_millis(10);
        thread::spawn(move || assert!(!in_flight_limit.acquire(2, 0, Some(deadline), || false)))
    };
    let small = {
        let in_flight_limit = in_flight_limit.clone();
        thread::spawn(move || assert!(in_flight_limit.acquire(1, 0, None, || false)))
    };
    clock::tick();
    large.join().unwrap();
    small.join().unwrap();
    assert_eq!(in_flight_limit.in_flight(), 2);
    in_flight_limit.release(1, 0);
    assert!(in_flight_limit.try_acquire(1, 0), "no caller waits");
}

fn refused_batch_blocks_nobody() {
    let in_flight_limit = Arc::new(InFlightLimit::new(3, 1));
    assert!(in_flight_limit.try_acquire(1, 0));
    let batch = {
        let in_flight_limit = in_flight_limit.clone();
        thread::spawn(move || assert!(!in_flight_limit.try_acquire(3, 0)))
    };
    assert!(in_flight_limit.try_acquire(1, 0), "there is room");
    batch.join().unwrap();
    assert_eq!(in_flight_limit.in_flight(), 2);
}
