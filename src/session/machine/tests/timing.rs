//! Pings, silence, and how long a session certainly lives.

use super::*;

#[test]
fn clocks_run_by_the_negotiated_timeout() {
    for granted in [1, 300, 30_000, i32::MAX] {
        let mut fixture = Fixture::new();
        fixture.connect();
        fixture.grant(7, granted, false).unwrap();
        fixture.wrote();
        let granted = Duration::from_millis(granted as u64);
        assert_eq!(fixture.machine.timeout(), granted);
        assert_eq!(fixture.machine.lease_until(), Some(fixture.now + granted));
        assert_eq!(fixture.machine.deadline(), Some(fixture.now + ms(10_000).min(granted / 8)));
    }
}

#[test]
fn silent_handshake_is_given_up_in_time() {
    let mut fixture = Fixture::new();
    fixture.machine.connected(fixture.now, ms(1_500));
    assert_eq!(fixture.machine.deadline(), Some(fixture.now + ms(1_500)));
    fixture.pass(1_499);
    // Bytes that are not a reply do not extend the session.
    fixture.machine.received(1, fixture.now);
    assert_eq!(fixture.machine.tick(fixture.now), Ok(()));
    fixture.pass(1);
    assert!(fixture.machine.tick(fixture.now).is_err());
}

#[test]
fn ping_goes_out_after_an_eighth_and_connection_is_dead_after_two_thirds() {
    let mut fixture = Fixture::serving();
    for _ in 0..5 {
        fixture.pass(749);
        fixture.machine.tick(fixture.now).unwrap();
        assert_eq!(fixture.wrote(), [], "one ping at a time");
        fixture.pass(1);
        fixture.machine.tick(fixture.now).unwrap();
        let ping = fixture.wrote();
        assert_eq!((ping[0].xid, ping[0].op), (XID_PING, OpCode::Ping.raw()));
    }
    fixture.pass(249);
    fixture.machine.tick(fixture.now).unwrap();
    fixture.pass(1);
    assert!(fixture.machine.tick(fixture.now).is_err());
}

#[test]
fn credentials_put_no_ping_off_because_they_do_not_keep_the_session_alive() {
    let mut fixture = Fixture::serving();
    let add =
        |fixture: &mut Fixture| fixture.machine.add_auth("digest".into(), b"a:b".into(), None);
    fixture.pass(650);
    add(&mut fixture);
    assert_eq!(fixture.wrote_ops(), [OpCode::Auth.raw()]);
    fixture.pass(100);
    fixture.machine.tick(fixture.now).unwrap();
    assert_eq!(fixture.wrote_ops(), [OpCode::Ping.raw()]);
}

#[test]
fn requests_without_answers_do_not_hide_a_dead_server() {
    let mut fixture = Fixture::serving();
    for token in 0..39 {
        fixture.pass(100);
        fixture.get(token);
        fixture.wrote();
        assert_eq!(fixture.machine.tick(fixture.now), Ok(()), "{token}");
    }
    fixture.pass(100);
    assert!(fixture.machine.tick(fixture.now).is_err());
}

#[test]
fn lease_runs_from_the_send_time_of_what_was_answered() {
    let mut fixture = Fixture::new();
    let greeted = fixture.now;
    fixture.connect();
    fixture.pass(100);
    fixture.grant(7, 6_000, false).unwrap();
    assert_eq!(fixture.machine.lease_until(), Some(greeted + T));
    fixture.pass(100);
    let asked = fixture.now;
    fixture.get(1);
    fixture.pass(1_000);
    fixture.get(2);
    assert_eq!(fixture.machine.lease_until(), Some(greeted + T));
    fixture.reply(1, 1, 0, &[]).unwrap();
    assert_eq!(fixture.machine.lease_until(), Some(asked + T));
    // An event shows that the server is running, but not that it has received our requests.
    fixture.pass(500);
    fixture.event(1, "/a", -1).unwrap();
    assert_eq!(fixture.machine.lease_until(), Some(asked + T));
    // An early error, and then the reply to the older request: the time never moves back.
    let asked = fixture.now;
    fixture.get(3);
    fixture.reply(3, 1, -6, &[]).unwrap();
    assert_eq!(fixture.machine.lease_until(), Some(asked + T));
    fixture.reply(2, 1, 0, &[]).unwrap();
    assert_eq!(fixture.machine.lease_until(), Some(asked + T));
    // A lost connection changes nothing.
    fixture.lose();
    assert_eq!(fixture.machine.lease_until(), Some(asked + T));
}

