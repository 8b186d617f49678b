//! A proxy that counts requests and bytes, and can delay the replies or cut all connections.

use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::ops::Sub;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, PoisonError, Weak, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use crate::wire::{XID_EVENT, int};
use crate::{Result, cue};

/// The proxy as a process. Prints its address. Cuts the connections at each line of input, and prints
/// the time. Ends with the input.
pub fn run(target: &str) -> Result<()> {
    let proxy = Proxy::start(target, Duration::ZERO)?;
    cue::say(&proxy.address)?;
    while cue::go()? {
        cue::stamp("cut")?;
        proxy.cut();
    }
    Ok(())
}

/// Listens on a free loopback port until it is dropped.
#[derive(Debug)]
pub struct Proxy {
    pub address: String,
    shared: Arc<Shared>,
}

/// What has passed a proxy, on all its connections.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Traffic {
    pub requests: u64,
    /// Without the events of watches.
    pub replies: u64,
    /// Bytes from the clients.
    pub sent: u64,
    /// Bytes to the clients.
    pub received: u64,
}

impl Proxy {
    /// Adds `delay` to each round trip, however many requests are in flight.
    pub fn start(target: &str, delay: Duration) -> Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let address = listener.local_addr()?.to_string();
        let shared = Arc::<Shared>::default();
        let (target, accepting) = (target.to_owned(), shared.clone());
        thread::spawn(move || {
            let clients = listener.incoming().flatten();
            for client in clients.take_while(|_| !accepting.ended.load(Relaxed)) {
                let _ = join(client, &target, delay, &accepting);
            }
        });
        Ok(Self { address, shared })
    }

    pub fn traffic(&self) -> Traffic {
        let [up, down] = &self.shared.counts;
        Traffic {
            requests: up.frames.load(Relaxed),
            replies: down.frames.load(Relaxed),
            sent: up.bytes.load(Relaxed),
            received: down.bytes.load(Relaxed),
        }
    }

    pub fn cut(&self) {
        let mut open = self.shared.open.lock().unwrap_or_else(PoisonError::into_inner);
        for stream in open.drain(..).filter_map(|stream| stream.upgrade()) {
            let _ = stream.shutdown(Shutdown::Both);
        }
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.shared.ended.store(true, Relaxed);
        // Wakes the thread that accepts.
        let _ = TcpStream::connect(&self.address);
        self.cut();
    }
}

impl Sub for Traffic {
    type Output = Self;

    fn sub(self, before: Self) -> Self {
        Self {
            requests: self.requests - before.requests,
            replies: self.replies - before.replies,
            sent: self.sent - before.sent,
            received: self.received - before.received,
        }
    }
}

#[derive(Debug, Default)]
struct Shared {
    /// To the server, and to the clients.
    counts: [Count; 2],
    open: Mutex<Vec<Weak<TcpStream>>>,
    ended: AtomicBool,
}

#[derive(Debug, Default)]
struct Count {
    frames: AtomicU64,
    bytes: AtomicU64,
}

fn join(client: TcpStream, target: &str, delay: Duration, shared: &Arc<Shared>) -> Result<()> {
    let (client, server) = (Arc::new(client), Arc::new(TcpStream::connect(target)?));
    // No client can tell a delay of the replies from one that both directions share.
    let directions = [(&client, &server, Duration::ZERO), (&server, &client, delay)];
    for (direction, (from, to, delay)) in directions.into_iter().enumerate() {
        to.set_nodelay(true)?;
        shared.open.lock().map_err(|_| "poisoned")?.push(Arc::downgrade(to));
        let (from, to, shared) = (from.clone(), to.clone(), shared.clone());
        thread::spawn(move || {
            let _ = relay(&from, &to, delay, &shared.counts[direction]);
            let _ = to.shutdown(Shutdown::Both);
            let _ = from.shutdown(Shutdown::Both);
        });
    }
    Ok(())
}

fn relay(from: &TcpStream, mut to: &TcpStream, delay: Duration, count: &Count) -> io::Result<()> {
    if delay.is_zero() {
        return copy(from, count, |bytes| to.write_all(bytes));
    }
    // Reading goes on while earlier bytes wait, so the delays do not add up.
    let (sender, waiting) = mpsc::channel::<(Instant, Vec<u8>)>();
    thread::scope(|scope| {
        scope.spawn(move || {
            waiting.iter().try_for_each(|(due, bytes)| {
                thread::sleep(due.saturating_duration_since(Instant::now()));
                to.write_all(&bytes)
            })
        });
        copy(from, count, move |bytes| {
            sender.send((Instant::now() + delay, bytes.to_vec())).map_err(io::Error::other)
        })
    })
}

fn copy(
    mut from: &TcpStream,
    count: &Count,
    mut pass: impl FnMut(&[u8]) -> io::Result<()>,
) -> io::Result<()> {
    // Not on the heap, which is measured in the same process.
    let mut buffer = [0; 64 * 1024];
    let mut frames = Frames::default();
    loop {
        let len = from.read(&mut buffer)?;
        if len == 0 {
            return Ok(());
        }
        count.frames.fetch_add(frames.count(&buffer[..len]), Relaxed);
        count.bytes.fetch_add(len as u64, Relaxed);
        pass(&buffer[..len])?;
    }
}

/// Follows the frames of one direction of a connection.
#[derive(Debug, Default)]
struct Frames {
    /// The length and the xid of the next frame, as far as they have arrived.
    head: [u8; 8],
    filled: usize,
    /// The bytes that the current frame still has.
    left: usize,
}

impl Frames {
    /// Returns how many heads of frames end in `bytes`, without those of events.
    fn count(&mut self, mut bytes: &[u8]) -> u64 {
        let mut frames = 0;
        loop {
            let skipped = self.left.min(bytes.len());
            self.left -= skipped;
            let Some((&byte, rest)) = bytes[skipped..].split_first() else { return frames };
            bytes = rest;
            self.head[self.filled] = byte;
            self.filled = (self.filled + 1) % self.head.len();
            if self.filled == 0 {
                self.left = usize::try_from(int(&self.head, 0)).unwrap_or(0).saturating_sub(4);
                frames += u64::from(int(&self.head, 4) != XID_EVENT);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::{OK, event, reply};

    #[test]
    fn replies_count_once_and_events_never_however_the_stream_is_split() {
        let stream = [reply(OK, &[b"first"]), event(b"/a"), reply(OK, &[])].concat();
        for len in 1..=stream.len() {
            let mut frames = Frames::default();
            assert_eq!(stream.chunks(len).map(|part| frames.count(part)).sum::<u64>(), 2);
        }
    }
}
