//! A relay that makes a server with a tree look like ClickHouse Keeper. It is no real Keeper.
//!
//! | difference | Keeper's source |
//! |---|---|
//! | each handshake gives a new session, and its reply has no read-only byte | `KeeperTCPHandler` |
//! | an unknown request ends the connection, and a close gets no reply | `KeeperTCPHandler` |
//! | an open node has an empty ACL | `ACLMap::convertNumber` |
//! | a `set_acl` loses the open entry of a longer list | `fixupACL`, before September 2026 |
//! | an empty multi request stops the server | `KeeperStorage`, before September 2026 |
//! | `/keeper` has nodes that cannot be deleted | `keeper_system_path` |
//! | a line of `cons` has neither `/` nor `[1]` | `KeeperTCPHandler::dumpStats` |
//! | a member that shuts down closes its clients' sessions | `KeeperDispatcher::shutdown` |
//! | a delete leaves the parent's `pzxid`, if the relay has shown it since the last create | `KeeperStorage` |
//! | a container's owner is `i64::MIN`; see [`Keeper::add_container`] | ClickHouse's pull request 108908 |

use std::collections::HashMap;
use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::sync::{Arc, Mutex};
use std::thread;

use super::ports;
use super::raw::{self, Raw};
use super::wire::{ConnectRequest, ConnectResponse, In, Out, op, read_frame};

pub struct Keeper {
    address: SocketAddr,
    server: SocketAddr,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    is_down: bool,
    /// Each with the address of its client.
    sessions: Vec<(ConnectResponse, SocketAddr)>,
    fatal_requests: Vec<i32>,
    container_czxids: Vec<i64>,
    /// By a node's czxid, and twice the number of children that it has ever had.
    pzxids: HashMap<(i64, i32), i64>,
}

impl Keeper {
    /// `server` must be the test's own, because it gets the node `/keeper`.
    pub fn start(server: SocketAddr) -> Self {
        let mut raw = Raw::connect(server);
        raw.create("/keeper", b"", 0).expect("new");
        raw.create("/keeper/api_version", b"2", 0).expect("new");
        let read_only = Out::new().string("/keeper").i32(1).i32(1).string("world").string("anyone");
        raw.call(op::SET_ACL, &read_only.i32(-1).0).expect("answered");
        raw.close();

        let listener = ports::listen();
        let address = listener.local_addr().expect("bound");
        let state = Arc::<Mutex<State>>::default();
        let weak = Arc::downgrade(&state);
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let Some(state) = weak.upgrade() else { return };
                if state.lock().expect("no panic").is_down {
                    return;
                }
                thread::spawn(move || relay(&client, &TcpStream::connect(server).ok()?, &state));
            }
        });
        Self { address, server, state }
    }

    pub fn connect_string(&self) -> String {
        self.address.to_string()
    }

    /// Creates a node whose stat marks it as a container. The server never removes it by itself.
    pub fn add_container(&self, path: &str) {
        let mut raw = Raw::connect(self.server);
        raw.create(path, b"", 0).expect("new");
        let czxid = raw.exists(path).expect("exists").czxid;
        self.state.lock().expect("no panic").container_czxids.push(czxid);
        raw.close();
    }

    /// The opcodes of the requests that end the session or the server on Keeper.
    pub fn fatal_requests(&self) -> Vec<i32> {
        self.state.lock().expect("no panic").fatal_requests.clone()
    }

    /// Closes all sessions, and serves no further connection.
    pub fn shut_down(&self) {
        let mut state = self.state.lock().expect("no panic");
        state.is_down = true;
        for (session, _) in state.sessions.drain(..) {
            raw::expire(self.server, session.session_id, &session.password);
        }
    }
}

impl Drop for Keeper {
    fn drop(&mut self) {
        self.state.lock().expect("no panic").is_down = true;
        // Wakes the thread that accepts connections.
        let _ = TcpStream::connect(self.address);
    }
}

