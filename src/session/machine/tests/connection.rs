//! The states of a connection: the handshake, credentials, a loss, and the end of the session.

use std::collections::HashSet;

use super::SessionState::*;
use super::*;

/// Returns a machine in `state`, reached in the fewest steps.
fn in_state(state: SessionState) -> Bench {
    let mut bench = Bench::read_only();
    match state {
        Connecting => {}
        Connected => bench.serve(),
        ReadOnly => {
            bench.connect();
            bench.grant(0, 6_000, true).unwrap();
        }
        Disconnected => {
            bench.serve();
            bench.lose();
        }
        Expired => {
            bench.serve();
            bench.lose();
            bench.connect();
            assert_eq!(bench.refuse_session(), Err(Disconnect::Expired));
        }
        AuthFailed | Closed => bench.machine.terminate(state, &mut bench.fx),
    }
    assert_eq!(bench.machine.state(), state);
    bench.wrote();
    bench.said();
    bench
}

/// Causes the transition to `to` in the way in which it occurs in reality.
fn step(bench: &mut Bench, to: SessionState) {
    match to {
        Connecting => bench.machine.renew(&mut bench.fx),
        Connected => {
            bench.connect();
            bench.grant(7, 6_000, false).unwrap();
        }
        ReadOnly => {
            bench.connect();
            bench.grant(0, 6_000, true).unwrap();
        }
        Disconnected => bench.lose(),
        Expired => {
            if bench.machine.state() == Connecting {
                bench.machine.attach(Handover::new(7, [9; 16]));
            }
            bench.connect();
            assert_eq!(bench.refuse_session(), Err(Disconnect::Expired));
        }
        AuthFailed | Closed => bench.machine.terminate(to, &mut bench.fx),
    }
}

const ALL: [SessionState; 7] =
    [Connecting, Connected, ReadOnly, Disconnected, Expired, AuthFailed, Closed];

#[test]
fn every_legal_step_is_walked_and_publishes_first_and_announces_once() {
    let mut walked = HashSet::new();
    for from in ALL {
        for to in ALL.into_iter().filter(|to| from.may_become(*to)) {
            let mut bench = in_state(from);
            step(&mut bench, to);
            assert_eq!(bench.machine.state(), to, "{from} to {to}");
            let said = bench.said();
            assert_eq!(said.first(), Some(&Said::Published(to)), "{from} to {to}");
            let announced = said.iter().filter(|s| **s == Said::Announced(to)).count();
            assert_eq!(announced, 1, "{from} to {to}: {said:?}");
            walked.insert((from, to));
        }
    }
    // 6 by the network, 3 by an expiry, and 2 terminal states from each of the 5 others.
    assert_eq!(walked.len(), 19);
}

#[test]
fn nothing_moves_a_terminal_state() {
    for state in [AuthFailed, Closed] {
        let mut bench = in_state(state);
        bench.lose();
        bench.machine.renew(&mut bench.fx);
        bench.machine.give_up_session(&mut bench.fx);
        bench.machine.terminate(Closed, &mut bench.fx);
        bench.machine.terminate(AuthFailed, &mut bench.fx);
        assert_eq!(bench.machine.state(), state);
        assert_eq!(bench.said(), []);
    }
}

#[test]
fn in_flight_fails_oldest_first_between_publishing_and_announcing() {
    type Cause = fn(&mut Bench);
    let lost: Cause = |bench| bench.lose();
    let closed: Cause = |bench| bench.machine.terminate(Closed, &mut bench.fx);
    let refused: Cause = |bench| {
        bench.machine.add_auth("digest".into(), b"a:b".into(), None);
        assert_eq!(bench.reply(XID_AUTH, 0, -115, &[]), Err(Disconnect::AuthFailed));
    };
    let causes = [
        (lost, Disconnected, Failure::ConnectionLoss { sent: true }),
        (closed, Closed, Failure::Closed { sent: true }),
        (refused, AuthFailed, Failure::AuthFailed { sent: true }),
    ];
    for (cause, state, failure) in causes {
        let mut bench = Bench::serving();
        for token in [1, 2, 3] {
            bench.get(token);
        }
        bench.wrote();
        cause(&mut bench);
        let expected = [
            Said::Published(state),
            Said::Failed(1, failure),
            Said::Failed(2, failure),
            Said::Failed(3, failure),
            Said::Announced(state),
        ];
        assert_eq!(bench.said(), expected);
    }
}

