//! SASL, credentials and the first ping.

use super::*;
use crate::error::{ConnectError, ConnectFailure};
use crate::session::sasl::{Mechanism, SaslStep};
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

    fn answer(&mut self, reply: Result<Option<&[u8]>, Code>) -> Result<SaslStep, ConnectError> {
        self.replies += 1;
        match reply {
            Ok(Some(b"go on")) if self.replies == 1 => Ok(SaslStep::Send("two".into())),
            Ok(Some(b"done")) if self.replies == 2 => Ok(SaslStep::Done),
            other => Err(ConnectError::new(ConnectFailure::Credentials, format!("{other:?}"))),
        }
    }
}

fn token(text: &[u8]) -> Vec<u8> {
    let mut body = Vec::new();
    Writer::new(&mut body).buffer(Some(text));
    body
}

fn with_sasl() -> Fixture {
    let mut fixture = Fixture::with(Options { may_need_sasl: true, ..options() });
    fixture.machine.authenticate_by(Box::new(TwoSteps::default()));
    fixture.connect();
    fixture
}

const SASL: i32 = OpCode::Sasl as i32;
const AUTH: i32 = OpCode::Auth as i32;
const PING: i32 = OpCode::Ping as i32;

#[test]
fn nothing_but_the_exchange_is_sent_until_it_is_through() {
    let mut fixture = with_sasl();
    fixture.machine.add_auth("digest".into(), b"a:b".into(), None);
    assert_eq!(fixture.wrote_ops(), [HANDSHAKE]);
    fixture.grant(7, 6_000, false).unwrap();
    let first = fixture.wrote();
    assert_eq!((first.len(), first[0].op, &first[0].body), (1, SASL, &token(b"one")));

    // Long after a ping would be due, and whatever else the caller adds.
    fixture.pass(3_000);
    fixture.machine.add_auth("digest".into(), b"c:d".into(), None);
    assert_eq!(fixture.machine.tick(fixture.now), Ok(()));
    assert_eq!(fixture.wrote(), []);

    fixture.reply(first[0].xid, 0, 0, &token(b"go on")).unwrap();
    let second = fixture.wrote();
    assert_eq!((second.len(), &second[0].body), (1, &token(b"two")));
    assert_eq!(fixture.observed(), []);
    fixture.reply(second[0].xid, 0, 0, &token(b"done")).unwrap();
    assert_eq!(fixture.wrote_ops(), [AUTH, AUTH, PING], "the credentials follow");
    for _ in 0..2 {
        assert_eq!(fixture.observed(), []);
        fixture.reply(XID_AUTH, 0, 0, &[]).unwrap();
    }
    assert_eq!(fixture.observed(), [], "the server may require another login");
    fixture.reply(XID_PING, 0, 0, &[]).unwrap();
    assert_eq!(
        fixture.observed(),
        [Observed::Published(Connected), Observed::Announced(Connected)]
    );
}

#[test]
fn exchange_has_until_two_thirds_of_the_session_timeout() {
    let mut fixture = with_sasl();
    fixture.pass(1_000);
    fixture.grant(7, 6_000, false).unwrap();
    fixture.pass(2_999);
    assert_eq!(fixture.machine.tick(fixture.now), Ok(()));
    assert_eq!(fixture.machine.deadline(), Some(fixture.now + ms(1)));
    fixture.pass(1);
    assert_eq!(fixture.machine.tick(fixture.now), Err("no reply to the SASL exchange in time"));
}

#[test]
fn refusal_ends_the_connection_and_not_the_client() {
    let mut fixture = with_sasl();
    fixture.grant(7, 6_000, false).unwrap();
    let xid = fixture.wrote().last().unwrap().xid;
    match fixture.reply(xid, 0, Code::AuthFailed.raw(), &[]) {
        Err(Disconnect::Unusable(reason)) => {
            assert_eq!(reason.failure, ConnectFailure::Credentials)
        }
        other => panic!("{other:?}"),
    }
    fixture.lose();
    assert_eq!(fixture.machine.state(), Connecting);
}

#[test]
fn each_connection_has_an_exchange_of_its_own() {
    let mut fixture = with_sasl();
    fixture.grant(7, 6_000, false).unwrap();
    fixture.lose();
    fixture.machine.authenticate_by(Box::new(TwoSteps::default()));
    fixture.connect();
    fixture.grant(7, 6_000, false).unwrap();
    assert_eq!(fixture.wrote().last().unwrap().body, token(b"one"));
}

