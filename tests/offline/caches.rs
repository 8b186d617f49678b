//! Recipes whose servers do not all have the same transactions.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, mpsc::channel};
use std::time::Duration;

use zookeeper_blocking::SessionState::Expired;
use zookeeper_blocking::recipes::lock::Sequencer;
use zookeeper_blocking::recipes::{
    Barrier, Cache, Counter, DataWatch, Election, Lock, LockingQueue, Modeled, MultiLease, Queue,
    Semaphore, queue::QueueKind, value::Codec, watch::NodeData,
};
use zookeeper_blocking::{Client, Result};

use crate::fixtures::{States, hurried, soon, yes};
use crate::support::scripted::{Request, Scripted};
use crate::support::wire::{ConnectResponse, Out, Stat, code, event, op};

#[test]
fn node_that_the_server_of_the_next_session_does_not_have_yet_was_not_deleted() {
    let (expire, is_expired) = channel::<()>();
    let is_expired = Mutex::new(is_expired);
    // The second server has the child only once it has caught up with its leader.
    let has_child = AtomicBool::new(true);
    let server = Scripted::start(move |number, peer| {
        let answer = |request: &Request| {
            let children = i32::from(has_child.load(Ordering::SeqCst));
            match (request.op, &*request.path()) {
                (op::SYNC, _) => has_child.store(true, Ordering::SeqCst),
                (op::GET_DATA, "/a") => {
                    let stat =
                        Stat { czxid: 5, mzxid: 5, num_children: children, ..Stat::default() };
                    return (7, 0, Out::new().buffer(b"").stat(&stat).0);
                }
                _ => {}
            }
            yes(request)
        };
        match number {
            0 => {
                peer.handshake();
                while let Some(request) = peer.next() {
                    let (zxid, _, body) = answer(&request);
                    peer.reply(&request, zxid, &body);
                    if request.path() == "/a/c" {
                        break;
                    }
                }
                is_expired.lock().expect("one connection").recv().expect("the test goes on");
                has_child.store(false, Ordering::SeqCst);
            }
            1 => {
                peer.read_connect();
                peer.grant(&ConnectResponse::expired());
            }
            _ => {
                peer.handshake();
                peer.serve(answer);
            }
        }
    });
    let (builder, mut states) = States::of(hurried(&server.connect_string()));
    let client = builder.connect().expect("connects");
    let cache = Cache::open(&client, "/a").expect("read");
    assert_eq!(cache.len(), 2);
    let events = cache.subscribe();
    expire.send(()).expect("the script waits");
    states.wait_for(Expired);
    client.wait_connected(soon()).expect("in the next session");
    cache.wait_fresh(soon()).expect("read again");
    assert_eq!((cache.len(), events.try_iter().count()), (2, 0));
}

/// The node was created and deleted, or it was changed, just before the session ended. The server
/// of the next session shows it as it was before, until it has caught up.
#[test]
fn watch_does_not_go_back_to_an_older_state_in_the_next_session() {
    for (is_new_there, is_callback) in [(true, true), (true, false), (false, true), (false, false)]
    {
        let (expire, is_expired) = channel::<()>();
        let is_expired = Mutex::new(is_expired);
        let server = Scripted::start(move |number, peer| {
            let is_up_to_date = AtomicBool::new(number == 0);
            let answer = |request: &Request| {
                if request.op == op::SYNC {
                    is_up_to_date.store(true, Ordering::SeqCst);
                }
                let is_new = is_up_to_date.load(Ordering::SeqCst);
                let zxid = if is_new { 9 } else { 7 };
                let is_there = !is_new || is_new_there;
                let stat = Stat { czxid: 5, mzxid: zxid, ..Stat::default() };
                match request.op {
                    op::GET_DATA | op::EXISTS if !is_there => (zxid, code::NO_NODE, Vec::new()),
                    op::GET_DATA => {
                        let data: &[u8] = if is_new { b"new" } else { b"old" };
                        (zxid, 0, Out::new().buffer(data).stat(&stat).0)
                    }
                    _ => (zxid, 0, yes(request).2),
                }
            };
            if number == 1 {
                peer.read_connect();
                return peer.grant(&ConnectResponse::expired());
            }
            peer.handshake();
            while let Some(request) = peer.next() {
                let (zxid, code, body) = answer(&request);
                peer.reply_with(request.xid, zxid, code, &body);
                let is_last = if is_new_there { op::GET_DATA } else { op::EXISTS };
                if number == 0 && request.op == is_last {
                    let _ = is_expired.lock().expect("no panic").recv();
                    return;
                }
            }
        });
        let (builder, mut states) = States::of(hurried(&server.connect_string()));
        let client = builder.connect().expect("connects");
        let text = |node: Option<NodeData>| {
            node.map(|node| String::from_utf8_lossy(&node.data).into_owned())
        };
        let latest = is_new_there.then(|| "new".to_owned());
        let watch = DataWatch::new(&client, "/a").expect("legal");
        let (sender, states_seen) = channel();
        // Only one of them: a `sync` of one would help the other.
        let _subscription = is_callback.then(|| {
            watch.on_change(move |node| sender.send(node.map(text)).expect("the test listens"))
        });
        let next = |timeout| match is_callback {
            true => states_seen.recv_timeout(timeout).ok().map(|state| state.expect("read")),
            false => watch.recv_timeout(timeout).ok().map(text),
        };
        assert_eq!(next(soon()), Some(latest));
        expire.send(()).expect("the script waits");
        states.wait_for(Expired);
        client.wait_connected(soon()).expect("in the next session");
        assert_eq!(next(Duration::from_millis(300)), None);
    }
}

