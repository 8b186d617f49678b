//! The table of handles, and the numbers by which C programs refer to them.
//!
//! The `zhandle_t *` of a program is a ticket: a number that was never an address and is never
//! reused. So a handle that is used after its close is reported as unknown, instead of causing a
//! use after free.
//!
//! A forked child starts with an empty table. Its parent's handles are unknown there, and it takes
//! no lock to find that out: another thread of the parent may have held it during the fork.

use std::collections::HashMap;
use std::ptr;
use std::sync::Arc;
use std::sync::atomic::{AtomicPtr, AtomicUsize, Ordering};

use parking_lot::RwLock;

/// A handle as C programs have it: a ticket, or a null pointer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(transparent)]
pub(crate) struct Zh(*mut Opaque);

/// The type that a `zhandle_t *` appears to point to.
pub(crate) enum Opaque {}

impl Zh {
    pub(crate) const NONE: Self = Self(ptr::null_mut());

    pub(crate) fn new(ticket: usize) -> Self {
        Self(ptr::without_provenance_mut(ticket))
    }

    pub(crate) fn ticket(self) -> usize {
        self.0.addr()
    }
}

static NEXT: AtomicUsize = AtomicUsize::new(1);

/// Returns the number for a new handle.
pub(crate) fn next() -> usize {
    // Programs may expect the alignment of a pointer.
    NEXT.fetch_add(1, Ordering::Relaxed) << 4
}

/// The entries by their tickets. The pointer is null until the first entry, and in a forked child.
pub(crate) struct Tickets<T>(AtomicPtr<Table<T>>);

type Table<T> = RwLock<HashMap<usize, Arc<T>>>;

impl<T: Send + Sync> Tickets<T> {
    pub(crate) const fn new() -> Self {
        Self(AtomicPtr::new(ptr::null_mut()))
    }

    /// Abandons the table without taking its lock.
    pub(crate) fn forget(&self) {
        self.0.store(ptr::null_mut(), Ordering::Release);
    }

    pub(crate) fn find(&self, ticket: usize) -> Option<Arc<T>> {
        self.table()?.read().get(&ticket).cloned()
    }

    pub(crate) fn insert(&self, ticket: usize, entry: Arc<T>) {
        let table = self.table().unwrap_or_else(|| {
            let new = Box::into_raw(Box::<Table<T>>::default());
            let order = Ordering::AcqRel;
            match self.0.compare_exchange(ptr::null_mut(), new, order, Ordering::Acquire) {
                // SAFETY: a published table is never freed.
                Ok(_) => unsafe { &*new },
                Err(other) => {
                    // SAFETY: no other thread has seen the new table. The other one is never freed.
                    unsafe {
                        drop(Box::from_raw(new));
                        &*other
                    }
                }
            }
        });
        table.write().insert(ticket, entry);
    }

    pub(crate) fn remove(&self, ticket: usize) {
        if let Some(table) = self.table() {
            // Dropped after the lock is released.
            let entry = table.write().remove(&ticket);
            drop(entry);
        }
    }

    fn table(&self) -> Option<&Table<T>> {
        // SAFETY: a table is never freed.
        unsafe { self.0.load(Ordering::Acquire).as_ref() }
    }
}