#[test]
fn connection_that_never_served_is_lost_without_a_word() {
    let mut bench = Bench::new();
    bench.connect();
    bench.lose();
    assert_eq!(bench.machine.state(), Connecting);
    assert_eq!(bench.said(), []);
    // Nor if it happened during the reconnect.
    bench.serve();
    bench.lose();
    bench.said();
    bench.connect();
    bench.lose();
    assert_eq!(bench.machine.state(), Disconnected);
    assert_eq!(bench.said(), []);
}

#[test]
fn reconnect_asks_for_the_same_session() {
    let mut bench = Bench::new();
    bench.connect();
    assert_eq!(bench.greeted(), (0, 6_000, 0));
    bench.grant(7, 4_000, false).unwrap();
    assert_eq!(
        bench.machine.handover(),
        Some(Handover { timeout: Some(ms(4_000)), ..Handover::new(7, [9; 16]) })
    );
    bench.get(1);
    bench.reply(1, 55, 0, &[]).unwrap();
    bench.wrote();
    bench.lose();
    bench.connect();
    assert_eq!(bench.greeted(), (55, 4_000, 7));
}

#[test]
fn another_session_on_reconnect_is_an_expiry_and_is_not_taken_over() {
    let mut bench = Bench::serving();
    bench.lose();
    bench.said();
    bench.connect();
    bench.wrote();
    assert_eq!(bench.grant(8, 6_000, false), Err(Disconnect::Expired));
    assert_eq!(bench.said(), [Said::Published(Expired), Said::Announced(Expired)]);
    assert_eq!(bench.machine.session_id(), 0);
    assert_eq!(bench.machine.epoch(), 2);
}

#[test]
fn renewed_session_serves_only_on_a_server_that_has_what_the_client_has_seen() {
    let mut bench = Bench::read_only();
    bench.serve();
    bench.get(1);
    bench.reply(1, 55, 0, &[]).unwrap();
    bench.lose();
    bench.connect();
    assert_eq!(bench.refuse_session(), Err(Disconnect::Expired));
    bench.machine.renew(&mut bench.fx);
    for (zxid, serves) in [(54, false), (55, true)] {
        bench.connect();
        assert_eq!(bench.wrote_ops(), [GREETING, OpCode::Sync.raw(), OpCode::Ping.raw()]);
        bench.grant(9, 6_000, true).unwrap();
        assert!(!bench.machine.is_serving());
        assert_eq!(bench.reply(1, zxid, Code::NotReadOnly.raw(), &[]).is_ok(), serves);
        bench.lose();
    }
    bench.connect();
    bench.catch_up(8, 60);
    bench.lose();
    bench.connect();
    assert_eq!(bench.greeted(), (60, 6_000, 8));
}

#[test]
fn session_refused_is_typed_expired_and_forgets_everything_of_it() {
    let mut bench = Bench::serving();
    bench.get(1);
    bench.reply(1, 55, 0, &[]).unwrap();
    bench.lose();
    bench.said();
    bench.connect();
    assert_eq!(bench.refuse_session(), Err(Disconnect::Expired));
    assert_eq!(bench.machine.lease_until(), None);
    bench.machine.renew(&mut bench.fx);
    bench.connect();
    assert_eq!(bench.greeted(), (0, 6_000, 0));
    bench.catch_up(8, 55);
    assert_eq!(
        bench.said(),
        [
            Said::Published(Expired),
            Said::Announced(Expired),
            Said::Published(Connecting),
            Said::Announced(Connecting),
            Said::Published(Connected),
            Said::Announced(Connected),
        ]
    );
    assert_eq!(bench.machine.session_id(), 8);
}

