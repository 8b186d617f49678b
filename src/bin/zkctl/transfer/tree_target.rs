//! A subtree of an ensemble as the target of a copy.

use std::sync::Arc;

use crossbeam_channel::{Sender, bounded};
use zookeeper_blocking::{Acl, Permissions, TransactionOp, op, path};

use super::access::{Access, is_sealed};
use super::counters::{self, Behind};
use super::ensemble::Subtree;
use super::record::is_below;
use super::retry::repeated;
use super::widened::Widened;
use super::writer::{Work, Writer, interrupted};
use super::{Entries, Record, Scope, Summary, Target, place, tree};
use crate::context::Context;
use crate::failure::Failure;
use crate::output::counted;
use crate::signals::CleanUp;

pub(super) struct TreeTarget {
    subtree: Subtree,
    access: Access,
    widened: Arc<Widened>,
    /// Between `start` and `finish`.
    running: Option<Running>,
    /// The current node and those above it.
    parents: Vec<Parent>,
    /// How many steps the counters may still be advanced.
    counter_steps: u64,
    too_far: counters::Outcome,
}

struct Running {
    writer: Writer,
    _on_signal: CleanUp,
    /// Its end tells the handler of a signal that all is cleaned up.
    _ended: Sender<()>,
}

/// A node at which the copy is, or below which.
struct Parent {
    /// Below the root.
    path: String,
    /// What it has in the end. `None` if the copy leaves its ACL alone.
    acl: Option<Vec<Acl>>,
    is_widened: bool,
    /// Its counter with the children that were created so far, and that of the source.
    counter: u32,
    wanted: u32,
}

/// What advancing a counter needs.
const TO_COUNT: [Permissions; 3] = [Permissions::READ, Permissions::CREATE, Permissions::DELETE];

impl TreeTarget {
    pub(super) fn new(subtree: Subtree) -> Self {
        Self {
            access: Access::new(&subtree.ensemble),
            widened: Arc::new(Widened::new(&subtree.ensemble)),
            subtree,
            running: None,
            parents: Vec::new(),
            counter_steps: 0,
            too_far: counters::Outcome::default(),
        }
    }

    fn work(&mut self) -> Result<&mut Work, Failure> {
        Ok(&mut self.running.as_mut().ok_or_else(interrupted)?.writer.next)
    }

    fn write(
        &mut self,
        op: impl Into<TransactionOp<'static>>,
        bytes: usize,
    ) -> Result<(), Failure> {
        let work = self.work()?;
        work.operations.push(op.into());
        work.bytes += bytes;
        Ok(())
    }

    fn enter(&mut self, new: &Record, counter: u32) {
        let acl = (new.has_acl && new.acl != [Acl::open()]).then(|| new.acl.clone());
        let (path, wanted) = (new.path.clone(), new.counter);
        self.parents.push(Parent { path, acl, is_widened: false, counter, wanted });
    }

    /// Returns a wider ACL for the innermost node, unless its own allows what is needed.
    fn widen(&mut self, needed: &[Permissions]) -> Result<Option<Vec<Acl>>, Failure> {
        let Some(Parent { path, acl: Some(acl), is_widened, .. }) = self.parents.last_mut() else {
            return Ok(None);
        };
        if *is_widened || self.access.allows(acl, needed)? {
            return Ok(None);
        }
        let wider = self.access.widened(acl)?;
        if wider == *acl {
            return Ok(None);
        }
        *is_widened = true;
        let node = (place(&self.subtree.root, path), acl.clone());
        self.work()?.widened.push(node);
        Ok(Some(wider))
    }

    /// Widens the ACL of the innermost node, which exists, if that is needed and allowed.
    fn need(&mut self, needed: &[Permissions]) -> Result<(), Failure> {
        let Some(Parent { path, acl: Some(acl), .. }) = self.parents.last() else { return Ok(()) };
        if self.access.may_allow(acl, needed)?
            || !self.access.may_allow(acl, &[Permissions::ADMIN])?
        {
            return Ok(());
        }
        let path = place(&self.subtree.root, path);
        if let Some(wider) = self.widen(needed)? {
            self.work()?.acls.push((path, wider));
        }
        Ok(())
    }

    /// Finishes the nodes that the path `next` is not below.
    fn leave(&mut self, next: Option<&str>) -> Result<(), Failure> {
        while let Some(parent) = self.parents.last() {
            if next.is_some_and(|next| is_below(next, &parent.path)) {
                break;
            }
            if parent.counter < parent.wanted {
                let path = place(self.root(), &parent.path);
                self.advance(Behind { path, is: parent.counter, wanted: parent.wanted })?;
            }
            if let Some(Parent { path, is_widened: true, .. }) = self.parents.pop() {
                let path = place(self.root(), &path);
                self.work()?.left.push(path);
            }
        }
        Ok(())
    }

    fn advance(&mut self, counter: Behind) -> Result<(), Failure> {
        let steps = u64::from(counter.wanted - counter.is);
        match self.counter_steps.checked_sub(steps) {
            Some(left) => {
                self.counter_steps = left;
                self.need(&TO_COUNT)?;
                self.work()?.counters.push(counter);
            }
            None => {
                self.too_far.miss(&counter, format_args!("--counter-steps {steps} advances it"))
            }
        }
        Ok(())
    }