/// The leader has changed just before the session ended. The server of the next session still shows
/// the one of before.
#[test]
fn observer_does_not_go_back_to_an_earlier_leader_in_the_next_session() {
    let (expire, is_expired) = channel::<()>();
    let is_expired = Mutex::new(is_expired);
    let server = Scripted::start(move |number, peer| {
        if number == 1 {
            peer.read_connect();
            return peer.grant(&ConnectResponse::expired());
        }
        peer.handshake();
        let mut is_up_to_date = number == 0;
        while let Some(request) = peer.next() {
            is_up_to_date |= request.op == op::SYNC;
            let (zxid, node) = match is_up_to_date {
                true => (9, "0456__lock__0000000002"),
                false => (7, "0123__lock__0000000001"),
            };
            let body = match request.op {
                op::GET_CHILDREN => Out::new().strings(&[node]).0,
                _ => yes(&request).2,
            };
            peer.reply(&request, zxid, &body);
            if number == 0 && request.op == op::GET_DATA {
                let _ = is_expired.lock().expect("no panic").recv();
                return;
            }
        }
    });
    let (builder, mut states) = States::of(hurried(&server.connect_string()));
    let client = builder.connect().expect("connects");
    let observer = Election::new(&client, "/office").expect("legal").observe();
    let leader = observer.recv().expect("read").expect("one leads");
    assert!(leader.node.ends_with('2'), "{leader:?}");
    expire.send(()).expect("the script waits");
    states.wait_for(Expired);
    client.wait_connected(soon()).expect("in the next session");
    let next = observer.recv_timeout(Duration::from_millis(300));
    assert!(next.is_err(), "{next:?}");
}

/// With three real servers, one in fifteen passed that was asked right after a pause.
/// The reply to either kind of list.
fn listed(request: &Request, names: &[&str]) -> (i64, i32, Vec<u8>) {
    let list = Out::new().strings(names);
    (7, 0, if request.op == op::GET_CHILDREN2 { list.stat(&Stat::default()) } else { list }.0)
}

#[test]
fn barrier_that_the_server_does_not_know_yet_is_closed() {
    type Passes = fn(&Barrier) -> bool;
    let passes: [Passes; 2] = [
        |barrier| barrier.try_wait().expect("answered"),
        |barrier| barrier.wait_timeout(Duration::from_millis(200)).is_ok(),
    ];
    for passes in passes {
        let server = Scripted::start(|_, peer| {
            peer.handshake();
            let mut is_up_to_date = false;
            peer.serve(|request| {
                is_up_to_date |= request.op == op::SYNC;
                match request.op {
                    op::EXISTS | op::GET_DATA if !is_up_to_date => (7, code::NO_NODE, Vec::new()),
                    _ => yes(request),
                }
            });
        });
        let client = hurried(&server.connect_string()).connect().expect("connects");
        assert!(!passes(&Barrier::new(&client, "/barrier").expect("legal")));
    }
}

/// It was opened, and closed again, just before the wait. This server has applied neither yet.
#[test]
fn barrier_of_an_earlier_round_does_not_let_anybody_into_the_next() {
    let server = Scripted::start(|_, peer| {
        peer.handshake();
        let (mut is_up_to_date, mut is_open) = (false, false);
        while let Some(request) = peer.next() {
            if request.op == op::SYNC {
                (is_up_to_date, is_open) = (true, false);
            }
            if is_open && request.op == op::GET_DATA {
                peer.reply_error(&request, code::NO_NODE);
                continue;
            }
            let (zxid, _, body) = yes(&request);
            peer.reply(&request, zxid, &body);
            if request.op == op::GET_DATA && !is_up_to_date {
                is_open = true;
                peer.notify(event::DELETED, "/barrier");
            }
        }
    });
    let client = hurried(&server.connect_string()).connect().expect("connects");
    let barrier = Barrier::new(&client, "/barrier").expect("legal");
    let waited = barrier.wait_timeout(Duration::from_millis(200));
    assert!(waited.is_err(), "it was closed all the time");
}

