//! What a watch reads of a node, and how it recognises a state that it has delivered before.

use crate::client::call::read::Read;
use crate::client::op::{self, Operation};
use crate::client::watch::Watcher;
use crate::proto::child_names::ChildNames;
use crate::proto::stat::Stat;

/// One way to read a node: its data, or its children.
pub(crate) trait Snapshot: Send + Sync + 'static {
    /// What the watch returns for a node that exists.
    type State: Send + 'static;
    type Read: Read;

    fn read(path: &str, watcher: Watcher) -> Self::Read;

    fn state(reply: <Self::Read as Operation>::Reply) -> Self::State;

    fn mark(state: &Self::State) -> Mark;

    /// Whether the node with this stat is still in the state with this mark.
    fn is_at(mark: &Mark, stat: &Stat) -> bool;
}

/// Identifies a state of a node: two reads with equal marks have read the same state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Mark {
    /// The transaction that created the node: after a deletion the next node has another one.
    pub(crate) czxid: i64,
    /// The transaction of the last change.
    pub(crate) zxid: i64,
    /// The names of the children, since `pzxid` stops changing once the parent has counted 2^31 of
    /// them. Empty for data.
    pub(crate) names: Vec<String>,
}

/// The data of a node, as read by a [`DataWatch`](super::DataWatch) or a
/// [`Cache`](crate::recipes::Cache).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct NodeData {
    /// The data. Null data is returned as empty data.
    pub data: Vec<u8>,
    /// The node's [`Stat`].
    pub stat: Stat,
}

/// The children of a node, as read by a [`ChildrenWatch`](super::ChildrenWatch).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct NodeChildren {
    /// The names of the children, sorted.
    pub names: Vec<String>,
    /// The node's [`Stat`].
    pub stat: Stat,
}

#[derive(Debug)]
pub(crate) struct Data;

impl Snapshot for Data {
    type State = NodeData;
    type Read = op::GetData<'static>;

    fn read(path: &str, watcher: Watcher) -> Self::Read {
        op::GetData::new(path.to_owned()).watcher(watcher)
    }

    fn state((data, stat): (Vec<u8>, Stat)) -> NodeData {
        NodeData { data, stat }
    }

    fn mark(state: &NodeData) -> Mark {
        Mark { czxid: state.stat.czxid, zxid: state.stat.mzxid, names: Vec::new() }
    }

    fn is_at(mark: &Mark, stat: &Stat) -> bool {
        (mark.czxid, mark.zxid) == (stat.czxid, stat.mzxid)
    }
}

#[derive(Debug)]
pub(crate) struct Children;

impl Snapshot for Children {
    type State = NodeChildren;
    type Read = op::GetChildrenWithStat<'static>;

    fn read(path: &str, watcher: Watcher) -> Self::Read {
        op::GetChildrenWithStat::new(path.to_owned()).watcher(watcher)
    }

    fn state((mut names, stat): (ChildNames, Stat)) -> NodeChildren {
        names.sort();
        NodeChildren { names: names.into(), stat }
    }

    fn mark(state: &NodeChildren) -> Mark {
        Mark { czxid: state.stat.czxid, zxid: state.stat.pzxid, names: state.names.clone() }
    }

    fn is_at(mark: &Mark, stat: &Stat) -> bool {
        (mark.czxid, mark.zxid) == (stat.czxid, stat.pzxid)
    }
}
