//! SASL, credentials and the first ping.

use super::*;
use crate::error::{ConnectFailure, Reason};
use crate::session::sasl::{Mechanism, Step};
use crate::session::state::SessionState::*;

/// A mechanism that sends `one`, then `two`, and is complete after the second reply.
#[derive(Debug, Default)]
struct TwoSteps {
    replies: usize,
}

impl Mechanism for TwoSteps {
    fn first(&mut self) -> Secret {
        "one".into()
    }

    fn answer(&mut self, reply: Result<Option<&[u8]>, Code>) -> Result<Step, Reason> {
        self.replies += 1;
        match reply {
            Ok(Some(b"go on")) if self.replies == 1 => Ok(Step::Send("two".into())),
            Ok(Some(b"done")) if self.replies == 2 => Ok(Step::Done),
            other => Err(Reason::new(ConnectFailure::Credentials, format!("{other:?}"))),
        }
    }
}

fn token(text: &[u8]) -> Vec<u8> {
    let mut body = Vec::new();
    Writer::new(&mut body).buffer(Some(text));
    body
}

fn with_sasl() -> Bench {
    let mut bench = Bench::with(Options { may_need_sasl: true, ..options() });
    bench.machine.authenticate_by(Box::new(TwoSteps::default()));
    bench.connect();
    bench
}

const SASL: i32 = OpCode::Sasl as i32;
const AUTH: i32 = OpCode::Auth as i32;
const PING: i32 = OpCode::Ping as i32;

#[test]
fn nothing_but_the_exchange_is_sent_until_it_is_through() {
    let mut bench = with_sasl();
    bench.machine.add_auth("digest".into(), b"a:b".into(), None);
    assert_eq!(bench.wrote_ops(), [GREETING]);
    bench.grant(7, 6_000, false).unwrap();
    let first = bench.wrote();
    assert_eq!((first.len(), first[0].op, &first[0].body), (1, SASL, &token(b"one")));

    // Long after a ping would be due, and whatever else the program adds.
    bench.pass(3_000);
    bench.machine.add_auth("digest".into(), b"c:d".into(), None);
    assert_eq!(bench.machine.tick(bench.now), Ok(()));
    assert_eq!(bench.wrote(), []);

    bench.reply(first[0].xid, 0, 0, &token(b"go on")).unwrap();
    let second = bench.wrote();
    assert_eq!((second.len(), &second[0].body), (1, &token(b"two")));
    assert_eq!(bench.said(), []);
    bench.reply(second[0].xid, 0, 0, &token(b"done")).unwrap();
    assert_eq!(bench.wrote_ops(), [AUTH, AUTH, PING], "the credentials follow");
    for _ in 0..2 {
        assert_eq!(bench.said(), []);
        bench.reply(XID_AUTH, 0, 0, &[]).unwrap();
    }
    assert_eq!(bench.said(), [], "the server may require another login");
    bench.reply(XID_PING, 0, 0, &[]).unwrap();
    assert_eq!(bench.said(), [Said::Published(Connected), Said::Announced(Connected)]);
}

#[test]
fn exchange_has_until_two_thirds_of_the_session_timeout() {
    let mut bench = with_sasl();
    bench.pass(1_000);
    bench.grant(7, 6_000, false).unwrap();
    bench.pass(2_999);
    assert_eq!(bench.machine.tick(bench.now), Ok(()));
    assert_eq!(bench.machine.deadline(), Some(bench.now + ms(1)));
    bench.pass(1);
    assert_eq!(bench.machine.tick(bench.now), Err("no reply to the SASL exchange in time"));
}

#[test]
fn refusal_ends_the_connection_and_not_the_client() {
    let mut bench = with_sasl();
    bench.grant(7, 6_000, false).unwrap();
    let xid = bench.wrote().last().unwrap().xid;
    match bench.reply(xid, 0, Code::AuthFailed.raw(), &[]) {
        Err(Disconnect::Unusable(reason)) => {
            assert_eq!(reason.failure, ConnectFailure::Credentials)
        }
        other => panic!("{other:?}"),
    }
    bench.lose();
    assert_eq!(bench.machine.state(), Connecting);
}

