//! What the IO thread and the callers learn of each other without a request.

use super::*;
use crate::io::command::{Question, QuestionError};

#[test]
fn thread_sleeps_unless_a_command_is_queued() {
    let fixture = Fixture::new();
    assert!(fixture.shared.may_sleep(&fixture.io.queue));
    let _slot = fixture.submit(5);
    assert!(!fixture.shared.may_sleep(&fixture.io.queue));
}

#[test]
fn number_of_the_connection_is_published_with_its_state() {
    let mut fixture = Fixture::new();
    fixture.io.connection_number = 3;
    fixture.connect(7, false);
    assert_eq!(fixture.shared.published.connection(), 3);
}

#[test]
fn lease_that_a_caller_found_lost_is_replaced() {
    let mut fixture = Fixture::connected();
    let lease = fixture.shared.published.lease();
    assert_eq!(lease.wait(Instant::now()), None);
    lease.lose(Loss::Silence);
    fixture.iterate();
    assert_eq!(Arc::strong_count(&lease), 1, "the IO thread has ended it");
    assert_eq!(fixture.shared.published.lease().loss(), None);
}

#[test]
fn bytes_of_a_large_request_stop_counting_before_its_reply() {
    let mut fixture = Fixture::with(|setup| setup.max_unsent_bytes = MIN_REPORTED_BYTES);
    fixture.connect(7, false);
    let _large = fixture.submit(2 * MIN_REPORTED_BYTES);
    assert!(!fixture.shared.in_flight_limit.try_acquire(1, 5));
    fixture.iterate();
    assert!(fixture.shared.in_flight_limit.try_acquire(1, 5));
}

#[test]
fn question_is_either_withdrawn_or_answered_even_after_its_deadline() {
    let fixture = Fixture::new();
    let (sender, questions) = unbounded::<Question<i32>>();
    let ask = || {
        fixture.shared.query(Some(Instant::now() + ms(10)), |question| {
            sender.send(question).unwrap();
            Command::Abandoned
        })
    };
    assert_eq!(ask(), Err(QuestionError::Withdrawn));
    assert!(!questions.recv().unwrap().answer(|| panic!("it was withdrawn")));

    std::thread::scope(|scope| {
        let late = || {
            std::thread::sleep(ms(50));
            7
        };
        let is_answered = scope.spawn(move || questions.recv().unwrap().answer(late));
        // On a busy machine, the deadline may come before the question is taken.
        let answer = ask();
        let is_answered = is_answered.join().unwrap();
        assert_eq!(answer, if is_answered { Ok(7) } else { Err(QuestionError::Withdrawn) });
    });
}

#[test]
fn background_work_is_waited_for_until_the_deadline() {
    let fixture = Fixture::new();
    let deadline = Instant::now() + ms(20);
    let _work = fixture.shared.clean_ups.begin();
    fixture.shared.clean_ups.wait(deadline);
    assert!(Instant::now() >= deadline);
}

#[test]
fn event_thread_is_waited_for_only_on_request() {
    let requests = unbounded().0;
    let events = unbounded().0;
    let ended = unbounded().1;
    let limit = InFlightLimit::new(1, MIN_REPORTED_BYTES);
    let shared = Shared::new(
        requests,
        events,
        std::sync::Weak::new(),
        limit,
        Security::default(),
        ended,
        never(),
    );
    assert!(shared.wait_ended(Instant::now(), false));
    assert!(!shared.wait_ended(Instant::now(), true));
}

#[test]
#[cfg(target_pointer_width = "64")]
fn error_names_the_thread_that_cannot_start() {
    let Fixture { io, shared, .. } = Fixture::new();
    drop(io);
    let mut shared = Arc::into_inner(shared).unwrap();
    // No system has room for this stack.
    shared.stack_size = Some(1 << 60);
    let error =
        crate::io::threads::detached::spawn("zk-prepare", Arc::new(shared), |_| ()).unwrap_err();
    assert!(error.to_string().starts_with("cannot start the thread zk-prepare: "), "{error}");
}
