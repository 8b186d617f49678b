//! The monitor for the crate `metrics`.

use metrics::{
    Label, counter, describe_counter, describe_gauge, describe_histogram, gauge, histogram,
};

use crate::io::monitor::{
    Gauges, JobEvent, Monitor, RecipeChange, RecipeEvent, RequestEvent, SessionEvent,
};
use crate::io::shard_counters::SHARDS_RECIPE;
use crate::session::counters::{OPERATIONS, RequestOutcome};
use crate::session::state::SessionState;

/// A [`Monitor`] that records a client's metrics through the [`metrics`](https://docs.rs/metrics)
/// crate, version 0.25. Requires the `metrics` feature.
///
/// | metric | type | labels | value |
/// |---|---|---|---|
/// | `zookeeper_requests_total` | counter | `op`, `outcome` | [requests](RequestEvent) |
/// | `zookeeper_request_duration_seconds` | histogram | `op` | [`took`](RequestEvent::took) |
/// | `zookeeper_connected` | gauge | | 1 while connected to a server with a quorum, else 0 |
/// | `zookeeper_ready` | gauge | | 1 if [ready](crate::Health::is_ready), else 0 |
/// | `zookeeper_callbacks_waiting` | gauge | | [`callbacks_waiting`](crate::Stats::callbacks_waiting) |
/// | `zookeeper_connects_total` | counter | | connections that were established |
/// | `zookeeper_disconnects_total` | counter | | connections that ended |
/// | `zookeeper_expiries_total` | counter | | sessions that expired |
/// | `zookeeper_losses_total` | counter | | [`losses`](crate::Stats::losses) |
/// | `zookeeper_recipe_changes_total` | counter | `recipe`, `change` | [changes of locks](RecipeEvent) |
/// | `zookeeper_recipe_wait_seconds` | histogram | `recipe` | how long a lock was awaited, acquired or not |
/// | `zookeeper_recipe_hold_seconds` | histogram | `recipe` | how long a lock was held |
/// | `zookeeper_jobs_running`, `zookeeper_jobs_parked` | gauge | | the consumers' [jobs](crate::JobStats) |
/// | `zookeeper_jobs_total` | counter | `outcome` | [events of jobs](JobEvent). A job that fails three times and becomes a dead letter adds 3 to `failed` and 1 to `dead` |
/// | `zookeeper_shards_owned` | gauge | | the [items](crate::ShardStats) that members of `Shards` own |
/// | `zookeeper_shard_moves_total`, `zookeeper_shard_failures_total` | counter | | the moves and failures of those items |
///
/// The series that the [alerts](crate::guide::monitoring#alerts) need exist as soon as the client
/// starts, even during an outage. These are the metrics without labels, requests with the outcome
/// `unknown`, write durations, the change `lost`, and the jobs. Other series appear with their
/// first event.
///
/// Pass this monitor to the builder directly or in an `Arc`, rather than calling it from a monitor
/// of your own, because not everything it records comes from an event. That applies to the initial
/// values, and to the gauges and `zookeeper_losses_total`, which are updated once a second even
/// while a callback blocks.
///
/// If the client has a [name](crate::ClientBuilder::name), each metric also has the label `client`.
/// Give each client a different name, or they will overwrite each other's gauges.
/// [`Stats::prometheus`](crate::Stats::prometheus) uses some of the same metric names, so export
/// only one of the two. `Stats` measures requests at the connection, whereas this monitor measures
/// them at the caller.
///
/// ```no_run
/// use zookeeper_blocking::{Client, MetricsMonitor};
///
/// let zk = Client::builder("zk1:2181").monitor(MetricsMonitor::new()).connect()?;
/// # Ok::<(), zookeeper_blocking::Error>(())
/// ```
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct MetricsMonitor;

impl MetricsMonitor {
    /// Creates the monitor.
    pub fn new() -> Self {
        Self
    }
}

impl Monitor for MetricsMonitor {
    fn request(&self, event: &RequestEvent<'_>) {
        let op = ("op", event.op);
        let outcome = ("outcome", event.outcome.name());
        counter!("zookeeper_requests_total", labels(event.client, &[op, outcome])).increment(1);
        histogram!("zookeeper_request_duration_seconds", labels(event.client, &[op]))
            .record(event.took);
    }

    fn session(&self, event: &SessionEvent<'_>) {
        let is_connected = u8::from(event.state == SessionState::Connected);
        gauge!("zookeeper_connected", labels(event.client, &[])).set(is_connected);
        let name = match event.state {
            SessionState::Connected | SessionState::ReadOnly => "zookeeper_connects_total",
            SessionState::Disconnected => "zookeeper_disconnects_total",
            SessionState::Expired => "zookeeper_expiries_total",
            _ => return,
        };
        counter!(name, labels(event.client, &[])).increment(1);
    }

