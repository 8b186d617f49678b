//! A forked child has copies of its parent's clients and none of their threads. Each of its calls
//! must end, with an error that says why.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use zookeeper_blocking::{
    Error, Loss, Pending, Result, WatchWait, WatcherType, op as ops, recipes,
};

use crate::fixtures::{hurried, yes_server};
use crate::support::fork::check_in_child;
use crate::support::process;
use crate::support::process::test_name;
use crate::support::scripted::{Request, Scripted, reply};
use crate::support::wire::{Out, op};

const SECOND: Duration = Duration::from_secs(1);

fn is_forked<T>(result: Result<T>) -> bool {
    matches!(result, Err(Error::Forked { .. }))
}

#[test]
fn calls_of_a_forked_child_of_a_busy_client_fail() {
    process::alone(test_name!("calls_of_a_forked_child_of_a_busy_client_fail"), || {
        let server = yes_server();
        let client = hurried(&server.connect_string()).connect().expect("connects");
        let over = Arc::new(AtomicBool::new(false));
        // So many that they wait for their answers together, and one of them keeps the time for
        // all.
        let callers: Vec<_> = (0..16)
            .map(|_| {
                let (client, over) = (client.clone(), over.clone());
                thread::spawn(move || {
                    while !over.load(Ordering::Relaxed) {
                        client.get_data("/a").expect("the parent is served");
                    }
                })
            })
            .collect();
        for _ in 0..30 {
            check_in_child(|| [is_forked(client.get_data("/a"))]);
            client.get_data("/a").expect("the parent is served");
        }
        over.store(true, Ordering::Relaxed);
        callers.into_iter().for_each(|caller| caller.join().expect("no panic"));
    });
}

/// They take locks of their own: that of the event queue, and that of the callers that wait for a
/// place.
#[test]
fn calls_of_a_forked_child_need_no_lock_that_its_parent_held() {
    process::alone(test_name!("calls_of_a_forked_child_need_no_lock_that_its_parent_held"), || {
        let server = yes_server();
        let builder = hurried(&server.connect_string()).max_in_flight(2);
        let client = builder.connect().expect("connects");
        let over = AtomicBool::new(false);
        thread::scope(|scope| {
            let ended = SetWhenDropped(&over);
            for n in 0..12 {
                let client = &client;
                let over = &over;
                scope.spawn(move || {
                    while !over.load(Ordering::Relaxed) {
                        match n {
                            0..4 => drop(client.add_listener(|_| ())),
                            _ => drop(client.get_data("/a").expect("the parent is served")),
                        }
                    }
                });
            }
            for _ in 0..40 {
                check_in_child(|| {
                    [
                        is_forked(client.call(ops::GetData::new("/a").watch(|_| ()))),
                        is_forked(client.get_data("/a")),
                        // It ends.
                        {
                            drop(client.add_listener(|_| ()));
                            true
                        },
                    ]
                });
            }
            drop(ended);
        });
    });
}

#[test]
fn listener_is_dropped_in_a_forked_child_of_a_busy_client() {
    process::alone(test_name!("listener_is_dropped_in_a_forked_child_of_a_busy_client"), || {
        let server = yes_server();
        let client = hurried(&server.connect_string()).connect().expect("connects");
        let over = AtomicBool::new(false);
        thread::scope(|scope| {
            let ended = SetWhenDropped(&over);
            // They use the queue of the event thread all the time, and it grows meanwhile.
            for _ in 0..4 {
                scope.spawn(|| {
                    while !over.load(Ordering::Relaxed) {
                        drop(client.add_listener(|_| ()));
                    }
                });
            }
            for _ in 0..40 {
                let listener = client.add_listener(|_| ());
                check_in_child(move || {
                    drop(listener);
                    [true]
                });
            }
            drop(ended);
        });
    });
}

/// Ends the threads of a test that fails too.
struct SetWhenDropped<'a>(&'a AtomicBool);

impl Drop for SetWhenDropped<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

