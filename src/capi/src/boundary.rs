//! The boundary that no panic crosses. Every function of the library that can panic runs inside it.

use std::ffi::c_int;
use std::panic::{AssertUnwindSafe, catch_unwind};

use crate::arguments::{errno, set_errno};
use crate::codes::{ZOK, ZSYSTEMERROR};
use crate::completions::Result;

/// Runs a function that returns an error code.
pub(crate) fn guard(run: impl FnOnce() -> Result) -> c_int {
    guard_or(ZSYSTEMERROR, || run().err().unwrap_or(ZOK))
}

/// Runs a function that returns another value. After a panic, which would be a fault of this
/// library and has been printed, `otherwise` is returned.
///
/// Leaves `errno` as it is: the locks of a call that succeeds may set it, and some programs check
/// it after every call.
pub(crate) fn guard_or<T>(otherwise: T, run: impl FnOnce() -> T) -> T {
    let errno = errno();
    let result = catch_unwind(AssertUnwindSafe(run)).unwrap_or(otherwise);
    set_errno(errno);
    result
}
