//! Keeps panics and thread cancellation from unwinding across the FFI boundary. Every exported
//! function that can panic or block runs inside one of these guards.

use std::ffi::c_int;
use std::mem::ManuallyDrop;
use std::panic::{AssertUnwindSafe, catch_unwind};

use crate::arguments::{errno, set_errno};
use crate::codes::{ZOK, ZSYSTEMERROR};
use crate::completions::Result;

// `pthread_testcancel` unwinds if the thread is cancelled. `pthread_setcancelstate` can unwind too,
// if the cancellation type is asynchronous.
unsafe extern "C-unwind" {
    fn pthread_testcancel();
    fn pthread_setcancelstate(state: c_int, previous: *mut c_int) -> c_int;
}

const PTHREAD_CANCEL_DISABLE: c_int = 1;

/// Acts on a pending thread cancellation, then runs `run` and returns its error code. Without this
/// cancellation point, a thread that only calls this library could never be cancelled.
///
/// The caller must own nothing that has a destructor, since its frame may be unwound.
pub(crate) fn guard(run: impl FnOnce() -> Result) -> c_int {
    let run = ManuallyDrop::new(run);
    // SAFETY: a forced unwind may pass through frames that have no destructors. No frame from here
    // up to the C caller has a destructor.
    unsafe { pthread_testcancel() };
    guard_without_cancel(ManuallyDrop::into_inner(run))
}

/// Like [`guard`], but without a cancellation point. For functions that release a resource or only
/// read state.
pub(crate) fn guard_without_cancel(run: impl FnOnce() -> Result) -> c_int {
    guard_or(ZSYSTEMERROR, || run().err().unwrap_or(ZOK))
}

/// Runs a function with cancellation disabled. Returns `fallback` if the function panics, which
/// would be a bug in this library.
///
/// Preserves `errno`. Taking a lock may set `errno` even in a successful call, and some programs
/// check `errno` after every call.
pub(crate) fn guard_or<T>(fallback: T, run: impl FnOnce() -> T) -> T {
    let errno = errno();
    let mut state = PTHREAD_CANCEL_DISABLE;
    // SAFETY: the pointer is valid.
    unsafe { pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &mut state) };
    let result = catch_unwind(AssertUnwindSafe(run)).unwrap_or(fallback);
    // SAFETY: the pointer is valid.
    unsafe { pthread_setcancelstate(state, &mut state) };
    set_errno(errno);
    result
}