#[test]
fn a_child_s_waits_end_and_say_why() {
    process::alone(test_name!("a_child_s_waits_end_and_say_why"), || {
        let server = yes_server();
        let client = hurried(&server.connect_string()).connect().expect("connects");
        let watch = client.watch_data("/a").expect("set").2;
        let states = client.subscribe().expect("taken");
        let silent = Scripted::start(|_, peer| {
            peer.handshake();
            peer.idle();
        });
        let other = hurried(&silent.connect_string()).connect().expect("connects");
        let get = || other.submit(ops::GetData::new("/a")).expect("queued");
        let (first, second) = (get(), get());
        check_in_child(|| {
            let mut pending = first;
            let waited = loop {
                match pending.wait_timeout(SECOND / 100) {
                    Ok(result) => break result,
                    Err(still) => pending = still,
                }
            };
            let mut pending = second;
            let polled = loop {
                match pending.try_wait() {
                    Ok(result) => break result,
                    Err(still) => pending = still,
                }
            };
            [
                is_forked(waited),
                is_forked(polled),
                watch.recv().is_none(),
                watch.recv_timeout(Duration::MAX) == Err(WatchWait::Over),
                states.recv().is_none(),
                states.recv_timeout(Duration::MAX) == Err(WatchWait::Over),
                is_forked(client.submit_with(ops::GetData::new("/a"), |_| ())),
                is_forked(client.detach()),
                is_forked(client.set_hosts("localhost")),
                is_forked(client.remove_watches_local("/a", WatcherType::Any)),
            ]
        });
        client.get_data("/a").expect("the parent is served");
        assert_eq!(client.watch_count(), 1, "the child took back the parent's watch");
    });
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn child_is_not_held_up_by_requests_that_its_parent_has_in_flight() {
    process::alone(
        test_name!("child_is_not_held_up_by_requests_that_its_parent_has_in_flight"),
        || {
            const MANY: usize = 2_000;
            // Answers all at once, so that the IO thread is storing answers during the fork.
            let server = Scripted::start(|_, peer| {
                peer.handshake();
                while let Some(first) = peer.next() {
                    let others = (1..MANY).map_while(|_| peer.next()).collect::<Vec<_>>();
                    let all = std::iter::once(&first).chain(&others);
                    let answer =
                        |request: &Request| Out::new().buffer(&reply(request.xid, 7, 0, &[])).0;
                    peer.raw(&all.flat_map(answer).collect::<Vec<u8>>());
                }
            });
            let client = hurried(&server.connect_string()).connect().expect("connects");
            for _ in 0..60 {
                let mut pending: Vec<_> = (0..MANY)
                    .map(|_| client.submit(ops::Delete::new("/a")).expect("queued"))
                    .collect();
                let mut first = pending.swap_remove(0);
                while let Err(still) = first.try_wait() {
                    first = still;
                }
                check_in_child(move || {
                    let waited = pending.split_off(MANY / 2);
                    drop(pending);
                    // Those whose answers came before the fork have them.
                    let ends = |one: Pending<()>| {
                        let ended = one.wait();
                        ended.is_ok() || is_forked(ended)
                    };
                    [waited.into_iter().all(ends)]
                });
            }
        },
    );
}

#[test]
fn a_child_holds_no_session_and_gets_no_lock() {
    process::alone(test_name!("a_child_holds_no_session_and_gets_no_lock"), || {
        let server = yes_server();
        let client = hurried(&server.connect_string()).connect().expect("connects");
        let session = client.session().expect("connected");
        let lock = recipes::Lock::new(&client, "/lock").expect("a path");
        check_in_child(|| {
            [
                !session.is_sure(),
                session.deadline().is_none(),
                session.loss() == Some(Loss::Forked),
                session.wait_lost(Duration::MAX) == Some(Loss::Forked),
                is_forked(lock.acquire_timeout(Duration::MAX)),
                is_forked(recipes::DataWatch::new(&client, "/a").expect("legal").on_change(|_| ())),
            ]
        });
        assert!(session.is_sure());
    });
}

#[test]
fn children_of_one_thread_give_names_that_nobody_else_has() {
    process::alone(test_name!("children_of_one_thread_give_names_that_nobody_else_has"), || {
        let server = yes_server();
        let create = || {
            let own = hurried(&server.connect_string()).connect().expect("connects");
            own.create_protected(ops::Create::new("/queue/item")).is_ok()
        };
        assert!(create());
        check_in_child(|| [create(), create()]);
        check_in_child(|| [create(), create()]);
        assert!(create());
        let made = server.received_of(op::CREATE);
        let names: BTreeSet<String> = made.iter().map(|request| request.path()).collect();
        assert_eq!((made.len(), names.len()), (6, 6), "{names:#?}");
    });
}
