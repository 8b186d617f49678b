//! Decides whether the node at a path is the one that this client means to delete.
//!
//! No delete can name a czxid, and another client may take a name as soon as its node is gone. So a
//! delete that may have been applied is never simply repeated. The next delete follows a read, which
//! follows a `sync` and has to satisfy a [`Proof`]. A node with a unique name needs none of this.

use std::fmt;
use std::sync::Arc;

use crate::client::rules::existence::Existence;
use crate::path;
use crate::proto::stat::Stat;

/// What distinguishes a node from another one with the same name.
#[derive(Clone)]
pub(crate) enum Proof {
    /// The client's session owns the node. This works even if the client may not read the node.
    Session,
    /// The client's session owns the node, and the node has this data.
    SessionAndData(Arc<[u8]>),
    /// This transaction has created the node.
    Czxid(i64),
    /// The node is persistent, and this transaction has created it.
    PersistentCzxid(i64),
    /// The node is persistent, has this data, and was never written.
    PersistentData(Arc<[u8]>),
    /// The node is persistent. Nothing else is known of a hidden node that was taken over.
    Persistent,
    /// Nobody has replaced or written the node since a read has shown these zxids.
    Unchanged { czxid: i64, mzxid: i64 },
    /// This transaction or an earlier one has created the node.
    NotNewerThan(i64),
}

/// A node that is to be deleted, unless another node has taken its name.
#[derive(Clone, Debug)]
pub(crate) struct OwnNode {
    pub(crate) path: Arc<str>,
    pub(crate) proof: Proof,
    /// Whether the node was [hidden](Existence::Hidden) when its owner read it last. If the stat is
    /// still hidden, that counts as the proof.
    pub(crate) was_hidden: bool,
    /// See [`narrow_to`](Self::narrow_to).
    czxid: Option<i64>,
}

/// The next request for an [`OwnNode`]. The reply to a read goes to the method that it names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DeletionStep {
    /// See [`OwnNode::after_stat`].
    ReadStat,
    /// See [`OwnNode::after_data`].
    ReadData,
    /// See [`OwnNode::after_ephemerals`].
    ReadEphemerals,
    /// See [`OwnNode::after_parent`].
    ReadParent,
    /// The node is the one that is meant.
    Delete,
    /// The node may be another one, so it stays.
    Spare,
    /// There is no node.
    Done,
}

impl OwnNode {
    pub(crate) fn new(path: Arc<str>, proof: Proof) -> Self {
        Self { path, proof, was_hidden: false, czxid: None }
    }

    pub(crate) fn parent(&self) -> &str {
        path::parent(&self.path).unwrap_or("/")
    }

    /// Returns the read with which a check in the background begins. A call begins with the stat.
    pub(crate) fn first_read(&self) -> DeletionStep {
        let needs_no_permission = matches!(self.proof, Proof::Session | Proof::NotNewerThan(_));
        if needs_no_permission { DeletionStep::ReadStat } else { DeletionStep::ReadData }
    }

    /// Handles the result of an `exists`. `session_id` must be read after its reply: a session that
    /// began on a read-only server has the id 0 at first, which is the owner of every persistent node.
    pub(crate) fn after_stat(&self, found: Existence, session_id: i64) -> DeletionStep {
        match (found, &self.proof, self.czxid) {
            (Existence::Absent, ..) => DeletionStep::Done,
            (Existence::Present(stat), _, Some(czxid)) => delete_if(stat.czxid == czxid),
            (Existence::Present(stat), proof, None) => {
                proof.accepts(&stat, None, session_id).map_or(DeletionStep::ReadData, delete_if)
            }
            (Existence::Hidden, Proof::Session, _) => DeletionStep::ReadEphemerals,
            (Existence::Hidden, Proof::NotNewerThan(_), _) => DeletionStep::ReadParent,
            (Existence::Hidden, ..) if self.was_hidden => DeletionStep::Delete,
            // That read fails with `NoAuth` if the node is still hidden.
            (Existence::Hidden, ..) => DeletionStep::ReadData,
        }
    }

