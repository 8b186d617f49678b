//! All `unsafe` code: the functions of libc that are replaced, and the real functions that `std`
//! lacks.

#![allow(unsafe_op_in_unsafe_fn, reason = "each function has the contract of its namesake in libc")]

/// Calls the function of the C library that this crate has replaced.
macro_rules! real {
    ($name:ident($($arg:expr => $type:ty),*) -> $result:ty) => {{
        use std::sync::atomic::{AtomicPtr, Ordering::Relaxed};
        static FUNCTION: AtomicPtr<libc::c_void> = AtomicPtr::new(std::ptr::null_mut());
        if FUNCTION.load(Relaxed).is_null() {
            let name = concat!(stringify!($name), "\0");
            FUNCTION.store(libc::dlsym(libc::RTLD_NEXT, name.as_ptr().cast()), Relaxed);
        }
        type Function = unsafe extern "C-unwind" fn($($type),*) -> $result;
        std::mem::transmute::<*mut libc::c_void, Function>(FUNCTION.load(Relaxed))($($arg),*)
    }};
}

mod heap;
mod symbols;

use std::fs::File;
use std::io;
use std::os::fd::{AsRawFd, RawFd};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Command, ExitStatus};
use std::sync::atomic::{AtomicU32, Ordering};

pub(crate) use self::heap::{HeapAccount, reserve_heap};

fn system_call(number: libc::c_long, [a, b, c]: [usize; 3]) -> libc::c_long {
    // SAFETY: the callers in this file pass numbers, or the address of a futex that they borrow.
    unsafe {
        real!(syscall(number => libc::c_long, a => usize, b => usize, c => usize, 0 => usize) -> libc::c_long)
    }
}

/// Sets the futex `park_futex`, and wakes the thread that is parked on it.
pub(crate) fn unpark(park_futex: &AtomicU32) {
    park_futex.store(1, Ordering::Release);
    let wake = libc::FUTEX_WAKE | libc::FUTEX_PRIVATE_FLAG;
    system_call(libc::SYS_futex, [park_futex.as_ptr() as usize, wake as usize, 1]);
}

/// Blocks until the futex `park_futex` is set, and clears it.
pub(crate) fn park(park_futex: &AtomicU32) {
    let wait = libc::FUTEX_WAIT | libc::FUTEX_PRIVATE_FLAG;
    while park_futex.swap(0, Ordering::Acquire) == 0 {
        system_call(libc::SYS_futex, [park_futex.as_ptr() as usize, wait as usize, 0]);
    }
}

pub(crate) fn thread_id() -> i32 {
    system_call(libc::SYS_gettid, [0; 3]) as i32
}

/// Waits until a thread of this process, which is about to end, no longer exists.
pub(crate) fn await_exit(thread: i32) {
    let process = system_call(libc::SYS_getpid, [0; 3]);
    while system_call(libc::SYS_tgkill, [process as usize, thread as usize, 0]) == 0 {
        system_call(libc::SYS_sched_yield, [0; 3]);
    }
}

/// Ends the process at once, without destructors or exit handlers.
pub(crate) fn exit(code: i32) -> ! {
    // SAFETY: `_exit` has no preconditions.
    unsafe { libc::_exit(code) }
}

/// Runs `child` in a forked process, and returns its exit status.
pub(crate) fn run_in_child(child: impl FnOnce() -> i32) -> io::Result<ExitStatus> {
    let mut status = 0;
    // SAFETY: in a worker, the only other thread is the test harness, which holds no lock while it
    // waits.
    match unsafe { libc::fork() } {
        0 => {
            end_with_parent();
            exit(child())
        }
        // SAFETY: `status` is valid.
        pid if pid > 0 && unsafe { libc::waitpid(pid, &mut status, 0) } == pid => {
            Ok(ExitStatus::from_raw(status))
        }
        _ => Err(io::Error::last_os_error()),
    }
}

/// Replaces the standard input with `/dev/null`.
pub(crate) fn empty_standard_input() -> io::Result<()> {
    let null = File::open("/dev/null")?;
    // SAFETY: it takes numbers, and descriptor 0 stays open.
    if unsafe { libc::dup2(null.as_raw_fd(), 0) } < 0 {
        return Err(io::Error::last_os_error());
    }
    Ok(())
}

/// Keeps `file` open under the first free descriptor from `min_fd` on, and returns that descriptor.
/// Child processes inherit it.
pub(crate) fn keep_open(file: &File, min_fd: RawFd) -> io::Result<RawFd> {
    // SAFETY: it takes numbers, and replaces no descriptor.
    let fd = unsafe { libc::fcntl(file.as_raw_fd(), libc::F_DUPFD, min_fd) };
    if fd < 0 { Err(io::Error::last_os_error()) } else { Ok(fd) }
}

/// Keeps this thread and the threads that it spawns on one core, where a woken thread does not
/// preempt its waker. A thread switch is then several times as fast as otherwise. This affects only
/// the speed.
pub(crate) fn stay_on_one_core() {
    // SAFETY: zeroed memory is a valid empty CPU set, and a valid priority of 0; the pointers are
    // valid.
    unsafe {
        let mut cores = std::mem::zeroed();
        let core = libc::sched_getcpu();
        if (0..libc::CPU_SETSIZE).contains(&core) {
            libc::CPU_SET(core as usize, &mut cores);
            libc::sched_setaffinity(0, size_of_val(&cores), &cores);
        }
        if libc::sched_getscheduler(0) == libc::SCHED_OTHER {
            libc::sched_setscheduler(0, libc::SCHED_BATCH, &std::mem::zeroed());
        }
    }
}

/// Kills this process when the thread that has started it ends.
fn end_with_parent() {
    // SAFETY: this `prctl` call takes no pointers.
    unsafe { libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL as libc::c_ulong) };
}

/// Makes the worker die with this thread, and turns off address randomisation if that is allowed.
pub(crate) fn prepare_worker(command: &mut Command) {
    let prepare = || {
        end_with_parent();
        // SAFETY: `personality` takes no pointers.
        unsafe { libc::personality(libc::ADDR_NO_RANDOMIZE as libc::c_ulong) };
        Ok(())
    };
    // SAFETY: the closure only makes system calls.
    unsafe { command.pre_exec(prepare) };
}
