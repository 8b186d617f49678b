//! The requests that the client sends without a caller: the probe, `sync` and pings.

use std::time::Instant;

use crate::proto::frame;
use crate::proto::header::{self, XID_PING};
use crate::proto::jute::Writer;
use crate::proto::multi::MultiWriter;
use crate::proto::opcode::OpCode;
use crate::proto::request::{CheckRequest, WatchedRead};
use crate::session::link::{Link, Owner, ProbeState};

/// Sends the probe, unless it was already sent or is not needed. With `needs_sync`, a `sync`
/// precedes the probe.
pub(super) fn send_probe<T, W>(link: &mut Link<T, W>, needs_sync: bool, now: Instant) {
    let ProbeState::Due(op) = link.probe else { return };
    link.probe = ProbeState::Sent(op);
    if link.needs_epoch_check {
        // A transaction gets a zxid even if it changes nothing, or is refused.
        link.send_internal(Owner::EpochCheck, OpCode::Multi, now, |out| {
            let mut checks = MultiWriter::new(out);
            CheckRequest { path: INTERNAL_PATH, version: -1 }.encode(&mut checks.op(OpCode::Check));
            checks.finish();
        });
    }
    if needs_sync {
        send_sync(link, Owner::CatchUp, now);
    }
    if op == OpCode::Ping {
        return send_ping(link);
    }
    // An empty multi_read can crash ClickHouse Keeper.
    link.send_internal(Owner::Probe, op, now, |out| {
        let mut reads = MultiWriter::new(out);
        WatchedRead { path: INTERNAL_PATH, watch: false }.encode(&mut reads.op(OpCode::GetData));
        reads.finish();
    });
}

/// Sends a `sync` that no caller waits for.
pub(super) fn send_sync<T, W>(link: &mut Link<T, W>, owner: Owner<T>, now: Instant) {
    link.send_internal(owner, OpCode::Sync, now, |out| Writer::new(out).string(INTERNAL_PATH));
}

/// Sends a ping.
pub(super) fn send_ping<T, W>(link: &mut Link<T, W>) {
    link.write_raw(|out| {
        let start = frame::begin_frame(out);
        header::append_request_header(out, XID_PING, OpCode::Ping);
        frame::end_frame(out, start);
    });
}

/// The path in these requests. The node has no data, and need not exist or be readable.
const INTERNAL_PATH: &str = "/zookeeper";
