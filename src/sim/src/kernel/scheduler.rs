//! Which thread runs next, and when time jumps.

use std::sync::atomic::AtomicU32;

use fastrand::Rng;

use super::clock::{NEVER, Nanos};
use super::files::Fd;
use super::{Kernel, ProcessId};

/// The time that a call takes.
const CALL: Nanos = 1_000;
/// After this many calls without a jump of time, some thread is in a busy loop.
const MAX_BUSY_CALLS: u32 = 5_000_000;

/// An index into [`Kernel::threads`].
pub(crate) type ThreadId = usize;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Wait {
    /// Only for its turn. It was interrupted or woken, so it may hold a lock of `std` or
    /// `parking_lot` that all processes share.
    Turn,
    Sleep,
    /// For a wake-up at this address.
    Futex(usize),
    File(Fd),
    AnyFile,
    Join(ThreadId),
    /// Until no other thread can run, or time has jumped, and that is new since this turn.
    Idle(u64),
    /// For this many more messages of the processes under test.
    Messages(u32),
}

pub(crate) struct Thread {
    /// The first thread of a process has the empty name.
    pub(crate) name: Option<String>,
    pub(crate) process: ProcessId,
    /// Another process than its own, while it inspects or starts that one.
    pub(crate) acts_for: ProcessId,
    /// A futex, which is set when the thread has the turn.
    pub(crate) gate: &'static AtomicU32,
    pub(crate) pthread: usize,
    pub(crate) has_ended: bool,
    pub(crate) wait: Wait,
    /// When it can run, if nobody wakes it.
    pub(crate) until: Nanos,
    /// The process whose thread or message has ended its last wait.
    pub(crate) woken_by: Option<ProcessId>,
    /// Whether its calls take no time, and do not preempt it.
    pub(crate) is_atomic: bool,
    /// Whether its process is being killed, so that it stops at its next wait or message.
    pub(crate) is_doomed: bool,
    /// For the scenario's choices, `getrandom`, and the generators of the threads that it starts.
    pub(crate) random: Rng,
}

impl Thread {
    pub(super) fn new(process: ProcessId, random: Rng) -> Self {
        Self {
            name: None,
            process,
            acts_for: process,
            gate: Box::leak(Box::default()),
            pthread: 0,
            has_ended: false,
            wait: Wait::Sleep,
            until: 0,
            woken_by: None,
            is_atomic: false,
            is_doomed: false,
            random,
        }
    }

    fn wake(&mut self, by: ProcessId) {
        if matches!(self.wait, Wait::Futex(_)) {
            self.wait = Wait::Turn;
        }
        (self.until, self.woken_by) = (0, Some(by));
    }
}

/// How a seed schedules its threads.
pub(super) struct Schedule {
    random: Rng,
    /// One call in this many preempts its thread.
    preempts_one_in: u32,
    /// Whether a preempted thread sometimes loses the CPU for milliseconds.
    has_stalls: bool,
    busy_calls: u32,
    /// Counts the jumps of time, and the turns of threads that did not wait for [`Wait::Idle`].
    turns: u64,
    /// Whether only idle threads have run since the last jump.
    has_jumped: bool,
    ready: Vec<ThreadId>,
}

impl Schedule {
    pub(super) fn new(mut random: Rng) -> Self {
        let preempts_one_in = random.choice([4, 12, 30, 100]).unwrap_or(4);
        let has_stalls = random.bool();
        let (busy_calls, turns, has_jumped, ready) = Default::default();
        Self { random, preempts_one_in, has_stalls, busy_calls, turns, has_jumped, ready }
    }
}

/// Why the simulation cannot go on.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Stuck {
    Deadlock,
    TimeLimit,
    BusyLoop,
}

impl Kernel {
    pub(crate) fn add_thread(&mut self) -> ThreadId {
        let (id, process, random) = (self.threads.len(), self.owner(), self.thread().random.fork());
        let is_doomed = self.threads[self.running].is_doomed;
        let is_alive = !is_doomed && !self.processes[process].is_killed;
        self.threads.push(Thread::new(process, random));
        self.live.extend(is_alive.then_some(id));
        id
    }

    pub(crate) fn remove_thread(&mut self, id: ThreadId) {
        self.live.retain(|live| *live != id);
    }

    pub(crate) fn idle(&self) -> Wait {
        Wait::Idle(self.schedule.turns)
    }

