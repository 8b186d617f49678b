//! The state of the simulated system. Nothing in here waits, or calls the program's code.

pub(crate) mod clock;
pub(crate) mod fd;
pub(crate) mod files;
pub(crate) mod scheduler;
pub(crate) mod socket;
pub(crate) mod tcp;

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Mutex, TryLockError};
use std::time::Duration;

use fastrand::Rng;

use self::clock::{Clock, Nanos, SECOND};
use self::fd::Fd;
use self::files::Descriptor;
use self::scheduler::{Scheduler, Thread, ThreadId};
use self::tcp::LinkFaults;
use crate::outcome::{Job, SeedOutcome};
use crate::sys::HeapAccount;

const MAX_EVENTS: usize = 50_000;

/// The lowest process id. It is above all ids of Linux, so a signal cannot reach a real process.
/// The client skips its check for a fork if it was created under such an id.
pub(crate) const FIRST_PID: i32 = 10_000_000;
/// The distance between the process ids of consecutive seeds, which may run at the same time.
const PIDS_PER_SEED: i32 = 10_000;
/// After this many seeds the process ids repeat, so that they fit into an `i32`.
const SEEDS_PER_PID_CYCLE: u64 = 200_000;

/// Only the running thread locks it, so nobody ever waits for it.
static KERNEL: Mutex<Option<Kernel>> = Mutex::new(None);

pub(crate) fn install(kernel: Kernel) {
    if let Ok(mut slot) = KERNEL.lock() {
        *slot = Some(kernel);
    }
}

/// Returns `None` outside a simulation, and if the kernel is in use.
///
/// What `act` allocates is charged to no process. So `act` copies the text that the kernel keeps.
pub(crate) fn try_with<T>(act: impl FnOnce(&mut Kernel) -> T) -> Option<T> {
    let mut slot = match KERNEL.try_lock() {
        Ok(slot) => slot,
        Err(TryLockError::Poisoned(slot)) => slot.into_inner(),
        Err(TryLockError::WouldBlock) => return None,
    };
    let kernel = slot.as_mut()?;
    HeapAccount::SIMULATOR.select();
    let result = act(kernel);
    kernel.processes[kernel.threads[kernel.running_thread].process].heap.select();
    Some(result)
}

pub(crate) fn with<T>(act: impl FnOnce(&mut Kernel) -> T) -> T {
    try_with(act).expect("only the running thread of a simulation may use it")
}

/// An index into [`Kernel::processes`].
pub(crate) type ProcessId = usize;

/// The process of the scenario's own thread. It has no faults.
pub(crate) const SCENARIO_PROCESS: ProcessId = 0;

#[derive(Default)]
pub(crate) struct ProcessState {
    pub(crate) name: String,
    /// Whether the process belongs to the program under test, and not to the scenario or a server.
    pub(crate) is_under_test: bool,
    /// What `getpid` returns. Each start has a new id.
    pub(crate) pid: i32,
    /// How often it was started.
    pub(crate) start_count: u32,
    pub(crate) is_killed: bool,
    /// Whether its last start has called `exit`. Then it also counts as killed.
    pub(crate) has_exited: bool,
    /// Whether its function has returned.
    pub(crate) has_ended: bool,
    /// The memory that its threads have allocated since its last start.
    pub(crate) heap: HeapAccount,
    paused_until: Nanos,
    /// The total length of the process's pauses, up to `paused_until`.
    total_pause_time: Nanos,
    /// A pending pause: the number of preemption points before it begins, and its length.
    pub(crate) planned_pause: Option<(u32, Nanos)>,
    pub(crate) clock: Clock,
    pub(crate) link_faults: LinkFaults,
}

impl ProcessState {
    pub(crate) fn new(name: &str, is_under_test: bool, pid: i32) -> Self {
        Self { name: name.into(), is_under_test, pid, ..Self::default() }
    }

    pub(crate) fn is_paused(&self, now: Nanos) -> bool {
        self.paused_until > now
    }

