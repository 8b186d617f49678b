//! Requests and replies in a form that is the same for both servers, and readable when printed.

use std::fmt;

use crate::support::wire::{In, Out, Stat, op, xid};

#[derive(Clone, PartialEq, Eq)]
pub(super) enum Field {
    Int(i32),
    Long(i64),
    Bool(bool),
    Text(String),
    Data(Option<Vec<u8>>),
    /// Counted from the start of the history.
    Zxid(i64),
    Stat(Stat),
    /// Its length comes first on the wire.
    List(Vec<Self>),
    /// Permissions, scheme and id.
    Acl(i32, String, String),
}

impl Field {
    pub(super) fn text(text: &str) -> Self {
        Self::Text(text.to_owned())
    }

    fn encode(&self, out: Out, origin: &Origin) -> Out {
        match self {
            Self::Int(value) => out.i32(*value),
            Self::Long(value) => out.i64(*value),
            Self::Bool(value) => out.bool(*value),
            Self::Text(text) => out.string(text),
            Self::Data(Some(data)) => out.buffer(data),
            Self::Data(None) => out.null(),
            Self::Zxid(distance) => out.i64(origin.zxid + distance),
            Self::Stat(stat) => out.stat(stat),
            Self::List(items) => {
                items.iter().fold(out.i32(items.len() as i32), |out, it| it.encode(out, origin))
            }
            Self::Acl(permissions, scheme, id) => out.i32(*permissions).string(scheme).string(id),
        }
    }
}

impl fmt::Debug for Field {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Int(value) => write!(f, "{value}"),
            Self::Long(value) | Self::Zxid(value) => write!(f, "{value}"),
            Self::Bool(value) => write!(f, "{value}"),
            Self::Text(text) => write!(f, "{text:?}"),
            Self::Data(None) => write!(f, "null"),
            Self::Data(Some(data)) if data.len() > 32 => write!(f, "<{} bytes>", data.len()),
            Self::Data(Some(data)) => write!(f, "b\"{}\"", data.escape_ascii()),
            Self::Stat(stat) => write!(f, "{stat:?}"),
            Self::List(items) => write!(f, "{items:?}"),
            Self::Acl(permissions, scheme, id) => write!(f, "{scheme}:{id}={permissions}"),
        }
    }
}

#[derive(Debug)]
pub(super) struct Request {
    pub(super) op: i32,
    pub(super) fields: Vec<Field>,
}

impl Request {
    pub(super) fn new(op: i32, fields: impl Into<Vec<Field>>) -> Self {
        Self { op, fields: fields.into() }
    }

    /// The request with its header. Most have their place in the step as their xid.
    pub(super) fn encode(&self, place: usize, origin: &Origin) -> Vec<u8> {
        let xid = match self.op {
            op::PING => xid::PING,
            op::AUTH => xid::AUTH,
            op::SET_WATCHES | op::SET_WATCHES2 => xid::SET_WATCHES,
            _ => place as i32,
        };
        let header = Out::new().i32(xid).i32(self.op);
        self.fields.iter().fold(header, |out, field| field.encode(out, origin)).0
    }
}

/// What a client hears from its server.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Heard {
    Session { number: i64, protocol: i32, timeout_ms: i32, password: usize, flag: Option<bool> },
    Reply { xid: i32, op: i32, zxid: i64, err: i32, body: Vec<Field> },
    Event { path: String, kind: i32, state: i32, zxid: i64, err: i32 },
    Closed,
}

/// Where the numbers of one server begin.
pub(super) struct Origin {
    /// The zxid before the history.
    pub(super) zxid: i64,
    /// The ids of its sessions, oldest first.
    pub(super) sessions: Vec<i64>,
}

impl Origin {
    /// Counts from 1. What is no session of the history stays as it is.
    pub(super) fn session(&self, id: i64) -> i64 {
        self.sessions.iter().position(|it| *it == id).map_or(id, |at| at as i64 + 1)
    }

    /// 0 and -1 stand for no zxid.
    fn distance(&self, zxid: i64) -> i64 {
        if zxid > 0 { zxid - self.zxid } else { zxid }
    }

    /// Decodes an event, or the reply to `op`.
    pub(super) fn decode(&self, op: i32, frame: &[u8]) -> Heard {
        let from = &mut In(frame);
        let (xid, zxid, err) = (from.i32(), self.distance(from.i64()), from.i32());
        if xid == xid::NOTIFICATION {
            let (kind, state, path) = (from.i32(), from.i32(), from.string());
            assert!(from.0.is_empty(), "bytes after an event: {frame:?}");
            return Heard::Event { path, kind, state, zxid, err };
        }
        let mut body = if err == 0 { self.body(op, from) } else { Vec::new() };
        if !from.0.is_empty() {
            body.push(Field::Data(Some(from.0.to_vec())));
        }
        Heard::Reply { xid, op, zxid, err, body }
    }

    fn body(&self, op: i32, from: &mut In<'_>) -> Vec<Field> {
        match op {
            op::CREATE | op::SYNC => vec![Field::Text(from.string())],
            op::CREATE2 | op::CREATE_CONTAINER | op::CREATE_TTL => {
                vec![Field::Text(from.string()), self.stat(from)]
            }
            op::EXISTS | op::SET_DATA | op::SET_ACL => vec![self.stat(from)],
            op::GET_DATA => vec![Field::Data(from.buffer().map(<[u8]>::to_vec)), self.stat(from)],
            op::GET_ACL => vec![acl(from), self.stat(from)],
            op::GET_CHILDREN | op::GET_EPHEMERALS => vec![sorted(from.strings())],
            op::GET_CHILDREN2 => vec![sorted(from.strings()), self.stat(from)],
            op::GET_ALL_CHILDREN_NUMBER | op::ERROR => vec![Field::Int(from.i32())],
            op::WHO_AM_I => {
                let identities = (0..from.i32()).map(|_| from.string() + ":" + &from.string());
                vec![sorted(identities.collect())]
            }
            op::MULTI | op::MULTI_READ => {
                let mut results = Vec::new();
                loop {
                    let (op, done, err) = (from.i32(), from.bool(), from.i32());
                    results.push(Field::List(vec![Field::Int(op), Field::Int(err)]));
                    if done {
                        return results;
                    }
                    results.extend(self.body(op, from));
                }
            }
            _ => Vec::new(),
        }
    }

    fn stat(&self, from: &mut In<'_>) -> Field {
        let stat = from.stat();
        Field::Stat(Stat {
            czxid: self.distance(stat.czxid),
            mzxid: self.distance(stat.mzxid),
            pzxid: self.distance(stat.pzxid),
            ctime: stat.ctime.signum(),
            mtime: stat.mtime.signum(),
            ephemeral_owner: self.session(stat.ephemeral_owner),
            ..stat
        })
    }
}

fn sorted(mut names: Vec<String>) -> Field {
    names.sort();
    Field::List(names.into_iter().map(Field::Text).collect())
}

/// Sorts each run of entries that one entry of the scheme `auth` may have become.
fn acl(from: &mut In<'_>) -> Field {
    let mut entries: Vec<_> =
        (0..from.i32()).map(|_| (from.i32(), from.string(), from.string())).collect();
    entries.chunk_by_mut(|a, b| a.0 == b.0 && a.1 == "digest" && b.1 == a.1).for_each(<[_]>::sort);
    Field::List(
        entries.into_iter().map(|(bits, scheme, id)| Field::Acl(bits, scheme, id)).collect(),
    )
}
