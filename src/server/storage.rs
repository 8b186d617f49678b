//! Snapshots and transactions as bytes, for a driver that keeps them in files.
//!
//! A snapshot or transaction begins with a four-letter magic number and the format version. The
//! rest is encoded as on the wire, and includes session passwords. The code that writes the file
//! adds any length prefixes and checksums.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use super::database::{DataNode, Database};
use super::settings::{ServerError, Settings, duration_from_millis, millis};
use super::transaction::{Change, NodeKind, Transaction};
use crate::proto::acl::Acl;
use crate::proto::code::Code;
use crate::proto::jute::{DecodeError, Reader, Writer};
use crate::secret::Secret;

const SNAPSHOT_MAGIC: [u8; 4] = *b"ZKsn";
const TRANSACTION_MAGIC: [u8; 4] = *b"ZKtx";
const FORMAT_VERSION: i32 = 1;

type Result<T> = std::result::Result<T, DecodeError>;

pub(super) fn encode_snapshot(database: &Database) -> Vec<u8> {
    let mut out = SNAPSHOT_MAGIC.to_vec();
    let w = &mut Writer::new(&mut out);
    w.i32(FORMAT_VERSION);
    w.i64(database.zxid);
    w.count(database.sessions.len());
    for (id, session) in &database.sessions {
        write_session(w, *id, session.timeout, &session.password);
    }
    w.count(database.node_count());
    for (path, node) in database.walk_subtree("/") {
        write_node(w, path, node.data.as_deref(), &node.acl, node.kind);
        for field in [node.czxid, node.mzxid, node.pzxid, node.ctime_ms, node.mtime_ms] {
            w.i64(field);
        }
        for field in [node.version, node.aversion, node.next_sequence] {
            w.i32(field);
        }
    }
    out
}

pub(super) fn encode_transaction(transaction: &Transaction) -> Vec<u8> {
    let mut out = TRANSACTION_MAGIC.to_vec();
    let w = &mut Writer::new(&mut out);
    w.i32(FORMAT_VERSION);
    for field in [transaction.zxid, transaction.time_ms, transaction.session] {
        w.i64(field);
    }
    for field in [transaction.xid, transaction.opcode, transaction.code.raw()] {
        w.i32(field);
    }
    w.count(transaction.changes.len());
    for change in &transaction.changes {
        write_change(w, change);
    }
    out
}

/// Builds the database from a snapshot, or from an empty database, and the transactions after it.
pub(super) fn load_database<'a>(
    settings: &Settings,
    snapshot: Option<&[u8]>,
    transactions: impl IntoIterator<Item = &'a [u8]>,
) -> std::result::Result<Database, ServerError> {
    let mut database = match snapshot {
        Some(bytes) => decode_record(bytes, SNAPSHOT_MAGIC, read_snapshot).map_err(|why| {
            ServerError::UnreadableData(format!("cannot read the snapshot: {why}"))
        })?,
        None => Database::new(settings),
    };
    for (number, bytes) in (1_u64..).zip(transactions) {
        replay(&mut database, bytes).map_err(|why| {
            ServerError::UnreadableData(format!("cannot read transaction {number}: {why}"))
        })?;
    }
    database.write_config_node(settings);
    Ok(database)
}

fn replay(database: &mut Database, bytes: &[u8]) -> std::result::Result<(), String> {
    let transaction = decode_record(bytes, TRANSACTION_MAGIC, read_transaction)?;
    let last = database.zxid;
    let zxid = transaction.zxid;
    if zxid <= last {
        return Ok(());
    }
    let begins_epoch = zxid >> 32 > last >> 32 && zxid as u32 <= 1;
    if zxid != last + 1 && !begins_epoch {
        return Err(format!("the transactions between {last:#x} and {zxid:#x} are missing"));
    }
    database.apply(&transaction).map(drop).map_err(str::to_owned)
}