    fn pass(&mut self, old: &Record, new: Record) -> Result<(), Failure> {
        self.enter(&new, old.counter);
        let (path, is_same_data) = (place(self.root(), &new.path), old.bytes() == new.bytes());
        if old.acl != new.acl {
            // The new ACL may forbid to widen it later.
            let mut needed = needs(&new).to_vec();
            needed.extend((!is_same_data).then_some(Permissions::WRITE));
            needed.extend(
                old.has_children
                    .then_some([Permissions::READ, Permissions::DELETE])
                    .into_iter()
                    .flatten(),
            );
            let acl = self.widen(&needed)?.unwrap_or(new.acl);
            self.work()?.acls.push((path.clone(), acl));
        } else if !is_same_data {
            self.need(&[Permissions::WRITE])?;
        }
        match new.data {
            _ if is_same_data => Ok(()),
            Some(data) => {
                let bytes = path.len() + data.len();
                self.write(op::SetData::new(path, data), bytes)
            }
            None => self.write(op::SetData::null(path), 0),
        }
    }
}

/// What the copy may have to do below a node.
fn needs(new: &Record) -> &'static [Permissions] {
    match (new.counter, new.has_children) {
        (0, false) => &[],
        (0, true) => &[Permissions::CREATE],
        _ => &TO_COUNT,
    }
}

impl Target for TreeTarget {
    fn root(&self) -> &str {
        &self.subtree.root
    }

    fn read<'a>(&self, context: &'a Context, scope: Scope) -> Result<Entries<'a>, Failure> {
        Ok(tree::read(context, &self.subtree.ensemble, self.root(), scope, true))
    }

    fn is_unfinished(&mut self, old: &Record, new: &Record) -> Result<bool, Failure> {
        Ok(!needs(new).is_empty()
            && old.bytes() == new.bytes()
            && old.acl == self.access.widened(&new.acl)?)
    }

    fn start(&mut self, context: &Context, counter_steps: u64) -> Result<(), Failure> {
        let (widened, (sender, ended)) = (Arc::clone(&self.widened), bounded(0));
        self.counter_steps = counter_steps;
        self.running = Some(Running {
            _on_signal: context.signals.before_closing(move || widened.interrupt(&ended)),
            _ended: sender,
            writer: Writer::start(&self.subtree.ensemble.client, &self.widened)?,
        });
        Ok(())
    }

    fn reach(&mut self, path: &str) -> Result<(), Failure> {
        self.leave(Some(path))?;
        let must_be_finished =
            |parent: &Parent| parent.is_widened && parent.acl.as_deref().is_some_and(is_sealed);
        if self.widened.is_stopping() && !self.parents.iter().any(must_be_finished) {
            return Err(interrupted());
        }
        self.running.as_mut().map_or(Ok(()), |running| running.writer.send_if_enough())
    }

    fn create(&mut self, mut new: Record) -> Result<(), Failure> {
        if let ("", Some(parent)) = (new.path.as_str(), path::parent(self.root())) {
            repeated(|| self.subtree.ensemble.client.ensure_path(parent))?;
        }
        self.need(&[Permissions::CREATE])?;
        if let Some(parent) = self.parents.last_mut() {
            parent.counter = parent.counter.saturating_add(1);
        }
        self.enter(&new, 0);
        if let Some(wider) = self.widen(needs(&new))? {
            new.acl = wider;
        }
        let bytes = new.path.len() + new.bytes().len();
        self.write(new.create(&self.subtree.root), bytes)
    }

    fn overwrite(&mut self, old: Record, new: Record) -> Result<(), Failure> {
        self.pass(&old, new)
    }

    fn keep(&mut self, old: Record, new: Record) -> Result<(), Failure> {
        self.pass(&old, new)
    }

    fn delete(&mut self, old: Record) -> Result<(), Failure> {
        let parent = old.path.rsplit_once('/').map(|(parent, _)| parent);
        if self.parents.last().map(|innermost| innermost.path.as_str()) == parent {
            self.need(&[Permissions::DELETE])?;
        }
        self.write(op::Delete::new(place(self.root(), &old.path)), old.path.len())?;
        self.running.as_mut().map_or(Ok(()), |running| running.writer.send_if_enough())
    }

    fn finish(
        &mut self,
        context: &Context,
        is_whole: bool,
        summary: &mut Summary,
    ) -> Result<(), Failure> {
        let left = if is_whole { self.leave(None) } else { Ok(()) };
        let Some(mut running) = self.running.take() else { return left };
        // What was read before a failure is written too.
        let written = running.writer.finish();
        self.widened.clean_up();
        drop(running);
        let outcome = left.and(written)?;
        summary.counters = outcome.counters.advanced;
        summary.deleted = summary.deleted.saturating_sub(outcome.not_empty);
        if outcome.not_empty > 0 {
            let (root, nodes) = (self.root(), counted(outcome.not_empty, "node"));
            context.note(format_args!("{root}: {nodes} not deleted, for children that are new"))?;
        }
        self.too_far.tell(context)?;
        outcome.counters.tell(context)
    }
}
