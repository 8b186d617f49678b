//! Which thread runs next, and when time jumps.

use std::sync::atomic::AtomicU32;

use fastrand::Rng;

use super::clock::{NEVER, Nanos};
use super::fd::Fd;
use super::{Kernel, ProcessId};

/// The virtual time that a simulated call takes.
const CALL_COST: Nanos = 1_000;
/// After this many calls without a jump of time, some thread is in a busy loop.
const MAX_BUSY_CALLS: u32 = 5_000_000;

/// An index into [`Kernel::threads`].
pub(crate) type ThreadId = usize;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Wait {
    /// The thread is runnable. It was preempted or woken, so it may hold a lock of `std` or
    /// `parking_lot` that all processes share.
    Runnable,
    Sleep,
    /// The thread waits for a wake-up on the futex at this address.
    Futex(usize),
    File(Fd),
    AnyFile,
    Join(ThreadId),
    /// The thread waits until no other thread can run, or time has jumped. The number is
    /// `Scheduler::generation` at the start of the wait. The wait ends only after the generation
    /// has changed.
    Idle(u64),
    /// The thread waits until the processes under test have sent this many more messages.
    Messages(u32),
}

pub(crate) struct Thread {
    /// The first thread of a process has the empty name.
    pub(crate) name: Option<String>,
    pub(crate) process: ProcessId,
    /// The process on whose behalf the thread runs. It differs from `process` while the thread
    /// inspects or starts another process.
    pub(crate) acts_for: ProcessId,
    /// The futex on which the thread is parked. Scheduling the thread sets the futex to 1.
    pub(crate) park_futex: &'static AtomicU32,
    pub(crate) pthread: usize,
    pub(crate) has_ended: bool,
    pub(crate) wait: Wait,
    /// The deadline of the thread's wait.
    pub(crate) deadline: Nanos,
    /// The process that woke this thread from its last wait. `None` if nothing woke the thread.
    pub(crate) woken_by: Option<ProcessId>,
    /// Whether the thread's calls take no time, and are not preemption points.
    pub(crate) is_atomic: bool,
    /// Whether the thread's process is being killed, so that the thread stops at its next wait or
    /// message.
    pub(crate) is_dying: bool,
    /// The generator for the scenario's choices and for `getrandom`. It also seeds the generator of
    /// each thread that this thread spawns.
    pub(crate) random: Rng,
}

impl Thread {
    pub(super) fn new(process: ProcessId, random: Rng) -> Self {
        Self {
            name: None,
            process,
            acts_for: process,
            park_futex: Box::leak(Box::default()),
            pthread: 0,
            has_ended: false,
            wait: Wait::Sleep,
            deadline: 0,
            woken_by: None,
            is_atomic: false,
            is_dying: false,
            random,
        }
    }

    fn wake(&mut self, by: ProcessId) {
        if matches!(self.wait, Wait::Futex(_)) {
            self.wait = Wait::Runnable;
        }
        self.deadline = 0;
        self.woken_by = Some(by);
    }
}

/// The scheduling policy of a seed, and its state.
pub(super) struct Scheduler {
    random: Rng,
    /// On average, one call in this many preempts the calling thread.
    preempts_one_in: u32,
    /// Whether a preempted thread sometimes loses the CPU for milliseconds.
    has_stalls: bool,
    calls_since_jump: u32,
    /// Incremented when time jumps, and when the scheduled thread is not in [`Wait::Idle`].
    generation: u64,
    /// Whether time has jumped, and only threads in [`Wait::Idle`] have run since then.
    has_jumped: bool,
    ready_threads: Vec<ThreadId>,
}

impl Scheduler {
    pub(super) fn new(mut random: Rng) -> Self {
        let preempts_one_in = random.choice([4, 12, 30, 100]).unwrap_or(4);
        let has_stalls = random.bool();
        Self {
            random,
            preempts_one_in,
            has_stalls,
            calls_since_jump: 0,
            generation: 0,
            has_jumped: false,
            ready_threads: Vec::new(),
        }
    }
}

/// Why the simulation cannot continue.
#[derive(Clone, Copy, Debug)]
pub(crate) enum StuckReason {
    Deadlock,
    TimeLimit,
    BusyLoop,
}

impl Kernel {
    pub(crate) fn add_thread(&mut self) -> ThreadId {
        let id = self.threads.len();
        let process = self.acting_process();
        let random = self.current_thread().random.fork();
        let is_dying = self.threads[self.running_thread].is_dying;
        let is_alive = !is_dying && !self.processes[process].is_killed;
        self.threads.push(Thread::new(process, random));
        if is_alive {
            self.live_threads.push(id);
        }
        id
    }

    pub(crate) fn remove_thread(&mut self, id: ThreadId) {
        self.live_threads.retain(|live| *live != id);
    }

    pub(crate) fn idle_wait(&self) -> Wait {
        Wait::Idle(self.scheduler.generation)
    }

