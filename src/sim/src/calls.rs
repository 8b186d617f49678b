//! The behaviour of the replaced libc functions, in safe Rust.

use std::net::SocketAddr;

use libc::{EAGAIN, EINPROGRESS, ETIMEDOUT};

use crate::kernel::clock::{ClockKind, NEVER, Nanos};
use crate::kernel::fd::{FIRST_FD, Fd, Result};
use crate::kernel::scheduler::Wait;
use crate::kernel::{self, Kernel};
use crate::{ending, threads};

pub(crate) fn now(clock_kind: ClockKind) -> Nanos {
    let time = kernel::with(|kernel| {
        kernel.processes[kernel.acting_process()].clock.read(clock_kind, kernel.now)
    });
    // Preempt after the read, so that the time can be stale when the caller gets it.
    threads::preempt();
    time
}

/// Converts a timeout on the caller's clock to a deadline in true time. If `absolute_on` names a
/// clock, `time` is a reading of that clock. If it is `None`, `time` is a duration from now.
pub(crate) fn deadline(time: Nanos, absolute_on: Option<ClockKind>) -> Nanos {
    kernel::with(|kernel| {
        let clock = kernel.processes[kernel.acting_process()].clock;
        let reading = absolute_on.map_or(0, |clock_kind| clock.read(clock_kind, kernel.now));
        if time == NEVER {
            NEVER
        } else {
            clock.deadline_after(time.saturating_sub(reading), kernel.now)
        }
    })
}

/// Returns the deadline for a timeout of `poll` or `epoll_wait`.
fn deadline_ms(timeout: i32) -> Nanos {
    u64::try_from(timeout).map_or(NEVER, |ms| deadline(ms * 1_000_000, None))
}

pub(crate) fn sleep(until: Nanos) {
    threads::wait(Wait::Sleep, until);
    threads::preempt();
}

pub(crate) fn futex_wait(address: usize, until: Nanos) -> Result<usize> {
    let is_woken = threads::wait(Wait::Futex(address), until).is_some();
    threads::preempt();
    if is_woken { Ok(0) } else { Err(ETIMEDOUT) }
}

pub(crate) fn futex_wake(address: usize, max_count: usize) -> usize {
    let woken = kernel::with(|kernel| kernel.wake_futex(address, max_count));
    threads::preempt();
    woken
}

pub(crate) fn fill_random(bytes: &mut [u8]) -> usize {
    kernel::with(|kernel| kernel.current_thread().random.fill(bytes));
    bytes.len()
}

/// Repeats `attempt` after each wake-up, while it fails with `EAGAIN` and the deadline `until` has
/// not passed.
fn retry_while_blocked<T>(
    wait: Wait,
    until: Nanos,
    attempt: &mut dyn FnMut(&mut Kernel) -> Result<T>,
) -> Result<T> {
    threads::stop_if_dying();
    let mut is_last = until <= kernel::with(|kernel| kernel.now);
    loop {
        let result = kernel::with(&mut *attempt);
        if is_last || !matches!(result, Err(EAGAIN)) {
            threads::preempt();
            return result;
        }
        is_last = threads::wait(wait, until).is_none();
    }
}

/// Selects the read timeout or the write timeout of a file.
#[derive(Clone, Copy)]
enum Access {
    Read,
    Write,
}

/// Retries `attempt` until the file's timeout. Tries once if the file or `flags` are non-blocking.
fn blocking_io<T>(
    fd: Fd,
    access: Access,
    flags: i32,
    mut attempt: impl FnMut(&mut Kernel) -> Result<T>,
) -> Result<T> {
    let timeout = kernel::with(|kernel| {
        kernel.descriptor(fd).map(|it| match access {
            _ if it.is_nonblocking || flags & libc::MSG_DONTWAIT != 0 => 0,
            Access::Read => it.read_timeout,
            Access::Write => it.write_timeout,
        })
    })?;
    retry_while_blocked(Wait::File(fd), deadline(timeout, None), &mut attempt)
}

pub(crate) fn read(fd: Fd, into: &mut [u8], flags: i32) -> Result<usize> {
    blocking_io(fd, Access::Read, flags, |kernel| {
        kernel.read(fd, into, flags & libc::MSG_PEEK != 0)
    })
}

