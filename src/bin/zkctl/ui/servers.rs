//! The state of the servers, updated every second.

use std::collections::VecDeque;
use std::thread;
use std::time::{Duration, Instant};

use crossbeam_channel::Sender;

use super::Event;

use crate::failure::Failure;
use crate::servers::{DEFAULT_MAX_BEHIND, Server, ServerState};
use crate::text::samples::bars;

/// The last states of one server.
pub(super) struct ServerHistory {
    pub(super) state: ServerState,
    taken_at: Instant,
    /// Requests per second.
    rates: VecDeque<usize>,
    /// How long the server took to answer, in microseconds.
    latencies: VecDeque<usize>,
}

#[derive(Default)]
pub(super) struct ServerPane(pub(super) Vec<ServerHistory>);

/// Queries the servers once a second, until the receiver is dropped.
pub(super) fn watch(servers: Vec<Server>, events: Sender<Event>) -> Result<(), Failure> {
    let query = move || {
        while events.send(Event::Servers(ServerState::all(&servers, 1, DEFAULT_MAX_BEHIND))).is_ok()
        {
            thread::sleep(Duration::from_secs(1));
        }
    };
    let spawned = thread::Builder::new().name("servers".into()).spawn(query);
    spawned.map(drop).map_err(|error| Failure::io("threads", error))
}

impl ServerPane {
    pub(super) fn update(&mut self, states: Vec<ServerState>) {
        let now = Instant::now();
        let mut histories = std::mem::take(&mut self.0).into_iter();
        // The servers are always the same, in the same order.
        self.0 = states
            .into_iter()
            .map(|state| ServerHistory::next(histories.next(), state, now))
            .collect();
    }

    /// The rates and the latencies as bars, which have the same scale for all servers.
    pub(super) fn bars(&self) -> Vec<[String; 2]> {
        let max_of = |numbers: fn(&ServerHistory) -> &VecDeque<usize>, floor: usize| {
            self.0.iter().flat_map(numbers).copied().max().unwrap_or(0).max(floor)
        };
        // The scale has a floor, so that an idle server has low bars.
        let max_rate = max_of(|history| &history.rates, 50);
        let max_latency = max_of(|history| &history.latencies, 5_000);
        let bars_of = |history: &ServerHistory| {
            [bars(&history.rates, max_rate), bars(&history.latencies, max_latency)]
        };
        self.0.iter().map(bars_of).collect()
    }
}

impl ServerHistory {
    fn next(before: Option<Self>, state: ServerState, now: Instant) -> Self {
        let (mut rates, mut latencies, rate) = match before {
            Some(before) => {
                let rate = rate(&before, &state, now);
                (before.rates, before.latencies, rate)
            }
            None => (VecDeque::new(), VecDeque::new(), None),
        };
        push(&mut rates, rate.unwrap_or(0));
        push(&mut latencies, (state.answer_ms.unwrap_or(0.0) * 1e3) as usize);
        Self { state, taken_at: now, rates, latencies }
    }

    pub(super) fn rate(&self) -> usize {
        self.rates.back().copied().unwrap_or(0)
    }
}

/// Returns the requests per second since the previous state. Returns `None` if a count is unknown,
/// or if a restart has reset it.
fn rate(before: &ServerHistory, state: &ServerState, now: Instant) -> Option<usize> {
    let received = state.report.received?.checked_sub(before.state.report.received?)?;
    // The server has counted this query too.
    let received = received.saturating_sub(1);
    let seconds = now.duration_since(before.taken_at).as_secs_f64();
    Some((received as f64 / seconds.max(0.1)).round() as usize)
}

fn push(numbers: &mut VecDeque<usize>, number: usize) {
    if numbers.len() == HISTORY_LEN {
        numbers.pop_front();
    }
    numbers.push_back(number);
}

/// How many seconds are shown.
const HISTORY_LEN: usize = 16;

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use super::{ServerHistory, ServerPane};
    use crate::servers::{Report, ServerState};

    fn state(received: Option<u64>) -> ServerState {
        let report = Report { received, ..Report::default() };
        ServerState {
            server: "a".into(),
            report,
            behind: None,
            answer_ms: Some(1.0),
            answer_max_ms: Some(1.0),
            problem: None,
        }
    }

    #[test]
    fn rates_are_requests_per_second() {
        let now = Instant::now();
        let mut history = ServerHistory::next(None, state(Some(100)), now);
        for (seconds, received, rate) in [
            (1, Some(201), 100),
            (3, Some(602), 200),
            (4, None, 0),
            (5, Some(10), 0),
            (6, Some(61), 50),
        ] {
            history = ServerHistory::next(
                Some(history),
                state(received),
                now + Duration::from_secs(seconds),
            );
            assert_eq!(history.rate(), rate, "after {seconds} s");
        }
        let other = ServerHistory::next(None, state(None), now);
        let bars = ServerPane(vec![history, other]).bars();
        assert_eq!(bars, [[" ▄█  ▂", "▂▂▂▂▂▂"], [" ", "▂"]]);
    }
}
