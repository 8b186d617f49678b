//! Deletes a node that is no longer kept, unless another client has its name by now.

use std::sync::Arc;

use crate::client::Client;
use crate::client::call::Call;
use crate::client::call::read::Existence;
use crate::client::op;
use crate::client::session::Session;
use crate::client::task::background::Background;
use crate::error::{Applied, Error, RecipeError, Result};
use crate::proto::stat::Stat;
use crate::recipes::common::named_node;
use crate::recipes::common::stop::unless_silent;
use crate::session::state::SessionState;

/// A node that is no longer kept, and has to be deleted.
pub(crate) enum Leftover {
    /// Deleted with its session at the latest.
    Ephemeral { session: Session, path: Arc<str> },
    /// Outlives the session that created it: if that ends first, the next one deletes the node.
    Persistent { client: Client, node: PersistentRecord },
}

/// A persistent node.
#[derive(Clone)]
pub(crate) struct PersistentRecord {
    pub(super) path: Arc<str>,
    /// The transaction that created it. `None` if that is not known, because the answer is missing.
    pub(super) czxid: Option<i64>,
    /// Whether it was [hidden](Existence::Hidden) when the keeper looked last.
    pub(super) is_hidden: bool,
}

impl PersistentRecord {
    /// Whether it is this node, and not one that another client has created in its place.
    fn is(&self, stat: &Stat) -> bool {
        stat.ephemeral_owner == NO_OWNER && self.czxid.is_none_or(|czxid| stat.czxid == czxid)
    }
}

impl Leftover {
    /// Deletes the node and waits for the server, unless the session is silent. `NotHeld` if there
    /// is none, or it is another session's.
    pub(crate) fn remove(&self, call: &Call<'_>) -> Result<()> {
        let (client, node) = match self {
            Self::Ephemeral { session, path } => {
                let is_own = |found, call: &Call<'_>| is_of_session(found, session, path, call);
                return remove_unless_silent(session, path, is_own, call);
            }
            Self::Persistent { client, node } => (client, node),
        };
        // It waits for the next session only if this one ends meanwhile.
        unless_silent(client, call, |call| call.check())?;
        let mut is_repeated = false;
        call.in_a_session(client, |session| {
            let is_own = |found: Existence, call: &Call<'_>| match found.stat() {
                Some(stat) => Ok(node.is(&stat)),
                None if node.is_hidden => Ok(true),
                // It was hidden since the keeper looked, or is another client's. Unless that has
                // passed, the refusal is the result.
                None => match call.read(session, op::GetData::new(&*node.path)) {
                    Err(error) if error.is_no_node() => Ok(false),
                    read => Ok(node.is(&read?.1)),
                },
            };
            match remove_unless_silent(session, &node.path, is_own, call) {
                // The delete whose reply was lost with the session had been done.
                Err(Error::Recipe { why: RecipeError::NotHeld, .. }) if is_repeated => Ok(()),
                removed => {
                    removed.inspect_err(|error| is_repeated |= error.applied() == Applied::Unknown)
                }
            }
        })
    }

    /// As [`remove_behind`](Self::remove_behind), for a node that is there. One that outlives its
    /// session is deleted by one request, which is still sent if the client is closed right after
    /// this: nobody would delete it later. But without a connection nobody knows what is there when
    /// the request arrives.
    pub(crate) fn remove_at_once(self) {
        match self {
            Self::Persistent { client, node } if client.state() == SessionState::Connected => {
                let path = node.path.clone();
                Background::of(&client).delete_own(path, Box::new(move |_, stat| node.is(stat)));
            }
            other => other.remove_behind(),
        }
    }

    pub(crate) fn remove_behind(self) {
        match self {
            Self::Ephemeral { session, path } => Background::of(&session).delete_ephemeral(path),
            Self::Persistent { client, node } => {
                let path = node.path.clone();
                Background::of(&client).delete_if_own(path, Box::new(move |_, stat| node.is(stat)));
            }
        }
    }
}

fn remove_unless_silent(
    session: &Session,
    path: &str,
    is_own: impl Fn(Existence, &Call<'_>) -> Result<bool>,
    call: &Call<'_>,
) -> Result<()> {
    unless_silent(session, call, |call| {
        named_node::remove(session, path, |found| is_own(found, call), call)
    })
}

/// Whether the node that was `found` at `path` is an ephemeral one of `session`.
fn is_of_session(found: Existence, session: &Session, path: &str, call: &Call<'_>) -> Result<bool> {
    match found.stat() {
        Some(stat) => Ok(stat.ephemeral_owner == session.id()),
        None => call.owns(session, path),
    }
}

/// The `ephemeralOwner` of a node that is not ephemeral.
const NO_OWNER: i64 = 0;
