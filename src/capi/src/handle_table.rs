//! The table of handles, and the numbers by which C programs refer to them.
//!
//! The caller's `zhandle_t *` is a handle id: a number that was never an address and is never
//! reused. So a handle that is used after its close is reported as unknown, instead of causing a
//! use after free.
//!
//! A forked child starts with an empty table. The child never takes the lock of its parent's table,
//! because another thread may have held that lock during the fork.

use std::collections::HashMap;
use std::ptr;
use std::sync::Arc;
use std::sync::atomic::{AtomicPtr, AtomicUsize, Ordering};

use parking_lot::RwLock;

/// The C caller's `zhandle_t *`: a handle id, or a null pointer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(transparent)]
pub(crate) struct RawHandle(*mut OpaqueHandle);

/// The type that a `zhandle_t *` appears to point to.
pub(crate) enum OpaqueHandle {}

impl RawHandle {
    pub(crate) const NONE: Self = Self(ptr::null_mut());

    pub(crate) fn new(handle_id: usize) -> Self {
        Self(ptr::without_provenance_mut(handle_id))
    }

    pub(crate) fn handle_id(self) -> usize {
        self.0.addr()
    }
}

static NEXT_ID: AtomicUsize = AtomicUsize::new(1);

/// Returns the id for a new handle.
pub(crate) fn next_id() -> usize {
    // Make the id a multiple of 16, because programs may expect an aligned pointer.
    NEXT_ID.fetch_add(1, Ordering::Relaxed) << 4
}

/// The entries by handle id. The pointer is null before the first insert, and after a fork.
pub(crate) struct HandleTable<T>(AtomicPtr<Table<T>>);

type Table<T> = RwLock<HashMap<usize, Arc<T>>>;

impl<T: Send + Sync> HandleTable<T> {
    pub(crate) const fn new() -> Self {
        Self(AtomicPtr::new(ptr::null_mut()))
    }

    /// Abandons the table without taking its lock.
    pub(crate) fn abandon(&self) {
        self.0.store(ptr::null_mut(), Ordering::Release);
    }

    pub(crate) fn find(&self, handle_id: usize) -> Option<Arc<T>> {
        self.table()?.read().get(&handle_id).cloned()
    }

    pub(crate) fn insert(&self, handle_id: usize, entry: Arc<T>) {
        let table = self.table().unwrap_or_else(|| {
            let new = Box::into_raw(Box::<Table<T>>::default());
            let order = Ordering::AcqRel;
            match self.0.compare_exchange(ptr::null_mut(), new, order, Ordering::Acquire) {
                // SAFETY: a published table is never freed.
                Ok(_) => unsafe { &*new },
                Err(other) => {
                    // SAFETY: no other thread has seen the new table. The published table is never
                    // freed.
                    unsafe {
                        drop(Box::from_raw(new));
                        &*other
                    }
                }
            }
        });
        table.write().insert(handle_id, entry);
    }

    pub(crate) fn remove(&self, handle_id: usize) {
        if let Some(table) = self.table() {
            // Dropped after the lock is released.
            let entry = table.write().remove(&handle_id);
            drop(entry);
        }
    }

    fn table(&self) -> Option<&Table<T>> {
        // SAFETY: a table is never freed.
        unsafe { self.0.load(Ordering::Acquire).as_ref() }
    }
}
