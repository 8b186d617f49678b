//! The results of a run.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use crate::kernel::mix;
use crate::outcome::SeedOutcome;

/// The results of all the seeds that a [`Runner`](crate::Runner) ran.
///
/// It prints as one line with the counts and the digest, which does not depend on real time or on
/// the number of jobs.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Report {
    /// How many seeds have run.
    pub seeds: u64,
    /// How many seeds have run twice.
    pub replays: u64,
    /// The total virtual time of the seeds.
    pub virtual_time: Duration,
    /// How many faults of [`Sim::chaos`](crate::Sim::chaos) and [`Sim::fault`](crate::Sim::fault)
    /// have happened.
    pub faults: u64,
    /// The number of thread switches.
    pub switches: u64,
    /// A hash of all switches, their times, and the messages.
    pub digest: u64,
    /// The number of seeds in which each [`sometimes`](crate::Sim::sometimes) check was true. The
    /// key is the scenario's name and the check's name.
    pub reached: BTreeMap<(String, String), u64>,
    /// The seeds that have failed, in ascending order.
    pub failures: Vec<Failure>,
}

impl Report {
    pub(super) fn add(&mut self, scenario: &str, seed: u64, mut outcome: SeedOutcome, runs: u64) {
        self.seeds += 1;
        self.replays += runs - 1;
        self.virtual_time =
            self.virtual_time.saturating_add(Duration::from_nanos(outcome.virtual_nanos));
        self.faults += outcome.faults.len() as u64;
        self.switches += outcome.switches;
        self.digest = self.digest.wrapping_add(mix(mix(seed) ^ outcome.digest));
        for (check, is_reached) in std::mem::take(&mut outcome.reached) {
            *self.reached.entry((scenario.to_owned(), check)).or_default() += u64::from(is_reached);
        }
        self.failures.extend(Failure::from_outcome(scenario, seed, outcome));
    }

    /// Returns the scenario and the name of each `sometimes` that was never true.
    pub fn never_reached(&self) -> impl Iterator<Item = (&str, &str)> {
        let never = self.reached.iter().filter(|(_, seeds)| **seeds == 0);
        never.map(|((scenario, check), _)| (scenario.as_str(), check.as_str()))
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { seeds, replays, faults, switches, digest, .. } = self;
        let failed = self.failures.len();
        let hours = self.virtual_time.as_secs_f64() / 3600.0;
        write!(
            f,
            "{seeds} seeds, {failed} failed, {replays} replayed, {hours:.1} virtual hours, \
             {faults} faults, {switches} switches, digest {digest:016x}"
        )
    }
}

/// A seed whose run failed. It prints as a report of several lines.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Failure {
    /// The name of the seed's scenario.
    pub scenario: String,
    /// The seed.
    pub seed: u64,
    /// The name of the check, or the location of a panic.
    pub check: String,
    /// When and in which thread the seed failed, and why.
    pub message: String,
    /// The faults that remain after shrinking, separated by commas. `None` if none was dropped.
    pub faults: Option<String>,
    /// The faults that have happened, and the last events. After a deadlock, the time limit or
    /// [`eventually`](crate::Sim::eventually), also what each thread waits for. It also says if
    /// shrinking has stopped early, and if the program's own logger has taken the log records.
    pub details: String,
}

impl Failure {
    pub(super) fn from_outcome(scenario: &str, seed: u64, outcome: SeedOutcome) -> Option<Self> {
        const MAX_LISTED_FAULTS: usize = 20;
        let (check, message) = outcome.failure?;
        let mut details = match outcome.faults.len() {
            0 => String::new(),
            1..=MAX_LISTED_FAULTS => "faults:\n".to_owned(),
            count => format!("the last of {count} faults:\n"),
        };
        let listed =
            outcome.faults.iter().skip(outcome.faults.len().saturating_sub(MAX_LISTED_FAULTS));
        details.extend(listed.map(|(_, what)| format!("{what}\n")));
        details += &outcome.details;
        Some(Self { scenario: scenario.to_owned(), seed, check, message, faults: None, details })
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { seed, check, message, details, .. } = self;
        write!(f, "seed {seed} fails {check:?} {message}\n{details}")
    }
}
