//! The monitor for the crate `metrics`.

use metrics::{Label, counter, gauge, histogram};

use crate::io::monitor::{Monitor, RecipeChange, RecipeEvent, RequestEvent, SessionEvent};
use crate::session::state::SessionState;

/// A [`Monitor`] that records to the recorder of the crate [`metrics`](https://docs.rs/metrics),
/// version 0.24. Requires the feature `metrics`.
///
/// | metric | type | labels | value |
/// |---|---|---|---|
/// | `zookeeper_requests_total` | counter | `op`, `outcome` | [requests](RequestEvent) |
/// | `zookeeper_request_duration_seconds` | histogram | `op` | [`took`](RequestEvent::took) |
/// | `zookeeper_connected` | gauge | | 1 while connected to a server with a quorum, else 0 |
/// | `zookeeper_connects_total` | counter | | connections that were established |
/// | `zookeeper_disconnects_total` | counter | | connections that ended |
/// | `zookeeper_expiries_total` | counter | | sessions that expired |
/// | `zookeeper_recipe_changes_total` | counter | `recipe`, `change` | [changes of locks](RecipeEvent) |
/// | `zookeeper_recipe_wait_seconds` | histogram | `recipe` | how long a lock was awaited, acquired or not |
/// | `zookeeper_recipe_hold_seconds` | histogram | `recipe` | how long a lock was held |
///
/// If the client has a [name](crate::ClientBuilder::name), each metric also has the label `client`.
/// [`Stats::prometheus`](crate::Stats::prometheus) uses some of the same names, so export only one
/// of the two. `Stats` measures requests at the connection, and this monitor measures them at their
/// callers.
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
        let name = match event.change {
            RecipeChange::Acquired | RecipeChange::NotAcquired => "zookeeper_recipe_wait_seconds",
            RecipeChange::Released | RecipeChange::Lost(_) => "zookeeper_recipe_hold_seconds",
        };
        histogram!(name, labels(event.client, &[recipe])).record(event.duration);
    }
}

fn labels(client: Option<&str>, others: &[(&'static str, &'static str)]) -> Vec<Label> {
    let client = client.map(|name| Label::new("client", name.to_owned()));
    client.into_iter().chain(others.iter().map(Label::from)).collect()
}