#[test]
fn each_connection_has_an_exchange_of_its_own() {
    let mut bench = with_sasl();
    bench.grant(7, 6_000, false).unwrap();
    bench.lose();
    bench.machine.authenticate_by(Box::new(TwoSteps::default()));
    bench.connect();
    bench.grant(7, 6_000, false).unwrap();
    assert_eq!(bench.wrote().last().unwrap().body, token(b"one"));
}

#[test]
fn first_ping_finds_out_whether_the_server_requires_sasl() {
    let mut bench = Bench::with(Options { may_need_sasl: true, ..options() });
    bench.connect();
    assert_eq!(bench.wrote_ops(), [GREETING, PING], "together: it costs no round trip");
    bench.grant(7, 6_000, false).unwrap();
    assert_eq!(bench.said(), []);
    let code = Code::SessionClosedRequireSaslAuth.raw();
    bench.reply(XID_PING, 0, 0, &[]).unwrap();
    assert_eq!(bench.said(), [Said::Published(Connected), Said::Announced(Connected)]);

    bench.lose();
    bench.connect();
    assert_eq!(bench.wrote_ops(), [GREETING], "it is known by now");

    // The server requires it now.
    bench.grant(7, 6_000, false).unwrap();
    bench.get(1);
    let xid = bench.wrote().last().unwrap().xid;
    assert!(matches!(bench.reply(xid, 0, code, &[]), Err(Disconnect::Unusable(_))));
    bench.lose();
    bench.connect();
    assert_eq!(bench.wrote_ops(), [GREETING, PING]);
}

#[test]
fn first_ping_follows_the_credentials_which_some_servers_accept_in_place_of_sasl() {
    let mut bench = Bench::with(Options { may_need_sasl: true, ..options() });
    bench.machine.add_auth("digest".into(), b"a:b".into(), None);
    bench.connect();
    assert_eq!(bench.wrote_ops(), [GREETING]);
    bench.grant(7, 6_000, false).unwrap();
    assert_eq!(bench.wrote_ops(), [AUTH, PING]);
    bench.reply(XID_AUTH, 0, 0, &[]).unwrap();
    assert_eq!(bench.said(), []);
    bench.reply(XID_PING, 0, 0, &[]).unwrap();
    assert_eq!(bench.said(), [Said::Published(Connected), Said::Announced(Connected)]);
}

#[test]
fn sasl_exchange_does_not_prolong_the_session() {
    let mut bench = with_sasl();
    let greeted = bench.now;
    bench.grant(7, 6_000, false).unwrap();
    let first = bench.wrote();
    bench.pass(3_000);
    bench.reply(first.last().unwrap().xid, 0, 0, &token(b"go on")).unwrap();
    let second = bench.wrote();
    bench.reply(second[0].xid, 0, 0, &token(b"done")).unwrap();
    bench.reply(XID_PING, 0, 0, &[]).unwrap();
    assert_eq!(bench.machine.state(), Connected);
    assert_eq!(bench.machine.lease_until(), Some(greeted + T));
    assert_eq!(bench.machine.deadline(), Some(greeted + T / 8), "a ping is overdue");
}

#[test]
fn server_that_answers_pings_and_not_the_credentials_is_left() {
    let mut bench = Bench::new();
    bench.machine.add_auth("digest".into(), b"a:b".into(), None);
    bench.connect();
    bench.pass(1_000);
    bench.grant(7, 6_000, false).unwrap();
    assert_eq!(bench.wrote_ops(), [GREETING, AUTH]);
    bench.pass(2_000);
    assert_eq!(bench.machine.tick(bench.now), Ok(()));
    assert_eq!(bench.wrote_ops(), [PING]);
    bench.pass(1_999);
    assert_eq!(bench.machine.tick(bench.now), Ok(()));
    assert_eq!(bench.wrote_ops(), [PING]);
    bench.reply(XID_PING, 0, 0, &[]).unwrap();
    assert_eq!(bench.machine.deadline(), Some(bench.now + ms(1)));
    bench.pass(1);
    assert!(bench.machine.tick(bench.now).is_err());
}

