//! Replaces the parent of a lock's contenders when its sequence numbers are exhausted.
//!
//! Below an exhausted parent, every new child gets the same number. Only a new parent counts from 0
//! again. A contender can replace the parent once it is the only contender left.

use std::time::Duration;

use crate::client::call::Call;
use crate::client::op::{self, Version};
use crate::client::rules::retry::Repeat;
use crate::client::session::Session;
use crate::client::transaction::Transaction;
use crate::error::{Error, RecipeError, Result};
use crate::logging::client_log;
use crate::proto::child_names::ChildNames;
use crate::proto::code::Code;
use crate::recipes::common::node_copy::NodeCopy;
use crate::recipes::common::protected_node::wait_for_other_node;
use crate::recipes::common::target::Target;
use crate::recipes::lock::guard::Hold;
use crate::recipes::lock::who_holds::{self, RenewalObstacle};

/// A parent whose sequence numbers are exhausted.
pub(super) struct ExhaustedParent<'a> {
    pub(super) target: &'a Target,
    /// The name of a persistent child in which the recipe stores data. It is copied to the new
    /// parent.
    pub(super) record_child: Option<&'static str>,
}

/// The outcome of one attempt to replace the parent.
enum RenewalOutcome {
    /// The caller should queue again with a new node.
    QueueAgain,
    /// Other contenders with exhausted numbers are in the way, and may leave soon.
    Contended,
    /// This client cannot replace the parent.
    Impossible,
}

impl ExhaustedParent<'_> {
    /// Removes the node of `hold`, whose number is exhausted, and replaces the parent if possible.
    /// Returns when the caller should queue again with a new node.
    pub(super) fn renew(
        &self,
        hold: &mut Hold,
        mut children: ChildNames,
        call: &Call<'_>,
    ) -> Result<()> {
        let session = hold.session().clone();
        let mut previous_children = ChildNames::default();
        let mut unchanged_polls = 0;
        while unchanged_polls < MAX_UNCHANGED_POLLS {
            children.sort();
            match self.try_renew(hold, &children, call)? {
                RenewalOutcome::QueueAgain => return Ok(()),
                RenewalOutcome::Impossible => break,
                RenewalOutcome::Contended => {}
            }
            // As long as the list changes, the other contenders are leaving.
            unchanged_polls = if children == previous_children { unchanged_polls + 1 } else { 1 };
            previous_children = children;
            call.pause(MAX_POLL_INTERVAL.mul_f64(fastrand::f64()))?;
            children = match call.read(&session, op::GetChildren::new(&*self.target.path)) {
                Err(error) if error.is_no_node() => return Ok(()),
                children => children?,
            };
        }
        hold.delete_node(call)?;
        Err(call.error(RecipeError::SequenceExhausted))
    }

    /// Makes one attempt to replace the parent. `children` must be sorted.
    fn try_renew(
        &self,
        hold: &mut Hold,
        children: &ChildNames,
        call: &Call<'_>,
    ) -> Result<RenewalOutcome> {
        let own = hold.own_node().name().to_owned();
        let names: Vec<_> =
            children.iter().filter(|name| Some(*name) != self.record_child).collect();
        let obstacle = who_holds::renewal_obstacle(names.iter().copied());
        // If several clients find the parent exhausted, only the client whose node name sorts first
        // keeps its node.
        let stays = obstacle == RenewalObstacle::None && names.first() == Some(&own.as_str());
        if children.contains(&own) && !stays {
            hold.delete_node(call)?;
        }
        match obstacle {
            RenewalObstacle::ForeignChild => Ok(RenewalOutcome::Impossible),
            RenewalObstacle::ValidContender(last) => {
                call.check_may_wait()?;
                wait_for_other_node(hold.session(), &self.target.path, last, call)?;
                Ok(RenewalOutcome::QueueAgain)
            }
            RenewalObstacle::None if names.is_empty() => Ok(RenewalOutcome::QueueAgain),
            RenewalObstacle::None if names != [own.as_str()] => Ok(RenewalOutcome::Contended),
            RenewalObstacle::None => {
                let record = self.record_child.filter(|name| children.contains(name));
                match self.replace(hold, record, call) {
                    // Another client has changed the nodes meanwhile, or an earlier attempt was
                    // applied and lost its reply.
                    Err(error) if is_conflict(&error) => Ok(RenewalOutcome::Contended),
                    Err(error) if error.is_no_auth() => Ok(RenewalOutcome::Impossible),
                    outcome => outcome,
                }
            }
        }
    }

    /// Replaces the parent and its child `record` with copies. The same transaction deletes the
    /// node of `hold`. While that node exists, no other client can replace the parent, so the
    /// copies cannot come from an older parent.
    fn replace(
        &self,
        hold: &mut Hold,
        record: Option<&str>,
        call: &Call<'_>,
    ) -> Result<RenewalOutcome> {
        let session = hold.session();
        let path = &*self.target.path;
        let mut record_copy = None;
        if let Some(name) = record {
            record_copy = read_copy(session, self.target.below(name), call)?;
            if record_copy.is_none() {
                return Ok(RenewalOutcome::Impossible);
            }
        }
        let Some(parent_copy) = read_copy(session, path.to_owned(), call)? else {
            return Ok(RenewalOutcome::Impossible);
        };
        let delete_own = Transaction::new().delete(hold.path().to_owned(), Version::Any);
        let transaction = delete_own.and(parent_copy.replace(record_copy));
        call.auxiliary().write(session, transaction, Repeat::Idempotent)?;
        client_log!(
            Warn,
            session.label(),
            "{path}: the sequence numbers were exhausted, and start again"
        );
        hold.skip_delete_on_drop();
        Ok(RenewalOutcome::QueueAgain)
    }
}

/// Reads a node's data and ACL. Returns `None` if this client may not read the whole ACL.
fn read_copy(session: &Session, path: String, call: &Call<'_>) -> Result<Option<NodeCopy>> {
    let node = call.read(session, op::GetData::new(path.as_str()))?;
    let (acl, _) = call.read(session, op::GetAcl::new(path.as_str()))?;
    Ok(NodeCopy::new(path, node, acl))
}

fn is_conflict(error: &Error) -> bool {
    matches!(error.code(), Some(Code::NotEmpty | Code::NoNode | Code::BadVersion))
}

/// How many times a contender lists unchanged children before it fails. That takes about 2 s.
/// Contenders of this crate delete their exhausted nodes at once, unless their machine is busy.
/// Other libraries' contenders keep their nodes, so the wait needs a limit.
const MAX_UNCHANGED_POLLS: usize = 200;

/// The longest time between two listings. The average is half as long.
const MAX_POLL_INTERVAL: Duration = Duration::from_millis(20);
