//! A server that sheds load refuses the `sync` that is the heartbeat of a session in use.

use std::io::Write;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::thread;

use zookeeper_blocking::{Client, Loss};

use super::SECOND;
use crate::fixtures::hurried;
use crate::in_virtual_time;
use crate::support::ports;
use crate::support::scripted::reply;
use crate::support::wait::eventually;
use crate::support::wire::{ConnectResponse, In, Out, code, op, read_frame};

/// Returns a client with a heartbeat every 2 s, and the number of `sync` heartbeats that its server
/// has received. The server throttles those for whose number `is_throttled` returns true.
fn throttled_client(is_throttled: fn(usize) -> bool) -> (Client, Arc<AtomicUsize>) {
    let listener = ports::listen();
    let address = listener.local_addr().expect("it listens").to_string();
    let syncs = Arc::new(AtomicUsize::new(0));
    let counted = syncs.clone();
    thread::spawn(move || -> std::io::Result<()> {
        let (mut stream, _) = listener.accept()?;
        read_frame(&mut stream)?;
        stream.write_all(&Out(ConnectResponse::new(7, 16_000).encode()).framed())?;
        while let Some(frame) = read_frame(&mut stream)? {
            let mut request = In(&frame);
            let xid = request.i32();
            let is_refused =
                request.i32() == op::SYNC && is_throttled(counted.fetch_add(1, SeqCst));
            let code = if is_refused { code::THROTTLED_OP } else { 0 };
            stream.write_all(&Out(reply(xid, 1, code, &[])).framed())?;
        }
        Ok(())
    });
    (hurried(&address).merge_reads(false).connect().expect("connects"), syncs)
}

#[test]
fn session_stays_sure_if_one_of_sixteen_heartbeats_is_answered() {
    in_virtual_time(|_| {
        // The lease lasts for six regular heartbeats.
        let (zk, syncs) = throttled_client(|number| number % 16 != 15);
        let session = zk.session().expect("connected");
        assert_eq!(session.wait_lost(60 * SECOND), None);
        assert!(syncs.load(SeqCst) > 100, "{syncs:?}");
    });
}

#[test]
fn loss_by_throttled_heartbeats_names_its_cause() {
    in_virtual_time(|_| {
        let (zk, syncs) = throttled_client(|number| number < 100);
        let session = zk.session().expect("connected");
        assert_eq!(session.wait_lost(60 * SECOND), Some(Loss::Silence));
        let refused = syncs.load(SeqCst);
        eventually("the cause is known", SECOND, || {
            zk.health().last_failure.is_some_and(|why| why.contains("throttled the heartbeats"))
        });
        // For 10 s, every 250 ms and a round trip, and a few times before the backoff has grown.
        assert!((25..=45).contains(&refused), "{refused}");
        eventually("the session is sure again", 60 * SECOND, || zk.health().is_ready());
        assert_eq!(zk.stats().disconnects, 0);
    });
}
