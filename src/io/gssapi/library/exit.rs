//! Keeps threads out of the Kerberos library while the process exits.
//!
//! At the exit, the library destroys its locks. If another thread uses one of them afterwards, the library
//! aborts the process. A thread that fetches a ticket cannot be stopped, and may outlast its client.

use std::ffi::c_int;
use std::sync::Once;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::SeqCst};
use std::time::{Duration, Instant};
use std::{process, thread};

use super::{FAILURE, Status};

/// The number of threads in the library.
static CALLS: AtomicU32 = AtomicU32::new(0);
static IS_EXITING: AtomicBool = AtomicBool::new(false);
/// The process that those threads are in. A forked child does not have them.
static PROCESS: AtomicU32 = AtomicU32::new(0);

unsafe extern "C" {
    /// The functions that it registers run before the finalizers of all shared libraries.
    safe fn atexit(function: extern "C" fn()) -> c_int;
}

/// Makes the exit of the process wait for calls of the library. Call this before starting a thread for them.
pub(crate) fn guard_exit() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        atexit(wait_for_calls);
    });
}

/// Calls the library, unless the process is exiting.
pub(super) fn call(function: impl FnOnce() -> Status) -> Status {
    PROCESS.store(process::id(), SeqCst);
    CALLS.fetch_add(1, SeqCst);
    let status = (!IS_EXITING.load(SeqCst)).then(function);
    CALLS.fetch_sub(1, SeqCst);
    // The exit was waiting for this call. The library takes a lock when a thread ends, so this one must not.
    while status.is_some() && IS_EXITING.load(SeqCst) {
        thread::park();
    }
    status.unwrap_or(FAILURE)
}

extern "C" fn wait_for_calls() {
    IS_EXITING.store(true, SeqCst);
    let deadline = Instant::now() + MOST;
    while CALLS.load(SeqCst) > 0
        && PROCESS.load(SeqCst) == process::id()
        && Instant::now() < deadline
    {
        thread::sleep(Duration::from_millis(1));
    }
}

/// A call that takes longer is waiting for a silent KDC, and uses no lock meanwhile.
const MOST: Duration = Duration::from_secs(1);
