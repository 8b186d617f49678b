//! Creates a node's missing parents from a task, without blocking. A [`ParentWalk`] chooses the
//! requests.

use crate::client::Client;
use crate::client::op::{self, Created};
use crate::client::rules::parents::{ParentStep, ParentWalk, PathModes};
use crate::client::task::request::{ExistsRequest, TaskRequest};
use crate::client::task::{Polled, Turn};
use crate::error::Result;
use crate::path;
use crate::proto::acl::Acl;

/// The step of a task that creates parents.
pub(crate) struct ParentCreation {
    walk: ParentWalk,
    acl: Vec<Acl>,
    create: TaskRequest<Created>,
    exists: ExistsRequest,
}

impl ParentCreation {
    /// Prepares to create the parents of `path`. `acl` is the ACL of the node at `path` itself.
    pub(crate) fn for_node(session: &Client, path: &str, acl: &[Acl]) -> Self {
        let parent = path::parent(path).unwrap_or("/");
        Self {
            walk: session.new_parent_walk(parent, PathModes { leaf: None, parents: None }),
            acl: acl.to_vec(),
            create: TaskRequest::default(),
            exists: ExistsRequest::default(),
        }
    }

    /// Continues until all parents exist, or one cannot be created.
    pub(crate) fn run(&mut self, session: &Client, turn: &mut Turn<'_>) -> Polled<Result<()>> {
        loop {
            let result = match self.walk.next_step() {
                ParentStep::Create { node, mode, role } => {
                    let acl = session.scope().acl_of_missing_node(role, &self.acl);
                    let create =
                        || op::Create::new(&*node.path).mode(mode).acl(acl.iter().cloned());
                    let reply = self.create.write(turn, &session.handle_for(node), create)?;
                    self.walk.after_create(reply.map(drop))
                }
                ParentStep::Exists(node) => {
                    let found = self.exists.exists(turn, &session.handle_for(node), &node.path)?;
                    found.and_then(|found| self.walk.after_exists(found.exists()))
                }
                ParentStep::Done => return Ok(Ok(())),
            };
            if result.is_err() {
                return Ok(result);
            }
        }
    }
}
