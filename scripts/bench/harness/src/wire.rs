//! The few records that are needed here, written without the measured library.

pub const XID_EVENT: i32 = -1;
pub const XID_PING: i32 = -2;

pub const CREATE: i32 = 1;
pub const DELETE: i32 = 2;
pub const EXISTS: i32 = 3;
pub const GET_DATA: i32 = 4;
pub const SET_DATA: i32 = 5;
pub const GET_CHILDREN: i32 = 8;
pub const SYNC: i32 = 9;
pub const PING: i32 = 11;
pub const GET_CHILDREN2: i32 = 12;
pub const CHECK: i32 = 13;
pub const MULTI: i32 = 14;
pub const CREATE2: i32 = 15;
pub const REMOVE_WATCHES: i32 = 18;
pub const AUTH: i32 = 100;
pub const SET_WATCHES: i32 = 101;
pub const SET_WATCHES2: i32 = 105;
pub const ADD_WATCH: i32 = 106;
pub const CLOSE: i32 = -11;

pub const OK: i32 = 0;
pub const UNIMPLEMENTED: i32 = -6;
pub const NO_NODE: i32 = -101;

/// The length of a `Stat`.
pub const STAT_LEN: usize = 68;

/// The length of a reply's header, without the length of the frame.
pub const REPLY_HEADER_LEN: usize = 16;

/// The node that sets write `size` bytes to, and that single gets read. The null server reads the
/// size from the name.
pub fn node(size: usize) -> String {
    format!("/zk-bench-{size}")
}

/// The node that has `count` children.
pub fn list_node(count: usize) -> String {
    format!("/zk-bench-list-{count}")
}

/// The `i`th of the watched nodes. All names have the same length.
pub fn watched_node(i: usize) -> String {
    format!("/w{i:06}")
}

/// The `i`th of the paths that are watched for a long time and have no node.
pub fn missing_node(i: usize) -> String {
    format!("/zk-bench/{i:06}")
}

/// The path at which sequential nodes are created, with the start of their names.
pub const CREATED: &str = "/zk-bench/e-";

/// The tree that is deleted.
pub const TREE: &str = "/zk-bench-tree";

/// The parent of the locks.
pub const LOCK: &str = "/zk-bench-lock";

/// The node of the counter.
pub const COUNTER: &str = "/zk-bench-counter";

/// The parent of many members, registrations or cached nodes.
pub const MANY: &str = "/zk-bench-many";

/// The service of the registrations.
pub const SERVICE: &str = "service";

/// The queue of this work and backlog. Curator's has `-curator` after that.
pub fn queue(work: &str, backlog: usize) -> String {
    format!("/zk-bench-{work}-{backlog}")
}

/// The item of a queue that has this number, in 100 digits.
pub fn item(number: u64) -> Vec<u8> {
    format!("{number:0100}").into_bytes()
}

/// Returns a frame: its length, then `parts`.
pub fn frame(parts: &[&[u8]]) -> Vec<u8> {
    let body = parts.concat();
    [&i32::try_from(body.len()).expect("a small frame").to_be_bytes(), &*body].concat()
}

pub fn text(bytes: &[u8]) -> Vec<u8> {
    frame(&[bytes])
}

/// Requests a new session, or the one with this id and password.
pub fn connect_request(session: i64, password: &[u8], zxid: i64) -> Vec<u8> {
    let timeout = 30_000_i32.to_be_bytes();
    let session = session.to_be_bytes();
    frame(&[&[0; 4], &zxid.to_be_bytes(), &timeout, &session, &text(password), &[0]])
}

/// Grants the requested timeout.
pub fn connect_response(timeout: i32, session: i64, read_only_known: bool) -> Vec<u8> {
    let last: &[u8] = if read_only_known { &[0] } else { &[] };
    frame(&[&[0; 4], &timeout.to_be_bytes(), &session.to_be_bytes(), &text(&[7; 16]), last])
}

pub fn request(xid: i32, op: i32, parts: &[&[u8]]) -> Vec<u8> {
    let header = [xid.to_be_bytes(), op.to_be_bytes()].concat();
    frame(&[&header, &parts.concat()])
}

/// A reply with xid 0, to be filled in at bytes 4 to 8.
pub fn reply(err: i32, parts: &[&[u8]]) -> Vec<u8> {
    frame(&[&[0; 4], &1_i64.to_be_bytes(), &err.to_be_bytes(), &parts.concat()])
}

/// "The data of the node at `path` changed."
pub fn event(path: &[u8]) -> Vec<u8> {
    const DATA_CHANGED: i32 = 3;
    const CONNECTED: i32 = 3;
    let header = [&XID_EVENT.to_be_bytes(), &(-1_i64).to_be_bytes()[..], &OK.to_be_bytes()];
    let kind = [DATA_CHANGED.to_be_bytes(), CONNECTED.to_be_bytes()];
    frame(&[&header.concat(), &kind.concat(), &text(path)])
}

/// Returns the first frame of `bytes`, without its length.
pub fn first_frame(bytes: &[u8]) -> Option<&[u8]> {
    let (len, rest) = bytes.split_first_chunk()?;
    rest.get(..usize::try_from(i32::from_be_bytes(*len)).ok()?)
}

pub fn int(bytes: &[u8], at: usize) -> i32 {
    bytes.get(at..at + 4).map_or(0, |b| i32::from_be_bytes(b.try_into().expect("four bytes")))
}

pub fn long(bytes: &[u8], at: usize) -> i64 {
    bytes.get(at..at + 8).map_or(0, |b| i64::from_be_bytes(b.try_into().expect("eight bytes")))
}

/// Returns the string or buffer at `at`, without its length. Empty if it is null or incomplete.
pub fn buffer(bytes: &[u8], at: usize) -> &[u8] {
    let len = usize::try_from(int(bytes, at)).unwrap_or(0);
    bytes.get(at + 4..at + 4 + len).unwrap_or_default()
}
