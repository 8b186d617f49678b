//! What a watch reads of a node, and how it recognises a state that it has delivered before.

use crate::client::call::read::Read;
use crate::client::op::{self, Operation};
use crate::client::watch::Watcher;
use crate::proto::child_names::ChildNames;
use crate::proto::stat::Stat;

/// One way to read a node: its data, or its children.
pub(crate) trait WatchedPart: Send + Sync + 'static {
    /// What the watch returns for a node that exists.
    type State: Send + 'static;
    type Read: Read;
    /// Whether the stat has the time of the last change. If not, servers that were restored from a
    /// backup may have another state with the same stat.
    const HAS_CHANGE_TIME: bool;

    fn read(path: &str, watcher: Watcher) -> Self::Read;

    fn state(reply: <Self::Read as Operation>::Reply) -> Self::State;

    fn mark(state: &Self::State) -> Mark;

    /// Whether `stat` shows that the node is still in the state that `mark` identifies.
    fn matches_stat(mark: &Mark, stat: &Stat) -> bool;

    /// Returns the node's stat if the state is so large that a reread compares the stat first.
    fn stat_if_large(state: &Self::State) -> Option<Stat>;
}

/// Identifies a state of a node: two reads with equal marks have read the same state.
///
/// Each zxid comes with its time or, for the children, their version. A zxid alone is not enough:
/// servers that have lost their data reuse zxids.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Mark {
    /// The czxid and ctime, which differ if the node is deleted and created again.
    creation_stamp: (i64, i64),
    /// The mzxid and mtime. For children, the pzxid and cversion.
    change_stamp: (i64, i64),
    /// The names of the children; empty in a mark of data. They are needed because `pzxid` stops
    /// changing once the parent has counted 2^31 children.
    names: Vec<String>,
}

impl Mark {
    pub(crate) fn of_data(stat: &Stat) -> Self {
        let creation_stamp = (stat.czxid, stat.ctime_ms);
        let change_stamp = (stat.mzxid, stat.mtime_ms);
        Self { creation_stamp, change_stamp, names: Vec::new() }
    }

    /// Returns the mark of the children, without their names.
    fn of_children(stat: &Stat) -> Self {
        Self { change_stamp: (stat.pzxid, stat.cversion.into()), ..Self::of_data(stat) }
    }
}

/// Whether both stats belong to one node, which was not deleted in between.
pub(crate) fn is_same_node(one: &Stat, other: &Stat) -> bool {
    Mark::of_data(one).creation_stamp == Mark::of_data(other).creation_stamp
}

/// Whether both stats belong to one node, whose data was not set in between.
pub(crate) fn is_same_data(one: &Stat, other: &Stat) -> bool {
    Mark::of_data(one) == Mark::of_data(other)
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

impl WatchedPart for Data {
    type State = NodeData;
    type Read = op::GetData<'static>;
    const HAS_CHANGE_TIME: bool = true;

    fn read(path: &str, watcher: Watcher) -> Self::Read {
        op::GetData::new(path.to_owned()).watcher(watcher)
    }

    fn state((data, stat): (Vec<u8>, Stat)) -> NodeData {
        NodeData { data, stat }
    }

    fn mark(state: &NodeData) -> Mark {
        Mark::of_data(&state.stat)
    }

    fn matches_stat(mark: &Mark, stat: &Stat) -> bool {
        *mark == Mark::of_data(stat)
    }

    fn stat_if_large(state: &NodeData) -> Option<Stat> {
        if state.data.len() > MAX_REREAD_BYTES { Some(state.stat) } else { None }
    }
}

#[derive(Debug)]
pub(crate) struct Children;

impl WatchedPart for Children {
    type State = NodeChildren;
    type Read = op::GetChildrenWithStat<'static>;
    const HAS_CHANGE_TIME: bool = false;

    fn read(path: &str, watcher: Watcher) -> Self::Read {
        op::GetChildrenWithStat::new(path.to_owned()).watcher(watcher)
    }

    fn state((mut names, stat): (ChildNames, Stat)) -> NodeChildren {
        names.sort();
        NodeChildren { names: names.into(), stat }
    }

    fn mark(state: &NodeChildren) -> Mark {
        Mark { names: state.names.clone(), ..Mark::of_children(&state.stat) }
    }

    fn matches_stat(mark: &Mark, stat: &Stat) -> bool {
        let now = Mark::of_children(stat);
        (mark.creation_stamp, mark.change_stamp) == (now.creation_stamp, now.change_stamp)
    }

    fn stat_if_large(state: &NodeChildren) -> Option<Stat> {
        let bytes: usize = state.names.iter().map(String::len).sum();
        if bytes > MAX_REREAD_BYTES { Some(state.stat) } else { None }
    }
}

/// Up to this size, reading the data or the names costs about as much as reading the stat.
const MAX_REREAD_BYTES: usize = 1024;