#[test]
fn server_that_was_slow_at_the_handshake_has_time_for_the_exchange() {
    let mut bench = with_sasl();
    bench.pass(3_900);
    bench.grant(7, 6_000, false).unwrap();
    bench.pass(1_999);
    assert_eq!(bench.machine.tick(bench.now), Ok(()));
    bench.pass(1);
    assert!(bench.machine.tick(bench.now).is_err());
}

#[test]
fn only_digest_credentials_count_as_a_password() {
    let mut bench = Bench::new();
    bench.machine.add_auth("ip".into(), b"".into(), None);
    assert!(!bench.machine.sends_password());
    bench.machine.add_auth("digest".into(), b"a:b".into(), None);
    assert!(bench.machine.sends_password());
}

#[test]
fn handshake_tokens_and_credentials_count_as_secrets_until_they_are_written() {
    let has_secret =
        |bench: &Bench| format!("{:?}", bench.machine.link).contains("has_secret: true");
    let write_secret = |bench: &mut Bench, op| {
        assert!(has_secret(bench), "{op}");
        assert_eq!(bench.wrote_ops(), [op]);
        assert!(!has_secret(bench), "{op}");
    };
    let mut bench = with_sasl();
    write_secret(&mut bench, GREETING);
    bench.grant(7, 6_000, false).unwrap();
    write_secret(&mut bench, SASL);
    let mut bench = Bench::serving();
    bench.machine.add_auth("digest".into(), b"a:b".into(), None);
    write_secret(&mut bench, AUTH);
}

#[test]
fn question_about_merged_reads_finds_out_too_whether_the_server_requires_sasl() {
    let mut bench = Bench::new();
    bench.machine.merge_reads(true);
    bench.serve();
    let code = Code::SessionClosedRequireSaslAuth.raw();
    assert_eq!(bench.reply(1, 0, code, &[]), Err(Disconnect::AwaitsLogin));
    assert_eq!(bench.said(), []);
}

#[test]
fn client_without_credentials_sends_nothing_while_a_server_waits_for_them() {
    let mut bench = Bench::with(Options { may_need_sasl: true, ..options() });
    bench.serve();
    let code = Code::SessionClosedRequireSaslAuth.raw();
    assert_eq!(bench.reply(XID_PING, 0, code, &[]), Err(Disconnect::AwaitsLogin));
    bench.lose();
    bench.connect();
    bench.grant(7, 6_000, false).unwrap();
    assert_eq!((bench.wrote_ops(), bench.machine.state()), (vec![GREETING], Connected));
    assert_eq!(bench.machine.deadline(), Some(bench.now + T / 2));
    bench.machine.add_auth("digest".into(), b"a:b".into(), None);
    bench.reply(XID_AUTH, 0, 0, &[]).unwrap();
    assert_eq!(bench.machine.deadline(), Some(bench.now + T / 8));

    // These credentials are not what the next server requires.
    bench.lose();
    bench.machine.merge_reads(true);
    bench.serve();
    bench.reply(XID_AUTH, 0, 0, &[]).unwrap();
    match bench.reply(1, 0, code, &[]) {
        Err(Disconnect::Unusable(why)) => assert_eq!(why.failure, ConnectFailure::SaslRequired),
        other => panic!("{other:?}"),
    }
}

/// A client with session 7, whose next connection has got as far as the first SASL token. Returns
/// its xid.
fn log_in_again(bench: &mut Bench) -> i32 {
    bench.lose();
    bench.machine.authenticate_by(Box::new(TwoSteps::default()));
    bench.connect();
    bench.grant(7, 6_000, false).unwrap();
    bench.wrote().last().unwrap().xid
}

fn finish_login(bench: &mut Bench, xid: i32) {
    bench.reply(xid, 0, 0, &token(b"go on")).unwrap();
    bench.reply(xid + 1, 0, 0, &token(b"done")).unwrap();
}

#[test]
fn peer_that_has_not_proved_itself_extends_no_lease_and_fires_no_watch() {
    let mut bench = Bench::serving();
    let until = bench.machine.lease_until();
    bench.pass(1_000);
    log_in_again(&mut bench);
    assert_eq!(bench.machine.lease_until(), until);
    assert!(matches!(bench.event(2, "/a", 0), Err(Disconnect::Protocol(_))));

    let xid = log_in_again(&mut bench);
    let handshake_at = bench.now;
    bench.pass(500);
    finish_login(&mut bench, xid);
    assert_eq!(bench.machine.lease_until(), Some(handshake_at + ms(6_000)));
}

