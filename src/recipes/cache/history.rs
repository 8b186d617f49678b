//! The changes of the nodes that match a pattern, in the order of their transactions.
//!
//! A tree that is read node by node is no snapshot. Suppose that we read A, then transaction 8 sets
//! A, transaction 9 sets B, and we read B. A caller that gets 9 and asks for later changes would
//! never see 8. But a server sends an event before it shows the change in any reply. So when we saw
//! 9, the event for 8 was already in the queue. A transaction is *settled* once we have read the
//! nodes of all events that were queued when we saw it. Only settled transactions are reported.
//!
//! A node that is set faster than it can be read never has a settled transaction. For such a node,
//! one of its transactions is saved ([`History::saved_change`]).
//!
//! A change may still be found after its transaction was settled: the node could not be read, or
//! the servers were restored from a backup. Callers are already past that transaction, so the
//! change is reported out of order, as deletions are ([`OutOfOrderChanges`]).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::proto::stat::Stat;
use crate::recipes::cache::nodes::NodeStore;
use crate::recipes::cache::out_of_order::{OutOfOrderChanges, Position};
use crate::recipes::cache::pattern::GlobPattern;
use crate::recipes::watch::snapshot::{NodeData, is_same_data, is_same_node};

/// A batch of changes that a [`Glob`](crate::recipes::Glob) reports together.
///
/// It holds either the changes of one transaction, or a mix of deletions and changes that were
/// found late.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct GlobNews {
    /// The id of the transaction up to which all changes have been reported. Pass it to the next
    /// call.
    ///
    /// For deletions, it is the number that was passed to this call, because the servers do not
    /// report when a node was deleted. The same holds for changes that were found late. For a node
    /// that is written all the time, the zxid may be older than the returned data. Then that data
    /// is reported again. The zxid is 0 if the servers have lost transactions; see
    /// [`GlobChange::Unclear`].
    pub zxid: i64,
    /// The changes, at least one.
    pub changes: Vec<GlobChange>,
}

/// A change of a node, in [`GlobNews`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum GlobChange {
    /// A node was created, or deleted and created again.
    Created {
        /// Its path.
        path: Arc<str>,
        /// Its data and stat.
        node: Arc<NodeData>,
    },
    /// The data of a node was set. This may be the first report of a node that was created and then
    /// written.
    Changed {
        /// Its path.
        path: Arc<str>,
        /// Its data and stat.
        node: Arc<NodeData>,
    },
    /// A node was deleted.
    Deleted {
        /// Its path.
        path: Arc<str>,
        /// Its last known stat.
        stat: Stat,
    },
    /// Some nodes below this one may have been deleted: children changed while no `Glob` was open.
    /// The root is also reported if it is missing when the `Glob` first reads the nodes, or if
    /// more than 10,000 deletions were waiting for this clone. Compare the nodes that you know with
    /// those that exist. New nodes are reported separately.
    ///
    /// It is also reported for the root if the servers have not reached the zxid that you passed,
    /// because they have lost data. Then [`GlobNews::zxid`] is 0, and every node is reported again.
    Unclear {
        /// The path of the parent.
        path: Arc<str>,
    },
}

#[derive(Debug)]
pub(crate) struct History {
    pattern: Arc<GlobPattern>,
    root: Arc<str>,
    /// The matching nodes, by the last transaction that set their data. One transaction may have
    /// set several.
    paths_by_mzxid: BTreeSet<(i64, Arc<str>)>,
    out_of_order: OutOfOrderChanges,
    /// The pzxid, the path and the czxid of each parent of matching nodes, as it was first read.
    initial_child_lists: BTreeSet<(i64, Arc<str>, i64)>,
    /// For each zxid that a caller got, the zxid that this caller first passed to this `Glob`. The
    /// map is needed only until all initial lists are reported.
    start_zxids: BTreeMap<i64, i64>,
    /// Whether every node was read once.
    is_filled: bool,
    /// The highest transaction that is settled in this session.
    settled_zxid: i64,
    /// The highest transaction that was settled in any session.
    known_zxid: i64,
    /// The zxid and the path of an unsettled change. It is saved because its node may be set again
    /// before the change is settled.
    saved_change: Option<(i64, Arc<str>)>,
}

