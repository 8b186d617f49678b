//! The entries where callers wait for replies. Each gets exactly one outcome.
//!
//! A [`Slot`] refers to one entry in a slab of entries. The caller has one end, and the
//! [`Completion`](crate::io::handoff::completion::Completion) that is sent with the request has the
//! other. Its state is one atomic word:
//!
//! ```text
//!             claim()
//!          ◀─────────── unclaim()
//!   QUEUED ───────────▶ SENT ───────────────▶ DONE
//!     │ abandon()         │ abandon()  complete()
//!     ▼                   ▼
//!   GONE (never sent)   GONE (outcome dropped)
//! ```
//!
//! These races are possible, and each has one winner:
//! * *Deadline against sending.* `claim` and `abandon` both leave QUEUED by compare-exchange. So if
//!   a caller learns that its request was not sent, the IO thread will not send it later.
//! * *Reply against deadline.* `complete` and `abandon` take the entry's lock. If the reply is
//!   first, the caller returns it although it is late. If the deadline is first, `complete` reports
//!   that, and the IO thread undoes what the reply has set up.
//! * *Reuse.* A thread starts its slab again only when nobody else refers to it (`Arc::get_mut`).
//!   After a timeout, the entry remains with the IO thread, so a late reply can never reach another
//!   call.
//!
//! A slab is one allocation for many requests in flight. Calls that each wait for their reply
//! before the next one need no further allocation.

use std::cell::Cell;
use std::time::Duration;

use crate::io::handoff::event::Callback;
use crate::io::handoff::group_wait::GroupWait;
use crate::io::handoff::primitives::atomic::{AtomicU8, Ordering};
use crate::io::handoff::primitives::thread::{self, Thread};
use crate::io::handoff::primitives::{Arc, Instant, Mutex, MutexGuard, thread_local};
use crate::io::handoff::waiters::{NO_DEADLINE, TaskRef};
use crate::session::Outcome;

const QUEUED: u8 = 0;
const SENT: u8 = 1;
const DONE: u8 = 2;
const GONE: u8 = 3;

/// Several entries in one allocation.
#[derive(Debug)]
pub(crate) struct Slab {
    first: Entry,
    others: [Entry; OTHERS],
}

/// The entry for one outcome.
#[derive(Debug, Default)]
struct Entry {
    phase: AtomicU8,
    waiting: Mutex<Waiting>,
}

/// Who is waiting for the outcome.
#[derive(Debug, Default)]
enum Waiting {
    #[default]
    Nobody,
    /// A thread that is parked.
    Parked(Thread),
    /// A thread that waits in the group.
    InGroup,
    /// A task that shares its thread with others.
    Task(TaskRef),
    /// No thread: a callback, which the event thread will call.
    Callback(Box<dyn Callback>),
    Outcome(Outcome),
}

/// Whom to wake after an outcome was stored.
#[derive(Debug)]
pub(crate) enum Wake {
    Nobody,
    Thread(Thread),
    GroupWait,
    /// A callback to call with the outcome.
    Callback(Box<dyn Callback>, Outcome),
}

/// The caller no longer waits for the outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Abandoned;

/// What a call and its requests wait for: a connection, and a place among the requests in flight.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Waits {
    /// As the client's options say.
    #[default]
    AsConfigured,
    /// The same, but after its first request always for a place: its own requests may fill them.
    ForOwnRequests,
    /// For both, whatever the client's options say.
    Always,
}

/// One end of an entry in a slab.
#[derive(Clone, Debug)]
pub(crate) struct Slot {
    slab: Arc<Slab>,
    at: u8,
    /// Whether a callback was stored there, to know it without the lock.
    callback: bool,
    pub(crate) waits: Waits,
    /// Whether the request belongs to a pipeline, and so must not move to another connection.
    pub(crate) is_pipelined: bool,
    /// Whether the request has a lasting effect even if its reply is dropped: it sets a watch with
    /// a user's callback.
    pub(crate) stays: bool,
    /// Whether the caller continued after the request was queued. So it may wait in a forked child.
    pub(crate) is_pending: bool,
}

impl Slab {
    fn new() -> Arc<Self> {
        Arc::new(Self { first: Entry::default(), others: Default::default() })
    }

    fn entry(&self, at: u8) -> &Entry {
        match usize::from(at).checked_sub(1) {
            None => &self.first,
            // This never happens, because `take` counts no further.
            Some(other) => self.others.get(other).unwrap_or(&self.first),
        }
    }

    /// Clears the first `used` entries.
    fn clear(&mut self, used: u8) {
        for entry in std::iter::once(&mut self.first).chain(&mut self.others).take(used.into()) {
            entry.phase.store(QUEUED, Ordering::Relaxed);
            *entry.waiting.get_mut() = Waiting::Nobody;
        }
    }
}