#[test]
fn no_answer_of_a_read_only_server_moves_the_lease() {
    let mut fixture = Fixture::read_only();
    let greeted = fixture.now;
    fixture.serve();
    fixture.lose();
    fixture.pass(100);
    fixture.connect();
    // A read-only server also does not determine how long the other servers keep the session.
    fixture.grant(7, 60_000, true).unwrap();
    assert_eq!(fixture.machine.state(), SessionState::ReadOnly);
    assert_eq!((fixture.machine.lease_until(), fixture.machine.timeout()), (Some(greeted + T), T));
    fixture.pass(100);
    fixture.get(1);
    fixture.reply(1, 1, 0, &[]).unwrap();
    fixture.pass(30_000);
    fixture.machine.tick(fixture.now).unwrap();
    fixture.reply(XID_PING, 0, 0, &[]).unwrap();
    assert_eq!(fixture.machine.lease_until(), Some(greeted + T));
    fixture.lose();
    let back = fixture.now;
    fixture.serve();
    assert_eq!(fixture.machine.lease_until(), Some(back + T));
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
        let mut fixture = Fixture::read_only();
        fixture.serve();
        fixture.request(op, 1, None);
        let replied = fixture.reply(1, 1, err, body);
        assert_eq!(matches!(replied, Err(Disconnect::Protocol(_))), is_expiry, "{op:?} {err}");
        assert_eq!(fixture.machine.lease_until().is_none(), is_expiry);
        fixture.lose();
        // A server without a quorum does not know whether the session is alive.
        fixture.connect();
        fixture.grant(7, 6_000, true).unwrap();
        assert_eq!(fixture.machine.may_have_ended(), is_expiry);
        fixture.lose();
        fixture.serve();
        assert!(!fixture.machine.may_have_ended());
        assert_eq!(fixture.machine.lease_until(), Some(fixture.now + T));
    }
}

#[test]
fn session_that_is_being_ended_counts_no_longer_whichever_request_finds_out() {
    const EXPIRED: i32 = -112;
    let asks: [fn(&mut Fixture); 3] = [
        |fixture| {
            fixture.pass(2_000);
            fixture.machine.tick(fixture.now).unwrap();
        },
        // The handle of a watch is dropped.
        |fixture| fixture.machine.unwatch("/a", WatchId(1), fixture.now, &mut fixture.effects),
        // The watch is set again.
        |fixture| {
            fixture.lose();
            fixture.connect();
            fixture.grant(7, 6_000, false).unwrap();
        },
    ];
    for (n, ask) in asks.into_iter().enumerate() {
        let mut fixture = Fixture::serving();
        fixture.arm(OpCode::GetData, WatchKind::Data, "/a", 1);
        fixture.wrote();
        fixture.reply(1, 1, 0, &[]).unwrap();
        ask(&mut fixture);
        let asked = fixture.wrote().pop().expect("a request");
        assert!(fixture.machine.lease_until().is_some());
        let refused = fixture.reply(asked.xid, 1, EXPIRED, &[]);
        assert!(matches!(refused, Err(Disconnect::Protocol(_))), "{n}: {refused:?}");
        assert_eq!(fixture.machine.lease_until(), None, "{n}");
    }
}

