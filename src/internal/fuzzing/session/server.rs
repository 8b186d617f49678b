//! A server that receives the client's messages and may reply anything.

use std::collections::VecDeque;

use super::model::{BatchRequest, RecordedReply};
use super::{ERROR_CODES, EVENT_KINDS, PATHS};
use crate::internal::fuzzing::script::FuzzInput;
use crate::proto::code::Code;
use crate::proto::connect::ConnectResponse;
use crate::proto::event::WatcherEvent;
use crate::proto::frame::{begin_frame, end_frame};
use crate::proto::header::{ReplyHeader, XID_AUTH, XID_NOTIFICATION, XID_PING};
use crate::proto::jute::{Reader, Writer};
use crate::proto::opcode::OpCode;
use crate::proto::stat::Stat;
use crate::proto::{merged, multi};
use crate::session::link::next_xid;

/// The server's end of one connection.
#[derive(Debug)]
pub(super) struct HostileServer {
    /// The start of an incomplete frame.
    partial_frame: Vec<u8>,
    has_handshake: bool,
    has_replied: bool,
    is_closing: bool,
    /// The number of pings and credentials that have not been answered.
    ping_count: usize,
    auth_count: usize,
    /// Whether this server has sent only valid messages. If so, the client must not close the
    /// connection.
    pub(super) is_valid: bool,
    /// Whether it has answered a request that was not sent. The client might send exactly that
    /// request next.
    pub(super) has_forged_reply: bool,
    /// `None` before the first request.
    next_xid: Option<i32>,
    /// The xids that the harness has not checked yet.
    pub(super) received_xids: Vec<i32>,
    unanswered: VecDeque<PendingRequest>,
    /// The replies to batch requests that the model has not recorded yet, and whether each was in
    /// order.
    pub(super) responses: Vec<(BatchRequest, RecordedReply, bool)>,
    zxid: i64,
}

#[derive(Clone, Debug)]
struct PendingRequest {
    xid: i32,
    /// Set if the request belongs to a batch.
    member: Option<BatchRequest>,
    /// One entry for each merged read: its batch request, or `None` if it is not part of a batch.
    reads: Vec<Option<BatchRequest>>,
}

impl HostileServer {
    pub(super) fn new() -> Self {
        Self {
            partial_frame: Vec::new(),
            has_handshake: false,
            has_replied: false,
            is_closing: false,
            ping_count: 0,
            auth_count: 0,
            is_valid: true,
            has_forged_reply: false,
            next_xid: None,
            received_xids: Vec::new(),
            unanswered: VecDeque::new(),
            responses: Vec::new(),
            zxid: 1,
        }
    }

    /// Receives the client's messages: a ConnectRequest, then requests with consecutive xids.
    pub(super) fn receive(&mut self, bytes: &[u8]) {
        self.partial_frame.extend_from_slice(bytes);
        let partial_frame = std::mem::take(&mut self.partial_frame);
        let mut reader = Reader::new(&partial_frame);
        loop {
            let before = reader.clone();
            match reader.buffer() {
                Ok(Some(frame)) if self.has_handshake => {
                    let mut header = Reader::new(frame);
                    let xid = header.i32();
                    let op = header.i32().map(OpCode::from_raw);
                    let op = op.unwrap_or_default();
                    if op == Some(OpCode::MultiRead) {
                        let reads = merged::separate(frame_of(&before, frame.len()));
                        let path = |read: Vec<u8>| Reader::new(read.get(12..)?).string().ok();
                        let reads = reads.map(|read| BatchRequest::of_path(&path(read)?)).collect();
                        self.record_request(xid.unwrap_or_default(), op, None, reads);
                    } else {
                        let path = header.string().ok();
                        let member = path.as_deref().and_then(BatchRequest::of_path);
                        self.record_request(xid.unwrap_or_default(), op, member, Vec::new());
                    }
                }
                Ok(Some(frame)) => {
                    assert!(frame.len() >= 29, "no greeting: {frame:?}");
                    self.has_handshake = true;
                }
                Ok(None) => unreachable!("we sent a length of -1"),
                // The rest has not arrived yet.
                Err(_) => {
                    self.partial_frame = before.rest().to_vec();
                    return;
                }
            }
        }
    }