#[test]
fn new_session_with_no_time_to_live_is_refused_not_divided_by() {
    for timeout in [0, -1, i32::MIN] {
        let mut bench = Bench::new();
        bench.connect();
        assert!(matches!(bench.grant(7, timeout, false), Err(Disconnect::Protocol(_))));
        assert_eq!(bench.machine.state(), Connecting);
        assert_eq!(bench.machine.session_id(), 0);
        assert_eq!(bench.said(), []);
    }
}

#[test]
fn last_zxid_only_from_replies() {
    let mut bench = Bench::serving();
    let far = 1 << 40;
    bench.get(1);
    bench.reply(1, 10, 0, &[]).unwrap();
    bench.event(3, "/a", far).unwrap();
    bench.reply(XID_PING, far, 0, &[]).unwrap();
    bench.machine.add_auth("digest".into(), b"a:b".into(), None);
    bench.reply(XID_AUTH, far, 0, &[]).unwrap();
    assert_eq!(bench.machine.last_zxid(), 10);
    // Set a watch, so that the reconnect has something to send.
    bench.arm(OpCode::GetData, WatchKind::Data, "/a", 2);
    bench.reply(2, 11, 0, &[]).unwrap();
    bench.lose();
    bench.connect();
    bench.grant(7, 6_000, false).unwrap();
    bench.reply(XID_AUTH, 0, 0, &[]).unwrap();
    let wrote = bench.wrote();
    let set = wrote.iter().find(|frame| frame.op == 101).unwrap();
    assert_eq!(set.body[..8], 11i64.to_be_bytes());
    bench.reply(set.xid, far, 0, &[]).unwrap();
    assert_eq!(bench.machine.last_zxid(), 11, "not from SetWatches either");
}

#[test]
fn refused_write_does_not_hide_the_events_that_it_has_overtaken() {
    let mut bench = Bench::read_only();
    bench.serve();
    bench.arm(OpCode::GetData, WatchKind::Data, "/a", 5);
    bench.reply(1, 10, 0, &[]).unwrap();
    bench.lose();
    bench.connect();
    bench.grant(7, 6_000, true).unwrap();
    bench.request(OpCode::SetData, 6, None);
    assert_eq!(bench.wrote_ops()[1..], [101, 5], "the watch is restored first");
    // The server has missed events for it, but refuses the write before it gets to them.
    bench.reply(2, 12, Code::NotReadOnly.raw(), &[]).unwrap();
    bench.lose();
    bench.connect();
    assert_eq!(bench.greeted().0, 10);
}

#[test]
fn read_only_server_is_refused_unless_wanted() {
    let mut bench = Bench::new();
    bench.connect();
    assert!(matches!(bench.grant(5, 6_000, true), Err(Disconnect::Protocol(_))));
    assert_eq!(bench.machine.state(), Connecting);
}

#[test]
fn read_only_server_gives_no_session() {
    let mut bench = Bench::read_only();
    bench.connect();
    bench.grant(5, 6_000, true).unwrap();
    assert_eq!(bench.said(), [Said::Published(ReadOnly), Said::Announced(ReadOnly)]);
    assert_eq!(bench.machine.session_id(), 0, "5 means nothing elsewhere");
    bench.wrote();
    bench.lose();
    bench.connect();
    assert_eq!(bench.greeted().2, 0);
    bench.grant(7, 6_000, false).unwrap();
    assert_eq!(bench.machine.session_id(), 7);
    // Once there is a session, a read-only server neither accepts nor changes it.
    bench.lose();
    bench.connect();
    bench.wrote();
    bench.grant(9, 6_000, true).unwrap();
    assert_eq!(bench.machine.state(), ReadOnly);
    assert_eq!(bench.machine.session_id(), 7);
    bench.lose();
    bench.connect();
    assert_eq!(bench.greeted().2, 7);
    bench.grant(7, 6_000, false).unwrap();
    assert_eq!(bench.machine.epoch(), 1);
}

