//! Children made by `fork`, which have their parent's memory and none of its threads.

#![allow(unsafe_code)]

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::thread;
use std::time::{Duration, Instant};

use super::wait::scaled;

// std links the C library, which has these everywhere that fork exists.
unsafe extern "C" {
    fn fork() -> i32;
    fn waitpid(pid: i32, status: *mut i32, options: i32) -> i32;
    fn kill(pid: i32, signal: i32) -> i32;
    fn _exit(status: i32) -> !;
}

const WNOHANG: i32 = 1;
const SIGKILL: i32 = 9;

/// Runs `checks` in a forked child, and fails with the number of the first that is false, from 0
/// on, or if the child hangs.
#[track_caller]
pub fn check_in_child<const N: usize>(checks: impl FnOnce() -> [bool; N]) {
    let verdict = in_child(|| {
        let failed = checks().iter().position(|ok| !ok);
        failed.map_or(0, |failed| u8::try_from(failed + 1).unwrap_or(u8::MAX))
    });
    match verdict {
        Some(0) => {}
        Some(99) => panic!("the child panicked"),
        Some(failed) => panic!("check {} of the child failed", failed - 1),
        None => panic!("the child hung"),
    }
}

/// Runs `child` in a forked child, and returns its result, or `None` if it hung and was killed.
fn in_child(child: impl FnOnce() -> u8) -> Option<i32> {
    // SAFETY: the child runs plain code on its only thread and leaves by `_exit`, which runs no
    // exit handlers of the parent's; the C library makes its allocator usable after a fork.
    let pid = match unsafe { fork() } {
        -1 => panic!("cannot fork"),
        0 => {
            let verdict = catch_unwind(AssertUnwindSafe(child));
            unsafe { _exit(i32::from(verdict.unwrap_or(99))) }
        }
        pid => pid,
    };
    // The child drops its copy. The parent's is unchanged.
    std::mem::forget(child);
    let limit = Instant::now() + scaled(Duration::from_secs(20));
    let mut status = 0;
    // SAFETY: nothing else waits for this child, and the pointer to its status is valid.
    while unsafe { waitpid(pid, &mut status, WNOHANG) } != pid {
        if Instant::now() >= limit {
            // SAFETY: as above. The child was not waited for, so the pid still belongs to it.
            unsafe {
                kill(pid, SIGKILL);
                waitpid(pid, &mut status, 0);
            }
            return None;
        }
        thread::sleep(Duration::from_millis(2));
    }
    assert_eq!(status & 0x7f, 0, "the child was killed by signal {}", status & 0x7f);
    Some((status >> 8) & 0xff)
}
