//! The read with which a configuration that has a default starts. It uses no callback, because the
//! calling thread may be the event thread.

use crate::client::call::{Call, CallLabel};
use crate::error::{Error, RecipeError, Result};
use crate::io::handoff::waiters;
use crate::recipes::watch::node_watch::DataWatch;
use crate::recipes::watch::snapshot::NodeData;
use crate::recipes::watch::try_recv::unless_reconnecting;
use crate::session::state::SessionState;

pub(super) enum FirstRead {
    /// The node's data, or `None` if the node is missing.
    Done(Option<NodeData>),
    /// No server could be reached.
    Unreachable,
    /// The read has failed, but the configuration starts nevertheless.
    Failed(Error),
}

/// Reads the node, unless no server can be reached.
pub(super) fn read_if_reachable(watch: &DataWatch) -> Result<FirstRead> {
    let target = &watch.0.target;
    let deadline = target.deadline();
    let shared = target.client.shared();
    let first = &shared.first_connection;
    let is_decided =
        || target.client.state() != SessionState::Connecting || first.have_all_hosts_failed();
    if !is_decided() {
        first.note_awaited();
        waiters::sleep_until([&shared.waiters], first.deadline.min(deadline).0, is_decided);
    }
    // A program that starts without a connection expects no refusal here. It may log in later.
    let must_start = first.was_just_awaited();

    let read = |call: &Call<'_>| unless_reconnecting(target, call, |call| watch.0.recv_in(call));
    match target.run(deadline, CallLabel::action("open"), read) {
        // Nobody else has the watch, so only a token cancels the read, and only in an outage.
        Err(error) if error.recipe() == Some(&RecipeError::Cancelled) || error.is_transient() => {
            Ok(FirstRead::Unreachable)
        }
        Err(error) if must_start && error.is_timeout() => Ok(FirstRead::Unreachable),
        Err(error) if must_start => Ok(FirstRead::Failed(error)),
        node => Ok(node?.map_or(FirstRead::Unreachable, FirstRead::Done)),
    }
}
