//! Lets a consumer try several items in one round trip, such that it gets at most one of them.
//!
//! The consumer creates a *token*, an ephemeral node among the holds. Right behind that create, it
//! sends one transaction for each item, in the items' order. Each transaction also deletes the
//! token. So the first free item's transaction succeeds, and all later transactions fail. The token
//! usually exists only while the server processes these requests, and its name is no item's name.

use crate::client::Pending;
use crate::client::background::Background;
use crate::client::call::Call;
use crate::client::op::{self, CreateMode, Created, Version};
use crate::client::session::Session;
use crate::client::transaction::Transaction;
use crate::error::Result;
use crate::recipes::common::name_style::NameStyle;
use crate::recipes::common::target::Target;
use crate::recipes::queue::layout::nodes::CLAIM_INFIX;

/// A token. Dropping it deletes its node in the background, unless a transaction has used it.
pub(super) struct ClaimToken {
    session: Session,
    path: String,
    /// The reply is not needed: without the token, each transaction fails.
    _create: Pending<Created>,
    is_used: bool,
}

impl ClaimToken {
    /// Sends the create of a token below `holds`, without waiting for its reply.
    pub(super) fn submit(holds: &Target, session: &Session, call: &Call<'_>) -> Result<Self> {
        let path = holds.below(&NameStyle::Kazoo.unique_name(CLAIM_INFIX));
        let create = op::Create::new(path.clone()).mode(CreateMode::Ephemeral);
        let create = call.submit_auxiliary(session, create.acl(holds.acl.iter().cloned()))?;
        Ok(Self { session: session.clone(), path, _create: create, is_used: false })
    }

    /// Returns the operation that only one transaction can apply.
    pub(super) fn delete_op(&self) -> Transaction<'static> {
        Transaction::new().delete(self.path.clone(), Version::Any)
    }

    /// Records that a transaction has deleted the token.
    pub(super) fn note_used(&mut self) {
        self.is_used = true;
    }
}

impl Drop for ClaimToken {
    fn drop(&mut self) {
        if !self.is_used {
            Background::of(&self.session).delete(self.path.clone());
        }
    }
}
