//! A cell of the sweep, and what it measures.

use std::fmt;
use std::sync::{Mutex, MutexGuard};
use std::time::{Duration, Instant};

use zookeeper_sim::Sim;

pub struct Cell {
    pub name: String,
    pub measure: Box<dyn Fn(Sim) -> Figures + Sync>,
}

impl Cell {
    /// `run` records its results in [`figures`].
    pub fn new(name: String, run: impl Fn(Sim) + Sync + 'static) -> Self {
        let measure = move |sim| {
            run(sim);
            *figures()
        };
        Self { name, measure: Box::new(measure) }
    }
}

/// A figure that a cell does not measure is zero.
#[derive(Clone, Copy, Debug)]
pub struct Figures {
    pub failed_calls: u64,
    pub lost_guards: u64,
    /// The work that was done in the cell's time.
    pub done: u64,
    pub longest_wait: Duration,
    pub backlog: u64,
    /// The share of the clients that are on the busiest server after a fault.
    pub busiest_percent: u64,
}

/// Returns the figures of this simulation. Each simulation has its own statics.
pub fn figures() -> MutexGuard<'static, Figures> {
    static FIGURES: Mutex<Figures> = Mutex::new(Figures {
        failed_calls: 0,
        lost_guards: 0,
        done: 0,
        longest_wait: Duration::ZERO,
        backlog: 0,
        busiest_percent: 0,
    });
    FIGURES.lock().unwrap()
}

/// Records the time of a call, and whether it has failed.
pub fn record<T, E>(call: impl FnOnce() -> Result<T, E>) -> Option<T> {
    let started = Instant::now();
    let result = call();
    let took = started.elapsed();
    let mut figures = figures();
    figures.longest_wait = figures.longest_wait.max(took);
    figures.failed_calls += u64::from(result.is_err());
    result.ok()
}

pub const fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

/// Returns a random time within a fifth of `time`. With equal jobs, a cell's result can depend on
/// how their ends happen to align with another period.
pub fn vary(sim: Sim, time: Duration) -> Duration {
    let micros = time.as_micros() as u64;
    Duration::from_micros(sim.random(micros * 4 / 5..=micros * 6 / 5))
}

pub fn sleep_until(time: Instant) {
    std::thread::sleep(time.saturating_duration_since(Instant::now()));
}

impl fmt::Display for Figures {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { failed_calls, lost_guards, done, backlog, busiest_percent, .. } = self;
        let wait = self.longest_wait.as_millis();
        write!(f, "failed={failed_calls} lost={lost_guards} done={done} ")?;
        write!(f, "longest_ms={wait} backlog={backlog} busiest_percent={busiest_percent}")
    }
}
