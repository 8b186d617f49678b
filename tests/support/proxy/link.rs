//! One connection through the proxy: its four threads (a reader and a writer for each direction),
//! and the parsing of its frames.

use std::collections::VecDeque;
use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::mpsc::{self, Receiver, Sender};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::thread;
use std::time::{Duration, Instant};

use super::super::ports;
use super::super::wire::{In, is_own, op, xid};
use super::{Act, Deed, Errand, Hub, Kind, Pick, Seen, Shot, State, Way};

/// A client's connection, and the proxy's connection to the server for it.
#[derive(Debug)]
pub(super) struct Link {
    number: usize,
    pub(super) client: TcpStream,
    server: TcpStream,
    dialogue: Mutex<Dialogue>,
    /// How many directions have come to their end.
    ended: AtomicUsize,
    /// Cut.
    gone: AtomicBool,
    /// Has lost bytes.
    pub(super) lost: AtomicBool,
    /// To be reset by dropping: nobody may shut the client's socket down before.
    resetting: AtomicBool,
}

/// The state that is needed to classify a frame.
#[derive(Debug, Default)]
struct Dialogue {
    /// By direction.
    shaken: [bool; 2],
    /// Requests without a reply.
    open: VecDeque<Asked>,
    /// The last transaction that the client has seen.
    zxid: i64,
    /// Where frames for the client go, while the server may send some.
    to_client: Weak<Sender<Chunk>>,
    /// Whether the last frame that matters was a request.
    asked: bool,
}

#[derive(Clone, Copy, Debug)]
struct Asked {
    xid: i32,
    kind: Kind,
    /// To be answered with this error by us: the server has not seen it.
    refused: Option<i32>,
}

impl Link {
    fn from(&self, way: Way) -> &TcpStream {
        match way {
            Way::ToServer => &self.client,
            Way::ToClient => &self.server,
        }
    }

    pub(super) fn to(&self, way: Way) -> &TcpStream {
        match way {
            Way::ToServer => &self.server,
            Way::ToClient => &self.client,
        }
    }

    fn dialogue(&self) -> MutexGuard<'_, Dialogue> {
        self.dialogue.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn gone(&self) -> bool {
        self.gone.load(Ordering::Relaxed)
    }

    pub(super) fn cut(&self) {
        self.gone.store(true, Ordering::Relaxed);
        let _ = self.server.shutdown(Shutdown::Both);
        if !self.resetting.load(Ordering::Relaxed) {
            let _ = self.client.shutdown(Shutdown::Both);
        }
    }

    /// Tells what a frame is; `true` beside it if it begins a round trip.
    fn look(&self, way: Way, chunk: &Chunk) -> (Seen, bool) {
        let mut dialogue = self.dialogue();
        let (kind, bytes, at) = (Kind::Other, chunk.bytes.len(), Instant::now());
        let mut seen = Seen { at, link: self.number, way, kind, xid: 0, zxid: 0, err: 0, bytes };
        if !chunk.whole {
            return (seen, false);
        }
        let mut from = In(&chunk.bytes[4..]);
        if !std::mem::replace(&mut dialogue.shaken[way as usize], true) {
            seen.kind = Kind::Handshake;
        } else if way == Way::ToServer && from.0.len() >= 8 {
            seen.xid = from.i32();
            let op = from.i32();
            seen.kind = kind_of(op, from);
            if seen.xid != xid::PING {
                dialogue.open.push_back(Asked { xid: seen.xid, kind: seen.kind, refused: None });
            }
            if Pick::AnyOp.count(seen.kind) > 0 {
                return (seen, !std::mem::replace(&mut dialogue.asked, true));
            }
        } else if way == Way::ToClient && from.0.len() >= 16 {
            (seen.xid, seen.zxid, seen.err) = (from.i32(), from.i64(), from.i32());
            dialogue.zxid = dialogue.zxid.max(seen.zxid);
            let asked = dialogue.open.iter().position(|asked| asked.xid == seen.xid);
            seen.kind = match (seen.xid, asked) {
                (xid::PING, _) => Kind::Ping,
                (xid::NOTIFICATION, _) => Kind::Notification,
                (_, Some(at)) => dialogue.open.remove(at).expect("found there").kind,
                (_, None) => Kind::Other,
            };
        }
        (seen, false)
    }

    /// Notes that the request seen last is answered by us.
    fn refuse_last(&self, code: i32) {
        self.dialogue().open.back_mut().expect("just seen").refused = Some(code);
    }

