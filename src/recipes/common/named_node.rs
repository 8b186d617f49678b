//! An ephemeral node with a given name: created once, found again if the reply is lost, and never
//! left behind.
//!
//! Unlike the name of a [`ProtectedNode`](crate::recipes::common::protected_node::ProtectedNode),
//! this name may be used by others, even by another thread of the same session. So a node that is
//! found counts as this one only if the answer to the create was lost, and the node has this
//! session and this data: each client that competes for a name writes data that no other client
//! writes. And before a node is deleted it is read again.

use std::sync::Arc;

use crate::client::call::Call;
use crate::client::call::read::Existence;
use crate::client::op::{self, CreateMode};
use crate::client::rules::retry::Repeat;
use crate::client::session::Session;
use crate::client::task::background::Background;
use crate::client::transaction::{OpResult, Transaction};
use crate::client::{Client, Pending};
use crate::error::{Applied, Error, RecipeError, Result};
use crate::proto::code::Code;
use crate::proto::stat::Stat;
use crate::recipes::common::target::Target;

/// The node. Dropping this deletes it in the background.
#[derive(Debug)]
pub(crate) struct NamedNode {
    pub(crate) session: Session,
    pub(crate) path: Arc<str>,
    /// The transaction that created it; 0 while that is not known.
    pub(crate) czxid: i64,
    data: Arc<[u8]>,
    /// Whether the drop deletes it.
    armed: bool,
}

impl NamedNode {
    /// Begins to create the node in one transaction with `more`, whose members have the indexes
    /// from 2 on. Does not wait, so that several nodes can be created at a time.
    ///
    /// The data is written twice, which makes the node's version [`INITIAL_VERSION`]: a check of it
    /// fails for a node that another client created under the same name.
    pub(crate) fn begin(
        target: &Target,
        session: &Session,
        path: &str,
        data: &[u8],
        more: Transaction<'static>,
        call: &Call<'_>,
    ) -> Result<PendingNode> {
        let all = written_twice(target, path, data, more.clone());
        let pending = call.submit_auxiliary(session, all)?;
        let node = Self {
            session: session.clone(),
            path: path.into(),
            czxid: 0,
            data: data.into(),
            armed: true,
        };
        Ok(PendingNode { node, more, pending })
    }

    /// Searches for the node after a create whose answer was lost.
    fn find(mut self, call: &Call<'_>) -> Result<Found> {
        match call.read(&self.session, op::GetData::new(&*self.path)) {
            Ok((found, stat))
                if stat.ephemeral_owner == self.session.id() && *found == *self.data =>
            {
                self.of(&stat, call).map(Some).map(Found::Decided)
            }
            Ok(_) => {
                self.armed = false;
                Ok(Found::Decided(None))
            }
            Err(error) if error.is_no_node() => Ok(Found::Missing(self)),
            Err(error) => Err(error),
        }
    }

    /// The node, if it belongs to its session. It does not if the session began on a server without
    /// a quorum and got its id later.
    fn of(mut self, stat: &Stat, call: &Call<'_>) -> Result<Self> {
        if stat.ephemeral_owner != self.session.id() {
            return Err(Error::SessionExpired { sent: true, at: call.at() });
        }
        self.czxid = stat.czxid;
        // A silence that the session survived before there was a node is no loss of it.
        self.session = self.session.refreshed();
        Ok(self)
    }

    /// Keeps the drop from deleting the node.
    pub(crate) fn disarm(&mut self) {
        self.armed = false;
    }
}

enum Found {
    /// The node, or `None` if another client has the name.
    Decided(Option<NamedNode>),
    /// There is no node of that name.
    Missing(NamedNode),
}

/// The version of a node that [`NamedNode::begin`] creates. Other clients create theirs with
/// version 0 and never write to them.
pub(crate) const INITIAL_VERSION: i32 = 1;

/// A node that is being created. Dropping this deletes it in the background.
pub(crate) struct PendingNode {
    node: NamedNode,
    more: Transaction<'static>,
    pending: Pending<Vec<OpResult>>,
}

