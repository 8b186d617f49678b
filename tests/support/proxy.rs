//! A TCP proxy between client and server that knows where frames begin, and misbehaves on request.
//!
//! ```text
//!              link 0, 1, 2 ...  (one per connection)
//! client ──► reader ─ queue ─► writer ──► server        Way::ToServer
//! client ◄── writer ◄─ queue ─ reader ◄── server        Way::ToClient
//!            hold, delay, slice,   count, pick frames for `once`
//!            lose: at the writer   : at the reader
//! ```
//!
//! Lasting faults (`hold`, `delay`, `slice`, `lose`, `refuse`, `black_hole`) act on all links, old
//! and new, until [`Proxy::heal`]. [`Proxy::once`] arms a fault for one chosen frame: it can lose
//! the reply to a request that the server has applied, truncate a frame, or flip a bit.
//!
//! The proxy also imitates two things that happen in a real cluster without any network fault:
//!
//! ```ignore
//! // The server refuses one request; it was never applied, and the connection goes on.
//! proxy.once(Way::ToServer, Pick::Op(op::DELETE), 1, Act::Refuse(code::THROTTLED_OP));
//! // Another client acts between two steps: after the look, before the write that relies on it.
//! proxy.before(Way::ToServer, Pick::Op(op::SET_DATA), 1, move || witness.delete("/a", -1));
//! ```
//!
//! Closing in `std` is orderly (FIN); linger 0 for a reset would need unsafe code. But closing a
//! socket with unread bytes resets it, which [`Act::Reset`] uses.

mod link;
mod replies;

use std::collections::BTreeMap;
use std::fmt;
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use self::link::Link;
use self::replies::{MultiReadLimits, ReplyChanges};
use super::ports;
use super::wait::{eventually, eventually_some, scaled};
use super::wire::op;

/// A direction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Way {
    ToServer,
    ToClient,
}

/// What a frame is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Handshake,
    /// A request, or the reply to one, with the operation.
    Op(i32),
    /// A multi_read with the given numbers of reads, or its reply. It counts as its reads, because
    /// timing decides which reads are merged. The probe whether the server knows the operation
    /// has none, and is not counted.
    Merged {
        data: usize,
        children: usize,
    },
    /// A ping, or a `sync` that the client sends by itself.
    Ping,
    Notification,
    /// Not a frame: a four-letter word and its answer, garbage, or the truncated end of a
    /// connection.
    Other,
}

/// Which frames [`Proxy::once`] counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pick {
    Handshake,
    /// Requests or replies of this operation.
    Op(i32),
    /// Requests or replies of any operation, pings and handshakes not counted.
    AnyOp,
    Ping,
    Notification,
}

impl Pick {
    /// Returns how many of these there are in a frame.
    fn count(self, kind: Kind) -> usize {
        match (self, kind) {
            (Self::Op(op::GET_DATA), Kind::Merged { data, .. }) => data,
            (Self::Op(op::GET_CHILDREN), Kind::Merged { children, .. }) => children,
            (Self::AnyOp, Kind::Merged { data, children }) => data + children,
            (Self::Op(op::MULTI_READ), Kind::Merged { data, children }) => {
                usize::from(data + children > 0)
            }
            (Self::Op(op), Kind::Op(of)) => usize::from(op == of),
            (Self::Handshake, Kind::Handshake)
            | (Self::AnyOp, Kind::Op(_))
            | (Self::Ping, Kind::Ping)
            | (Self::Notification, Kind::Notification) => 1,
            _ => 0,
        }
    }
}