    /// The answer to a refused request whose turn has come: the server has answered all before it.
    fn refusal(&self) -> Option<(Vec<u8>, Arc<Sender<Chunk>>)> {
        let dialogue = self.dialogue();
        let asked = dialogue.open.front()?;
        let code = asked.refused?;
        let mut reply = 16_i32.to_be_bytes().to_vec();
        reply.extend(asked.xid.to_be_bytes());
        reply.extend(dialogue.zxid.to_be_bytes());
        reply.extend(code.to_be_bytes());
        Some((reply, dialogue.to_client.upgrade()?))
    }
}

/// Bytes on their way: one frame, or what is none.
#[derive(Debug)]
struct Chunk {
    bytes: Vec<u8>,
    whole: bool,
    due: Instant,
    deed: Option<Deed>,
    /// Whether it answers a request. A request that is sent after its delivery begins a round trip.
    answers: bool,
}

/// Takes connections until the proxy refuses them.
pub(super) fn accept(listener: &TcpListener, hub: &Arc<Hub>) {
    while let Ok((client, _)) = listener.accept() {
        let mut state = hub.lock();
        if state.refusing {
            return;
        }
        let number = state.next_link;
        state.next_link += 1;
        state.counts.connections += 1;
        let (target, black_hole, cuts) = (state.target, state.black_hole, state.cuts);
        drop(state);
        let hub = Arc::clone(hub);
        spawn("proxy-dial", move || {
            // A black hole never reaches the server: its far side is a connection to ourselves.
            let dialled = if black_hole { nowhere() } else { TcpStream::connect(target) };
            // Without a server the client is accepted and closed: std cannot refuse one by one.
            let Ok(server) = dialled else { return };
            let _ = client.set_nodelay(true);
            let _ = server.set_nodelay(true);
            let link = Arc::new(Link {
                number,
                client,
                server,
                dialogue: Mutex::default(),
                ended: AtomicUsize::new(0),
                gone: AtomicBool::new(false),
                lost: AtomicBool::new(black_hole),
                resetting: AtomicBool::new(false),
            });
            let mut state = hub.lock();
            // Nor does a link into nowhere outlive the black hole that it was made in.
            if state.cuts == cuts && (state.black_hole || !black_hole) {
                state.links.push(Arc::clone(&link));
                drop(state);
                run(&hub, &link);
            }
        });
    }
}

fn run(hub: &Arc<Hub>, link: &Arc<Link>) {
    for way in [Way::ToServer, Way::ToClient] {
        let (sender, queue) = mpsc::channel();
        // The reader alone keeps the queue open: when it ends, so does the writer.
        let sender = Arc::new(sender);
        if way == Way::ToClient {
            link.dialogue().to_client = Arc::downgrade(&sender);
        }
        let (reader, readers) = (Arc::clone(link), Arc::clone(hub));
        let (writer, writers) = (Arc::clone(link), Arc::clone(hub));
        spawn("proxy-read", move || read(&readers, &reader, way, &sender));
        spawn("proxy-write", move || write(&writers, &writer, way, &queue));
    }
}

/// A connection whose other end stays in the proxy, and is silent.
fn nowhere() -> io::Result<TcpStream> {
    let listener = ports::listen();
    let near = TcpStream::connect(listener.local_addr()?)?;
    let (far, _) = listener.accept()?;
    spawn("proxy-nowhere", move || {
        // Until the link is cut.
        let _ = io::copy(&mut &far, &mut io::sink());
    });
    Ok(near)
}

fn spawn(name: &str, body: impl FnOnce() + Send + 'static) {
    let thread = thread::Builder::new().name(name.to_owned());
    thread.spawn(body).expect("a thread");
}

/// Reads one direction of a link, frame by frame, until its end.
fn read(hub: &Hub, link: &Link, way: Way, queue: &Sender<Chunk>) {
    let mut split = Splitter::default();
    let mut from = link.from(way);
    let mut buffer = vec![0; 64 << 10];
    loop {
        hub.gate(link, way);
        if way == Way::ToServer && reset_due(hub, link) {
            return;
        }
        let got = match from.read(&mut buffer) {
            Ok(got) if got > 0 => got,
            // A reset is the other side's way to end: it is passed on as an end.
            _ => break,
        };
        split.push(&buffer[..got]);
        let burst = std::iter::from_fn(|| split.next());
        if enqueue(hub, link, way, queue, burst).is_err() {
            return;
        }
    }
    let torn = split.rest();
    if !torn.is_empty() {
        // The writer may be gone with the link.
        let _ = enqueue(hub, link, way, queue, [(torn, false)].into_iter());
    }
}