pub(crate) fn write(fd: Fd, bytes: &[u8], flags: i32) -> Result<usize> {
    blocking_io(fd, Access::Write, flags, |kernel| kernel.write(fd, bytes))
}

/// Records the program's standard output and standard error as events.
pub(crate) fn print(bytes: &[u8]) -> usize {
    let text = String::from_utf8_lossy(bytes);
    kernel::try_with(|kernel| kernel.print(&text));
    bytes.len()
}

pub(crate) fn accept(fd: Fd, flags: i32) -> Result<(Fd, SocketAddr)> {
    blocking_io(fd, Access::Read, 0, |kernel| {
        let accepted = kernel.accept(fd)?;
        kernel.descriptor(accepted)?.is_nonblocking = flags & libc::SOCK_NONBLOCK != 0;
        Ok((accepted, kernel.peer_address(accepted)?))
    })
}

pub(crate) fn connect(fd: Fd, to: SocketAddr) -> Result<()> {
    threads::stop_if_dying();
    kernel::with(|kernel| kernel.connect(fd, to))?;
    let connected = blocking_io(fd, Access::Write, 0, |kernel| kernel.check_connected(fd));
    connected.map_err(|errno| if errno == EAGAIN { EINPROGRESS } else { errno })
}

pub(crate) fn epoll_control(epoll: Fd, op: i32, fd: Fd, events: i32, data: u64) -> Result<()> {
    require_simulated(fd, "epoll_ctl");
    kernel::with(|kernel| {
        if op != libc::EPOLL_CTL_ADD {
            kernel.epoll_remove(epoll, fd)?;
        }
        if op == libc::EPOLL_CTL_DEL { Ok(()) } else { kernel.epoll_add(epoll, fd, events, data) }
    })
}

pub(crate) fn epoll_wait(epoll: Fd, max_count: usize, timeout_ms: i32) -> Result<Vec<(i32, u64)>> {
    let take = &mut |kernel: &mut Kernel| kernel.epoll_take(epoll, max_count);
    match retry_while_blocked(Wait::File(epoll), deadline_ms(timeout_ms), take) {
        Err(EAGAIN) => Ok(Vec::new()),
        ready => ready,
    }
}

pub(crate) fn poll(files: &mut [libc::pollfd], timeout_ms: i32) -> usize {
    files.iter().filter(|it| it.fd >= 0).for_each(|it| require_simulated(it.fd, "poll"));
    let count_ready = &mut |kernel: &mut Kernel| {
        for it in files.iter_mut() {
            it.revents =
                if it.fd < 0 { 0 } else { kernel.readiness(it.fd, it.events.into()) as i16 };
        }
        let ready = files.iter().filter(|it| it.revents != 0).count();
        if ready > 0 { Ok(ready) } else { Err(EAGAIN) }
    };
    retry_while_blocked(Wait::AnyFile, deadline_ms(timeout_ms), count_ready).unwrap_or(0)
}

/// Ends the caller's process as a kill does, or fails the seed if the caller belongs to the
/// scenario. `call` is how the report names the call.
pub(crate) fn exit(call: &str) -> ! {
    let process = kernel::with(|kernel| kernel.current_thread().process);
    if !kernel::with(|kernel| kernel.processes[process].is_under_test) {
        ending::fail("exit", &format!("{call} was called"), false);
    }
    kernel::with(|kernel| kernel.has_seen_exit = true);
    // A kill, or the exit of another thread, may have come first.
    threads::stop_if_dying();
    threads::stop_process(process);
    kernel::with(|kernel| {
        let it = &mut kernel.processes[process];
        it.is_killed = true;
        it.has_exited = true;
        let event = format!("{} calls {call}", it.name);
        kernel.record_event(&event);
        kernel.close_all(process);
        kernel.remove_thread(kernel.running_thread);
    });
    loop {
        threads::wait(Wait::Sleep, NEVER);
    }
}

fn require_simulated(fd: Fd, call: &str) {
    if fd < FIRST_FD {
        let why = format!("{call} on descriptor {fd}, which is neither TCP nor an eventfd");
        ending::fail(ending::NOT_SIMULATED_CHECK, &why, true);
    }
}
