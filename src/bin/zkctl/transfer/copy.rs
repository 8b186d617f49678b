//! Copies or mirrors a source to a target: what is written, what is refused, and what is asked.

use clap::Args;

use super::record::{is_below, order};
use super::selection::{told, without_ephemeral};
use super::{Change, Record, Selection, Source, Summary, Target, compare, place, print};
use crate::context::Context;
use crate::failure::{EXISTS, Failure};
use crate::output::counted;
use crate::progress::Progress;

/// What happens to nodes that are there already.
///
/// Those that are equal stay as they are, so a copy that was interrupted continues when it is
/// started again.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Rules {
    pub(crate) different: Different,
    pub(crate) other: Other,
    pub(crate) args: CopyArgs,
}

#[derive(Args, Clone, Copy, Debug)]
pub(crate) struct CopyArgs {
    /// Only print what would be done
    #[arg(short = 'n', long)]
    pub(super) dry_run: bool,

    /// Advance the sequence counters by at most this many steps in all. A step creates and deletes
    /// a child. Counters that need more are named, and stay as they are
    #[arg(long, value_name = "STEPS", default_value_t = 1_000_000)]
    counter_steps: u64,
}

/// Nodes that differ.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Different {
    Fail,
    Overwrite,
}

/// Nodes that are only at the target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Other {
    Keep,
    Delete {
        /// The user must agree before anything is overwritten or deleted.
        ask: bool,
        /// Also by a source that is known to lack nodes.
        if_incomplete: bool,
    },
}

/// Copies the selected nodes of `source` to `target`, and says what was done.
pub(crate) fn copy(
    context: &Context,
    source: &dyn Source,
    target: &mut dyn Target,
    selection: Selection,
    rules: Rules,
) -> Result<(), Failure> {
    let root = target.root().to_owned();
    let selection = &selection.with_source(source).with_side(&root, target.has_acls());
    let mut copy = Copy { context, source, target, selection, root: &root, rules };
    let most = copy.agree()?;
    let summary = match rules.args.dry_run {
        true => copy.run(Pass::Print)?,
        false => copy.write(most)?,
    };
    if selection.has_left_children() {
        context.note(format_args!("{root}: without the children (-r copies them too)"))?;
    }
    if selection.scope.recursive {
        source.note_losses(context)?;
    }
    context.note(format_args!("{root}: {}", summary.line(rules.args.dry_run)))
}

struct Copy<'a> {
    context: &'a Context,
    source: &'a dyn Source,
    target: &'a mut dyn Target,
    selection: &'a Selection,
    root: &'a str,
    rules: Rules,
}

/// What is done with the changes.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Pass {
    Count,
    Print,
    Write(Most),
}

/// How many nodes may be overwritten and deleted.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Most {
    changed: usize,
    deleted: usize,
}

impl Copy<'_> {
    /// Compares without writing, and refuses or asks if something would be lost.
    fn agree(&mut self) -> Result<Most, Failure> {
        let all = Most { changed: usize::MAX, deleted: usize::MAX };
        let Other::Delete { ask, if_incomplete } = self.rules.other else { return Ok(all) };
        let (ask, may_delete) =
            (ask && !self.rules.args.dry_run, if_incomplete || self.source.is_complete());
        if may_delete && !ask {
            return Ok(all);
        }
        let is_empty = self.target.read(self.context, self.selection.scope)?.next().is_none();
        let Summary { changed, deleted, .. } =
            if is_empty { Summary::default() } else { self.run(Pass::Count)? };
        let [overwrite, delete] = [changed, deleted].map(|count| counted(count, "node"));
        if deleted > 0 && !may_delete {
            return Err(Failure::usage(format!(
                "this would delete {delete} of {} by an incomplete source; --allow-incomplete does it, and `cp -rf` copies without deleting",
                self.root
            )));
        }
        let what = format!("overwrite {overwrite} and delete {delete} of {}", self.root);
        match (ask, changed, deleted) {
            (false, ..) => {}
            // Scripts have never needed --yes for that.
            (true, _, 0) if !self.context.can_ask() => {}
            (true, 0, 0) => return Ok(Most { changed, deleted }),
            _ => self.context.confirm(&what)?,
        }
        // The data of a source in use goes on changing.
        Ok(Most { deleted, ..all })
    }

    fn write(&mut self, most: Most) -> Result<Summary, Failure> {
        self.target.describe_source(self.source, self.selection);
        self.target.start(self.context, self.rules.args.counter_steps)?;
        let mut copied = self.run(Pass::Write(most));
        let (is_whole, mut unused) = (copied.is_ok(), Summary::default());
        let summary = copied.as_mut().unwrap_or(&mut unused);
        let finished = self.target.finish(self.context, is_whole, summary);
        copied.and_then(|summary| finished.map(|()| summary))
    }

    fn run(&mut self, pass: Pass) -> Result<Summary, Failure> {
        let Self { context, selection, root, .. } = *self;
        let progress = match pass {
            Pass::Count => Progress::new(context, format!("comparing {root}")),
            Pass::Print => Progress::beside_records(context, format!("comparing {root}")),
            Pass::Write(_) => Progress::new(context, format!("writing {root}")),
        };
        let existing = selection.apply(self.target.read(context, selection.scope)?);
        let (existing, new) = match pass {
            // The pass that follows tells the user what is left out.
            Pass::Count => {
                let new = selection.apply(self.source.read(context, selection.scope)?);
                (existing, without_ephemeral(new))
            }
            _ => (told(context, root, existing), selection.read(context, self.source)?),
        };
        let mut run = Run {
            copy: self,
            pass,
            summary: Summary::default(),
            doomed: Vec::new(),
            listed: Vec::new(),
            unsaid: 0,
        };
        let ended = compare(existing, new).try_for_each(|change| {
            progress.add(1);
            run.take(change?)
        });
        progress.end();
        ended.and_then(|()| run.end())
    }
}