    /// Like [`after_stat`](Self::after_stat), for the reply to a `getData`.
    pub(crate) fn after_data(
        &mut self,
        (data, stat): (Vec<u8>, Stat),
        session_id: i64,
    ) -> DeletionStep {
        if self.proof.accepts(&stat, Some(&data), session_id) != Some(true) {
            return DeletionStep::Spare;
        }
        // If somebody writes to the node before a later attempt, they have taken it over.
        self.proof = Proof::Unchanged { czxid: stat.czxid, mzxid: stat.mzxid };
        DeletionStep::Delete
    }

    /// Handles the list of the session's ephemeral nodes whose paths begin with the node's path.
    pub(crate) fn after_ephemerals(&self, paths: &[String]) -> DeletionStep {
        delete_if(paths.iter().any(|own| **own == *self.path))
    }

    /// Handles the result of an `exists` of the parent. No child is newer than the parent's pzxid.
    pub(crate) fn after_parent(&self, parent: Existence) -> DeletionStep {
        let is_old = |pzxid| matches!(self.proof, Proof::NotNewerThan(zxid) if pzxid <= zxid);
        delete_if(parent.stat().is_some_and(|stat| is_old(stat.pzxid)))
    }

    /// Notes that a delete is sent for the node that was `found`. If that node has shown its czxid,
    /// the next stat has to show the same one, and no data is read again.
    pub(crate) fn narrow_to(&mut self, found: Existence) {
        self.czxid = found.stat().map(|stat| stat.czxid);
    }
}

impl Proof {
    /// Whether a node satisfies the proof. Returns `None` if that depends on `data`, which is missing.
    fn accepts(&self, stat: &Stat, data: Option<&[u8]>, session_id: i64) -> Option<bool> {
        Some(match self {
            Self::Session => stat.ephemeral_owner == session_id,
            Self::SessionAndData(own) => *data? == **own && stat.ephemeral_owner == session_id,
            Self::Czxid(czxid) => stat.czxid == *czxid,
            Self::PersistentCzxid(czxid) => stat.czxid == *czxid && !stat.is_ephemeral(),
            Self::PersistentData(own) => {
                *data? == **own && stat.version == 0 && !stat.is_ephemeral()
            }
            Self::Persistent => !stat.is_ephemeral(),
            Self::Unchanged { czxid, mzxid } => stat.czxid == *czxid && stat.mzxid == *mzxid,
            Self::NotNewerThan(zxid) => stat.czxid <= *zxid,
        })
    }
}

/// A node's data may be a secret.
impl fmt::Debug for Proof {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Proof").finish_non_exhaustive()
    }
}

fn delete_if(is_own: bool) -> DeletionStep {
    if is_own { DeletionStep::Delete } else { DeletionStep::Spare }
}

#[cfg(test)]
mod tests {
    use super::DeletionStep::{Delete, Done, ReadData, ReadEphemerals, ReadParent, Spare};
    use super::Existence::{Absent, Hidden, Present};
    use super::*;

    const SESSION: i64 = 7;

    fn node(proof: Proof) -> OwnNode {
        OwnNode::new("/a/n".into(), proof)
    }

    /// Returns the stat of a node that was never written. The owner of a persistent node is 0.
    fn stat(czxid: i64, ephemeral_owner: i64) -> Stat {
        Stat { czxid, mzxid: czxid, ephemeral_owner, ..Stat::default() }
    }

    fn written(stat: Stat) -> Stat {
        Stat { mzxid: stat.mzxid + 1, version: stat.version + 1, ..stat }
    }

    fn data(data: &str, stat: Stat) -> (Vec<u8>, Stat) {
        (data.into(), stat)
    }

    fn own_data() -> Arc<[u8]> {
        b"own".as_slice().into()
    }

