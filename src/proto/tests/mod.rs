//! Messages of a real server: requests as this crate encodes them, and the replies, byte by byte.
//!
//! The server was Apache ZooKeeper 3.8.0, standalone, with `zookeeper.extendedTypesEnabled=true`.
//! The messages were captured with a script that writes prepared frames to a socket and prints the
//! replies. It does not use this crate. Frames are shown without their length field, in the order
//! of the capture. All of them belong to one session, except the connects and the last four
//! exchanges. `/a` has data and two children, `/n` has null data.

// The repeated attribute marks this file as a test for scripts/check-layers.
#[cfg(test)]
mod exchanges;

use exchanges::*;

use super::acl::{Acl, Permissions};
use super::child_names::ChildNames;
use super::code::Code;
use super::connect::{ConnectRequest, ConnectResponse};
use super::event::{EventKind, SetWatches, WatcherEvent};
use super::frame::{FrameBuffer, Piece, begin_frame, end_frame};
use super::header::{ReplyHeader, XID_AUTH, XID_NOTIFICATION, XID_PING, append_request_header};
use super::jute::{Reader, Writer};
use super::multi::{self, MultiResult, MultiWriter};
use super::opcode::OpCode;
use super::reply;
use super::request::{
    AddWatchRequest, AuthRequest, CheckRequest, CreateRequest, CreateTtlRequest, DeleteRequest,
    PathRequest, RemoveWatchesRequest, SetAclRequest, SetDataRequest, WatchedRead,
};
use super::stat::Stat;

/// Converts hexadecimal digits to bytes.
pub(super) fn unhex(digits: &str) -> Vec<u8> {
    let pairs = digits.as_bytes().chunks(2);
    pairs.map(|pair| u8::from_str_radix(std::str::from_utf8(pair).unwrap(), 16).unwrap()).collect()
}

/// A request and the frames that the server returned: notifications, then the reply.
struct Exchange {
    request: &'static str,
    replies: &'static [&'static str],
}

impl Exchange {
    /// Returns the header and body of the reply.
    fn answer(&self) -> (ReplyHeader, Vec<u8>) {
        split(self.replies.last().unwrap())
    }

    /// Returns the body of a successful reply.
    fn body(&self) -> Vec<u8> {
        let (header, body) = self.answer();
        assert_eq!(header.err, 0);
        body
    }

    /// Returns the error code of a failed reply, which has no body.
    fn code(&self) -> Code {
        let (header, body) = self.answer();
        assert_eq!(body, [0_u8; 0]);
        Code::from_raw(header.err)
    }

    /// Returns the notifications before the reply.
    fn events(&self) -> Vec<(EventKind, String)> {
        let (_reply, events) = self.replies.split_last().unwrap();
        let event = |hex: &&str| {
            let (header, body) = split(hex);
            assert_eq!((header.xid, header.zxid), (XID_NOTIFICATION, -1));
            let event = WatcherEvent::decode(&body).unwrap();
            assert_eq!(event.state, 3);
            (EventKind::from_raw(event.kind), event.path.into_owned())
        };
        events.iter().map(event).collect()
    }

