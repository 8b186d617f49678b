//! An ephemeral node with a given name: created once, found again if the reply is lost, and never
//! left behind.
//!
//! Unlike the name of a [`ProtectedNode`](crate::recipes::common::protected_node::ProtectedNode),
//! this name may be used by others, even by another thread of the same session. So an existing node
//! counts as ours only if the reply to our create was lost, and the node has our session and our
//! data. Each contender writes unique data. The node is also read again before it is deleted.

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

/// An ephemeral node of ours. Dropping this deletes the node in the background.
#[derive(Debug)]
pub(crate) struct NamedNode {
    pub(crate) session: Session,
    pub(crate) path: Arc<str>,
    /// The zxid of the node's creation, or 0 while that is not known.
    pub(crate) czxid: i64,
    data: Arc<[u8]>,
    deletes_on_drop: bool,
}

impl NamedNode {
    /// Sends a transaction that creates the node and then runs `extra_ops`. The first extra
    /// operation has the index 2. Does not wait for the reply, so that several nodes can be created
    /// at a time.
    ///
    /// The data is written twice, which makes the node's version [`INITIAL_VERSION`]. A check of
    /// that version fails for a node that another client created under the same name.
    pub(crate) fn begin(
        target: &Target,
        session: &Session,
        path: &str,
        data: &[u8],
        extra_ops: Transaction<'static>,
        call: &Call<'_>,
    ) -> Result<PendingNode> {
        let transaction = create_transaction(target, path, data, extra_ops.clone());
        let pending = call.submit_auxiliary(session, transaction)?;
        let node = Self {
            session: session.clone(),
            path: path.into(),
            czxid: 0,
            data: data.into(),
            deletes_on_drop: true,
        };
        Ok(PendingNode { node, extra_ops, pending })
    }

    /// Searches for the node after a create whose reply was lost.
    fn find_after_lost_reply(mut self, call: &Call<'_>) -> Result<SearchResult> {
        match call.read(&self.session, op::GetData::new(&*self.path)) {
            Ok((found, stat))
                if stat.ephemeral_owner == self.session.id() && *found == *self.data =>
            {
                self.confirm_owner(&stat, call).map(Some).map(SearchResult::Exists)
            }
            Ok(_) => {
                self.deletes_on_drop = false;
                Ok(SearchResult::Exists(None))
            }
            Err(error) if error.is_no_node() => Ok(SearchResult::Missing(self)),
            Err(error) => Err(error),
        }
    }

    /// Fails unless our session owns the node. The owner can differ from `session.id()` if the
    /// session began on a read-only server, and got its id only later.
    fn confirm_owner(mut self, stat: &Stat, call: &Call<'_>) -> Result<Self> {
        if stat.ephemeral_owner != self.session.id() {
            return Err(Error::SessionExpired { sent: true, at: call.at() });
        }
        self.czxid = stat.czxid;
        // A silence that the session survived before the create must not count as a loss of the
        // node.
        self.session = self.session.with_current_lease();
        Ok(self)
    }

    /// Makes the drop of this handle skip the delete of the node.
    pub(crate) fn skip_delete_on_drop(&mut self) {
        self.deletes_on_drop = false;
    }
}

enum SearchResult {
    /// The node, or `None` if another client has the name.
    Exists(Option<NamedNode>),
    /// There is no node of that name.
    Missing(NamedNode),
}

/// The version of a node that [`NamedNode::begin`] creates. Other libraries' nodes keep the version
/// 0, because they are never written after the create.
pub(crate) const INITIAL_VERSION: i32 = 1;

/// A node that is being created. Dropping this deletes it in the background.
pub(crate) struct PendingNode {
    node: NamedNode,
    extra_ops: Transaction<'static>,
    pending: Pending<Vec<OpResult>>,
}

