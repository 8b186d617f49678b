//! A subtree of an ensemble as it was at one moment: a spooled walk, and the nodes that have changed
//! since the walk began. [`crate::nodes::moment`] has the method.

use std::cmp::Ordering;
use std::collections::HashMap;
use std::iter::{self, Peekable};
use std::rc::Rc;
use std::sync::Arc;

use zookeeper_blocking::{Client, op, path};

use super::counters;
use super::read::{self, below_root};
use super::spool_format::load;
use crate::connection::existence::{is_private, no_node};
use crate::connection::retry::repeated;
use crate::failure::Failure;
use crate::nodes::moment::ChangedNode;
use crate::transfer::record::{Entry, is_below, order};
use crate::transfer::side::Entries;
use crate::transfer::spool::Spool;

pub(super) struct Snapshot {
    root: String,
    walked: Rc<Spool>,
    has_acls: bool,
    /// In the order of a walk.
    changed: Vec<(Arc<str>, ChangedNode)>,
    /// The counters of their parents, by the paths below the root.
    counters: HashMap<String, u32>,
}

impl Snapshot {
    pub(super) fn new(root: &str, walked: Spool, has_acls: bool) -> Self {
        let (changed, counters) = Default::default();
        Self { root: root.to_owned(), walked: walked.into(), has_acls, changed, counters }
    }

    /// Reads the counters last, so that they are above the numbers of all children.
    pub(super) fn apply(
        &mut self,
        client: &Client,
        changed: HashMap<Arc<str>, ChangedNode>,
    ) -> Result<(), Failure> {
        if let Some(ChangedNode::Absent) = changed.get(self.root.as_str()) {
            return Err(no_node(&self.root).into());
        }
        let children = changed.keys().filter(|path| ***path != self.root);
        let mut parents: Vec<&str> = children.filter_map(|child| path::parent(child)).collect();
        parents.sort_unstable();
        parents.dedup();
        let stats = client.submit_all(parents.iter().map(|parent| op::Exists::new(*parent)))?;
        for (parent, stat) in parents.into_iter().zip(stats) {
            match stat.or_else(|_| repeated(|| client.exists(parent))) {
                Ok(Some(stat)) => {
                    self.counters
                        .insert(below_root(&self.root, parent.into()), counters::of(&stat));
                }
                Err(error) if !is_private(&error) => return Err(error.into()),
                _ => {}
            }
        }
        self.changed = changed.into_iter().collect();
        self.changed.sort_unstable_by(|(one, _), (other, _)| order(one, other));
        Ok(())
    }

    pub(super) fn entries(self: Rc<Self>) -> Entries<'static> {
        let (mut items, has_acls) = (Rc::clone(&self.walked).items(), self.has_acls);
        let walked: Entries<'_> =
            Box::new(iter::from_fn(move || items.has_more().then(|| load(&mut items, has_acls))));
        if self.changed.is_empty() {
            return walked;
        }
        let mut merge =
            Merge { snapshot: Rc::clone(&self), walked: walked.peekable(), taken: 0, last: None };
        let mut entries = iter::from_fn(move || merge.next().transpose()).peekable();
        Box::new(iter::from_fn(move || {
            let mut entry = entries.next()?;
            if let Ok(Entry::Node(record)) = &mut entry {
                let is_child = |next: &Entry| is_below(next.path(), &record.path);
                record.has_children |=
                    entries.peek().is_some_and(|it| it.as_ref().is_ok_and(is_child));
                let counter = self.counters.get(&record.path).copied();
                record.counter = record.counter.max(counter.unwrap_or(0));
            }
            Some(entry)
        }))
    }
}

/// Puts the changed nodes in the place of the walked ones.
struct Merge {
    snapshot: Rc<Snapshot>,
    walked: Peekable<Entries<'static>>,
    /// How many of the changed nodes are merged.
    taken: usize,
    /// The path of the last node that can have children.
    last: Option<String>,
}

impl Merge {
    fn next(&mut self) -> Result<Option<Entry>, Failure> {
        let Snapshot { root, changed, has_acls, .. } = &*self.snapshot;
        loop {
            let next = changed.get(self.taken);
            let below = next.map(|(path, _)| below_root(root, path.to_string()));
            let place = match (self.walked.peek(), &below) {
                (None, None) => return Ok(None),
                (Some(Ok(walked)), Some(below)) => order(walked.path(), below),
                (Some(_), _) => Ordering::Less,
                (None, _) => Ordering::Greater,
            };
            let mut entry = if place.is_le() { self.walked.next().transpose()? } else { None };
            if let (Some((path, node)), Some(below), true) = (next, below, place.is_ge()) {
                self.taken += 1;
                entry = match node {
                    ChangedNode::Absent => None,
                    ChangedNode::Refused(error) => {
                        Some(Entry::Unreadable(below, error.clone().into()))
                    }
                    ChangedNode::Present(state) => {
                        let acl = state.acl.clone().filter(|_| *has_acls);
                        Some(read::entry(
                            root,
                            path.to_string(),
                            state.data.clone(),
                            acl,
                            &state.stat,
                        ))
                    }
                };
            }
            // An orphan is below an unreadable node, or below a node in doubt.
            let has_parent = |entry: &Entry| match (entry.path().rsplit_once('/'), &self.last) {
                (Some((parent, _)), Some(last)) => parent == last || is_below(last, parent),
                (parent, _) => parent.is_none(),
            };
            if let Some(entry) = entry.filter(has_parent) {
                if let Entry::Node(record) = &entry {
                    self.last = Some(record.path.clone());
                }
                return Ok(Some(entry));
            }
        }
    }
}
