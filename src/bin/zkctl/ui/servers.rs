//! The state of the servers, updated every second.

use std::collections::VecDeque;
use std::thread;
use std::time::{Duration, Instant};

use crossbeam_channel::Sender;

use super::Event;

use crate::failure::Failure;
use crate::samples::bars;
use crate::servers::{DEFAULT_MAX_BEHIND, Server, ServerState};

/// The last states of one server.
pub(super) struct Track {
    pub(super) state: ServerState,
    taken_at: Instant,
    /// Requests per second.
    rates: VecDeque<usize>,
    /// How long the server took to answer, in microseconds.
    answers: VecDeque<usize>,
}

#[derive(Default)]
pub(super) struct Servers(pub(super) Vec<Track>);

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

impl Servers {
    pub(super) fn update(&mut self, states: Vec<ServerState>) {
        let now = Instant::now();
        let mut tracks = std::mem::take(&mut self.0).into_iter();
        // The servers are always the same, in the same order.
        self.0 = states.into_iter().map(|state| Track::next(tracks.next(), state, now)).collect();
    }

    /// The rates and the times to answer as bars, which have the same scale for all servers.
    pub(super) fn bars(&self) -> Vec<[String; 2]> {
        let most = |numbers: fn(&Track) -> &VecDeque<usize>, least: usize| {
            self.0.iter().flat_map(numbers).copied().max().unwrap_or(0).max(least)
        };
        // A server that has little to do has low bars.
        let rate = most(|track| &track.rates, 50);
        let answer = most(|track| &track.answers, 5_000);
        let of = |track: &Track| [bars(&track.rates, rate), bars(&track.answers, answer)];
        self.0.iter().map(of).collect()
    }
}

impl Track {
    fn next(before: Option<Self>, state: ServerState, now: Instant) -> Self {
        let (mut rates, mut answers, rate) = match before {
            Some(before) => {
                let rate = rate(&before, &state, now);
                (before.rates, before.answers, rate)
            }
            None => (VecDeque::new(), VecDeque::new(), None),
        };
        push(&mut rates, rate.unwrap_or(0));
        push(&mut answers, (state.answer_ms.unwrap_or(0.0) * 1e3) as usize);
        Self { state, taken_at: now, rates, answers }
    }

    pub(super) fn rate(&self) -> usize {
        self.rates.back().copied().unwrap_or(0)
    }
}

/// A server that was restarted counts from 0 again.
fn rate(before: &Track, state: &ServerState, now: Instant) -> Option<usize> {
    let received = state.report.received?.checked_sub(before.state.report.received?)?;
    // The server has counted this query too.
    let received = received.saturating_sub(1);
    let seconds = now.duration_since(before.taken_at).as_secs_f64();
    Some((received as f64 / seconds.max(0.1)).round() as usize)
}

fn push(numbers: &mut VecDeque<usize>, number: usize) {
    if numbers.len() == KEPT {
        numbers.pop_front();
    }
    numbers.push_back(number);
}

/// How many seconds are shown.
const KEPT: usize = 16;

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use super::{Servers, Track};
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
        let mut track = Track::next(None, state(Some(100)), now);
        for (seconds, received, rate) in [
            (1, Some(201), 100),
            (3, Some(602), 200),
            (4, None, 0),
            (5, Some(10), 0),
            (6, Some(61), 50),
        ] {
            track = Track::next(Some(track), state(received), now + Duration::from_secs(seconds));
            assert_eq!(track.rate(), rate, "after {seconds} s");
        }
        let other = Track::next(None, state(None), now);
        let bars = Servers(vec![track, other]).bars();
        assert_eq!(bars, [[" ▄█  ▂", "▂▂▂▂▂▂"], [" ", "▂"]]);
    }
}
