//! The rules of the ensemble, in virtual time. The differential test in `tests/kit` compares single
//! replies with Apache's server.

mod chaos;
mod limits;
mod members;
mod nodes;
mod partitions;
mod sessions;
mod storage;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use super::*;
use crate::proto::acl::Acl;
use crate::proto::code::Code;
use crate::proto::connect::{ConnectRequest, ConnectResponse};
use crate::proto::header::ReplyHeader;
use crate::proto::jute::{Reader, Writer};
use crate::proto::opcode::OpCode;

/// With the default tick of 2 s, a member that is cut off serves for 10 s.
const TIMEOUT_MS: i32 = 6000;
const EPHEMERAL: i32 = 1;
const SEQUENTIAL: i32 = 2;
const CONTAINER: i32 = 4;

struct World {
    zk: Ensemble,
    now: Instant,
    inboxes: BTreeMap<ConnectionId, Vec<Heard>>,
    journal: Vec<Vec<u8>>,
    log: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Heard {
    /// Without the length prefix.
    Frame(Vec<u8>),
    Closed,
}

#[derive(Clone)]
struct Client {
    id: ConnectionId,
    granted: ConnectResponse,
}

#[derive(Clone)]
struct Op(i32, Vec<u8>);

fn op(code: OpCode, body: impl FnOnce(&mut Writer<'_>)) -> Op {
    let mut bytes = Vec::new();
    body(&mut Writer::new(&mut bytes));
    Op(code.raw(), bytes)
}

fn create_as(code: OpCode, path: &str, acl: &[Acl], flags: i32) -> Op {
    op(code, |w| {
        w.string(path);
        w.buffer(Some(b""));
        Acl::encode_all(acl, w);
        w.i32(flags);
    })
}

fn create(path: &str, flags: i32) -> Op {
    let code = if flags == CONTAINER { OpCode::CreateContainer } else { OpCode::Create };
    create_as(code, path, &[Acl::open()], flags)
}

fn create_ttl(path: &str, ttl_ms: i64) -> Op {
    let mut create = create_as(OpCode::CreateTtl, path, &[Acl::open()], 5);
    Writer::new(&mut create.1).i64(ttl_ms);
    create
}

fn set(path: &str, data: &str) -> Op {
    op(OpCode::SetData, |w| {
        w.string(path);
        w.string(data);
        w.i32(-1);
    })
}

fn with_number(code: OpCode, path: &str, number: i32) -> Op {
    op(code, |w| {
        w.string(path);
        w.i32(number);
    })
}

fn delete(path: &str) -> Op {
    with_number(OpCode::Delete, path, -1)
}

fn read(code: OpCode, path: &str, watch: bool) -> Op {
    op(code, |w| {
        w.string(path);
        w.bool(watch);
    })
}

fn get(path: &str) -> Op {
    read(OpCode::GetData, path, false)
}

fn sync() -> Op {
    op(OpCode::Sync, |w| w.string("/"))
}

fn bare(code: OpCode) -> Op {
    op(code, |_| {})
}

fn multi(code: OpCode, ops: &[Op]) -> Op {
    let mut body = Vec::new();
    for Op(opcode, bytes) in ops.iter().chain([&Op(-1, Vec::new())]) {
        let mut w = Writer::new(&mut body);
        w.i32(*opcode);
        w.bool(*opcode == -1);
        w.i32(-1);
        body.extend(bytes);
    }
    Op(code.raw(), body)
}

fn framed(body: &[u8]) -> Vec<u8> {
    [&(body.len() as i32).to_be_bytes(), body].concat()
}

impl Op {
    fn frame(&self, xid: i32) -> Vec<u8> {
        framed(&[&xid.to_be_bytes()[..], &self.0.to_be_bytes(), &self.1].concat())
    }
}

fn hello(old: Option<&Client>, last_zxid: i64, read_only: bool) -> Vec<u8> {
    let (session_id, password) =
        old.map_or((0, &[0; 16][..]), |old| (old.session(), &old.granted.password));
    let mut body = Vec::new();
    ConnectRequest { last_zxid, timeout_ms: TIMEOUT_MS, session_id, password, read_only }
        .encode(&mut body);
    framed(&body)
}

impl Client {
    fn session(&self) -> i64 {
        self.granted.session_id
    }
}

impl Heard {
    fn reply(&self) -> (ReplyHeader, Reader<'_>) {
        let Self::Frame(frame) = self else { panic!("the connection was closed") };
        let mut r = Reader::new(frame);
        (ReplyHeader::decode(&mut r).unwrap(), r)
    }

    /// `closed`, `event TYPE PATH`, or the code of a reply.
    fn summary(&self) -> String {
        if *self == Self::Closed {
            return "closed".to_owned();
        }
        let (header, mut r) = self.reply();
        if header.xid != -1 {
            return format!("{:?}", Code::from_raw(header.err));
        }
        let kind = r.i32().unwrap();
        let _state = r.i32().unwrap();
        format!("event {kind} {}", r.string().unwrap())
    }

    /// The first field of the body: the data of a read, or the path of a create.
    fn text(&self) -> String {
        self.reply().1.string().unwrap()
    }
}

impl World {
    fn new(settings: Settings) -> Self {
        let now = Instant::now();
        let zk = Ensemble::new(settings, now, 1_700_000_000_000).unwrap();
        Self { zk, now, inboxes: BTreeMap::new(), journal: Vec::new(), log: Vec::new() }
    }

    fn of(members: usize) -> Self {
        Self::new(Settings { members, ..Settings::default() })
    }

    /// Lets time pass as a driver does: by ticks at the deadlines.
    fn pass(&mut self, ms: u64) {
        self.now += Duration::from_millis(ms);
        while let Some(deadline) = self.zk.deadline().filter(|deadline| *deadline <= self.now) {
            self.zk.tick(deadline);
        }
    }

    /// Lets whole seconds pass, in each of which these clients ping and are answered.
    fn pass_pinging(&mut self, seconds: u64, clients: &[&Client]) {
        for _ in 0..seconds {
            self.pass(1000);
            for client in clients {
                assert_eq!(self.ask(client, &bare(OpCode::Ping)), ["Ok"]);
            }
        }
    }

    fn heard(&mut self, id: ConnectionId) -> Vec<Heard> {
        while let Some(effect) = self.zk.next_effect() {
            match effect {
                Effect::Send(id, frame) => {
                    assert_eq!(frame, framed(&frame[4..]));
                    self.inboxes.entry(id).or_default().push(Heard::Frame(frame[4..].to_vec()));
                }
                Effect::Close(id) => self.inboxes.entry(id).or_default().push(Heard::Closed),
                Effect::Committed(bytes) => self.journal.push(bytes),
                Effect::Unimplemented(line) | Effect::Rejected(_, line) => self.log.push(line),
            }
        }
        self.inboxes.remove(&id).unwrap_or_default()
    }

    fn summaries(&mut self, client: &Client) -> Vec<String> {
        self.heard(client.id).iter().map(Heard::summary).collect()
    }

    fn dial(&mut self, member: usize, bytes: &[u8]) -> ConnectionId {
        let id = self.zk.accept(member, ([10, 1, 2, 3], 4567).into(), self.now);
        self.zk.receive(id, bytes, self.now);
        id
    }

    /// `None` if the connection is closed without a word.
    fn try_connect(&mut self, member: usize, hello: &[u8]) -> Option<Client> {
        let id = self.dial(member, hello);
        match &self.heard(id)[0] {
            Heard::Frame(body) => {
                Some(Client { id, granted: ConnectResponse::decode(body).unwrap() })
            }
            Heard::Closed => None,
        }
    }

    fn connect(&mut self, member: usize) -> Client {
        self.try_connect(member, &hello(None, 0, false)).unwrap()
    }

    fn reconnect(&mut self, member: usize, old: &Client) -> Client {
        self.try_connect(member, &hello(Some(old), 0, false)).unwrap()
    }

    fn send(&mut self, client: &Client, op: &Op) {
        self.zk.receive(client.id, &op.frame(1), self.now);
    }

    fn ask(&mut self, client: &Client, op: &Op) -> Vec<String> {
        self.send(client, op);
        self.summaries(client)
    }

    #[track_caller]
    fn ok(&mut self, client: &Client, op: &Op) -> Heard {
        self.send(client, op);
        let mut heard = self.heard(client.id);
        assert_eq!(heard.iter().map(Heard::summary).collect::<Vec<_>>(), ["Ok"]);
        heard.remove(0)
    }

    fn word(&mut self, member: usize, word: &str) -> String {
        self.heard(ConnectionId(0));
        let id = self.dial(member, word.as_bytes());
        let effects: Vec<_> = std::iter::from_fn(|| self.zk.next_effect()).collect();
        let [.., Effect::Send(_, text), Effect::Close(closed)] = &effects[..] else { panic!() };
        assert_eq!(*closed, id);
        String::from_utf8(text.clone()).unwrap()
    }

    fn roles(&self) -> Vec<Role> {
        (1..=self.zk.settings().members).map(|n| self.zk.member(n).unwrap().role).collect()
    }
}

const NOTHING: [&str; 0] = [];
