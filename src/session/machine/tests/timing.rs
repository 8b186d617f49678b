//! Pings, silence, and how long a session certainly lives.

use super::*;

#[test]
fn clocks_run_by_the_negotiated_timeout() {
    for granted in [1, 300, 30_000, i32::MAX] {
        let mut bench = Bench::new();
        bench.connect();
        bench.grant(7, granted, false).unwrap();
        bench.wrote();
        let granted = Duration::from_millis(granted as u64);
        assert_eq!(bench.machine.timeout(), granted);
        assert_eq!(bench.machine.lease_until(), Some(bench.now + granted));
        assert_eq!(bench.machine.deadline(), Some(bench.now + ms(10_000).min(granted / 8)));
    }
}

#[test]
fn silent_handshake_is_given_up_in_time() {
    let mut bench = Bench::new();
    bench.machine.connected(bench.now, ms(1_500));
    assert_eq!(bench.machine.deadline(), Some(bench.now + ms(1_500)));
    bench.pass(1_499);
    // Bytes that are not a reply do not extend the session.
    bench.machine.received(1, bench.now);
    assert_eq!(bench.machine.tick(bench.now), Ok(()));
    bench.pass(1);
    assert!(bench.machine.tick(bench.now).is_err());
}

#[test]
fn ping_goes_out_after_an_eighth_and_silence_is_death_after_two_thirds() {
    let mut bench = Bench::serving();
    for _ in 0..5 {
        bench.pass(749);
        bench.machine.tick(bench.now).unwrap();
        assert_eq!(bench.wrote(), [], "one ping at a time");
        bench.pass(1);
        bench.machine.tick(bench.now).unwrap();
        let ping = bench.wrote();
        assert_eq!((ping[0].xid, ping[0].op), (XID_PING, OpCode::Ping.raw()));
    }
    bench.pass(249);
    bench.machine.tick(bench.now).unwrap();
    bench.pass(1);
    assert!(bench.machine.tick(bench.now).is_err());
}

#[test]
fn credentials_put_no_ping_off_because_they_do_not_keep_the_session_alive() {
    let mut bench = Bench::serving();
    let add = |bench: &mut Bench| bench.machine.add_auth("digest".into(), b"a:b".into(), None);
    bench.pass(650);
    add(&mut bench);
    assert_eq!(bench.wrote_ops(), [OpCode::Auth.raw()]);
    bench.pass(100);
    bench.machine.tick(bench.now).unwrap();
    assert_eq!(bench.wrote_ops(), [OpCode::Ping.raw()]);
}

#[test]
fn requests_without_answers_do_not_hide_a_dead_server() {
    let mut bench = Bench::serving();
    for token in 0..39 {
        bench.pass(100);
        bench.get(token);
        bench.wrote();
        assert_eq!(bench.machine.tick(bench.now), Ok(()), "{token}");
    }
    bench.pass(100);
    assert!(bench.machine.tick(bench.now).is_err());
}

#[test]
fn lease_runs_from_the_send_time_of_what_was_answered() {
    let mut bench = Bench::new();
    let greeted = bench.now;
    bench.connect();
    bench.pass(100);
    bench.grant(7, 6_000, false).unwrap();
    assert_eq!(bench.machine.lease_until(), Some(greeted + T));
    bench.pass(100);
    let asked = bench.now;
    bench.get(1);
    bench.pass(1_000);
    bench.get(2);
    assert_eq!(bench.machine.lease_until(), Some(greeted + T));
    bench.reply(1, 1, 0, &[]).unwrap();
    assert_eq!(bench.machine.lease_until(), Some(asked + T));
    // An event shows that the server is running, but not that it has received our requests.
    bench.pass(500);
    bench.event(1, "/a", -1).unwrap();
    assert_eq!(bench.machine.lease_until(), Some(asked + T));
    // An early error, and then the reply to the older request: the time never moves back.
    let asked = bench.now;
    bench.get(3);
    bench.reply(3, 1, -6, &[]).unwrap();
    assert_eq!(bench.machine.lease_until(), Some(asked + T));
    bench.reply(2, 1, 0, &[]).unwrap();
    assert_eq!(bench.machine.lease_until(), Some(asked + T));
    // A lost connection changes nothing.
    bench.lose();
    assert_eq!(bench.machine.lease_until(), Some(asked + T));
}

#[test]
fn no_answer_of_a_read_only_server_moves_the_lease() {
    let mut bench = Bench::read_only();
    let greeted = bench.now;
    bench.serve();
    bench.lose();
    bench.pass(100);
    bench.connect();
    // Nor does it determine how long the other servers keep the session.
    bench.grant(7, 60_000, true).unwrap();
    assert_eq!(bench.machine.state(), SessionState::ReadOnly);
    assert_eq!((bench.machine.lease_until(), bench.machine.timeout()), (Some(greeted + T), T));
    bench.pass(100);
    bench.get(1);
    bench.reply(1, 1, 0, &[]).unwrap();
    bench.pass(30_000);
    bench.machine.tick(bench.now).unwrap();
    bench.reply(XID_PING, 0, 0, &[]).unwrap();
    assert_eq!(bench.machine.lease_until(), Some(greeted + T));
    bench.lose();
    let back = bench.now;
    bench.serve();
    assert_eq!(bench.machine.lease_until(), Some(back + T));
}