#[test]
fn first_ping_finds_out_whether_the_server_requires_sasl() {
    let mut fixture = Fixture::with(Options { may_need_sasl: true, ..options() });
    fixture.connect();
    assert_eq!(fixture.wrote_ops(), [HANDSHAKE, PING], "together: it costs no round trip");
    fixture.grant(7, 6_000, false).unwrap();
    assert_eq!(fixture.observed(), []);
    let code = Code::SessionClosedRequireSaslAuth.raw();
    fixture.reply(XID_PING, 0, 0, &[]).unwrap();
    assert_eq!(
        fixture.observed(),
        [Observed::Published(Connected), Observed::Announced(Connected)]
    );

    fixture.lose();
    fixture.connect();
    assert_eq!(fixture.wrote_ops(), [HANDSHAKE], "it is known by now");

    // The server requires it now.
    fixture.grant(7, 6_000, false).unwrap();
    fixture.get(1);
    let xid = fixture.wrote().last().unwrap().xid;
    assert!(matches!(fixture.reply(xid, 0, code, &[]), Err(Disconnect::Unusable(_))));
    fixture.lose();
    fixture.connect();
    assert_eq!(fixture.wrote_ops(), [HANDSHAKE, PING]);
}

#[test]
fn first_ping_follows_the_credentials_which_some_servers_accept_in_place_of_sasl() {
    let mut fixture = Fixture::with(Options { may_need_sasl: true, ..options() });
    fixture.machine.add_auth("digest".into(), b"a:b".into(), None);
    fixture.connect();
    assert_eq!(fixture.wrote_ops(), [HANDSHAKE]);
    fixture.grant(7, 6_000, false).unwrap();
    assert_eq!(fixture.wrote_ops(), [AUTH, PING]);
    fixture.reply(XID_AUTH, 0, 0, &[]).unwrap();
    assert_eq!(fixture.observed(), []);
    fixture.reply(XID_PING, 0, 0, &[]).unwrap();
    assert_eq!(
        fixture.observed(),
        [Observed::Published(Connected), Observed::Announced(Connected)]
    );
}

#[test]
fn sasl_exchange_does_not_prolong_the_session() {
    let mut fixture = with_sasl();
    let greeted = fixture.now;
    fixture.grant(7, 6_000, false).unwrap();
    let first = fixture.wrote();
    fixture.pass(3_000);
    fixture.reply(first.last().unwrap().xid, 0, 0, &token(b"go on")).unwrap();
    let second = fixture.wrote();
    fixture.reply(second[0].xid, 0, 0, &token(b"done")).unwrap();
    fixture.reply(XID_PING, 0, 0, &[]).unwrap();
    assert_eq!(fixture.machine.state(), Connected);
    assert_eq!(fixture.machine.lease_until(), Some(greeted + T));
    assert_eq!(fixture.machine.deadline(), Some(greeted + T / 8), "a ping is overdue");
}

#[test]
fn server_that_answers_pings_and_not_the_credentials_is_left() {
    let mut fixture = Fixture::new();
    fixture.machine.add_auth("digest".into(), b"a:b".into(), None);
    fixture.connect();
    fixture.pass(1_000);
    fixture.grant(7, 6_000, false).unwrap();
    assert_eq!(fixture.wrote_ops(), [HANDSHAKE, AUTH]);
    fixture.pass(2_000);
    assert_eq!(fixture.machine.tick(fixture.now), Ok(()));
    assert_eq!(fixture.wrote_ops(), [PING]);
    fixture.pass(1_999);
    assert_eq!(fixture.machine.tick(fixture.now), Ok(()));
    assert_eq!(fixture.wrote_ops(), [PING]);
    fixture.reply(XID_PING, 0, 0, &[]).unwrap();
    assert_eq!(fixture.machine.deadline(), Some(fixture.now + ms(1)));
    fixture.pass(1);
    assert!(fixture.machine.tick(fixture.now).is_err());
}