impl Slot {
    /// Returns the next entry in the calling thread's slab.
    pub(crate) fn take() -> Self {
        let kept = KEPT.try_with(Cell::take).ok().flatten();
        let (slab, at) = match kept {
            None => (Slab::new(), 0),
            Some((mut slab, used)) => match Arc::get_mut(&mut slab) {
                Some(own) => {
                    own.clear(used);
                    (slab, 0)
                }
                None if usize::from(used) <= OTHERS => (slab, used),
                None => (Slab::new(), 0),
            },
        };
        // While the thread is ending, its slab is no longer kept.
        let _ = KEPT.try_with(|kept| kept.set(Some((slab.clone(), at + 1))));
        Self {
            slab,
            at,
            callback: false,
            waits: Waits::AsConfigured,
            is_pipelined: false,
            stays: false,
            is_pending: false,
        }
    }

    /// Like [`take`](Self::take), for a callback.
    pub(crate) fn with_callback(callback: Box<dyn Callback>) -> Self {
        let slot = Self { callback: true, ..Self::take() };
        *slot.waiting() = Waiting::Callback(callback);
        slot
    }

    pub(crate) fn has_callback(&self) -> bool {
        self.callback
    }

    fn phase(&self) -> &AtomicU8 {
        &self.slab.entry(self.at).phase
    }

