//! Replaces a node whose sequence numbers are used up with a copy. The copy numbers its children
//! from 0 again.
//!
//! The copy has the data and the ACL of the original: a recipe changes no ACL that it did not set.

use crate::client::op;
use crate::client::transaction::Transaction;
use crate::proto::acl::Acl;
use crate::proto::stat::Stat;

/// What is needed to create a node again.
pub(crate) struct NodeCopy {
    path: String,
    data: Vec<u8>,
    version: i32,
    acl: Vec<Acl>,
}

impl NodeCopy {
    /// Builds the copy from the replies to `getData` and `getACL`. Returns `None` if the server has
    /// hidden a password hash, because a copy of that ACL would lock everybody out.
    pub(crate) fn new(path: String, (data, stat): (Vec<u8>, Stat), acl: Vec<Acl>) -> Option<Self> {
        if acl.iter().any(Acl::has_hidden_hash) {
            return None;
        }
        Some(Self { path, data, version: stat.version, acl })
    }

    /// Returns the transaction that deletes the node and creates it again, and does the same with
    /// `child`. It fails if there are other children.
    ///
    /// The copies are persistent. A stat does not show whether the original is a container, and the
    /// server would delete a container together with its ACL.
    pub(crate) fn replace(self, child: Option<Self>) -> Transaction<'static> {
        let nodes: Vec<_> = [self].into_iter().chain(child).collect();
        let deletes = nodes.iter().rev();
        let deletes = deletes
            .fold(Transaction::new(), |all, node| all.delete(node.path.clone(), node.version));
        nodes.into_iter().fold(deletes, |all, Self { path, data, acl, .. }| {
            all.op(op::Create::new(path).data(data).acl(acl))
        })
    }
}
