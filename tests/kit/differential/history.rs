//! Draws the steps of a history: who acts next, and what happens to connections and sessions.

use std::fmt;

use fastrand::Rng;

use super::message::{Field, Heard, Request};
use super::requests::Requests;
use super::side::Side;
use crate::support::wire::op;

pub(super) const CLIENTS: usize = 4;

pub(super) enum Step {
    /// Sent in one write.
    Requests(Vec<Request>),
    /// A request that may overtake others, or make the server close the connection.
    Risky(Request),
    /// A new connection, even if the old one is open.
    Connect(Hello),
    /// Ends the connection.
    HangUp,
    /// Ends the session.
    Close,
}

/// A handshake. By default it continues the client's last session.
#[derive(Debug, Default)]
pub(super) struct Hello {
    pub(super) is_new: bool,
    pub(super) has_wrong_password: bool,
    /// Whether the client has seen a zxid that the server has not reached.
    pub(super) is_ahead: bool,
    pub(super) timeout_ms: i32,
    /// The read-only byte.
    pub(super) flag: Option<bool>,
}

impl Step {
    pub(super) fn operations(&self) -> usize {
        if let Self::Requests(requests) = self { requests.len() } else { 1 }
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Requests(requests) => {
                requests.iter().enumerate().try_for_each(|(xid, it)| write!(f, "\n  {xid}: {it:?}"))
            }
            Self::Risky(request) => write!(f, "{request:?}"),
            Self::Connect(hello) => write!(f, "{hello:?}"),
            Self::HangUp => write!(f, "hangs up"),
            Self::Close => write!(f, "closes its session"),
        }
    }
}

pub(super) struct History {
    rng: Rng,
    requests: Requests,
}

impl History {
    pub(super) fn new(seed: u64) -> Self {
        let mut rng = Rng::with_seed(seed);
        Self { requests: Requests::new(rng.fork()), rng }
    }

    pub(super) fn next(&mut self, side: &Side) -> (usize, Step) {
        let client = self.rng.usize(..CLIENTS);
        let step = match self.rng.u8(..100) {
            _ if !side.is_connected(client) => self.connect(side.has_session(client)),
            0..2 => self.connect(true),
            2..4 => Step::HangUp,
            4..7 => Step::Close,
            7..17 => Step::Risky(self.requests.auth()),
            17..25 => Step::Risky(self.requests.invalid()),
            _ => Step::Requests(self.pipeline()),
        };
        (client, step)
    }

    /// Notes the last zxid and the names of new nodes, so that later requests can use them.
    pub(super) fn learn(&mut self, heard: &[Heard]) {
        for heard in heard {
            let Heard::Reply { op, zxid, body, .. } = heard else { continue };
            self.requests.zxid = self.requests.zxid.max(*zxid);
            for field in body.iter().filter(|_| *op != op::SYNC) {
                if let Field::Text(path) = field {
                    self.requests.created.push(path.clone());
                }
            }
        }
    }

    fn connect(&mut self, has_session: bool) -> Step {
        let rng = &mut self.rng;
        Step::Connect(Hello {
            is_new: !has_session && rng.u8(..5) > 0,
            has_wrong_password: rng.u8(..8) == 0,
            is_ahead: rng.u8(..12) == 0,
            timeout_ms: rng.choice([-1, 0, 4_000, 2_000_001, i32::MAX]).unwrap(),
            flag: rng.choice([None, Some(false), Some(false), Some(true)]).unwrap(),
        })
    }

    /// Ends at a setACL. Until Apache's server has applied one, it checks writes by the old ACL.
    fn pipeline(&mut self) -> Vec<Request> {
        let mut requests = Vec::new();
        for _ in 0..self.rng.usize(1..32) {
            requests.push(self.requests.ordinary());
            if requests.last().is_some_and(|last| last.op == op::SET_ACL) {
                break;
            }
        }
        requests
    }
}