impl History {
    pub(crate) fn new(pattern: Arc<GlobPattern>, root: Arc<str>) -> Self {
        Self {
            pattern,
            root,
            paths_by_mzxid: BTreeSet::new(),
            out_of_order: OutOfOrderChanges::default(),
            initial_child_lists: BTreeSet::new(),
            start_zxids: BTreeMap::new(),
            is_filled: false,
            settled_zxid: 0,
            known_zxid: 0,
            saved_change: None,
        }
    }

    /// Records that a node was read. `before` is its previous stat.
    pub(crate) fn put(&mut self, path: &Arc<str>, before: Option<Stat>, stat: Stat) {
        if !self.pattern.matches(path) {
            return;
        }
        self.out_of_order.remove_deletion(path);
        if let Some(before) = before {
            self.paths_by_mzxid.remove(&(before.mzxid, path.clone()));
        }
        self.paths_by_mzxid.insert((stat.mzxid, path.clone()));
        if stat.mzxid <= self.known_zxid
            && !before.is_some_and(|before| is_same_data(&before, &stat))
        {
            let is_new = !before.is_some_and(|before| is_same_node(&before, &stat));
            self.out_of_order.add_late_change(path, is_new);
        }
    }

    pub(crate) fn remove(&mut self, path: &Arc<str>, before: Stat) {
        self.out_of_order.remove_late_change(path);
        if self.paths_by_mzxid.remove(&(before.mzxid, path.clone())) {
            self.out_of_order.add_deletion(path, before);
        }
    }

    /// Notes that a node does not exist, whether it was read or not.
    pub(crate) fn note_missing(&mut self, path: &str) {
        // If a node is deleted before its first read, only listing its parent again reveals the
        // deletion. Once the root is deleted, no parent is left to list.
        if !self.is_filled && !self.initial_child_lists.is_empty() && *path == *self.root {
            self.out_of_order.add_unknown_deletion();
        }
    }

    pub(crate) fn note_listed(&mut self, path: &Arc<str>, stat: &Stat) {
        if !self.is_filled && self.pattern.may_match_below(path) {
            self.initial_child_lists.insert((stat.pzxid, path.clone(), stat.czxid));
        }
    }

    pub(crate) fn note_filled(&mut self, nodes: &NodeStore) {
        // A missing root may have been deleted by any transaction so far.
        if !self.is_filled && self.initial_child_lists.is_empty() && nodes.get(&self.root).is_none()
        {
            self.initial_child_lists.insert((self.known_zxid, self.root.clone(), 0));
        }
        self.is_filled = true;
    }

    /// Notes that every node was read in this session, with the changes up to `zxid`.
    pub(crate) fn settle_up_to(&mut self, zxid: i64) {
        self.known_zxid = self.known_zxid.max(zxid);
        // Include what earlier sessions have settled, because the nodes with those zxids may be
        // gone.
        self.settled_zxid = self.known_zxid;
    }

    /// Records that a new session has begun, whose server may lag behind the last one.
    pub(crate) fn note_new_session(&mut self) {
        self.settled_zxid = 0;
    }

    /// Notes the last transaction of the servers, before the nodes are read in a new session.
    pub(crate) fn note_server_zxid(&mut self, zxid: i64) {
        if zxid < self.known_zxid {
            self.out_of_order.add_loss();
            self.known_zxid = 0;
            self.saved_change = None;
            self.initial_child_lists.clear();
            self.start_zxids.clear();
        }
    }

    /// Returns the news that tells a caller to start again from zxid 0.
    pub(crate) fn restart_news(&self) -> GlobNews {
        GlobNews { zxid: 0, changes: vec![GlobChange::Unclear { path: self.root.clone() }] }
    }

    pub(crate) fn known_zxid(&self) -> i64 {
        self.known_zxid
    }

    /// Returns the position for a new clone of the `Glob`.
    pub(crate) fn latest_position(&self) -> Position {
        self.out_of_order.latest_position()
    }