#[test]
fn session_does_not_expire_because_a_read_only_server_does_not_know_it() {
    let mut bench = Bench::read_only();
    bench.serve();
    bench.lose();
    bench.pass(1_000);
    bench.said();
    bench.connect();
    let refused = bench.grant(0, 0, true);
    assert!(matches!(refused, Err(Disconnect::Protocol(_))), "{refused:?}");
    bench.lose();
    assert_eq!((bench.said(), bench.machine.state()), (vec![], Disconnected));
    bench.serve();
    assert_eq!((bench.machine.session_id(), bench.machine.epoch()), (7, 1));
    // Without a quorum anywhere, the client must be able to read again some time.
    bench.lose();
    bench.pass(6_000);
    bench.connect();
    assert_eq!(bench.grant(0, 0, true), Err(Disconnect::Expired));
    // Nor one that another client left open, of which nothing is known here.
    let mut attached = Bench::read_only();
    attached.machine.attach(Handover::new(7, [9; 16]));
    attached.connect();
    assert!(matches!(attached.grant(0, 0, true), Err(Disconnect::Protocol(_))));
    assert_eq!(attached.grant(0, 0, false), Err(Disconnect::Expired));
}

#[test]
fn order_is_handshake_credentials_watches_requests() {
    let mut bench = Bench::serving();
    bench.arm(OpCode::GetData, WatchKind::Data, "/a", 1);
    bench.reply(1, 1, 0, &[]).unwrap();
    bench.lose();
    for user in [b"a:b", b"c:d"] {
        bench.machine.add_auth("digest".into(), user.into(), Some(40));
    }
    bench.said();
    bench.connect();
    let mut ops = bench.wrote_ops();
    bench.grant(7, 6_000, false).unwrap();
    ops.extend(bench.wrote_ops());
    assert_eq!(ops, [GREETING, 100, 100]);
    // Connected only after both have been acknowledged.
    bench.reply(XID_AUTH, 0, 0, &[]).unwrap();
    assert!(!bench.machine.is_serving());
    assert_eq!(bench.said(), [Said::Answered(40, 0)]);
    assert_eq!(bench.machine.state(), Disconnected);
    bench.reply(XID_AUTH, 0, 0, &[]).unwrap();
    assert!(bench.machine.is_serving());
    assert_eq!(
        bench.said(),
        [Said::Answered(40, 0), Said::Published(Connected), Said::Announced(Connected)]
    );
    bench.get(50);
    assert_eq!(bench.wrote_ops(), [101, OpCode::GetData.raw()]);
}

#[test]
fn refused_credentials_end_the_client_on_a_reconnect_too() {
    let mut bench = Bench::new();
    bench.machine.add_auth("digest".into(), b"a:b".into(), Some(1));
    bench.serve();
    bench.reply(XID_AUTH, 0, 0, &[]).unwrap();
    bench.arm(OpCode::GetData, WatchKind::Data, "/a", 2);
    bench.reply(1, 1, 0, &[]).unwrap();
    bench.lose();
    bench.connect();
    bench.said();
    bench.grant(7, 6_000, false).unwrap();
    assert_eq!(bench.reply(XID_AUTH, 0, -115, &[]), Err(Disconnect::AuthFailed));
    assert_eq!(
        bench.said(),
        [
            Said::Published(AuthFailed),
            Said::Announced(AuthFailed),
            Said::Heard(2, EventKind::Ended, true),
        ]
    );
}