/// Waits for something to read; `true` when it was a frame for [`Act::Reset`], which stays unread.
fn reset_due(hub: &Hub, link: &Link) -> bool {
    let mut header = [0; 12];
    let armed = |kind: Kind| {
        let due = |shot: &Shot| shot.resets() && shot.left == 1 && shot.pick.count(kind) > 0;
        hub.lock().shots.iter().position(due)
    };
    if !matches!(link.client.peek(&mut header), Ok(1..)) {
        return false;
    }
    if !hub.lock().shots.iter().any(Shot::resets) {
        return false;
    }
    // The rest of the header follows, or it is no frame.
    for _ in 0..100 {
        match link.client.peek(&mut header) {
            Ok(12) => break,
            _ => thread::sleep(Duration::from_millis(1)),
        }
    }
    let shaken = link.dialogue().shaken[Way::ToServer as usize];
    let mut from = In(&header[4..]);
    let (xid, op) = (from.i32(), from.i32());
    // Merged reads are not seen here, and are lost later.
    let kind = if shaken { kind_of(op, from) } else { Kind::Handshake };
    let Some(shot) = armed(kind) else {
        return false;
    };
    let mut state = hub.lock();
    state.shots.remove(shot);
    let (at, link_number, way, bytes) = (Instant::now(), link.number, Way::ToServer, 0);
    state.caught.push(Seen { at, link: link_number, way, kind, xid, zxid: 0, err: 0, bytes });
    // The last of the threads to drop the link closes the socket, with the request unread.
    link.resetting.store(true, Ordering::Relaxed);
    link.cut();
    state.links.retain(|other| other.number != link.number);
    hub.changed.notify_all();
    true
}

/// Looks at what came in one burst, and hands it to the writer.
///
/// All of it under one lock: a reply to the burst's first frame must not be given before its last
/// is seen, or the burst would look like two round trips. And so the list of frames seen has each
/// link's own order.
fn enqueue(
    hub: &Hub,
    link: &Link,
    way: Way,
    queue: &Sender<Chunk>,
    burst: impl Iterator<Item = (Vec<u8>, bool)>,
) -> Result<(), mpsc::SendError<Chunk>> {
    let mut state = hub.lock();
    let now = Instant::now();
    for (bytes, whole) in burst {
        pass(&mut state, link, way, queue, bytes, whole, now)?;
        // A request that was refused just now, or those behind the one that was answered just now.
        while let Some((reply, to_client)) = link.refusal() {
            // A writer that is gone has no client either.
            let _ = pass(&mut state, link, Way::ToClient, &to_client, reply, true, now);
        }
    }
    Ok(())
}

fn pass(
    state: &mut State,
    link: &Link,
    way: Way,
    queue: &Sender<Chunk>,
    bytes: Vec<u8>,
    whole: bool,
    now: Instant,
) -> Result<(), mpsc::SendError<Chunk>> {
    let due = now + state.faults_mut(way).delay;
    let mut chunk = Chunk { bytes, whole, due, deed: None, answers: false };
    let (mut seen, round_trip) = link.look(way, &chunk);
    if way == Way::ToClient {
        state.reply_changes.apply(&mut seen, &mut chunk.bytes);
    }
    chunk.answers = way == Way::ToClient && Pick::AnyOp.count(seen.kind) > 0;
    state.counts.round_trips += usize::from(round_trip);
    chunk.deed = state.pass(seen);
    match chunk.deed {
        Some(Deed::Act(Act::Hold)) => state.faults_mut(way).held = true,
        Some(Deed::Act(Act::Refuse(code))) => {
            link.refuse_last(code);
            return Ok(());
        }
        _ => {}
    }
    let op = match seen.kind {
        Kind::Op(op) => Some(op),
        Kind::Merged { .. } => Some(op::MULTI_READ),
        _ => None,
    };
    if way == Way::ToServer && op.is_some_and(|op| state.forgotten.contains(&op)) {
        // Behind the length and the xid.
        chunk.bytes[8..12].copy_from_slice(&NO_OP.to_be_bytes());
    }
    queue.send(chunk)
}

/// What a request of this operation is, by its body.
fn kind_of(op: i32, mut body: In<'_>) -> Kind {
    match (op, is_own(op, body.0)) {
        (op::PING, _) | (op::SYNC, true) => return Kind::Ping,
        (op::MULTI_READ, true) => return Kind::Merged { data: 0, children: 0 },
        (op::MULTI_READ, false) => {}
        _ => return Kind::Op(op),
    }
    let (mut data, mut children) = (0, 0);
    // Each read has a header of 9 bytes, a path, and whether it sets a watch.
    while body.0.len() > 9 {
        let read = body.i32();
        *(if read == op::GET_DATA { &mut data } else { &mut children }) += 1;
        body.take(5);
        body.string();
        body.bool();
    }
    Kind::Merged { data, children }
}