    /// Returns the deletions and late changes after `position`. If there are none, returns the
    /// changes of the next transaction after `from`.
    pub(crate) fn next(
        &mut self,
        nodes: &NodeStore,
        from: i64,
        position: &mut Position,
    ) -> Option<GlobNews> {
        if self.out_of_order.take_loss(position) && from > 0 {
            return Some(self.restart_news());
        }
        let changes = self.take_out_of_order_changes(nodes, from, position);
        if !changes.is_empty() {
            return Some(GlobNews { zxid: from, changes });
        }
        let news = self.next_transaction(nodes, from)?;
        // The caller's start zxid is needed only until the caller has passed the last initial list.
        if self.initial_child_lists.last().is_some_and(|last| news.zxid < last.0) {
            let start_zxid = self.start_zxid(from);
            let known = self.start_zxids.entry(news.zxid).or_insert(start_zxid);
            *known = start_zxid.max(*known);
        }
        Some(news)
    }

    /// Returns the deletions, and the late changes up to the zxid `from`. The caller is already past
    /// those changes, so it would never get them in order.
    fn take_out_of_order_changes(
        &mut self,
        nodes: &NodeStore,
        from: i64,
        position: &mut Position,
    ) -> Vec<GlobChange> {
        let unreported = self.out_of_order.take_changes(position);
        let unclear = if unreported.has_unknown_deletions {
            Some(GlobChange::Unclear { path: self.root.clone() })
        } else {
            None
        };
        let deleted = unreported.deletions.into_iter();
        let deleted = deleted.map(|(path, stat)| GlobChange::Deleted { path, stat });
        let late = unreported.late_changes.into_iter().filter_map(|(path, is_new)| {
            let node = nodes.get(&path).filter(|node| node.stat().mzxid <= from)?.data();
            Some(if is_new {
                GlobChange::Created { path, node }
            } else {
                GlobChange::Changed { path, node }
            })
        });
        unclear.into_iter().chain(deleted).chain(late).collect()
    }

    fn next_transaction(&mut self, nodes: &NodeStore, from: i64) -> Option<GlobNews> {
        let after = from.saturating_add(1);
        let start_zxid = self.start_zxid(from);
        let set = self.paths_by_mzxid.range((after, "".into())..).next().cloned();
        let lists = self.initial_child_lists.range((after, "".into(), 0)..);
        let list = lists.filter(|list| self.is_unclear(list, start_zxid)).map(|list| list.0).next();
        let zxid = [set.as_ref().map(|set| set.0), list].into_iter().flatten().min();
        if let Some(zxid) = zxid.filter(|zxid| *zxid <= self.settled_zxid) {
            return Some(GlobNews { zxid, changes: self.changes_of(zxid, nodes, from) });
        }
        // The next transaction is not settled yet. But the saved change may be settled by now, even
        // if its node was set again.
        if let Some((zxid, path)) = self.saved_change.take().filter(|first| first.0 > from)
            && let Some(node) = nodes.get(&path)
        {
            if zxid <= self.settled_zxid {
                let changes = vec![GlobChange::of(&path, node.data(), from)];
                return Some(GlobNews { zxid, changes });
            }
            self.saved_change = Some((zxid, path));
            return None;
        }
        self.saved_change = set;
        None
    }

    fn changes_of(&self, zxid: i64, nodes: &NodeStore, from: i64) -> Vec<GlobChange> {
        let set = self.paths_by_mzxid.range((zxid, "".into())..).take_while(|set| set.0 == zxid);
        let set =
            set.filter_map(|(_, path)| Some(GlobChange::of(path, nodes.get(path)?.data(), from)));
        let lists = self
            .initial_child_lists
            .range((zxid, "".into(), 0)..)
            .take_while(|list| list.0 == zxid);
        let start_zxid = self.start_zxid(from);
        let unclear = lists.filter(|list| self.is_unclear(list, start_zxid));
        set.chain(unclear.map(|list| GlobChange::Unclear { path: list.1.clone() })).collect()
    }

    /// Given the zxid that a caller passes now, returns the zxid that it first passed.
    fn start_zxid(&self, from: i64) -> i64 {
        self.start_zxids.get(&from).copied().unwrap_or(from)
    }

    /// Whether a caller that began at `start_zxid` may have missed deletions below this node. That
    /// is possible if the node already existed then. It is also possible for a newer root, because
    /// no parent reports the old root's deletion. A caller that began at 0 has missed nothing.
    fn is_unclear(&self, (_, path, czxid): &(i64, Arc<str>, i64), start_zxid: i64) -> bool {
        start_zxid > 0 && (*czxid <= start_zxid || *path == self.root)
    }
}

