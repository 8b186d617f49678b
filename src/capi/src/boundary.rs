//! The boundary that no unwinding crosses: neither a panic of this library, nor the cancellation of
//! the program's thread. Every function of the library that can panic or block runs inside it.

use std::ffi::c_int;
use std::mem::ManuallyDrop;
use std::panic::{AssertUnwindSafe, catch_unwind};

use crate::arguments::{errno, set_errno};
use crate::codes::{ZOK, ZSYSTEMERROR};
use crate::completions::Result;

// The first acts on a cancellation by unwinding. The second does if the type is asynchronous.
unsafe extern "C-unwind" {
    fn pthread_testcancel();
    fn pthread_setcancelstate(state: c_int, previous: *mut c_int) -> c_int;
}

const PTHREAD_CANCEL_DISABLE: c_int = 1;

/// Runs a function that returns an error code, unless the thread has been cancelled. A thread that
/// does nothing but such calls has no other cancellation point.
///
/// The caller must own nothing that has a destructor, since its frame may be unwound.
pub(crate) fn guard(run: impl FnOnce() -> Result) -> c_int {
    let run = ManuallyDrop::new(run);
    // SAFETY: a forced unwinding may leave frames without destructors, like this one and those up
    // to the program's.
    unsafe { pthread_testcancel() };
    guard_without_cancel(ManuallyDrop::into_inner(run))
}

/// Like [`guard`], but no cancellation point: for functions that release something, or only report.
pub(crate) fn guard_without_cancel(run: impl FnOnce() -> Result) -> c_int {
    guard_or(ZSYSTEMERROR, || run().err().unwrap_or(ZOK))
}

/// Runs a function that returns another value. After a panic, which would be a fault of this
/// library and has been printed, `otherwise` is returned. A cancellation of the thread stays
/// pending meanwhile.
///
/// Leaves `errno` as it is: the locks of a call that succeeds may set it, and some programs check
/// it after every call.
pub(crate) fn guard_or<T>(otherwise: T, run: impl FnOnce() -> T) -> T {
    let (errno, mut state) = (errno(), PTHREAD_CANCEL_DISABLE);
    // SAFETY: the pointer is valid.
    unsafe { pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &mut state) };
    let result = catch_unwind(AssertUnwindSafe(run)).unwrap_or(otherwise);
    // SAFETY: the same.
    unsafe { pthread_setcancelstate(state, &mut state) };
    set_errno(errno);
    result
}
