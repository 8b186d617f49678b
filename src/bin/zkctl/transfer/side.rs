//! What a kind of location must provide to be read, and to be written.

use std::sync::Arc;

use zookeeper_blocking::Acl;

use super::exclude::Exclude;
use super::nodes_in_doubt::NodesInDoubt;
use super::pruning::{PathTest, Pruning};
use super::record::{Entry, Record};
use super::step::{Fields, Goal, Step, Update};
use super::summary::Summary;
use crate::context::Context;
use crate::failure::Failure;

/// The entries of a subtree in the [order](super::record::order) of a walk, each after its parent.
/// An error ends the transfer; a single node that cannot be read is [`Entry::Unreadable`].
pub(crate) type Entries<'a> = Box<dyn Iterator<Item = Result<Entry, Failure>> + 'a>;

/// What is needed of a subtree. A side may return more.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Scope {
    /// Not only the root.
    pub(crate) recursive: bool,
    /// The ACLs too, which cost a request for each node.
    pub(crate) acl: bool,
}

/// Why a side is opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// As the source of `cp` or `import`. ACLs that are not copied need no check.
    Copy { checks_acls: bool },
    /// As the source of `mirror`: a directory without a file for its data has empty data.
    Mirror { checks_acls: bool },
    /// For `--exact`: an omitted field has its default value, and any ACL is accepted. But a file
    /// without any ACL says nothing about ACLs.
    Exact,
    /// For `diff`: as `Exact`, without that exception.
    Compare,
    /// As a target. The root may be missing.
    Target,
}

impl Purpose {
    pub(super) fn is_exact(self) -> bool {
        matches!(self, Self::Exact | Self::Compare)
    }

    pub(super) fn checks_acls(self) -> bool {
        matches!(self, Self::Copy { checks_acls: true } | Self::Mirror { checks_acls: true })
    }
}

/// Whether the absence of a node from a source is a reason to delete it at the target.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Completeness {
    Complete,
    /// An empty directory is more likely a new repository, or a volume that is not mounted.
    CompleteUnlessEmpty,
    /// Lines were taken out of an export. The side has reported that, when it was opened.
    Filtered,
    /// An export lacks its end. The side has reported that too.
    CutOff,
    /// A copy to the side has not finished, as this file shows.
    Marked(String),
}

impl Completeness {
    pub(super) fn note_mark(&self, context: &Context) -> Result<(), Failure> {
        let Self::Marked(file) = self else { return Ok(()) };
        context.note(format_args!(
            "{file}: the directory is incomplete: a copy to it has not finished, or was not of one moment"
        ))
    }
}

/// The patterns that a side stores outside of its records: at its root or above it.
pub(crate) struct OuterExcludes {
    /// For messages.
    pub(crate) file: String,
    /// The path from the node of the patterns to the root of the subtree.
    pub(crate) path_to_root: String,
    pub(crate) excludes: Vec<Exclude>,
}

/// A subtree that is read: a source, or the present state of a target.
pub(crate) trait Side {
    /// The path of the root, as the user sees it in messages.
    fn root(&self) -> &str;