    /// Fails unless this crate encodes the request exactly as it was sent to the server.
    fn asked(&self, xid: i32, op: OpCode, encode: impl FnOnce(&mut Writer<'_>)) -> &Self {
        let mut out = Vec::new();
        append_request_header(&mut out, xid, op);
        encode(&mut Writer::new(&mut out));
        assert_eq!(out, unhex(self.request));
        self
    }
}

fn split(hex: &str) -> (ReplyHeader, Vec<u8>) {
    let bytes = unhex(hex);
    let mut r = Reader::new(&bytes);
    let header = ReplyHeader::decode(&mut r).unwrap();
    (header, r.rest().to_vec())
}

/// The session of most of the requests.
const SESSION: i64 = 0x0100_0016_fd15_0000;

#[test]
fn new_session_has_an_id_and_a_password() {
    let mut out = Vec::new();
    let request = ConnectRequest {
        last_zxid: 0,
        timeout_ms: 10_000,
        session_id: 0,
        password: &[0; 16],
        read_only: false,
    };
    request.encode(&mut out);
    assert_eq!(out, unhex(CONNECT_NEW.request));
    let response = ConnectResponse::decode(&unhex(CONNECT_NEW.replies[0])).unwrap();
    assert_eq!((response.timeout_ms, response.session_id), (10_000, SESSION));
    assert_eq!((response.password.len(), response.read_only), (16, Some(false)));
}

#[test]
fn server_leaves_out_the_read_only_byte_if_the_client_does() {
    let response = ConnectResponse::decode(&unhex(CONNECT_WITHOUT_READ_ONLY.replies[0])).unwrap();
    assert_eq!((response.session_id, response.read_only), (SESSION + 1, None));
}

#[test]
fn unknown_session_is_answered_with_zeros() {
    let response = ConnectResponse::decode(&unhex(CONNECT_UNKNOWN_SESSION.replies[0])).unwrap();
    assert_eq!((response.timeout_ms, response.session_id), (0, 0));
    assert_eq!(response.password, [0; 16]);
}

#[test]
fn ping_and_auth_are_answered_with_their_own_xids() {
    let (header, body) = PING.asked(XID_PING, OpCode::Ping, |_| {}).answer();
    assert_eq!((header.xid, header.zxid, header.err), (XID_PING, 3, 0));
    assert_eq!(body, [0_u8; 0]);

    let auth = AuthRequest { scheme: "digest", credential: b"u:p" };
    let (header, body) = AUTH.asked(XID_AUTH, OpCode::Auth, |w| auth.encode(w)).answer();
    assert_eq!((header.xid, header.zxid, header.err), (XID_AUTH, 0, 0));
    assert_eq!(body, [0_u8; 0]);
}

#[test]
fn errors_have_a_header_and_no_body() {
    assert_eq!(AUTH_UNKNOWN_SCHEME.code(), Code::AuthFailed);
    assert_eq!(CREATE_NODE_EXISTS.code(), Code::NodeExists);
    assert_eq!(CREATE_TTL_0.code(), Code::BadArguments);
    assert_eq!(EXISTS_NO_NODE.code(), Code::NoNode);
    assert_eq!(SET_DATA_BAD_VERSION.code(), Code::BadVersion);
    assert_eq!(ADD_WATCH_BAD_MODE.code(), Code::MarshallingError);
    assert_eq!(CHECK_WATCHES_NO_WATCHER.code(), Code::NoWatcher);
    assert_eq!(MULTI_UNKNOWN_OP.code(), Code::MarshallingError);
    assert_eq!(RECONFIG.code(), Code::ReconfigDisabled);
    assert_eq!(UNKNOWN_OP.code(), Code::Unimplemented);
    assert_eq!(UNKNOWN_OP.answer().0.zxid, -1);
}

fn create<'a>(path: &'a str, data: &'a [u8], flags: i32, acl: &'a [Acl]) -> CreateRequest<'a> {
    CreateRequest { path, data: Some(data), acl, flags }
}

#[test]
fn create_answers_with_the_path() {
    let open = [Acl::open()];
    let request = create("/a", b"hi", 0, &open);
    let body = CREATE.asked(1, OpCode::Create, |w| request.encode(w)).body();
    assert_eq!(reply::decode_path(&body).unwrap(), "/a");
}

#[test]
fn create2_answers_with_the_path_and_the_stat() {
    let open = [Acl::open()];
    let request = create("/a/s-", b"", 3, &open);
    let body = CREATE2.asked(4, OpCode::Create2, |w| request.encode(w)).body();
    let (path, stat) = reply::decode_path_and_stat(&body).unwrap();
    assert_eq!(path, "/a/s-0000000001");
    assert_eq!((stat.czxid, stat.mzxid, stat.pzxid), (7, 7, 7));
    assert_eq!(stat.ephemeral_owner, SESSION);
    assert!(stat.is_ephemeral());
}

#[test]
fn containers_and_nodes_with_a_time_to_live_look_like_any_other() {
    let open = [Acl::open()];
    let container = create("/c", b"", 4, &open);
    let ttl = CreateTtlRequest { path: "/t", data: None, acl: &open, flags: 5, ttl_ms: 1_000 };
    CREATE_CONTAINER.asked(6, OpCode::CreateContainer, |w| container.encode(w));
    CREATE_TTL.asked(7, OpCode::CreateTtl, |w| ttl.encode(w));
    let stats = [
        reply::decode_path_and_stat(&CREATE_CONTAINER.body()).unwrap().1,
        reply::decode_path_and_stat(&CREATE_TTL.body()).unwrap().1,
        reply::decode_stat(&EXISTS_CONTAINER.body()).unwrap(),
        reply::decode_stat(&EXISTS_TTL.body()).unwrap(),
    ];
    for stat in stats {
        assert_eq!(stat.ephemeral_owner, 0);
        assert!(!stat.is_ephemeral());
    }
}

