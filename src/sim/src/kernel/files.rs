//! The simulated file descriptors, and their readiness: `epoll` and `eventfd`.

use std::collections::VecDeque;
use std::net::SocketAddr;

use libc::{EAGAIN, EBADF, EEXIST, EINVAL, ENOENT, EPOLLERR, EPOLLET, EPOLLHUP, EPOLLIN, EPOLLOUT};

use super::clock::{NEVER, Nanos};
use super::fd::{FIRST_FD, Fd, Result};
use super::scheduler::Wait;
use super::socket::Socket;
use super::{Kernel, ProcessId};

pub(crate) enum File {
    Socket(Socket),
    /// A listening socket: its address, and its backlog of connections to accept.
    Listener(SocketAddr, VecDeque<Fd>),
    Epoll(Vec<Interest>),
    EventFd(u64),
}

pub(crate) struct Interest {
    fd: Fd,
    events: i32,
    data: u64,
    /// Whether the file has changed since `epoll_wait` last checked it.
    has_edge: bool,
}

pub(crate) struct Descriptor {
    pub(super) file: File,
    pub(super) owner: ProcessId,
    /// The reference count. `dup` increments the count, and returns the same descriptor. 0 means
    /// closed.
    pub(crate) ref_count: u32,
    pub(crate) is_nonblocking: bool,
    pub(crate) read_timeout: Nanos,
    pub(crate) write_timeout: Nanos,
    epolls: Vec<Fd>,
}

impl Kernel {
    pub(crate) fn open(&mut self, file: File, is_nonblocking: bool) -> Fd {
        self.files.push(Descriptor {
            file,
            owner: self.acting_process(),
            ref_count: 1,
            is_nonblocking,
            read_timeout: NEVER,
            write_timeout: NEVER,
            epolls: Vec::new(),
        });
        FIRST_FD + (self.files.len() - 1) as Fd
    }

    /// Returns a descriptor, even if it is closed.
    pub(super) fn any_descriptor(&mut self, fd: Fd) -> &mut Descriptor {
        &mut self.files[(fd - FIRST_FD) as usize]
    }

    /// Returns a descriptor that is open.
    pub(crate) fn descriptor(&mut self, fd: Fd) -> Result<&mut Descriptor> {
        let index = usize::try_from(fd.saturating_sub(FIRST_FD)).map_err(|_| EBADF)?;
        self.files.get_mut(index).filter(|descriptor| descriptor.ref_count > 0).ok_or(EBADF)
    }

    /// Returns the open descriptors of a process.
    pub(super) fn descriptors_of(&self, process: ProcessId) -> Vec<Fd> {
        let all = (FIRST_FD..).zip(&self.files);
        all.filter(|(_, it)| it.owner == process && it.ref_count > 0).map(|(fd, _)| fd).collect()
    }

    pub(crate) fn close(&mut self, fd: Fd) -> Result<()> {
        let descriptor = self.descriptor(fd)?;
        descriptor.ref_count -= 1;
        if descriptor.ref_count == 0 {
            for epoll in std::mem::take(&mut descriptor.epolls) {
                if let Ok(interests) = self.interests(epoll) {
                    interests.retain(|interest| interest.fd != fd);
                }
            }
            self.disconnect(fd);
        }
        Ok(())
    }

    pub(crate) fn close_all(&mut self, process: ProcessId) {
        for fd in self.descriptors_of(process) {
            while self.close(fd).is_ok() {}
        }
    }

    pub(crate) fn read(&mut self, fd: Fd, into: &mut [u8], peek: bool) -> Result<usize> {
        match &mut self.descriptor(fd)?.file {
            File::EventFd(0) => Err(EAGAIN),
            File::EventFd(count) => {
                *into.first_chunk_mut().ok_or(EINVAL)? = std::mem::take(count).to_ne_bytes();
                Ok(8)
            }
            _ => self.receive(fd, into, peek),
        }
    }

    pub(crate) fn write(&mut self, fd: Fd, bytes: &[u8]) -> Result<usize> {
        let File::EventFd(count) = &mut self.descriptor(fd)?.file else {
            return self.send(fd, bytes);
        };
        *count = count.saturating_add(u64::from_ne_bytes(*bytes.first_chunk().ok_or(EINVAL)?));
        self.notify(fd);
        Ok(8)
    }

    /// Returns the `events` that a file is ready for, and its error bits. `poll` uses the same bits
    /// as `epoll`.
    pub(crate) fn readiness(&mut self, fd: Fd, events: i32) -> i32 {
        let readable = |is: bool| if is { EPOLLIN } else { 0 };
        let all = match self.descriptor(fd).map(|descriptor| &descriptor.file) {
            Ok(File::Socket(_)) => self.socket_readiness(fd),
            Ok(File::Listener(_, backlog)) => readable(!backlog.is_empty()),
            Ok(File::EventFd(count)) => readable(*count > 0) | EPOLLOUT,
            Ok(File::Epoll(_)) => 0,
            Err(_) => EPOLLERR,
        };
        all & (events | EPOLLERR | EPOLLHUP)
    }

    /// Wakes the threads that wait for a change of this file.
    pub(super) fn notify(&mut self, fd: Fd) {
        self.wake_all(Wait::File(fd));
        self.wake_all(Wait::AnyFile);
        for at in 0..self.any_descriptor(fd).epolls.len() {
            let epoll = self.any_descriptor(fd).epolls[at];
            for interest in self.interests(epoll).into_iter().flatten() {
                interest.has_edge |= interest.fd == fd;
            }
            self.wake_all(Wait::File(epoll));
        }
    }

    fn interests(&mut self, epoll: Fd) -> Result<&mut Vec<Interest>> {
        match &mut self.descriptor(epoll)?.file {
            File::Epoll(interests) => Ok(interests),
            _ => Err(EINVAL),
        }
    }

    pub(crate) fn epoll_add(&mut self, epoll: Fd, fd: Fd, events: i32, data: u64) -> Result<()> {
        if self.descriptor(fd)?.epolls.contains(&epoll) {
            return Err(EEXIST);
        }
        self.interests(epoll)?.push(Interest { fd, events, data, has_edge: true });
        self.any_descriptor(fd).epolls.push(epoll);
        self.wake_all(Wait::File(epoll));
        Ok(())
    }

    pub(crate) fn epoll_remove(&mut self, epoll: Fd, fd: Fd) -> Result<()> {
        let epolls = &mut self.descriptor(fd)?.epolls;
        epolls.remove(epolls.iter().position(|other| *other == epoll).ok_or(ENOENT)?);
        self.interests(epoll)?.retain(|interest| interest.fd != fd);
        Ok(())
    }

    /// Returns the events and the data of up to `max_count` ready files. Fails with `EAGAIN` if no
    /// file is ready.
    pub(crate) fn epoll_take(&mut self, epoll: Fd, max_count: usize) -> Result<Vec<(i32, u64)>> {
        let mut interests = std::mem::take(self.interests(epoll)?);
        let mut ready = Vec::new();
        for interest in &mut interests {
            if ready.len() < max_count && (interest.has_edge || interest.events & EPOLLET == 0) {
                interest.has_edge = false;
                let events = self.readiness(interest.fd, interest.events);
                if events != 0 {
                    ready.push((events, interest.data));
                }
            }
        }
        *self.interests(epoll)? = interests;
        if ready.is_empty() { Err(EAGAIN) } else { Ok(ready) }
    }
}