fn relay(mut client: &TcpStream, server: &TcpStream, state: &Mutex<State>) -> Option<()> {
    client.set_nodelay(true).ok()?;
    server.set_nodelay(true).ok()?;
    let mut head = [0; 4];
    client.read_exact(&mut head).ok()?;
    if head == *b"cons" {
        return client.write_all(connections(state).as_bytes()).ok();
    }
    let handshake = read_frame(&mut head.chain(client)).ok()??;
    let timeout_ms = ConnectRequest::decode(&handshake).timeout_ms;
    send(server, ConnectRequest { timeout_ms, ..ConnectRequest::new() }.encode())?;
    let session = ConnectResponse { read_only: None, ..ConnectResponse::decode(&receive(server)?) };
    state.lock().expect("no panic").sessions.push((session.clone(), client.peer_addr().ok()?));
    send(client, session.encode())?;

    let ops_by_xid = Mutex::new(HashMap::new());
    let pass_request = || {
        let frame = receive(client)?;
        let mut body = In(&frame);
        let xid = body.i32();
        let op = body.i32();
        if is_fatal(op, body.clone()) {
            state.lock().expect("no panic").fatal_requests.push(op);
            return None;
        }
        ops_by_xid.lock().expect("no panic").insert(xid, op);
        send(server, if op == op::SET_ACL { without_open_entry(&frame) } else { frame })
    };
    let pass_reply = || {
        let mut frame = receive(server)?;
        let op = ops_by_xid.lock().expect("no panic").remove(&In(&frame).i32());
        if let Some(op::EXISTS..=op::SET_ACL | op::GET_CHILDREN2) = op {
            change_stat(&mut frame, &mut state.lock().expect("no panic"));
        }
        let (header, body) = frame.split_at(16);
        match (op, body.strip_prefix(&*Out::new().open_acl().0)) {
            (Some(op::CLOSE_SESSION), _) => None,
            (Some(op::GET_ACL), Some(stat)) => {
                send(client, Out::new().bytes(header).i32(0).bytes(stat).0)
            }
            _ => send(client, frame),
        }
    };
    thread::scope(|scope| {
        scope.spawn(|| {
            while pass_reply().is_some() {}
            client.shutdown(Shutdown::Both)
        });
        while pass_request().is_some() {}
        server.shutdown(Shutdown::Both).ok()
    })
}

/// Returns the answer to `cons`.
fn connections(state: &Mutex<State>) -> String {
    let line = |(session, client): &(ConnectResponse, SocketAddr)| {
        format!(" {client}(recved=1,sent=1,sid={:#018x},lop=NA)\n", session.session_id)
    };
    state.lock().expect("no panic").sessions.iter().map(line).collect()
}

fn is_fatal(op: i32, mut body: In<'_>) -> bool {
    match op {
        op::MULTI | op::MULTI_READ => body.i32() == op::ERROR,
        op::CREATE..=op::CHECK | op::AUTH | op::CLOSE_SESSION => false,
        _ => true,
    }
}

/// `reply` ends with a stat, unless it reports an error.
fn change_stat(reply: &mut [u8], state: &mut State) {
    let Some(bytes) = reply.last_chunk_mut::<68>() else { return };
    let mut stat = In(bytes).stat();
    if state.container_czxids.contains(&stat.czxid) {
        stat.ephemeral_owner = i64::MIN;
    }
    let creates = stat.cversion.wrapping_add(stat.num_children);
    stat.pzxid = *state.pzxids.entry((stat.czxid, creates)).or_insert(stat.pzxid);
    bytes.copy_from_slice(&Out::new().stat(&stat).0);
}

fn without_open_entry(set_acl: &[u8]) -> Vec<u8> {
    let mut from = In(set_acl);
    let head = Out::new().bytes(from.take(8)).string(&from.string());
    let mut acl: Vec<_> =
        (0..from.i32()).map(|_| (from.i32(), from.string(), from.string())).collect();
    if acl.len() > 1 {
        acl.retain(|(permissions, scheme, _)| *permissions != 31 || scheme != "world");
    }
    let mut out = head.i32(acl.len() as i32);
    for (permissions, scheme, id) in acl {
        out = out.i32(permissions).string(&scheme).string(&id);
    }
    out.bytes(from.0).0
}

fn receive(mut stream: &TcpStream) -> Option<Vec<u8>> {
    read_frame(&mut stream).ok()?
}

fn send(mut stream: &TcpStream, frame: Vec<u8>) -> Option<()> {
    stream.write_all(&Out(frame).framed()).ok()
}