/// What [`Proxy::once`] does with the frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Act {
    /// Delivers the frame, then cuts the connection.
    Cut,
    /// Holds its direction before this frame, as [`Proxy::hold`] does.
    Hold,
    /// Loses the frame, goes on as if nothing were: a gap in the stream.
    Lose,
    /// Loses the frame and cuts the connection. For a reply, the server has applied the request and
    /// the client never learns of it. For a request, the client has sent it and the server never
    /// sees it.
    LoseAndCut,
    /// Only ToServer. Leaves the frame unread and resets the client's connection (RST). A frame
    /// that came in one burst behind others has been read with them: then it is `LoseAndCut`.
    Reset,
    /// Delivers the given number of bytes of the frame, including the four of its length, then
    /// cuts.
    Tear(usize),
    /// Delivers the frame with these bits turned over in the byte at this place.
    Flip(usize, u8),
    /// Only ToServer. Answers the request with this error code in place of the server, which never
    /// sees it. The answer comes in its turn: after those to all requests sent before it.
    Refuse(i32),
}

/// A frame that passed, or was picked.
#[derive(Clone, Copy, Debug)]
pub struct Seen {
    pub at: Instant,
    /// Which connection, from 0.
    pub link: usize,
    pub way: Way,
    pub kind: Kind,
    pub xid: i32,
    /// Replies only, like the next.
    pub zxid: i64,
    pub err: i32,
    /// With the length's four bytes.
    pub bytes: usize,
}

/// What passed in one direction.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Tally {
    pub frames: usize,
    pub bytes: usize,
    /// Requests, or replies, by operation.
    pub ops: BTreeMap<i32, usize>,
    pub handshakes: usize,
    pub pings: usize,
    pub notifications: usize,
}

impl Tally {
    /// Requests, or replies, of all operations together.
    pub fn requests(&self) -> usize {
        self.ops.values().sum()
    }
}

/// What passed.
#[derive(Clone, Debug, Default)]
pub struct Counts {
    pub connections: usize,
    pub to_server: Tally,
    pub to_client: Tally,
    /// How often a client sent a request after it had been given a reply (or as its first). What
    /// it sends at once, without waiting, is one round trip; pings are none.
    pub round_trips: usize,
}

/// The proxy. Dropping it cuts all connections, and fails the test if an armed fault never happened
/// and was neither [disarmed](Self::disarm) nor [healed](Self::heal).
#[derive(Debug)]
pub struct Proxy {
    address: SocketAddr,
    hub: Arc<Hub>,
    acceptor: Mutex<Option<JoinHandle<()>>>,
}

/// The ports of all proxies of this process.
static PORTS: Mutex<Vec<u16>> = Mutex::new(Vec::new());

/// Whether a host of the connect string is a proxy.
pub fn is_one_of(connect: &str) -> bool {
    let ports = PORTS.lock().unwrap_or_else(PoisonError::into_inner);
    let hosts = connect.split('/').next().unwrap_or_default().split(',');
    let port = |host: &str| host.rsplit_once(':').and_then(|(_, port)| port.parse().ok());
    hosts.filter_map(port).any(|port: u16| ports.contains(&port))
}

impl Proxy {
    /// Listens on a free port of 127.0.0.1.
    pub fn start(target: SocketAddr) -> Self {
        Self::on(ports::listen(), target)
    }

    /// Takes over a listener, say one of `[::1]`.
    pub fn on(listener: TcpListener, target: SocketAddr) -> Self {
        let address = listener.local_addr().expect("a bound listener has an address");
        PORTS.lock().unwrap_or_else(PoisonError::into_inner).push(address.port());
        let state = Mutex::new(State::new(target));
        let hub = Arc::new(Hub { state, changed: Condvar::new() });
        let proxy = Self { address, hub, acceptor: Mutex::new(None) };
        proxy.accept_from(listener);
        proxy
    }

    pub fn address(&self) -> SocketAddr {
        self.address
    }

    pub fn connect_string(&self) -> String {
        self.address.to_string()
    }

    // ---- at once ----

    /// Cuts all connections, on both sides.
    pub fn cut(&self) {
        self.hub.lock().cuts += 1;
        self.cut_where(|_| true);
    }

