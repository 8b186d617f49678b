//! The model of `io::handoff::group_wait`: callers that are woken together.

use std::time::Duration;

use loom::sync::Arc;
use loom::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use loom::thread;

use crate::Model;
use crate::io::handoff::completion::Completion;
use crate::io::handoff::group_wait::GroupWait;
use crate::io::handoff::primitives::clock;
use crate::io::handoff::slot::Slot;
use crate::slots::{answer_in_group, wait_for};

pub(crate) const MODELS: &[Model] = &[
    ("no caller in the group misses its wake-up", 3, no_wake_up_is_missed),
    ("callers are woken while the group opens", 3, || opens_or_closes(false)),
    ("callers are woken while the group closes", 3, || opens_or_closes(true)),
    ("a caller that waits again at once does not strand the others", 2, caller_waits_again),
    ("while any caller waits without a timeout, another has a timeout", 3, timed_waiter_exists),
];

fn open(group: &GroupWait) {
    group.record_read(2, 2);
    group.record_read(2, 2);
    assert!(group.is_open());
}

/// The IO thread answers two callers, and notifies the group once.
fn no_wake_up_is_missed() {
    let group = Arc::new(GroupWait::default());
    open(&group);
    let (callers, completions): (Vec<_>, Vec<_>) = [1, 2]
        .map(|reply| {
            let slot = Slot::new();
            let completion = Completion::slot(&slot);
            let group = group.clone();
            (thread::spawn(move || wait_for(&slot, &group, reply)), (completion, reply))
        })
        .into_iter()
        .unzip();
    let answered = completions.into_iter().map(|(c, reply)| answer_in_group(c, reply));
    if answered.collect::<Vec<_>>().contains(&true) {
        group.notify();
    }
    callers.into_iter().for_each(|caller| caller.join().unwrap());
}

/// The IO thread opens or closes the group while the callers choose where to wait.
fn opens_or_closes(starts_open: bool) {
    let group = Arc::new(GroupWait::default());
    if starts_open {
        open(&group);
    }
    let (callers, completions): (Vec<_>, Vec<_>) = [1, 2]
        .map(|reply| {
            let slot = Slot::new();
            let completion = Completion::slot(&slot);
            let group = group.clone();
            (thread::spawn(move || wait_for(&slot, &group, reply)), (completion, reply))
        })
        .into_iter()
        .unzip();
    for (completion, reply) in completions {
        if answer_in_group(completion, reply) {
            group.notify();
        }
        if starts_open {
            group.record_read(0, 2);
        } else {
            group.record_read(2, 2);
        }
    }
    callers.into_iter().for_each(|caller| caller.join().unwrap());
}

/// One caller waits for two replies in a row, and the other caller for the first reply only. The IO
/// thread notifies the group after each reply.
fn caller_waits_again() {
    let group = Arc::new(GroupWait::default());
    open(&group);
    let replies = Arc::new(AtomicUsize::new(0));
    let waits = |until: usize| {
        let group = group.clone();
        let replies = replies.clone();
        move || {
            for wanted in 1..=until {
                while replies.load(Ordering::Acquire) < wanted {
                    let done = || replies.load(Ordering::Acquire) >= wanted;
                    group.wait(Duration::from_millis(50), false, done);
                }
            }
        }
    };
    let callers = [thread::spawn(waits(2)), thread::spawn(waits(1))];
    for _ in 0..2 {
        replies.fetch_add(1, Ordering::AcqRel);
        group.notify();
    }
    callers.into_iter().for_each(|caller| caller.join().unwrap());
}

/// The IO thread ends without a last notification. All callers must notice, although time passes
/// only for a caller that waits with a timeout.
fn timed_waiter_exists() {
    let group = Arc::new(GroupWait::default());
    let has_ended = Arc::new(AtomicBool::new(false));
    let waits = || {
        let group = group.clone();
        let has_ended = has_ended.clone();
        move || {
            while !has_ended.load(Ordering::Acquire) {
                group.wait(Duration::from_millis(50), false, || has_ended.load(Ordering::Acquire));
            }
        }
    };
    let callers = [thread::spawn(waits()), thread::spawn(waits())];
    group.notify();
    has_ended.store(true, Ordering::Release);
    clock::run();
    callers.into_iter().for_each(|caller| caller.join().unwrap());
}