    /// Accounts for a call. If it preempts the running thread, returns when that can run again.
    pub(crate) fn count_call(&mut self) -> Result<Option<Nanos>, Stuck> {
        let schedule = &mut self.schedule;
        schedule.busy_calls += 1;
        if schedule.busy_calls > MAX_BUSY_CALLS {
            return Err(Stuck::BusyLoop);
        }
        let thread = &self.threads[self.running];
        if thread.is_atomic {
            return Ok(None);
        }
        self.now += CALL;
        if self.now > self.time_limit {
            return Err(Stuck::TimeLimit);
        }
        let process = &mut self.processes[thread.process];
        // A server is one thread, whose requests have random delays already.
        if thread.is_doomed || (!process.is_target && thread.process != super::SCENARIO) {
            return Ok(None);
        }
        if let Some((calls, time)) = process.planned_pause.take() {
            if calls == 0 {
                process.pause(time, self.now);
                self.event("the pause begins".to_owned());
                return Ok(Some(0));
            }
            process.planned_pause = Some((calls - 1, time));
        }
        let random = &mut schedule.random;
        if random.u32(..schedule.preempts_one_in) != 0 {
            return Ok(None);
        }
        let is_stalled = schedule.has_stalls && random.u32(..8) == 0;
        Ok(Some(if is_stalled { self.now + (CALL << random.u32(3..13)) } else { 0 }))
    }

    /// Returns how long a `sched_yield` takes. The client behaves differently after a long one.
    pub(crate) fn yield_cost(&mut self) -> Nanos {
        let schedule = &mut self.schedule;
        if schedule.has_stalls && schedule.random.u32(..64) == 0 { 3_000 * CALL } else { 0 }
    }

    /// Chooses the next thread. If none can run, time jumps to when one can.
    pub(crate) fn choose_next(&mut self) -> Result<ThreadId, Stuck> {
        loop {
            let mut earliest = self.deliver();
            let (schedule, mut idle) = (&mut self.schedule, None);
            schedule.ready.clear();
            for &id in &self.live {
                let thread = &self.threads[id];
                let paused = self.processes[thread.process].paused_until;
                let due = if thread.is_doomed { 0 } else { thread.until.max(paused) };
                if due <= self.now {
                    schedule.ready.push(id);
                } else if matches!(thread.wait, Wait::Idle(seen) if seen != schedule.turns) {
                    idle = Some(id);
                }
                earliest = earliest.min(due);
            }
            schedule.has_jumped &= idle.is_some();
            let ready = (!schedule.has_jumped).then(|| schedule.random.choice(&schedule.ready));
            let ready = ready.flatten().copied();
            schedule.turns += u64::from(ready.is_some());
            if let Some(next) = ready.or(idle) {
                self.outcome.switches += u64::from(next != self.running);
                self.running = next;
                self.hash(self.now << 16 ^ next as u64);
                return Ok(next);
            }
            if earliest == NEVER {
                return Err(Stuck::Deadlock);
            }
            self.now = earliest.min(self.time_limit).max(self.now);
            (schedule.busy_calls, schedule.turns, schedule.has_jumped) =
                (0, schedule.turns + 1, true);
            if earliest > self.time_limit {
                return Err(Stuck::TimeLimit);
            }
        }
    }

    /// Wakes all threads that wait for `wait`.
    pub(crate) fn wake_all(&mut self, wait: Wait) {
        let by = self.owner();
        for &id in &self.live {
            if self.threads[id].wait == wait {
                self.threads[id].wake(by);
            }
        }
    }

    /// Wakes up to `most` of the threads that wait at an address, and returns their number.
    pub(crate) fn wake_futex(&mut self, address: usize, most: usize) -> usize {
        let (waiters, by) = (&mut self.schedule.ready, self.threads[self.running].process);
        waiters.clear();
        waiters
            .extend(self.live.iter().filter(|id| self.threads[**id].wait == Wait::Futex(address)));
        // A waiter of another process may be paused, and would keep the others from a free lock.
        if waiters.len() > most && waiters.iter().all(|id| self.threads[*id].process == by) {
            self.schedule.random.shuffle(waiters);
            waiters.truncate(most);
        }
        waiters.iter().for_each(|id| self.threads[*id].wake(by));
        waiters.len()
    }

    /// Counts a message of the running process for the threads that wait for some.
    pub(super) fn count_message(&mut self) {
        let by = self.owner();
        for &id in self.live.iter().filter(|_| self.processes[by].is_target) {
            let thread = &mut self.threads[id];
            if let Wait::Messages(left @ 1..) = &mut thread.wait {
                *left -= 1;
                if *left == 0 {
                    thread.wake(by);
                }
            }
        }
    }

    /// Stops the threads of a process, apart from those that may hold a shared lock. These are
    /// doomed. Returns whether there are any.
    pub(crate) fn stop_threads(&mut self, process: ProcessId) -> bool {
        let mut has_doomed = false;
        self.live.retain(|id| {
            let thread = &mut self.threads[*id];
            if thread.process != process {
                return true;
            }
            thread.is_doomed = thread.wait == Wait::Turn;
            has_doomed |= thread.is_doomed;
            thread.is_doomed
        });
        has_doomed
    }
}
