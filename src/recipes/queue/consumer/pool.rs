//! The state that the threads of a [consumer](super::handle) share, and how a thread calls the
//! handler and reports an error.

use std::error::Error as StdError;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::client::seen_stop::take_seen_stop;
use crate::error::{Applied, Error, RecipeError};
use crate::io::job_counters::JobOutcome;
use crate::io::monitor::JobEvent;
use crate::logging::client_log;
use crate::path;
use crate::proto::code::Code;
use crate::recipes::common::problem::Problem;
use crate::recipes::common::problem_log::ProblemLog;
use crate::recipes::common::stop::StopRequest;
use crate::recipes::common::target::Target;
use crate::recipes::common::worker::WorkerContext;
use crate::recipes::queue::consumer::dispatch::Dispatcher;
use crate::recipes::queue::consumer::error::ConsumerError;
use crate::recipes::queue::consumer::retries::Retries;
use crate::recipes::queue::layout::deliveries::Refunds;

pub(super) type HandlerError = Box<dyn StdError + Send + Sync>;
pub(super) type HandlerFn<I> = Box<dyn FnMut(&I) -> Result<(), HandlerError> + Send>;
pub(super) type OnErrorFn = Box<dyn FnMut(&ConsumerError) + Send>;

/// The state that the threads of a consumer share.
pub(crate) struct Pool<I> {
    pub(super) target: Target,
    pub(super) threads: usize,
    /// The parent of the items.
    pub(super) items_path: Arc<str>,
    /// Without this callback, errors are logged.
    pub(super) on_error: Option<Mutex<OnErrorFn>>,
    pub(super) problem_log: ProblemLog,
    pub(super) stop: Arc<StopRequest>,
    pub(super) refunds: Arc<Refunds>,
    pub(super) retries: Mutex<Retries>,
    pub(super) dispatcher: Dispatcher<I>,
}

/// The state of one of a consumer's threads.
pub(crate) struct PoolThread<'a, I> {
    pub(super) pool: &'a Pool<I>,
    pub(super) worker: &'a WorkerContext,
    pub(super) handler: HandlerFn<I>,
}

/// Why a handler has not returned `Ok`.
pub(super) enum HandlerFailure {
    Error(HandlerError),
    Panic,
}

impl<I> Pool<I> {
    /// Records the outcome of a job in the client's statistics, and reports it to the monitors.
    pub(super) fn count(&self, outcome: JobOutcome) {
        let shared = self.target.client.shared();
        shared.jobs.count(outcome);
        if let Some(monitors) = &shared.monitor {
            let path = self.target.path.clone();
            monitors.report(move |it, client| it.job(&JobEvent { client, path: &path, outcome }));
        }
    }

    /// Returns the name of the item that `error` says cannot be read.
    pub(super) fn unreadable_item<'e>(&self, error: &'e Error) -> Option<&'e str> {
        let is_unreadable = matches!(
            error,
            Error::Refused { code: Code::NoAuth, .. }
                | Error::TooLarge { .. }
                | Error::Recipe { why: RecipeError::Unreadable, .. }
        );
        let node = &error.at()?.path;
        if is_unreadable && path::parent(node) == Some(&self.items_path) {
            Some(path::name(node))
        } else {
            None
        }
    }
}

impl<I> PoolThread<'_, I> {
    pub(super) fn call_handler(&mut self, item: &I) -> Result<(), HandlerFailure> {
        // What this thread has seen before does not concern the handler.
        take_seen_stop();
        let _running = self.pool.target.client.shared().jobs.running.enter();
        match self.worker.run_user_code(|| (self.handler)(item)) {
            Ok(result) => result.map_err(HandlerFailure::Error),
            Err(_) => Err(HandlerFailure::Panic),
        }
    }

    pub(super) fn report(&self, error: &ConsumerError) {
        match error {
            ConsumerError::Handler { .. } => self.pool.count(JobOutcome::Failed),
            ConsumerError::DeadLetter { .. } => self.pool.count(JobOutcome::Dead),
            ConsumerError::Queue { .. } | ConsumerError::Settle { .. } => {}
        }
        let Some(on_error) = &self.pool.on_error else { return self.log(error) };
        if self.worker.run_user_code(|| (on_error.lock())(error)).is_err() {
            let Target { client, path, .. } = &self.pool.target;
            client_log!(
                Warn,
                client.label(),
                "the error callback of the consumer of {path} panicked"
            );
        }
    }

    fn log(&self, error: &ConsumerError) {
        let Pool { target, problem_log, .. } = self.pool;
        match error {
            ConsumerError::Queue { source } if self.pool.unreadable_item(source).is_some() => {
                problem_log.begin(Problem::UNREADABLE_NODES, source);
            }
            ConsumerError::Queue { source }
                if source.applied() == Applied::No && !source.is_terminal() =>
            {
                problem_log.begin(Problem::FAILING_WORK, source);
            }
            // The handler's error is the user's type, whose `Display` may panic.
            _ => drop(
                self.worker.run_user_code(|| client_log!(Warn, target.client.label(), "{error}")),
            ),
        }
    }
}

impl HandlerFailure {
    pub(super) fn into_error(self) -> HandlerError {
        match self {
            Self::Error(error) => error,
            Self::Panic => "the handler panicked".into(),
        }
    }
}