impl PendingNode {
    /// Waits until the node exists, and creates its parents if they are missing. `None` if another
    /// client has the name.
    ///
    /// If one of the extra operations was refused, the error has its index, and there is no node.
    pub(crate) fn finish(self, target: &Target, call: &Call<'_>) -> Result<Option<NamedNode>> {
        let Self { mut node, extra_ops, mut pending } = self;
        let mut is_unsure = false;
        loop {
            match call.wait(pending) {
                Ok(results) => match results.get(1).and_then(OpResult::stat) {
                    Some(stat) => return node.confirm_owner(stat, call).map(Some),
                    None => is_unsure = true,
                },
                Err(Error::Transaction { index: 0, code: Code::NodeExists, .. }) => {
                    if !is_unsure {
                        node.deletes_on_drop = false;
                        return Ok(None);
                    }
                    node = match node.find_after_lost_reply(call)? {
                        SearchResult::Exists(node) => return Ok(node),
                        SearchResult::Missing(node) => node,
                    };
                }
                Err(Error::Transaction { index: 0, code: Code::NoNode, .. }) => {
                    target.ensure_above(call, &node.path)?;
                }
                Err(error) if error.is_transient() => {
                    is_unsure |= error.applied() == Applied::Unknown;
                }
                Err(error) => {
                    node.deletes_on_drop = is_unsure || error.applied() != Applied::No;
                    return Err(error);
                }
            }
            let transaction = create_transaction(target, &node.path, &node.data, extra_ops.clone());
            pending = call.submit_auxiliary(&node.session, transaction)?;
        }
    }
}

fn create_transaction<'a>(
    target: &Target,
    path: &'a str,
    data: &'a [u8],
    extra_ops: Transaction<'a>,
) -> Transaction<'a> {
    let create = op::Create::new(path).mode(CreateMode::Ephemeral).data(data);
    let create = create.acl(target.acl.iter().cloned());
    Transaction::new().op(create).set_data(path, data, 0).and(extra_ops)
}

impl Drop for NamedNode {
    fn drop(&mut self) {
        if !self.deletes_on_drop {
            return;
        }
        let czxid = self.czxid;
        let owner = lazy_session_id(&self.session);
        let data = self.data.clone();
        let is_own = move |found: &[u8], stat: &Stat| match czxid {
            0 => stat.ephemeral_owner == owner() && *found == *data,
            czxid => stat.czxid == czxid,
        };
        Background::of(&self.session).delete_if_own(self.path.clone(), Box::new(is_own));
    }
}

/// Returns a function that reads the session's id, to be called once the node was found. Reading
/// the id now would be too early: a session that began on a read-only server still has the id 0,
/// which matches the owner of every persistent node.
fn lazy_session_id(client: &Client) -> impl Fn() -> i64 + Send + use<> {
    // The scope does not keep the client alive.
    let scope = client.scope().clone();
    move || scope.shared.session_id()
}

/// Deletes our node at `path`, and waits for the server to confirm it. The node's create need not
/// have been confirmed. Fails with `NotHeld` if the node is missing, or is not ours.
pub(crate) fn remove(
    session: &Session,
    path: &str,
    is_own: impl Fn(Existence) -> Result<bool>,
    call: &Call<'_>,
) -> Result<()> {
    let not_held = || call.error(RecipeError::NotHeld);
    let mut has_sent_delete = false;
    // The czxid of the node that the last delete was sent for; `None` if that node was hidden.
    let mut own_czxid = None;
    // Another client may take the name as soon as the node is gone. So after a lost reply, read the
    // node again instead of repeating the delete.
    loop {
        let found = call.read_after_sync(session, || call.exists(session, path));
        let found = found
            .map_err(|error| if has_sent_delete { error.mark_maybe_applied() } else { error })?;
        let czxid = found.stat().map(|stat| stat.czxid);
        let is_ours = match own_czxid.zip(czxid) {
            Some((own_czxid, czxid)) => own_czxid == czxid,
            None => found.exists() && is_own(found)?,
        };
        if !is_ours {
            // If we have sent a delete, it was applied although its reply was lost.
            return if has_sent_delete { Ok(()) } else { Err(not_held()) };
        }
        has_sent_delete = true;
        own_czxid = czxid;
        match call.auxiliary().write(session, op::Delete::new(path), Repeat::IfNotApplied) {
            Err(error) if error.is_no_node() => return Err(not_held()),
            Err(error) if error.is_transient() => {}
            removed => return removed,
        }
    }
}
