//! The handles of the process, and the numbers that C programs know them by.
//!
//! What a program holds as a `zhandle_t *` is a ticket: a number that was never an address and is
//! never given twice. So a handle that is used after its close is found to be unknown, instead of
//! being followed into freed memory.
//!
//! A forked child starts with an empty table. Its parent's handles are unknown there, and it takes
//! no lock to find that out: another thread of the parent may have held it during the fork.

use std::collections::HashMap;
use std::ptr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicPtr, AtomicUsize, Ordering};

use parking_lot::RwLock;

use crate::handle::Handle;

type Table = RwLock<HashMap<usize, Arc<Handle>>>;

/// `None` until the first handle, and in a forked child.
static TABLE: AtomicPtr<Table> = AtomicPtr::new(ptr::null_mut());

static NEXT: AtomicUsize = AtomicUsize::new(1);

/// Returns the number for a new handle.
pub(crate) fn next() -> usize {
    // Programs may expect the alignment of a pointer.
    NEXT.fetch_add(1, Ordering::Relaxed) << 4
}

pub(crate) fn find(ticket: usize) -> Option<Arc<Handle>> {
    current()?.read().get(&ticket).cloned()
}

pub(crate) fn insert(ticket: usize, handle: Arc<Handle>) {
    // Not a `Once`: a child that is forked while it runs would wait for it for ever. To register the
    // function twice does no harm.
    static IS_REGISTERED: AtomicBool = AtomicBool::new(false);
    extern "C" fn forget() {
        TABLE.store(ptr::null_mut(), Ordering::Release);
    }
    if !IS_REGISTERED.load(Ordering::Acquire) {
        // SAFETY: the function only stores a null pointer. Without memory for it, children of this
        // process find their parent's handles, which then refuse every call.
        unsafe { libc::pthread_atfork(None, None, Some(forget)) };
        IS_REGISTERED.store(true, Ordering::Release);
    }
    let table = current().unwrap_or_else(|| {
        let new = Box::into_raw(Box::<Table>::default());
        let order = Ordering::AcqRel;
        match TABLE.compare_exchange(ptr::null_mut(), new, order, Ordering::Acquire) {
            // SAFETY: it stays for as long as the process.
            Ok(_) => unsafe { &*new },
            Err(other) => {
                // SAFETY: nobody else knows the new one. The other one stays.
                unsafe {
                    drop(Box::from_raw(new));
                    &*other
                }
            }
        }
    });
    table.write().insert(ticket, handle);
}

pub(crate) fn remove(ticket: usize) {
    if let Some(table) = current() {
        // Dropped after the lock is released.
        let handle = table.write().remove(&ticket);
        drop(handle);
    }
}

fn current() -> Option<&'static Table> {
    // SAFETY: a table is never freed.
    unsafe { TABLE.load(Ordering::Acquire).as_ref() }
}
