//! The handles of one client that keep the same node. Only the last one deletes it.
//!
//! In `kept = node.keep()?`, the old handle is dropped after the new one has taken the node over.
//! Both keepers run until their own handles are dropped, because either may go first.

use std::fmt;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;

use crate::io::registry::Registered;
use crate::recipes::common::target::Target;
use crate::recipes::membership::leftover::Leftover;

/// One handle's use of a node.
pub(crate) struct NameUse {
    users: Arc<Registered<Mutex<Users>>>,
    has_left: AtomicBool,
}

#[derive(Default)]
struct Users {
    count: usize,
    /// The node of a handle that has left. The last handle may never have taken it over.
    inherited: Option<Leftover>,
    /// The data that any of the handles has written last.
    data: Option<Arc<[u8]>>,
}

impl NameUse {
    /// Handles with different ACLs, or of different `kind`s, do not share a node, because it can have only one.
    pub(super) fn begin(target: &Target, kind: impl fmt::Debug) -> Self {
        let scope = target.client.scope();
        let acl = BuildHasherDefault::<DefaultHasher>::new().hash_one(&target.acl);
        let key = format!("{kind:?}{acl}{}", scope.options.chroot.to_server_path(&target.path));
        let users = scope.shared.registry.get::<Mutex<Users>>(key);
        users.lock().count += 1;
        Self { users, has_left: AtomicBool::new(false) }
    }

    /// Ends this use, if that was not done before. Returns the node to delete: none while other
    /// handles use it, and else this handle's `own`, or the one that it has inherited.
    pub(super) fn leave(&self, own: Option<Leftover>) -> Option<Leftover> {
        let mut users = self.users.lock();
        if !self.has_left.swap(true, Ordering::Relaxed) {
            users.count -= 1;
        }
        let is_newer =
            |own: &Leftover| !users.inherited.as_ref().is_some_and(|it| own.is_older_than(it));
        let unused = if own.as_ref().is_some_and(is_newer) {
            std::mem::replace(&mut users.inherited, own)
        } else {
            own
        };
        let node = if users.count == 0 { users.inherited.take() } else { None };
        // A leftover has a handle of the client, whose drop may wait.
        drop(users);
        drop(unused);
        node
    }

    pub(super) fn has_other_users(&self) -> bool {
        let users = self.users.lock();
        users.count > usize::from(!self.has_left.load(Ordering::Relaxed))
    }

    pub(super) fn note_written(&self, data: &Arc<[u8]>) {
        self.users.lock().data = Some(data.clone());
    }

    pub(super) fn newest_data(&self) -> Option<Arc<[u8]>> {
        self.users.lock().data.clone()
    }
}

impl fmt::Debug for NameUse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NameUse").finish_non_exhaustive()
    }
}
