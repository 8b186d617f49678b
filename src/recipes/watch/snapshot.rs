//! What a watch reads of a node, and how it recognises a state that it has delivered before.

use crate::client::op;
use crate::client::read_chain::ChainStep;
use crate::proto::stat::Stat;
use crate::recipes::watch::follow::{Node, ReadStep, Source};
use crate::recipes::watch::try_recv::TryRecv;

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

#[derive(Clone, Default)]
pub(crate) struct Data;

impl Source for Data {
    type State = NodeData;
    type Mark = Mark;
    const HAS_CHANGE_TIME: bool = true;

    fn read(node: Node) -> ReadStep<Self> {
        let read = op::GetData::new(node.path.to_string());
        ChainStep::watch(
            |watcher| read.watcher(watcher),
            |reply| match reply {
                Ok((data, stat)) => Ok(ChainStep::Done(TryRecv::Present(NodeData { data, stat }))),
                Err(error) => node.after_error::<Self>(error),
            },
        )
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

#[derive(Clone, Default)]
pub(crate) struct Children;

impl Source for Children {
    type State = NodeChildren;
    type Mark = Mark;

    fn read(node: Node) -> ReadStep<Self> {
        let read = op::GetChildrenWithStat::new(node.path.to_string());
        ChainStep::watch(
            |watcher| read.watcher(watcher),
            |reply| match reply {
                Ok((mut names, stat)) => {
                    names.sort();
                    Ok(ChainStep::Done(TryRecv::Present(NodeChildren {
                        names: names.into(),
                        stat,
                    })))
                }
                Err(error) => node.after_error::<Self>(error),
            },
        )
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