#[test]
fn exists_answers_with_the_stat() {
    let request = WatchedRead { path: "/a", watch: false };
    let body = EXISTS.asked(9, OpCode::Exists, |w| request.encode(w)).body();
    let stat = reply::decode_stat(&body).unwrap();
    assert_eq!((stat.czxid, stat.mzxid, stat.pzxid), (4, 4, 7));
    assert_eq!((stat.version, stat.cversion, stat.aversion), (0, 2, 0));
    assert_eq!((stat.data_length, stat.num_children), (2, 2));
    assert_eq!((stat.ctime_ms, stat.mtime_ms), (0x01a2_050a_d425, 0x01a2_050a_d425));
    assert!(!stat.is_ephemeral());
}

#[test]
fn get_data_distinguishes_null_from_empty_data() {
    let request = WatchedRead { path: "/a", watch: true };
    let body = GET_DATA.asked(11, OpCode::GetData, |w| request.encode(w)).body();
    let data = reply::decode_data(&body).unwrap().0.unwrap();
    assert_eq!(data, b"hi");
    assert_eq!(reply::decode_data(&GET_DATA_NULL.body()).unwrap().0, None);
}

#[test]
fn event_comes_before_the_reply_of_the_write_that_made_it() {
    let request = SetDataRequest { path: "/a", data: Some(b"ho"), version: 0 };
    SET_DATA.asked(13, OpCode::SetData, |w| request.encode(w));
    assert_eq!(SET_DATA.events(), [(EventKind::DataChanged, "/a".to_owned())]);
    assert_eq!(reply::decode_stat(&SET_DATA.body()).unwrap().version, 1);
}

#[test]
fn acl_comes_back_with_what_the_server_made_of_it() {
    let asked =
        [Acl::new(Permissions::ALL, "digest", "us😀er:hash"), Acl::creator_all(), Acl::open()];
    let request = create("/u", b"", 0, &asked);
    CREATE_ODD_ACL.asked(15, OpCode::Create2, |w| request.encode(w));

    let body = GET_ACL.asked(16, OpCode::GetAcl, |w| PathRequest { path: "/u" }.encode(w)).body();
    let (acl, stat) = reply::decode_acl(&body).unwrap();
    // The server encoded the emoji in six bytes, and replaced the `auth` identity.
    let [digest, _auth, open] = asked;
    assert_eq!(acl, [digest, Acl::digest("u", "p", Permissions::ALL), open]);
    assert_eq!(stat.aversion, 0);
}

#[test]
fn set_acl_counts_the_version_of_the_acl() {
    let acl = [Acl::read_open(), Acl::ip("127.0.0.1", Permissions::ALL)];
    let request = SetAclRequest { path: "/u", acl: &acl, version: 0 };
    let body = SET_ACL.asked(17, OpCode::SetAcl, |w| request.encode(w)).body();
    assert_eq!(reply::decode_stat(&body).unwrap().aversion, 1);
}

#[test]
fn children_come_in_no_order() {
    let mut request = WatchedRead { path: "/a", watch: false };
    GET_CHILDREN.asked(19, OpCode::GetChildren, |w| request.encode(w));
    request.watch = true;
    GET_CHILDREN2.asked(20, OpCode::GetChildren2, |w| request.encode(w));
    let names = ["s-0000000001", "e"];
    assert_eq!(reply::decode_children(&GET_CHILDREN.body()).unwrap(), names);
    let (children, stat) = ChildNames::decode(GET_CHILDREN2.body(), Stat::decode).unwrap();
    assert_eq!(children, names);
    assert_eq!((stat.version, stat.num_children), (1, 2));
}

#[test]
fn sync_answers_with_the_path_and_delete_with_nothing() {
    let body = SYNC.asked(21, OpCode::Sync, |w| PathRequest { path: "/a" }.encode(w)).body();
    assert_eq!(reply::decode_path(&body).unwrap(), "/a");
    let request = DeleteRequest { path: "/u", version: -1 };
    let body = DELETE.asked(24, OpCode::Delete, |w| request.encode(w)).body();
    assert_eq!(body, [0_u8; 0]);
}

