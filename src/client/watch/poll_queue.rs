//! A queue whose receiver has a file descriptor that a main loop can poll.
//!
//! The descriptor is one end of a socket pair. It holds a byte or two while the receiver may have
//! something to receive, however many items are queued:
//!
//! ```text
//! send:      queue the item ─▶ signalled.swap(true)  ─ was false ─▶ write the byte
//! try_recv:  queue is empty ─▶ read the byte ─▶ signalled.swap(false) ─▶ look once more
//! ```
//!
//! Both swap the same value. If the sender's swap comes first and finds the old signal, the
//! receiver's swap reads it, and its second look finds the item. If the receiver's swap comes
//! first, the sender writes a new byte.

use std::fmt;
use std::io::{self, Read, Write};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, RawFd};
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crossbeam_channel::{Receiver, Sender, unbounded};

/// Creates a queue that passes events from the client's callbacks to a main loop that polls file
/// descriptors.
///
/// The loop polls the [receiver](PollReceiver) together with its other descriptors. The receiver is
/// readable while the queue contains items. Callbacks send the items, each with its own clone of
/// the [sender](PollSender). The queue is unbounded, so sending never blocks.
///
/// ```no_run
/// use std::os::fd::AsRawFd;
/// use zookeeper_blocking::{Client, poll_queue};
///
/// let (sender, receiver) = poll_queue()?;
/// let zk = Client::builder("localhost:2181").on_state(move |state| sender.send(state)).start()?;
///
/// let descriptor = receiver.as_raw_fd(); // for poll, epoll, kqueue or select
/// // In the loop, whenever the descriptor is readable:
/// while let Some(state) = receiver.try_recv() {
///     println!("{state}");
/// }
/// # let _ = (zk, descriptor);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
///
/// Available on Unix.
///
/// # Errors
/// The system's error if it has no more file descriptors.
#[doc(alias = "zookeeper_interest")]
pub fn poll_queue<T>() -> io::Result<(PollSender<T>, PollReceiver<T>)> {
    let (write, read) = UnixStream::pair()?;
    write.set_nonblocking(true)?;
    read.set_nonblocking(true)?;
    let (sender, receiver) = unbounded();
    let signal = Arc::new(Signal { is_set: AtomicBool::new(false), write });
    let own = signal.clone();
    Ok((PollSender { items: sender, signal }, PollReceiver { items: receiver, signal: own, read }))
}

/// The sending end of a [`poll_queue`]. Can be cloned and shared between threads.
pub struct PollSender<T> {
    items: Sender<T>,
    signal: Arc<Signal>,
}

/// The receiving end of a [`poll_queue`]. Its file descriptor is readable while the queue contains
/// items.
pub struct PollReceiver<T> {
    items: Receiver<T>,
    signal: Arc<Signal>,
    read: UnixStream,
}

struct Signal {
    is_set: AtomicBool,
    write: UnixStream,
}

impl Signal {
    fn set(&self) {
        if !self.is_set.swap(true, Ordering::SeqCst) {
            // The socket never holds more than two bytes, so this neither blocks nor fails.
            let _ = (&self.write).write(&[1]);
        }
    }
}

impl<T> PollSender<T> {
    /// Queues `item` and makes the receiver's descriptor readable. Does not block. The item is dropped if the
    /// receiver no longer exists.
    pub fn send(&self, item: T) {
        if self.items.send(item).is_ok() {
            self.signal.set();
        }
    }
}

impl<T> PollReceiver<T> {
    /// Returns the next item, or `None` if the queue is empty. Does not block.
    ///
    /// Call this until it returns `None`, and only then poll the descriptor again. Otherwise the
    /// descriptor stays readable.
    pub fn try_recv(&self) -> Option<T> {
        if let Ok(item) = self.items.try_recv() {
            return Some(item);
        }
        // There are two bytes if an item came between the last read and the swap below.
        let _ = (&self.read).read(&mut [0; 2]);
        self.signal.is_set.swap(false, Ordering::SeqCst);
        let item = self.items.try_recv().ok()?;
        // There may be more items behind this one.
        self.signal.set();
        Some(item)
    }
}

impl<T> Clone for PollSender<T> {
    fn clone(&self) -> Self {
        Self { items: self.items.clone(), signal: self.signal.clone() }
    }
}

impl<T> AsFd for PollReceiver<T> {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.read.as_fd()
    }
}

impl<T> AsRawFd for PollReceiver<T> {
    fn as_raw_fd(&self) -> RawFd {
        self.read.as_raw_fd()
    }
}

impl<T> fmt::Debug for PollSender<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PollSender").finish_non_exhaustive()
    }
}

impl<T> fmt::Debug for PollReceiver<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PollReceiver").field("fd", &self.as_raw_fd()).finish_non_exhaustive()
    }
}
