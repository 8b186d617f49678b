//! Formats `Stats` in the Prometheus text exposition format 0.0.4.

use std::fmt::{Display, Write};
use std::time::Duration;

use super::{OperationStats, Stats};

impl Stats {
    /// Returns the figures in the text format of Prometheus. Serve it with the content type
    /// `text/plain; version=0.0.4`.
    ///
    /// | metric | type | labels | value |
    /// |---|---|---|---|
    /// | `zookeeper_ready` | gauge | | 1 if [ready](crate::Health::is_ready), else 0 |
    /// | `zookeeper_sure_for_seconds` | gauge | | [`sure_for`](crate::Health::sure_for) |
    /// | `zookeeper_requests_in_flight` | gauge | | [`in_flight`](Self::in_flight) |
    /// | `zookeeper_watches` | gauge | | [`watches`](Self::watches) |
    /// | `zookeeper_callbacks_waiting` | gauge | | [`callbacks_waiting`](Self::callbacks_waiting) |
    /// | `zookeeper_jobs_running`, `zookeeper_jobs_parked` | gauge | | [`jobs`](Self::jobs) |
    /// | `zookeeper_jobs_total` | counter | `outcome`: `succeeded`, `failed` or `dead` | [`jobs`](Self::jobs). A job that fails three times and becomes a dead letter adds 3 to `failed` and 1 to `dead` |
    /// | `zookeeper_shards_owned` | gauge | | [`shards`](Self::shards) |
    /// | `zookeeper_shard_moves_total`, `zookeeper_shard_failures_total` | counter | | [`shards`](Self::shards) |
    /// | `zookeeper_connects_total` | counter | | [`connects`](Self::connects) |
    /// | `zookeeper_disconnects_total` | counter | | [`disconnects`](Self::disconnects) |
    /// | `zookeeper_expiries_total` | counter | | [`expiries`](Self::expiries) |
    /// | `zookeeper_losses_total` | counter | | [`losses`](Self::losses) |
    /// | `zookeeper_timeouts_total` | counter | | [`timeouts`](Self::timeouts) |
    /// | `zookeeper_busy_total` | counter | | [`busy`](Self::busy) |
    /// | `zookeeper_retries_total` | counter | | [`retries`](Self::retries) |
    /// | `zookeeper_events_total` | counter | | [`events`](Self::events) |
    /// | `zookeeper_sent_bytes_total` | counter | | [`bytes_sent`](Self::bytes_sent) |
    /// | `zookeeper_received_bytes_total` | counter | | [`bytes_received`](Self::bytes_received) |
    /// | `zookeeper_requests_total` | counter | `op`, `outcome` | [`OperationStats`] |
    /// | `zookeeper_request_duration_seconds` | histogram | `op` | [`Latency`](crate::Latency) |
    ///
    /// `op` is a key of [`operations`](Self::operations), and appears with its first request.
    /// A request's `outcome` is `ok`, `refused`, `failed`, `unknown` or `unsent`. If the client has a
    /// [name](crate::ClientBuilder::name), each metric also has the label `client`. No label
    /// contains a path or a session id.
    pub fn prometheus(&self) -> String {
        Self::prometheus_of(std::slice::from_ref(self))
    }

    /// Like [`prometheus`](Self::prometheus), for several clients, which need different names.
    /// The clients' separate outputs cannot be concatenated, because the format describes each
    /// metric only once.
    pub fn prometheus_of(clients: &[Self]) -> String {
        let mut page = MetricsText::default();
        for (name, help, value) in SCALAR_METRICS {
            page.write_header(
                name,
                if name.ends_with("_total") { "counter" } else { "gauge" },
                help,
            );
            for stats in clients {
                page.write_sample(name, stats, &[], value(stats));
            }
        }
        page.write_header(
            "jobs_total",
            "counter",
            "Finished jobs, failed attempts and dead letters.",
        );
        for stats in clients {
            for (outcome, count) in stats.jobs.by_outcome() {
                page.write_sample("jobs_total", stats, &[("outcome", outcome.name())], count);
            }
        }
        page.write_header("requests_total", "counter", "Requests that have ended.");
        for (stats, op, operation) in used_operations(clients) {
            for (outcome, count) in operation.by_outcome() {
                let labels = [("op", op), ("outcome", outcome.name())];
                page.write_sample("requests_total", stats, &labels, count);
            }
        }
        let help = "Time from sending a request to reading its reply.";
        page.write_header("request_duration_seconds", "histogram", help);
        for (stats, op, OperationStats { latency, .. }) in used_operations(clients) {
            for (end, count) in latency.buckets() {
                let end =
                    if end == Duration::MAX { "+Inf".into() } else { seconds(end).to_string() };
                let labels = [("op", op), ("le", &*end)];
                page.write_sample("request_duration_seconds_bucket", stats, &labels, count);
            }
            let labels = [("op", op)];
            page.write_sample(
                "request_duration_seconds_sum",
                stats,
                &labels,
                seconds(latency.sum()),
            );
            page.write_sample("request_duration_seconds_count", stats, &labels, latency.count());
        }
        page.0
    }
}

