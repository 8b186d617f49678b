//! Keeps threads out of the Kerberos library while the process exits.
//!
//! At the exit, the library destroys its locks. If another thread uses one of them afterwards, the
//! library aborts the process. A thread that fetches a ticket cannot be stopped, and may outlast
//! its client.

use std::ffi::{c_int, c_void};
use std::ptr::null;
use std::sync::Once;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::SeqCst};
use std::time::{Duration, Instant};
use std::{process, thread};

use libloading::Library;

use super::status::{FAILURE, Status};

/// The number of threads in the library.
static CALLS: AtomicU32 = AtomicU32::new(0);
static IS_EXITING: AtomicBool = AtomicBool::new(false);
/// The process that those threads are in. A forked child does not have them.
static PROCESS: AtomicU32 = AtomicU32::new(0);

unsafe extern "C" {
    /// The functions that it registers run before the finalizers of all shared libraries.
    safe fn atexit(function: extern "C" fn()) -> c_int;
}

/// Makes the exit of the process wait for calls of the library. Call this before starting a thread
/// for them.
pub(crate) fn guard_exit() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        atexit(wait_for_calls);
    });
}

/// Some builds of the library use OpenSSL, which frees its memory in an exit handler of its own.
/// That one is registered later, and would run first.
pub(super) fn guard_openssl(library: &Library) {
    type Init = unsafe extern "C" fn(u64, *const c_void) -> c_int;
    const NO_ATEXIT: u64 = 0x0008_0000;
    // SAFETY: this is the type in `openssl/crypto.h`, and the settings may be null.
    unsafe {
        let Ok(init) = library.get::<Init>(b"OPENSSL_init_crypto\0") else { return };
        call(|| {
            init(NO_ATEXIT, null());
            // In case the program has started OpenSSL, with its handler, since `guard_exit`.
            atexit(wait_for_calls);
            0
        });
    }
}

/// Calls the library, unless the process is exiting.
pub(super) fn call(function: impl FnOnce() -> Status) -> Status {
    let before = PROCESS.swap(process::id(), SeqCst);
    if before != 0 && before != process::id() {
        CALLS.store(0, SeqCst);
    }
    CALLS.fetch_add(1, SeqCst);
    let status = (!IS_EXITING.load(SeqCst)).then(function);
    // Another thread of a forked child may have reset it meanwhile.
    let _ = CALLS.fetch_update(SeqCst, SeqCst, |calls| calls.checked_sub(1));
    // The exit was waiting for this call. The library takes a lock when a thread ends, so this one
    // must not.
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

/// A call that takes longer is waiting for a silent KDC. The library wakes up after whole seconds,
/// to try the next one, and must not do so just as the exit continues.
const MOST: Duration = Duration::from_millis(2_500);