#[test]
fn server_that_was_slow_at_the_handshake_has_time_for_the_exchange() {
    let mut fixture = with_sasl();
    fixture.pass(3_900);
    fixture.grant(7, 6_000, false).unwrap();
    fixture.pass(1_999);
    assert_eq!(fixture.machine.tick(fixture.now), Ok(()));
    fixture.pass(1);
    assert!(fixture.machine.tick(fixture.now).is_err());
}

#[test]
fn only_digest_credentials_count_as_a_password() {
    let mut fixture = Fixture::new();
    fixture.machine.add_auth("ip".into(), b"".into(), None);
    assert!(!fixture.machine.sends_password());
    fixture.machine.add_auth("digest".into(), b"a:b".into(), None);
    assert!(fixture.machine.sends_password());
}

#[test]
fn handshake_tokens_and_credentials_count_as_secrets_until_they_are_written() {
    let has_secret =
        |fixture: &Fixture| format!("{:?}", fixture.machine.link).contains("has_secret: true");
    let write_secret = |fixture: &mut Fixture, op| {
        assert!(has_secret(fixture), "{op}");
        assert_eq!(fixture.wrote_ops(), [op]);
        assert!(!has_secret(fixture), "{op}");
    };
    let mut fixture = with_sasl();
    write_secret(&mut fixture, HANDSHAKE);
    fixture.grant(7, 6_000, false).unwrap();
    write_secret(&mut fixture, SASL);
    let mut fixture = Fixture::serving();
    fixture.machine.add_auth("digest".into(), b"a:b".into(), None);
    write_secret(&mut fixture, AUTH);
}

#[test]
fn multi_read_probe_finds_out_too_whether_the_server_requires_sasl() {
    let mut fixture = Fixture::new();
    fixture.machine.merge_reads(true);
    fixture.serve();
    let code = Code::SessionClosedRequireSaslAuth.raw();
    assert_eq!(fixture.reply(1, 0, code, &[]), Err(Disconnect::AwaitsLogin));
    assert_eq!(fixture.observed(), []);
}

#[test]
fn client_without_credentials_sends_nothing_while_a_server_waits_for_them() {
    let mut fixture = Fixture::with(Options { may_need_sasl: true, ..options() });
    fixture.serve();
    let code = Code::SessionClosedRequireSaslAuth.raw();
    assert_eq!(fixture.reply(XID_PING, 0, code, &[]), Err(Disconnect::AwaitsLogin));
    fixture.lose();
    fixture.connect();
    fixture.grant(7, 6_000, false).unwrap();
    assert_eq!((fixture.wrote_ops(), fixture.machine.state()), (vec![HANDSHAKE], Connected));
    assert_eq!(fixture.machine.deadline(), Some(fixture.now + T / 2));
    fixture.machine.add_auth("digest".into(), b"a:b".into(), None);
    fixture.reply(XID_AUTH, 0, 0, &[]).unwrap();
    assert_eq!(fixture.machine.deadline(), Some(fixture.now + T / 8));

    // These credentials are not what the next server requires.
    fixture.lose();
    fixture.machine.merge_reads(true);
    fixture.serve();
    fixture.reply(XID_AUTH, 0, 0, &[]).unwrap();
    match fixture.reply(1, 0, code, &[]) {
        Err(Disconnect::Unusable(why)) => assert_eq!(why.failure, ConnectFailure::SaslRequired),
        other => panic!("{other:?}"),
    }
}

/// A client with session 7, whose next connection has got as far as the first SASL token. Returns
/// its xid.
fn log_in_again(fixture: &mut Fixture) -> i32 {
    fixture.lose();
    fixture.machine.authenticate_by(Box::new(TwoSteps::default()));
    fixture.connect();
    fixture.grant(7, 6_000, false).unwrap();
    fixture.wrote().last().unwrap().xid
}

fn finish_login(fixture: &mut Fixture, xid: i32) {
    fixture.reply(xid, 0, 0, &token(b"go on")).unwrap();
    fixture.reply(xid + 1, 0, 0, &token(b"done")).unwrap();
}

#[test]
fn peer_that_has_not_proved_itself_extends_no_lease_and_fires_no_watch() {
    let mut fixture = Fixture::serving();
    let until = fixture.machine.lease_until();
    fixture.pass(1_000);
    log_in_again(&mut fixture);
    assert_eq!(fixture.machine.lease_until(), until);
    assert!(matches!(fixture.event(2, "/a", 0), Err(Disconnect::Protocol(_))));

    let xid = log_in_again(&mut fixture);
    let handshake_at = fixture.now;
    fixture.pass(500);
    finish_login(&mut fixture, xid);
    assert_eq!(fixture.machine.lease_until(), Some(handshake_at + ms(6_000)));
}

