//! The functions of libc that are replaced. A program's own definition wins over the library's.
//!
//! Each function converts its pointers, and leaves the rest to [`calls`] and the kernel. For a
//! thread that is not simulated, and for a real descriptor, it calls the real function. The
//! variadic functions are declared with their longest list of arguments, which are all passed in
//! registers.

use std::ffi::CStr;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::slice;
use std::sync::atomic::{AtomicU32, Ordering};

use libc::{
    EAFNOSUPPORT, EAGAIN, EINVAL, ENOTCONN, addrinfo, c_char, c_int, c_long, c_uint, c_void,
    epoll_event, iovec, msghdr, pollfd, pthread_t, sockaddr, socklen_t, timespec, timeval,
};

use crate::kernel::clock::{ClockKind, NEVER, Nanos, SECOND};
use crate::kernel::fd::{FIRST_FD, Result};
use crate::kernel::files::File;
use crate::kernel::{self, socket::Socket};
use crate::{calls, ending, thread_mode, threads};

/// Defines functions whose bodies return a number or an `errno`.
macro_rules! replace {
    ($(fn $name:ident($($arg:ident: $type:ty),*) -> $result:ty, if $applies:expr => $body:expr;)*) => {$(
        #[unsafe(no_mangle)]
        unsafe extern "C" fn $name($($arg: $type),*) -> $result {
            if !(thread_mode::is_simulated() && $applies) {
                return real!($name($($arg => $type),*) -> $result);
            }
            let body = || -> Result<usize> { $body };
            body().map_or_else(|errno| { *libc::__errno_location() = errno; -1 }, |n| n as $result)
        }
    )*};
}

type StartRoutine = unsafe extern "C-unwind" fn(*mut c_void) -> *mut c_void;

