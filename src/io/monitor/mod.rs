//! The hook for requests, sessions and recipes, and its events.
//!
//! | question | file |
//! |---|---|
//! | on which thread is a monitor called? | [`dispatch`] |
//! | who reports for the client's own threads, and who reads the gauges? | [`thread`] |
//! | when does a lock count as released or lost? | [`monitored_hold`]; the recipes' side: `client/hold_report.rs` |

pub(crate) mod dispatch;
#[cfg(feature = "metrics")]
pub(crate) mod metrics;
pub(crate) mod monitored_hold;
pub(crate) mod thread;
#[cfg(feature = "tracing")]
pub(crate) mod tracing;

use std::sync::Arc;
use std::time::Duration;

use crate::error::{Applied, Error};
use crate::io::job_counters::{JobOutcome, JobStats};
use crate::io::session_lease::Loss;
use crate::io::shard_counters::ShardStats;
use crate::session::counters::RequestOutcome;
use crate::session::state::SessionState;

/// A hook for feeding a client's activity into your own metrics or tracing.
///
/// Install a monitor with [`ClientBuilder::monitor`](crate::ClientBuilder::monitor), and it
/// receives an event for each request, session state and job, and for each lock that is acquired,
/// released or lost. You may not need to write one: [`Client::stats`](crate::Client::stats) already
/// has the totals, and the `metrics` and `tracing` features provide `MetricsMonitor` and
/// `TracingMonitor` for those crates.
///
/// ```
/// # let Some(connect_string) = zookeeper_blocking::example_server() else { return Ok(()) };
/// use std::time::Duration;
/// use zookeeper_blocking::{Client, Monitor, RequestEvent};
///
/// struct SlowRequests;
///
/// impl Monitor for SlowRequests {
///     fn request(&self, event: &RequestEvent<'_>) {
///         if event.took > Duration::from_millis(100) {
///             eprintln!("{} {} took {:?}", event.op, event.path, event.took);
///         }
///     }
/// }
///
/// let zk = Client::builder(connect_string).monitor(SlowRequests).connect()?;
/// # Ok::<(), zookeeper_blocking::Error>(())
/// ```
///
/// # Threads
/// A monitor runs on the thread that takes a result or acquires a lock, and delays that thread. It
/// never runs on the IO thread, so a slow monitor cannot make the session expire. Several threads
/// can call it concurrently, and their events have no order among each other.
///
/// A client with monitors has an extra thread, `zk-monitor`, which reports session states, losses
/// that no caller has noticed, and the client's background work. A blocking callback therefore does
/// not delay these events, which wait in memory only while a monitor is busy.
///
/// A panic in a monitor is caught and logged. A monitor should not call the client or its recipes,
/// and if it does, those calls cause no events on its thread. Once the session's last state has
/// been reported, the client drops the monitor and reports nothing more.
pub trait Monitor: Send + Sync + 'static {
    /// Called with the result of each request, including the requests of recipes and each retry. A
    /// bulk call has an event for each of its operations.
    ///
    /// There is no event for an operation with invalid arguments, a [`Pending`](crate::Pending)
    /// that is dropped, credentials, or the client's own requests, such as heartbeats.
    fn request(&self, event: &RequestEvent<'_>) {
        let _ = event;
    }

    /// Called with each new state of the session, in order.
    fn session(&self, event: &SessionEvent<'_>) {
        let _ = event;
    }

    /// Called when the wait for a lock, a semaphore's lease or a leadership ends, and once more
    /// when it is no longer held. Recipes that take a lock internally, such as a semaphore or a
    /// partitioner, report that lock too.
    fn recipe(&self, event: &RecipeEvent<'_>) {
        let _ = event;
    }

    /// Called when a job of a queue's [`Consumer`](crate::recipes::queue::Consumer) succeeds, fails
    /// or becomes a dead letter.
    fn job(&self, event: &JobEvent<'_>) {
        let _ = event;
    }

    /// Called when the client starts, then once a second, and after its last state. It exists for
    /// `MetricsMonitor`, and is no public API: a program reads [`Stats`](crate::Stats).
    #[doc(hidden)]
    fn sampled_gauges(&self, client: Option<&str>, gauges: &Gauges) {
        let _ = (client, gauges);
    }
}

/// Lets you keep a reference to a monitor, or use one monitor for several clients.
impl<M: Monitor + ?Sized> Monitor for Arc<M> {
    fn request(&self, event: &RequestEvent<'_>) {
        (**self).request(event);
    }

    fn session(&self, event: &SessionEvent<'_>) {
        (**self).session(event);
    }

    fn recipe(&self, event: &RecipeEvent<'_>) {
        (**self).recipe(event);
    }

    fn job(&self, event: &JobEvent<'_>) {
        (**self).job(event);
    }

    fn sampled_gauges(&self, client: Option<&str>, gauges: &Gauges) {
        (**self).sampled_gauges(client, gauges);
    }
}

