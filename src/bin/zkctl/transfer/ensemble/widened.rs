//! The nodes whose ACLs are wider than they should be, until the copy has left them.
//!
//! They get their own ACLs however the copy ends. Only if the process is killed, or the servers
//! cannot be reached, does that wait for the next run.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crossbeam_channel::Receiver;
use parking_lot::{Mutex, MutexGuard};
use zookeeper_blocking::{Acl, Client, Code, Error};

use super::access::is_sealed;
use super::servers::Ensemble;
use super::set_acls::{NodeAcl, set_acls};
use crate::failure::Failure;
use crate::nodes::acl::AclList;

/// Shared by the command, the writer and the thread that handles a signal.
pub(super) struct WidenedNodes {
    /// With a short timeout, for the clean-up.
    client: Client,
    /// The ACL that each node is to get.
    nodes: Mutex<BTreeMap<String, Vec<Acl>>>,
    /// Held while nodes are written.
    writing: Mutex<()>,
    /// A signal has arrived: the copy ends as soon as a later run can continue it.
    is_stopping: AtomicBool,
    /// The clean-up has begun: nothing more is written.
    is_over: AtomicBool,
}

impl WidenedNodes {
    pub(super) fn new(ensemble: &Ensemble) -> Self {
        Self {
            client: ensemble.client.with_timeout(ensemble.connection.timeout().min(REPLY_TIMEOUT)),
            nodes: Mutex::default(),
            writing: Mutex::default(),
            is_stopping: AtomicBool::new(false),
            is_over: AtomicBool::new(false),
        }
    }

    pub(super) fn is_stopping(&self) -> bool {
        self.is_stopping.load(Ordering::Acquire)
    }

    /// Whether the writer is to end now.
    pub(super) fn must_stop(&self) -> bool {
        self.must_stop_with(&self.nodes.lock())
    }

    fn must_stop_with(&self, nodes: &BTreeMap<String, Vec<Acl>>) -> bool {
        self.is_over.load(Ordering::Acquire)
            || (self.is_stopping() && !nodes.values().any(|acl| is_sealed(acl)))
    }

    /// Notes the nodes that are about to be widened, and holds the clean-up back while the result
    /// lives. Returns `None` if nothing may be written any more.
    pub(super) fn begin(&self, nodes: Vec<NodeAcl>) -> Option<MutexGuard<'_, ()>> {
        let writing = self.writing.lock();
        let mut all = self.nodes.lock();
        if self.must_stop_with(&all) {
            return None;
        }
        all.extend(nodes);
        Some(writing)
    }

    /// For a node that somebody else has created first.
    pub(super) fn forget(&self, path: &str) {
        self.nodes.lock().remove(path);
    }

    /// Gives these nodes their own ACLs, and calls `done` for each that was wider. Tries all of
    /// them, and returns the first error.
    pub(super) fn narrow(
        &self,
        client: &Client,
        paths: &[String],
        done: impl Fn(&str, &[Acl]),
    ) -> Result<(), Error> {
        let nodes: Vec<NodeAcl> = {
            let nodes = self.nodes.lock();
            paths.iter().filter_map(|path| Some((path.clone(), nodes.get(path)?.clone()))).collect()
        };
        let mut failed = Ok(());
        for ((path, acl), result) in set_acls(client, nodes) {
            match result {
                Ok(()) => {
                    self.forget(&path);
                    done(&path, &acl);
                }
                Err(error) if is_narrow(&error) => self.forget(&path),
                Err(error) => failed = failed.and(Err(error)),
            }
        }
        failed
    }

    /// Gives all nodes their own ACLs, and names those for which that fails. Returns whether there are
    /// none.
    pub(super) fn clean_up(&self) -> bool {
        self.is_over.store(true, Ordering::Release);
        // A writer that takes longer waits for servers that do not answer.
        let _writing = self.writing.try_lock_for(3 * REPLY_TIMEOUT);
        let paths: Vec<String> = self.nodes.lock().keys().cloned().collect();
        let narrowed = self.narrow(&self.client, &paths, |path, acl| {
            if is_sealed(acl) {
                warn(path, "may be incomplete, and only the servers' super user may change", acl);
            }
        });
        if let Err(error) = narrowed {
            log::debug!("restoring ACLs: {error}");
        }
        let open = std::mem::take(&mut *self.nodes.lock());
        for (path, acl) in &open {
            warn(
                path,
                "may still let the copy's credentials do everything; run the command again, or set",
                acl,
            );
        }
        open.is_empty()
    }

    /// Ends the copy for a signal. `ended` is disconnected when the command has cleaned up.
    pub(super) fn interrupt(&self, ended: &Receiver<()>) {
        self.is_stopping.store(true, Ordering::Release);
        // Then none is widened any more.
        if self.nodes.lock().is_empty() {
            return;
        }
        if ended.recv_timeout(GRACE_PERIOD).is_err_and(|error| error.is_timeout()) {
            Failure::usage("restoring ACLs; another signal would leave them wider").report();
            self.clean_up();
        }
    }
}

/// The command's context belongs to another thread.
fn warn(path: &str, what: &str, acl: &[Acl]) {
    Failure::usage(format!("{path}: {what} its ACL {}", AclList::text(acl))).report();
}

/// Whether a refusal shows that the node does not grant everything to this client. If its ACL
/// is invalid, the wider ACL was refused too.
fn is_narrow(error: &Error) -> bool {
    matches!(error.code(), Some(Code::NoAuth | Code::NoNode | Code::InvalidAcl))
}

/// How long a copy may go on after a signal, to finish a node that nobody could finish later.
const GRACE_PERIOD: Duration = Duration::from_secs(2);
/// The longest wait of the clean-up for one reply.
const REPLY_TIMEOUT: Duration = Duration::from_secs(3);