replace! {
    // ---- threads ----

    fn pthread_create(id: *mut pthread_t, options: usize, run: StartRoutine, arg: *mut c_void) -> c_int, if true => {
        let (thread, park_futex) = kernel::with(|kernel| {
            let thread = kernel.add_thread();
            (thread, kernel.threads[thread].park_futex)
        });
        let start = Box::into_raw(Box::new((park_futex, run, arg))).cast();
        let error = real!(pthread_create(
            id => *mut pthread_t, options => usize, thread_main => StartRoutine,
            start => *mut c_void
        ) -> c_int);
        kernel::with(|kernel| match error {
            0 => kernel.threads[thread].pthread = *id as usize,
            _ => kernel.remove_thread(thread),
        });
        threads::preempt();
        Ok(error as usize)
    };
    fn pthread_join(id: pthread_t, result: usize) -> c_int, if { threads::join(id as usize); false } => Ok(0);
    fn pthread_setname_np(id: pthread_t, name: *const c_char) -> c_int, if id == libc::pthread_self() => {
        let name = CStr::from_ptr(name).to_string_lossy();
        kernel::with(|kernel| _ = kernel.current_thread().name.get_or_insert_with(|| name.to_string()));
        Ok(0)
    };
    fn sched_yield() -> c_int, if true => { threads::yield_now(); Ok(0) };
    fn syscall(number: c_long, a: usize, b: usize, c: usize, d: usize, e: usize, f: usize) -> c_long,
    if number == libc::SYS_futex || number == libc::SYS_getrandom => match number {
        libc::SYS_futex => futex(a, b as c_int, c as u32, d as _),
        _ => Ok(calls::fill_random(bytes_mut(a as _, b))),
    };
    fn getpid() -> c_int, if true => {
        Ok(kernel::with(|kernel| kernel.processes[kernel.acting_process()].pid) as usize)
    };
    fn getrandom(into: *mut u8, len: usize, flags: c_uint) -> isize, if true => {
        Ok(calls::fill_random(bytes_mut(into, len)))
    };

    // ---- time ----

    fn clock_gettime(clock: c_int, into: *mut timespec) -> c_int, if true => {
        let now = calls::now(clock_kind(clock));
        (*into).tv_sec = (now / SECOND) as _;
        (*into).tv_nsec = (now % SECOND) as _;
        Ok(0)
    };
    fn nanosleep(time: *const timespec, left: usize) -> c_int, if true => {
        calls::sleep(calls::deadline(timespec_nanos(time), None));
        Ok(0)
    };
    fn clock_nanosleep(clock: c_int, flags: c_int, time: *const timespec, left: usize) -> c_int, if true => {
        let absolute_on = if flags == 0 { None } else { Some(clock_kind(clock)) };
        calls::sleep(calls::deadline(timespec_nanos(time), absolute_on));
        Ok(0)
    };

    // ---- descriptors ----

    fn close(fd: c_int) -> c_int, if fd >= FIRST_FD => kernel::with(|kernel| kernel.close(fd)).map(|()| 0);
    fn fcntl(fd: c_int, command: c_int, arg: usize) -> c_int,
    if fd >= FIRST_FD => simulated_fcntl(fd, command, arg);
    fn fcntl64(fd: c_int, command: c_int, arg: usize) -> c_int,
    if fd >= FIRST_FD => simulated_fcntl(fd, command, arg);
    fn ioctl(fd: c_int, request: libc::Ioctl, arg: *const c_int) -> c_int, if fd >= FIRST_FD => match request {
        libc::FIONBIO => simulated_fcntl(
            fd, libc::F_SETFL, if *arg == 0 { 0 } else { libc::O_NONBLOCK as usize }
        ),
        _ => Err(EINVAL),
    };
    fn read(fd: c_int, into: *mut c_void, len: usize) -> isize, if fd >= FIRST_FD => {
        calls::read(fd, bytes_mut(into.cast(), len), 0)
    };
    fn recv(fd: c_int, into: *mut u8, len: usize, flags: c_int) -> isize, if fd >= FIRST_FD => {
        calls::read(fd, bytes_mut(into, len), flags)
    };
    fn readv(fd: c_int, parts: *const iovec, count: c_int) -> isize, if fd >= FIRST_FD => {
        calls::read(fd, first_nonempty_buffer(parts, count as usize), 0)
    };
    fn write(fd: c_int, from: *const c_void, len: usize) -> isize, if fd >= FIRST_FD || fd == 1 || fd == 2 => {
        let bytes = bytes(from.cast(), len);
        if fd >= FIRST_FD { calls::write(fd, bytes, 0) } else { Ok(calls::print(bytes)) }
    };
    fn send(fd: c_int, from: *mut u8, len: usize, flags: c_int) -> isize, if fd >= FIRST_FD => {
        calls::write(fd, bytes(from, len), flags)
    };
    fn writev(fd: c_int, parts: *const iovec, count: c_int) -> isize, if fd >= FIRST_FD => {
        calls::write(fd, &concat_buffers(parts, count as usize), 0)
    };
    fn sendmsg(fd: c_int, message: *const msghdr, flags: c_int) -> isize, if fd >= FIRST_FD => {
        calls::write(fd, &concat_buffers((*message).msg_iov, (*message).msg_iovlen), flags)
    };

    // ---- readiness ----

    fn eventfd(count: c_uint, flags: c_int) -> c_int, if true => {
        open(File::EventFd(count.into()), flags & libc::EFD_NONBLOCK != 0)
    };
    fn epoll_create1(flags: c_int) -> c_int, if true => open(File::Epoll(Vec::new()), false);
    fn epoll_ctl(epoll: c_int, op: c_int, fd: c_int, event: *const epoll_event) -> c_int, if epoll >= FIRST_FD => {
        let (events, data) = event.as_ref().map_or((0, 0), |event| (event.events as i32, event.u64));
        calls::epoll_control(epoll, op, fd, events, data).map(|()| 0)
    };
    fn epoll_wait(epoll: c_int, into: *mut epoll_event, max: c_int, ms: c_int) -> c_int, if epoll >= FIRST_FD => {
        let ready = calls::epoll_wait(epoll, usize::try_from(max).map_err(|_| EINVAL)?, ms)?;
        for (at, &(events, data)) in ready.iter().enumerate() {
            into.add(at).write(epoll_event { events: events as u32, u64: data });
        }
        Ok(ready.len())
    };
    fn poll(files: *mut pollfd, count: libc::nfds_t, ms: c_int) -> c_int,
    if (0..count as usize).any(|at| (*files.add(at)).fd >= FIRST_FD) => {
        Ok(calls::poll(slice::from_raw_parts_mut(files, count as usize), ms))
    };

    // ---- sockets ----

    fn socket(family: c_int, kind: c_int, protocol: c_int) -> c_int, if family != libc::AF_UNIX => {
        if kind & 0xff != libc::SOCK_STREAM {
            return Err(libc::EPROTONOSUPPORT);
        }
        open(File::Socket(Socket::default()), kind & libc::SOCK_NONBLOCK != 0)
    };
    fn bind(fd: c_int, address: *const sockaddr, len: socklen_t) -> c_int, if fd >= FIRST_FD => {
        let address = read_address(address)?;
        kernel::with(|kernel| kernel.bind(fd, address)).map(|()| 0)
    };
    fn listen(fd: c_int, backlog: c_int) -> c_int, if fd >= FIRST_FD => {
        kernel::with(|kernel| kernel.listen(fd)).map(|()| 0)
    };
    fn accept4(fd: c_int, peer: *mut sockaddr, len: *mut socklen_t, flags: c_int) -> c_int, if fd >= FIRST_FD => {
        let (accepted, address) = calls::accept(fd, flags)?;
        write_address(address, peer, len);
        Ok(accepted as usize)
    };
    fn connect(fd: c_int, to: *const sockaddr, len: socklen_t) -> c_int, if fd >= FIRST_FD => {
        calls::connect(fd, read_address(to)?).map(|()| 0)
    };
    fn shutdown(fd: c_int, how: c_int) -> c_int, if fd >= FIRST_FD => {
        kernel::with(|kernel| kernel.shutdown(fd, how)).map(|()| 0)
    };
    fn getsockname(fd: c_int, into: *mut sockaddr, len: *mut socklen_t) -> c_int, if fd >= FIRST_FD => {
        write_address(kernel::with(|kernel| kernel.local_address(fd))?, into, len);
        Ok(0)
    };
    fn getpeername(fd: c_int, into: *mut sockaddr, len: *mut socklen_t) -> c_int, if fd >= FIRST_FD => {
        kernel::with(|kernel| kernel.check_connected(fd)).map_err(|_| ENOTCONN)?;
        write_address(kernel::with(|kernel| kernel.peer_address(fd))?, into, len);
        Ok(0)
    };
    // Only the timeouts have an effect.
    fn setsockopt(fd: c_int, level: c_int, name: c_int, value: *const timeval, len: socklen_t) -> c_int,
    if fd >= FIRST_FD => with_timeout_option(fd, level, name, |timeout| {
        let time = timespec_nanos(&timespec {
            tv_sec: (*value).tv_sec, tv_nsec: (*value).tv_usec * 1000
        });
        *timeout = if time == 0 { NEVER } else { time };
    });
    // Apart from the timeouts and `SO_ERROR`, all options read as zero.
    fn getsockopt(fd: c_int, level: c_int, name: c_int, into: *mut u8, len: *mut socklen_t) -> c_int,
    if fd >= FIRST_FD => {
        into.write_bytes(0, *len as usize);
        if level == libc::SOL_SOCKET && name == libc::SO_ERROR {
            into.cast::<c_int>().write_unaligned(kernel::with(|kernel| kernel.socket_error(fd)));
        }
        with_timeout_option(fd, level, name, |&mut time| if time != NEVER {
            let time = timeval { tv_sec: (time / SECOND) as _, tv_usec: (time % SECOND / 1000) as _ };
            into.cast::<timeval>().write_unaligned(time);
        })
    };
    // This function never asks a name server.
    fn getaddrinfo(name: *const c_char, port: usize, hints: *const addrinfo, found: usize) -> c_int, if true => {
        let is_localhost = !name.is_null() && CStr::from_ptr(name) == c"localhost";
        let name = if is_localhost { c"127.0.0.1".as_ptr() } else { name };
        let mut hints = hints.as_ref().copied().unwrap_or(std::mem::zeroed());
        hints.ai_flags = hints.ai_flags & !libc::AI_ADDRCONFIG | libc::AI_NUMERICHOST;
        Ok(real!(getaddrinfo(
            name => *const c_char, port => usize, &hints => *const addrinfo, found => usize
        ) -> c_int) as usize)
    };

    // ---- the end of the process ----

    // `std::process::exit` lets only its first caller reach `exit`. Later callers wait in `pause`,
    // so their exit codes are unknown.
    fn pause() -> c_int, if kernel::with(|kernel| kernel.has_seen_exit) => calls::exit("exit");
    fn abort() -> c_int, if true => ending::fail("abort", "the program has aborted", false);
}