#[test]
fn lease_runs_from_the_send_time_of_the_answered_ping() {
    let mut fixture = Fixture::serving();
    fixture.pass(2_000);
    let on_ping_sent = fixture.now;
    fixture.machine.tick(fixture.now).unwrap();
    fixture.pass(900);
    fixture.reply(XID_PING, 0, 0, &[]).unwrap();
    assert_eq!(fixture.machine.lease_until(), Some(on_ping_sent + T));
    // The reply to a ping that was never sent proves nothing.
    fixture.pass(100);
    fixture.reply(XID_PING, 0, 0, &[]).unwrap();
    assert_eq!(fixture.machine.lease_until(), Some(on_ping_sent + T));
}

#[test]
fn handshake_may_take_longer_than_a_ping_would_wait() {
    let mut fixture = Fixture::new();
    fixture.machine.connected(fixture.now, ms(5_000));
    fixture.wrote();
    fixture.pass(4_999);
    assert_eq!(fixture.machine.tick(fixture.now), Ok(()));
    assert_eq!(fixture.wrote(), [], "nothing is sent before the answer");
    fixture.pass(1);
    assert!(fixture.machine.tick(fixture.now).is_err());
}

#[test]
fn events_are_no_signs_of_life() {
    let mut fixture = Fixture::serving();
    let mut tick = || {
        fixture.pass(1_000);
        fixture.event(1, "/a", -1).unwrap();
        fixture.machine.tick(fixture.now)
    };
    assert_eq!(tick(), Ok(()));
    assert_eq!((0..20).find_map(|_| tick().err()), Some("the server does not respond"));
}

#[test]
fn timeout_of_the_next_session_is_the_one_that_was_asked_for() {
    let mut fixture = Fixture::new();
    fixture.connect();
    fixture.grant(7, 40_000, false).unwrap();
    assert_eq!(fixture.machine.timeout(), ms(40_000));
    fixture.lose();
    fixture.connect();
    fixture.refuse_session().unwrap_err();
    assert_eq!(fixture.machine.timeout(), T);
}

#[test]
fn requests_put_no_ping_off() {
    let mut fixture = Fixture::serving();
    fixture.pass(650);
    fixture.get(1);
    fixture.wrote();
    fixture.reply(1, 1, 0, &[]).unwrap();
    fixture.pass(100);
    fixture.machine.tick(fixture.now).unwrap();
    assert_eq!(fixture.wrote_ops(), [OpCode::Ping.raw()]);
}

/// The servers' `maxSessionTimeout` or `minSessionTimeout` was raised meanwhile.
#[test]
fn timeout_never_exceeds_the_one_that_the_session_was_created_with() {
    let mut fixture = Fixture::new();
    fixture.connect();
    fixture.grant(7, 4_000, false).unwrap();
    for (granted, counts) in [(6_000, 4_000), (2_000, 2_000), (4_000, 4_000)] {
        fixture.lose();
        fixture.connect();
        assert_eq!(fixture.greeted().1, 4_000);
        fixture.grant(7, granted, false).unwrap();
        assert_eq!(fixture.machine.lease_until(), Some(fixture.now + ms(counts)));
        assert_eq!(fixture.machine.deadline(), Some(fixture.now + ms(counts) / 8));
    }
}

#[test]
fn throttled_heartbeat_is_repeated_at_once_and_then_with_a_backoff() {
    let mut fixture = Fixture::serving();
    fixture.machine.needs_leader = true;
    // Answers the next heartbeat, and returns the milliseconds until the heartbeat after it.
    let mut answer = |code: Code| {
        fixture.now = fixture.machine.deadline().unwrap();
        fixture.machine.tick(fixture.now).unwrap();
        let sent = fixture.wrote();
        assert_eq!((sent.len(), sent[0].op), (1, OpCode::Sync.raw()));
        fixture.reply(sent[0].xid, 1, code.raw(), &[]).unwrap();
        assert_eq!(fixture.machine.is_throttled(), code == Code::ThrottledOp);
        (fixture.machine.deadline().unwrap() - fixture.now).as_millis()
    };
    assert_eq!(answer(Code::Ok), 750);
    for _ in 0..2 {
        assert_eq!([Code::ThrottledOp; 6].map(&mut answer), [0, 11, 23, 46, 93, 93]);
        assert_eq!(answer(Code::Ok), 750);
    }
}
