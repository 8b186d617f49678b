//! The monitor thread, which calls the monitors for the threads that must not run user code.
//!
//! The event thread cannot do that: a callback that blocks would hide an outage from the monitors,
//! and would hide itself. Only a client with monitors has this thread.

use std::time::{Duration, Instant};

use crossbeam_channel::{Receiver, RecvTimeoutError};

use crate::io::monitor::dispatch::{Message, Monitors, call_each, skip_on_this_thread};
use crate::io::monitor::{Gauges, Monitor};
use crate::io::shared::Shared;
use crate::session::state::SessionState;

/// Runs until [`Message::Last`].
pub(crate) fn run(messages: &Receiver<Message>, monitors: &Monitors, shared: &Shared) {
    skip_on_this_thread();
    let mut sampler = Sampler::default();
    let mut sample_at = Instant::now() + SAMPLE_INTERVAL;
    loop {
        match messages.recv_deadline(sample_at) {
            Ok(Message::Report(report)) => call_each(monitors, &shared.label, &*report),
            Ok(Message::Last) | Err(RecvTimeoutError::Disconnected) => break,
            Err(RecvTimeoutError::Timeout) => {}
        }
        if Instant::now() >= sample_at {
            call_each(monitors, &shared.label, &sampler.sample(shared));
            sample_at = Instant::now() + SAMPLE_INTERVAL;
        }
    }
    call_each(monitors, &shared.label, &sampler.sample(shared));
}

/// Reads the [`Gauges`] of a client.
#[derive(Debug, Default)]
pub(crate) struct Sampler {
    reported_losses: u64,
}

impl Sampler {
    /// Reads the gauges now, and returns the call that reports them.
    pub(crate) fn sample(
        &mut self,
        shared: &Shared,
    ) -> impl Fn(&dyn Monitor, Option<&str>) + Send + use<> {
        let is_connected = shared.published.epoch_and_state().1 == SessionState::Connected;
        let losses = shared.counters.losses.get();
        let gauges = Gauges {
            is_connected,
            is_ready: is_connected && !shared.published.sure_for().is_zero(),
            callbacks_waiting: shared.events.len(),
            new_losses: losses - self.reported_losses,
            jobs: shared.jobs.stats(),
            shards: shared.shards.stats(),
        };
        self.reported_losses = losses;
        move |monitor, client| monitor.sampled_gauges(client, &gauges)
    }
}

/// How often the gauges are read. Prometheus usually scrapes less often.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);
