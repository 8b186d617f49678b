//! What zkctl and its helper process, the watchdog or the subreaper, send to each other.
//!
//! Each direction has its own socket, and each message is a line of JSON.

use std::ffi::OsString;
use std::io::{self, BufRead, BufReader, Write};
use std::marker::PhantomData;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::retry_on_intr;
use rustix::process::RawPid;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// From zkctl to the helper. The helper kills the command when these messages end.
#[derive(Clone, Deserialize, Serialize)]
pub(super) enum Message {
    /// The subreaper is to start this command. `shared_group` is zkctl's process group, if the
    /// command stays in it.
    Run { command: Vec<OsString>, shared_group: Option<RawPid>, mark: String },
    /// The subreaper is to spare these processes, and not those that look like daemons later.
    Spare(Spared),
    /// The watchdog is to guard this first process, which zkctl has started in `group`.
    Watch { first: RawPid, group: RawPid },
    /// Replaces the previous deadline.
    Deadline(Deadline),
}

/// The descendants that are no part of the command's work, with all their own descendants.
#[derive(Clone, Default, Deserialize, Serialize)]
pub(super) struct Spared {
    /// The Unix sessions of daemons.
    pub(super) sessions: Vec<RawPid>,
    /// Whether an orphan that ignores SIGHUP is spared too.
    pub(super) nohup: bool,
}

/// When the helper acts for a silent zkctl, and how.
#[derive(Clone, Copy, Deserialize, Serialize)]
pub(super) struct Deadline {
    /// Counts from when the helper reads it, so that old messages cannot make it act early.
    pub(super) timeout: Duration,
    pub(super) action: Action,
    /// Whether the session's own deadline is still ahead, so that the command may work.
    pub(super) is_held: bool,
    /// Whether zkctl has begun to end the command, whose background jobs must then end too.
    pub(super) is_ending: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Deserialize, Serialize)]
pub(super) enum Action {
    Kill,
    Pause,
}

/// From the subreaper to zkctl, about the command's first process.
#[derive(Deserialize, Serialize)]
pub(super) enum Report {
    Started { pid: RawPid },
    NotStarted { error: String },
    Stopped { signal: i32 },
    Ended(FirstEnd),
}

#[derive(Clone, Copy, Deserialize, Serialize)]
pub(super) struct FirstEnd {
    pub(super) wait_status: i32,
    /// Whether the process has become the command's program.
    pub(super) has_started: bool,
    /// Whether it has left no descendant.
    pub(super) was_last: bool,
}

/// The socket closes when the last clone is dropped.
#[derive(Clone)]
pub(super) struct Writer<T>(Arc<Mutex<UnixStream>>, PhantomData<T>);

impl<T: Serialize> Writer<T> {
    pub(super) fn new(socket: impl Into<OwnedFd>) -> Self {
        Self(Arc::new(Mutex::new(socket.into().into())), PhantomData)
    }

    /// Blocks while the socket is full. Ignores an error, which means that the other process has
    /// ended.
    pub(super) fn send(&self, message: &T) {
        // Serializing text and numbers cannot fail.
        let mut line = serde_json::to_vec(message).unwrap_or_default();
        line.push(b'\n');
        let _ = self.0.lock().write_all(&line);
    }
}

pub(super) struct Reader<T>(BufReader<UnixStream>, PhantomData<T>);

impl<T: DeserializeOwned> Reader<T> {
    pub(super) fn new(socket: impl Into<OwnedFd>) -> Self {
        Self(BufReader::new(socket.into().into()), PhantomData)
    }

    /// Returns `None` if the other process has ended. An error counts as its end too.
    pub(super) fn receive(&mut self) -> Option<T> {
        let mut line = String::new();
        self.0.read_line(&mut line).ok()?;
        serde_json::from_str(&line).ok()
    }

    /// Waits until there is something to receive, and returns true if `time` comes first.
    pub(super) fn is_silent_until(&self, time: Instant) -> bool {
        // `poll` checks the socket before the clock, so this is right after a stop of this process
        // too. A socket's read timeout would not do, because Linux may extend it by an eighth.
        let wait = || {
            let timeout = Timespec::try_from(time.saturating_duration_since(Instant::now())).ok();
            poll(&mut [PollFd::new(self.0.get_ref(), PollFlags::IN)], timeout.as_ref())
        };
        self.0.buffer().is_empty() && retry_on_intr(wait) == Ok(0)
    }
}

/// Both ends of the socket to a helper that has not been started yet.
pub(super) struct HelperInput {
    pub(super) writer: Writer<Message>,
    pub(super) helper_end: OwnedFd,
}

impl HelperInput {
    pub(super) fn new() -> io::Result<Self> {
        let (own_end, helper_end) = UnixStream::pair()?;
        Ok(Self { writer: Writer::new(own_end), helper_end: helper_end.into() })
    }
}
