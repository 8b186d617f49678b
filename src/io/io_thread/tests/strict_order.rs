//! The C library's calls fail together.

use std::net::TcpStream;

use super::*;

/// Short, so that each test ends before the heartbeat gives up on the server.
const STALL: Duration = Duration::from_millis(500);
const SENT: Failure = Failure::ConnectionLoss { sent: true };

fn connected() -> (Fixture, TcpStream) {
    let (mut fixture, server) = socket::connected();
    fixture.io.strict_order = StrictOrder::of(CallOrder::Strict { stall_timeout: STALL });
    (fixture, server)
}

fn send(fixture: &mut Fixture) -> Slot {
    let slot = fixture.submit(5);
    fixture.iterate();
    fixture.wrote();
    slot
}

fn cut(fixture: &mut Fixture) {
    fixture.io.close_connection(DisconnectCause::Closed, "a test", fixture.now);
}

#[test]
fn lost_connection_fails_every_open_call_and_no_later_one() {
    let (mut fixture, _server) = connected();
    let login = fixture.auth(true);
    let sent = send(&mut fixture);
    let in_buffer = fixture.submit(MAX_OUTPUT_BYTES);
    let in_backlog = fixture.submit(5);
    fixture.iterate();
    let in_queue = fixture.submit(5);
    let of_recipe = fixture.always_waiting();
    cut(&mut fixture);
    let later = fixture.submit(5);
    fixture.iterate();
    assert_eq!([&login, &sent].map(failure), [Some(SENT); 2]);
    assert_eq!([&in_buffer, &in_backlog, &in_queue].map(failure), [Some(UNSENT); 3]);
    assert!(!of_recipe.is_done() && !later.is_done());
}

#[test]
fn failed_round_of_attempts_leaves_no_call_in_the_queue() {
    let (mut fixture, _server) = connected();
    cut(&mut fixture);
    let in_backlog = send(&mut fixture);
    let in_queue = fixture.submit(5);
    fixture.io.when_disconnected = WhenDisconnected::TryNow;
    fixture.io.on_all_hosts_failed(fixture.now);
    fixture.io.apply_effects(fixture.now);
    assert_eq!([&in_backlog, &in_queue].map(failure), [Some(UNSENT); 2]);
}

#[test]
fn planned_move_fails_the_waiting_calls_only_if_it_loses_a_request() {
    for is_answered in [true, false] {
        let (mut fixture, _server) = connected();
        let _sent = send(&mut fixture);
        fixture.io.leave("a test", fixture.now);
        let waiting = send(&mut fixture);
        if is_answered {
            fixture.reply(1, 0, &[]);
        }
        fixture.io.leave_if_drained(fixture.now + TIMEOUT);
        assert!(fixture.io.connection.is_none());
        assert_eq!(failure(&waiting), (!is_answered).then_some(UNSENT));
    }
}

#[test]
fn stall_timeout_starts_anew_with_each_reply() {
    let (mut fixture, _server) = connected();
    fixture.pass(2 * STALL);
    let _earlier = (fixture.add_auth(), send(&mut fixture), send(&mut fixture));
    let last = send(&mut fixture);
    for xid in [XID_AUTH, 1, 2] {
        fixture.pass(STALL - ms(1));
        fixture.reply(xid, 0, &[]);
        fixture.iterate();
    }
    let unsent = fixture.submit(5);
    fixture.pass(STALL - ms(1));
    assert!(!last.is_done());
    fixture.pass(ms(1));
    assert_eq!(failure(&last), Some(Failure::Timeout { sent: true }));
    assert_eq!(failure(&unsent), Some(UNSENT));
}

#[test]
fn wait_for_a_connection_ends_at_the_stall_timeout() {
    let (mut fixture, _server) = connected();
    cut(&mut fixture);
    let waiting = send(&mut fixture);
    fixture.pass(STALL - ms(1));
    assert!(!waiting.is_done());
    fixture.pass(ms(1));
    assert_eq!(failure(&waiting), Some(UNSENT));
}

#[test]
fn part_of_a_large_reply_is_progress_and_part_of_a_ping_is_not() {
    for (len, is_stalled) in [(16_u32, true), (100_000, false)] {
        let (mut fixture, _server) = connected();
        let sent = send(&mut fixture);
        let frames = &mut fixture.io.connection.as_mut().expect("connected").frames;
        frames.space()[..4].copy_from_slice(&len.to_be_bytes());
        frames.filled(4);
        fixture.pass(STALL);
        assert_eq!(sent.is_done(), is_stalled, "{len}");
    }
}