    /// Counts a simulated call. If the call preempts the running thread, returns the earliest time
    /// at which that thread can run again.
    pub(crate) fn count_call(&mut self) -> Result<Option<Nanos>, StuckReason> {
        let scheduler = &mut self.scheduler;
        scheduler.calls_since_jump += 1;
        if scheduler.calls_since_jump > MAX_BUSY_CALLS {
            return Err(StuckReason::BusyLoop);
        }
        let thread = &self.threads[self.running_thread];
        if thread.is_atomic {
            return Ok(None);
        }
        self.now += CALL_COST;
        if self.now > self.time_limit {
            return Err(StuckReason::TimeLimit);
        }
        let process = &mut self.processes[thread.process];
        // Do not preempt a server: it has only one thread, and its requests already have random
        // delays.
        if thread.is_dying || (!process.is_under_test && thread.process != super::SCENARIO_PROCESS)
        {
            return Ok(None);
        }
        if let Some((calls, time)) = process.planned_pause.take() {
            if calls == 0 {
                process.pause(time, self.now);
                self.record_event("the pause begins");
                return Ok(Some(0));
            }
            process.planned_pause = Some((calls - 1, time));
        }
        let random = &mut scheduler.random;
        if random.u32(..scheduler.preempts_one_in) != 0 {
            return Ok(None);
        }
        let is_stalled = scheduler.has_stalls && random.u32(..8) == 0;
        Ok(Some(if is_stalled { self.now + (CALL_COST << random.u32(3..13)) } else { 0 }))
    }

    /// Returns how long a `sched_yield` takes. The client behaves differently after a slow yield.
    pub(crate) fn yield_cost(&mut self) -> Nanos {
        let scheduler = &mut self.scheduler;
        if scheduler.has_stalls && scheduler.random.u32(..64) == 0 { 3_000 * CALL_COST } else { 0 }
    }

    /// Chooses the next thread. If no thread is runnable, time jumps to the earliest deadline.
    pub(crate) fn choose_next(&mut self) -> Result<ThreadId, StuckReason> {
        loop {
            let mut earliest = self.deliver_due_segments();
            let scheduler = &mut self.scheduler;
            let mut idle = None;
            scheduler.ready_threads.clear();
            for &id in &self.live_threads {
                let thread = &self.threads[id];
                let paused = self.processes[thread.process].paused_until;
                let due = if thread.is_dying { 0 } else { thread.deadline.max(paused) };
                if due <= self.now {
                    scheduler.ready_threads.push(id);
                } else if matches!(thread.wait, Wait::Idle(seen) if seen != scheduler.generation) {
                    idle = Some(id);
                }
                earliest = earliest.min(due);
            }
            scheduler.has_jumped &= idle.is_some();
            // After a jump of time, the idle threads run first.
            let ready = if scheduler.has_jumped {
                None
            } else {
                scheduler.random.choice(&scheduler.ready_threads).copied()
            };
            scheduler.generation += u64::from(ready.is_some());
            if let Some(next) = ready.or(idle) {
                self.outcome.switches += u64::from(next != self.running_thread);
                self.running_thread = next;
                self.add_to_digest(self.now << 16 ^ next as u64);
                return Ok(next);
            }
            if earliest == NEVER {
                return Err(StuckReason::Deadlock);
            }
            self.now = earliest.min(self.time_limit).max(self.now);
            scheduler.calls_since_jump = 0;
            scheduler.generation += 1;
            scheduler.has_jumped = true;
            if earliest > self.time_limit {
                return Err(StuckReason::TimeLimit);
            }
        }
    }

    /// Wakes all threads that wait for `wait`.
    pub(crate) fn wake_all(&mut self, wait: Wait) {
        let by = self.acting_process();
        for &id in &self.live_threads {
            if self.threads[id].wait == wait {
                self.threads[id].wake(by);
            }
        }
    }

    /// Wakes up to `max_count` of the threads that wait at an address, and returns their number.
    pub(crate) fn wake_futex(&mut self, address: usize, max_count: usize) -> usize {
        let waiters = &mut self.scheduler.ready_threads;
        let by = self.threads[self.running_thread].process;
        waiters.clear();
        waiters.extend(
            self.live_threads.iter().filter(|id| self.threads[**id].wait == Wait::Futex(address)),
        );
        // If a waiter belongs to another process, wake all waiters. Otherwise a paused waiter could
        // take the wake-up, and leave the others blocked on a free lock.
        if waiters.len() > max_count && waiters.iter().all(|id| self.threads[*id].process == by) {
            self.scheduler.random.shuffle(waiters);
            waiters.truncate(max_count);
        }
        waiters.iter().for_each(|id| self.threads[*id].wake(by));
        waiters.len()
    }

    /// If the sender is a process under test, counts down each [`Wait::Messages`] by one message.
    pub(super) fn count_message(&mut self) {
        let by = self.acting_process();
        if !self.processes[by].is_under_test {
            return;
        }
        for &id in &self.live_threads {
            let thread = &mut self.threads[id];
            if let Wait::Messages(left @ 1..) = &mut thread.wait {
                *left -= 1;
                if *left == 0 {
                    thread.wake(by);
                }
            }
        }
    }

    /// Stops the threads of a process, except the running thread. A runnable thread may hold a
    /// shared lock, so it is only marked as dying. Returns whether any thread is dying.
    pub(crate) fn stop_threads(&mut self, process: ProcessId) -> bool {
        let mut has_dying = false;
        self.live_threads.retain(|id| {
            let thread = &mut self.threads[*id];
            if thread.process != process || *id == self.running_thread {
                return true;
            }
            thread.is_dying = thread.wait == Wait::Runnable;
            has_dying |= thread.is_dying;
            thread.is_dying
        });
        has_dying
    }
}
