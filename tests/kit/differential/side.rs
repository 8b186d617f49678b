//! The clients of one server, which play the steps of a history.
//!
//! One client acts at a time, and waits for its replies. An event precedes every later reply, so
//! a client finds its events at its next step, in their order. No step waits for time to pass.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::time::Duration;

use super::history::{CLIENTS, Hello, Step};
use super::message::{Field, Heard, Origin, Request};
use crate::support::raw::Raw;
use crate::support::wire::{ConnectRequest, ConnectResponse, Out, code, op};

/// A deadline that only a broken server reaches.
const LIMIT: Duration = Duration::from_secs(120);

/// The client after those of the history. It is the super user.
const JANITOR: usize = CLIENTS;

pub(super) struct Side {
    address: SocketAddr,
    origin: Origin,
    clients: [Client; CLIENTS + 1],
    heard: Vec<Heard>,
}

#[derive(Default)]
struct Client {
    connection: Option<Raw>,
    /// Its last session, which may have ended.
    session: Option<ConnectResponse>,
    is_alive: bool,
}

impl Side {
    /// Gives the root new zxids, so that no stat tells of an earlier history.
    pub(super) fn new(address: SocketAddr) -> Self {
        let mut raw = Raw::connect(address);
        raw.set_limit(LIMIT);
        raw.auth("super:test").unwrap();
        let zxid = raw.set("/", b"", -1).unwrap().mzxid - 1;
        let open = Out::new().string("/").open_acl().i32(-1);
        assert_eq!(raw.call(op::SET_ACL, &open.0).unwrap().err, 0);
        raw.create("/t", b"", 0).unwrap();
        let mut clients = <[Client; CLIENTS + 1]>::default();
        clients[JANITOR].connection = Some(raw);
        Self { address, origin: Origin { zxid, sessions: Vec::new() }, clients, heard: Vec::new() }
    }

    pub(super) fn is_connected(&self, client: usize) -> bool {
        self.clients[client].connection.is_some()
    }

    pub(super) fn has_session(&self, client: usize) -> bool {
        self.clients[client].is_alive
    }

    pub(super) fn play(&mut self, client: usize, step: &Step) -> Vec<Heard> {
        match step {
            Step::Requests(requests) => self.exchange(client, requests),
            Step::Risky(request) => {
                // A reset may discard the events that have not been read.
                self.ping(client);
                self.exchange(client, std::slice::from_ref(request));
                match self.heard.last() {
                    // Apache's server may still answer a ping while it closes the connection.
                    Some(Heard::Reply { err: code::UNIMPLEMENTED | code::AUTH_FAILED, .. }) => {
                        self.await_end(client);
                    }
                    _ => self.ping(client),
                }
            }
            Step::Connect(hello) => self.connect(client, hello),
            Step::HangUp => self.hang_up(client),
            Step::Close => self.close(client),
        }
        std::mem::take(&mut self.heard)
    }

    /// Reads and deletes the whole tree, and ends all sessions. Returns what was heard.
    pub(super) fn finish(mut self) -> Vec<Heard> {
        self.clear("/");
        for client in 0..CLIENTS {
            if self.has_session(client) {
                self.connect(client, &Hello::default());
                self.close(client);
            }
        }
        self.close(JANITOR);
        self.heard
    }

    fn clear(&mut self, path: &str) {
        let read = |op| Request::new(op, [Field::text(path), Field::Bool(false)]);
        let acl = Request::new(op::GET_ACL, [Field::text(path)]);
        self.exchange(JANITOR, &[read(op::GET_DATA), acl, read(op::GET_CHILDREN)]);
        let Some(Heard::Reply { body, .. }) = self.heard.last() else { panic!("no reply") };
        let Some(Field::List(children)) = body.first().cloned() else { panic!("{path} is gone") };
        for child in children {
            let Field::Text(name) = child else { continue };
            self.clear(&format!("{}/{name}", path.trim_end_matches('/')));
        }
        let delete = Request::new(op::DELETE, [Field::text(path), Field::Int(-1)]);
        self.exchange(JANITOR, &[delete]);
    }