    fn record_request(
        &mut self,
        xid: i32,
        op: Option<OpCode>,
        member: Option<BatchRequest>,
        reads: Vec<Option<BatchRequest>>,
    ) {
        match xid {
            XID_PING => {
                assert_eq!(op, Some(OpCode::Ping));
                self.ping_count += 1;
            }
            XID_AUTH => {
                assert_eq!(op, Some(OpCode::Auth));
                self.auth_count += 1;
            }
            _ => {
                assert!(op.is_some(), "an operation that no server knows");
                assert!(!self.is_closing, "{op:?} after the end of the session");
                assert!(xid > 0, "a reserved xid");
                let expected = self.next_xid.get_or_insert(xid);
                assert_eq!(xid, *expected);
                // Merged reads have consecutive xids.
                for _ in 0..reads.len().max(1) {
                    self.received_xids.push(*expected);
                    *expected = next_xid(*expected);
                }
                self.is_closing = op == Some(OpCode::CloseSession);
                self.unanswered.push_back(PendingRequest { xid, member, reads });
            }
        }
    }

    pub(super) fn handshake(&mut self, script: &mut FuzzInput<'_>, requested_id: i64) -> Vec<u8> {
        let timeout_ms = script.pick(&[10_000, 3_000, 1, 0, -1, i32::MAX]);
        let read_only = script.pick(&[Some(false), None, Some(true)]);
        let session_id = match requested_id {
            0 => 7,
            id => id + i64::from(script.byte() % 8 == 1),
        };
        let granted = timeout_ms > 0 || requested_id != 0;
        self.is_valid &= !self.has_replied && granted && read_only != Some(true);
        self.has_replied = true;
        let password = vec![7; 16];
        frame(|out| ConnectResponse { timeout_ms, session_id, password, read_only }.encode(out))
    }

    /// Answers the oldest request, a later request, or a request that was never sent.
    pub(super) fn answer(&mut self, script: &mut FuzzInput<'_>, max_reply: usize) -> Vec<u8> {
        // The first request may have arrived together with the handshake.
        self.is_valid &= self.has_replied;
        let err = script.pick(&ERROR_CODES);
        let index = script.byte();
        let index = if index < 128 { 0 } else { usize::from(index - 128) % 4 };
        let received = self.unanswered.remove(index);
        self.has_forged_reply |= received.is_none();
        let xid = received.as_ref().map(|received| received.xid).or(self.next_xid).unwrap_or(1);
        if let Some(PendingRequest { reads, .. }) =
            received.as_ref().filter(|received| !received.reads.is_empty())
        {
            self.is_valid &= index == 0 || err != 0;
            let err = if index == 0 { 0 } else { err };
            return self.answer_merged(script, xid, reads, err, max_reply);
        }
        let len = usize::from(script.byte() % 64);
        let zxid = self.pick_zxid(script);
        let body = script.bytes(len);
        match received.as_ref().and_then(|received| received.member) {
            Some(member) => {
                self.is_valid &= (index == 0 || err != 0) && is_request_error(err);
                let response = RecordedReply::Reply { code: err, zxid, body: body.to_vec() };
                self.responses.push((member, response, index == 0));
            }
            // An error or a body might make the client disconnect: it could refuse the restored
            // watches, or report a moved session. So only an empty success counts as valid.
            None => self.is_valid &= received.is_some() && index == 0 && err == 0 && len == 0,
        }
        reply(ReplyHeader { xid, zxid, err }, body)
    }

    /// Answers merged reads one by one, or refuses them all.
    fn answer_merged(
        &mut self,
        script: &mut FuzzInput<'_>,
        xid: i32,
        reads: &[Option<BatchRequest>],
        err: i32,
        max_reply: usize,
    ) -> Vec<u8> {
        let zxid = self.pick_zxid(script);
        let in_order = self.unanswered.front().is_none_or(|next| next.xid != xid) && err == 0;
        let mut body = Vec::new();
        for member in reads {
            let code = if err == 0 { script.pick(&ERROR_CODES) } else { err };
            let mut result = Vec::new();
            if code == 0 {
                let len = usize::from(script.byte() % 64);
                let mut w = Writer::new(&mut result);
                w.buffer(Some(script.bytes(len)));
                Stat::default().encode(&mut w);
            }
            let mut w = Writer::new(&mut body);
            w.i32(if code == 0 { OpCode::GetData.raw() } else { -1 });
            w.bool(false);
            w.i32(code);
            if code != 0 {
                w.i32(code);
            }
            body.extend_from_slice(&result);
            self.is_valid &= is_request_error(code);
            // The IO thread reads the probe's reply whatever the limit is, but this harness does not.
            self.is_valid &= member.is_some() || code != 0 || max_reply > 1024;
            if let Some(member) = member {
                let response = if REPLY_HEADER_BYTES + result.len() > max_reply {
                    RecordedReply::TooLarge
                } else {
                    RecordedReply::Reply { code, zxid, body: result }
                };
                self.responses.push((*member, response, in_order));
            }
        }
        body.extend_from_slice(multi::END_MARKER);
        reply(ReplyHeader { xid, zxid, err }, if err == 0 { &body } else { &[] })
    }

