//! What most of these tests share: a few servers, a client whose timeouts do not run out on a busy
//! machine, and session states as a queue.

use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};

use zookeeper_blocking::{Client, ClientBuilder, Error, Pending, SessionState, op as ops};

use crate::support::scripted::{Peer, Request, Scripted};
use crate::support::wait::{eventually, scaled};
use crate::support::wire::{ConnectResponse, Out, Stat, op};

/// A success for any request: zxid, error code, body. Every node has the data "x".
pub(crate) fn yes(request: &Request) -> (i64, i32, Vec<u8>) {
    let stat = Stat { czxid: 7, mzxid: 7, ..Stat::default() };
    let body = match request.op {
        op::CREATE | op::SYNC => Out::new().string(&request.path()),
        op::CREATE2 | op::CREATE_CONTAINER | op::CREATE_TTL => {
            Out::new().string(&request.path()).stat(&stat)
        }
        op::EXISTS | op::SET_DATA | op::SET_ACL => Out::new().stat(&stat),
        op::GET_DATA => Out::new().buffer(b"x").stat(&stat),
        op::GET_ACL => Out::new().open_acl().stat(&stat),
        op::GET_CHILDREN => Out::new().strings(&["c"]),
        op::GET_CHILDREN2 => Out::new().strings(&["c"]).stat(&stat),
        op::GET_EPHEMERALS => Out::new().strings(&[]),
        // The number of children, the error code of addWatch, an empty list.
        op::GET_ALL_CHILDREN_NUMBER | op::ADD_WATCH | op::WHO_AM_I => Out::new().i32(0),
        // The result of the one check in the transaction of `Client::sync`.
        op::MULTI => Out::new().i32(op::CHECK).bool(false).i32(0).i32(-1).bool(true).i32(-1),
        _ => Out::new(),
    };
    (7, 0, body.0)
}

/// A server that grants every session and accepts every request.
pub(crate) fn yes_server() -> Scripted {
    Scripted::start(|_, peer| serve_yes(peer))
}

pub(crate) fn serve_yes(peer: &mut Peer) {
    peer.handshake();
    peer.serve(yes);
}

pub(crate) fn say_yes(peer: &mut Peer, request: &Request) {
    let (zxid, err, body) = yes(request);
    peer.reply_with(request.xid, zxid, err, &body);
}

/// A server that grants sessions and answers nothing, not even the end.
pub(crate) fn mute_server() -> Scripted {
    Scripted::start(|_, peer| {
        peer.handshake();
        peer.hang();
    })
}

/// Serves until a `sync` comes, then closes the connection; does not know the session any more
/// when it comes back.
pub(crate) fn forgetful() -> Scripted {
    Scripted::start(|number, peer| {
        let request = peer.read_connect();
        if request.session_id != 0 {
            peer.grant(&ConnectResponse::expired());
            return peer.hang();
        }
        peer.grant(&ConnectResponse::new(0x100 + number as i64, request.timeout_ms));
        while let Some(request) = peer.next() {
            if request.op == op::SYNC {
                return peer.close();
            }
            let (zxid, err, body) = yes(&request);
            peer.reply_with(request.xid, zxid, err, &body);
            if request.op == op::CLOSE_SESSION {
                return peer.close();
            }
        }
    })
}

/// A client that tries its hosts in order, and whose timeouts are far longer than [`soon`]. A test
/// gives a short timeout only to the call that must run out.
pub(crate) fn hurried(connect_string: &str) -> ClientBuilder {
    Client::builder(connect_string)
        .session_timeout(30 * soon())
        .connect_timeout(3 * soon())
        .call_timeout(3 * soon())
        .close_timeout(3 * soon())
        .shuffle(false)
}

/// The call timeout for thousands of requests, which take minutes on an emulated machine.
pub(crate) const BULK_TIMEOUT: Duration = Duration::from_secs(1800);

/// The guard against hanging, for a step that takes milliseconds. A call that waits by mistake, for
/// a timeout of [`hurried`], takes longer.
pub(crate) fn soon() -> Duration {
    scaled(Duration::from_secs(20))
}

pub(crate) fn submit_reads(
    client: &Client,
    count: usize,
) -> Vec<Pending<(Vec<u8>, zookeeper_blocking::Stat)>> {
    (0..count).map(|_| client.submit(ops::GetData::new("/a")).expect("queued")).collect()
}

/// Closes, and returns how long it took.
pub(crate) fn timed_close(client: &Client) -> (Result<(), Error>, Duration) {
    let start = Instant::now();
    let result = client.close();
    (result, start.elapsed())
}

/// Waits until the error of a client that cannot connect contains `words`.
#[track_caller]
pub(crate) fn eventually_says(client: &Client, words: &str) {
    eventually(words, soon(), || {
        client
            .wait_connected(Duration::from_millis(50))
            .expect_err("no server")
            .to_string()
            .contains(words)
    });
}

/// The states of a client from the first on.
#[derive(Debug)]
pub(crate) struct States {
    states: Receiver<SessionState>,
    seen: Vec<SessionState>,
}

impl States {
    /// Listens on a client that is about to be made.
    pub(crate) fn of(builder: ClientBuilder) -> (ClientBuilder, Self) {
        let (sender, states) = channel();
        let builder = builder.on_state(move |state| {
            // A test that is over does not listen.
            let _ = sender.send(state);
        });
        (builder, Self { states, seen: Vec::new() })
    }

    /// Waits for `state`, and returns when it arrived.
    #[track_caller]
    pub(crate) fn wait_for(&mut self, state: SessionState) -> Instant {
        let limit = soon();
        loop {
            match self.states.recv_timeout(limit) {
                Ok(next) => self.seen.push(next),
                Err(_) => panic!("{state} never came, only {:?}", self.seen),
            }
            if self.seen.last() == Some(&state) {
                return Instant::now();
            }
        }
    }

    /// All states so far.
    pub(crate) fn seen(&mut self) -> &[SessionState] {
        self.seen.extend(self.states.try_iter());
        &self.seen
    }
}