    pub(crate) fn time_paused(&self, now: Nanos) -> Nanos {
        self.total_pause_time - self.paused_until.saturating_sub(now)
    }

    /// Pauses the process for `time`. Never shortens a pause in progress.
    pub(crate) fn pause(&mut self, time: Nanos, now: Nanos) {
        let until = now.saturating_add(time).max(self.paused_until);
        self.total_pause_time = self.time_paused(now) + (until - now);
        self.paused_until = until;
    }

    pub(crate) fn resume(&mut self, now: Nanos) {
        self.total_pause_time = self.time_paused(now);
        self.paused_until = 0;
        self.planned_pause = None;
    }
}

struct LogEntry {
    time: Nanos,
    thread: ThreadId,
    text: String,
    /// Whether the entry was logged at the level `debug`, as the server's requests are.
    is_debug: bool,
}

pub(crate) struct Kernel {
    pub(crate) job: Job,
    pub(crate) now: Nanos,
    pub(crate) time_limit: Nanos,
    pub(crate) processes: Vec<ProcessState>,
    last_pid: i32,
    /// Whether any process has called `exit`.
    pub(crate) has_seen_exit: bool,
    pub(crate) threads: Vec<Thread>,
    pub(crate) running_thread: ThreadId,
    /// The threads that have neither ended nor been killed.
    pub(crate) live_threads: Vec<ThreadId>,
    /// The OS thread id of a thread that has ended in the simulation, but may not have exited yet.
    pub(crate) exiting_thread: Option<i32>,
    scheduler: Scheduler,
    files: Vec<Descriptor>,
    /// The sockets that have incoming segments in flight.
    receiving_sockets: Vec<Fd>,
    network_rng: Rng,
    max_latency: Nanos,
    last_port: u16,
    events: VecDeque<LogEntry>,
    /// What was printed after the last complete line.
    partial_line: String,
    /// How many faults of each kind were offered.
    fault_counts: BTreeMap<String, u32>,
    pub(crate) outcome: SeedOutcome,
}

impl Kernel {
    /// Returns a kernel with only the scenario's thread.
    pub(crate) fn new(job: Job) -> Self {
        // Separate generators, so that adding or dropping a fault does not shift the other random
        // choices.
        let mut seeds = Rng::with_seed(mix(job.seed));
        let scheduler = Scheduler::new(seeds.fork());
        let mut network_rng = seeds.fork();
        let max_latency = network_rng.choice([200, 1_000, 4_000, 20_000]).unwrap_or(200) * 1_000;
        let pid = FIRST_PID + (job.seed % SEEDS_PER_PID_CYCLE) as i32 * PIDS_PER_SEED;
        Self {
            job,
            now: 0,
            time_limit: 3600 * SECOND,
            processes: vec![ProcessState::new("scenario", false, pid)],
            last_pid: pid,
            has_seen_exit: false,
            threads: vec![Thread::new(SCENARIO_PROCESS, seeds.fork())],
            running_thread: 0,
            live_threads: vec![0],
            exiting_thread: None,
            scheduler,
            files: Vec::new(),
            receiving_sockets: Vec::new(),
            network_rng,
            max_latency,
            last_port: 10_000,
            events: VecDeque::new(),
            partial_line: String::new(),
            fault_counts: BTreeMap::new(),
            outcome: SeedOutcome::default(),
        }
    }

    pub(crate) fn current_thread(&mut self) -> &mut Thread {
        &mut self.threads[self.running_thread]
    }

    /// Returns the process whose clock the running thread reads, and which owns the threads and
    /// files that the running thread creates.
    pub(crate) fn acting_process(&self) -> ProcessId {
        self.threads[self.running_thread].acts_for
    }

    pub(crate) fn next_pid(&mut self) -> i32 {
        self.last_pid += 1;
        self.last_pid
    }

    pub(crate) fn deadline_after(&self, time: Duration) -> Nanos {
        self.now.saturating_add(clock::nanos(time))
    }

