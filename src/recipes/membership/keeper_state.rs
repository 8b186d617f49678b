//! The state that a [keeper](super::node_keeper) and the handle of its node share.

use std::sync::Arc;
use std::time::Duration;

use crate::client::Client;
use crate::client::call::read::UNKNOWN_CZXID;
use crate::client::session::Session;
use crate::error::Error;
use crate::proto::acl::Acl;
use crate::recipes::common::target::Target;
use crate::recipes::common::waitable::Waitable;
use crate::recipes::membership::leftover::{Leftover, PersistentRecord};

/// How long the node lives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Ephemeral,
    Persistent,
    /// A container with a child that expires unless it is touched.
    Ttl(Duration),
}

/// What the keeper and the handle of the node share.
#[derive(Debug)]
pub(crate) struct Kept {
    pub(crate) path: Arc<str>,
    pub(crate) acl: Arc<[Acl]>,
    pub(crate) kind: Kind,
    /// Whether a call waits for the first node, and gets the error if that cannot be created.
    pub(crate) is_awaited: bool,
    pub(crate) state: Waitable<State>,
}

#[derive(Debug)]
pub(crate) struct State {
    /// What the node has to hold.
    pub(crate) data: Arc<[u8]>,
    /// Counts the changes of `data`.
    pub(crate) given: u64,
    /// Which of them the node holds.
    pub(crate) written: Option<u64>,
    /// The last of them that may have reached the node.
    pub(crate) sent: Option<u64>,
    /// The data written last: restored if the servers refuse newer data.
    pub(crate) before: Arc<[u8]>,
    /// The last data that the servers refused, by its count, and the reason.
    pub(crate) refused: Option<(u64, Error)>,
    /// `None` while the node does not exist, as far as is known.
    pub(crate) node: Option<Node>,
    /// A session in which a create was sent, or is about to be, whose answer is not known yet.
    pub(crate) lost_write: Option<Session>,
    /// A persistent node of ours is on the servers, whatever became of the session that created it.
    pub(crate) outlives: bool,
    /// The keeper has created the node, or the program has its handle and the keeper has taken it
    /// over. Until then, a persistent node is another client's.
    pub(crate) is_own: bool,
    /// How many times the node was created.
    pub(crate) made: u64,
    /// The node that was created last, by its czxid.
    pub(crate) last_made: Option<i64>,
    /// Whether that node is [hidden](crate::client::call::read::Existence::Hidden).
    pub(crate) is_hidden: bool,
    /// Another session has the name.
    pub(crate) is_taken: bool,
    /// Why the last attempt to create the node failed.
    pub(crate) failed: Option<Error>,
    /// The handle was dropped: whoever takes `node` out last deletes it.
    pub(crate) is_dropped: bool,
    /// The keeper has ended.
    pub(crate) is_ended: bool,
}

/// The node as it was created.
#[derive(Clone, Debug)]
pub(crate) struct Node {
    pub(crate) session: Session,
    pub(crate) czxid: i64,
}

impl Kept {
    pub(crate) fn new(target: &Target, kind: Kind, data: Arc<[u8]>, is_awaited: bool) -> Arc<Self> {
        Arc::new(Self {
            path: target.path.clone(),
            acl: target.acl.clone(),
            kind,
            is_awaited,
            state: Waitable::new(State {
                before: data.clone(),
                refused: None,
                data,
                given: 0,
                written: None,
                sent: None,
                node: None,
                lost_write: None,
                outlives: false,
                is_own: false,
                made: 0,
                last_made: None,
                is_hidden: false,
                is_taken: false,
                failed: None,
                is_dropped: false,
                is_ended: false,
            }),
        })
    }

    /// Takes over the duty to delete the node, if there is one of ours or may be. Until the keeper
    /// has ended it may still create one, which it deletes itself.
    pub(crate) fn take_leftover(&self, client: &Client) -> Option<Leftover> {
        let (kind, path) = (self.kind, self.path.clone());
        self.state.change(|state| {
            let lost_write = if state.is_ended { state.lost_write.take() } else { None };
            let may_be_own = state.is_own || lost_write.is_some();
            let czxid =
                state.last_made.filter(|made| lost_write.is_none() && *made != UNKNOWN_CZXID);
            let session = state.node.take().map(|node| node.session).or(lost_write);
            let outlives = std::mem::take(&mut state.outlives);
            match kind {
                Kind::Ephemeral => session.map(|session| Leftover::Ephemeral { session, path }),
                Kind::Persistent if !may_be_own => None,
                Kind::Persistent if outlives || session.is_some() => {
                    let node = PersistentRecord { path, czxid, is_hidden: state.is_hidden };
                    Some(Leftover::Persistent { client: client.clone(), node })
                }
                Kind::Persistent | Kind::Ttl(_) => None,
            }
        })
    }

    pub(super) fn plan(&self) -> Plan {
        let state = self.state.lock();
        Plan {
            data: state.data.clone(),
            given: state.given,
            is_written: state.made > 0 && state.written == Some(state.given),
            known: state.node.as_ref().map(|node| node.czxid),
        }
    }

    /// If `error` says that the servers refuse new data, goes back to the data before, so that the
    /// node is kept. Returns whether it did.
    pub(super) fn gives_up(&self, plan: &Plan, error: &Error) -> bool {
        is_refusal(error)
            && self.state.change(|state| {
                let is_new = plan.given > 0 && state.written != Some(plan.given);
                if is_new {
                    let was_sent = state.sent == Some(plan.given);
                    let error = if was_sent { error.clone().unsure() } else { error.clone() };
                    state.refused = Some((plan.given, error));
                }
                if is_new && state.given == plan.given {
                    (state.data, state.written) = (state.before.clone(), Some(plan.given));
                }
                is_new
            })
    }
}

/// What the node has to be, at the start of a round.
pub(super) struct Plan {
    pub(super) data: Arc<[u8]>,
    pub(super) given: u64,
    /// Whether the node held this data when it was last created or written.
    pub(super) is_written: bool,
    /// The node that exists, by its czxid.
    pub(super) known: Option<i64>,
}

/// Whether a server or this client has refused a request as it is.
pub(crate) fn is_refusal(error: &Error) -> bool {
    matches!(error, Error::Refused { .. } | Error::Invalid { .. })
}