impl PendingNode {
    /// Waits until the node exists, and creates its parents if they are missing. `None` if another
    /// client has the name.
    ///
    /// Fails if a member of `more` was refused, with its index; then there is no node.
    pub(crate) fn finish(self, target: &Target, call: &Call<'_>) -> Result<Option<NamedNode>> {
        let Self { mut node, more, mut pending } = self;
        let mut is_unsure = false;
        loop {
            match call.wait(pending) {
                Ok(results) => match results.get(1).and_then(OpResult::stat) {
                    Some(stat) => return node.of(stat, call).map(Some),
                    None => is_unsure = true,
                },
                Err(Error::Transaction { index: 0, code: Code::NodeExists, .. }) => {
                    if !is_unsure {
                        node.armed = false;
                        return Ok(None);
                    }
                    node = match node.find(call)? {
                        Found::Decided(made) => return Ok(made),
                        Found::Missing(node) => node,
                    };
                }
                Err(Error::Transaction { index: 0, code: Code::NoNode, .. }) => {
                    target.ensure_above(call, &node.path)?;
                }
                Err(error) if error.is_transient() => {
                    is_unsure |= error.applied() == Applied::Unknown;
                }
                Err(error) => {
                    node.armed = is_unsure || error.applied() != Applied::No;
                    return Err(error);
                }
            }
            let all = written_twice(target, &node.path, &node.data, more.clone());
            pending = call.submit_auxiliary(&node.session, all)?;
        }
    }
}

fn written_twice<'a>(
    target: &Target,
    path: &'a str,
    data: &'a [u8],
    more: Transaction<'a>,
) -> Transaction<'a> {
    let create = op::Create::new(path).mode(CreateMode::Ephemeral).data(data);
    let create = create.acl(target.acl.iter().cloned());
    Transaction::new().op(create).set_data(path, data, 0).and(more)
}

impl Drop for NamedNode {
    fn drop(&mut self) {
        if !self.armed {
            return;
        }
        let (czxid, owner, data) = (self.czxid, session_id(&self.session), self.data.clone());
        let is_own = move |found: &[u8], stat: &Stat| match czxid {
            0 => stat.ephemeral_owner == owner() && *found == *data,
            czxid => stat.czxid == czxid,
        };
        Background::of(&self.session).delete_if_own(self.path.clone(), Box::new(is_own));
    }
}

/// Returns the id of the session, to be called once its node has been found. A session that began
/// on a server without a quorum has no id before, and neither has the owner of a persistent node.
fn session_id(client: &Client) -> impl Fn() -> i64 + Send + use<> {
    // Does not keep the client alive.
    let scope = client.scope().clone();
    move || scope.shared.session_id()
}

/// Deletes a node that was created, or may have been, and waits for the server to confirm it.
/// `NotHeld` if there is none, or it is another one.
pub(crate) fn remove(
    session: &Session,
    path: &str,
    is_own: impl Fn(Existence) -> Result<bool>,
    call: &Call<'_>,
) -> Result<()> {
    let not_held = || call.error(RecipeError::NotHeld);
    let mut own = None;
    // Another client may take the name as soon as the node is gone. So after a lost reply it is
    // read again, and not deleted again blindly.
    loop {
        let found = call.up_to_date(session, || call.exists(session, path));
        let found = found.map_err(|error| if own.is_some() { error.unsure() } else { error })?;
        let czxid = found.stat().map(|stat| stat.czxid);
        let is_same = match own.flatten().zip(czxid) {
            Some((own, czxid)) => own == czxid,
            None => found.exists() && is_own(found)?,
        };
        match (own, is_same) {
            (_, true) => own = Some(czxid),
            (None, false) => return Err(not_held()),
            // The delete whose reply was lost had been done.
            (Some(_), false) => return Ok(()),
        }
        match call.auxiliary().write(session, op::Delete::new(path), Repeat::IfNotApplied) {
            Err(error) if error.is_no_node() => return Err(not_held()),
            Err(error) if error.is_transient() => {}
            removed => return removed,
        }
    }
}
