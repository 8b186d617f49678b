//! Runs seeds on all cores, each in a process of its own, and explains the first failure.

pub(crate) mod report;
mod self_test;
mod serve;
mod shrink;
mod watchdog;
mod worker;

use std::cell::Cell;
use std::ops::Range;
use std::sync::Mutex;
use std::time::{Duration, Instant};
use std::{env, io, thread};

use self::report::{Failure, Report};
use self::worker::{WorkerLauncher, WorkerProcess};
use crate::mutex::locked;
use crate::outcome::{Job, SeedOutcome, split_faults};
use crate::sim::Sim;
use crate::thread_mode;

/// The name of a scenario, and its function.
pub type Scenario<'a> = (&'a str, &'a (dyn Fn(Sim) + Sync));

/// The check that fails if two runs of a seed differ.
const REPLAY_CHECK: &str = "a seed repeats its run";
const MAX_JOBS: usize = 1024;

thread_local! {
    /// How many runs (calls of `check` or `Runner::run`) this test has begun. A worker process uses
    /// the count to find the run that it must serve.
    static RUN_COUNT: Cell<u32> = const { Cell::new(0) };
}

/// Runs `scenario` with the seeds from 0 up to `seeds`, on all cores.
///
/// Call it on the thread of a `#[test]`, or from `main`. These variables change what it does:
///
/// | variable | effect |
/// |---|---|
/// | `ZK_SIM_SEED=241` | runs only this seed; `1000..5000` runs these |
/// | `ZK_SIM_FAULTS=Pause.2,Cut.1` | drops all other faults of [`Sim::chaos`] and [`Sim::fault`] |
/// | `ZK_SIM_EVENTS=500` | reports 500 events before a failure, instead of 30 |
/// | `ZK_SIM_CHECK=2` | in a test with several calls of `check`, begins with the second |
///
/// # Panics
/// If a seed fails. The message has the command that reproduces it, the faults that it needs, and
/// its last events. Also if a [`Sim::sometimes`] was never true, unless `ZK_SIM_SEED` is set.
#[track_caller]
pub fn check(seeds: u64, scenario: impl Fn(Sim) + Sync) {
    // Skip this run if `ZK_SIM_CHECK` selects a later run, or if this is a worker for a later run.
    let number = RUN_COUNT.get() + 1;
    let is_skipped = env::var("ZK_SIM_CHECK")
        .is_ok_and(|only| only.parse().is_ok_and(|only: u32| only > number));
    if is_skipped || worker::run_to_serve().is_some_and(|run| run >= number) {
        return RUN_COUNT.set(number);
    }
    let test = worker::test_name().unwrap_or_default();
    let report = Runner::from_environment(0..seeds).and_then(|it| it.run(&[(&test, &scenario)]));
    let report = match report {
        Ok(report) => report,
        Err(error) => panic!("cannot simulate: {error}"),
    };
    if let Some(failure) = report.failures.first() {
        let package = env::var("CARGO_PKG_NAME").map(|name| format!(" -p {name}"));
        let command = match test.as_str() {
            "" => "and the same command".to_owned(),
            test => format!(
                "cargo test{} -- --include-ignored --exact {test}",
                package.unwrap_or_default()
            ),
        };
        let mut variables = String::new();
        if let Some(faults) = &failure.faults {
            variables += &format!(" ZK_SIM_FAULTS={faults}");
        }
        if number > 1 {
            variables += &format!(" ZK_SIM_CHECK={number}");
        }
        panic!("{failure}to repeat it: ZK_SIM_SEED={}{variables} {command}", failure.seed);
    }
    let is_partial = env::var_os("ZK_SIM_SEED").is_some() || env::var_os("ZK_SIM_FAULTS").is_some();
    let never: Vec<_> = report.never_reached().map(|(_, check)| check).collect();
    assert!(is_partial || never.is_empty(), "never true in {seeds} seeds: {never:?}");
}

/// Runs several scenarios and returns their results as values.
///
/// For a single scenario in a test, [`check`] is simpler. Given `n` scenarios, seed `s` runs the
/// one at index `s % n`.
#[derive(Clone, Debug)]
#[must_use]
pub struct Runner {
    seeds: Range<u64>,
    only: Option<String>,
    jobs: usize,
    replay_one_in: u64,
    max_failures: usize,
    time_budget: Duration,
    faults: Option<Vec<String>>,
    events: usize,
}

/// The state that the threads of a runner share.
struct RunState {
    /// The seeds that have not started.
    seeds: Range<u64>,
    report: Report,
}