#[test]
fn nothing_comes_after_the_end_whatever_a_server_says() {
    let mut bench = Bench::new();
    bench.machine.add_auth("digest".into(), b"a:b".into(), None);
    bench.connect();
    bench.grant(7, 6_000, false).unwrap();
    assert_eq!(bench.reply(XID_AUTH, 0, -115, &[]), Err(Disconnect::AuthFailed));
    bench.said();
    bench.connect();
    assert!(bench.machine.output().is_empty(), "greeted after the end");
    // The server refuses the session. That must not count as an expiry.
    assert_eq!(bench.grant(0, 0, false), Ok(()));
    assert_eq!(bench.said(), []);
    assert_eq!(bench.machine.state(), AuthFailed);
}

#[test]
fn credentials_are_replayed_in_the_next_session() {
    let mut bench = Bench::new();
    bench.machine.add_auth("digest".into(), b"a:b".into(), None);
    for _ in 0..2 {
        bench.connect();
        bench.grant(7, 6_000, false).unwrap();
        assert_eq!(bench.wrote_ops(), [GREETING, 100]);
        bench.reply(XID_AUTH, 0, 0, &[]).unwrap();
        assert_eq!(bench.machine.state(), Connected);
        bench.lose();
        bench.connect();
        bench.wrote();
        assert_eq!(bench.refuse_session(), Err(Disconnect::Expired));
        bench.machine.renew(&mut bench.fx);
    }
}

#[test]
fn a_credential_answer_that_was_not_asked_for_drops_the_connection() {
    let mut bench = Bench::serving();
    for err in [0, -115] {
        assert!(matches!(bench.reply(XID_AUTH, 0, err, &[]), Err(Disconnect::Protocol(_))));
    }
    assert_eq!(bench.machine.state(), Connected, "a stray -115 is no verdict");
}

#[test]
fn session_is_given_up_only_while_there_is_no_connection() {
    let mut bench = Bench::serving();
    bench.machine.give_up_session(&mut bench.fx);
    assert_eq!(bench.machine.state(), Connected);
    bench.lose();
    bench.said();
    bench.machine.give_up_session(&mut bench.fx);
    assert_eq!(bench.said(), [Said::Published(Expired), Said::Announced(Expired)]);
}

#[test]
fn greeting_in_pieces_and_handshake_that_is_none() {
    for bytes in [&[][..], &[0; 7], &[0; 19], &[0xff; 35]] {
        let mut bench = Bench::new();
        bench.connect();
        assert!(matches!(bench.frame(bytes), Err(Disconnect::Protocol(_))), "{bytes:?}");
    }
    let mut bench = Bench::new();
    bench.connect();
    let piece = Piece::Oversize { head: &[0; 16], len: 1 << 30 };
    assert!(bench.machine.on_piece(piece, bench.now, &mut bench.fx).is_err());
}

#[test]
fn refusal_in_place_of_a_handshake_is_named_and_nothing_else_is_taken_for_one() {
    let header = |err: i32| [&[0; 12][..], &err.to_be_bytes()].concat();
    for (bytes, words) in [
        (header(Code::NotReadOnly.raw()), Some("read-only")),
        (header(Code::SessionMoved.raw()), Some("refused")),
        (header(0), None),
        ([header(Code::SessionMoved.raw()), vec![0]].concat(), None),
    ] {
        let mut bench = Bench::new();
        bench.connect();
        let Err(Disconnect::Protocol(why)) = bench.frame(&bytes) else { panic!("{bytes:?}") };
        match words {
            Some(words) => assert!(why.contains(words), "{why}"),
            None => assert!(!why.contains("session"), "{why}"),
        }
    }
}

#[test]
fn attached_session_is_asked_for_with_its_password() {
    let mut bench = Bench::new();
    bench.machine.attach(Handover::new(7, [5; 16]));
    bench.connect();
    let greeting = &bench.wrote()[0].body;
    assert!(greeting.windows(16).any(|bytes| bytes == [5; 16]), "{greeting:?}");
}

