//! The model of `io::handoff::in_flight_limit`: the limit on requests in flight.

use std::time::Duration;

use loom::sync::Arc;
use loom::sync::atomic::{AtomicUsize, Ordering};
use loom::thread;

use crate::Model;
use crate::io::handoff::in_flight_limit::InFlightLimit;
use crate::io::handoff::primitives::clock::{self, Instant};

pub(crate) const MODELS: &[Model] = &[
    ("the gate lets no more in than its limit, and everybody in the end", 3, everybody_enters),
    ("the room of who waits in vain goes to the next in line", 3, the_next_has_his_turn),
    ("who asks for too much keeps nobody out", 4, too_much_keeps_nobody_out),
];

fn everybody_enters() {
    let in_flight_limit = Arc::new(InFlightLimit::new(2, 1));
    let inside = Arc::new(AtomicUsize::new(0));
    let pass = |n: usize| {
        let in_flight_limit = in_flight_limit.clone();
        let inside = inside.clone();
        move || {
            assert!(in_flight_limit.enter(n, 0, None, || false));
            assert!(inside.fetch_add(n, Ordering::AcqRel) + n <= 2, "too many");
            inside.fetch_sub(n, Ordering::AcqRel);
            in_flight_limit.leave(n, 0);
        }
    };
    let others = [thread::spawn(pass(2)), thread::spawn(pass(1))];
    pass(1)();
    others.into_iter().for_each(|other| other.join().unwrap());
    assert_eq!(in_flight_limit.inside(), 0);
    assert!(in_flight_limit.try_enter(2, 0), "nobody stands in line");
}

fn the_next_has_his_turn() {
    let in_flight_limit = Arc::new(InFlightLimit::new(2, 1));
    assert!(in_flight_limit.try_enter(1, 0));
    let large = {
        let in_flight_limit = in_flight_limit.clone();
        // In vain, or not at all: what is inside never leaves.
        let deadline = Instant::now() + Duration::from_millis(10);
        thread::spawn(move || assert!(!in_flight_limit.enter(2, 0, Some(deadline), || false)))
    };
    let small = {
        let in_flight_limit = in_flight_limit.clone();
        thread::spawn(move || assert!(in_flight_limit.enter(1, 0, None, || false)))
    };
    clock::tick();
    large.join().unwrap();
    small.join().unwrap();
    assert_eq!(in_flight_limit.inside(), 2);
    in_flight_limit.leave(1, 0);
    assert!(in_flight_limit.try_enter(1, 0), "nobody stands in line");
}

fn too_much_keeps_nobody_out() {
    let in_flight_limit = Arc::new(InFlightLimit::new(3, 1));
    assert!(in_flight_limit.try_enter(1, 0));
    let greedy = {
        let in_flight_limit = in_flight_limit.clone();
        thread::spawn(move || assert!(!in_flight_limit.try_enter(3, 0)))
    };
    assert!(in_flight_limit.try_enter(1, 0), "there is room");
    greedy.join().unwrap();
    assert_eq!(in_flight_limit.inside(), 2);
}
