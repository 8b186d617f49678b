//! The two sides of a transfer: where nodes come from, and where they go.

use super::selection::Exclude;
use super::{Entry, Record, Selection, Summary};
use crate::context::Context;
use crate::failure::Failure;

/// The entries of a subtree in the [order](super::record::order) of a walk, each after its parent.
/// An error ends the transfer; a single node that cannot be read is [`Entry::LeftOut`].
pub(crate) type Entries<'a> = Box<dyn Iterator<Item = Result<Entry, Failure>> + 'a>;

/// What is needed of a subtree. A side may return more.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Scope {
    /// Not only the root.
    pub(crate) recursive: bool,
    /// The ACLs too, which cost a request for each node.
    pub(crate) acl: bool,
}

/// A subtree that is read.
pub(crate) trait Source {
    /// The path of the root, as the user sees it in messages.
    fn root(&self) -> &str;

    /// Returns the entries, from the start each time. It is an error if there is no root.
    fn read<'a>(&self, context: &'a Context, scope: Scope) -> Result<Entries<'a>, Failure>;

    /// Without ACLs, none are compared or changed.
    fn has_acls(&self) -> bool {
        true
    }

    /// False if nodes are known to be missing. Then their absence is no reason to delete.
    fn is_complete(&self) -> bool {
        true
    }

    /// What was left out when the source was made.
    fn excludes(&self) -> &[Exclude] {
        &[]
    }

    /// Reports what belongs to the subtree, but is in none of its records.
    fn note_losses(&self, _: &Context) -> Result<(), Failure> {
        Ok(())
    }
}

/// A subtree that is written.
///
/// Between `start` and `finish`, it gets the nodes in the order of a walk, while the entries of its
/// `read` are still consumed. Only deletions come in another order: children before their parent.
/// A dry run calls neither `start` nor anything after it.
pub(crate) trait Target {
    /// The path of the root, as the user sees it in messages.
    fn root(&self) -> &str;

    /// Returns what is there, from the start each time: nothing if there is no root. Nodes that
    /// are created meanwhile must not appear.
    fn read<'a>(&self, context: &'a Context, scope: Scope) -> Result<Entries<'a>, Failure>;

    /// Without ACLs, none are read, compared or changed.
    fn has_acls(&self) -> bool {
        true
    }

    /// Whether two nodes differ only because a copy was killed. Then no `--force` is needed.
    fn is_unfinished(&mut self, _old: &Record, _new: &Record) -> Result<bool, Failure> {
        Ok(false)
    }

    /// Comes before `start`, for a target that records what it lacks.
    fn describe_source(&mut self, _: &dyn Source, _: &Selection) {}

    /// Prepares the first write. At most `counter_steps` may be spent on the counters.
    fn start(&mut self, _: &Context, _counter_steps: u64) -> Result<(), Failure> {
        Ok(())
    }

    /// Comes first for each path of either side: nothing more is written before it.
    fn reach(&mut self, _path: &str) -> Result<(), Failure> {
        Ok(())
    }

    /// Creates a node. For the root, also what is missing above it.
    fn create(&mut self, new: Record) -> Result<(), Failure>;

    /// Changes the data or the ACL of a node.
    fn overwrite(&mut self, old: Record, new: Record) -> Result<(), Failure>;

    /// Passes a node whose data and ACL are right already.
    fn keep(&mut self, _old: Record, _new: Record) -> Result<(), Failure> {
        Ok(())
    }

    /// Deletes a node whose children are all deleted. Never one with anything left out below it.
    fn delete(&mut self, old: Record) -> Result<(), Failure>;

    /// Waits until everything is written, and removes all temporary state. It is also called after
    /// a failure, with `is_whole` false. It may correct the summary.
    fn finish(&mut self, _: &Context, _is_whole: bool, _: &mut Summary) -> Result<(), Failure> {
        Ok(())
    }
}