#[test]
fn credentials_that_were_added_twice_are_sent_once_on_each_later_connection() {
    let mut bench = Bench::serving();
    for (scheme, credential) in
        [("digest", "a:b"), ("digest", "a:b"), ("digest", "c:d"), ("x", "a:b")]
    {
        bench.machine.add_auth(scheme.into(), credential.into(), None);
    }
    assert_eq!(bench.wrote_ops(), [100; 4]);
    bench.lose();
    bench.connect();
    bench.grant(7, 6_000, false).unwrap();
    let wrote = bench.wrote();
    assert_eq!(wrote.len(), 1 + 3);
    for (frame, credential) in wrote[1..].iter().zip([b"a:b", b"c:d", b"a:b"]) {
        assert!(frame.body.ends_with(credential), "{frame:?}");
    }
}

#[test]
fn next_session_is_asked_for_as_the_first_was_whatever_the_last_one_got() {
    let mut bench = Bench::new();
    bench.connect();
    let first = bench.wrote();
    bench.grant(7, 4_000, false).unwrap();
    bench.lose();
    bench.connect();
    assert_ne!(bench.wrote(), first, "the same session, by its password");
    assert_eq!(bench.refuse_session(), Err(Disconnect::Expired));
    bench.machine.renew(&mut bench.fx);
    bench.connect();
    assert_eq!(bench.wrote(), first);
}

#[test]
fn session_is_attached_until_a_server_takes_it_or_a_new_one_is_asked_for() {
    let attached = || {
        let mut bench = Bench::new();
        bench.machine.attach(Handover::new(7, [9; 16]));
        bench.connect();
        assert!(bench.machine.is_attached());
        bench
    };
    let mut bench = attached();
    bench.grant(7, 6_000, false).unwrap();
    assert!(!bench.machine.is_attached());
    let mut bench = attached();
    bench.refuse_session().unwrap_err();
    assert!(bench.machine.is_attached(), "it is the user's that expired");
    bench.machine.renew(&mut bench.fx);
    assert!(!bench.machine.is_attached());
}

#[test]
fn credentials_are_taken_from_the_answer_to_the_handshake_on() {
    let mut bench = Bench::new();
    assert!(!bench.machine.takes_auth());
    bench.connect();
    assert!(!bench.machine.takes_auth());
    bench.grant(7, 6_000, false).unwrap();
    assert!(bench.machine.takes_auth());
}

#[test]
fn credentials_without_an_answer_fail_with_the_client() {
    let mut bench = Bench::serving();
    bench.machine.add_auth("digest".into(), b"a:b".into(), Some(1));
    bench.lose();
    assert!(!bench.said().iter().any(|said| matches!(said, Said::Failed(..))), "sent again");
    bench.machine.terminate(Closed, &mut bench.fx);
    assert!(bench.said().contains(&Said::Failed(1, Failure::Closed { sent: true })));
}

#[test]
fn session_that_was_to_be_closed_is_relied_on_again_only_as_a_new_one() {
    let mut bench = Bench::serving();
    assert!(bench.machine.lease_until().is_some());
    assert!(bench.machine.close_session(bench.now));
    assert!(bench.machine.may_have_ended());
    assert_eq!(bench.machine.lease_until(), None);
    bench.lose();
    bench.connect();
    bench.refuse_session().unwrap_err();
    bench.machine.renew(&mut bench.fx);
    assert!(!bench.machine.may_have_ended());
    bench.serve();
    assert!(bench.machine.lease_until().is_some());
}

#[test]
fn attached_session_is_asked_for_with_the_timeout_that_it_was_created_with() {
    let mut bench = Bench::new();
    let session = Handover { timeout: Some(ms(4_000)), ..Handover::new(7, [9; 16]) };
    bench.machine.attach(session.clone());
    bench.connect();
    assert_eq!(bench.greeted().1, 4_000);
    assert_eq!(bench.machine.handover(), Some(session));
}