#[test]
fn session_that_a_server_called_expired_counts_again_once_a_server_accepts_it() {
    const EXPIRED: i32 = -112;
    // A refused transaction has its code in the body: the header of an error, the error, the end.
    let mut refusal = Vec::new();
    let mut writer = Writer::new(&mut refusal);
    for (op, done, err) in [(-1, false, EXPIRED), (-1, true, -1)] {
        writer.i32(op);
        writer.bool(done);
        writer.i32(err);
        if !done {
            writer.i32(err);
        }
    }
    for (op, err, body, is_expiry) in [
        (OpCode::GetData, EXPIRED, &[][..], true),
        (OpCode::Multi, 0, &refusal, true),
        (OpCode::GetData, 0, &refusal, false),
        (OpCode::Multi, -4, &refusal, false),
    ] {
        let mut bench = Bench::read_only();
        bench.serve();
        bench.request(op, 1, None);
        let replied = bench.reply(1, 1, err, body);
        assert_eq!(matches!(replied, Err(Disconnect::Protocol(_))), is_expiry, "{op:?} {err}");
        assert_eq!(bench.machine.lease_until().is_none(), is_expiry);
        bench.lose();
        // A server without a quorum does not know.
        bench.connect();
        bench.grant(7, 6_000, true).unwrap();
        assert_eq!(bench.machine.may_have_ended(), is_expiry);
        bench.lose();
        bench.serve();
        assert!(!bench.machine.may_have_ended());
        assert_eq!(bench.machine.lease_until(), Some(bench.now + T));
    }
}

#[test]
fn session_that_is_being_ended_counts_no_longer_whichever_request_finds_out() {
    const EXPIRED: i32 = -112;
    let asks: [fn(&mut Bench); 3] = [
        |bench| {
            bench.pass(2_000);
            bench.machine.tick(bench.now).unwrap();
        },
        // The handle of a watch is dropped.
        |bench| bench.machine.unwatch("/a", WatchId(1), bench.now, &mut bench.fx),
        // The watch is set again.
        |bench| {
            bench.lose();
            bench.connect();
            bench.grant(7, 6_000, false).unwrap();
        },
    ];
    for (n, ask) in asks.into_iter().enumerate() {
        let mut bench = Bench::serving();
        bench.arm(OpCode::GetData, WatchKind::Data, "/a", 1);
        bench.wrote();
        bench.reply(1, 1, 0, &[]).unwrap();
        ask(&mut bench);
        let asked = bench.wrote().pop().expect("a request");
        assert!(bench.machine.lease_until().is_some());
        let refused = bench.reply(asked.xid, 1, EXPIRED, &[]);
        assert!(matches!(refused, Err(Disconnect::Protocol(_))), "{n}: {refused:?}");
        assert_eq!(bench.machine.lease_until(), None, "{n}");
    }
}

#[test]
fn lease_runs_from_the_send_time_of_the_answered_ping() {
    let mut bench = Bench::serving();
    bench.pass(2_000);
    let pinged = bench.now;
    bench.machine.tick(bench.now).unwrap();
    bench.pass(900);
    bench.reply(XID_PING, 0, 0, &[]).unwrap();
    assert_eq!(bench.machine.lease_until(), Some(pinged + T));
    // The reply to a ping that was never sent proves nothing.
    bench.pass(100);
    bench.reply(XID_PING, 0, 0, &[]).unwrap();
    assert_eq!(bench.machine.lease_until(), Some(pinged + T));
}

#[test]
fn greeting_may_take_longer_than_a_ping_would_wait() {
    let mut bench = Bench::new();
    bench.machine.connected(bench.now, ms(5_000));
    bench.wrote();
    bench.pass(4_999);
    assert_eq!(bench.machine.tick(bench.now), Ok(()));
    assert_eq!(bench.wrote(), [], "nothing is sent before the answer");
    bench.pass(1);
    assert!(bench.machine.tick(bench.now).is_err());
}

#[test]
fn frames_are_signs_of_life_however_small_they_are() {
    let mut bench = Bench::serving();
    for _ in 0..20 {
        bench.pass(1_000);
        assert_eq!(bench.machine.tick(bench.now), Ok(()));
        bench.event(1, "/a", -1).unwrap();
    }
}

#[test]
fn timeout_of_the_next_session_is_the_one_that_was_asked_for() {
    let mut bench = Bench::new();
    bench.connect();
    bench.grant(7, 40_000, false).unwrap();
    assert_eq!(bench.machine.timeout(), ms(40_000));
    bench.lose();
    bench.connect();
    bench.refuse_session().unwrap_err();
    assert_eq!(bench.machine.timeout(), T);
}

#[test]
fn requests_put_no_ping_off() {
    let mut bench = Bench::serving();
    bench.pass(650);
    bench.get(1);
    bench.wrote();
    bench.reply(1, 1, 0, &[]).unwrap();
    bench.pass(100);
    bench.machine.tick(bench.now).unwrap();
    assert_eq!(bench.wrote_ops(), [OpCode::Ping.raw()]);
}

/// The servers' `maxSessionTimeout` or `minSessionTimeout` was raised meanwhile.
#[test]
fn timeout_never_exceeds_the_one_that_the_session_was_created_with() {
    let mut bench = Bench::new();
    bench.connect();
    bench.grant(7, 4_000, false).unwrap();
    for (granted, counts) in [(6_000, 4_000), (2_000, 2_000), (4_000, 4_000)] {
        bench.lose();
        bench.connect();
        assert_eq!(bench.greeted().1, 4_000);
        bench.grant(7, granted, false).unwrap();
        assert_eq!(bench.machine.lease_until(), Some(bench.now + ms(counts)));
        assert_eq!(bench.machine.deadline(), Some(bench.now + ms(counts) / 8));
    }
}