#[test]
fn next_sequence_number_is_half_of_cversion_and_children() {
    let stat = reply::decode_stat(&EXISTS_AFTER_DELETES.body()).unwrap();
    // Five children were created, three were deleted.
    assert_eq!((stat.cversion, stat.num_children), (8, 2));
    let next = reply::decode_path(&CREATE_AFTER_DELETES.body()).unwrap();
    assert_eq!(next, format!("/q/s-{:010}", (stat.cversion + stat.num_children) / 2));
}

#[test]
fn counts_ephemerals_and_identities_are_read() {
    let root = PathRequest { path: "/" };
    GET_ALL_CHILDREN_NUMBER.asked(28, OpCode::GetAllChildrenNumber, |w| root.encode(w));
    assert_eq!(reply::decode_count(&GET_ALL_CHILDREN_NUMBER.body()), Ok(9));

    GET_EPHEMERALS.asked(29, OpCode::GetEphemerals, |w| root.encode(w));
    let paths = reply::decode_children(&GET_EPHEMERALS.body()).unwrap();
    assert_eq!(paths, ["/a/s-0000000001", "/a/e"]);

    WHO_AM_I.asked(31, OpCode::WhoAmI, |_| {});
    let infos = reply::decode_auth_infos(&WHO_AM_I.body()).unwrap();
    let infos: Vec<_> = infos.iter().map(|info| (&*info.scheme, &*info.user)).collect();
    assert_eq!(infos, [("ip", "127.0.0.1"), ("digest", "u")]);
}

#[test]
fn watches_are_added_checked_and_removed() {
    let add = AddWatchRequest { path: "/p", mode: 1 };
    let body = ADD_WATCH.asked(32, OpCode::AddWatch, |w| add.encode(w)).body();
    assert_eq!(body.len(), 4);
    assert_eq!(reply::decode_error_code(&body), Ok(0));

    let check = RemoveWatchesRequest { path: "/none2", kind: 3 };
    CHECK_WATCHES_NO_WATCHER.asked(34, OpCode::CheckWatches, |w| check.encode(w));

    let remove = RemoveWatchesRequest { path: "/none", kind: 2 };
    let body = REMOVE_WATCHES.asked(35, OpCode::RemoveWatches, |w| remove.encode(w)).body();
    assert_eq!(reply::decode_error_code(&body), Ok(0));
}

#[test]
fn set_watches_brings_missed_events_before_its_reply() {
    let mut out = Vec::new();
    append_request_header(&mut out, 46, OpCode::SetWatches);
    let mut batch = SetWatches::new();
    batch.push(0, "/a");
    batch.push(2, "/a");
    batch.encode(&mut out, 1);
    assert_eq!(out, unhex(SET_WATCHES.request));
    let events = [EventKind::DataChanged, EventKind::ChildrenChanged];
    assert_eq!(SET_WATCHES.events(), events.map(|kind| (kind, "/a".to_owned())));
    assert_eq!(SET_WATCHES.body(), [0_u8; 0]);

    let mut out = Vec::new();
    append_request_header(&mut out, 47, OpCode::SetWatches2);
    batch.clear();
    batch.push(0, "/a");
    batch.push(3, "/p");
    batch.push(4, "/a");
    batch.encode(&mut out, 1 << 40);
    assert_eq!(out, unhex(SET_WATCHES2.request));
    assert_eq!(SET_WATCHES2.body(), [0_u8; 0]);
}

#[test]
fn close_deletes_ephemeral_nodes_before_its_reply() {
    CLOSE.asked(48, OpCode::CloseSession, |_| {});
    let events = ["/a/s-0000000001", "/a/e"].map(|path| (EventKind::Deleted, path.to_owned()));
    assert_eq!(CLOSE.events(), events);
    assert_eq!(CLOSE.body(), [0_u8; 0]);
}

