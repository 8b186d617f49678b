//! Finds the nodes that have changed during a walk, from their `Stat`s alone.
//!
//! If no node is newer than the start, and each has had all its children, the walk has shown the
//! subtree as it was at the start.

use std::cell::RefCell;
use std::rc::Rc;

use zookeeper_blocking::Stat;

use crate::transfer::doubts::Doubts;
use crate::transfer::record::is_below;

/// Collects the nodes that have changed after a transaction.
pub(super) struct ChangesSince {
    zxid: i64,
    doubts: Rc<RefCell<Doubts>>,
    /// The ancestors of the current path, each with the number of children that are still to come.
    /// A walk skips a child that was deleted after its parent's listing.
    parents: Vec<(String, i32)>,
}

impl ChangesSince {
    pub(super) fn new(zxid: i64, doubts: Rc<RefCell<Doubts>>) -> Self {
        Self { zxid, doubts, parents: Vec::new() }
    }

    /// Takes each node of the walk. `stat` is `None` if the node is no part of the copy.
    pub(super) fn visit(&mut self, path: &str, stat: Option<&Stat>) {
        self.leave(Some(path));
        let parent = path.rsplit_once('/').map(|(it, _)| if it.is_empty() { "/" } else { it });
        if let Some((_, awaited)) = self.parents.last_mut().filter(|it| Some(&*it.0) == parent) {
            *awaited = awaited.saturating_sub(1);
        }
        match stat {
            Some(stat) if stat.mzxid.max(stat.pzxid) > self.zxid => self.add(path),
            Some(stat) if stat.num_children > 0 => {
                self.parents.push((path.to_owned(), stat.num_children));
            }
            _ => {}
        }
    }

    /// Checks the parents that `next` is not below. `None` ends the walk.
    pub(super) fn leave(&mut self, next: Option<&str>) {
        while let Some((path, awaited)) = self.parents.pop() {
            if next.is_some_and(|next| path == "/" || is_below(next, &path)) {
                return self.parents.push((path, awaited));
            }
            if awaited > 0 {
                self.add(&path);
            }
        }
    }

    pub(super) fn add(&self, path: &str) {
        self.doubts.borrow_mut().add(path);
    }
}
