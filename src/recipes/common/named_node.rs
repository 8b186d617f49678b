//! An ephemeral node with a given name: created once, found again if the reply is lost, and never
//! left behind.
//!
//! Unlike the name of a [`ProtectedNode`](crate::recipes::common::protected_node::ProtectedNode),
//! this name may be used by others, even by another thread of the same session. So an existing node
//! counts as ours only if the reply to our create was lost, and the node has our session and our
//! data. Each contender writes unique data. The node is also read again before it is deleted.

use std::sync::Arc;

use crate::client::Pending;
use crate::client::background::Background;
use crate::client::call::Call;
use crate::client::op::{self, CreateMode};
use crate::client::rules::deletion::{OwnNode, Proof};
use crate::client::session::Session;
use crate::client::transaction::{OpResult, Transaction};
use crate::error::{Applied, Error, Result};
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
    /// Also returns the results of the transaction, which are empty if its reply was lost. If one of
    /// the extra operations was refused, the error has its index, and there is no node.
    pub(crate) fn finish(
        self,
        target: &Target,
        call: &Call<'_>,
    ) -> Result<Option<(NamedNode, Vec<OpResult>)>> {
        let Self { mut node, extra_ops, mut pending } = self;
        let mut is_unsure = false;
        loop {
            match call.wait(pending) {
                Ok(results) => match results.get(1).and_then(OpResult::stat) {
                    Some(stat) => return Ok(Some((node.confirm_owner(stat, call)?, results))),
                    None => is_unsure = true,
                },
                Err(Error::Transaction { index: 0, code: Code::NodeExists, .. }) => {
                    if !is_unsure {
                        node.deletes_on_drop = false;
                        return Ok(None);
                    }
                    node = match node.find_after_lost_reply(call)? {
                        SearchResult::Exists(node) => return Ok(node.map(|it| (it, Vec::new()))),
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
        let proof = match self.czxid {
            0 => Proof::SessionAndData(self.data.clone()),
            czxid => Proof::Czxid(czxid),
        };
        Background::of(&self.session).delete_if_own(OwnNode::new(self.path.clone(), proof));
    }
}