fn decode_record<T>(
    bytes: &[u8],
    magic: [u8; 4],
    contents: fn(&mut Reader<'_>) -> Result<T>,
) -> std::result::Result<T, String> {
    let mut r = Reader::new(bytes);
    match (r.take_array(), r.i32()) {
        (Some(found), Ok(FORMAT_VERSION)) if *found == magic => {}
        (Some(found), Ok(version)) if *found == magic => {
            return Err(format!(
                "its format has version {version}, and only {FORMAT_VERSION} is known"
            ));
        }
        _ => return Err("it is something else".to_owned()),
    }
    let value = contents(&mut r).map_err(|error| error.to_string())?;
    if r.remaining() > 0 { Err(r.error("bytes after the end").to_string()) } else { Ok(value) }
}

fn read_snapshot(r: &mut Reader<'_>) -> Result<Database> {
    let mut database = Database::default();
    database.zxid = read_zxid(r)?;
    for _ in 0..r.i32()? {
        let (id, timeout, password) = read_session(r)?;
        database.open_session(id, timeout, password).map_err(|why| r.error(why))?;
    }
    for _ in 0..r.i32()? {
        let path = r.text()?;
        let node = DataNode {
            data: r.buffer()?.map(Arc::from),
            acl: Acl::decode_all(r)?.into(),
            kind: read_kind(r)?,
            czxid: r.i64()?,
            mzxid: r.i64()?,
            pzxid: r.i64()?,
            ctime_ms: r.i64()?,
            mtime_ms: r.i64()?,
            version: r.i32()?,
            aversion: r.i32()?,
            next_sequence: r.i32()?,
            children: BTreeSet::new(),
        };
        database.insert(&path, node).map_err(|why| r.error(why))?;
    }
    if database.node_count() == 0 { Err(r.error("no root")) } else { Ok(database) }
}

fn read_transaction(r: &mut Reader<'_>) -> Result<Transaction> {
    Ok(Transaction {
        zxid: read_zxid(r)?,
        time_ms: r.i64()?,
        session: r.i64()?,
        xid: r.i32()?,
        opcode: r.i32()?,
        code: Code::from_raw(r.i32()?),
        changes: r.vector(8, read_change)?,
    })
}

/// Reads a zxid. It must be below 2^62, so that later transactions and epochs cannot overflow it.
fn read_zxid(r: &mut Reader<'_>) -> Result<i64> {
    let zxid = r.i64()?;
    if (0..1 << 62).contains(&zxid) { Ok(zxid) } else { Err(r.error("impossible zxid")) }
}

fn write_change(w: &mut Writer<'_>, change: &Change) {
    match change {
        Change::Create { path, data, acl, kind } => {
            w.i32(1);
            write_node(w, path, data.as_deref(), acl, *kind);
        }
        Change::Delete { path } => {
            w.i32(2);
            w.string(path);
        }
        Change::SetData { path, data } => {
            w.i32(3);
            w.string(path);
            w.buffer(data.as_deref());
        }
        Change::SetAcl { path, acl } => {
            w.i32(4);
            w.string(path);
            Acl::encode_all(acl, w);
        }
        Change::SetSequence { path, next } => {
            w.i32(5);
            w.string(path);
            w.i32(*next);
        }
        Change::OpenSession { id, timeout, password } => {
            w.i32(6);
            write_session(w, *id, *timeout, password);
        }
        Change::CloseSession { id } => {
            w.i32(7);
            w.i64(*id);
        }
    }
}

fn read_change(r: &mut Reader<'_>) -> Result<Change> {
    Ok(match r.i32()? {
        1 => Change::Create {
            path: r.string()?,
            data: r.buffer()?.map(Arc::from),
            acl: Acl::decode_all(r)?.into(),
            kind: read_kind(r)?,
        },
        2 => Change::Delete { path: r.string()? },
        3 => Change::SetData { path: r.string()?, data: r.buffer()?.map(Arc::from) },
        4 => Change::SetAcl { path: r.string()?, acl: Acl::decode_all(r)?.into() },
        5 => Change::SetSequence { path: r.string()?, next: r.i32()? },
        6 => {
            let (id, timeout, password) = read_session(r)?;
            Change::OpenSession { id, timeout, password }
        }
        7 => Change::CloseSession { id: r.i64()? },
        _ => return Err(r.error("unknown change")),
    })
}

fn write_node(w: &mut Writer<'_>, path: &str, data: Option<&[u8]>, acl: &[Acl], kind: NodeKind) {
    w.string(path);
    w.buffer(data);
    Acl::encode_all(acl, w);
    let (tag, value) = match kind {
        NodeKind::Persistent => (0, 0),
        NodeKind::Ephemeral(owner) => (1, owner),
        NodeKind::Container => (2, 0),
        NodeKind::Ttl(ttl) => (3, millis(ttl)),
    };
    w.i32(tag);
    w.i64(value);
}

fn read_kind(r: &mut Reader<'_>) -> Result<NodeKind> {
    match (r.i32()?, r.i64()?) {
        (0, _) => Ok(NodeKind::Persistent),
        (1, owner) => Ok(NodeKind::Ephemeral(owner)),
        (2, _) => Ok(NodeKind::Container),
        (3, ttl) => Ok(NodeKind::Ttl(duration_from_millis(ttl))),
        _ => Err(r.error("unknown kind of node")),
    }
}

fn write_session(w: &mut Writer<'_>, id: i64, timeout: Duration, password: &Secret) {
    w.i64(id);
    w.i32(i32::try_from(millis(timeout)).unwrap_or(i32::MAX));
    w.buffer(Some(password.expose()));
}

fn read_session(r: &mut Reader<'_>) -> Result<(i64, Duration, Secret)> {
    Ok((r.i64()?, duration_from_millis(r.i32()?.into()), r.buffer()?.unwrap_or_default().into()))
}
