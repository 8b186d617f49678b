//! The stack size of the library's threads, and stubs for the single-threaded API.

use std::ffi::{c_int, c_void};
use std::mem::MaybeUninit;

use crate::codes::ZUNIMPLEMENTED;
use crate::handle_table::RawHandle;

/// Returns the stack size that `pthread_create` gives a thread without attributes. It follows
/// `ulimit -s` and `pthread_setattr_default_np`.
pub(crate) fn default_stack_size() -> usize {
    let mut attributes = MaybeUninit::uninit();
    let mut bytes = 8 * 1024 * 1024;
    // SAFETY: the attributes are used only between their initialisation and their destruction.
    unsafe {
        if libc::pthread_attr_init(attributes.as_mut_ptr()) == 0 {
            libc::pthread_attr_getstacksize(attributes.as_ptr(), &mut bytes);
            libc::pthread_attr_destroy(attributes.as_mut_ptr());
        }
    }
    bytes
}

// The header hides these two functions from multi-threaded programs. Some programs declare them
// themselves and never call them, but fail to load if the symbols are missing.

#[unsafe(no_mangle)]
extern "C" fn zookeeper_interest(
    _: RawHandle,
    _: *mut c_int,
    _: *mut c_int,
    _: *mut c_void,
) -> c_int {
    ZUNIMPLEMENTED
}

#[unsafe(no_mangle)]
extern "C" fn zookeeper_process(_: RawHandle, _: c_int) -> c_int {
    ZUNIMPLEMENTED
}