#[test]
fn session_is_given_up_when_logins_have_failed_for_its_timeout() {
    let mut fixture = Fixture::serving();
    log_in_again(&mut fixture);
    fixture.pass(5_999);
    let xid = log_in_again(&mut fixture);
    finish_login(&mut fixture, xid);
    assert_eq!(fixture.machine.state(), Connected);

    // The time starts anew after a login, and after a gap of more than two timeouts. Two failures
    // are too few.
    fixture.pass(1_000);
    let pauses = [0, 1, 12_001, 6_000, 12_001, 1, 5_998, 1];
    for (at, pause) in pauses.into_iter().enumerate() {
        let state = if at + 1 == pauses.len() { Expired } else { Disconnected };
        fixture.pass(pause);
        log_in_again(&mut fixture);
        fixture.lose();
        assert_eq!(fixture.machine.state(), state, "after {pause} ms more");
    }
    assert_eq!(fixture.machine.session_id(), 0);
    assert!(fixture.machine.was_locked_out());

    fixture.machine.renew(&mut Vec::new());
    fixture.serve();
    fixture.lose();
    fixture.connect();
    fixture.refuse_session().unwrap_err();
    assert!(!fixture.machine.was_locked_out(), "this expiry is a server's report");
}

#[test]
fn only_logins_that_renew_a_session_in_use_count_against_it() {
    let fails_for_long = |mut fixture: Fixture, has_sasl: bool, granted: Option<bool>| {
        for _ in 0..3 {
            fixture.lose();
            if has_sasl {
                fixture.machine.authenticate_by(Box::new(TwoSteps::default()));
            }
            fixture.machine.merge_reads(true);
            fixture.connect();
            if let Some(read_only) = granted {
                fixture.grant(7, 6_000, read_only).unwrap();
            }
            fixture.pass(12_000);
        }
        fixture.lose();
        fixture.machine.state()
    };
    let serving = || {
        let mut fixture = Fixture::read_only();
        fixture.serve();
        fixture
    };
    assert_eq!(fails_for_long(serving(), true, Some(false)), Expired);
    assert_eq!(fails_for_long(serving(), true, None), Disconnected, "no handshake");
    assert_eq!(fails_for_long(serving(), true, Some(true)), Disconnected, "no quorum");
    assert_eq!(fails_for_long(serving(), false, Some(false)), Expired, "without SASL too");
    assert_eq!(fails_for_long(Fixture::new(), true, Some(false)), Connecting, "never used");
    let mut attached = Fixture::new();
    attached.machine.attach(Handover::new(7, [9; 16]));
    assert_eq!(fails_for_long(attached, true, Some(false)), Expired);
}

#[test]
fn peer_cannot_choose_the_time_for_its_proof() {
    let mut fixture = with_sasl();
    fixture.grant(7, i32::MAX, false).unwrap();
    assert_eq!(fixture.machine.deadline(), Some(fixture.now + ms(10_000) * 2 / 3));
}

#[test]
fn login_that_hangs_leaves_the_other_servers_time_to_save_the_lease() {
    for (pause, time) in [(1_000, 2_000), (6_000, 4_000)] {
        let mut fixture = Fixture::serving();
        fixture.pass(pause);
        log_in_again(&mut fixture);
        assert_eq!(fixture.machine.deadline(), Some(fixture.now + ms(time)));
    }
}

#[test]
fn read_only_server_does_not_make_up_for_failed_logins() {
    let mut fixture = Fixture::read_only();
    fixture.serve();
    let mut states = Vec::new();
    for _ in 0..8 {
        fixture.pass(3_000);
        log_in_again(&mut fixture);
        fixture.lose();
        states.push(fixture.machine.state());
        fixture.machine.renew(&mut Vec::new());
        fixture.connect();
        fixture.grant(9, 6_000, true).unwrap();
    }
    // The next session has never been able to create a node.
    assert_eq!(states[..3], [Disconnected, Disconnected, Expired]);
    assert_eq!(states[3..], [Disconnected; 5]);
}
