//! The state of the simulated system. Nothing in here waits, or calls the program's code.

pub(crate) mod clock;
pub(crate) mod files;
pub(crate) mod scheduler;
pub(crate) mod tcp;

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Mutex, TryLockError};
use std::time::Duration;

use fastrand::Rng;

use self::clock::{Clock, Nanos, SECOND};
use self::files::{Descriptor, Fd};
use self::scheduler::{Thread, ThreadId};
use self::tcp::Link;
use crate::outcome::{Job, Outcome};

const MAX_EVENTS: usize = 50_000;

/// Only the running thread locks it, so nobody ever waits for it.
static KERNEL: Mutex<Option<Kernel>> = Mutex::new(None);

pub(crate) fn install(kernel: Kernel) {
    if let Ok(mut slot) = KERNEL.lock() {
        *slot = Some(kernel);
    }
}

/// Returns `None` outside a simulation, and if the kernel is in use.
pub(crate) fn try_with<T>(act: impl FnOnce(&mut Kernel) -> T) -> Option<T> {
    match KERNEL.try_lock() {
        Ok(mut kernel) => kernel.as_mut().map(act),
        Err(TryLockError::Poisoned(kernel)) => kernel.into_inner().as_mut().map(act),
        Err(TryLockError::WouldBlock) => None,
    }
}

pub(crate) fn with<T>(act: impl FnOnce(&mut Kernel) -> T) -> T {
    try_with(act).expect("only the running thread of a simulation may use it")
}

/// An index into [`Kernel::processes`].
pub(crate) type ProcessId = usize;

/// The process of the scenario's own thread. It has no faults.
pub(crate) const SCENARIO: ProcessId = 0;

#[derive(Default)]
pub(crate) struct Process {
    pub(crate) name: String,
    /// Whether it belongs to the program under test, and not to the scenario or a server.
    pub(crate) is_target: bool,
    /// How often it was started.
    pub(crate) starts: u32,
    pub(crate) is_killed: bool,
    /// Whether its function has returned.
    pub(crate) has_ended: bool,
    paused_until: Nanos,
    /// The length of all its pauses, up to `paused_until`.
    paused_for: Nanos,
    /// After how many more points of preemption it is paused, and for how long.
    pub(crate) planned_pause: Option<(u32, Nanos)>,
    pub(crate) clock: Clock,
    pub(crate) link: Link,
}

impl Process {
    pub(crate) fn new(name: &str, is_target: bool) -> Self {
        Self { name: name.into(), is_target, ..Self::default() }
    }

    pub(crate) fn is_paused(&self, now: Nanos) -> bool {
        self.paused_until > now
    }

    pub(crate) fn time_paused(&self, now: Nanos) -> Nanos {
        self.paused_for - self.paused_until.saturating_sub(now)
    }

    /// A pause that lasts longer already goes on.
    pub(crate) fn pause(&mut self, time: Nanos, now: Nanos) {
        let until = now.saturating_add(time).max(self.paused_until);
        (self.paused_for, self.paused_until) = (self.time_paused(now) + (until - now), until);
    }

    pub(crate) fn resume(&mut self, now: Nanos) {
        (self.paused_for, self.paused_until, self.planned_pause) = (self.time_paused(now), 0, None);
    }
}

struct Event {
    time: Nanos,
    thread: ThreadId,
    text: String,
    /// Whether it was logged at the level `debug`, as the server's requests are.
    is_detail: bool,
}

pub(crate) struct Kernel {
    pub(crate) job: Job,
    pub(crate) now: Nanos,
    pub(crate) time_limit: Nanos,
    pub(crate) processes: Vec<Process>,
    pub(crate) threads: Vec<Thread>,
    pub(crate) running: ThreadId,
    /// The threads that have neither ended nor been killed.
    pub(crate) live: Vec<ThreadId>,
    /// The system's id of a thread that has passed on its turn for good, and may still run.
    pub(crate) exiting: Option<i32>,
    schedule: scheduler::Schedule,
    files: Vec<Descriptor>,
    /// The sockets to which something is on its way.
    in_flight: Vec<Fd>,
    network: Rng,
    max_latency: Nanos,
    last_port: u16,
    events: VecDeque<Event>,
    /// What was printed after the last complete line.
    line: String,
    /// How many faults of each kind were offered.
    offered: BTreeMap<String, u32>,
    pub(crate) outcome: Outcome,
}

