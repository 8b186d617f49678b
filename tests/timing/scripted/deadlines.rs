//! Every call ends at its deadline, whatever the network does.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::channel;
use std::thread;
use std::time::{Duration, Instant};

use zookeeper_blocking::SessionState::{Connected, Disconnected};
use zookeeper_blocking::recipes::{Discovery, GroupMember};
use zookeeper_blocking::{
    Acl, Applied, Client, CreateMode, Error, Pending, Permissions, Transaction, Version, WatchMode,
    WatcherType, WhenFull, op as ops,
};

use super::{AT_ONCE, SECOND, assert_at_most, assert_ends_at, silent_host};
use crate::fixtures::{States, hurried, say_yes, yes, yes_server};
use crate::in_virtual_time;
use crate::support::proxy::{Proxy, Way};
use crate::support::scripted::Scripted;
use crate::support::wait::eventually;
use crate::support::wire::{code, op};

type Call = (&'static str, fn(&Client) -> Result<(), Error>);

/// Every call that waits for a server.
fn calls() -> Vec<Call> {
    vec![
        ("create", |c| c.create("/n", b"", CreateMode::Persistent).map(drop)),
        ("create ttl", |c| c.call(ops::Create::new("/n").ttl(SECOND)).map(drop)),
        ("delete", |c| c.delete("/n", Version::Any)),
        ("exists", |c| c.exists("/n").map(drop)),
        ("get_data", |c| c.get_data("/n").map(drop)),
        ("set_data", |c| c.set_data("/n", "x", 1).map(drop)),
        ("get_acl", |c| c.get_acl("/n").map(drop)),
        ("set_acl", |c| {
            let everybody = Acl::new(Permissions::ALL, "world", "anyone");
            c.set_acl("/n", [everybody], 1).map(drop)
        }),
        ("get_children", |c| c.get_children("/n").map(drop)),
        ("get_children_with_stat", |c| c.get_children_with_stat("/n").map(drop)),
        ("sync", |c| c.sync("/n")),
        ("check", |c| c.check("/n", 1)),
        ("transaction", |c| c.call(Transaction::new().check("/n", 1)).map(drop)),
        ("multi_read", |c| c.call(ops::MultiRead::new().get_data("/n")).map(drop)),
        ("get_ephemerals", |c| c.get_ephemerals("/n").map(drop)),
        ("get_all_children_number", |c| c.get_all_children_number("/n").map(drop)),
        ("who_am_i", |c| c.who_am_i().map(drop)),
        ("get_config", |c| c.get_config().map(drop)),
        ("reconfig", |c| c.call(ops::Reconfig::new().leaving("9")).map(drop)),
        ("watch_data", |c| c.watch_data("/n").map(drop)),
        ("watch_exists", |c| c.watch_exists("/n").map(drop)),
        ("watch_children", |c| c.watch_children("/n").map(drop)),
        ("add_watch", |c| c.add_watch("/n", WatchMode::Recursive).map(drop)),
        ("remove_watches", |c| c.remove_watches("/n", WatcherType::Any)),
        ("ensure_path", |c| c.ensure_path("/n/m")),
        ("delete_recursive", |c| c.delete_recursive("/n").map(drop)),
        ("submit", |c| c.submit(ops::GetData::new("/n"))?.wait().map(drop)),
        ("submit_with", |c| {
            let (sender, done) = channel();
            c.submit_with(ops::GetData::new("/n"), move |r| drop(sender.send(r.map(drop))))?;
            done.recv().expect("exactly once")
        }),
        ("add_auth", |c| c.add_auth("digest", "a:b")),
    ]
}

/// All calls at once, each in a thread of its own.
#[track_caller]
fn all_end_in_time(state: &str, client: &Client) {
    let limit = 2 * SECOND;
    let threads: Vec<_> = calls()
        .into_iter()
        .map(|(name, call)| {
            let client = client.with_timeout(limit);
            let run = move || {
                let start = Instant::now();
                let result = call(&client);
                (name, result, start.elapsed())
            };
            thread::spawn(run)
        })
        .collect();
    for thread in threads {
        let (name, result, took) = thread.join().expect("no panic");
        let error = result.expect_err(name);
        assert!(
            matches!(error, Error::Timeout { .. } | Error::ConnectionLoss { .. }),
            "{state}, {name}: {error}"
        );
        eprintln!("{state}, {name}: {took:?} of {limit:?}");
        if matches!(error, Error::Timeout { .. }) {
            assert_ends_at(took, limit);
        } else {
            assert_at_most(took, limit);
        }
    }
}

#[test]
fn every_call_ends_by_its_deadline_in_every_fault() {
    in_virtual_time(|_| {
        type Fault = fn(&Proxy);
        let faults: [(&str, Fault); 6] = [
            ("black hole", |proxy| proxy.black_hole()),
            ("requests held", |proxy| proxy.hold(Way::ToServer)),
            ("replies lost", |proxy| proxy.lose(Way::ToClient)),
            ("refused", |proxy| {
                proxy.refuse();
                proxy.cut();
            }),
            ("handshakes swallowed", |proxy| {
                proxy.black_hole();
                proxy.cut();
            }),
            ("slow line", |proxy| proxy.delay(Way::ToServer, Duration::from_secs(60))),
        ];
        let server = yes_server();
        for (name, fault) in faults {
            let proxy = Proxy::start(server.address());
            let client = hurried(&proxy.connect_string()).connect().expect("connects");
            fault(&proxy);
            all_end_in_time(name, &client);
            drop(proxy);
            let _ = client.close_timeout(Duration::ZERO);
        }
    });
}

#[test]
fn every_call_ends_by_its_deadline_when_the_host_is_gone() {
    in_virtual_time(|sim| {
        let server = Scripted::start(|_, peer| {
            peer.handshake();
            peer.expect(op::SYNC);
            peer.close();
        });
        let silent = silent_host(sim);
        let (builder, mut states) = States::of(hurried(&server.connect_string()));
        let client = builder.connect().expect("connects");
        client.set_hosts(&silent.to_string()).expect("a list");
        states.wait_for(Disconnected);
        all_end_in_time("silent host", &client);
    });
}

/// Each answer alone comes in time, but not all that the call needs.
#[test]
fn requests_of_one_call_share_its_deadline() {
    in_virtual_time(|_| {
        let limit = SECOND;
        let calls: [Call; 5] = [
            ("update", |c| c.update("/n", |data| Some(data.to_vec())).map(drop)),
            ("ensure_path", |c| c.ensure_path("/n/m")),
            ("create_with_parents", |c| c.create_with_parents(ops::Create::new("/n/m")).map(drop)),
            ("members", |c| GroupMember::new(c, "/n", "m")?.members().map(drop)),
            ("instances", |c| Discovery::new(c, "/n")?.instances("m").map(drop)),
        ];
        for (name, call) in calls {
            let server = Scripted::start(move |_, peer| {
                peer.handshake();
                let mut has_parent = false;
                peer.serve(|request| {
                    thread::sleep(limit.mul_f64(0.7));
                    let is_orphan =
                        request.op == op::CREATE && request.path() == "/n/m" && !has_parent;
                    has_parent |= request.path() == "/n";
                    if is_orphan { (7, code::NO_NODE, Vec::new()) } else { yes(request) }
                });
            });
            let client = hurried(&server.connect_string()).call_timeout(limit).connect();
            let late = call(&client.expect("connects"));
            assert!(matches!(late, Err(Error::Timeout { .. })), "{name}: {late:?}");
        }
    });
}

#[test]
fn error_at_the_deadline_says_whether_the_request_was_sent() {
    in_virtual_time(|_| {
        let server = Scripted::start(|_, peer| {
            peer.handshake();
            peer.hang();
        });
        let proxy = Proxy::start(server.address());
        let (builder, mut states) = States::of(hurried(&proxy.connect_string()));
        let client = builder.connect().expect("connects");

        let patient = client.with_timeout(2 * SECOND);
        let error = patient.set_data("/a", "x", 1).expect_err("no answer");
        assert!(matches!(error, Error::Timeout { sent: true, .. }), "{error}");
        assert_eq!(error.applied(), Applied::Unknown);
        // Given up or not, it is on its way.
        server.wait_for(op::SET_DATA, 1);
        let quick = client.with_timeout(SECOND / 10);
        proxy.refuse();
        proxy.cut();
        states.wait_for(Disconnected);
        let error = quick.set_data("/a", "x", 1).expect_err("no connection");
        assert!(matches!(error, Error::Timeout { sent: false, .. }), "{error}");
        assert_eq!(error.applied(), Applied::No);
        proxy.accept();
        states.wait_for(Connected);
        thread::sleep(SECOND);
        assert_eq!(server.received_of(op::SET_DATA).len(), 1, "given up means never sent");
    });
}

#[test]
fn answer_that_is_asked_for_again_and_again_is_given_up_at_the_deadline() {
    in_virtual_time(|_| {
        let server = Scripted::start(|_, peer| {
            peer.handshake();
            peer.hang();
        });
        let builder = hurried(&server.connect_string()).close_timeout(SECOND / 10);
        let client = builder.call_timeout(2 * SECOND).connect().expect("connects");
        let mut pending = Some(client.submit(ops::GetData::new("/a")).expect("queued"));
        let mut error = None;
        eventually("the deadline is over", 10 * SECOND, || {
            match pending.take().map(Pending::try_wait) {
                Some(Err(still)) => pending = Some(still),
                Some(Ok(result)) => error = result.err(),
                None => {}
            }
            pending.is_none()
        });
        assert!(matches!(error, Some(Error::Timeout { sent: true, .. })), "{error:?}");
    });
}

#[test]
fn requests_are_bounded_while_disconnected_and_keep_their_order() {
    in_virtual_time(|_| {
        const BOUND: usize = 1_000;
        let server = yes_server();
        for when in [WhenFull::Fail, WhenFull::Wait] {
            let proxy = Proxy::start(server.address());
            let before = server.received_of(op::DELETE).len();
            let builder = hurried(&proxy.connect_string()).max_in_flight(BOUND).when_full(when);
            let (builder, mut states) = States::of(builder);
            let client = builder.connect().expect("connects");
            proxy.refuse();
            proxy.cut();
            states.wait_for(Disconnected);
            let pending: Vec<_> = (0..BOUND)
                .map(|n| client.submit(ops::Delete::new(format!("/{n}"))).expect("room"))
                .collect();
            let limit = 2 * SECOND;
            let quick = client.with_timeout(limit);
            let start = Instant::now();
            let error = quick.submit(ops::Delete::new("/more")).expect_err("full");
            let took = start.elapsed();
            assert_eq!(error.applied(), Applied::No);
            if when == WhenFull::Fail {
                assert!(matches!(error, Error::Busy { limit: BOUND, .. }), "{error}");
                assert_at_most(took, AT_ONCE);
            } else {
                assert!(matches!(error, Error::Timeout { sent: false, .. }), "{error}");
                assert_ends_at(took, limit);
            }
            // One that waits gets in as soon as there is room.
            let waiting = (when == WhenFull::Wait).then(|| {
                let client = client.clone();
                thread::spawn(move || client.delete("/late", Version::Any))
            });
            proxy.accept();
            for pending in pending {
                pending.wait().expect("sent in the end");
            }
            if let Some(waiting) = waiting {
                waiting.join().expect("no panic").expect("there was room");
            }
            let deletes = server.received_of(op::DELETE);
            let paths: Vec<String> =
                deletes[before..].iter().map(|r| r.path()).take(BOUND).collect();
            assert_eq!(paths, (0..BOUND).map(|n| format!("/{n}")).collect::<Vec<_>>());
        }
    });
}

#[test]
fn calls_that_ended_in_a_full_socket_leave_room_for_others_after_a_cut() {
    in_virtual_time(|_| {
        // More bytes than a socket takes, in frames of which several wait in the client's buffer.
        const MOST: usize = 200;
        let is_over = Arc::new(AtomicBool::new(false));
        let ends = is_over.clone();
        let server = Scripted::start(move |number, peer| {
            peer.handshake();
            if number > 0 {
                while let Some(request) = peer.next() {
                    // The others keep their places.
                    if request.op == op::EXISTS {
                        peer.reply_error(&request, code::NO_NODE);
                    }
                }
                return;
            }
            // Reads nothing.
            while !ends.load(Ordering::Acquire) {
                thread::sleep(Duration::from_millis(5));
            }
            peer.close();
        });
        let builder =
            hurried(&server.connect_string()).max_in_flight(MOST).when_full(WhenFull::Fail);
        let client = builder.call_timeout(2 * SECOND).connect().expect("connects");
        let data = vec![0; 1 << 14];
        let all: Vec<_> = (0..MOST)
            .map(|_| client.submit(ops::SetData::new("/a", data.clone())).expect("room"))
            .collect();
        assert!(all.into_iter().all(|pending| pending.wait().is_err()), "the server answered");
        is_over.store(true, Ordering::Release);
        eventually("connected again", 5 * SECOND, || client.exists("/a").is_ok());
        let submit =
            |_| client.submit(ops::GetData::new("/a")).expect("room for as many as before");
        let all: Vec<_> = (0..MOST).map(submit).collect();
        assert!(all.into_iter().all(|pending| pending.wait().is_err()), "the server answered");
    });
}

#[test]
fn call_whose_reply_is_lost_ends_at_its_deadline() {
    in_virtual_time(|_| {
        let server = yes_server();
        let proxy = Proxy::start(server.address());
        let client = hurried(&proxy.connect_string()).connect().expect("serves");
        proxy.lose(Way::ToClient);

        let limit = Duration::from_secs(5);
        let start = Instant::now();
        let result = client.with_timeout(limit).get_data("/n");
        let took = start.elapsed();

        assert!(matches!(result, Err(Error::Timeout { .. })), "{result:?}");
        assert_ends_at(took, limit);
    });
}

#[test]
fn at_the_deadline_of_a_batch_the_replies_that_arrived_are_returned() {
    in_virtual_time(|_| {
        let limit = 5 * SECOND;
        // A part has up to 256 operations; the second lacks its last answer.
        let server = Scripted::start(move |_, peer| {
            peer.handshake();
            let requests: Vec<_> = (0..600).map(|_| peer.expect(op::SYNC)).collect();
            requests[..511].iter().for_each(|request| say_yes(peer, request));
            thread::sleep(2 * limit);
            requests[511..].iter().for_each(|request| say_yes(peer, request));
            peer.serve(yes);
        });
        let submit = |client: &Client, count: usize| {
            let syncs = (0..count).map(|n| ops::Sync::new(format!("/{n}")));
            client.submit_all(syncs).expect("sound").wait()
        };
        let assert_answered = |ended: &[Result<String, Error>]| {
            for (n, ended) in ended.iter().enumerate() {
                assert_eq!(ended.as_ref().expect("answered"), &format!("/{n}"));
            }
        };
        let client = hurried(&server.connect_string()).connect().expect("connects");
        let start = Instant::now();
        let ended = submit(&client.with_timeout(limit), 600);
        assert_ends_at(start.elapsed(), limit);
        assert_answered(&ended[..256]);
        for ended in &ended[256..] {
            assert!(matches!(ended, Err(Error::Timeout { sent: true, .. })), "{ended:?}");
        }
        // The late answers reach nobody else.
        assert_answered(&submit(&client, 300));
        assert_eq!(server.connections(), 1);
    });
}
