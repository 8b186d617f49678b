//! A subtree of an ensemble as the target of a copy.

use zookeeper_blocking::{Version, op, path};

use super::access::Access;
use super::ensemble::Subtree;
use super::writer::Writer;
use super::{Entries, Record, Scope, Summary, Target, place, tree};
use crate::context::Context;
use crate::failure::Failure;

pub(super) struct TreeTarget {
    subtree: Subtree,
    access: Access,
    writer: Writer,
}

impl TreeTarget {
    pub(super) fn new(subtree: Subtree) -> Self {
        let client = &subtree.ensemble.client;
        Self { access: Access::new(client), writer: Writer::new(client), subtree }
    }

    /// Sets the ACLs of the nodes below which nothing more is written. `next` is the next path.
    fn leave(&mut self, next: Option<&str>) -> Result<(), Failure> {
        while let Some((path, acl)) = self.access.leave(next) {
            self.writer.set_acl(op::SetAcl::new(place(self.root(), &path), acl))?;
        }
        Ok(())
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
        Ok(old.bytes() == new.bytes() && old.acl == self.access.widened(new)?)
    }

    fn start(&mut self, _: &Context, _: u64) -> Result<(), Failure> {
        self.writer.start()
    }

    fn create(&mut self, mut new: Record) -> Result<(), Failure> {
        self.leave(Some(&new.path))?;
        if let ("", Some(parent)) = (new.path.as_str(), path::parent(self.root())) {
            self.subtree.ensemble.client.ensure_path(parent)?;
        }
        new.acl = self.access.enter(&new)?;
        let bytes = new.bytes().len();
        self.writer.write(new.create(&self.subtree.root), bytes)
    }

    fn overwrite(&mut self, old: Record, new: Record) -> Result<(), Failure> {
        self.leave(Some(&new.path))?;
        let path = place(self.root(), &new.path);
        let acl = self.access.enter(&new)?;
        if old.acl != acl {
            self.subtree.ensemble.client.set_acl(&path, acl, Version::Any)?;
        }
        let bytes = new.bytes().len();
        match new.data {
            _ if old.bytes() == new.bytes() => Ok(()),
            Some(data) => self.writer.write(op::SetData::new(path, data), bytes),
            None => self.writer.write(op::SetData::null(path), 0),
        }
    }

    fn delete(&mut self, old: Record) -> Result<(), Failure> {
        self.writer.write(op::Delete::new(place(self.root(), &old.path)), 0)
    }

    fn finish(&mut self, _: &Context, _: bool, _: &mut Summary) -> Result<(), Failure> {
        self.leave(None)?;
        self.writer.finish()
    }
}
