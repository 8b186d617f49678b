//! The node that tells two holds of an item apart, if they do not write the item.
//!
//! All holds of an item have the same name, and a transaction can check only names and versions. So
//! a hold that leaves the item's version unchanged also creates a *marker*: an ephemeral node among
//! the holds, with a unique name. Each transaction of the hold needs that node. If somebody deletes
//! only the hold, the next holder deletes the marker before its caller gets the item.

use crate::client::background::Background;
use crate::client::op::{self, CreateMode, Version};
use crate::client::session::Session;
use crate::client::transaction::Transaction;
use crate::error::Error;
use crate::path;
use crate::proto::code::Code;
use crate::recipes::common::name_style::NameStyle;
use crate::recipes::common::target::Target;
use crate::recipes::queue::layout::nodes::MARKER_INFIX;

/// A marker. Dropping it deletes its node in the background, unless that is known to be absent.
#[derive(Debug)]
pub(crate) struct HoldMarker {
    session: Session,
    pub(crate) path: String,
    may_exist: bool,
}

impl HoldMarker {
    /// Chooses the name for a hold of the item `item_name`. Sends nothing.
    pub(crate) fn new(holds: &Target, item_name: &str, session: &Session) -> Self {
        let name = format!("{}{item_name}", NameStyle::Kazoo.unique_name(MARKER_INFIX));
        Self { session: session.clone(), path: holds.below(&name), may_exist: true }
    }

    pub(crate) fn create_op(&self, holds: &Target) -> op::Create<'static> {
        let create = op::Create::new(self.path.clone()).mode(CreateMode::Ephemeral);
        create.acl(holds.acl.iter().cloned())
    }

    pub(crate) fn delete_op(&self) -> Transaction<'static> {
        Transaction::new().delete(self.path.clone(), Version::Any)
    }

    /// Whether `name` is the marker of another hold of the same item.
    pub(crate) fn replaces(&self, name: &str) -> bool {
        let own = path::name(&self.path);
        name != own && item_of(name) == item_of(own)
    }

    /// Records that the node was never created, or that a transaction has deleted it.
    pub(crate) fn note_absent(&mut self) {
        self.may_exist = false;
    }

    /// Whether a transaction was refused because a marker is gone.
    pub(crate) fn is_missing(error: &Error) -> bool {
        matches!(error, Error::Transaction { code: Code::NoNode, at, .. }
            if item_of(path::name(&at.path)).is_some())
    }
}

impl Drop for HoldMarker {
    fn drop(&mut self) {
        if self.may_exist {
            Background::of(&self.session).delete(self.path.clone());
        }
    }
}

/// Returns the name of the item, if `name` is a marker's name.
fn item_of(name: &str) -> Option<&str> {
    name.get(UNIQUE_LEN..)?.strip_prefix(MARKER_INFIX)
}

/// A marker's name consists of this many hex digits, [`MARKER_INFIX`], and the item's name.
const UNIQUE_LEN: usize = 32;
