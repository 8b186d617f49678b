//! The limits on requests in flight, and on the bytes of those that are not sent yet.
//!
//! One atomic word counts both, and shows whether anybody is waiting. A request that completes
//! reads all of this in the same step that frees its place. So no free place goes
//! unnoticed, and without waiting callers this takes a single step.
//!
//! A request is admitted while the number of bytes is below the limit, whatever its own size. So a
//! request that is larger than the limit is sent too.
//!
//! Waiting callers are served in order. A batch needs many places at once, and would wait for ever
//! if other callers could take each place as it becomes free. Only the first in line is woken: each reply
//! would otherwise cost a thread switch for every waiting caller.

use std::collections::VecDeque;
use std::time::Duration;

use crate::io::handoff::primitives::atomic::{AtomicU64, Ordering};
use crate::io::handoff::primitives::{Arc, Condvar, Instant, Mutex};

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct InFlightLimit {
    limit: usize,
    byte_limit: u64,
    /// The number of requests, their bytes in units of [`BYTE`], and [`LINE`].
    word: AtomicU64,
    /// The waiting callers, in order. Each waits for its own condition.
    line: Mutex<VecDeque<Arc<Condvar>>>,
}

impl InFlightLimit {
    pub(crate) fn new(limit: usize, byte_limit: usize) -> Self {
        Self {
            limit: limit.clamp(1, MOST_REQUESTS),
            byte_limit: u64::try_from(byte_limit).unwrap_or(u64::MAX).clamp(1, MOST_BYTES),
            word: AtomicU64::new(0),
            line: Mutex::new(VecDeque::new()),
        }
    }

    pub(crate) fn limit(&self) -> usize {
        self.limit
    }

    /// Returns the limit that refused `n` requests, and whether it is the one on bytes. If there is
    /// room by now, this is the limit on requests, which is usually the one that was reached.
    pub(crate) fn bound(&self, n: usize) -> (usize, bool) {
        let word = self.word.load(Ordering::Relaxed);
        let has_place = requests(word).saturating_add(n) <= self.limit;
        let bytes = has_place && (word & !LINE) / BYTE >= self.byte_limit;
        let limit = usize::try_from(self.byte_limit).unwrap_or(usize::MAX);
        if bytes { (limit, true) } else { (self.limit, false) }
    }

    /// Returns the current number of requests in flight.
    pub(crate) fn inside(&self) -> usize {
        requests(self.word.load(Ordering::Relaxed))
    }

    /// Admits `n` requests at once, if there are enough places and nobody is waiting. `n` must not
    /// exceed the limit.
    pub(crate) fn try_enter(&self, n: usize, bytes: usize) -> bool {
        self.step_in(n, bytes, |word| word & LINE == 0)
    }

    /// Admits a request regardless of the limits. For the few background requests that clean up and
    /// must not wait.
    pub(crate) fn force(&self, bytes: usize) {
        self.word.fetch_add(load(1, bytes), Ordering::AcqRel);
    }

    /// Waits for enough places. Returns false if there were none by `deadline`, or if `give_up`
    /// returns true.
    pub(crate) fn enter(
        &self,
        n: usize,
        bytes: usize,
        deadline: Option<Instant>,
        give_up: impl Fn() -> bool,
    ) -> bool {
        if self.try_enter(n, bytes) {
            return true;
        }
        let mut line = self.line.lock();
        let turn = Arc::new(Condvar::new());
        line.push_back(turn.clone());
        // Set before the next check of the free places. A request that completed before this step
        // has freed a place that the check finds; one that completes after it sees the flag. The
        // lock ensures that its notification cannot fall between our check and our wait.
        self.word.fetch_or(LINE, Ordering::AcqRel);
        let entered = loop {
            let is_first = line.front().is_some_and(|first| Arc::ptr_eq(first, &turn));
            if is_first && self.step_in(n, bytes, |_| true) {
                break true;
            }
            let now = Instant::now();
            if give_up() || deadline.is_some_and(|deadline| now >= deadline) {
                break false;
            }
            let look = now + LOOK_AFTER;
            let until = deadline.map_or(look, |deadline| deadline.min(look));
            turn.wait_until(&mut line, until);
        };
        line.retain(|other| !Arc::ptr_eq(other, &turn));
        if let Some(next) = line.front() {
            // There may also be a place for the next one.
            next.notify_all();
        } else {
            self.word.fetch_and(!LINE, Ordering::AcqRel);
        }
        entered
    }

    /// Records that `n` requests are complete, and that `bytes` bytes were sent or dropped.
    pub(crate) fn leave(&self, n: usize, bytes: usize) {
        if self.free(n, bytes) {
            self.notify_first();
        }
    }

    /// The same, but wakes nobody. If it returns true, somebody is waiting, and `notify_first` must
    /// follow.
    #[must_use]
    pub(crate) fn free(&self, n: usize, bytes: usize) -> bool {
        let load = load(n, bytes);
        load > 0 && self.word.fetch_sub(load, Ordering::AcqRel) & LINE != 0
    }

    /// Wakes the first in line. The others could not enter before it.
    pub(crate) fn notify_first(&self) {
        if let Some(first) = self.line.lock().front() {
            first.notify_all();
        }
    }

    /// Records that `bytes` bytes of a request that was already admitted wait to be sent again.
    pub(crate) fn put_back(&self, bytes: usize) {
        self.word.fetch_add(load(0, bytes), Ordering::AcqRel);
    }

    /// Adds the load if there is a place, and if `may` permits a change of the word.
    fn step_in(&self, n: usize, bytes: usize, may: impl Fn(u64) -> bool) -> bool {
        // The limit is never exceeded, not even for a moment, because another caller would be
        // refused.
        let step = |word| {
            let has_room = requests(word).saturating_add(n) <= self.limit
                && (word & !LINE) / BYTE < self.byte_limit;
            (has_room && may(word)).then(|| word + load(n, bytes))
        };
        self.word.fetch_update(Ordering::AcqRel, Ordering::Acquire, step).is_ok()
    }
}

fn load(n: usize, bytes: usize) -> u64 {
    n as u64 + bytes as u64 * BYTE
}

fn requests(word: u64) -> usize {
    (word % BYTE) as usize
}

/// Set while somebody is waiting.
const LINE: u64 = 1 << 63;

/// One byte. The 25 bits below it count requests, and the 38 bits up to [`LINE`] count bytes.
const BYTE: u64 = 1 << 25;

/// Half of what the bits can express. The rest is for [forced](InFlightLimit::force) requests, and
/// for the one request beyond the limit of bytes.
const MOST_REQUESTS: usize = 1 << 24;
const MOST_BYTES: u64 = 1 << 37;

/// How often a waiting caller checks whether to give up.
const LOOK_AFTER: Duration = Duration::from_millis(50);