impl Runner {
    /// Returns a runner for these seeds.
    pub fn new(seeds: Range<u64>) -> Self {
        Self {
            seeds,
            only: None,
            jobs: thread::available_parallelism().map_or(1, usize::from),
            replay_one_in: 50,
            max_failures: 1,
            time_budget: Duration::MAX,
            faults: None,
            events: 30,
        }
    }

    fn from_environment(seeds: Range<u64>) -> io::Result<Self> {
        fn variable<T>(
            name: &str,
            form: &str,
            parse: fn(&str) -> Option<T>,
        ) -> io::Result<Option<T>> {
            let Some(value) = env::var_os(name) else { return Ok(None) };
            let invalid = || invalid_input(format!("{name} must be {form}, not {value:?}"));
            value.to_str().and_then(|value| parse(value.trim())).map(Some).ok_or_else(invalid)
        }
        let range = |text: &str| match text.split_once("..") {
            Some((first, end)) => Some(first.parse().ok()?..end.parse().ok()?),
            None => text.parse().ok().and_then(|seed: u64| Some(seed..seed.checked_add(1)?)),
        };
        let seeds = variable("ZK_SIM_SEED", "a number or FIRST..END", range)?.unwrap_or(seeds);
        let mut runner = Self::new(seeds);
        runner.faults = variable("ZK_SIM_FAULTS", "text", |list| Some(split_faults(list)))?;
        let events = variable("ZK_SIM_EVENTS", "a number", |text| text.parse().ok())?;
        runner.events = events.unwrap_or(runner.events);
        Ok(runner)
    }

    /// Runs all seeds with the scenario of this name.
    pub fn only(self, scenario: &str) -> Self {
        Self { only: Some(scenario.to_owned()), ..self }
    }

    /// Sets how many seeds run at a time, from 1 to 1,024. Defaults to the number of cores.
    pub fn jobs(self, jobs: usize) -> Self {
        Self { jobs, ..self }
    }

    /// Runs one seed in every `seeds` twice, and fails that seed if its two runs differ. Defaults
    /// to 50; 0 is never.
    pub fn replay_one_in(self, seeds: u64) -> Self {
        Self { replay_one_in: seeds, ..self }
    }

    /// Continues until this many seeds have failed. Defaults to 1. Only the first failure is
    /// explained.
    pub fn max_failures(self, failures: usize) -> Self {
        Self { max_failures: failures.max(1), ..self }
    }

    /// Begins no seed after this much real time.
    pub fn stop_after(self, time: Duration) -> Self {
        Self { time_budget: time, ..self }
    }

    /// Keeps only the faults in this list, which has the format of [`Failure::faults`]. It is an
    /// error if a seed passes although a listed fault did not happen.
    pub fn faults(self, list: &str) -> Self {
        Self { faults: Some(split_faults(list)), ..self }
    }

    /// Sets how many events a failure reports. Defaults to 30. Records at the level `debug`, such
    /// as the server's, count separately: a failure reports a third as many of them.
    pub fn events(self, events: usize) -> Self {
        Self { events, ..self }
    }

