//! The handles of one client that keep the same node. Only the last one deletes it.
//!
//! In `kept = node.keep()?`, the old handle is dropped after the new one has taken the node over.
//! Both keepers run until their own handles are dropped, because either may go first.

use std::fmt;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;

use parking_lot::Mutex;

use crate::io::handoff::waiters::{Schedule, TaskRef};
use crate::io::registry::Registered;
use crate::recipes::common::target::Target;
use crate::recipes::membership::leftover::Leftover;

/// One handle's share in a node.
pub(crate) struct SharedOwnership {
    users: Arc<Registered<Mutex<Users>>>,
    id: u64,
}

/// What the other handles know of an open handle.
struct User {
    id: u64,
    keeper: Option<TaskRef>,
    /// The data that this handle has written last.
    data: Option<Arc<[u8]>>,
    /// Whether the node has the data of a handle that has left.
    must_write: bool,
}

#[derive(Default)]
struct Users {
    /// The open handles. Of those with data, the last has written last.
    open: Vec<User>,
    next_id: u64,
    /// The node of a handle that has left. The last handle may never have taken it over.
    inherited: Option<Leftover>,
}

impl Users {
    /// Removes a handle. If it has written last, the handle that wrote before it must write again.
    fn remove(&mut self, id: u64) {
        let mut writers = self.open.iter_mut().rev().filter(|user| user.data.is_some());
        if writers.next().is_some_and(|last| last.id == id)
            && let Some(earlier) = writers.next()
        {
            earlier.must_write = true;
            if let Some(thread) = earlier.keeper.clone().and_then(Schedule::schedule) {
                thread.unpark();
            }
        }
        self.open.retain(|user| user.id != id);
    }
}

impl SharedOwnership {
    /// Handles with different ACLs, or of different `kind`s, do not share a node, because it can have only one.
    pub(super) fn begin(target: &Target, kind: impl fmt::Debug) -> Self {
        let scope = target.client.scope();
        let acl = BuildHasherDefault::<DefaultHasher>::new().hash_one(&target.acl);
        let key = format!("{kind:?}{acl}{}", scope.options.chroot.to_server_path(&target.path));
        let users = scope.shared.registry.get::<Mutex<Users>>(key);
        let mut locked = users.lock();
        let id = locked.next_id;
        locked.next_id += 1;
        locked.open.push(User { id, keeper: None, data: None, must_write: false });
        drop(locked);
        Self { users, id }
    }

    pub(super) fn set_keeper(&self, keeper: TaskRef) {
        self.with_own(|own| own.keeper = Some(keeper));
    }

    /// Ends this use, if that was not done before. Returns the node to delete: none while other
    /// handles use it, and else this handle's `own`, or the one that it has inherited.
    pub(super) fn leave(&self, own: Option<Leftover>) -> Option<Leftover> {
        let mut users = self.users.lock();
        users.remove(self.id);
        let is_newer =
            |own: &Leftover| !users.inherited.as_ref().is_some_and(|it| own.is_older_than(it));
        let unused = if own.as_ref().is_some_and(is_newer) {
            std::mem::replace(&mut users.inherited, own)
        } else {
            own
        };
        let node = if users.open.is_empty() { users.inherited.take() } else { None };
        // A leftover has a handle of the client, whose drop may wait.
        drop(users);
        drop(unused);
        node
    }

    pub(super) fn has_other_users(&self) -> bool {
        self.users.lock().open.iter().any(|it| it.id != self.id)
    }

    pub(super) fn note_written(&self, data: &Arc<[u8]>) {
        let open = &mut self.users.lock().open;
        if let Some(index) = open.iter().position(|user| user.id == self.id) {
            let own = open.remove(index);
            open.push(User { data: Some(data.clone()), ..own });
        }
    }

    pub(super) fn newest_data(&self) -> Option<Arc<[u8]>> {
        self.users.lock().open.iter().rev().find_map(|it| it.data.clone())
    }

    pub(super) fn must_write(&self) -> bool {
        self.with_own(|own| own.must_write)
    }

    pub(super) fn take_must_write(&self) -> bool {
        self.with_own(|own| std::mem::take(&mut own.must_write))
    }

    fn with_own<T: Default>(&self, work: impl FnOnce(&mut User) -> T) -> T {
        self.users.lock().open.iter_mut().find(|it| it.id == self.id).map(work).unwrap_or_default()
    }
}

impl fmt::Debug for SharedOwnership {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SharedOwnership").finish_non_exhaustive()
    }
}
