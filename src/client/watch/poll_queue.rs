//! A queue whose receiver has a file descriptor that a main loop can poll.
//!
//! The descriptor is one end of a socket pair. It holds a byte or two while the receiver may have
//! something to receive, however many items are queued:
//!
//! ```text
//! send:      queue the item ─▶ is_set.swap(true)  ─ was false ─▶ write the byte
//! try_recv:  queue is empty ─▶ read the byte ─▶ is_set.swap(false) ─▶ look once more
//! ```
//!
//! Both sides swap the same flag, so no item is missed. If the sender swaps first and finds the
//! flag still set, it writes no byte, but the receiver's second look finds the item. If the
//! receiver swaps first, the sender writes a new byte.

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
/// ```
/// # let Some(connect_string) = zookeeper_blocking::example_server() else { return Ok(()) };
/// use std::os::fd::AsRawFd;
/// use zookeeper_blocking::{Client, poll_queue};
///
/// let (sender, receiver) = poll_queue()?;
/// let zk = Client::builder(connect_string).on_state(move |state| sender.send(state)).start()?;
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
    let (write_end, read_end) = UnixStream::pair()?;
    write_end.set_nonblocking(true)?;
    read_end.set_nonblocking(true)?;
    let (sender, receiver) = unbounded();
    let signal = Arc::new(ReadySignal { is_set: AtomicBool::new(false), write_end });
    let own = signal.clone();
    Ok((
        PollSender { items: sender, signal },
        PollReceiver { items: receiver, signal: own, read_end },
    ))
}

/// The sending end of a [`poll_queue`], which you can clone and share between threads.
pub struct PollSender<T> {
    items: Sender<T>,
    signal: Arc<ReadySignal>,
}

/// The receiving end of a [`poll_queue`], for programs with their own event loop.
///
/// Its file descriptor is readable while the queue contains items, so you can poll it along with
/// your other descriptors.
pub struct PollReceiver<T> {
    items: Receiver<T>,
    signal: Arc<ReadySignal>,
    read_end: UnixStream,
}

struct ReadySignal {
    is_set: AtomicBool,
    write_end: UnixStream,
}

impl ReadySignal {
    fn set(&self) {
        if !self.is_set.swap(true, Ordering::SeqCst) {
            // The socket never holds more than two bytes, so this neither blocks nor fails.
            let _ = (&self.write_end).write(&[1]);
        }
    }
}

impl<T> PollSender<T> {
    /// Queues `item` and makes the receiver's descriptor readable. Does not block. The item is
    /// dropped if the receiver no longer exists.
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
        // Read up to two bytes: an item that arrived during the previous call may have left a
        // second byte.
        let _ = (&self.read_end).read(&mut [0; 2]);
        self.signal.is_set.swap(false, Ordering::SeqCst);
        let item = self.items.try_recv().ok()?;
        // More items may follow this item.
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
        self.read_end.as_fd()
    }
}

impl<T> AsRawFd for PollReceiver<T> {
    fn as_raw_fd(&self) -> RawFd {
        self.read_end.as_raw_fd()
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

#[cfg(test)]
mod tests {
    use std::thread;
    use std::time::Duration;

    use mio::net::UnixStream as Polled;
    use mio::{Events, Interest, Poll, Token};

    use super::*;

    /// Whether the descriptor becomes readable within `timeout`. Like `poll`, this is
    /// level-triggered: the descriptor is registered again each time.
    fn is_readable<T>(receiver: &PollReceiver<T>, timeout: Duration) -> bool {
        let mut poll = Poll::new().unwrap();
        let mut polled = Polled::from_std(receiver.as_fd().try_clone_to_owned().unwrap().into());
        poll.registry().register(&mut polled, Token(0), Interest::READABLE).unwrap();
        let mut events = Events::with_capacity(1);
        poll.poll(&mut events, Some(timeout)).unwrap();
        !events.is_empty()
    }

    #[test]
    fn descriptor_is_readable_exactly_while_items_wait() {
        let (sender, receiver) = poll_queue().unwrap();
        let is_ready = || is_readable(&receiver, Duration::ZERO);
        assert!(!is_ready() && receiver.try_recv().is_none());
        for _ in 0..3 {
            // More than a socket can hold, if each item wrote a byte.
            (0..300_000).for_each(|number| sender.send(number));
            assert!(is_ready());
            assert_eq!(receiver.try_recv(), Some(0));
            assert!(is_ready(), "others are behind it");
            assert!((1..300_000).all(|number| receiver.try_recv() == Some(number)));
            assert_eq!(receiver.try_recv(), None);
            assert!(!is_ready());
        }
        drop(receiver);
        sender.send(0);
    }

    #[test]
    fn descriptor_of_an_empty_queue_is_silent_whenever_the_last_item_came() {
        let (sender, receiver) = poll_queue().unwrap();
        sender.send(7);
        // An item that comes while the receiver finds the queue empty is signalled a second time.
        (&receiver.signal.write_end).write_all(&[1]).unwrap();
        assert_eq!((receiver.try_recv(), receiver.try_recv()), (Some(7), None));
        assert!(!is_readable(&receiver, Duration::ZERO));
    }

    /// A loop that sleeps whenever the queue reports that it is empty still receives everything.
    #[test]
    fn no_item_waits_while_the_descriptor_is_silent() {
        const SENDERS: usize = 3;
        const EACH: usize = 20_000;
        let (sender, receiver) = poll_queue().unwrap();
        for _ in 0..SENDERS {
            let sender = sender.clone();
            thread::spawn(move || (0..EACH).for_each(|number| sender.send(number)));
        }
        let mut received = 0;
        while received < SENDERS * EACH {
            while receiver.try_recv().is_some() {
                received += 1;
            }
            let is_done = received == SENDERS * EACH;
            assert!(is_done || is_readable(&receiver, Duration::from_secs(60)), "after {received}");
        }
    }
}