/// The figures of a client that change without an event. The crate does not export this type.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Gauges {
    /// Whether the client is connected to a server with a quorum.
    pub is_connected: bool,
    /// See [`Health::is_ready`](crate::Health::is_ready).
    pub is_ready: bool,
    /// See [`Stats::callbacks_waiting`](crate::Stats::callbacks_waiting).
    pub callbacks_waiting: usize,
    /// The increase of [`Stats::losses`](crate::Stats::losses) since the previous call. Clients
    /// with the same name share one counter, so each client adds only its own part.
    pub new_losses: u64,
    /// See [`Stats::jobs`](crate::Stats::jobs).
    pub jobs: JobStats,
    /// See [`Stats::shards`](crate::Stats::shards).
    pub shards: ShardStats,
}

/// The result of one request, as reported to [`Monitor::request`]. It never contains a node's data.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct RequestEvent<'a> {
    /// The [name](crate::ClientBuilder::name) of the client.
    pub client: Option<&'a str>,
    /// The client's session when the result was taken, or 0 if it had none.
    pub session_id: i64,
    /// The name of the operation, as in errors: `get_data`, `create`, `commit`, …
    pub op: &'static str,
    /// The path as in errors, relative to the handle's chroot.
    pub path: &'a str,
    /// How the request ended for its caller. A request that timed out is
    /// [`Unknown`](RequestOutcome::Unknown) even if its reply arrives later.
    pub outcome: RequestOutcome,
    /// The error, unless the outcome is [`Ok`](RequestOutcome::Ok).
    pub error: Option<&'a Error>,
    /// The time until the result was taken. It includes the wait for a connection, and the time
    /// until the caller took a [`Pending`](crate::Pending) reply or the callback ran.
    pub took: Duration,
}

/// A change in the session's state, as reported to [`Monitor::session`].
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct SessionEvent<'a> {
    /// The [name](crate::ClientBuilder::name) of the client.
    pub client: Option<&'a str>,
    /// The session that the state belongs to, also if it has expired. 0 if there is none.
    pub session_id: i64,
    /// The new state.
    pub state: SessionState,
    /// The server that the client has connected to or disconnected from, as written in the connect
    /// string.
    pub server: Option<&'a str>,
    /// Why the connection has ended, if the state is [`Disconnected`](SessionState::Disconnected).
    pub reason: Option<&'a str>,
}

/// A change to a lock, a semaphore's lease or a leadership, as reported to [`Monitor::recipe`].
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct RecipeEvent<'a> {
    /// The [name](crate::ClientBuilder::name) of the client.
    pub client: Option<&'a str>,
    /// The session of the holder. For `NotAcquired`, it is the client's current session, or 0.
    pub session_id: i64,
    /// `lock`, `read_lock`, `write_lock`, `semaphore`, `election` or `shards`.
    pub recipe: &'static str,
    /// The recipe's path, relative to the chroot of its handle. For an item of
    /// [`Shards`](crate::recipes::Shards), it is `<path>/claims/<item>`.
    pub path: &'a str,
    /// The holder's [fencing token](crate::recipes::lock::Hold::fence). `None` for `NotAcquired`.
    pub fence: Option<i64>,
    /// What has happened.
    pub change: RecipeChange,
    /// How long the lock was awaited (`Acquired`, `NotAcquired`) or held (`Released`, `Lost`), or
    /// how long the work had run (`Failed`).
    pub duration: Duration,
}

/// The outcome of a job that a queue's consumer handled, as reported to [`Monitor::job`].
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct JobEvent<'a> {
    /// The [name](crate::ClientBuilder::name) of the client.
    pub client: Option<&'a str>,
    /// The queue's path, relative to the chroot of its handle.
    pub path: &'a str,
    /// What has happened.
    pub outcome: JobOutcome,
}

/// What happened to a lock.
///
/// Each `Acquired` is followed by exactly one `Released` or `Lost`, unless the guard is leaked
/// while the client runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum RecipeChange {
    /// The client has acquired the lock.
    Acquired,
    /// The client has stopped waiting without the lock: after a timeout, a cancel or an error, or
    /// to queue again because its node is gone.
    NotAcquired,
    /// The guard was released or dropped.
    Released,
    /// The lock was lost before its release. The end of the session is reported immediately, and a
    /// deleted node when the [guard finds out](crate::recipes::lock::Hold#if-the-node-is-deleted).
    Lost(Loss),
    /// The work on an item of [`Shards`](crate::recipes::Shards#if-the-work-fails) has failed. The
    /// member keeps the item, and retries the work.
    Failed,
}

impl RecipeChange {
    /// Returns `acquired`, `not_acquired`, `released`, `lost` or `failed`, for labels.
    pub fn name(self) -> &'static str {
        match self {
            Self::Acquired => "acquired",
            Self::NotAcquired => "not_acquired",
            Self::Released => "released",
            Self::Lost(_) => "lost",
            Self::Failed => "failed",
        }
    }
}

fn outcome_of(error: Option<&Error>) -> RequestOutcome {
    match error {
        None => RequestOutcome::Ok,
        Some(Error::Refused { code, .. } | Error::Transaction { code, .. }) => {
            RequestOutcome::of_code(*code)
        }
        Some(Error::TooLarge { .. } | Error::Protocol { .. }) => RequestOutcome::Failed,
        Some(error) if error.applied() == Applied::No => RequestOutcome::Unsent,
        Some(_) => RequestOutcome::Unknown,
    }
}