    /// Ends one direction of all connections with a FIN; the other goes on.
    pub fn half_close(&self, way: Way) {
        let state = self.hub.lock();
        for link in &state.links {
            let _ = link.to(way).shutdown(Shutdown::Write);
        }
    }

    // ---- until healed ----

    /// Stops a direction: nothing is delivered, and soon nothing more is read, so that a sender
    /// sees its buffers fill up. Nothing is lost.
    pub fn hold(&self, way: Way) {
        self.hub.change(|state| state.faults_mut(way).held = true);
    }

    /// Stops both directions.
    pub fn hold_both(&self) {
        self.hold(Way::ToServer);
        self.hold(Way::ToClient);
    }

    /// Lets a held direction go on with what was held.
    pub fn release(&self, way: Way) {
        self.hub.change(|state| state.faults_mut(way).held = false);
    }

    /// Delivers everything so much later, as a long line does: the order stays, and what is sent
    /// together arrives together.
    pub fn delay(&self, way: Way, time: Duration) {
        self.hub.change(|state| state.faults_mut(way).delay = scaled(time));
    }

    /// Has answers take as long as from another machine. After a single quicker one, a client has
    /// only one frame in flight before a read, which costs round trips when the server is
    /// [`far`](Self::far).
    pub fn near(self) -> Self {
        self.delay(Way::ToClient, Duration::from_millis(1));
        self
    }

    /// Has answers take a while: what a client sends at once counts as one round trip then, even if
    /// its machine is busy and sends it bit by bit. Many reads need it before the client connects:
    /// those for a near server wait for each other. Later, it needs a proxy that was
    /// [`near`](Self::near).
    #[track_caller]
    pub fn far(&self) {
        let mut state = self.hub.lock();
        let was_never_quick =
            state.next_link == 0 || !state.faults_mut(Way::ToClient).delay.is_zero();
        drop(state);
        assert!(was_never_quick, "the client may take the server for one on its own machine");
        self.delay(Way::ToClient, Duration::from_millis(250));
    }

    /// Delivers at most `bytes` at a time, with a pause after each piece.
    pub fn slice(&self, way: Way, bytes: usize) {
        // Long enough for a waiting reader to take each piece by itself.
        self.trickle(way, bytes, Duration::from_micros(100));
    }

    /// The same with longer pauses, as a slow line does.
    pub fn trickle(&self, way: Way, bytes: usize, pause: Duration) {
        self.hub.change(|state| state.faults_mut(way).slice = Some((bytes, pause)));
    }

    /// Loses what comes in one direction, even the end of the connection. A link that has lost
    /// something is cut by `heal`: there is no way back for it.
    pub fn lose(&self, way: Way) {
        self.hub.change(|state| state.faults_mut(way).lossy = true);
    }

    /// Loses everything in both directions; new connections are accepted, and nothing else.
    pub fn black_hole(&self) {
        self.lose(Way::ToServer);
        self.lose(Way::ToClient);
        self.hub.change(|state| state.black_hole = true);
    }

    /// Refuses new connections (ECONNREFUSED); those that are, stay.
    pub fn refuse(&self) {
        self.hub.change(|state| state.refusing = true);
        let acceptor = self.acceptor().take();
        if let Some(acceptor) = acceptor {
            // Wakes the acceptor, which waits for a connection.
            drop(TcpStream::connect(self.address));
            acceptor.join().expect("the acceptor does not panic");
        }
    }

    /// Takes new connections again after `refuse`.
    pub fn accept(&self) {
        if self.acceptor().is_none() {
            self.hub.change(|state| state.refusing = false);
            // A client that dials the port meanwhile may use it as its own for a moment.
            let free = || TcpListener::bind(self.address).ok();
            let listener = eventually_some("our port is free", Duration::from_secs(10), free);
            self.accept_from(listener);
        }
    }

    /// Leads new connections elsewhere; those that are, stay.
    pub fn retarget(&self, target: SocketAddr) {
        self.hub.change(|state| state.target = target);
    }

