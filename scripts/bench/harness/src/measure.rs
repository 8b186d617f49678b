//! One measurement of this process: calls, time, CPU time, context switches and the durations of
//! calls.

use std::sync::Barrier;
use std::sync::atomic::{AtomicU8, AtomicU64, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::TimeValLike;

use crate::Result;
use crate::latency::Latencies;

/// Shared by the workers and the thread that measures them.
#[derive(Debug)]
pub struct Meter {
    /// One for each worker.
    counts: Vec<Count>,
    stage: AtomicU8,
    latencies: Latencies,
}

/// The number of calls of one worker, which alone writes it, in a cache line of its own.
#[derive(Debug, Default)]
#[repr(align(128))]
struct Count(AtomicU64);

const WARMING_UP: u8 = 0;
const MEASURING: u8 = 1;
const OVER: u8 = 2;

impl Meter {
    pub fn new(workers: usize) -> Self {
        Self {
            counts: (0..workers).map(|_| Count::default()).collect(),
            stage: AtomicU8::new(WARMING_UP),
            latencies: Latencies::default(),
        }
    }

    pub fn tally(&self, worker: usize) -> Tally<'_> {
        Tally { meter: self, count: &self.counts[worker].0 }
    }

    /// Begins the measurement, after the warm-up.
    pub fn begin(&self) -> Result<Reading> {
        self.stage.store(MEASURING, Ordering::Relaxed);
        Reading::now(self)
    }

    /// Ends the measurement. Workers notice it at their next call.
    pub fn end(&self) -> Result<Reading> {
        let reading = Reading::now(self)?;
        self.stage.store(OVER, Ordering::Relaxed);
        Ok(reading)
    }

    /// The line of figures that a driver prints.
    pub fn figures(&self, before: &Reading, after: &Reading) -> String {
        let calls = after.calls - before.calls;
        let seconds = (after.at - before.at).as_secs_f64();
        let cpu = (after.cpu - before.cpu).as_secs_f64() * 1e6;
        let switches = after.switches - before.switches;
        let mut line =
            format!("calls {calls} seconds {seconds:.6} cpu_us {cpu:.0} switches {switches}");
        if let Some((p50, p99)) = self.latencies.percentiles() {
            line += &format!(" p50_us {p50:.2} p99_us {p99:.2}");
        }
        line
    }
}

/// One worker's side of a [`Meter`].
#[derive(Clone, Copy, Debug)]
pub struct Tally<'a> {
    meter: &'a Meter,
    count: &'a AtomicU64,
}

impl Tally<'_> {
    /// Counts `n` more calls. Returns true until the measurement has ended.
    pub fn did(&self, n: u64) -> bool {
        let calls = self.count.load(Ordering::Relaxed) + n;
        self.count.store(calls, Ordering::Relaxed);
        self.meter.stage.load(Ordering::Relaxed) != OVER
    }

    /// Counts one call that began at `start`. Returns true until the measurement has ended.
    pub fn took(&self, start: Instant) -> bool {
        if self.meter.stage.load(Ordering::Relaxed) == MEASURING {
            self.meter.latencies.record(start.elapsed());
        }
        self.did(1)
    }
}

/// Runs `work` on the given number of threads, with a warm-up, and measures.
pub fn measure(
    threads: usize,
    length: Duration,
    work: impl Fn(Tally<'_>) -> Result<()> + Sync,
) -> Result<String> {
    measure_after(warm_up(threads), threads, length, work)
}

/// Like [`measure`], with this time for the warm-up.
pub fn measure_after(
    warm_up: Duration,
    threads: usize,
    length: Duration,
    work: impl Fn(Tally<'_>) -> Result<()> + Sync,
) -> Result<String> {
    let meter = &Meter::new(threads);
    let work = &work;
    // No worker begins until all threads exist, or the first would warm a client up meanwhile.
    let start = &Barrier::new(threads + 1);
    thread::scope(|scope| {
        let spawn = |i| {
            scope.spawn(move || {
                start.wait();
                work(meter.tally(i))
            })
        };
        let workers: Vec<_> = (0..threads).map(spawn).collect();
        let before = if warm_up.is_zero() {
            let before = meter.begin();
            start.wait();
            before?
        } else {
            start.wait();
            thread::sleep(warm_up);
            meter.begin()?
        };
        thread::sleep(length);
        let after = meter.end()?;
        for worker in workers {
            worker.join().map_err(|_| "a worker panicked")??;
        }
        Ok(meter.figures(&before, &after))
    })
}

#[derive(Debug)]
pub struct Reading {
    at: Instant,
    calls: u64,
    cpu: Duration,
    switches: i64,
}

impl Reading {
    fn now(meter: &Meter) -> Result<Self> {
        let usage = getrusage(UsageWho::RUSAGE_SELF)?;
        let cpu = usage.user_time() + usage.system_time();
        Ok(Self {
            at: Instant::now(),
            calls: meter.counts.iter().map(|count| count.0.load(Ordering::Relaxed)).sum(),
            cpu: Duration::from_micros(u64::try_from(cpu.num_microseconds())?),
            switches: usage.voluntary_context_switches() + usage.involuntary_context_switches(),
        })
    }
}

/// Many workers need longer until all of them have begun, or wait for their lock.
pub fn warm_up(workers: usize) -> Duration {
    Duration::from_millis(200 + workers as u64)
}