#[test]
fn create2_in_a_transaction_is_answered_as_create() {
    let open = [Acl::open()];
    let mut out = Vec::new();
    append_request_header(&mut out, 37, OpCode::Multi);
    let mut request = MultiWriter::new(&mut out);
    create("/p", b"", 0, &open).encode(&mut request.op(OpCode::Create));
    create("/p/b", b"b", 0, &open).encode(&mut request.op(OpCode::Create2));
    create("/p/c", b"", 4, &open).encode(&mut request.op(OpCode::CreateContainer));
    let ttl =
        CreateTtlRequest { path: "/p/t", data: Some(b""), acl: &open, flags: 5, ttl_ms: 5_000 };
    ttl.encode(&mut request.op(OpCode::CreateTtl));
    let set_data = SetDataRequest { path: "/p/b", data: Some(b"bb"), version: 0 };
    set_data.encode(&mut request.op(OpCode::SetData));
    let check = CheckRequest { path: "/p/b", version: 1 };
    check.encode(&mut request.op(OpCode::Check));
    let delete = DeleteRequest { path: "/p/b", version: -1 };
    delete.encode(&mut request.op(OpCode::Delete));
    request.finish();
    assert_eq!(out, unhex(MULTI.request));

    let mut paths = Vec::new();
    let results = multi::decode_results(&MULTI.body()).unwrap();
    assert_eq!(results.len(), 7);
    for result in &results {
        if let MultiResult::Create { path, stat } = result {
            paths.push((path.as_str(), stat.map(|stat| stat.czxid)));
        }
    }
    let zxid = MULTI.answer().0.zxid;
    let expected = [("/p", None), ("/p/b", None), ("/p/c", Some(zxid)), ("/p/t", Some(zxid))];
    assert_eq!(paths, expected);
    assert!(matches!(&results[4], MultiResult::SetData(stat) if stat.version == 1));
    assert_eq!(results[5..], [MultiResult::Check, MultiResult::Delete]);
    assert_eq!(MULTI.events().len(), 6);
}

#[test]
fn failed_transaction_has_no_error_in_its_header() {
    let (header, body) = MULTI_FAILED.answer();
    assert_eq!(header.err, 0);
    let expected = [0, -101, -2].map(MultiResult::Error);
    assert_eq!(multi::decode_results(&body).unwrap(), expected);
}

#[test]
fn empty_transaction_has_an_empty_answer() {
    assert_eq!(multi::decode_results(&MULTI_EMPTY.body()), Ok(vec![]));
}

#[test]
fn batch_of_reads_fails_one_by_one() {
    let mut out = Vec::new();
    append_request_header(&mut out, 42, OpCode::MultiRead);
    let mut request = MultiWriter::new(&mut out);
    let reads = [
        (OpCode::GetChildren, "/a"),
        (OpCode::GetData, "/none"),
        (OpCode::GetData, "/n"),
        (OpCode::GetData, "/a"),
    ];
    for (op, path) in reads {
        let read = WatchedRead { path, watch: false };
        read.encode(&mut request.op(op));
    }
    request.finish();
    assert_eq!(out, unhex(MULTI_READ.request));

    let results = multi::decode_results(&MULTI_READ.body()).unwrap();
    let [children, none, null, data] = results.as_slice() else {
        panic!("{results:?}");
    };
    let names = ["s-0000000001", "e"].map(str::to_owned);
    assert_eq!(children, &MultiResult::Children(names.to_vec()));
    assert_eq!(none, &MultiResult::Error(-101));
    assert!(matches!(null, MultiResult::Data(None, _)));
    assert!(
        matches!(data, MultiResult::Data(Some(data), stat) if data == b"ho" && stat.version == 1)
    );
}

#[test]
fn frames_of_a_whole_exchange_come_out_of_a_stream() {
    let mut bytes = Vec::new();
    for hex in MULTI.replies {
        let start = begin_frame(&mut bytes);
        bytes.extend(unhex(hex));
        end_frame(&mut bytes, start);
    }
    let mut buffer = FrameBuffer::new(1 << 20);
    let mut frames = Vec::new();
    for byte in bytes {
        buffer.space()[0] = byte;
        buffer.filled(1);
        while let Some(piece) = buffer.next().unwrap() {
            let Piece::Frame(frame) = piece else {
                panic!("{piece:?}");
            };
            frames.push(frame.to_vec());
        }
    }
    let expected: Vec<_> = MULTI.replies.iter().map(|hex| unhex(hex)).collect();
    assert_eq!(frames, expected);
}