#[test]
fn session_is_given_up_when_logins_have_failed_for_its_timeout() {
    let mut bench = Bench::serving();
    log_in_again(&mut bench);
    bench.pass(5_999);
    let xid = log_in_again(&mut bench);
    finish_login(&mut bench, xid);
    assert_eq!(bench.machine.state(), Connected);

    // The time starts anew after a login, and after a gap of more than two timeouts. Two failures
    // are too few.
    bench.pass(1_000);
    let pauses = [0, 1, 12_001, 6_000, 12_001, 1, 5_998, 1];
    for (at, pause) in pauses.into_iter().enumerate() {
        let state = if at + 1 == pauses.len() { Expired } else { Disconnected };
        bench.pass(pause);
        log_in_again(&mut bench);
        bench.lose();
        assert_eq!(bench.machine.state(), state, "after {pause} ms more");
    }
    assert_eq!(bench.machine.session_id(), 0);
    assert!(bench.machine.was_locked_out());

    bench.machine.renew(&mut Vec::new());
    bench.serve();
    bench.lose();
    bench.connect();
    bench.refuse_session().unwrap_err();
    assert!(!bench.machine.was_locked_out(), "this expiry is a server's report");
}

#[test]
fn only_logins_that_renew_a_session_in_use_count_against_it() {
    let fails_for_long = |mut bench: Bench, has_sasl: bool, granted: Option<bool>| {
        for _ in 0..3 {
            bench.lose();
            if has_sasl {
                bench.machine.authenticate_by(Box::new(TwoSteps::default()));
            }
            bench.machine.merge_reads(true);
            bench.connect();
            if let Some(read_only) = granted {
                bench.grant(7, 6_000, read_only).unwrap();
            }
            bench.pass(12_000);
        }
        bench.lose();
        bench.machine.state()
    };
    let serving = || {
        let mut bench = Bench::read_only();
        bench.serve();
        bench
    };
    assert_eq!(fails_for_long(serving(), true, Some(false)), Expired);
    assert_eq!(fails_for_long(serving(), true, None), Disconnected, "no handshake");
    assert_eq!(fails_for_long(serving(), true, Some(true)), Disconnected, "no quorum");
    assert_eq!(fails_for_long(serving(), false, Some(false)), Expired, "without SASL too");
    assert_eq!(fails_for_long(Bench::new(), true, Some(false)), Connecting, "never used");
    let mut attached = Bench::new();
    attached.machine.attach(Handover::new(7, [9; 16]));
    assert_eq!(fails_for_long(attached, true, Some(false)), Expired);
}

#[test]
fn peer_cannot_choose_the_time_for_its_proof() {
    let mut bench = with_sasl();
    bench.grant(7, i32::MAX, false).unwrap();
    assert_eq!(bench.machine.deadline(), Some(bench.now + ms(10_000) * 2 / 3));
}

#[test]
fn login_that_hangs_leaves_the_other_servers_time_to_save_the_lease() {
    for (pause, time) in [(1_000, 2_000), (6_000, 4_000)] {
        let mut bench = Bench::serving();
        bench.pass(pause);
        log_in_again(&mut bench);
        assert_eq!(bench.machine.deadline(), Some(bench.now + ms(time)));
    }
}

#[test]
fn read_only_server_does_not_make_up_for_failed_logins() {
    let mut bench = Bench::read_only();
    bench.serve();
    let mut states = Vec::new();
    for _ in 0..8 {
        bench.pass(3_000);
        log_in_again(&mut bench);
        bench.lose();
        states.push(bench.machine.state());
        bench.machine.renew(&mut Vec::new());
        bench.connect();
        bench.grant(9, 6_000, true).unwrap();
    }
    // The next session has never been able to create a node.
    assert_eq!(states[..3], [Disconnected, Disconnected, Expired]);
    assert_eq!(states[3..], [Disconnected; 5]);
}
