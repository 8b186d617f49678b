//! When a session counts as lost or expired.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::Instant;

use zookeeper_blocking::SessionState::{Connected, Disconnected, Expired, ReadOnly};
use zookeeper_blocking::{Code, Error, Loss, RetryPolicy};

use super::{SECOND, assert_at_most};
use crate::fixtures::{States, forgetful, hurried, yes};
use crate::in_virtual_time;
use crate::support::proxy::Proxy;
use crate::support::scripted::{HANDSHAKE, Scripted};
use crate::support::wire::{ConnectResponse, code, op};

/// Two servers that have lost their data. They close the connection of a client that has seen a
/// later zxid.
fn behind(srvr: &'static str, until_asked: usize) -> (Scripted, Scripted, Arc<AtomicUsize>) {
    let asked = Arc::new(AtomicUsize::new(0));
    let lost_data = Arc::new(AtomicUsize::new(0));
    let start = || {
        let (asked, lost_data) = (asked.clone(), lost_data.clone());
        Scripted::start(move |_, peer| {
            if peer.word().is_some() {
                asked.fetch_add(1, Ordering::SeqCst);
                peer.raw(srvr.as_bytes());
                return peer.close();
            }
            let request = peer.read_connect();
            let first = lost_data.fetch_add(1, Ordering::SeqCst) == 0;
            let forgiven = asked.load(Ordering::SeqCst) >= until_asked;
            if request.last_zxid > 0 && !first && !forgiven {
                return peer.close();
            }
            let id = if request.session_id == 0 { 0x100 } else { request.session_id };
            peer.grant(&ConnectResponse::new(id, request.timeout_ms));
            while let Some(request) = peer.next() {
                if request.op == op::SYNC {
                    return peer.close();
                }
                let (_, err, body) = yes(&request);
                peer.reply_with(request.xid, 0x100, err, &body);
            }
        })
    };
    (start(), start(), asked)
}

#[test]
fn all_servers_behind_is_an_expiry_without_a_hot_loop() {
    in_virtual_time(|_| {
        let (one, two, asked) = behind("Zxid: 0x5\nMode: follower\n", usize::MAX);
        let hosts = format!("{},{}", one.address(), two.address());
        let timeout = 2 * SECOND;
        let (builder, mut states) = States::of(hurried(&hosts).session_timeout(timeout));
        let client = builder.connect().expect("connects");
        client.get_data("/a").expect("zxid 0x100 was seen");
        let lost = Instant::now();
        client.sync("/").expect_err("cut");
        let gone = states.wait_for(Expired) - lost;
        assert!(gone >= timeout, "{gone:?}: not before the session's time is over");
        assert_at_most(gone, timeout + 3 * SECOND);
        assert!(asked.load(Ordering::SeqCst) >= 2, "both servers were asked");

        for server in [&one, &two] {
            let greetings = server.received_of(HANDSHAKE);
            let tries = greetings.iter().filter(|g| g.at > lost && g.at < lost + gone).count();
            // The first few follow each other quickly, for the server that is just restarting.
            let most = (5.0 * gone.as_secs_f64()).ceil() as usize;
            assert!(tries > 0 && tries <= most, "{tries} connections in {gone:?}");
        }
        states.wait_for(Connected);
        client.get_data("/a").expect("the new session works");
    });
}

#[test]
fn servers_that_do_not_serve_yet_are_waited_for() {
    in_virtual_time(|_| {
        let (one, two, asked) =
            behind("This ZooKeeper instance is not currently serving requests\n", 4);
        let hosts = format!("{},{}", one.address(), two.address());
        let (builder, mut states) = States::of(hurried(&hosts).session_timeout(SECOND / 2));
        let client = builder.connect().expect("connects");
        client.get_data("/a").expect("zxid 0x100 was seen");
        client.sync("/").expect_err("cut");
        states.wait_for(Disconnected);
        states.wait_for(Connected);
        assert!(asked.load(Ordering::SeqCst) >= 4);
        assert_eq!(states.seen(), [Connected, Disconnected, Connected], "no verdict without proof");
        assert_eq!(client.session_id(), 0x100);
    });
}

