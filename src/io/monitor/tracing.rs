//! The monitor for the crate `tracing`.

use crate::io::monitor::{
    JobEvent, Monitor, RecipeChange, RecipeEvent, RequestEvent, SessionEvent,
};

/// A [`Monitor`] that emits a client's activity as [`tracing`](https://docs.rs/tracing) events.
/// Requires the `tracing` feature.
///
/// | target | level | message | fields besides `client` and `session` |
/// |---|---|---|---|
/// | `zookeeper_blocking::request` | debug | `ZooKeeper request` | `op`, `path`, `outcome`, `error`, `seconds` |
/// | `zookeeper_blocking::session` | info | `ZooKeeper session` | `state`, `server`, `reason` |
/// | `zookeeper_blocking::recipe` | info; warn for a loss | `ZooKeeper recipe` | `recipe`, `path`, `fence`, `change`, `loss`, `seconds` |
/// | `zookeeper_blocking::job` | debug | `ZooKeeper job` | `path`, `outcome`; no `session` |
///
/// The monitor opens no spans. A blocking call's events are emitted on the calling thread, so they
/// belong to your current span, including those for the requests that a recipe makes during the
/// call.
///
/// With `tracing-opentelemetry`, the message becomes the name of the span's event. No event changes
/// the span's status, because many errors are expected, such as a node that already exists.
///
/// ```no_run
/// use zookeeper_blocking::{Client, TracingMonitor};
///
/// let zk = Client::builder("zk1:2181").monitor(TracingMonitor::new()).connect()?;
/// # Ok::<(), zookeeper_blocking::Error>(())
/// ```
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct TracingMonitor;

impl TracingMonitor {
    /// Creates the monitor.
    pub fn new() -> Self {
        Self
    }
}

impl Monitor for TracingMonitor {
    fn request(&self, event: &RequestEvent<'_>) {
        // The bridge to OpenTelemetry marks the span as failed at an event that has the field
        // `error` and no message.
        tracing::debug!(
            target: "zookeeper_blocking::request",
            client = event.client,
            session = format_args!("{:#x}", event.session_id),
            op = event.op,
            path = event.path,
            outcome = event.outcome.name(),
            error = event.error.map(tracing::field::display),
            seconds = event.took.as_secs_f64(),
            "ZooKeeper request",
        );
    }

    fn session(&self, event: &SessionEvent<'_>) {
        tracing::info!(
            target: "zookeeper_blocking::session",
            client = event.client,
            session = format_args!("{:#x}", event.session_id),
            state = %event.state,
            server = event.server,
            reason = event.reason,
            "ZooKeeper session",
        );
    }

    fn job(&self, event: &JobEvent<'_>) {
        tracing::debug!(
            target: "zookeeper_blocking::job",
            client = event.client,
            path = event.path,
            outcome = event.outcome.name(),
            "ZooKeeper job",
        );
    }

    fn recipe(&self, event: &RecipeEvent<'_>) {
        // The level of an event has to be a constant.
        macro_rules! emit {
            ($level:ident $(, $loss:ident)?) => {
                tracing::$level!(
                    target: "zookeeper_blocking::recipe",
                    client = event.client,
                    session = format_args!("{:#x}", event.session_id),
                    recipe = event.recipe,
                    path = event.path,
                    fence = event.fence,
                    change = event.change.name(),
                    $(loss = %$loss,)?
                    seconds = event.duration.as_secs_f64(),
                    "ZooKeeper recipe",
                )
            };
        }
        match event.change {
            RecipeChange::Lost(loss) => emit!(warn, loss),
            _ => emit!(info),
        }
    }
}
