//! File descriptors, and the results of calls on them.

/// A file descriptor. Simulated descriptors are never reused.
pub(crate) type Fd = i32;
pub(crate) type Errno = i32;
pub(crate) type Result<T> = std::result::Result<T, Errno>;

/// The first simulated descriptor. No real descriptor has such a high number.
pub(crate) const FIRST_FD: Fd = 1 << 30;