    fn connect(&mut self, client: usize, hello: &Hello) {
        self.ping(client);
        let mut request = ConnectRequest {
            timeout_ms: hello.timeout_ms,
            read_only: hello.flag,
            last_zxid: if hello.is_ahead { i64::MAX } else { self.origin.zxid },
            ..ConnectRequest::new()
        };
        if let Some(session) = self.clients[client].session.as_ref().filter(|_| !hello.is_new) {
            request.session_id = session.session_id;
            request.password = session.password.clone();
            request.password[0] ^= u8::from(hello.has_wrong_password);
        }
        let Some(raw) = unless_closed(Raw::handshake(self.address, &request)) else {
            return self.heard.push(Heard::Closed);
        };
        raw.set_limit(LIMIT);
        let session = raw.session.clone();
        if request.session_id == 0 {
            self.origin.sessions.push(session.session_id);
        }
        self.heard.push(Heard::Session {
            number: self.origin.session(session.session_id),
            protocol: session.protocol,
            timeout_ms: session.timeout_ms,
            password: session.password.len(),
            flag: session.read_only,
        });
        // Shows whether the server has closed the old connection.
        self.ping(client);
        self.clients[client].connection = Some(raw);
        if session.timeout_ms == 0 {
            return self.await_end(client);
        }
        self.clients[client].session = Some(session);
        self.clients[client].is_alive = true;
    }

    fn hang_up(&mut self, client: usize) {
        self.ping(client);
        if let Some(raw) = &self.clients[client].connection {
            raw.hang_up().expect("an open connection");
        }
        self.await_end(client);
    }

    /// The session's nodes are deleted in any order, so the events of just that are sorted.
    fn close(&mut self, client: usize) {
        (0..CLIENTS).for_each(|each| self.ping(each));
        for each in [client].into_iter().chain(0..CLIENTS) {
            let start = self.heard.len();
            let op = if each == client { op::CLOSE_SESSION } else { op::PING };
            self.exchange(each, &[Request::new(op, [])]);
            self.heard[start..].sort_by_key(|heard| match heard {
                Heard::Event { path, kind, .. } => Ok((path.clone(), *kind)),
                _ => Err(()),
            });
            self.await_end(client);
        }
        self.clients[client].is_alive = false;
    }

    /// Collects the client's events, and notices if its connection is closed.
    fn ping(&mut self, client: usize) {
        self.exchange(client, &[Request::new(op::PING, [])]);
    }

    /// Sends the requests in one write, and reads up to the last reply.
    fn exchange(&mut self, client: usize, requests: &[Request]) {
        let Some(raw) = &mut self.clients[client].connection else { return };
        let encode = |(place, request): (usize, &Request)| request.encode(place, &self.origin);
        let bodies: Vec<_> = requests.iter().enumerate().map(encode).collect();
        // If the server has closed the connection, the next read says so.
        unless_closed(raw.send_all(&bodies.iter().map(Vec::as_slice).collect::<Vec<_>>()));
        for request in requests {
            while let Some(Heard::Event { .. }) = self.hear(client, request.op) {}
        }
    }

    /// A server forgets the watches of a connection before it closes the socket.
    fn await_end(&mut self, client: usize) {
        while self.hear(client, op::PING).is_some() {}
    }

    fn hear(&mut self, client: usize, op: i32) -> Option<&Heard> {
        let connection = &mut self.clients[client].connection;
        if let Some(frame) = unless_closed(connection.as_mut()?.read()).flatten() {
            self.heard.push(self.origin.decode(op, &frame));
        } else {
            *connection = None;
            self.heard.push(Heard::Closed);
        }
        self.heard.last()
    }
}

#[track_caller]
fn unless_closed<T>(result: io::Result<T>) -> Option<T> {
    use ErrorKind::{BrokenPipe, ConnectionReset, UnexpectedEof};
    match result {
        Err(error) if matches!(error.kind(), BrokenPipe | ConnectionReset | UnexpectedEof) => None,
        result => Some(result.expect("a server that answers or closes")),
    }
}