    /// Returns the entries, from the start each time. Nodes that a writer creates meanwhile must
    /// not appear. A missing root is an error, except in a target.
    fn read<'a>(
        &self,
        context: &'a Context,
        scope: Scope,
        pruning: &Pruning,
    ) -> Result<Entries<'a>, Failure>;

    /// Lets later reads show every write that is complete now. Returns false if the side is on a
    /// server that is cut off from its ensemble.
    fn catch_up(&self) -> Result<bool, Failure> {
        Ok(true)
    }

    /// Makes all later reads show the nodes as they were at one moment.
    fn take_snapshot(&self, _: &Context, _: Scope, _: &Pruning) -> Result<(), Failure> {
        Ok(())
    }

    /// Returns the nodes that show another moment than the others. Comes after a read.
    fn nodes_in_doubt(&self) -> NodesInDoubt {
        NodesInDoubt::default()
    }

    /// Returns a test for the paths at which this side may have something.
    fn may_have(&self) -> PathTest {
        Arc::new(|_| true)
    }

    /// Returns the ACL of an existing node, for a new child of it.
    fn read_acl(&self, _path: &str) -> Result<Option<Vec<Acl>>, Failure> {
        Ok(None)
    }

    /// Returns the ACL of the nearest node above a missing root.
    fn read_acl_above(&self) -> Result<Option<Vec<Acl>>, Failure> {
        Ok(None)
    }

    /// Whether a root without a stated ACL is meant to be open, so that its copy inherits nothing.
    fn has_open_root(&self) -> bool {
        false
    }

    /// Whether this side is read with credentials, so that it may show protected nodes.
    fn has_login(&self) -> bool {
        false
    }

    /// Without ACLs on one side, none are read on the other.
    fn has_acls(&self) -> bool {
        true
    }

    /// Whether people edit this side, so that an excluded node may differ on purpose.
    fn is_checkout(&self) -> bool {
        false
    }

    /// In a local directory, a new node inherits its parent's ACL, and a copy of open nodes states
    /// none for existing nodes.
    fn is_directory(&self) -> bool {
        false
    }

    /// Whether any node, selected or not, may be unreadable because of a mistake in its ACL.
    fn has_invalid_acl(&self) -> bool {
        false
    }

    fn completeness(&self) -> Completeness {
        Completeness::Complete
    }

    fn outer_excludes(&self) -> Result<Vec<OuterExcludes>, Failure> {
        Ok(Vec::new())
    }

    /// Whether this side turns the `auth` entries of `written` into the entries of `stored`.
    fn expands_acl(&self, _written: &[Acl], _stored: &[Acl]) -> Result<bool, Failure> {
        Ok(false)
    }

    /// Fails if this side is a target that cannot hold the node.
    fn check_create(&self, _new: &Record) -> Result<(), Failure> {
        Ok(())
    }

    /// Fails if this side is a target that cannot hold the new fields of an existing node.
    fn check_update(&self, _new: &Record, _changed: Fields) -> Result<(), Failure> {
        Ok(())
    }

    /// Fails if this side is a target that must keep the node.
    fn check_delete(&self, _path: &str) -> Result<(), Failure> {
        Ok(())
    }

    /// Reports what belongs to the subtree, but is in none of its records.
    fn note_losses(&self, _: &Context) -> Result<(), Failure> {
        Ok(())
    }
}

/// A side without nodes. The plan of a copy to it creates all selected nodes of the source.
pub(crate) struct EmptySide;

impl Side for EmptySide {
    fn root(&self) -> &str {
        ""
    }

    fn read<'a>(&self, _: &'a Context, _: Scope, _: &Pruning) -> Result<Entries<'a>, Failure> {
        Ok(Box::new(std::iter::empty()))
    }
}

/// A subtree that can be written.
pub(crate) trait Target {
    fn side(&self) -> &dyn Side;

    /// Comes before the first read of a copy that will write. A directory waits here until no other
    /// copy writes to it, and keeps others out.
    fn prepare(&self) -> Result<(), Failure> {
        Ok(())
    }

    /// Whether another process has filled a missing target before this copy could lock it. Nothing
    /// was written then, and the lock is held now.
    fn was_created_meanwhile(&self) -> bool {
        false
    }

    /// Whether a node differs only because a copy was killed. Then no `--force` is needed.
    fn is_unfinished(&self, update: &Update) -> Result<bool, Failure>;

    /// Returns the name of the file by which this copy will state that the existing `root` is open,
    /// if the target lacks that file.
    fn new_acl_file(&self, _root: &Record, _: WriteOptions<'_>) -> Result<Option<String>, Failure> {
        Ok(None)
    }

    /// Whether a counter can only be advanced step by step.
    fn needs_counter_increments(&self) -> bool {
        false
    }

    /// Prepares the first write.
    fn writer(
        &self,
        context: &Context,
        options: WriteOptions<'_>,
    ) -> Result<Box<dyn Writer + '_>, Failure>;
}

/// What a writer needs to know beside the steps.
#[derive(Clone, Copy)]
pub(crate) struct WriteOptions<'a> {
    pub(crate) source_root: &'a str,
    pub(crate) goal: Goal,
    pub(crate) is_quiet: bool,
    /// How many increments may be spent on the sequence counters.
    pub(crate) counter_increments: u64,
    /// Whether the source [has an open root](Side::has_open_root), and ACLs are copied.
    pub(crate) has_open_root: bool,
    /// Whether nodes are deleted only at the end, and only for [`Ending::Complete`].
    pub(crate) defers_deletions: bool,
}

/// Applies the steps of a plan, while the plan still reads the target.
pub(crate) trait Writer {
    /// Changes only the node of this step. For the root, also creates what is missing above it.
    fn apply(&mut self, step: Step) -> Result<(), Failure>;

    /// Waits until everything is written, and removes all temporary state. It may correct the
    /// summary.
    fn finish(
        self: Box<Self>,
        context: &Context,
        ending: Ending,
        summary: &mut Summary,
    ) -> Result<(), Failure>;
}

/// How a plan has ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Ending {
    /// After all steps for a complete source that shows one moment.
    Complete,
    /// After all steps for a complete source that is not one moment.
    InDoubt(NodesInDoubt),
    /// After all steps, but the source lacks nodes.
    Partial,
    /// After the step of a copy without `--recursive`.
    RootOnly,
    Failed,
}