fn used_operations(clients: &[Stats]) -> impl Iterator<Item = (&Stats, &str, &OperationStats)> {
    clients.iter().flat_map(|stats| {
        let used = stats.operations.iter().filter(|(_, operation)| operation.count() > 0);
        used.map(move |(op, operation)| (stats, *op, operation))
    })
}

/// Converts with a single division, so that the result prints with at most six decimals.
fn seconds(time: Duration) -> f64 {
    time.as_micros() as f64 / 1e6
}

/// The text under construction. Writing to a string cannot fail, so the results are ignored.
#[derive(Default)]
struct MetricsText(String);

impl MetricsText {
    fn write_header(&mut self, name: &str, kind: &str, help: &str) {
        let _ = writeln!(self.0, "# HELP zookeeper_{name} {help}\n# TYPE zookeeper_{name} {kind}");
    }

    fn write_sample(
        &mut self,
        name: &str,
        stats: &Stats,
        labels: &[(&str, &str)],
        value: impl Display,
    ) {
        let client = stats.name.as_deref().map(|name| ("client", name));
        let label = |(key, text): &(&str, &str)| {
            let text = text.replace('\\', r"\\").replace('"', "\\\"").replace('\n', r"\n");
            format!("{key}=\"{text}\"")
        };
        let labels: Vec<_> = client.iter().chain(labels).map(label).collect();
        let _ = if labels.is_empty() {
            writeln!(self.0, "zookeeper_{name} {value}")
        } else {
            writeln!(self.0, "zookeeper_{name}{{{}}} {value}", labels.join(","))
        };
    }
}

/// The name of a metric, its description, and its value.
type ScalarMetric = (&'static str, &'static str, fn(&Stats) -> f64);

const SCALAR_METRICS: &[ScalarMetric] = &[
    ("ready", "1 if connected and sure of the session.", |s| u8::from(s.health.is_ready()).into()),
    ("sure_for_seconds", "Time for which locks are still safe.", |s| seconds(s.health.sure_for)),
    ("requests_in_flight", "Requests that have not ended.", |s| s.in_flight as f64),
    ("watches", "Watches that are set.", |s| s.watches as f64),
    ("callbacks_waiting", "Tasks that wait for the event thread.", |s| s.callbacks_waiting as f64),
    ("jobs_running", "Handlers of queue consumers that are running.", |s| s.jobs.running as f64),
    ("jobs_parked", "Jobs that are deferred or wait for a retry.", |s| s.jobs.parked as f64),
    ("shards_owned", "Items that members of a fleet own.", |s| s.shards.owned as f64),
    ("shard_moves_total", "Items that have moved to a member.", |s| s.shards.moves as f64),
    ("shard_failures_total", "Failures of the work on an item.", |s| s.shards.failures as f64),
    ("connects_total", "Connections that were established.", |s| s.connects as f64),
    ("disconnects_total", "Established connections that ended.", |s| s.disconnects as f64),
    ("expiries_total", "Sessions that expired.", |s| s.expiries as f64),
    ("losses_total", "Times that the session's locks were lost.", |s| s.losses as f64),
    ("timeouts_total", "Requests whose callers timed out.", |s| s.timeouts as f64),
    ("busy_total", "Calls rejected because too many requests were in flight.", |s| s.busy as f64),
    ("retries_total", "Requests that a call retried.", |s| s.retries as f64),
    ("events_total", "Watch events from servers.", |s| s.events as f64),
    ("sent_bytes_total", "Bytes sent to servers.", |s| s.bytes_sent as f64),
    ("received_bytes_total", "Bytes received from servers.", |s| s.bytes_received as f64),
];
