//! What the library holds for the caller's code is given up when that code fails.

use std::ops::ControlFlow;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::mpsc::{Sender, channel};
use std::thread;
use std::time::Instant;

use zookeeper_blocking::recipes::election::{CloseMode, Leadership};
use zookeeper_blocking::recipes::{AtomicValue, Election};
use zookeeper_blocking::{Client, Loss, Monitor, RecipeChange, RecipeError, RecipeEvent, Version};

use super::env::{HOUR, LIMIT, PROMPTLY, TestEnv, await_children, ms, patience, promptly};
use crate::in_virtual_time;

fn election(client: &Client) -> Election {
    Election::new(client, "/leader").expect("legal")
}

/// Unwinds without the panic hook, which would fail the simulation.
fn unwind() -> ! {
    resume_unwind(Box::new("on purpose"))
}

struct Changes(Sender<RecipeChange>);

impl Monitor for Changes {
    fn recipe(&self, event: &RecipeEvent<'_>) {
        let _ = self.0.send(event.change);
    }
}

fn standby_takes_over(fail: fn(&Leadership), expected_reason: &str) {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let (sender, changes) = channel();
        let client = Client::builder(&env.zk.connect_string()).monitor(Changes(sender));
        let client = client.connect().expect("serves");
        let (sender, steps) = channel();
        let first_sender = sender.clone();
        let mut has_failed = false;
        let first = election(&client).latch(move |leadership| match leadership {
            Some(_) if has_failed => {}
            Some(leadership) => {
                has_failed = true;
                thread::sleep(LIMIT);
                fail(leadership);
            }
            None => {
                thread::sleep(LIMIT);
                let _ = first_sender.send("the first has stopped");
            }
        });
        let first = first.expect("a thread");
        first.wait_elected(patience()).expect("alone");
        let standby = election(&env.client()).latch(move |_| {
            let _ = sender.send("the standby leads");
        });

        assert_eq!(steps.recv_timeout(patience()), Ok("the first has stopped"));
        assert_eq!(steps.recv_timeout(PROMPTLY), Ok("the standby leads"));
        assert!(!first.has_leadership());
        let failure = first.failure().expect("it backs off");
        let Some(RecipeError::WorkFailed { reason, .. }) = failure.recipe() else {
            panic!("{failure}");
        };
        assert_eq!(&**reason, expected_reason);
        let expected = [RecipeChange::Acquired, RecipeChange::Lost(Loss::WorkFailed)];
        assert_eq!(Vec::from_iter(changes.try_iter()), expected);

        await_children(&env, "/leader", 2);
        assert!(first.failure().is_none());
        drop(standby);
        first.wait_elected(PROMPTLY).expect("it runs again");
        thread::sleep(LIMIT);
        assert!(first.has_leadership(), "a listener that returns keeps the leadership");
    });
}

#[test]
fn standby_takes_over_after_a_panic() {
    standby_takes_over(|_| unwind(), "the listener panicked");
}

#[test]
fn standby_takes_over_after_a_step_down() {
    standby_takes_over(|leadership| leadership.step_down("no database"), "no database");
}

#[test]
fn backoff_doubles_starts_again_after_a_long_term_and_ends_at_a_close() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let (sender, times) = channel();
        let mut terms = 0;
        let latch = election(&env.client()).latch(move |leadership| {
            let _ = sender.send(Instant::now());
            terms += usize::from(leadership.is_some());
            if leadership.is_some() && terms == 8 {
                thread::sleep(ms(30_000));
            }
            unwind()
        });
        let latch = latch.expect("a thread");
        let next = || times.recv_timeout(patience()).expect("the listener is called");
        next();
        for seconds in [1, 2, 4, 8, 16, 30, 30, 1, 2] {
            let ended = next();
            let pause = next() - ended;
            let backoff = ms(1_000) * seconds;
            assert!((backoff..backoff + PROMPTLY).contains(&pause), "{pause:?} for {backoff:?}");
        }
        await_children(&env, "/leader", 0);
        promptly("the close", || latch.close(CloseMode::NotifyLeader)).expect("closed");
    });
}

#[test]
fn step_down_wakes_the_other_threads_of_the_leader_and_releases_nothing() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let leadership = election(&env.client()).campaign().expect("alone");
        thread::scope(|scope| {
            let waiting = scope.spawn(|| leadership.wait_stop(HOUR));
            thread::sleep(LIMIT);
            leadership.step_down("no database");
            assert!(promptly("the wait", || waiting.join().expect("no panic")));
        });
        assert_eq!((leadership.lost(), leadership.deadline()), (Some(Loss::WorkFailed), None));
        leadership.resign().expect("the node exists");
    });
}

#[test]
fn panic_in_a_blocking_call_releases_what_the_call_holds() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let client = env.client();
        let fail_holding = |path| -> ! {
            await_children(&env, path, 1);
            unwind()
        };
        let check = |path, call: &dyn Fn()| {
            catch_unwind(AssertUnwindSafe(call)).expect_err("the panic reaches the caller");
            promptly(path, || await_children(&env, path, 0));
        };
        let election = election(&client);
        check("/leader", &|| drop(election.run::<()>(|_| fail_holding("/leader"))));
        let lead = |_: &Leadership| -> ControlFlow<()> { fail_holding("/leader") };
        check("/leader", &|| drop(election.run_again(lead)));

        client.ensure_path("/value").expect("created");
        let value = AtomicValue::new(&client, "/value").expect("legal");
        let value = value.promote_to_lock("/lock", 1).expect("legal");
        let lose_then_fail = |old: &[u8]| {
            if old == b"rival" {
                fail_holding("/lock");
            }
            client.set_data("/value", "rival", Version::Any).expect("written");
            Some(vec![1])
        };
        check("/lock", &|| drop(value.update(lose_then_fail)));
        promptly("the next update", || value.update(|_| Some(vec![2]))).expect("written");
    });
}