    /// Makes the server an older one, to which these operations are unknown: their requests reach
    /// it under a number that no server knows, and so it does what it does then, which is to answer
    /// `Unimplemented` and to close the connection. Stays after [`heal`](Self::heal).
    pub fn forget_ops(&self, ops: &[i32]) {
        self.hub.change(|state| state.forgotten = ops.to_vec());
    }

    /// Answers each `sync` as a leading server does that has not applied the last transaction yet.
    /// Stays after [`heal`](Self::heal).
    pub fn lag_syncs(&self) {
        self.hub.change(|state| state.reply_changes.lags_syncs = true);
    }

    /// Refuses a multi_read with more reads, or with a larger reply, as Apache's guide describes
    /// `multiRead.maxOps` and `multiRead.maxResponseBytes`. Stays after [`heal`](Self::heal).
    pub fn limit_multi_reads(&self, max_reads: usize, max_bytes: usize) {
        let limits = MultiReadLimits { max_reads, max_bytes };
        self.hub.change(|state| state.reply_changes.multi_read_limits = Some(limits));
    }

    /// Ends all faults, also the armed ones: where these are left to chance, some never happen.
    /// Links that have lost something, or their client, are cut.
    pub fn heal(&self) {
        self.hub.change(|state| {
            state.faults = Default::default();
            state.shots.clear();
            state.black_hole = false;
        });
        self.cut_where(|link| link.lost.load(Ordering::Relaxed));
        self.accept();
    }

    // ---- once, at a chosen frame ----

    /// Does `act` to the `nth` frame from now on (1: the next) that `pick` takes, on any link.
    pub fn once(&self, way: Way, pick: Pick, nth: usize, act: Act) {
        assert!(act != Act::Reset || way == Way::ToServer, "only a client can be reset");
        if let Act::Refuse(_) = act {
            let answered = matches!(pick, Pick::Op(_) | Pick::AnyOp);
            assert!(way == Way::ToServer && answered, "only requests can be refused");
        }
        self.arm(way, pick, nth, Deed::Act(act));
    }

    /// Runs `act` when the `nth` frame from now on that `pick` takes has come, and delivers the
    /// frame when `act` has returned: what another client does between two steps of this one. Only
    /// the connection of that frame waits, and only in this direction, so `act` may use the proxy
    /// too.
    ///
    /// If `act` panics, so does the drop of the proxy.
    pub fn before(&self, way: Way, pick: Pick, nth: usize, act: impl FnOnce() + Send + 'static) {
        self.arm(way, pick, nth, Deed::Run(Box::new(Errand { work: Box::new(act), before: None })));
    }

    fn arm(&self, way: Way, pick: Pick, nth: usize, deed: Deed) {
        assert!(nth > 0, "the first frame is number 1");
        self.hub.change(|state| state.shots.push(Shot { way, pick, left: nth, deed }));
    }

    /// Loses the `nth` reply from now on, and cuts. The request is applied, but the client never
    /// learns of it.
    pub fn drop_reply(&self, nth: usize) {
        self.once(Way::ToClient, Pick::AnyOp, nth, Act::LoseAndCut);
    }

    /// Loses the next reply to this operation and cuts.
    pub fn drop_reply_to(&self, op: i32) {
        self.once(Way::ToClient, Pick::Op(op), 1, Act::LoseAndCut);
    }

    /// Loses the next request of this operation and cuts: sent, but not applied.
    pub fn drop_request(&self, op: i32) {
        self.once(Way::ToServer, Pick::Op(op), 1, Act::LoseAndCut);
    }

    /// Forgives what is armed and did not happen.
    pub fn disarm(&self) {
        self.hub.change(|state| state.shots.clear());
    }

    /// The frames that `once` has caught so far, and those before which `before` has acted.
    pub fn caught(&self) -> Vec<Seen> {
        self.hub.lock().caught.clone()
    }

