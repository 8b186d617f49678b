//! Finds the nodes that have changed during a walk, from their `Stat`s alone.
//!
//! If no node is newer than the start, and each has had all its children, the walk has shown the
//! subtree as it was at the start.
//!
//! On ClickHouse Keeper, a deletion does not make the parent newer. So all children are counted
//! before the walk, and a node that has fewer children later has changed too.

use std::cell::RefCell;
use std::collections::HashMap;
use std::rc::Rc;

use zookeeper_blocking::{Client, Error, Stat, path};

use crate::nodes::walk::refused_path;
use crate::transfer::nodes_in_doubt::NodesInDoubt;
use crate::transfer::pruning::Pruning;
use crate::transfer::record::is_below;

/// The start of a read, with which its nodes are compared.
pub(super) struct Baseline {
    zxid: i64,
    /// The number of children of each parent. Empty unless the servers are ClickHouse Keeper.
    child_counts: HashMap<String, i32>,
}

impl Baseline {
    pub(super) fn read(client: &Client, root: &str, pruning: &Pruning) -> Result<Self, Error> {
        let mut baseline = Self { zxid: client.last_zxid(), child_counts: HashMap::new() };
        if !client.is_keeper() {
            return Ok(baseline);
        }
        for node in pruning.clone().walk(client, root).paths() {
            let node = match node {
                Ok(node) => node,
                Err(error) => refused_path(&error).map(str::to_owned).ok_or(error)?,
            };
            if let Some(parent) = path::parent(&node) {
                *baseline.child_counts.entry(parent.to_owned()).or_default() += 1;
            }
        }
        Ok(baseline)
    }

    fn has_changed(&self, path: &str, stat: &Stat) -> bool {
        stat.mzxid.max(stat.pzxid) > self.zxid
            || self.child_counts.get(path).is_some_and(|count| stat.num_children < *count)
    }
}

/// Collects the nodes that have changed after a baseline.
pub(super) struct ChangesSince {
    baseline: Rc<Baseline>,
    in_doubt: Rc<RefCell<NodesInDoubt>>,
    /// The ancestors of the current path, each with the number of children that are still to come.
    /// A walk skips a child that was deleted after its parent's listing.
    parents: Vec<(String, i32)>,
}

impl ChangesSince {
    pub(super) fn new(baseline: Rc<Baseline>, in_doubt: Rc<RefCell<NodesInDoubt>>) -> Self {
        Self { baseline, in_doubt, parents: Vec::new() }
    }

    /// Takes each node of the walk. `stat` is `None` if the node is no part of the copy.
    pub(super) fn visit(&mut self, path: &str, stat: Option<&Stat>) {
        self.leave(Some(path));
        let parent = path.rsplit_once('/').map(|(it, _)| if it.is_empty() { "/" } else { it });
        if let Some((_, awaited)) = self.parents.last_mut().filter(|it| Some(&*it.0) == parent) {
            *awaited = awaited.saturating_sub(1);
        }
        match stat {
            Some(stat) if self.baseline.has_changed(path, stat) => self.add(path),
            Some(stat) if stat.num_children > 0 => {
                self.parents.push((path.to_owned(), stat.num_children));
            }
            _ => {}
        }
    }

    /// Checks the parents that `next` is not below. `None` ends the walk.
    pub(super) fn leave(&mut self, next: Option<&str>) {
        while let Some((path, awaited)) = self.parents.pop() {
            if next.is_some_and(|next| is_below(next, &path)) {
                return self.parents.push((path, awaited));
            }
            if awaited > 0 {
                self.add(&path);
            }
        }
    }

    pub(super) fn add(&self, path: &str) {
        self.in_doubt.borrow_mut().add(path);
    }
}