impl Kernel {
    /// Returns a system whose only thread is the scenario's.
    pub(crate) fn new(job: Job) -> Self {
        // Separate generators, so that a fault more or less changes no other choice directly.
        let mut seeds = Rng::with_seed(mix(job.seed));
        let (schedule, mut network) = (scheduler::Schedule::new(seeds.fork()), seeds.fork());
        let max_latency = network.choice([200, 1_000, 4_000, 20_000]).unwrap_or(200) * 1_000;
        Self {
            job,
            now: 0,
            time_limit: 3600 * SECOND,
            processes: vec![Process::new("scenario", false)],
            threads: vec![Thread::new(SCENARIO, seeds.fork())],
            running: 0,
            live: vec![0],
            exiting: None,
            schedule,
            files: Vec::new(),
            in_flight: Vec::new(),
            network,
            max_latency,
            last_port: 10_000,
            events: VecDeque::new(),
            line: String::new(),
            offered: BTreeMap::new(),
            outcome: Outcome::default(),
        }
    }

    pub(crate) fn thread(&mut self) -> &mut Thread {
        &mut self.threads[self.running]
    }

    /// Returns the process whose clock the running thread reads, and who owns what it creates.
    pub(crate) fn owner(&self) -> ProcessId {
        self.threads[self.running].acts_for
    }

    pub(crate) fn after(&self, time: Duration) -> Nanos {
        self.now.saturating_add(clock::nanos(time))
    }

    /// Adds a value to the digest of the run.
    pub(crate) fn hash(&mut self, value: u64) {
        self.outcome.digest = mix(self.outcome.digest ^ value);
    }

    pub(crate) fn hash_bytes(&mut self, bytes: &[u8]) {
        // Enough to tell runs apart, without the cost of large nodes.
        for chunk in bytes.chunks(8).take(64) {
            self.hash(chunk.iter().fold(0, |word, byte| word << 8 | u64::from(*byte)));
        }
        self.hash(bytes.len() as u64);
    }

    pub(crate) fn event(&mut self, text: String) {
        self.log(text, false);
    }

    pub(crate) fn log(&mut self, text: String, is_detail: bool) {
        if self.events.len() == MAX_EVENTS {
            self.events.pop_front();
        }
        self.events.push_back(Event { time: self.now, thread: self.running, text, is_detail });
    }

    /// Adds printed text to the events. `eprintln!` writes a line in several pieces.
    pub(crate) fn print(&mut self, text: &str) {
        self.line.push_str(text);
        while let Some(end) = self.line.find('\n') {
            let line = self.line.drain(..=end).collect::<String>();
            self.event(line.trim_end().to_owned());
        }
    }

    /// Returns whether the next fault of this kind is to happen, and records it if so.
    pub(crate) fn offer_fault(&mut self, kind: &str, what: &str) -> bool {
        // The name stands in commands for a shell.
        let kind = kind.replace(|c: char| !c.is_alphanumeric(), "-");
        let number = self.offered.entry(kind.clone()).or_default();
        *number += 1;
        let name = format!("{kind}.{number}");
        if self.job.faults.as_ref().is_some_and(|kept| !kept.contains(&name)) {
            return false;
        }
        let text = format!("{name}: {what}");
        self.outcome.faults.push((name, format!("{} {text}", clock::seconds(self.now))));
        self.event(format!("FAULT {text}"));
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

    /// Returns as many of the last events as the job asks for, and a third as many details.
    pub(crate) fn last_events(&mut self) -> String {
        if !self.line.is_empty() {
            self.print("\n");
        }
        let (mut left, mut lines) = ([self.job.events, self.job.events / 3], Vec::new());
        for Event { time, thread, text, is_detail } in self.events.iter().rev() {
            let left = &mut left[usize::from(*is_detail)];
            if let Some(fewer) = left.checked_sub(1) {
                let (time, thread) = (clock::seconds(*time), self.thread_name(*thread));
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
