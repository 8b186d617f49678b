//! How a client ends, and what becomes of its calls and its session.

use super::*;
use crate::io::command::Detach;

#[test]
fn whatever_waits_when_the_client_ends_is_told_why() {
    for refused in [true, false] {
        let mut fixture = Fixture::connected();
        let mut waiting = vec![postpone(&fixture, ms(500))];
        fixture.iterate();
        fixture.lose();
        waiting.extend([fixture.submit(5), fixture.add_auth()]);
        fixture.iterate();
        let end = if refused {
            fixture.connect(7, false);
            fixture.reply(XID_AUTH, -115, &[]);
            assert!(fixture.io.has_ended);
            // The call that added them is told that they were refused.
            assert_eq!(failure(&waiting.pop().unwrap()), Some(Failure::AuthFailed { sent: true }));
            Failure::AuthFailed { sent: false }
        } else {
            Failure::Closed { sent: false }
        };
        // These requests are queued after the IO thread has stopped taking commands.
        waiting.extend([fixture.submit(5), postpone(&fixture, ms(500)), fixture.add_auth()]);
        fixture.io.shut_down(SessionState::Closed);
        for (number, slot) in waiting.iter().enumerate() {
            assert_eq!(failure(slot), Some(end), "{number}");
        }
        assert_eq!(fixture.shared.in_flight_limit.in_flight(), 0);
    }
}

#[test]
fn client_that_never_got_the_session_it_was_to_continue_leaves_it_alone() {
    let mut fixture =
        Fixture::with(|setup| setup.session_to_attach = Some(Handover::new(7, [9; 16])));
    fixture.shared.command(fixture.close()).unwrap();
    fixture.iterate();
    assert!(fixture.io.has_ended, "before a server accepts the session, and is asked to end it");
}

#[test]
fn nothing_behind_a_detach_reaches_the_session() {
    let mut fixture = Fixture::connected();
    fixture.wrote();
    let detach = |_| {
        let shared = fixture.shared.clone();
        let command =
            |answer| Command::Detach(Detach { pin: None, writes_until: Instant::now(), answer });
        std::thread::spawn(move || shared.query(None, command).ok())
    };
    let waiting_detaches: Vec<_> = (0..2).map(detach).collect();
    while fixture.io.queue.len() < 2 {
        std::thread::yield_now();
    }
    // Other threads do not know yet that the client has ended.
    let late = fixture.submit(5);
    fixture.shared.command(fixture.close()).unwrap();
    fixture.iterate();
    assert!(
        fixture.io.has_ended && fixture.wrote().is_empty(),
        "somebody else has the session now"
    );
    fixture.io.shut_down(SessionState::Closed);
    assert_eq!(failure(&late), Some(Failure::Closed { sent: false }));
    let given = waiting_detaches.into_iter().filter_map(|detach| detach.join().unwrap());
    assert_eq!(
        given.map(|session| session.unwrap().id).collect::<Vec<_>>(),
        [7],
        "only one has it"
    );
}

#[test]
fn second_close_changes_nothing() {
    let mut fixture = Fixture::connected();
    fixture.wrote();
    for _ in 0..2 {
        fixture.shared.command(fixture.close()).unwrap();
        fixture.pass(ms(10));
    }
    assert_eq!(fixture.wrote(), [OpCode::CloseSession.raw()]);
    // Calls made from now on fail at once, though the server has not replied.
    let late = fixture.submit(5);
    fixture.iterate();
    assert_eq!(failure(&late), Some(Failure::Closed { sent: false }));
    assert!(fixture.io.closing.as_ref().unwrap().is_close_requested);
    fixture.pass(TIMEOUT - ms(21));
    assert!(!fixture.io.has_ended);
    fixture.pass(ms(1));
    assert!(fixture.io.has_ended, "the first deadline");
}

#[test]
fn client_ends_with_the_confirmation_though_the_server_does_not_hang_up() {
    let mut fixture = Fixture::connected();
    fixture.shared.command(fixture.close()).unwrap();
    fixture.iterate();
    fixture.wrote();
    assert!(!fixture.io.has_ended);
    fixture.reply(1, 0, &[]);
    assert!(fixture.io.has_ended && fixture.shared.published.is_session_ended());
}

#[test]
fn close_comes_after_the_requests_that_wait_for_a_full_socket() {
    let mut fixture = Fixture::connected();
    fixture.wrote();
    let _slots = [fixture.submit(MAX_OUTPUT_BYTES), fixture.submit(5)];
    fixture.shared.command(fixture.close()).unwrap();
    fixture.iterate();
    assert_eq!(fixture.wrote(), [OpCode::GetData.raw()]);
    fixture.io.send_backlog(fixture.now);
    fixture.iterate();
    assert_eq!(fixture.wrote(), [OpCode::GetData.raw(), OpCode::CloseSession.raw()]);
}

#[test]
fn unusable_hosts_end_a_client_that_is_refused_or_waited_for() {
    for (refused, is_awaited) in [(false, false), (false, true), (true, false), (true, true)] {
        let (first, result) = unbounded();
        let first = if is_awaited { Some(first) } else { None };
        let mut fixture = Fixture::with(|setup| setup.first_result = first);
        fixture.io.on_unrecoverable(refused);
        assert_eq!(fixture.io.has_ended, refused || is_awaited);
        assert_eq!(fixture.io.machine.state() == SessionState::AuthFailed, refused);
        let why = if refused {
            FirstConnectionFailure::AuthFailed
        } else {
            FirstConnectionFailure::Unrecoverable
        };
        let expected = if is_awaited { Some(Err(why(Vec::new()))) } else { None };
        assert_eq!(result.try_recv().ok(), expected);
    }
}

#[test]
fn connect_to_an_expired_session_ends_the_client() {
    let (first, result) = unbounded();
    let session = Handover::new(7, [9; 16]);
    let mut fixture = Fixture::with(|setup| {
        setup.first_result = Some(first);
        setup.session_to_attach = Some(session);
    });
    fixture.connect(0, false);
    assert_eq!(result.try_recv(), Ok(Err(FirstConnectionFailure::SessionExpired)));
    assert!(fixture.io.has_ended);
}

#[test]
fn callback_of_a_request_that_comes_after_the_end_is_not_called() {
    let fixture = Fixture::new();
    let token = Completion::callback(|_| (), None, fixture.shared.events.clone());
    let submit = fixture.submit_of(token, 5, None);
    drop(fixture.io);
    assert!(fixture.shared.command(Command::Submit(submit)).is_err());
    assert!(fixture.events.is_empty(), "its caller has the error already");
}