    #[test]
    fn stat_decides_unless_the_proof_names_data() {
        let unchanged = Proof::Unchanged { czxid: 10, mzxid: 10 };
        let cases = [
            (Proof::Session, stat(10, SESSION), Delete),
            (Proof::Session, stat(10, 8), Spare),
            (Proof::Session, stat(10, 0), Spare),
            (Proof::Czxid(10), written(stat(10, SESSION)), Delete),
            (Proof::Czxid(10), stat(11, SESSION), Spare),
            (Proof::Czxid(10), stat(9, SESSION), Spare),
            (Proof::PersistentCzxid(10), written(stat(10, 0)), Delete),
            (Proof::PersistentCzxid(10), stat(11, 0), Spare),
            (Proof::PersistentCzxid(10), stat(10, SESSION), Spare),
            (Proof::Persistent, stat(10, 0), Delete),
            (Proof::Persistent, stat(10, SESSION), Spare),
            (unchanged.clone(), stat(10, 0), Delete),
            (unchanged.clone(), written(stat(10, 0)), Spare),
            (unchanged, written(stat(9, 0)), Spare),
            (Proof::NotNewerThan(10), stat(9, 8), Delete),
            (Proof::NotNewerThan(10), written(stat(10, 0)), Delete),
            (Proof::NotNewerThan(10), stat(11, 0), Spare),
            (Proof::SessionAndData(own_data()), stat(10, SESSION), ReadData),
            (Proof::PersistentData(own_data()), stat(10, 0), ReadData),
        ];
        for (index, (proof, stat, expected)) in cases.into_iter().enumerate() {
            let node = node(proof);
            assert_eq!(node.after_stat(Present(stat), SESSION), expected, "{index}");
            assert_eq!(node.after_stat(Absent, SESSION), Done, "{index}");
        }
    }

    #[test]
    fn equal_data_alone_is_no_proof() {
        let (ephemeral, persistent) = (Proof::SessionAndData, Proof::PersistentData);
        let cases = [
            (ephemeral(own_data()), data("own", written(stat(10, SESSION))), Delete),
            (ephemeral(own_data()), data("other", stat(10, SESSION)), Spare),
            (ephemeral(own_data()), data("own", stat(10, 8)), Spare),
            (ephemeral(own_data()), data("own", stat(10, 0)), Spare),
            (persistent(own_data()), data("own", stat(10, 0)), Delete),
            (persistent(own_data()), data("other", stat(10, 0)), Spare),
            (persistent(own_data()), data("own", written(stat(10, 0))), Spare),
            (persistent(own_data()), data("own", stat(10, SESSION)), Spare),
        ];
        for (index, (proof, found, expected)) in cases.into_iter().enumerate() {
            assert_eq!(node(proof).after_data(found, SESSION), expected, "{index}");
        }
    }

    #[test]
    fn node_whose_data_was_read_is_spared_once_it_is_written_or_replaced() {
        let first = stat(10, SESSION);
        for (next, expected) in
            [(first, Delete), (written(first), Spare), (stat(12, SESSION), Spare)]
        {
            let mut node = node(Proof::SessionAndData(own_data()));
            assert_eq!(node.after_data(data("own", first), SESSION), Delete);
            assert_eq!(node.after_data(data("own", next), SESSION), expected);
        }
    }

    #[test]
    fn narrowed_proof_spares_the_next_node_of_the_same_session() {
        let mut node = node(Proof::Session);
        node.narrow_to(Present(stat(10, SESSION)));
        assert_eq!(node.after_stat(Present(stat(10, SESSION)), SESSION), Delete);
        assert_eq!(node.after_stat(Present(stat(12, SESSION)), SESSION), Spare);
        assert_eq!(node.after_stat(Hidden, SESSION), ReadEphemerals);
    }

    #[test]
    fn hidden_node_has_to_be_among_the_ephemeral_nodes_of_the_session() {
        for (listed, expected) in [("/a/n", Delete), ("/a/n2", Spare)] {
            let node = node(Proof::Session);
            assert_eq!(node.after_stat(Hidden, SESSION), ReadEphemerals);
            assert_eq!(node.after_ephemerals(&[listed.into()]), expected);
        }
    }

    #[test]
    fn hidden_node_is_old_only_if_its_parent_shows_that() {
        let parent = |pzxid| Present(Stat { pzxid, ..stat(1, 0) });
        for (parent, expected) in
            [(parent(10), Delete), (parent(11), Spare), (Hidden, Spare), (Absent, Spare)]
        {
            let node = node(Proof::NotNewerThan(10));
            assert_eq!(node.after_stat(Hidden, SESSION), ReadParent);
            assert_eq!(node.after_parent(parent), expected);
        }
    }

    #[test]
    fn hidden_persistent_node_is_deleted_only_if_it_was_hidden_before() {
        for (was_hidden, expected) in [(true, Delete), (false, ReadData)] {
            let node = OwnNode { was_hidden, ..node(Proof::PersistentCzxid(10)) };
            assert_eq!(node.after_stat(Hidden, SESSION), expected);
            assert_eq!(node.after_stat(Present(stat(11, 0)), SESSION), Spare);
        }
    }
}