impl GlobChange {
    fn of(path: &Arc<str>, node: Arc<NodeData>, from: i64) -> Self {
        let path = path.clone();
        if node.stat.czxid > from {
            Self::Created { path, node }
        } else {
            Self::Changed { path, node }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::recipes::cache::nodes::CachedNode;

    struct Table {
        history: History,
        nodes: NodeStore,
        position: Position,
    }

    impl Table {
        fn new() -> Self {
            let pattern = Arc::new(GlobPattern::parse("/a/*").expect("a pattern"));
            let history = History::new(pattern, "/a".into());
            Self { position: history.latest_position(), history, nodes: NodeStore::default() }
        }

        fn put(&mut self, path: &str, czxid: i64, mzxid: i64) {
            let path = path.into();
            let stat = Stat { czxid, mzxid, ..Stat::default() };
            let before = self.nodes.put(CachedNode::new(&path, Vec::new(), stat));
            self.history.put(&path, before.map(|before| before.stat()), stat);
        }

        fn remove(&mut self, path: &str) {
            let before = self.nodes.remove(path).expect("there");
            self.history.remove(&before.path(), before.stat());
        }

        fn next(&mut self, from: i64) -> Option<(i64, Vec<String>)> {
            let news = self.history.next(&self.nodes, from, &mut self.position)?;
            let change = |change: &GlobChange| match change {
                GlobChange::Created { path, .. } => format!("+{path}"),
                GlobChange::Changed { path, .. } => format!("={path}"),
                GlobChange::Deleted { path, .. } => format!("-{path}"),
                GlobChange::Unclear { path } => format!("?{path}"),
            };
            Some((news.zxid, news.changes.iter().map(change).collect()))
        }
    }

    fn news(zxid: i64, changes: &[&str]) -> Option<(i64, Vec<String>)> {
        Some((zxid, changes.iter().map(ToString::to_string).collect()))
    }

    #[test]
    fn transactions_come_in_their_order_and_with_all_their_nodes() {
        let mut table = Table::new();
        table.put("/a/z", 3, 7);
        table.put("/a/x", 5, 5);
        table.put("/a/y", 7, 7);
        table.put("/a", 1, 6);
        assert_eq!(table.next(0), None, "none of it is settled");
        table.history.settle_up_to(6);
        assert_eq!(table.next(0), news(5, &["+/a/x"]));
        assert_eq!(table.next(5), None, "7 is not settled");
        table.history.settle_up_to(7);
        assert_eq!(table.next(5), news(7, &["+/a/y", "=/a/z"]));
        assert_eq!(table.next(7), None);
        assert_eq!(table.next(2), news(5, &["+/a/x"]));
        assert_eq!(table.history.known_zxid(), 7);
    }

    #[test]
    fn node_that_is_never_settled_is_reported_with_an_earlier_transaction() {
        let mut table = Table::new();
        table.put("/a/x", 1, 10);
        assert_eq!(table.next(5), None);
        // Set again before it is settled, each time.
        table.put("/a/x", 1, 20);
        table.history.settle_up_to(10);
        assert_eq!(table.next(5), news(10, &["=/a/x"]));
        assert_eq!(table.next(10), None);
        table.put("/a/x", 1, 30);
        table.history.settle_up_to(20);
        assert_eq!(table.next(10), news(20, &["=/a/x"]));
        table.history.settle_up_to(30);
        assert_eq!(table.next(20), news(30, &["=/a/x"]));
        assert_eq!(table.next(30), None);
    }

    #[test]
    fn earlier_transaction_of_another_node_goes_before_it() {
        let mut table = Table::new();
        table.put("/a/x", 1, 10);
        assert_eq!(table.next(5), None);
        table.put("/a/x", 1, 20);
        table.put("/a/y", 1, 8);
        table.history.settle_up_to(10);
        assert_eq!(table.next(5), news(8, &["=/a/y"]));
        assert_eq!(table.next(8), news(10, &["=/a/x"]));
    }

    #[test]
    fn deletions_go_first_and_move_nobody_on() {
        let mut table = Table::new();
        table.put("/a/x", 1, 10);
        table.put("/a/y", 1, 11);
        table.history.settle_up_to(11);
        table.remove("/a/x");
        assert_eq!(table.next(5), news(5, &["-/a/x"]));
        assert_eq!(table.next(5), news(11, &["=/a/y"]));
        // One that was made again meanwhile is not gone.
        table.remove("/a/y");
        table.put("/a/y", 14, 14);
        table.history.settle_up_to(14);
        assert_eq!(table.next(11), news(14, &["+/a/y"]));
    }

    #[test]
    fn deletions_that_nobody_asks_for_are_remembered_up_to_a_bound() {
        let mut table = Table::new();
        for at in 1..=10_001 {
            let path = format!("/a/{at}");
            table.put(&path, at, at);
            table.remove(&path);
        }
        let (_, changes) = table.next(5).expect("news");
        assert_eq!(changes[..2], ["?/a", "-/a/10"]);
        assert_eq!(changes.len(), 10_001);
        assert_eq!(table.next(5), None);
    }

    #[test]
    fn lists_that_changed_while_nobody_watched_are_unclear_to_callers_that_knew_them() {
        let mut table = Table::new();
        let stat = |czxid, pzxid| Stat { czxid, pzxid, ..Stat::default() };
        table.history.note_listed(&"/a".into(), &stat(2, 9));
        table.history.note_listed(&"/a/x".into(), &stat(3, 9));
        table.put("/a/x", 3, 8);
        table.history.settle_up_to(9);
        table.history.note_filled(&table.nodes);
        table.history.note_listed(&"/a".into(), &stat(2, 12));
        table.history.settle_up_to(12);
        assert_eq!(table.next(0), news(8, &["+/a/x"]));
        assert_eq!(table.next(8), None, "who knew nothing misses nothing");
        assert_eq!(table.next(4), news(8, &["=/a/x"]));
        assert_eq!(table.next(8), news(9, &["?/a"]));
        assert_eq!(table.next(9), None);
    }

    #[test]
    fn list_of_a_node_that_was_created_since_is_clear_to_a_caller_that_gets_the_node() {
        let mut table = Table::new();
        let stat = |czxid, pzxid| Stat { czxid, pzxid, ..Stat::default() };
        table.history.pattern = Arc::new(GlobPattern::parse("/a/**").expect("a pattern"));
        table.history.note_listed(&"/a".into(), &stat(2, 8));
        table.history.note_listed(&"/a/x".into(), &stat(8, 9));
        table.put("/a/x", 8, 8);
        table.put("/a/x/y", 9, 9);
        table.history.settle_up_to(9);
        table.history.note_filled(&table.nodes);
        assert_eq!(table.next(5), news(8, &["+/a/x", "?/a"]));
        assert_eq!(table.next(8), news(9, &["+/a/x/y"]));
        // Somebody who comes with 8 from elsewhere may have known other children of it.
        let mut other = Table::new();
        other.history.note_listed(&"/a".into(), &stat(8, 9));
        other.history.settle_up_to(9);
        assert_eq!(other.next(8), news(9, &["?/a"]));
    }

    #[test]
    fn root_that_is_deleted_before_its_children_are_read_is_unclear() {
        let mut table = Table::new();
        table.history.note_missing("/a");
        assert_eq!(table.next(5), None, "it did not exist at the start");
        table.history.note_listed(&"/a".into(), &Stat { czxid: 2, pzxid: 3, ..Stat::default() });
        table.history.note_missing("/a/x");
        table.history.note_missing("/a");
        table.history.note_filled(&table.nodes);
        assert_eq!(table.next(5), news(5, &["?/a"]));
        table.history.note_missing("/a");
        assert_eq!(table.next(5), None, "by now each deletion is known");
    }

    #[test]
    fn nothing_is_settled_in_a_new_session() {
        let mut table = Table::new();
        table.history.settle_up_to(20);
        table.history.note_new_session();
        table.put("/a/x", 1, 10);
        assert_eq!(table.next(5), None);
        assert_eq!(table.history.known_zxid(), 20);
        table.history.settle_up_to(10);
        assert_eq!(table.next(5), news(10, &["=/a/x"]));
    }
}