    fn waiting(&self) -> MutexGuard<'_, Waiting> {
        self.slab.entry(self.at).waiting.lock()
    }

    /// Marks the request as sent. Returns false if the caller no longer waits; then it must not be
    /// sent.
    pub(crate) fn claim(&self) -> bool {
        self.phase().compare_exchange(QUEUED, SENT, Ordering::AcqRel, Ordering::Acquire).is_ok()
    }

    /// Takes [`claim`](Self::claim) back: the connection was lost before the request was sent.
    /// Returns false if the caller no longer waits.
    pub(crate) fn unclaim(&self) -> bool {
        self.phase().compare_exchange(SENT, QUEUED, Ordering::AcqRel, Ordering::Acquire).is_ok()
    }

    pub(crate) fn is_sent(&self) -> bool {
        self.phase().load(Ordering::Acquire) == SENT
    }

    pub(crate) fn is_done(&self) -> bool {
        self.phase().load(Ordering::Acquire) == DONE
    }

    pub(crate) fn is_given_up(&self) -> bool {
        self.phase().load(Ordering::Acquire) == GONE
    }

    /// Stores the outcome, and returns whom to wake. Returns `Err` if the caller no longer waits.
    pub(crate) fn complete(&self, outcome: Outcome) -> Result<Wake, Abandoned> {
        let mut waiting = self.waiting();
        if self.phase().load(Ordering::Acquire) == GONE {
            return Err(Abandoned);
        }
        self.phase().store(DONE, Ordering::Release);
        Ok(match std::mem::replace(&mut *waiting, Waiting::Nobody) {
            Waiting::Callback(callback) => Wake::Callback(callback, outcome),
            who => {
                *waiting = Waiting::Outcome(outcome);
                match who {
                    Waiting::Parked(thread) => Wake::Thread(thread),
                    Waiting::InGroup => Wake::GroupWait,
                    Waiting::Task(task) => task.schedule().map_or(Wake::Nobody, Wake::Thread),
                    _ => Wake::Nobody,
                }
            }
        })
    }

    /// Abandons a callback if `past` returns true for its deadline.
    pub(crate) fn expire(&self, past: impl FnOnce(Instant) -> bool) -> Option<Box<dyn Callback>> {
        let mut waiting = self.waiting();
        match &*waiting {
            Waiting::Callback(callback) if callback.deadline().is_some_and(past) => {}
            _ => return None,
        }
        match std::mem::take(&mut *waiting) {
            Waiting::Callback(callback) => Some(callback),
            _ => None,
        }
    }

    /// Returns the deadline of a callback, which the IO thread has to check.
    pub(crate) fn callback_deadline(&self) -> Option<Instant> {
        match &*self.waiting() {
            Waiting::Callback(callback) => callback.deadline(),
            _ => None,
        }
    }

    /// Drops the callback, if there is one: the request was refused before it was queued.
    pub(crate) fn defuse(&self) {
        // Not under the lock: the drop may run code of the user's.
        let _callback = std::mem::take(&mut *self.waiting());
    }

    /// Returns the outcome, if it has arrived. Does not wait for the lock: in a forked child, the
    /// IO thread may hold it for ever.
    pub(crate) fn try_take(&self) -> Option<Outcome> {
        if !self.is_done() {
            return None;
        }
        let mut waiting = self.slab.entry(self.at).waiting.try_lock()?;
        match std::mem::take(&mut *waiting) {
            Waiting::Outcome(outcome) => Some(outcome),
            _ => None,
        }
    }

    /// Waits for the outcome until `deadline`. Returns `None` if it has not arrived; the request
    /// continues. `now` may be slightly in the past: the caller has usually just read the clock,
    /// and reading it again would cost as much as the rest of this function.
    ///
    /// Also returns `None` if `is_served` reports that this process was forked and has no IO
    /// thread. A waiting thread cannot fork, so this is checked only once. In the group, that is
    /// before the first sleep, because a lock or the caller with the time limit may have remained
    /// in the parent. The lock of a [pending](Self::is_pending) request may have remained there
    /// too. Otherwise it is after a short sleep, because most replies arrive sooner, and the check
    /// is a system call.
    pub(crate) fn wait_until(
        &self,
        deadline: Option<Instant>,
        mut now: Instant,
        group: &GroupWait,
        is_served: impl FnOnce() -> bool,
    ) -> Option<Outcome> {
        if let Some(outcome) = self.try_take() {
            return Some(outcome);
        }
        let long = now + SHORT_SLEEP;
        let mut is_served = Some(is_served);
        loop {
            let is_over = deadline.is_some_and(|deadline| now >= deadline);
            let is_long = now >= long;
            let in_group = !is_long && group.is_open();
            let checks = is_over || is_long || in_group || self.is_pending;
            if checks && is_served.take().is_some_and(|is_served| !is_served()) {
                return None;
            }
            if is_over {
                return None;
            }
            if let Some(outcome) = self.register(in_group) {
                return Some(outcome);
            }
            let left = deadline.map(|deadline| deadline.saturating_duration_since(now));
            if in_group {
                let strict = left.filter(|left| *left < SHORT_SLEEP);
                group.wait(strict.unwrap_or(SHORT_SLEEP), strict.is_some(), || self.is_done());
            } else {
                let most = if is_long { NO_DEADLINE } else { SHORT_SLEEP };
                // A wake-up between `register` and this line is not lost, because `unpark` leaves a
                // token.
                thread::park_timeout(left.map_or(most, |left| left.min(most)));
            }
            if let Some(outcome) = self.try_take() {
                return Some(outcome);
            }
            now = Instant::now();
        }
    }

    /// Returns the outcome if it has arrived. Otherwise its arrival will unpark the calling thread.
    pub(crate) fn poll(&self) -> Option<Outcome> {
        self.register(false)
    }

    /// Whether the outcome has arrived. Otherwise its arrival will schedule `task`.
    pub(crate) fn is_done_for(&self, task: &TaskRef) -> bool {
        let mut waiting = self.waiting();
        let is_done = matches!(*waiting, Waiting::Outcome(_));
        if !is_done {
            *waiting = Waiting::Task(task.clone());
        }
        is_done
    }

    /// Registers how the caller will wait, or returns the outcome if it has already arrived.
    fn register(&self, in_group: bool) -> Option<Outcome> {
        let mut waiting = self.waiting();
        match std::mem::take(&mut *waiting) {
            Waiting::Outcome(outcome) => return Some(outcome),
            _ if in_group => *waiting = Waiting::InGroup,
            // The registered thread may be another one, if the call was handed over.
            _ => *waiting = Waiting::Parked(thread::current()),
        }
        None
    }

    /// Abandons the call. Returns `Ok` with whether the request was sent if no outcome will be
    /// delivered, otherwise `Err` with the outcome, which arrived first.
    pub(crate) fn abandon(&self) -> Result<bool, Outcome> {
        let mut waiting = self.waiting();
        if let Waiting::Outcome(outcome) = std::mem::take(&mut *waiting) {
            return Err(outcome);
        }
        Ok(self.phase().swap(GONE, Ordering::AcqRel) == SENT)
    }

    /// Abandons the call if it was not sent. A call that was sent continues, and its effect
    /// remains. Its outcome counts as delivered, although nobody reads it.
    pub(crate) fn abandon_unsent(&self) -> bool {
        let _waiting = self.waiting();
        self.phase().compare_exchange(QUEUED, GONE, Ordering::AcqRel, Ordering::Acquire).is_ok()
    }
}

/// How long a caller sleeps at first, and the time limit of the group.
const SHORT_SLEEP: Duration = Duration::from_millis(50);

/// The entries of a slab after the first one. A slab has 32 entries and takes 2 KiB.
const OTHERS: usize = 31;