    /// Runs the seeds. Call it on the thread of a `#[test]`, or from `main`.
    ///
    /// Each worker process repeats the program's earlier calls of `run`, so each further call about
    /// doubles the time. Call it once in a test or program, or use [`check`](crate::check), whose
    /// workers skip the earlier calls.
    ///
    /// # Errors
    /// If an option is invalid, the self-test fails, or the program cannot be started again. A seed
    /// that fails is not an error: see [`Report::failures`].
    pub fn run(&self, scenarios: &[Scenario<'_>]) -> io::Result<Report> {
        if thread_mode::is_simulated() {
            return Err(invalid_input("a simulation cannot start another one".into()));
        }
        let run = RUN_COUNT.replace(RUN_COUNT.get() + 1);
        if worker::run_to_serve() == Some(run) {
            serve::serve(scenarios);
        }
        let only = self.validate(scenarios)?;
        let launcher = WorkerLauncher::new(run)?;
        let mut worker = launcher.start()?;
        self_test::run_twice(&mut worker, scenarios.len())?;

        let job = |seed: u64| {
            let scenario = only.unwrap_or((seed % scenarios.len() as u64) as usize);
            Job { scenario, seed, faults: self.faults.clone(), max_events: 0 }
        };
        let began = Instant::now();
        let shared = Mutex::new(RunState { seeds: self.seeds.clone(), report: Report::default() });
        let work = |worker: &mut WorkerProcess| loop {
            let mut state = locked(&shared);
            let is_late = began.elapsed() >= self.time_budget;
            if is_late || state.report.failures.len() >= self.max_failures {
                return Ok(());
            }
            let Some(job) = state.seeds.next().map(job) else { return Ok(()) };
            drop(state);
            match self.run_seed(worker, &job) {
                Ok((outcome, runs)) => {
                    locked(&shared).report.add(scenarios[job.scenario].0, job.seed, outcome, runs);
                }
                Err(error) => {
                    locked(&shared).seeds = 0..0;
                    return Err(error);
                }
            }
        };
        let jobs = (self.seeds.end - self.seeds.start).min(self.jobs as u64);
        thread::scope(|scope| {
            let start = |_| scope.spawn(|| work(&mut launcher.start()?));
            let others: Vec<_> = (1..jobs).map(start).collect();
            let panicked = |_| Err(io::Error::other("a thread of the runner has panicked"));
            work(&mut worker)?;
            others.into_iter().try_for_each(|other| other.join().unwrap_or_else(panicked))
        })?;

        let mut report = std::mem::take(&mut locked(&shared).report);
        if report.seeds == 0 {
            return Err(invalid_input("the time was over before the first seed".into()));
        }
        report.failures.sort_by_key(|failure| failure.seed);
        if let Some(first) = report.failures.first_mut().filter(|first| first.check != REPLAY_CHECK)
        {
            *first = self.explain_failure(&mut worker, job(first.seed), first)?;
        }
        Ok(report)
    }

    /// Checks the settings, and returns the index of the scenario that [`Self::only`] selects.
    fn validate(&self, scenarios: &[Scenario<'_>]) -> io::Result<Option<usize>> {
        let names: Vec<_> = scenarios.iter().map(|(name, _)| *name).collect();
        let is_name = |name: &String| name.chars().all(|c| c.is_alphanumeric() || ".-".contains(c));
        if self.seeds.is_empty() || names.is_empty() {
            return Err(invalid_input("there must be at least one seed and one scenario".into()));
        } else if !(1..=MAX_JOBS).contains(&self.jobs) {
            return Err(invalid_input(format!("there must be 1 to {MAX_JOBS} jobs")));
        } else if let Some(name) = self.faults.iter().flatten().find(|name| !is_name(name)) {
            return Err(invalid_input(format!("{name:?} is not the name of a fault, as Cut.1 is")));
        }
        let find = |only: &String| {
            let unknown = || format!("there is no scenario {only:?}, only {}", names.join(", "));
            names.iter().position(|name| name == only).ok_or_else(|| invalid_input(unknown()))
        };
        self.only.as_ref().map(find).transpose()
    }

    /// Returns the outcome, and how often the seed has run.
    fn run_seed(&self, worker: &mut WorkerProcess, job: &Job) -> io::Result<(SeedOutcome, u64)> {
        let mut outcome = worker.run(job)?;
        let has_happened = |name: &&String| outcome.faults.iter().any(|(other, _)| other == *name);
        let missing = job.faults.iter().flatten().find(|name| !has_happened(name));
        if outcome.failure.is_none()
            && let Some(name) = missing
        {
            let why = format!("seed {} has no fault {name} in this build", job.seed);
            return Err(invalid_input(why));
        }
        // Select by a hash of the seed, so that every scenario gets replays, however many scenarios
        // there are.
        let is_replayed = crate::kernel::mix(job.seed).checked_rem(self.replay_one_in) == Some(0);
        if outcome.failure.is_some() || !is_replayed {
            return Ok((outcome, 1));
        }
        let again = worker.run(job)?;
        if again.digest != outcome.digest || again.failure.is_some() {
            let why = "two runs differ: something depends on a file, an address or the real time";
            outcome.failure = Some((REPLAY_CHECK.into(), why.into()));
        }
        Ok((outcome, 2))
    }

    /// Drops the faults that a failure does not need, and runs the seed once more to collect the
    /// details.
    fn explain_failure(
        &self,
        worker: &mut WorkerProcess,
        mut job: Job,
        failure: &Failure,
    ) -> io::Result<Failure> {
        // If the user has chosen one seed or a list of faults, show that run without shrinking.
        let is_search = self.seeds.end - self.seeds.start > 1 && self.faults.is_none();
        let note = if is_search { shrink::shrink(worker, &mut job, &failure.check)? } else { None };
        let outcome = worker.run(&Job { max_events: self.events.max(1), ..job.clone() })?;
        let again = Failure::from_outcome(&failure.scenario, job.seed, outcome);
        Ok(match again.filter(|again| again.check == failure.check) {
            Some(again) => Failure {
                faults: job.faults.map(|faults| faults.join(",")),
                details: note.unwrap_or_default() + &again.details,
                ..again
            },
            None => Failure {
                details: "It did not fail so in a second run.\n".into(),
                ..failure.clone()
            },
        })
    }
}

fn invalid_input(why: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidInput, why)
}