    fn recipe(&self, event: &RecipeEvent<'_>) {
        let recipe = ("recipe", event.recipe);
        let change = ("change", event.change.name());
        counter!("zookeeper_recipe_changes_total", labels(event.client, &[recipe, change]))
            .increment(1);
        if event.recipe == SHARDS_RECIPE && event.change == RecipeChange::Acquired {
            counter!("zookeeper_shard_moves_total", labels(event.client, &[])).increment(1);
        }
        let name = match event.change {
            RecipeChange::Acquired | RecipeChange::NotAcquired => "zookeeper_recipe_wait_seconds",
            RecipeChange::Released | RecipeChange::Lost(_) => "zookeeper_recipe_hold_seconds",
            RecipeChange::Failed => {
                counter!("zookeeper_shard_failures_total", labels(event.client, &[])).increment(1);
                return;
            }
        };
        histogram!(name, labels(event.client, &[recipe])).record(event.duration);
    }

    fn job(&self, event: &JobEvent<'_>) {
        let outcome = ("outcome", event.outcome.name());
        counter!("zookeeper_jobs_total", labels(event.client, &[outcome])).increment(1);
    }

    fn sampled_gauges(&self, client: Option<&str>, gauges: &Gauges) {
        // Repeated each time, because the program may install its recorder after the client has
        // started, and an exporter may remove idle series.
        describe();
        register(client);
        gauge!("zookeeper_connected", labels(client, &[])).set(u8::from(gauges.is_connected));
        gauge!("zookeeper_ready", labels(client, &[])).set(u8::from(gauges.is_ready));
        gauge!("zookeeper_callbacks_waiting", labels(client, &[]))
            .set(gauges.callbacks_waiting as f64);
        counter!("zookeeper_losses_total", labels(client, &[])).increment(gauges.new_losses);
        gauge!("zookeeper_jobs_running", labels(client, &[])).set(gauges.jobs.running as f64);
        gauge!("zookeeper_jobs_parked", labels(client, &[])).set(gauges.jobs.parked as f64);
        gauge!("zookeeper_shards_owned", labels(client, &[])).set(gauges.shards.owned as f64);
        for (outcome, _) in gauges.jobs.by_outcome() {
            let labels = labels(client, &[("outcome", outcome.name())]);
            counter!("zookeeper_jobs_total", labels).increment(0);
        }
    }
}

fn describe() {
    describe_counter!("zookeeper_requests_total", "Requests that have ended.");
    describe_histogram!("zookeeper_request_duration_seconds", "Time until a result was taken.");
    describe_gauge!("zookeeper_connected", "1 if connected to a server with a quorum.");
    describe_gauge!("zookeeper_ready", "1 if connected and sure of the session.");
    describe_gauge!("zookeeper_callbacks_waiting", "Tasks that wait for the event thread.");
    describe_counter!("zookeeper_connects_total", "Connections that were established.");
    describe_counter!("zookeeper_disconnects_total", "Established connections that ended.");
    describe_counter!("zookeeper_expiries_total", "Sessions that expired.");
    describe_counter!("zookeeper_losses_total", "Times that the session's locks were lost.");
    describe_counter!("zookeeper_recipe_changes_total", "Changes of locks and leaderships.");
    describe_histogram!("zookeeper_recipe_wait_seconds", "Time for which a lock was awaited.");
    describe_histogram!("zookeeper_recipe_hold_seconds", "Time for which a lock was held.");
    describe_gauge!("zookeeper_jobs_running", "Handlers of queue consumers that are running.");
    describe_gauge!("zookeeper_jobs_parked", "Jobs that are deferred or wait for a retry.");
    describe_counter!("zookeeper_jobs_total", "Finished jobs, failed attempts and dead letters.");
    describe_gauge!("zookeeper_shards_owned", "Items that members of a fleet own.");
    describe_counter!("zookeeper_shard_moves_total", "Items that have moved to a member.");
    describe_counter!("zookeeper_shard_failures_total", "Failures of the work on an item.");
}

/// Creates the series that alarms need before their first event. Prometheus sees no increase in a
/// counter that begins at 1.
fn register(client: Option<&str>) {
    for name in [
        "zookeeper_connects_total",
        "zookeeper_disconnects_total",
        "zookeeper_expiries_total",
        "zookeeper_shard_failures_total",
        "zookeeper_shard_moves_total",
    ] {
        counter!(name, labels(client, &[])).increment(0);
    }
    let unknown = ("outcome", RequestOutcome::Unknown.name());
    for op in OPERATIONS {
        counter!("zookeeper_requests_total", labels(client, &[("op", op), unknown])).increment(0);
    }
    for op in ["commit", "create", "delete", "set_acl", "set_data"] {
        let _ = histogram!("zookeeper_request_duration_seconds", labels(client, &[("op", op)]));
    }
    for recipe in ["election", "lock", "read_lock", "semaphore", SHARDS_RECIPE, "write_lock"] {
        let lost = [("recipe", recipe), ("change", "lost")];
        counter!("zookeeper_recipe_changes_total", labels(client, &lost)).increment(0);
    }
}

fn labels(client: Option<&str>, others: &[(&'static str, &'static str)]) -> Vec<Label> {
    let client = client.map(|name| Label::new("client", name.to_owned()));
    client.into_iter().chain(others.iter().map(Label::from)).collect()
}
