//! How a client ends, and what becomes of its calls and its session.

use super::*;

#[test]
fn whatever_waits_when_the_client_ends_is_told_why() {
    for refused in [true, false] {
        let mut bench = Bench::connected();
        let mut waiting = vec![postpone(&bench, ms(500))];
        bench.turn();
        bench.lose();
        waiting.extend([bench.submit(5), bench.add_auth()]);
        bench.turn();
        let end = if refused {
            bench.connect(7, false);
            bench.reply(XID_AUTH, -115, &[]);
            assert!(bench.io.ended);
            // The call that added them is told that they were refused.
            assert_eq!(failure(&waiting.pop().unwrap()), Some(Failure::AuthFailed { sent: true }));
            Failure::AuthFailed { sent: false }
        } else {
            Failure::Closed { sent: false }
        };
        // These come too late to be looked at.
        waiting.extend([bench.submit(5), postpone(&bench, ms(500)), bench.add_auth()]);
        bench.io.shut_down(SessionState::Closed);
        for (number, slot) in waiting.iter().enumerate() {
            assert_eq!(failure(slot), Some(end), "{number}");
        }
        assert_eq!(bench.shared.in_flight_limit.inside(), 0);
    }
}

#[test]
fn client_that_never_got_the_session_it_was_to_continue_leaves_it_alone() {
    let mut bench = Bench::with(|setup| setup.attach = Some(Handover::new(7, [9; 16])));
    bench.shared.command(Command::Close { deadline: bench.now + T }).unwrap();
    bench.turn();
    assert!(bench.io.ended, "before a server accepts the session, and is asked to end it");
}

#[test]
fn nothing_behind_a_detach_reaches_the_session() {
    let mut bench = Bench::connected();
    bench.wrote();
    let detach = |_| {
        let shared = bench.shared.clone();
        let command = |answer| Command::Detach { pin: None, answer };
        std::thread::spawn(move || shared.query(None, command).ok())
    };
    let detaches: Vec<_> = (0..2).map(detach).collect();
    while bench.io.queue.len() < 2 {
        std::thread::yield_now();
    }
    // Other threads do not know yet that the client has ended.
    let late = bench.submit(5);
    bench.shared.command(Command::Close { deadline: bench.now + T }).unwrap();
    bench.turn();
    assert!(bench.io.ended && bench.wrote().is_empty(), "somebody else has the session now");
    bench.io.shut_down(SessionState::Closed);
    assert_eq!(failure(&late), Some(Failure::Closed { sent: false }));
    let given = detaches.into_iter().filter_map(|detach| detach.join().unwrap());
    assert_eq!(given.map(|session| session.id).collect::<Vec<_>>(), [7], "only one has it");
}

#[test]
fn second_close_changes_nothing() {
    let mut bench = Bench::connected();
    bench.wrote();
    for _ in 0..2 {
        bench.shared.command(Command::Close { deadline: bench.now + T }).unwrap();
        bench.pass(ms(10));
    }
    assert_eq!(bench.wrote(), [OpCode::CloseSession.raw()]);
    // Calls made from now on fail at once, though the server has not replied.
    let late = bench.submit(5);
    bench.turn();
    assert_eq!(failure(&late), Some(Failure::Closed { sent: false }));
    assert!(bench.io.closing.as_ref().unwrap().asked);
    bench.pass(T - ms(21));
    assert!(!bench.io.ended);
    bench.pass(ms(1));
    assert!(bench.io.ended, "the first deadline");
}

#[test]
fn client_ends_with_the_confirmation_though_the_server_does_not_hang_up() {
    let mut bench = Bench::connected();
    bench.shared.command(Command::Close { deadline: bench.now + T }).unwrap();
    bench.turn();
    bench.wrote();
    assert!(!bench.io.ended);
    bench.reply(1, 0, &[]);
    assert!(bench.io.ended && bench.shared.is_session_ended());
}

#[test]
fn close_comes_after_the_requests_that_wait_for_a_full_socket() {
    let mut bench = Bench::connected();
    bench.wrote();
    let _slots = [bench.submit(MAX_OUT), bench.submit(5)];
    bench.shared.command(Command::Close { deadline: bench.now + T }).unwrap();
    bench.turn();
    assert_eq!(bench.wrote(), [OpCode::GetData.raw()]);
    bench.io.send_backlog(bench.now);
    bench.turn();
    assert_eq!(bench.wrote(), [OpCode::GetData.raw(), OpCode::CloseSession.raw()]);
}

#[test]
fn unusable_hosts_end_a_client_that_is_refused_or_waited_for() {
    for (refused, is_awaited) in [(false, false), (false, true), (true, false), (true, true)] {
        let (first, result) = unbounded();
        let mut bench = Bench::with(|setup| setup.first = is_awaited.then_some(first));
        bench.io.on_unrecoverable(refused);
        assert_eq!(bench.io.ended, refused || is_awaited);
        assert_eq!(bench.io.machine.state() == SessionState::AuthFailed, refused);
        let why = if refused { FirstFailure::AuthFailed } else { FirstFailure::Unrecoverable };
        assert_eq!(result.try_recv().ok(), is_awaited.then(|| Err(why(Vec::new()))));
    }
}

#[test]
fn connect_to_an_expired_session_ends_the_client() {
    let (first, result) = unbounded();
    let session = Handover::new(7, [9; 16]);
    let mut bench = Bench::with(|setup| (setup.first, setup.attach) = (Some(first), Some(session)));
    bench.connect(0, false);
    assert_eq!(result.try_recv(), Ok(Err(FirstFailure::SessionExpired)));
    assert!(bench.io.ended);
}

#[test]
fn callback_of_a_request_that_comes_after_the_end_is_not_called() {
    let bench = Bench::new();
    let token = Completion::callback(|_| (), None, bench.shared.events.clone());
    let submit = bench.submit_of(token, 5, None);
    drop(bench.io);
    assert!(bench.shared.command(Command::Submit(submit)).is_err());
    assert!(bench.events.is_empty(), "its caller has the error already");
}
