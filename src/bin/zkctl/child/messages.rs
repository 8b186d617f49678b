//! What zkctl and its helper process, the watchdog or the subreaper, send to each other.
//!
//! Each direction has its own socket, and each message is a line of JSON.

use std::ffi::OsString;
use std::io::{self, BufRead, BufReader, Write};
use std::marker::PhantomData;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::sync::Arc;

use parking_lot::Mutex;
use rustix::process::RawPid;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// From zkctl to the helper. The helper kills the command when these messages end.
#[derive(Clone, Deserialize, Serialize)]
pub(super) enum Message {
    /// The subreaper is to start this command. `shared_group` is zkctl's process group, if the
    /// command stays in it.
    Run { command: Vec<OsString>, shared_group: Option<RawPid> },
    /// The watchdog is to guard this first process, which zkctl has started in `group`.
    Watch { first: RawPid, group: RawPid },
}

/// From the subreaper to zkctl, about the command's first process.
#[derive(Deserialize, Serialize)]
pub(super) enum Report {
    Started { pid: RawPid },
    NotStarted { error: String },
    Ended { wait_status: i32 },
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
