//! The thread of a member. It runs the rounds of one session after another, and then leaves.

use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::backoff::jittered;
use crate::client::call::Call;
use crate::error::{Error, RecipeError, Result};
use crate::io::handoff::waiters::sleep_until;
use crate::recipes::common::problem::Problem;
use crate::recipes::common::problem_log::ProblemLog;
use crate::recipes::common::worker::WorkerContext;
use crate::recipes::membership::shards::participant::Participant;
use crate::recipes::membership::shards::settings::Settings;
use crate::recipes::membership::shards::work::ItemThreads;

pub(super) struct Coordinator {
    settings: Arc<Settings>,
    threads: ItemThreads,
    /// `None` between two sessions.
    participant: Option<Participant>,
    problems: Problems,
}

/// A member can have all of these problems at once.
struct Problems {
    failure: ProblemLog,
    unknown_offer: ProblemLog,
    namesake: ProblemLog,
    slow_stop: ProblemLog,
}

impl Coordinator {
    pub(super) fn new(settings: Settings, threads: ItemThreads) -> Self {
        let log = || ProblemLog::new(&settings.target.client, &settings.target.path);
        let problems =
            Problems { failure: log(), unknown_offer: log(), namesake: log(), slow_stop: log() };
        Self { settings: Arc::new(settings), threads, participant: None, problems }
    }

    pub(super) fn run(mut self, worker: &WorkerContext) -> Result<()> {
        let ended = self.run_rounds(worker);
        let failure = ended.clone().err();
        self.threads.status.change(|status| status.failure = failure);
        let left = self.leave();
        ended.and(left)
    }

    /// Runs until the member is closed, or can never work again.
    fn run_rounds(&mut self, worker: &WorkerContext) -> Result<()> {
        let target = self.settings.target.clone();
        while !worker.is_closed() {
            let round = |call: &Call<'_>| match self.round(call) {
                // A write has lost its reply, or was throttled.
                Err(error) if error.is_transient() => {
                    call.pause(jittered(RETRY_DELAY, fastrand::f64()))
                }
                round => round,
            };
            match worker.run_until_closed(&target.client, "shards", &target.path, round) {
                Err(Error::SessionExpired { .. }) if target.survives_session_expiry() => {
                    self.participant = None;
                }
                Err(Error::Recipe { why: RecipeError::Cancelled, .. }) => {}
                round => worker.finish_round(round, false)?,
            }
        }
        Ok(())
    }

    fn round(&mut self, call: &Call<'_>) -> Result<()> {
        let started = Instant::now();
        let participant = match &mut self.participant {
            Some(participant) => participant,
            None => {
                let session = call.session(&self.settings.target.client)?;
                self.participant.insert(Participant::new(self.settings.clone(), session))
            }
        };
        participant.act(&mut self.threads, call)?;
        self.problems.update(participant, &self.threads, &self.settings.name);
        self.threads.status.change(|status| {
            status.has_joined |= participant.fleet.placements().is_some();
            status.failure = participant.failure();
        });
        participant.wait(&self.threads, started, call)
    }

    fn leave(&mut self) -> Result<()> {
        self.threads.iter_mut().for_each(|(_, thread)| thread.stop());
        if let Some(participant) = &mut self.participant {
            participant.begin_leave(&mut self.threads);
        }
        let status = &self.threads.status;
        sleep_until([&status.waiters], None, || status.lock().working.is_empty());
        self.participant.as_ref().map_or(Ok(()), Participant::finish_leave)
    }
}

impl Problems {
    fn update(&self, participant: &Participant, threads: &ItemThreads, name: &str) {
        match participant.failure() {
            Some(error) => self.failure.begin(Problem::FAILING_WORK, error),
            None => self.failure.end(),
        }
        match participant.fleet.unknown_offer() {
            Some(error) => self.unknown_offer.begin(Problem::UNREADABLE_NODES, error),
            None => self.unknown_offer.end(),
        }
        if participant.has_namesake() {
            self.namesake.note_wait(Problem::TAKEN_NAME, name, Instant::now());
        } else {
            self.namesake.end();
        }
        match threads.slowest_to_stop() {
            Some((since, item)) => self.slow_stop.note_wait(Problem::SLOW_STOP, item, since),
            None => self.slow_stop.end(),
        }
    }
}

/// The longest pause before the round that follows a transient error.
const RETRY_DELAY: Duration = Duration::from_millis(100);