thread_local! {
    /// The thread's slab, and the number of entries that were used.
    static KEPT: Cell<Option<(Arc<Slab>, u8)>> = const { Cell::new(None) };
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::io::handoff::completion::Completion;
    use crate::proto::body::Body;
    use crate::proto::opcode::OpCode;
    use crate::session::{Failure, Reply};

    fn reply(code: i32) -> Outcome {
        Outcome::Reply(Reply { op: OpCode::GetData, code, zxid: 0, body: Body::borrowed(&[]) })
    }

    fn code(outcome: Option<Outcome>) -> i32 {
        match outcome {
            Some(Outcome::Reply(reply)) => reply.code,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn a_late_reply_never_reaches_the_next_call_of_the_thread() {
        let group = GroupWait::default();
        let slot = Slot::take();
        let late = Completion::slot(&slot);
        assert!(late.claim());
        assert!(slot.wait_until(Some(Instant::now()), Instant::now(), &group, || true).is_none());
        assert!(slot.abandon().unwrap(), "it was sent");
        drop(slot);

        let next = Slot::take();
        let answer = Completion::slot(&next);
        assert!(answer.claim());
        assert_eq!(late.complete(reply(1)).unwrap_err(), Abandoned);
        assert!(answer.complete(reply(2)).is_ok());
        assert_eq!(code(next.wait_until(None, Instant::now(), &group, || true)), 2);
    }

    #[test]
    fn a_call_that_gave_up_while_queued_is_never_sent() {
        let slot = Slot::take();
        let queued = Completion::slot(&slot);
        assert!(!slot.abandon().unwrap(), "it was not sent");
        assert!(!queued.claim());
    }

    #[test]
    fn only_a_call_that_was_not_sent_is_taken_back() {
        let unsent = Slot::take();
        let sent = Slot::take();
        let queued = Completion::slot(&unsent);
        let claimed = Completion::slot(&sent);
        assert!(claimed.claim());
        assert!(unsent.abandon_unsent() && !sent.abandon_unsent());
        assert!(!queued.claim());
        assert!(claimed.complete(reply(1)).is_ok(), "its effect lasts");
    }

    #[test]
    fn a_reply_that_is_first_wins_over_the_deadline() {
        let slot = Slot::take();
        assert!(Completion::slot(&slot).complete(reply(7)).is_ok());
        assert_eq!(code(Some(slot.abandon().unwrap_err())), 7);
    }

    #[test]
    fn a_completion_that_is_dropped_answers() {
        let group = GroupWait::default();
        let slot = Slot::take();
        let completion = Completion::slot(&slot);
        assert!(completion.claim());
        let dropper = thread::spawn(move || drop(completion));
        let outcome = slot.wait_until(
            Some(Instant::now() + Duration::from_secs(60)),
            Instant::now(),
            &group,
            || true,
        );
        assert!(
            matches!(outcome, Some(Outcome::Failed(Failure::Closed { sent: true }))),
            "{outcome:?}"
        );
        dropper.join().unwrap();
    }

    #[test]
    fn reply_and_deadline_race_to_exactly_one_outcome() {
        let group = GroupWait::default();
        for round in 0..2_000 {
            let slot = Slot::take();
            let completion = Completion::slot(&slot);
            assert!(completion.claim());
            let replier = thread::spawn(move || completion.complete(reply(1)).is_ok());
            if round % 2 == 0 {
                thread::yield_now();
            }
            let came = match slot.wait_until(Some(Instant::now()), Instant::now(), &group, || true)
            {
                Some(_) => true,
                None => slot.abandon().is_err(),
            };
            assert_eq!(came, replier.join().unwrap());
            drop(slot);
        }
    }

    #[test]
    fn each_of_many_calls_of_a_thread_has_its_own_answer() {
        let slots: Vec<Slot> = (0..100).map(|_| Slot::take()).collect();
        for (slot, code) in slots.iter().zip(0..) {
            assert!(Completion::slot(slot).complete(reply(code)).is_ok());
        }
        for (slot, expected) in slots.iter().zip(0..) {
            assert_eq!(code(slot.try_take()), expected);
        }
    }

    #[test]
    fn what_is_in_flight_is_small() {
        use crate::session::link::Sent;
        assert_eq!(size_of::<Option<Sent<Completion>>>(), 24);
        assert_eq!(size_of::<Entry>(), 56);
    }

    #[test]
    fn who_waits_last_is_woken() {
        let slot = Slot::take();
        assert!(slot.register(false).is_none());
        let second = slot.clone();
        let second = thread::spawn(move || {
            assert!(second.register(false).is_none());
            thread::current().id()
        });
        let second = second.join().unwrap();
        match slot.complete(reply(0)) {
            Ok(Wake::Thread(woken)) => assert_eq!(woken.id(), second),
            other => panic!("{other:?}"),
        }
    }
}
