//! Keeps one node present: a task that creates it, watches it, and creates it again.
//!
//! ```text
//!          ┌───────────── the node was deleted, the session ended ──────────────┐
//!          ▼                                                                    │
//!  wait for a session ─▶ create ─▶ watch it, report that it exists ─▶ wait ─▶ an event
//!                          │                                           ▲
//!                          └─ another session has the name: watch that ┘
//! ```
//!
//! Each pass is a [`KeeperRound`]. The keeper sleeps until something happens, for up to 20 s, and does not
//! keep the client alive.

use std::sync::Arc;
use std::time::Duration;

use crate::client::Client;
use crate::client::task::{Polled, Suspend, Task, TaskHandle, Turn};
use crate::deadline::Deadline;
use crate::error::{Error, Result};
use crate::io::logging::client_log;
use crate::recipes::common::worker::FAILED;
use crate::recipes::membership::keeper_round::KeeperRound;
use crate::recipes::membership::keeper_state::{Kept, Kind, Plan};

/// Starts the keeper for the method `op`. It also ends with the client.
pub(crate) fn start(kept: &Arc<Kept>, client: &Client, op: &'static str) -> Result<TaskHandle> {
    let keeper = NodeKeeper {
        kept: kept.clone(),
        client: client.non_owning(),
        round: None,
        pause: Duration::ZERO,
        paused: None,
    };
    TaskHandle::start(client, op, &kept.path, keeper)
}

struct NodeKeeper {
    kept: Arc<Kept>,
    client: Client,
    round: Option<KeeperRound>,
    /// The last pause after a failure. It grows until a round succeeds.
    pause: Duration,
    /// When that pause ends, unless the data is no longer this one, by its count.
    paused: Option<(Deadline, u64)>,
}

impl Task for NodeKeeper {
    fn run(&mut self, turn: &mut Turn<'_>) -> Result<Deadline> {
        loop {
            let failed = match self.run_round(turn) {
                Ok(()) => None,
                Err(Suspend::Wait(until)) => return Ok(until),
                Err(Suspend::Failed(error)) => Some(error),
            };
            turn.call.check()?;
            match (failed, self.round.take()) {
                (Some(error), _) if self.client.scope().is_renewed_after(&error) => {}
                (Some(error), None) => return Err(error),
                (Some(error), Some(round)) if !self.kept.gives_up(round.plan(), &error) => {
                    self.after_failure(error, round.plan())?;
                }
                _ => self.pause = Duration::ZERO,
            }
        }
    }

    fn end(&mut self, error: Option<Error>) {
        self.round = None;
        let is_dropped = self.kept.state.change(|state| {
            (state.is_ended, state.failed) = (true, error.or_else(|| state.failed.take()));
            state.is_dropped
        });
        if let Some(leftover) = is_dropped.then(|| self.kept.take_leftover(&self.client)).flatten()
        {
            leftover.remove_behind();
        }
    }
}

impl NodeKeeper {
    fn run_round(&mut self, turn: &mut Turn<'_>) -> Polled<()> {
        if let Some(round) = &mut self.round {
            return round.run(turn);
        }
        if let Some((until, _)) = self.paused.filter(|it| it.1 == self.kept.state.lock().given) {
            turn.sleep_until(until)?;
        }
        self.paused = None;
        self.round.insert(KeeperRound::new(&self.kept, turn.session()?)).run(turn)
    }

    /// Begins a pause: what a server refuses now it may allow later. Fails if the keeper has to end.
    fn after_failure(&mut self, error: Error, plan: &Plan) -> Result<()> {
        if error.is_terminal() || error.is_lost() {
            return Err(error);
        }
        let error = error.with_unsure(false);
        client_log!(Warn, self.client.label(), "cannot keep {}: {error}", self.kept.path);
        let never_made = self.kept.state.change(|state| {
            // It may still exist, and then has to be deleted in the end. A persistent one is known
            // by its czxid.
            let session = state.node.take().map(|node| node.session);
            let session = session.filter(|_| self.kept.kind == Kind::Ephemeral);
            state.lost_write = session.or_else(|| state.lost_write.take());
            state.failed = Some(error.clone());
            state.made == 0
        });
        if never_made && self.kept.is_awaited {
            return Err(error);
        }
        self.pause = FAILED.after(self.pause);
        self.paused = Some((Deadline::after(self.pause), plan.given));
        Ok(())
    }
}
