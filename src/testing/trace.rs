//! The server's log of requests, replies and transactions, at the level `debug`. It omits node
//! data.

use std::fmt::Write;

use super::reply;
use crate::proto::code::Code;
use crate::proto::event::EventKind;
use crate::proto::header::ReplyHeader;
use crate::proto::jute::Reader;
use crate::proto::opcode::OpCode;
use crate::server::{self, Change, Transaction};

/// The xid of an event. Pings, credentials and restored watches have negative xids too.
const EVENT_XID: i32 = -1;

pub(super) fn is_enabled() -> bool {
    log::log_enabled!(log::Level::Debug)
}

pub(super) fn log_request(member: usize, session: Option<i64>, frame: &[u8]) {
    let operations = server::opcodes_and_paths(frame);
    let xid = reply::xid_of_frame(frame).unwrap_or(0);
    let is_heartbeat = |(op, path): &(i32, String)| {
        *op == OpCode::Ping.raw()
            || (*op == OpCode::Sync.raw() && path == super::fault::HEARTBEAT_PATH)
    };
    let Some(session) = session else { return };
    if operations.iter().all(is_heartbeat) {
        return;
    }
    let mut text = String::new();
    for (op, path) in &operations {
        let _ = match OpCode::from_raw(*op) {
            Some(op) => write!(text, " {op:?}"),
            None => write!(text, " {op}"),
        };
        if !path.is_empty() {
            text.push(' ');
            text.push_str(path);
        }
    }
    log::debug!("member {member} gets from {session:#x} #{xid}:{text}");
}

/// Logs a frame if it is an event or a refusal.
pub(super) fn log_reply(session: i64, frame: &[u8]) -> Option<()> {
    let mut r = Reader::new(frame.get(4..)?);
    let header = ReplyHeader::decode(&mut r).ok()?;
    if header.xid == EVENT_XID {
        let kind = EventKind::from_raw(r.i32().ok()?);
        let _state = r.i32();
        let path = r.text().ok()?;
        log::debug!("event for {session:#x}: {kind:?} {path}");
    } else if header.err != 0 {
        log::debug!("reply to {session:#x} #{}: {:?}", header.xid, Code::from_raw(header.err));
    }
    Some(())
}

pub(super) fn log_transaction(transaction: &Transaction) {
    let mut text = String::new();
    for change in &transaction.changes {
        let _ = match change {
            Change::Create { path, .. } => write!(text, " create {path}"),
            Change::Delete { path } => write!(text, " delete {path}"),
            Change::SetData { path, .. } => write!(text, " set {path}"),
            Change::SetAcl { path, .. } => write!(text, " set the ACL of {path}"),
            Change::SetSequence { path, next } => write!(text, " count {path} from {next}"),
            Change::OpenSession { id, .. } => write!(text, " open session {id:#x}"),
            Change::CloseSession { id } if transaction.xid == 0 => {
                write!(text, " expire session {id:#x}")
            }
            Change::CloseSession { id } => write!(text, " close session {id:#x}"),
        };
    }
    if !text.is_empty() {
        log::debug!("zxid {:#x}:{text}", transaction.zxid);
    }
}