    pub(crate) fn set_suspension(&mut self, process: ProcessId, time: Nanos) {
        let threads = self.threads.iter_mut().filter(|thread| thread.process == process);
        let deadlines = threads.map(|thread| &mut thread.deadline);
        self.processes[process].clock.suspend(time, self.now, deadlines);
    }

    pub(crate) fn set_clock_rate(&mut self, process: ProcessId, rate: u64) {
        let threads = self.threads.iter_mut().filter(|thread| thread.process == process);
        let deadlines = threads.map(|thread| &mut thread.deadline);
        self.processes[process].clock.set_rate(rate, self.now, deadlines);
    }

    /// Adds a value to the digest of the run.
    pub(crate) fn add_to_digest(&mut self, value: u64) {
        self.outcome.digest = mix(self.outcome.digest ^ value);
    }

    pub(crate) fn add_bytes_to_digest(&mut self, bytes: &[u8]) {
        // Enough to tell runs apart, without the cost of large nodes.
        for chunk in bytes.chunks(8).take(64) {
            self.add_to_digest(chunk.iter().fold(0, |word, byte| word << 8 | u64::from(*byte)));
        }
        self.add_to_digest(bytes.len() as u64);
    }

    pub(crate) fn record_event(&mut self, text: &str) {
        self.log(text, false);
    }

    pub(crate) fn log(&mut self, text: &str, is_debug: bool) {
        if self.events.len() == MAX_EVENTS {
            self.events.pop_front();
        }
        let text = text.to_owned();
        self.events.push_back(LogEntry {
            time: self.now,
            thread: self.running_thread,
            text,
            is_debug,
        });
    }

    /// Adds printed text to the events. `eprintln!` writes a line in several pieces.
    pub(crate) fn print(&mut self, text: &str) {
        self.partial_line.push_str(text);
        while let Some(end) = self.partial_line.find('\n') {
            let line = self.partial_line.drain(..=end).collect::<String>();
            self.record_event(line.trim_end());
        }
    }

    /// Numbers the next fault of this kind. If the job allows that fault, records it and returns
    /// true.
    pub(crate) fn offer_fault(&mut self, kind: &str, what: &str) -> bool {
        // The name must be safe in a shell command.
        let kind = kind.replace(|c: char| !c.is_alphanumeric(), "-");
        let number = self.fault_counts.entry(kind.clone()).or_default();
        *number += 1;
        let name = format!("{kind}.{number}");
        if self.job.faults.as_ref().is_some_and(|kept| !kept.contains(&name)) {
            return false;
        }
        let text = format!("{name}: {what}");
        self.outcome.faults.push((name, format!("{} {text}", clock::seconds(self.now))));
        self.record_event(&format!("FAULT {text}"));
        true
    }

    pub(crate) fn thread_name(&self, id: ThreadId) -> String {
        let Thread { process, name, .. } = &self.threads[id];
        let process = &self.processes[*process].name;
        match name {
            Some(name) if name.is_empty() => process.clone(),
            Some(name) => format!("{process}/{name}"),
            None if id == 0 => process.clone(),
            None => format!("{process}/{id}"),
        }
    }

    /// Returns the last `Job::max_events` events, and a third as many debug records.
    pub(crate) fn last_events(&mut self) -> String {
        if !self.partial_line.is_empty() {
            self.print("\n");
        }
        let mut left = [self.job.max_events, self.job.max_events / 3];
        let mut lines = Vec::new();
        for LogEntry { time, thread, text, is_debug } in self.events.iter().rev() {
            let left = &mut left[usize::from(*is_debug)];
            if let Some(fewer) = left.checked_sub(1) {
                let time = clock::seconds(*time);
                let thread = self.thread_name(*thread);
                lines.push(format!("{time} {thread:<20} {text}\n"));
                *left = fewer;
            }
        }
        lines.into_iter().rev().collect()
    }
}

/// The finalizer of SplitMix64.
pub(crate) fn mix(x: u64) -> u64 {
    let x = x.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let x = (x ^ x >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let x = (x ^ x >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
    x ^ x >> 31
}
