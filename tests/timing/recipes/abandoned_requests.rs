//! Calls of recipes that time out while their request is in flight. They throttle the client's other
//! calls of recipes, and must not wake the threads that cannot go on.

use std::thread;

use zookeeper_blocking::recipes::{Barrier, Lock};
use zookeeper_blocking::{Client, Error, Result};

use super::env::{HOUR, PROMPTLY, TestEnv, assert_late, lock, ms, patience};
use super::waiter::Waiter;
use crate::in_virtual_time;
use crate::support::proxy::{Proxy, Way};
use crate::support::wait::eventually;
use crate::support::wire::op;

/// The calls of recipes are throttled while this many abandoned requests are unanswered.
const MAX_ABANDONED: usize = 16;

/// The kernel may count a thread's last sleep only after another thread has taken its turn.
const MAX_LATE_SLEEPS: u64 = 2;

/// A client whose replies can be held for long without a disconnect.
struct SlowClient {
    client: Client,
    proxy: Proxy,
}

impl SlowClient {
    fn new(env: &TestEnv) -> Self {
        let proxy = env.proxy();
        let client = env.through(&proxy).session_timeout(HOUR).connect().expect("serves");
        Self { client, proxy }
    }

    /// Holds the replies, and lets `count` calls of `client` time out together.
    fn abandon_requests(&self, client: &Client, count: usize) {
        self.proxy.hold(Way::ToClient);
        self.proxy.reset_counts();
        let barrier = Barrier::new(&client.with_timeout(PROMPTLY), "/barrier").expect("legal");
        thread::scope(|threads| {
            for _ in 0..count {
                threads.spawn(|| assert_late(barrier.create()));
            }
        });
        // Each call has sent one read, and the client follows it with another.
        eventually("all are sent", patience(), || self.sent(op::EXISTS) == 2 * count);
    }

    /// Starts a call that begins with a `sync`, and succeeds as soon as it has its replies.
    fn start_call(&self) -> Waiter<Result<()>> {
        let barrier = Barrier::new(&self.client, "/open").expect("legal");
        Waiter::start(move || barrier.wait_timeout(HOUR))
    }

    #[track_caller]
    fn start_throttled_call(&self) -> Waiter<Result<()>> {
        let call = self.start_call();
        assert_eq!(self.sent(op::SYNC), 0, "the call is not throttled");
        call
    }

    /// Delivers one reply at a time, until at most `left` requests are in flight.
    fn answer_slowly(&self, left: usize) {
        const REPLY_BYTES: usize = 88;
        self.proxy.trickle(Way::ToClient, REPLY_BYTES, ms(50));
        self.proxy.release(Way::ToClient);
        eventually("the replies arrive", patience(), || self.client.stats().in_flight <= left);
    }

    fn sent(&self, operation: i32) -> usize {
        self.proxy.counts().to_server.ops.get(&operation).copied().unwrap_or(0)
    }
}

#[test]
fn timeouts_do_not_wake_the_threads_that_wait_for_something_else() {
    for count in [MAX_ABANDONED - 1, MAX_ABANDONED, 2 * MAX_ABANDONED] {
        in_virtual_time(|sim| {
            let env = TestEnv::new(sim);
            let slow = SlowClient::new(&env);
            let held = Lock::new(&slow.client, "/held").and_then(|it| it.acquire()).expect("free");
            let _rival = env.lock().acquire().expect("free");
            let taken = lock(&slow.client);
            let holder = Waiter::start(move || held.wait_stop(HOUR));
            let contender = Waiter::start(move || taken.acquire_timeout(HOUR).is_ok());
            let sleeps = || holder.sleeps() + contender.sleeps();
            // The holder checks its watch after 2 s. Then both sleep until they read again, at 20 s.
            thread::sleep(2 * PROMPTLY);

            let before = sleeps();
            slow.abandon_requests(&slow.client, count);
            slow.answer_slowly(0);
            let wake_ups = sleeps() - before;
            assert!(wake_ups <= 2 * MAX_LATE_SLEEPS, "{wake_ups} wake-ups for {count} timeouts");
        });
    }
}

#[test]
fn throttled_caller_is_not_woken_before_it_may_go_on() {
    in_virtual_time(|sim| {
        let slow = SlowClient::new(&TestEnv::new(sim));
        slow.abandon_requests(&slow.client, 4 * MAX_ABANDONED);
        let call = slow.start_throttled_call();

        let before = call.sleeps();
        slow.answer_slowly(2 * MAX_ABANDONED);
        let wake_ups = call.sleeps() - before;
        assert!(wake_ups <= MAX_LATE_SLEEPS, "{wake_ups} wake-ups");
        assert_eq!(slow.sent(op::SYNC), 0);

        slow.answer_slowly(0);
        call.result().expect("the barrier is open");
    });
}

#[test]
fn caller_is_not_throttled_below_the_limit() {
    in_virtual_time(|sim| {
        let slow = SlowClient::new(&TestEnv::new(sim));
        slow.abandon_requests(&slow.client, MAX_ABANDONED - 1);
        let _call = slow.start_call();
        assert_eq!(slow.sent(op::SYNC), 1);
    });
}

/// Throttles three callers, and checks the result that each has after `event`.
///
/// The abandoned requests are repeated in the next session, unless their handle is bound to its
/// session. So this tries both kinds, at the limit and above it.
fn throttled_callers_go_on(event: fn(&TestEnv, &SlowClient), check: fn(Result<()>)) {
    for count in [MAX_ABANDONED, 2 * MAX_ABANDONED] {
        for is_bound in [false, true] {
            in_virtual_time(|sim| {
                let env = TestEnv::new(sim);
                let slow = SlowClient::new(&env);
                let session = slow.client.session().expect("connected");
                slow.abandon_requests(if is_bound { &session } else { &slow.client }, count);
                let calls = [(); 3].map(|()| slow.start_throttled_call());
                event(&env, &slow);
                calls.into_iter().map(Waiter::result).for_each(check);
            });
        }
    }
}

fn succeeds(result: Result<()>) {
    result.expect("the barrier is open");
}

#[test]
fn throttled_callers_go_on_after_the_replies() {
    throttled_callers_go_on(|_, slow| slow.proxy.release(Way::ToClient), succeeds);
}

#[test]
fn throttled_callers_go_on_after_a_reconnect() {
    let reconnect = |_: &TestEnv, slow: &SlowClient| {
        let session = slow.client.session_id();
        slow.proxy.cut();
        slow.proxy.heal();
        eventually("it reconnects", patience(), || slow.proxy.counts().to_client.handshakes > 0);
        assert_eq!(slow.client.session_id(), session);
    };
    throttled_callers_go_on(reconnect, succeeds);
}

#[test]
fn throttled_callers_go_on_after_an_expiry() {
    let expire = |env: &TestEnv, slow: &SlowClient| {
        let session = slow.client.session_id();
        env.zk.expire(session).expect("the session lives");
        slow.proxy.cut();
        slow.proxy.heal();
        let has_new_session = || ![0, session].contains(&slow.client.session_id());
        eventually("a new session", patience(), has_new_session);
    };
    throttled_callers_go_on(expire, succeeds);
}

#[test]
fn throttled_callers_fail_after_a_close() {
    // The close times out, because its reply is held too.
    let close = |_: &TestEnv, slow: &SlowClient| drop(slow.client.close_timeout(PROMPTLY));
    throttled_callers_go_on(close, |result| {
        assert!(matches!(result, Err(Error::Closed { .. })), "{result:?}");
    });
}
