//! The library's threads, on which the program's functions run, and the calls for programs without
//! threads.

use std::ffi::{c_int, c_void};
use std::mem::MaybeUninit;

use crate::codes::ZUNIMPLEMENTED;
use crate::tickets::Zh;

/// Returns the stack size that `pthread_create` gives a thread without attributes. It follows
/// `ulimit -s` and `pthread_setattr_default_np`.
pub(crate) fn default_stack_size() -> usize {
    let mut attributes = MaybeUninit::uninit();
    let mut bytes = 8 * 1024 * 1024;
    // SAFETY: the attributes are used only between their initialisation and their end.
    unsafe {
        if libc::pthread_attr_init(attributes.as_mut_ptr()) == 0 {
            libc::pthread_attr_getstacksize(attributes.as_ptr(), &mut bytes);
            libc::pthread_attr_destroy(attributes.as_mut_ptr());
        }
    }
    bytes
}

// The header hides these two from programs with threads. Some declare them themselves and never
// call them, but cannot be loaded without them.

#[unsafe(no_mangle)]
extern "C" fn zookeeper_interest(_: Zh, _: *mut c_int, _: *mut c_int, _: *mut c_void) -> c_int {
    ZUNIMPLEMENTED
}

#[unsafe(no_mangle)]
extern "C" fn zookeeper_process(_: Zh, _: c_int) -> c_int {
    ZUNIMPLEMENTED
}