    /// Waits until `count` frames were caught since the proxy's start. `once` catches a frame when
    /// it reads it, so earlier requests may not have reached the server yet.
    #[track_caller]
    pub fn wait_caught(&self, count: usize) {
        eventually(&format!("{count} frames caught"), Duration::from_secs(20), || {
            self.hub.lock().caught.len() >= count
        });
    }

    // ---- what passed ----

    /// Waits until `count` more replies have passed, or `is_over` is set.
    pub fn wait_replies(&self, count: usize, is_over: &AtomicBool) {
        let passed = || self.hub.lock().counts.to_client.requests();
        let goal = passed() + count;
        while passed() < goal && !is_over.load(Ordering::Relaxed) {
            thread::sleep(Duration::from_millis(1));
        }
    }

    /// Waits until a link has lost something: what a sender has sent may not be lost yet.
    #[track_caller]
    pub fn wait_lost(&self) {
        eventually("something is lost", Duration::from_secs(20), || {
            self.hub.lock().links.iter().any(|link| link.lost.load(Ordering::Relaxed))
        });
    }

    /// What passed since the start or the last `reset_counts`.
    pub fn counts(&self) -> Counts {
        self.hub.lock().counts.clone()
    }

    /// The frames that passed since the start or the last `reset_counts`, in order.
    pub fn seen(&self) -> Vec<Seen> {
        self.hub.lock().seen.clone()
    }

    /// The total size of the merged replies among [`seen`](Self::seen).
    pub fn merged_reply_bytes(&self) -> usize {
        let is_merged =
            |it: &Seen| it.way == Way::ToClient && matches!(it.kind, Kind::Merged { .. });
        self.seen().into_iter().filter(is_merged).map(|it| it.bytes).sum()
    }

    pub fn reset_counts(&self) {
        self.hub.change(|state| {
            state.counts = Counts::default();
            state.seen.clear();
        });
    }

    /// The number of connections that are open now, as far as the proxy knows.
    pub fn open(&self) -> usize {
        self.hub.lock().links.len()
    }

    fn acceptor(&self) -> MutexGuard<'_, Option<JoinHandle<()>>> {
        self.acceptor.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn accept_from(&self, listener: TcpListener) {
        let hub = Arc::clone(&self.hub);
        let acceptor = thread::Builder::new().name("proxy".to_owned());
        let acceptor = acceptor.spawn(move || link::accept(&listener, &hub)).expect("a thread");
        *self.acceptor() = Some(acceptor);
    }

    fn cut_where(&self, which: impl Fn(&Link) -> bool) {
        let mut state = self.hub.lock();
        state.links.retain(|link| {
            let cut = which(link);
            if cut {
                link.cut();
            }
            !cut
        });
        self.hub.changed.notify_all();
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.refuse();
        self.cut();
        if thread::panicking() {
            return;
        }
        let state = self.hub.lock();
        assert!(!state.errand_failed, "what ran before a frame panicked, see above");
        // A test without its fault shows nothing.
        assert!(state.shots.is_empty(), "armed, and never happened: {:?}", state.shots);
    }
}

/// What the proxy's threads share.
#[derive(Debug)]
struct Hub {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Debug)]
struct State {
    target: SocketAddr,
    /// By direction.
    faults: [Faults; 2],
    shots: Vec<Shot>,
    black_hole: bool,
    /// Operations that the server is not to know.
    forgotten: Vec<i32>,
    reply_changes: ReplyChanges,
    refusing: bool,
    links: Vec<Arc<Link>>,
    next_link: usize,
    /// How often all links were cut: one that was being dialled meanwhile is cut too.
    cuts: usize,
    counts: Counts,
    seen: Vec<Seen>,
    caught: Vec<Seen>,
    /// Whether an errand of `before` panicked.
    errand_failed: bool,
}

