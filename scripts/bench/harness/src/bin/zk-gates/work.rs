//! The calls that are counted. A process warms a client up, and then makes a given number of them.

use std::collections::VecDeque;
use std::process::Command;
use std::sync::Barrier;
use std::time::{Duration, Instant};
use std::{env, fmt, fs, iter, thread};

use zookeeper_blocking::{Client, Pending, Version, op};

use crate::{Result, allocator};

pub const NODE: &str = "/zk-gates";
pub const DATA: [u8; 100] = [b'x'; 100];

/// The paths of two system calls that mark the counted calls in a trace.
pub const BEGIN: &str = "/zk-gates/begin";
pub const END: &str = "/zk-gates/end";

/// A kind of call.
#[derive(Clone, Copy, Debug)]
pub enum Work {
    Get,
    Set,
    Exists,
    /// A get that sets a watch, and the watch's event.
    Watch,
    /// A get with a callback, and then a blocking `exists`.
    Callback,
    /// A get, with this many in flight.
    PipeGet(usize),
    /// A set, with this many in flight.
    PipeSet(usize),
    /// A `submit_all` of this many sets.
    Batch(usize),
    /// A blocking get of one of this many threads. It has no gate: its counts depend on timing.
    Threads(u64),
}

impl Work {
    pub fn named(name: &str) -> Result<Self> {
        let Some((verb, number)) = name.split_once('-') else {
            return match name {
                "get" => Ok(Self::Get),
                "set" => Ok(Self::Set),
                "exists" => Ok(Self::Exists),
                "watch" => Ok(Self::Watch),
                "callback" => Ok(Self::Callback),
                _ => Err(format!("there is no work named {name}").into()),
            };
        };
        match (verb, number.parse::<usize>()) {
            ("pipeget", Ok(window @ 1..)) => Ok(Self::PipeGet(window)),
            ("pipeset", Ok(window @ 1..)) => Ok(Self::PipeSet(window)),
            ("batch", Ok(size @ 1..)) => Ok(Self::Batch(size)),
            ("get", Ok(threads @ 1..)) => Ok(Self::Threads(threads as u64)),
            _ => Err(format!("there is no work named {name}").into()),
        }
    }

    fn repeat(self, zk: &Client, calls: u64) -> Result<()> {
        let get = || op::GetData::new(NODE);
        let set = || op::SetData::new(NODE, DATA.as_slice());
        match self {
            Self::Get => times(calls, || zk.get_data(NODE)),
            Self::Set => times(calls, || zk.set_data(NODE, DATA, Version::Any)),
            Self::Exists => times(calls, || zk.exists(NODE)),
            Self::Watch => times(calls, || {
                zk.call(get().watch(|_| meet()))?;
                meet();
                Ok(())
            }),
            Self::Callback => times(calls, || {
                zk.submit_with(get(), |_| meet())?;
                meet();
                // After the next reply, the IO thread has finished with the callback.
                zk.exists(NODE)
            }),
            Self::PipeGet(window) => pipe(window, calls, || zk.submit(get())),
            Self::PipeSet(window) => pipe(window, calls, || zk.submit(set())),
            Self::Batch(size) => times(calls, || {
                let replies = zk.submit_all(iter::repeat_with(set).take(size))?.wait();
                replies.into_iter().try_for_each(|reply| reply.map(drop))
            }),
            Self::Threads(threads) => thread::scope(|scope| {
                let spawn = |_| scope.spawn(move || Self::Get.repeat(zk, calls / threads));
                let mut workers = Vec::from_iter((0..threads).map(spawn)).into_iter();
                workers.try_for_each(|worker| worker.join().map_err(|_| "a thread panicked")?)
            }),
        }
    }
}

/// The totals of the counted calls.
#[derive(Clone, Copy, Debug)]
pub struct Counted {
    /// Of all threads of the client.
    pub allocations: u64,
    /// Without heartbeats.
    pub requests: u64,
}

/// The line that [`count`] reads from its child.
impl fmt::Display for Counted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.allocations, self.requests)
    }
}

/// Runs the work in a child process.
pub fn count(name: &str, address: &str, calls: u64) -> Result<Counted> {
    let arguments = ["work", name, address, &calls.to_string()];
    let line = output(Command::new(env::current_exe()?).args(arguments))?;
    let (allocations, requests) =
        line.trim().split_once(' ').ok_or("the work printed no counts")?;
    Ok(Counted { allocations: allocations.parse()?, requests: requests.parse()? })
}

/// Runs a command that must succeed, and returns what it has printed.
pub fn output(command: &mut Command) -> Result<String> {
    let output = command.output().map_err(|error| format!("{command:?}: {error}"))?;
    if !output.status.success() {
        let why = String::from_utf8_lossy(&output.stderr);
        return Err(format!("{command:?}: {}: {why}", output.status).into());
    }
    Ok(String::from_utf8(output.stdout)?)
}

/// Runs the work in this process. With `note_sites`, the allocator notes where it is called.
pub fn run(work: Work, address: &str, calls: u64, note_sites: bool) -> Result<Counted> {
    // No stall of the machine ends a call or the session. The null server has no multiRead.
    let hour = Duration::from_secs(3_600);
    let builder = Client::builder(address).merge_reads(false);
    let zk = builder.session_timeout(hour).connect_timeout(hour).call_timeout(hour).connect()?;
    wait_for_threads(&zk)?;
    // Lets the buffers grow.
    work.repeat(&zk, calls / 5)?;

    let requests_before = requests(&zk);
    let _ = fs::File::open(BEGIN);
    if note_sites {
        allocator::note_sites();
    }
    let allocations_before = allocator::allocations();
    work.repeat(&zk, calls)?;
    let allocations = allocator::allocations() - allocations_before;
    allocator::stop_noting();
    let _ = fs::File::open(END);
    Ok(Counted { allocations, requests: requests(&zk) - requests_before })
}

/// Waits until the event thread has started, and the thread that has dialled has ended. On a busy
/// machine, their system calls and allocations could otherwise be counted.
fn wait_for_threads(zk: &Client) -> Result<()> {
    Work::Callback.repeat(zk, 1)?;
    let deadline = Instant::now() + Duration::from_secs(600);
    while fs::read_dir("/proc/self/task")?.count() > LASTING_THREADS {
        if Instant::now() > deadline {
            return Err(format!("the process keeps more than {LASTING_THREADS} threads").into());
        }
        thread::sleep(Duration::from_millis(1));
    }
    Ok(())
}

/// The main thread, the IO thread and the event thread.
const LASTING_THREADS: usize = 3;

fn requests(zk: &Client) -> u64 {
    let operations = zk.stats().operations;
    operations.values().map(|counts| counts.ok + counts.refused + counts.failed).sum()
}

fn times<T>(calls: u64, call: impl Fn() -> zookeeper_blocking::Result<T>) -> Result<()> {
    for _ in 0..calls {
        call()?;
    }
    Ok(())
}

/// Keeps `window` calls in flight, and waits for the oldest.
fn pipe<T>(
    window: usize,
    calls: u64,
    submit: impl Fn() -> zookeeper_blocking::Result<Pending<T>>,
) -> Result<()> {
    let mut pending = VecDeque::with_capacity(window);
    for _ in 0..calls {
        if pending.len() == window {
            pending.pop_front().map(Pending::wait).transpose()?;
        }
        pending.push_back(submit()?);
    }
    for call in pending {
        call.wait()?;
    }
    Ok(())
}

/// Returns when both the caller and its callback have called this. It does not allocate.
fn meet() {
    static BARRIER: Barrier = Barrier::new(2);
    BARRIER.wait();
}