    pub(super) fn notification(&mut self, script: &mut FuzzInput<'_>) -> Vec<u8> {
        self.is_valid &= self.has_replied;
        let path = script.pick(&PATHS).into();
        let mut body = Vec::new();
        let event = WatcherEvent { kind: script.pick(&EVENT_KINDS), state: 3, path };
        event.encode(&mut Writer::new(&mut body));
        reply(ReplyHeader { xid: XID_NOTIFICATION, zxid: self.pick_zxid(script), err: 0 }, &body)
    }

    /// Returns the reply to a ping or to credentials.
    pub(super) fn ping_or_auth_reply(&mut self, script: &mut FuzzInput<'_>) -> Vec<u8> {
        let xid = script.pick(&[XID_PING, XID_AUTH]);
        let err = if xid == XID_AUTH { script.pick(&ERROR_CODES) } else { 0 };
        let received = if xid == XID_PING { &mut self.ping_count } else { &mut self.auth_count };
        self.is_valid &= self.has_replied && *received > 0;
        *received = received.saturating_sub(1);
        reply(ReplyHeader { xid, zxid: self.pick_zxid(script), err }, &[])
    }

    /// Returns the start of a frame over the limit, and as much of the rest as the script contains.
    pub(super) fn oversized_frame(
        &mut self,
        script: &mut FuzzInput<'_>,
        max_reply: usize,
    ) -> Vec<u8> {
        let len = script.pick(&[101, 1_000, (1 << 20) + 1, i32::MAX]);
        let err = script.pick(&ERROR_CODES);
        let received = self.unanswered.pop_front();
        self.has_forged_reply |= received.is_none();
        let xid = received
            .as_ref()
            .map_or_else(|| script.pick(&[-1, -2, -4, 1]), |received| received.xid);
        let zxid = self.pick_zxid(script);
        let mut out = len.to_be_bytes().to_vec();
        ReplyHeader { xid, zxid, err }.encode(&mut Writer::new(&mut out));
        let sent = usize::try_from(len).unwrap_or(0).min(1_000);
        let body = vec![0; sent - REPLY_HEADER_BYTES];
        out.extend_from_slice(&body);
        let whole = out.len() == 4 + usize::try_from(len).unwrap_or(usize::MAX);
        // Merged reads have a higher size limit. The client may accept the frame, and then finds no
        // result in it.
        self.has_forged_reply |=
            received.as_ref().is_some_and(|received| !received.reads.is_empty());
        let member = received.as_ref().and_then(|received| received.member);
        self.is_valid &= member.is_some() && whole && is_request_error(err);
        if let Some(member) = member {
            let response = if whole && sent <= max_reply {
                RecordedReply::Reply { code: err, zxid, body }
            } else {
                RecordedReply::TooLarge
            };
            self.responses.push((member, response, true));
        }
        out
    }

    /// Returns the last zxid, a larger zxid, or -1.
    fn pick_zxid(&mut self, script: &mut FuzzInput<'_>) -> i64 {
        match script.byte() % 4 {
            0 => -1,
            step => {
                self.zxid += i64::from(step) - 1;
                self.zxid
            }
        }
    }
}

/// Whether a code concerns only the request, not the session.
fn is_request_error(code: i32) -> bool {
    !matches!(Code::from_raw(code), Code::SessionExpired | Code::SessionMoved)
}

/// Returns the next frame of `reader`: its length field, and `len` bytes of content.
fn frame_of<'a>(reader: &Reader<'a>, len: usize) -> &'a [u8] {
    reader.rest().get(..4 + len).unwrap_or_default()
}

/// The size of a reply header.
const REPLY_HEADER_BYTES: usize = 16;

fn reply(header: ReplyHeader, body: &[u8]) -> Vec<u8> {
    frame(|out| {
        header.encode(&mut Writer::new(out));
        out.extend_from_slice(body);
    })
}

fn frame(body: impl FnOnce(&mut Vec<u8>)) -> Vec<u8> {
    let mut out = Vec::new();
    let start = begin_frame(&mut out);
    body(&mut out);
    end_frame(&mut out, start);
    out
}
