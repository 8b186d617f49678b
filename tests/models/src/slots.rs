//! The model of `io::handoff::slot`: the reply, the caller's deadline and the sending of its request.

use std::time::Duration;

use loom::sync::Arc;
use loom::thread;

use crate::Model;
use crate::io::handoff::completion::Completion;
use crate::io::handoff::group_wait::GroupWait;
use crate::io::handoff::primitives::clock::{self, Instant};
use crate::io::handoff::slot::{Slot, Wake};
use crate::session::{Failure, Outcome};

pub(crate) const MODELS: &[Model] = &[
    ("a caller that waits alone is woken by its reply", 4, || waits(|c| answer(c, 1))),
    ("a dropped completion wakes its caller", 4, || waits(drop)),
    ("a reply and an abandon agree on which was first", 5, reply_races_abandon),
    ("a reply and a deadline agree on which was first", 3, reply_races_deadline),
    ("an unsent request is not sent again after it was abandoned", 4, resend_races_abandon),
    ("a late reply never reaches the caller's next call", 4, late_reply_races_next_call),
    ("consecutive calls get their own replies", 3, calls_twice),
    ("a call that moved to another thread wakes that thread", 3, call_moves_to_other_thread),
];

/// Claims the request, stores the reply and wakes the caller, as the IO thread does. Returns
/// whether the reply arrived before the caller abandoned the call.
fn answer(completion: Completion, reply: u32) -> bool {
    if !completion.claim() {
        return false;
    }
    match completion.complete(Outcome::Reply(reply)) {
        Ok(Wake::Thread(waiter)) => waiter.unpark(),
        Ok(Wake::Nobody) => {}
        Ok(other) => panic!("{other:?}"),
        Err(_) => return false,
    }
    true
}

fn waits<T: 'static>(end: fn(Completion) -> T) {
    let group = GroupWait::default();
    let slot = Slot::new();
    let completion = Completion::slot(&slot);
    let io = thread::spawn(move || drop(end(completion)));
    match slot.wait_until(None, Instant::now(), &group, || true) {
        Some(Outcome::Reply(1) | Outcome::Failed(Failure::Closed { sent: false })) => {}
        other => panic!("{other:?}"),
    }
    io.join().unwrap();
}

/// Abandons the call. Returns `Ok` with whether it was sent, or `Err` with a reply that arrived
/// first.
fn abandon(slot: &Slot) -> Result<bool, u32> {
    match slot.abandon() {
        Ok(sent) => Ok(sent),
        Err(Outcome::Reply(reply)) => Err(reply),
        Err(other) => panic!("{other:?}"),
    }
}

fn reply_races_abandon() {
    let slot = Slot::new();
    let completion = Completion::slot(&slot);
    let io = thread::spawn(move || {
        let claimed = completion.claim();
        (claimed, claimed && completion.complete(Outcome::Reply(1)).is_ok())
    });
    let ended = match slot.try_take() {
        Some(Outcome::Reply(reply)) => Err(reply),
        Some(other) => panic!("{other:?}"),
        None => abandon(&slot),
    };
    match (ended, io.join().unwrap()) {
        (Err(1), (true, true)) | (Ok(true), (true, false)) | (Ok(false), (false, false)) => {}
        other => panic!("{other:?}"),
    }
}

/// The connection was lost before the request was sent, and the request is sent on the next
/// connection.
fn resend_races_abandon() {
    let slot = Slot::new();
    let completion = Completion::slot(&slot);
    let io = thread::spawn(move || {
        let was_claimed = completion.claim() && completion.unclaim() && completion.claim();
        (was_claimed, was_claimed && completion.complete(Outcome::Reply(1)).is_ok())
    });
    match (abandon(&slot), io.join().unwrap()) {
        (Err(1), (true, true)) | (Ok(true), (_, false)) | (Ok(false), (false, false)) => {}
        other => panic!("{other:?}"),
    }
}

fn reply_races_deadline() {
    let group = GroupWait::default();
    let deadline = Instant::now() + Duration::from_millis(10);
    let slot = Slot::new();
    let completion = Completion::slot(&slot);
    let io = thread::spawn(move || answer(completion, 1));
    clock::tick();
    let received = match slot.wait_until(Some(deadline), Instant::now(), &group, || true) {
        Some(Outcome::Reply(1)) => true,
        Some(other) => panic!("{other:?}"),
        None => abandon(&slot).is_err(),
    };
    assert_eq!(received, io.join().unwrap());
}

fn late_reply_races_next_call() {
    let group = GroupWait::default();
    let first = Slot::new();
    let late = Completion::slot(&first);
    let one = thread::spawn(move || answer(late, 1));
    let first_received = abandon(&first).is_err();
    drop(first);
    let second = Slot::new();
    let completion = Completion::slot(&second);
    // The second reply races with the first reply. The two calls must not share a slot entry.
    let two = thread::spawn(move || answer(completion, 2));
    match second.wait_until(None, Instant::now(), &group, || true) {
        Some(Outcome::Reply(2)) => {}
        other => panic!("{other:?}"),
    }
    assert_eq!(one.join().unwrap(), first_received);
    assert!(two.join().unwrap());
}

fn calls_twice() {
    let group = GroupWait::default();
    for reply in 1..=2 {
        let slot = Slot::new();
        let completion = Completion::slot(&slot);
        let io = thread::spawn(move || answer(completion, reply));
        match slot.wait_until(None, Instant::now(), &group, || true) {
            Some(Outcome::Reply(received)) => assert_eq!(received, reply),
            other => panic!("{other:?}"),
        }
        drop(slot);
        if reply == 2 {
            assert!(io.join().unwrap());
        }
    }
}

fn call_moves_to_other_thread() {
    let slot = Slot::new();
    let completion = Completion::slot(&slot);
    let limit = Instant::now() + Duration::from_millis(10);
    let first = thread::spawn(move || {
        let received = slot.wait_until(Some(limit), Instant::now(), &GroupWait::default(), || true);
        received.ok_or(slot)
    });
    let io = thread::spawn(move || answer(completion, 1));
    clock::tick();
    let received = match first.join().unwrap() {
        Ok(outcome) => Some(outcome),
        Err(slot) => slot.wait_until(None, Instant::now(), &GroupWait::default(), || true),
    };
    assert!(matches!(received, Some(Outcome::Reply(1))), "{received:?}");
    assert!(io.join().unwrap());
}

/// Answers a caller that may wait in the group. Returns whether the group must be notified.
pub(crate) fn answer_in_group(completion: Completion, reply: u32) -> bool {
    assert!(completion.claim());
    match completion.complete(Outcome::Reply(reply)) {
        Ok(Wake::Thread(waiter)) => {
            waiter.unpark();
            false
        }
        Ok(Wake::GroupWait) => true,
        Ok(Wake::Nobody) => false,
        other => panic!("{other:?}"),
    }
}

/// Waits for the reply that [`answer_in_group`] stores.
pub(crate) fn wait_for(slot: &Slot, group: &Arc<GroupWait>, reply: u32) {
    match slot.wait_until(None, Instant::now(), group, || true) {
        Some(Outcome::Reply(received)) => assert_eq!(received, reply),
        other => panic!("{other:?}"),
    }
}
