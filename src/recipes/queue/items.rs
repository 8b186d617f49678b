//! Where the items of a queue are, and the questions about them that take none out.

use std::sync::Arc;
use std::time::SystemTime;

use crate::client::call::Call;
use crate::client::call::ensure_path::EnsurePath;
use crate::client::op::CreateMode;
use crate::error::{Error, Result};
use crate::recipes::common::clock;
use crate::recipes::common::target::Target;
use crate::recipes::queue::directory::Directory;
use crate::recipes::queue::front::{Front, Wanted};
use crate::recipes::queue::kind::{Entry, QueueKind};
use crate::recipes::queue::view::Views;

#[derive(Clone, Debug)]
pub(crate) struct Items {
    pub(crate) target: Target,
    pub(crate) kind: QueueKind,
    /// The bound that puts keep to, if there is one.
    pub(crate) max_items: Option<usize>,
    pub(crate) directory: Arc<Directory>,
    pub(crate) views: Arc<Views>,
}

impl Items {
    pub(crate) fn new(target: Target, kind: QueueKind) -> Self {
        Self { target, kind, max_items: None, directory: Arc::default(), views: Arc::default() }
    }

    /// Changes the kind, and with it which children are items.
    pub(crate) fn set_kind(&mut self, kind: QueueKind) {
        (self.kind, self.views) = (kind, Arc::default());
    }

    /// Calls `work` with access to all items, held ones included.
    pub(crate) fn front<T>(
        &self,
        call: &Call<'_>,
        work: impl FnOnce(&mut Front<'_>) -> Result<T>,
    ) -> Result<T> {
        self.views.with(|view| work(&mut Front::new(self, None, &self.target.client, view, call)))
    }

    /// Creates the queue's node and its parents, where they are missing. The node itself is never a
    /// container: see [`directory`](super::directory).
    pub(crate) fn ensure(&self, call: &Call<'_>) -> Result<()> {
        let Target { client, path, acl, .. } = &self.target;
        let nodes = EnsurePath { mode: Some(CreateMode::Persistent), ..EnsurePath::parents(acl) };
        nodes.create(&call.auxiliary(), client, path)
    }

    pub(crate) fn count(&self) -> Result<usize> {
        self.ask("count", false, |front| front.count())
    }

    pub(crate) fn first_due(&self) -> Result<Option<SystemTime>> {
        let first = self.ask("first_due", false, |front| front.first(Wanted::Any))?;
        Ok(first.filter(|_| self.kind == QueueKind::Delay).map(|first| clock::time_of(first.rank)))
    }

    pub(crate) fn contains(&self, id: &str) -> Result<bool> {
        let id = self.id_in_name("contains", id)?;
        Ok(self.ask("contains", true, |front| front.first(Wanted::Id(&id)))?.is_some())
    }

    /// The id as it stands in names.
    pub(crate) fn id_in_name(&self, op: &'static str, id: &str) -> Result<String> {
        let invalid = |why: &str| Error::invalid(op, &self.target.path, why);
        if self.kind != QueueKind::Id {
            return Err(invalid("the items of this queue have no ids (see QueueKind)"));
        }
        QueueKind::id_in_name(id).map_err(invalid)
    }

    /// How many operations on these items, and on their `holds`, one transaction can have.
    pub(crate) fn max_batch_len<'e>(
        &self,
        entries: impl IntoIterator<Item = &'e Entry>,
        holds: Option<&Target>,
    ) -> usize {
        let longest = entries.into_iter().map(|entry| entry.name.len()).max().unwrap_or(0);
        let fitting = [Some(&self.target), holds].into_iter().flatten();
        let fitting = fitting.map(|target| target.max_batch_len(longest)).min();
        fitting.unwrap_or(0).clamp(1, MOST_AT_ONCE)
    }

    /// Runs `question` as the method `op`. With `syncs`, it sees an item that was put just now.
    fn ask<T>(
        &self,
        op: &'static str,
        syncs: bool,
        question: impl FnOnce(&mut Front<'_>) -> Result<T>,
    ) -> Result<T> {
        self.target.run(self.target.deadline(), op, |call| {
            self.front(call, |front| {
                front.set_syncs(syncs);
                question(front)
            })
        })
    }
}

/// The most deletes in one transaction: some 100 KiB with paths of 100 bytes.
pub(crate) const MOST_AT_ONCE: usize = 1_000;