/// An operation that no server knows.
const NO_OP: i32 = 10_000;

/// Delivers one direction of a link, until its end.
fn write(hub: &Hub, link: &Link, way: Way, queue: &Receiver<Chunk>) {
    let mut behind = None;
    while let Some(mut chunk) = behind.take().or_else(|| queue.recv().ok()) {
        if let Some(early) = chunk.due.checked_duration_since(Instant::now()) {
            thread::sleep(early);
        }
        // The reader holds the lock until a burst is queued. What came together goes on together.
        drop(hub.lock());
        behind = gather(&mut chunk, queue);
        let faults = hub.gate(link, way);
        let mut cut = false;
        match chunk.deed.take() {
            None | Some(Deed::Act(Act::Hold | Act::Refuse(_))) => {}
            Some(Deed::Act(Act::Cut)) => cut = true,
            Some(Deed::Act(Act::Lose)) => continue,
            Some(Deed::Act(Act::LoseAndCut | Act::Reset)) => {
                chunk.bytes.clear();
                cut = true;
            }
            Some(Deed::Act(Act::Tear(bytes))) => {
                chunk.bytes.truncate(bytes);
                cut = true;
            }
            Some(Deed::Act(Act::Flip(place, bits))) => chunk.bytes[place] ^= bits,
            Some(Deed::Run(errand)) => {
                let Errand { work, before } = *errand;
                let failed = catch_unwind(AssertUnwindSafe(work)).is_err();
                hub.change(|state| {
                    state.errand_failed |= failed;
                    state.caught.extend(before);
                });
            }
        }
        if chunk.answers {
            link.dialogue().asked = false;
        }
        if faults.lossy {
            link.lost.store(true, Ordering::Relaxed);
        } else if deliver(link.to(way), &chunk.bytes, faults.slice).is_err() {
            cut = true;
        }
        if cut {
            // Under the lock, so that no thread of the link misses it on the way to sleep.
            let _state = hub.lock();
            link.cut();
            hub.changed.notify_all();
        }
        if link.gone() {
            break;
        }
    }
    hub.end_gate(link, way);
    if !link.resetting.load(Ordering::Relaxed) {
        let _ = link.to(way).shutdown(Shutdown::Write);
    }
    if link.ended.fetch_add(1, Ordering::Relaxed) == 1 || link.gone() {
        hub.lock().links.retain(|other| other.number != link.number);
    }
}

/// Adds to `chunk` what is queued behind it and due, as one write does for many frames. Returns the
/// first chunk that has to wait.
fn gather(chunk: &mut Chunk, queue: &Receiver<Chunk>) -> Option<Chunk> {
    const ENOUGH: usize = 64 << 10;
    let now = Instant::now();
    while chunk.deed.is_none() && chunk.bytes.len() < ENOUGH {
        let next = queue.try_recv().ok()?;
        if next.deed.is_some() || next.due > now {
            return Some(next);
        }
        chunk.bytes.extend_from_slice(&next.bytes);
        chunk.answers |= next.answers;
    }
    None
}

fn deliver(mut to: &TcpStream, bytes: &[u8], slice: Option<(usize, Duration)>) -> io::Result<()> {
    let Some((slice, pause)) = slice else {
        return to.write_all(bytes);
    };
    for piece in bytes.chunks(slice.max(1)) {
        to.write_all(piece)?;
        thread::sleep(pause);
    }
    Ok(())
}

/// Cuts a stream of bytes into frames; what cannot be frames passes as it comes.
#[derive(Debug, Default)]
struct Splitter {
    bytes: Vec<u8>,
    start: usize,
    raw: bool,
}

impl Splitter {
    fn push(&mut self, bytes: &[u8]) {
        self.bytes.drain(..self.start);
        self.start = 0;
        self.bytes.extend_from_slice(bytes);
    }

    /// The next frame with its length in front, and `true`; or bytes that are none.
    fn next(&mut self) -> Option<(Vec<u8>, bool)> {
        let have = &self.bytes[self.start..];
        if have.len() < 4 {
            return None;
        }
        // A length beyond this is a four-letter word, or nonsense: text from here on.
        const MOST: usize = 256 << 20;
        let len = usize::try_from(In(have).i32()).unwrap_or(usize::MAX);
        self.raw |= len > MOST;
        let size = if self.raw { have.len() } else { len + 4 };
        let frame = have.get(..size)?.to_vec();
        self.start += size;
        Some((frame, !self.raw))
    }

    fn rest(&mut self) -> Vec<u8> {
        self.bytes.split_off(self.start)
    }
}