#[derive(Clone, Copy, Debug, Default)]
struct Faults {
    held: bool,
    lossy: bool,
    delay: Duration,
    slice: Option<(usize, Duration)>,
}

#[derive(Debug)]
struct Shot {
    way: Way,
    pick: Pick,
    left: usize,
    deed: Deed,
}

impl Shot {
    fn resets(&self) -> bool {
        matches!(self.deed, Deed::Act(Act::Reset))
    }
}

/// What happens to a frame that was picked.
#[derive(Debug)]
enum Deed {
    Act(Act),
    Run(Box<Errand>),
}

struct Errand {
    work: Box<dyn FnOnce() + Send>,
    /// The frame that waits for it.
    before: Option<Seen>,
}

impl fmt::Debug for Errand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Errand")
    }
}

impl State {
    fn new(target: SocketAddr) -> Self {
        Self {
            target,
            faults: Default::default(),
            shots: Vec::new(),
            black_hole: false,
            forgotten: Vec::new(),
            reply_changes: ReplyChanges::default(),
            refusing: false,
            links: Vec::new(),
            next_link: 0,
            cuts: 0,
            counts: Counts::default(),
            seen: Vec::new(),
            caught: Vec::new(),
            errand_failed: false,
        }
    }

    fn faults_mut(&mut self, way: Way) -> &mut Faults {
        &mut self.faults[way as usize]
    }

    /// Counts a frame, and returns what an armed `once` or `before` does to it.
    fn pass(&mut self, seen: Seen) -> Option<Deed> {
        let tally = match seen.way {
            Way::ToServer => &mut self.counts.to_server,
            Way::ToClient => &mut self.counts.to_client,
        };
        tally.frames += 1;
        tally.bytes += seen.bytes;
        match seen.kind {
            Kind::Handshake => tally.handshakes += 1,
            Kind::Op(op) => *tally.ops.entry(op).or_default() += 1,
            Kind::Merged { data, children } => {
                for (op, count) in [(op::GET_DATA, data), (op::GET_CHILDREN, children)] {
                    if count > 0 {
                        *tally.ops.entry(op).or_default() += count;
                    }
                }
            }
            Kind::Ping => tally.pings += 1,
            Kind::Notification => tally.notifications += 1,
            Kind::Other => {}
        }
        self.seen.push(seen);
        let mut fired = None;
        for (at, shot) in self.shots.iter_mut().enumerate() {
            let count = shot.pick.count(seen.kind);
            if shot.way == seen.way && count > 0 {
                shot.left = shot.left.saturating_sub(count);
                if shot.left == 0 {
                    // Those armed later do not count this frame.
                    fired = Some(at);
                    break;
                }
            }
        }
        let mut fired = self.shots.remove(fired?);
        match &mut fired.deed {
            // The frame counts as caught only when the action has returned, because tests wait for
            // its effect.
            Deed::Run(errand) => errand.before = Some(seen),
            Deed::Act(_) => self.caught.push(seen),
        }
        Some(fired.deed)
    }
}

impl Hub {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn change(&self, how: impl FnOnce(&mut State)) {
        how(&mut self.lock());
        self.changed.notify_all();
    }

    /// Waits while the direction is held, or its end is to be lost. Returns its faults.
    fn gate(&self, link: &Link, way: Way) -> Faults {
        let mut state = self.lock();
        while state.faults[way as usize].held && !link.gone() {
            state = self.changed.wait(state).unwrap_or_else(PoisonError::into_inner);
        }
        state.faults[way as usize]
    }

    /// Waits until the link is cut, or nothing keeps the direction's end from being delivered.
    fn end_gate(&self, link: &Link, way: Way) {
        let mut state = self.lock();
        let kept = |state: &State| {
            let faults = state.faults[way as usize];
            faults.held || faults.lossy
        };
        while kept(&state) && !link.gone() {
            state = self.changed.wait(state).unwrap_or_else(PoisonError::into_inner);
        }
    }
}
