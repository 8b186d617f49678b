//! Tests every decoder of messages from the server.

use super::BASE_ALLOCATION;
use super::script::FuzzInput;
use crate::client::op::sealed::Answer;
use crate::client::op::{self, Operation};
use crate::client::request_options::RequestOptions;
use crate::client::transaction::Transaction;
use crate::error::At;
use crate::proto::acl::Acl;
use crate::proto::body::Body;
use crate::proto::buffer::Buffer;
use crate::proto::code::Code;
use crate::proto::connect::ConnectResponse;
use crate::proto::event::{SetWatches, WatcherEvent};
use crate::proto::header::ReplyHeader;
use crate::proto::jute::{Reader, Writer};
use crate::proto::multi;

/// Decodes bytes as the reply to an operation, or as another record of the server.
///
/// The first byte selects the decoder, the second byte is the error code in the header (128 means
/// none), and the rest is the body.
pub fn replies(data: &[u8], allow: &dyn Fn(usize)) {
    let mut script = FuzzInput(data);
    let read = script.pick(DECODERS);
    let code = i32::from(script.byte()) - 128;
    // An empty name takes 4 bytes in the message and 24 in memory, in a vector that doubles its
    // capacity.
    allow(BASE_ALLOCATION + 48 * data.len());
    read(ServerMessage { code, body: script.0 });
}

/// The message of the server.
#[derive(Clone, Copy)]
struct ServerMessage<'a> {
    code: i32,
    body: &'a [u8],
}

impl ServerMessage<'_> {
    /// Decodes the body as the reply to `op`. If that fails, checks that the error has a message.
    fn decode_as<O: Operation>(self, mut op: O) {
        let options = RequestOptions::new("/app");
        let name = O::NAME;
        let path = op.path().to_owned();
        let Ok((request, decode_state)) = op.encode(&options, &mut Buffer::default()) else {
            return;
        };
        let code = Code::from_raw(self.code);
        let answer = Answer {
            op: request.op,
            code,
            zxid: 7,
            body: Body::borrowed(self.body),
            chroot: &options.chroot,
        };
        if let Err(reply_error) = O::decode(answer, decode_state) {
            let error = reply_error.into_error(At::new(name, path), &options);
            assert!(!error.to_string().is_empty());
        }
    }
}

/// One decoder per kind of reply. Add new decoders at the end, because the corpus refers to them by
/// position.
const DECODERS: &[fn(ServerMessage<'_>)] = &[
    |message| message.decode_as(op::GetData::new("/a")),
    |message| message.decode_as(op::GetDataOrNull::new("/a")),
    |message| message.decode_as(op::Exists::new("/a")),
    |message| message.decode_as(op::GetChildren::new("/a")),
    |message| message.decode_as(op::GetChildrenWithStat::new("/a")),
    |message| message.decode_as(op::GetAcl::new("/a")),
    |message| message.decode_as(op::SetAcl::new("/a", [Acl::open()])),
    |message| message.decode_as(op::SetData::new("/a", "x")),
    |message| message.decode_as(op::Delete::new("/a")),
    |message| message.decode_as(op::Create::new("/a")),
    |message| message.decode_as(op::Create::new("/a").mode(op::CreateMode::Container)),
    |message| message.decode_as(op::Sync::new("/a")),
    |message| message.decode_as(op::GetEphemerals::new("/a")),
    |message| message.decode_as(op::GetAllChildrenNumber::new("/a")),
    |message| message.decode_as(op::WhoAmI),
    |message| message.decode_as(op::GetConfig::new()),
    |message| message.decode_as(op::Reconfig::new().joining("server.4=localhost:1:2;3")),
    |message| message.decode_as(op::RemoveWatches::new("/a", op::WatcherType::Any)),
    |message| message.decode_as(op::CheckWatches::new("/a", op::WatcherType::Data)),
    |message| message.decode_as(op::MultiRead::new().get_data("/a").get_children("/b")),
    |message| message.decode_as(Transaction::new().check("/a", 1).delete("/a", 1)),
    |message| {
        let transaction = Transaction::new().op(op::Create::new("/a"));
        message.decode_as(transaction.op(op::SetData::new("/a", "x")));
    },
    check_connect_response,
    check_notification,
    check_reply_header,
    check_set_watches,
    |message| drop(multi::decode_results(message.body)),
];

fn check_connect_response(message: ServerMessage<'_>) {
    if let Ok(response) = ConnectResponse::decode(message.body) {
        let mut out = Vec::new();
        response.encode(&mut out);
        assert_eq!(ConnectResponse::decode(&out), Ok(response));
    }
}

fn check_notification(message: ServerMessage<'_>) {
    if let Ok(event) = WatcherEvent::decode(message.body) {
        let mut out = Vec::new();
        event.encode(&mut Writer::new(&mut out));
        assert_eq!(WatcherEvent::decode(&out), Ok(event));
    }
}

fn check_reply_header(message: ServerMessage<'_>) {
    let mut reader = Reader::new(message.body);
    if let Ok(header) = ReplyHeader::decode(&mut reader) {
        let mut out = Vec::new();
        header.encode(&mut Writer::new(&mut out));
        out.extend_from_slice(reader.rest());
        assert_eq!(out, message.body);
    }
}

/// Encodes a `SetWatches` request with one path per input line, and checks that it decodes to the
/// same paths.
fn check_set_watches(message: ServerMessage<'_>) {
    let sent = if message.code & 1 == 1 { 5 } else { 3 };
    let text = String::from_utf8_lossy(message.body);
    let mut lists: [Vec<&str>; 5] = Default::default();
    let mut batch = SetWatches::new();
    let mut predicted = batch.len_with("") - 4;
    for (line, index) in text.lines().zip((0..sent).cycle()) {
        if let Some(list) = lists.get_mut(index) {
            predicted = batch.len_with(line);
            list.push(line);
            batch.push(index, line);
        }
    }
    let mut out = Vec::new();
    batch.encode(&mut out, 7);
    let sent = if batch.needs_set_watches2() { 5 } else { 3 };
    assert_eq!(out.len(), predicted - (5 - sent) * 4);
    let mut reader = Reader::new(&out);
    assert_eq!(reader.i64(), Ok(7));
    for list in lists.iter().take(sent) {
        let read = reader.vector(4, Reader::string);
        assert!(read.is_ok_and(|paths| paths == *list));
    }
    assert_eq!(reader.remaining(), 0);
}
