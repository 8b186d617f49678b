//! Copies or mirrors one subtree to another.

use zookeeper_blocking::{Client, Version, op, path};

use super::access::Access;
use super::ensemble::Ensemble;
use super::record::is_below;
use super::{Change, Record, Records, Scope, Writer, compare, place, print, tree};
use crate::context::Context;
use crate::failure::{EXISTS, Failure};
use crate::progress::Progress;

/// What happens to nodes that are there already.
///
/// Those that are equal stay as they are, so a copy that was interrupted continues when it is
/// started again.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Rules {
    pub(crate) scope: Scope,
    pub(crate) different: Different,
    pub(crate) other: Other,
    /// Only print what would be done.
    pub(crate) dry_run: bool,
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
    Delete,
    /// Delete them if the user agrees.
    Confirm,
}

/// Copies `records` to the subtree `root` of `ensemble`.
pub(crate) fn copy(
    context: &Context,
    records: Records<'_>,
    ensemble: &Ensemble,
    root: &str,
    rules: Rules,
) -> Result<(), Failure> {
    let client = &ensemble.client;
    let progress = match rules.dry_run {
        true => Progress::beside_records(context, format!("comparing {root}")),
        false => Progress::new(context, format!("writing {root}")),
    };
    let mut copy = Copy {
        context,
        client,
        root,
        rules,
        writer: Writer::start(client, &progress)?,
        progress: progress.clone(),
        deleted: None,
        access: Access::new(client),
    };
    let existing = tree::read(context, ensemble, root, rules.scope, true);
    // A node that is found missing cannot appear in `existing` later, when it was created here: its
    // parent's children are listed by then.
    let copied = compare(existing, records).try_for_each(|change| {
        let change = change?;
        if let Change::Same(_) = &change {
            progress.add(1);
        }
        if rules.dry_run { copy.print(&change) } else { copy.apply(change) }
    });
    let copied = copied.and_then(|()| copy.leave(None));
    // What was read before a failure is written too.
    let written = copy.writer.finish();
    progress.end();
    copied.and(written)
}

struct Copy<'a> {
    context: &'a Context,
    client: &'a Client,
    root: &'a str,
    rules: Rules,
    writer: Writer,
    progress: Progress,
    /// The last subtree that was deleted.
    deleted: Option<String>,
    access: Access,
}

impl Copy<'_> {
    fn apply(&mut self, change: Change) -> Result<(), Failure> {
        self.leave(Some(change.path()))?;
        match change {
            Change::Same(_) => Ok(()),
            Change::OnlySecond(mut record) => {
                if let ("", Some(parent)) = (record.path.as_str(), path::parent(self.root)) {
                    self.client.ensure_path(parent)?;
                }
                record.acl = self.access.enter(&record)?;
                let bytes = record.bytes().len();
                self.writer.write(record.create(self.root), bytes)
            }
            Change::Differs(old, new) => self.overwrite(&old, new),
            Change::OnlyFirst(record) => self.delete(&record),
        }
    }

    fn overwrite(&mut self, old: &Record, new: Record) -> Result<(), Failure> {
        let path = place(self.root, &new.path);
        let has_same_data = new.bytes() == old.bytes();
        let acl = self.access.enter(&new)?;
        if has_same_data && old.acl == acl {
            // The copy was interrupted below this node.
            return Ok(());
        }
        if self.rules.different == Different::Fail {
            return Err(differs(&path));
        }
        if old.acl != acl {
            // At once, because what follows below the node may need it.
            self.client.set_acl(&path, acl, Version::Any)?;
        }
        if has_same_data {
            return Ok(());
        }
        match new.data {
            Some(data) => {
                let bytes = data.len();
                self.writer.write(op::SetData::new(path, data), bytes)
            }
            None => self.writer.write(op::SetData::null(path), 0),
        }
    }

    /// Sets the ACLs of the nodes below which nothing more is written. `next` is the next path.
    fn leave(&mut self, next: Option<&str>) -> Result<(), Failure> {
        while let Some((path, acl)) = self.access.leave(next) {
            self.writer.set_acl(op::SetAcl::new(place(self.root, &path), acl))?;
        }
        Ok(())
    }

    fn delete(&mut self, record: &Record) -> Result<(), Failure> {
        let path = place(self.root, &record.path);
        if self.rules.other == Other::Keep
            || self.deleted.as_ref().is_some_and(|deleted| is_below(&path, deleted))
        {
            return Ok(());
        }
        if self.rules.other == Other::Confirm {
            let question = format!("delete {path} and all others that are not in the source");
            self.progress.pause(|| self.context.confirm(&question))?;
            self.rules.other = Other::Delete;
        }
        self.client.delete_recursive(&path)?;
        self.deleted = Some(path);
        Ok(())
    }

    fn print(&self, change: &Change) -> Result<(), Failure> {
        match change {
            Change::OnlyFirst(_) if self.rules.other == Other::Keep => Ok(()),
            // The copy would end there.
            Change::Differs(old, _) if self.rules.different == Different::Fail => {
                print(self.context, self.root, change, false)?;
                self.context.report(&differs(&place(self.root, &old.path)))
            }
            change => print(self.context, self.root, change, false),
        }
    }
}

fn differs(path: &str) -> Failure {
    let why = format!("{path}: the node exists, but differs (-f overwrites it)");
    Failure::Refused { code: EXISTS, why }
}