/// One pass over the changes.
struct Run<'c, 'a> {
    copy: &'c mut Copy<'a>,
    pass: Pass,
    summary: Summary,
    /// The nodes above the current one that are deleted once their children are.
    doomed: Vec<Record>,
    /// What a dry run would delete below them. It is printed with the parents first.
    listed: Vec<String>,
    /// How many nodes keep data or an ACL of which the source says nothing.
    unsaid: usize,
}

impl Run<'_, '_> {
    fn take(&mut self, change: Change) -> Result<(), Failure> {
        self.delete_before(Some(change.path()))?;
        if let Pass::Write(_) = self.pass {
            self.copy.target.reach(change.path())?;
        }
        match change {
            Change::OnlySecond(new) => {
                self.summary.created += 1;
                self.perform(Change::OnlySecond(new))
            }
            Change::Both(old, new) => self.update(old, new),
            Change::OnlyFirst(_) if self.copy.rules.other == Other::Keep => Ok(()),
            Change::OnlyFirst(old) => {
                self.doomed.push(Record { data: None, ..old });
                Ok(())
            }
            Change::LeftOut(_) => {
                // What stays needs its parents.
                self.doomed.clear();
                Ok(())
            }
            Change::Occupied(_) if self.pass == Pass::Count => Ok(()),
            Change::Occupied(path) => {
                self.copy.context.report(&self.exists(&path, "an ephemeral node is in the way"))
            }
        }
    }

    fn update(&mut self, old: Record, mut new: Record) -> Result<(), Failure> {
        let has_unsaid =
            (!new.has_data && !old.bytes().is_empty()) || (!new.has_acl && old.acl != new.acl);
        self.unsaid += usize::from(has_unsaid);
        new.fill_from(&old);
        if old.is_like(&new) {
            return self.perform(Change::Both(old, new));
        }
        self.summary.changed += 1;
        if self.copy.rules.different == Different::Overwrite
            || self.copy.target.is_unfinished(&old, &new)?
        {
            return self.perform(Change::Both(old, new));
        }
        let failure = self.exists(&new.path, "the node exists, but differs (-f overwrites it)");
        if self.pass != Pass::Print {
            return Err(failure);
        }
        // The copy would end there.
        self.perform(Change::Both(old, new))?;
        self.copy.context.report(&failure)
    }

    /// Deletes the nodes that `next` is not below.
    fn delete_before(&mut self, next: Option<&str>) -> Result<(), Failure> {
        let above = |old: &&Record| next.is_some_and(|next| is_below(next, &old.path));
        let above = self.doomed.iter().rposition(|old| above(&old)).map_or(0, |last| last + 1);
        for old in self.doomed.split_off(above).into_iter().rev() {
            self.summary.deleted += 1;
            match self.pass {
                Pass::Print => self.listed.push(old.path),
                _ => self.perform(Change::OnlyFirst(old))?,
            }
        }
        if self.doomed.is_empty() {
            self.listed.sort_by(|one, other| order(one, other));
            for path in std::mem::take(&mut self.listed) {
                self.perform(Change::OnlyFirst(Record::new(path)))?;
            }
        }
        Ok(())
    }

    fn perform(&mut self, change: Change) -> Result<(), Failure> {
        let Copy { context, root, ref mut target, .. } = *self.copy;
        let most = match self.pass {
            Pass::Count => return Ok(()),
            Pass::Print => return print(context, root, &change, false),
            Pass::Write(most) => most,
        };
        if self.summary.changed > most.changed || self.summary.deleted > most.deleted {
            let path = place(root, change.path());
            return Err(Failure::usage(format!(
                "{path}: the subtrees have changed since they were compared, and more would be lost; run the command again"
            )));
        }
        match change {
            Change::OnlySecond(new) => target.create(new),
            Change::Both(old, new) if old.is_like(&new) => target.keep(old, new),
            Change::Both(old, new) => target.overwrite(old, new),
            Change::OnlyFirst(old) => target.delete(old),
            Change::LeftOut(_) | Change::Occupied(_) => Ok(()),
        }
    }

    fn end(mut self) -> Result<Summary, Failure> {
        self.delete_before(None)?;
        if self.unsaid > 0 && self.pass != Pass::Count {
            let (root, nodes) = (self.copy.root, counted(self.unsaid, "node"));
            let note = "data or an ACL that the source does not give is left as it is";
            self.copy.context.note(format_args!("{root}: {note}, in {nodes}"))?;
        }
        Ok(self.summary)
    }

    fn exists(&self, path: &str, why: &str) -> Failure {
        Failure::Refused { code: EXISTS, why: format!("{}: {why}", place(self.copy.root, path)) }
    }
}