#[test]
fn read_only_server_gives_no_session_and_is_left_for_one_that_writes() {
    in_virtual_time(|_| {
        let minority = Scripted::start(|_, peer| {
            if peer.word().is_some() {
                peer.raw(b"ro");
                return peer.close();
            }
            let request = peer.read_connect();
            assert_eq!(request.read_only, Some(true));
            let response = ConnectResponse::new(0x55, request.timeout_ms);
            peer.grant(&ConnectResponse { read_only: Some(true), ..response });
            peer.serve(|request| match request.op {
                op::SET_DATA => (0, code::NOT_READ_ONLY, Vec::new()),
                _ => yes(request),
            });
        });
        let (ready, is_ready) =
            (Arc::new(AtomicUsize::new(0)), |r: &AtomicUsize| r.load(Ordering::SeqCst) > 0);
        let for_script = ready.clone();
        let quorum = Scripted::start(move |_, peer| {
            if peer.word().is_some() {
                peer.raw(if is_ready(&for_script) { b"rw" } else { b"ro" });
                return peer.close();
            }
            assert_eq!(peer.handshake().session_id, 0, "0x55 means nothing here");
            peer.serve(yes);
        });
        let hosts = format!("{},{}", minority.address(), quorum.address());
        let (builder, mut states) = States::of(hurried(&hosts).read_only(true));
        let client = builder.connect().expect("connects");
        states.wait_for(ReadOnly);
        assert_eq!(client.session_id(), 0);
        let session = client.session().expect("reads work");
        assert_eq!(session.id(), 0);
        client.get_data("/a").expect("reads work");
        let refused = client.set_data("/a", "y", 1).expect_err("writes do not");
        assert_eq!(refused.code(), Some(Code::NotReadOnly));
        ready.store(1, Ordering::SeqCst);
        let healed = Instant::now();
        let back = states.wait_for(Connected) - healed;
        assert_at_most(back, 2 * SECOND);
        assert_ne!(client.session_id(), 0);
        assert_eq!(session.id(), client.session_id(), "also of a handle from before");
        client.set_data("/a", "y", 1).expect("writes work");
    });
}

/// The servers that have a quorum give the session up meanwhile, and its locks to others.
#[test]
fn session_is_lost_in_time_though_a_read_only_server_answers() {
    in_virtual_time(|_| {
        let server = Scripted::start(|number, peer| {
            if peer.word().is_some() {
                peer.raw(b"ro");
                return peer.close();
            }
            if number == 0 {
                peer.handshake();
                peer.expect(op::SYNC);
                return peer.close();
            }
            // As one that lost its quorum, and knows the session from before.
            let request = peer.read_connect();
            let response = ConnectResponse::new(request.session_id, request.timeout_ms);
            peer.grant(&ConnectResponse { read_only: Some(true), ..response });
            peer.serve(yes);
        });
        let builder = hurried(&server.connect_string()).session_timeout(4 * SECOND);
        let (builder, mut states) = States::of(builder.read_only(true));
        let client = builder.connect().expect("connects");
        let session = client.session().expect("connected");
        assert!(session.is_sure());
        let start = Instant::now();
        client.sync("/").expect_err("cut");
        states.wait_for(ReadOnly);
        let reader = client.clone();
        let reads = thread::spawn(move || {
            while reader.get_data("/a").is_ok() {
                thread::sleep(SECOND / 20);
            }
        });
        assert_eq!(session.wait_lost(20 * SECOND), Some(Loss::Silence));
        assert_at_most(start.elapsed(), 3 * SECOND + SECOND / 10);
        assert_eq!((session.is_sure(), client.state()), (false, ReadOnly));
        let _ = client.close_timeout(SECOND);
        reads.join().expect("no panic");
    });
}

#[test]
fn verdict_comes_soon_whatever_the_back_off() {
    in_virtual_time(|_| {
        let server = forgetful();
        let proxy = Proxy::start(server.address());
        let (builder, mut states) = States::of(hurried(&proxy.connect_string()));
        let client = builder.connect().expect("connects");
        proxy.refuse();
        client.sync("/").expect_err("cut");
        states.wait_for(Disconnected);
        // Long enough for the pauses to have grown to their cap.
        thread::sleep(2 * SECOND);
        proxy.accept();
        let back = Instant::now();
        let verdict = states.wait_for(Expired) - back;
        assert_at_most(verdict, SECOND * 3 / 2);
    });
}

#[test]
fn call_is_repeated_in_the_next_session_only_if_its_policy_says_so() {
    in_virtual_time(|_| {
        for through_expiry in [false, true] {
            let server = forgetful();
            // The client learns of the expiry during this delay.
            let policy = RetryPolicy::default().base_delay(2 * SECOND).jitter(0.0).max_tries(3);
            let policy = policy.idempotent().through_expiry(through_expiry);
            let client =
                hurried(&server.connect_string()).retry(policy).connect().expect("connects");
            let result = client.sync("/");
            assert_eq!(server.received_of(op::SYNC).len() > 1, through_expiry, "{result:?}");
            if !through_expiry {
                assert!(
                    matches!(result, Err(Error::SessionExpired { sent: true, .. })),
                    "{result:?}"
                );
            }
        }
    });
}
