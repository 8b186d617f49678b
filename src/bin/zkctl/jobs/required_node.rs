//! The node that must exist while a job runs.

use std::thread;
use std::time::Duration;

use crossbeam_channel::{Receiver, Sender, bounded};
use zookeeper_blocking::recipes::lock::Hold;
use zookeeper_blocking::recipes::queue::HeldItem;
use zookeeper_blocking::{Session, op, path};

use crate::connection::existence::exists;
use crate::failure::Failure;

/// A node that belongs to a session, and that must exist while a command runs.
pub(crate) struct RequiredNode<'a> {
    /// The path of the lock, election, barrier or queue.
    path: &'a str,
    node: &'a str,
    /// The node that says who works on a queue's item. It must exist too.
    worker_node: Option<String>,
    token: i64,
    pub(super) session: Session,
}

impl<'a> From<&'a Hold> for RequiredNode<'a> {
    fn from(hold: &'a Hold) -> Self {
        let node = hold.path();
        let path = path::parent(node).unwrap_or("/");
        Self { path, node, worker_node: None, token: hold.fence(), session: hold.session().clone() }
    }
}

impl<'a> RequiredNode<'a> {
    /// Returns the required node of an item of the queue at `path`, whose workers' nodes are below
    /// `lock_path`.
    pub(crate) fn item(path: &'a str, lock_path: &str, item: &'a HeldItem) -> Self {
        let node = item.path();
        let worker_node = Some(path::join(lock_path, path::name(node)));
        Self { path, node, worker_node, token: item.fence(), session: item.session().clone() }
    }

    fn nodes(&self) -> impl Iterator<Item = &str> {
        self.worker_node.as_deref().into_iter().chain([self.node])
    }

    /// The environment variables of the command.
    pub(super) fn variables(&self) -> [(&'static str, String); 4] {
        [
            ("ZKCTL_LOCK_PATH", self.path.into()),
            ("ZKCTL_LOCK_NODE", self.node.into()),
            ("ZKCTL_LOCK_TOKEN", self.token.to_string()),
            ("ZKCTL_SESSION_ID", format!("0x{:x}", self.session.id())),
        ]
    }

    /// Returns a channel that receives a message when a node is deleted, or a server reports that
    /// the session has ended.
    pub(super) fn watch_loss(&self) -> Result<Receiver<()>, Failure> {
        let (sender, receiver) = bounded(1);
        self.nodes().try_for_each(|node| self.watch(node, &sender))?;
        Ok(receiver)
    }

    fn watch(&self, node: &str, sender: &Sender<()>) -> Result<(), Failure> {
        loop {
            let sender = sender.clone();
            // The node has no children, so that this watch reports nothing else.
            let watch = op::GetChildren::new(node).watch(move |_| {
                let _ = sender.try_send(());
            });
            match self.session.call(watch) {
                Ok(_) => return Ok(()),
                Err(error) if error.is_no_node() || self.session.loss().is_some() => {
                    return Err(self.loss_failure(NODE_DELETED));
                }
                // The lock survives a lost connection.
                Err(error) if error.is_transient() => thread::sleep(RETRY_INTERVAL),
                Err(error) => return Err(error.into()),
            }
        }
    }

    /// Returns whether the session and the nodes have survived an outage, or `None` if no server
    /// can tell yet. If they have, continues with a new handle, which does not carry the earlier loss.
    pub(super) fn confirm(&mut self) -> Option<bool> {
        // There is no handle if the session has expired.
        let Ok(session) = self.session.session() else { return Some(false) };
        if !session.is_sure() {
            return None;
        }
        for node in self.nodes() {
            if !exists(&session.with_timeout(Duration::from_secs(1)), node).ok()? {
                return Some(false);
            }
        }
        self.session = session;
        Some(true)
    }

    /// Returns the failure for a lost node. Uses `default_reason` if the session has not reported a
    /// loss yet.
    pub(super) fn loss_failure(&self, default_reason: &str) -> Failure {
        let loss = self.session.loss();
        let why = loss.map_or_else(|| default_reason.into(), |loss| loss.to_string());
        Failure::Lost { path: self.path.into(), why }
    }
}

pub(super) const NODE_DELETED: &str = "somebody has deleted its node";

/// How often to check whether a server answers again.
pub(super) const RETRY_INTERVAL: Duration = Duration::from_millis(100);
