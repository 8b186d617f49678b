//! The ACL of a new node whose source states none.
//!
//! It gets its parent's ACL in the target, unless the source states the parent's ACL: then the
//! source knows of ACLs, and means an open node. The root inherits from the nearest node above it,
//! unless the source [has an open root](Side::has_open_root).

use zookeeper_blocking::Acl;

use super::record::{Origin, Record, is_below};
use super::side::Side;
use crate::failure::Failure;

pub(super) struct Inheritance {
    has_open_root: bool,
    /// The ancestors of the current path for which the source states no ACL, the innermost last.
    parents: Vec<Parent>,
}

struct Parent {
    path: String,
    /// In the target. `None` until it is read.
    acl: Option<Vec<Acl>>,
}

impl Inheritance {
    pub(super) fn new(source: &dyn Side) -> Self {
        Self { has_open_root: source.has_open_root(), parents: Vec::new() }
    }

    /// Takes a node that both sides have.
    pub(super) fn update(&mut self, old: &Record, new: &Record) {
        self.leave(&new.path);
        if new.acl_origin != Origin::Stated {
            let acl = old.stated_acl().map(<[Acl]>::to_vec);
            self.parents.push(Parent { path: new.path.clone(), acl });
        }
    }

    /// Gives a new node its ACL. Fails if the parent's ACL cannot be read.
    pub(super) fn create(&mut self, target: &dyn Side, new: &mut Record) -> Result<(), Failure> {
        self.leave(&new.path);
        if new.acl_origin == Origin::Stated {
            return Ok(());
        }
        let parent_path = new.path.rsplit_once('/').map(|(parent, _)| parent);
        if let Some(parent) = self.parents.last_mut().filter(|it| Some(&*it.path) == parent_path) {
            if parent.acl.is_none() {
                parent.acl = target.read_acl(&parent.path)?;
            }
            // An export may have passed on an ACL already.
            if let (Some(acl), true) = (&parent.acl, new.acl == [Acl::open()]) {
                new.acl.clone_from(acl);
            }
        }
        if new.path.is_empty()
            && !self.has_open_root
            && let Some(acl) = target.read_acl_above()?
        {
            new.acl = acl;
        }
        if new.has_children {
            self.parents.push(Parent { path: new.path.clone(), acl: Some(new.acl.clone()) });
        }
        if new.acl != [Acl::open()] {
            new.acl_origin = Origin::Inherited;
        }
        Ok(())
    }

    fn leave(&mut self, next: &str) {
        while self.parents.last().is_some_and(|parent| !is_below(next, &parent.path)) {
            self.parents.pop();
        }
    }
}
