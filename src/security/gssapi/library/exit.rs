//! Keeps threads out of the Kerberos library while the process exits.
//!
//! At exit, the library destroys its locks. If another thread uses such a lock afterwards, the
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
static RUNNING_CALLS: AtomicU32 = AtomicU32::new(0);
static IS_EXITING: AtomicBool = AtomicBool::new(false);
/// The id of the process whose threads `RUNNING_CALLS` counts. A forked child inherits the count,
/// but not the threads.
static COUNTED_PID: AtomicU32 = AtomicU32::new(0);

unsafe extern "C" {
    /// Registers an exit handler. Such handlers run before the finalizers of all shared libraries.
    safe fn atexit(function: extern "C" fn()) -> c_int;
}

/// Makes the exit of the process wait for running calls of the library. Call this before starting a
/// thread that calls the library.
pub(crate) fn guard_exit() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        atexit(wait_for_calls);
    });
}

/// Some builds of the library use OpenSSL, which frees its memory in its own exit handler. That
/// handler is registered later than ours, and would run first. So this function disables OpenSSL's
/// handler.
pub(super) fn guard_openssl(library: &Library) {
    type Init = unsafe extern "C" fn(u64, *const c_void) -> c_int;
    const NO_ATEXIT: u64 = 0x0008_0000;
    // SAFETY: this is the type in `openssl/crypto.h`, and the settings may be null.
    unsafe {
        let Ok(init) = library.get::<Init>(c"OPENSSL_init_crypto") else { return };
        call(|| {
            init(NO_ATEXIT, null());
            // The application may have initialized OpenSSL after `guard_exit`. Register our handler
            // again, so that it runs before OpenSSL's handler.
            atexit(wait_for_calls);
            0
        });
    }
}

/// Calls the library, unless the process is exiting.
pub(super) fn call(function: impl FnOnce() -> Status) -> Status {
    let before = COUNTED_PID.swap(process::id(), SeqCst);
    if before != 0 && before != process::id() {
        RUNNING_CALLS.store(0, SeqCst);
    }
    RUNNING_CALLS.fetch_add(1, SeqCst);
    let status = if IS_EXITING.load(SeqCst) { None } else { Some(function()) };
    // In a forked child, another thread may have reset the count meanwhile.
    let _ = RUNNING_CALLS.try_update(SeqCst, SeqCst, |calls| calls.checked_sub(1));
    // The exit was waiting for this call. The library takes a lock when a thread ends, so this
    // thread must never end.
    while status.is_some() && IS_EXITING.load(SeqCst) {
        thread::park();
    }
    status.unwrap_or(FAILURE)
}

extern "C" fn wait_for_calls() {
    IS_EXITING.store(true, SeqCst);
    let deadline = Instant::now() + MAX_EXIT_WAIT;
    while RUNNING_CALLS.load(SeqCst) > 0
        && COUNTED_PID.load(SeqCst) == process::id()
        && Instant::now() < deadline
    {
        thread::sleep(Duration::from_millis(1));
    }
}

/// How long the exit waits for running calls. A longer call is waiting for a silent KDC. The
/// library tries the next KDC after a whole number of seconds. The extra half second keeps the exit
/// from continuing at just that moment.
const MAX_EXIT_WAIT: Duration = Duration::from_millis(2_500);