/// A server that lacks the last transactions until it gets a `sync`. The second argument of
/// `answer` says whether it has got one.
fn behind(answer: fn(&Request, bool) -> (i64, i32, Vec<u8>)) -> Scripted {
    Scripted::start(move |_, peer| {
        peer.handshake();
        let mut is_up_to_date = false;
        peer.serve(|request| {
            is_up_to_date |= request.op == op::SYNC;
            answer(request, is_up_to_date)
        });
    })
}

#[test]
fn barrier_that_the_server_does_not_know_yet_is_removed() {
    let server = behind(|request, is_up_to_date| match request.op {
        op::EXISTS if !is_up_to_date => (7, code::NO_NODE, Vec::new()),
        _ => yes(request),
    });
    let client = hurried(&server.connect_string()).connect().expect("connects");
    let barrier = Barrier::new(&client, "/barrier").expect("legal");
    assert!(barrier.remove().expect("answered"), "all wait for it for ever");
    assert_eq!(server.received_of(op::DELETE).len(), 1);
}

#[test]
fn item_that_the_server_does_not_know_yet_is_removed() {
    let server = behind(|request, is_up_to_date| match request.op {
        op::GET_CHILDREN2 if is_up_to_date => listed(request, &["queue-|a|0000000001"]),
        op::GET_CHILDREN2 => listed(request, &[]),
        op::MULTI => {
            let deleted = Out::new().i32(op::DELETE).bool(false).i32(0);
            (8, 0, deleted.i32(-1).bool(true).i32(-1).0)
        }
        _ => yes(request),
    });
    let client = hurried(&server.connect_string()).connect().expect("connects");
    let queue = Queue::new(&client, "/queue").expect("legal").kind(QueueKind::Id);
    assert_eq!(queue.remove("a").expect("answered"), 1, "a consumer gets it");
}

/// Shows 6, and 7 once it is up to date.
fn behind_by_one() -> Scripted {
    behind(|request, is_up_to_date| match request.op {
        op::GET_DATA => {
            let (number, mzxid): (&[u8], _) = if is_up_to_date { (b"7", 7) } else { (b"6", 6) };
            (7, 0, Out::new().buffer(number).stat(&Stat { mzxid, ..Stat::default() }).0)
        }
        _ => yes(request),
    })
}

#[test]
fn number_that_the_server_does_not_know_yet_is_compared() {
    let server = behind_by_one();
    let client = hurried(&server.connect_string()).connect().expect("connects");
    let counter: Counter = Counter::new(&client, "/counter").expect("legal");
    assert!(counter.compare_and_set(7, 8).expect("answered"));
    assert!(!counter.compare_and_set(9, 8).expect("answered"));
}

/// One `try_` call, the names that its server lists first, those that there are, and the request
/// that is made only if something is free.
type Try = (fn(&Client) -> Result<()>, Names, Names, i32);
type Names = &'static [&'static str];

#[test]
fn nothing_free_is_missed_that_the_server_does_not_know_yet() {
    let tries: [Try; 5] = [
        (
            |client| Lock::new(client, "/a")?.try_acquire().map(drop),
            &["0123__lock__0000000001"],
            &[],
            op::CREATE2,
        ),
        (
            |client| Semaphore::new(client, "/a", 1)?.try_acquire().map(drop),
            &["0123"],
            &[],
            op::CREATE2,
        ),
        (
            |client| Queue::new(client, "/a")?.try_take().map(drop),
            &[],
            &["entry-100-0000000001"],
            op::MULTI,
        ),
        (
            |client| LockingQueue::new(client, "/a")?.try_get().map(drop),
            &[],
            &["entry-100-0000000001"],
            op::MULTI,
        ),
        (
            |client| Queue::new(client, "/a")?.max_items(1).try_put("x").map(drop),
            &["entry-100-0000000001"],
            &[],
            op::MULTI,
        ),
    ];
    for (number, (work, before, now, request_if_free)) in tries.into_iter().enumerate() {
        let server = Scripted::start(move |_, peer| {
            peer.handshake();
            let mut is_up_to_date = false;
            peer.serve(|request| {
                is_up_to_date |= request.op == op::SYNC;
                let names = if is_up_to_date { now } else { before };
                match request.op {
                    op::GET_CHILDREN | op::GET_CHILDREN2 => {
                        listed(request, if request.path().contains("taken") { &[] } else { names })
                    }
                    op::GET_DATA => {
                        let num_children = names.len() as i32;
                        let stat = Stat { num_children, ..Stat::default() };
                        (7, 0, Out::new().buffer(b"x").stat(&stat).0)
                    }
                    // Ends the call.
                    op if op == request_if_free => (7, code::NO_AUTH, Vec::new()),
                    _ => yes(request),
                }
            });
        });
        let client = hurried(&server.connect_string()).connect().expect("connects");
        let tried = work(&client);
        let asked = server.received_of(request_if_free).len();
        assert_eq!(asked, 1, "{number}: {tried:?}");
    }
}