#[unsafe(no_mangle)]
unsafe extern "C" fn exit(code: c_int) -> ! {
    if thread_mode::is_simulated() {
        calls::exit(&format!("exit({code})"));
    }
    real!(exit(code => c_int) -> !)
}

unsafe extern "C" {
    fn __cxa_thread_atexit_impl(run: extern "C" fn(usize), arg: usize, library: usize) -> c_int;
}

unsafe extern "C-unwind" fn thread_main(start: *mut c_void) -> *mut c_void {
    extern "C" fn end(_: usize) {
        threads::on_thread_exit();
    }
    let start = start.cast::<(&'static AtomicU32, StartRoutine, *mut c_void)>();
    threads::on_thread_start((*start).0);
    let (_, run, arg) = *Box::from_raw(start);
    // Register `end` first, so that it runs last: after the destructors of the thread-locals.
    __cxa_thread_atexit_impl(end, 0, end as *const () as usize);
    run(arg)
}

unsafe fn futex(address: usize, op: c_int, value: u32, time: *const timespec) -> Result<usize> {
    let is_wall = op & libc::FUTEX_CLOCK_REALTIME != 0;
    let clock_kind = match op & libc::FUTEX_CMD_MASK {
        libc::FUTEX_WAKE | libc::FUTEX_WAKE_BITSET => {
            return Ok(calls::futex_wake(address, value as usize));
        }
        libc::FUTEX_WAIT => None,
        libc::FUTEX_WAIT_BITSET => {
            Some(if is_wall { ClockKind::Wall } else { ClockKind::Monotonic })
        }
        op => ending::fail(ending::NOT_SIMULATED_CHECK, &format!("the futex operation {op}"), true),
    };
    if AtomicU32::from_ptr(address as _).load(Ordering::Relaxed) != value {
        return Err(EAGAIN);
    }
    calls::futex_wait(address, calls::deadline(timespec_nanos(time), clock_kind))
}

fn clock_kind(clock: c_int) -> ClockKind {
    match clock {
        libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE => ClockKind::Wall,
        libc::CLOCK_BOOTTIME => ClockKind::Boot,
        _ => ClockKind::Monotonic,
    }
}

unsafe fn timespec_nanos(time: *const timespec) -> Nanos {
    let Some(time) = time.as_ref() else { return NEVER };
    (time.tv_sec.max(0) as u64).saturating_mul(SECOND).saturating_add(time.tv_nsec as u64)
}

fn open(file: File, is_nonblocking: bool) -> Result<usize> {
    Ok(kernel::with(|kernel| kernel.open(file, is_nonblocking)) as usize)
}

fn simulated_fcntl(fd: c_int, command: c_int, arg: usize) -> Result<usize> {
    // These commands succeed even on a closed descriptor, such as one of a killed process. `std`
    // aborts if they fail for a descriptor that it owns.
    if matches!(command, libc::F_GETFD | libc::F_SETFD) {
        return Ok(0);
    }
    let nonblocking = libc::O_NONBLOCK as usize;
    kernel::with(|kernel| {
        let descriptor = kernel.descriptor(fd)?;
        match command {
            libc::F_GETFL => return Ok(if descriptor.is_nonblocking { nonblocking } else { 0 }),
            libc::F_SETFL => descriptor.is_nonblocking = arg & nonblocking != 0,
            libc::F_DUPFD | libc::F_DUPFD_CLOEXEC => descriptor.ref_count += 1,
            _ => return Err(EINVAL),
        }
        Ok(if command == libc::F_SETFL { 0 } else { fd as usize })
    })
}

/// If the socket option is the read or write timeout, calls `act` with that timeout.
fn with_timeout_option(
    fd: c_int,
    level: c_int,
    name: c_int,
    act: impl FnOnce(&mut Nanos),
) -> Result<usize> {
    kernel::with(|kernel| {
        let descriptor = kernel.descriptor(fd)?;
        match (level, name) {
            (libc::SOL_SOCKET, libc::SO_RCVTIMEO) => act(&mut descriptor.read_timeout),
            (libc::SOL_SOCKET, libc::SO_SNDTIMEO) => act(&mut descriptor.write_timeout),
            _ => {}
        }
        Ok(0)
    })
}

unsafe fn bytes<'a>(start: *const u8, len: usize) -> &'a [u8] {
    if len == 0 { &[] } else { slice::from_raw_parts(start, len) }
}

unsafe fn bytes_mut<'a>(start: *mut u8, len: usize) -> &'a mut [u8] {
    if len == 0 { &mut [] } else { slice::from_raw_parts_mut(start, len) }
}

unsafe fn first_nonempty_buffer<'a>(parts: *const iovec, count: usize) -> &'a mut [u8] {
    let part = (0..count).map(|at| *parts.add(at)).find(|part| part.iov_len > 0);
    part.map_or(&mut [], |part| bytes_mut(part.iov_base.cast(), part.iov_len))
}

unsafe fn concat_buffers(parts: *const iovec, count: usize) -> Vec<u8> {
    let parts = (0..count).map(|at| *parts.add(at));
    parts.flat_map(|part| bytes(part.iov_base.cast(), part.iov_len)).copied().collect()
}

unsafe fn read_address(address: *const sockaddr) -> Result<SocketAddr> {
    // The port is at offset 2 in both `sockaddr_in` and `sockaddr_in6`. The IP address is at offset
    // 4 or 8.
    let raw = address.cast::<u8>();
    let port = u16::from_be_bytes(*raw.add(2).cast());
    match c_int::from((*address).sa_family) {
        libc::AF_INET => Ok((Ipv4Addr::from(*raw.add(4).cast::<[u8; 4]>()), port).into()),
        libc::AF_INET6 => Ok((Ipv6Addr::from(*raw.add(8).cast::<[u8; 16]>()), port).into()),
        _ => Err(EAFNOSUPPORT),
    }
}

unsafe fn write_address(address: SocketAddr, into: *mut sockaddr, len: *mut socklen_t) {
    let (family, rest) = match address {
        SocketAddr::V4(at) => (libc::AF_INET, [&at.ip().octets()[..], &[0; 8]].concat()),
        SocketAddr::V6(at) => (libc::AF_INET6, [&[0; 4], &at.ip().octets()[..], &[0; 4]].concat()),
    };
    let raw = [&(family as u16).to_ne_bytes(), &address.port().to_be_bytes(), &rest[..]].concat();
    if !into.is_null() {
        into.cast::<u8>().copy_from(raw.as_ptr(), raw.len().min(*len as usize));
        *len = raw.len() as socklen_t;
    }
}
