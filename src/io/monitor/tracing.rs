//! The monitor for the crate `tracing`.

use crate::io::monitor::{
    JobEvent, Monitor, RecipeChange, RecipeEvent, RequestEvent, SessionEvent,
};

/// A [`Monitor`] that emits events of the crate [`tracing`](https://docs.rs/tracing). Requires the
/// feature `tracing`.
///
/// | target | level | message | fields besides `client` and `session` |
/// |---|---|---|---|
/// | `zookeeper_blocking::request` | debug | `ZooKeeper request` | `op`, `path`, `outcome`, `error`, `seconds` |
/// | `zookeeper_blocking::session` | info | `ZooKeeper session` | `state`, `server`, `reason` |
/// | `zookeeper_blocking::recipe` | info; warn for a loss | `ZooKeeper recipe` | `recipe`, `path`, `fence`, `change`, `loss`, `seconds` |
/// | `zookeeper_blocking::job` | debug | `ZooKeeper job` | `path`, `outcome`; no `session` |
///
/// The events of a blocking call are emitted on its thread, so they belong to the caller's current
/// span. That includes the requests that a recipe makes for the call. The monitor opens no spans.
///
/// With `tracing-opentelemetry`, the message is the name of the span's event. No event changes the
/// status of the span, because the client and its callers expect many errors, such as a node that
/// exists already.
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