#[test]
fn value_that_the_server_does_not_know_yet_is_changed() {
    let server = behind_by_one();
    let client = hurried(&server.connect_string()).connect().expect("connects");
    let number: Modeled<i32> = Modeled::new(&client, "/number", Codec::text()).expect("legal");
    number.update(|number| (number == 7).then_some(8)).expect("answered");
    assert_eq!(server.received_of(op::SET_DATA).len(), 1);
}

/// Its holder took the second slot, was restarted, and asks a server that does not have that write
/// yet.
#[test]
fn lease_that_the_server_does_not_know_yet_is_renewed() {
    let server = behind(|request, is_up_to_date| match request.op {
        op::GET_DATA if is_up_to_date && request.path() == "/a/1/lease_holder" => {
            let record = br#"{"version": 1, "holder": "me", "end": "2024-01-01T00:00:00"}"#;
            (7, 0, Out::new().buffer(record).stat(&Stat::default()).0)
        }
        op::GET_DATA => (7, code::NO_NODE, Vec::new()),
        // Ends the call.
        op::CREATE2 => (7, code::NO_AUTH, Vec::new()),
        _ => yes(request),
    });
    let client = hurried(&server.connect_string()).connect().expect("connects");
    let leases = MultiLease::new(&client, "/a", 2, Duration::from_secs(60)).expect("legal");
    let refused = leases.identifier("me").try_acquire();
    let asked = server.received_of(op::CREATE2);
    assert!(asked[0].path().starts_with("/a/1/"), "{}, {refused:?}", asked[0].path());
}

/// The session ends right after the first `sync`, or while the client waits. The server of the next
/// one does not know the barrier until it has caught up.
#[test]
fn barrier_that_the_server_of_the_next_session_does_not_know_yet_is_closed() {
    let passes = |last: i32| {
        let server = Scripted::start(move |number, peer| {
            if number == 1 {
                peer.read_connect();
                return peer.grant(&ConnectResponse::expired());
            }
            peer.handshake();
            let mut is_up_to_date = false;
            while let Some(request) = peer.next() {
                is_up_to_date |= request.op == op::SYNC;
                let is_read = request.op == op::GET_DATA;
                if is_read && !is_up_to_date {
                    peer.reply_error(&request, code::NO_NODE);
                } else if !(number == 0 && is_read && last == op::SYNC) {
                    peer.reply(&request, 9, &yes(&request).2);
                }
                if number == 0 && is_read {
                    return;
                }
            }
        });
        let client = hurried(&server.connect_string()).connect().expect("connects");
        let barrier = Barrier::new(&client, "/barrier").expect("legal");
        barrier.wait_timeout(Duration::from_millis(700)).is_ok()
    };
    assert_eq!([op::SYNC, op::GET_DATA].map(passes), [false; 2], "it was closed all the time");
}

/// The session ends right after the `sync`. The server of the next one shows the holder's node
/// until it has caught up.
#[test]
fn former_holder_that_the_server_of_the_next_session_still_knows_does_not_hold() {
    let server = Scripted::start(move |number, peer| {
        if number == 1 {
            peer.read_connect();
            return peer.grant(&ConnectResponse::expired());
        }
        peer.handshake();
        let mut is_up_to_date = false;
        while let Some(request) = peer.next() {
            is_up_to_date |= request.op == op::SYNC;
            match request.op {
                op::EXISTS if number == 0 => return,
                op::EXISTS if is_up_to_date => peer.reply_error(&request, code::NO_NODE),
                // A stat of zeros.
                op::EXISTS => peer.reply(&request, 9, &[0; 68]),
                _ => peer.reply(&request, 9, &yes(&request).2),
            }
        }
    });
    let client = hurried(&server.connect_string()).connect().expect("connects");
    let proof: Sequencer = "0/lock/holder".parse().expect("legal");
    assert!(!proof.check(&client).expect("answered"));
}
