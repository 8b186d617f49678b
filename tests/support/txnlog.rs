//! Reads the server's transaction log, which shows what was applied, and for which request.
//!
//! This is the oracle for "applied exactly once": each transaction carries the session and the xid
//! of the request (`cxid`) that caused it, and the zxid that its reply carried. A request that
//! failed has no transaction, or one that is an error.
//!
//! For an ensemble, read the leader's log after all writes have ended. A server that fell behind
//! may lack the newest transactions, and a former leader may have proposals that were never
//! committed. A server that caught up from a snapshot lacks the transactions before it.
//!
//! Source: `FileTxnLog`, `TxnHeader`, `SerializeUtils.deserializeTxn`.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::forge::{END, adler32};
use super::wait::eventually_some;
use super::wire::{In, op};

/// One transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Txn {
    pub session: i64,
    /// The request's xid.
    pub cxid: i32,
    pub zxid: i64,
    pub time_ms: i64,
    /// The request's operation; [`op::ERROR`] if it failed.
    pub op: i32,
    /// What it changed, in order: several for a multi, none for sessions and failures.
    pub changes: Vec<Change>,
    /// Why it failed; for a multi, of the member that did.
    pub err: Option<i32>,
}

/// One change of the tree.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// [`op::CREATE`], [`op::DELETE`], [`op::SET_DATA`] ...
    pub op: i32,
    pub path: String,
    /// What was written, of creates and setData; `None` also for NULL.
    pub data: Option<Vec<u8>>,
    /// The version after the change, of setData and setACL; the parent's cversion, of creates.
    /// The history of the embedded server has none, and gives -1.
    pub version: i32,
}

/// The transactions in a server's data directory from this zxid on, oldest first.
///
/// A file may end in a torn record, because the server is writing it or was killed meanwhile. The
/// server has not acknowledged that record and skips it at its next start, so it is left out.
#[track_caller]
pub fn read_since(data: &Path, zxid: i64) -> Vec<Txn> {
    eventually_some("the log's files can be read", Duration::from_secs(5), || try_read(data, zxid))
}

/// The transactions that changed `path`, oldest first.
pub fn of_path<'a>(log: &'a [Txn], path: &str) -> Vec<&'a Txn> {
    log.iter().filter(|txn| txn.changes.iter().any(|change| change.path == path)).collect()
}

/// `None` if the server has removed a file since the listing.
fn try_read(data: &Path, since: i64) -> Option<Vec<Txn>> {
    // log.<zxid of the first record, in hex>: a new file after each start and each snapshot.
    let first = |path: &PathBuf| {
        let name = path.file_name()?.to_str()?.strip_prefix("log.")?;
        i64::from_str_radix(name, 16).ok()
    };
    let files = fs::read_dir(data).expect("a server's data directory").flatten();
    let mut files: Vec<(i64, PathBuf)> =
        files.filter_map(|file| Some((first(&file.path())?, file.path()))).collect();
    files.sort();
    // A follower that catches up may write down again what it has: 3.8.0 warns and goes on.
    let mut log: BTreeMap<i64, Txn> = BTreeMap::new();
    for (_, path) in files {
        for txn in parse_since(&fs::read(&path).ok()?, since) {
            let known = log.entry(txn.zxid).or_insert_with(|| txn.clone());
            assert_eq!(*known, txn, "{}: another of this zxid", path.display());
        }
    }
    Some(log.into_values().collect())
}

/// The transactions of one file, without a torn one at its end.
pub fn parse(file: &[u8]) -> Vec<Txn> {
    parse_since(file, 0)
}

fn parse_since(file: &[u8], since: i64) -> Vec<Txn> {
    let mut from = In(file);
    if file.len() < 16 {
        return Vec::new();
    }
    assert_eq!(from.take(4), b"ZKLG", "no transaction log");
    assert_eq!(from.i32(), 2, "the format's version");
    let _database = from.i64();
    let mut txns = Vec::new();
    while from.0.len() >= 12 {
        let (sum, len) = (from.i64(), from.i32());
        // The rest of the file was only allocated.
        if len == 0 {
            break;
        }
        let len = usize::try_from(len).expect("a record's length");
        if from.0.len() <= len {
            break;
        }
        let (body, end) = (from.take(len), from.take(1));
        // Only the last one may be torn, and the sums of all would take a tenth of the suite's
        // time.
        let is_last = from.0.get(8..12).is_none_or(|len| len == [0; 4]);
        if end != [END] || is_last && i64::from(adler32(body)) != sum {
            break;
        }
        // The zxid follows the session and the xid.
        if In(&body[12..]).i64() >= since {
            txns.push(txn(body));
        }
    }
    txns
}

fn txn(body: &[u8]) -> Txn {
    let mut from = In(body);
    let (session, cxid, zxid) = (from.i64(), from.i32(), from.i64());
    let (time_ms, op) = (from.i64(), from.i32());
    let mut txn = Txn { session, cxid, zxid, time_ms, op, changes: Vec::new(), err: None };
    if op == op::MULTI {
        for _ in 0..from.i32() {
            let op = from.i32();
            let part = from.buffer().unwrap_or_default();
            add(&mut txn, op, &mut In(part));
        }
        // The log has the members before the one that failed as if they had happened; or, if it was
        // written after the server found that they did not, as failures that hold what they were.
        if txn.err.is_some() {
            txn.changes.clear();
        }
    } else {
        add(&mut txn, op, &mut from);
    }
    // Behind it, since 3.6, there may be a digest of the tree.
    txn
}

fn add(txn: &mut Txn, op: i32, from: &mut In<'_>) {
    let owned = |data: Option<&[u8]>| data.map(<[u8]>::to_vec);
    let skip_acl = |from: &mut In<'_>| {
        for _ in 0..from.i32() {
            let _entry = (from.i32(), from.string(), from.string());
        }
    };
    match op {
        op::ERROR => {
            // In a failed multi, those after the one that failed have -2.
            let err = from.i32();
            if err < 0 && txn.err.is_none() {
                txn.err = Some(err);
            }
        }
        op::CREATE | op::CREATE2 | op::CREATE_CONTAINER | op::CREATE_TTL => {
            let (path, data) = (from.string(), owned(from.buffer()));
            skip_acl(from);
            if matches!(op, op::CREATE | op::CREATE2) {
                let _ephemeral = from.bool();
            }
            let version = from.i32();
            txn.changes.push(Change { op, path, data, version });
        }
        op::DELETE | op::DELETE_CONTAINER => {
            let path = from.string();
            txn.changes.push(Change { op, path, data: None, version: 0 });
        }
        op::SET_DATA | op::RECONFIG => {
            let (path, data, version) = (from.string(), owned(from.buffer()), from.i32());
            txn.changes.push(Change { op, path, data, version });
        }
        op::SET_ACL => {
            let path = from.string();
            skip_acl(from);
            let version = from.i32();
            txn.changes.push(Change { op, path, data: None, version });
        }
        op::CHECK => {
            let (path, version) = (from.string(), from.i32());
            txn.changes.push(Change { op, path, data: None, version });
        }
        // Sessions: they change no node by a path of their own.
        _ => {}
    }
}
