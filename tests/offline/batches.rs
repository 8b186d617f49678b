//! Operations submitted together, to servers that reply too early, too late, too much or not at
//! all.

use std::thread;
use std::time::{Duration, Instant};

use zookeeper_blocking::SessionState::Disconnected;
use zookeeper_blocking::{Client, Code, Error, op as ops};

use crate::fixtures::{States, hurried, soon, yes, yes_server};
use crate::support::proxy::{Act, Pick, Proxy, Way};
use crate::support::scripted::{Peer, Request, Scripted, reply};
use crate::support::wait::OverWhenDropped;
use crate::support::wire::{Out, Stat, code, op};

const SECOND: Duration = Duration::from_secs(1);

fn syncs(count: usize) -> impl Iterator<Item = ops::Sync<'static>> {
    (0..count).map(|n| ops::Sync::new(format!("/{n}")))
}

/// Submits the given number of operations together, and returns their results.
fn submit(client: &Client, count: usize) -> Vec<Result<String, Error>> {
    client.submit_all(syncs(count)).expect("sound").wait()
}

/// Reads the given number of requests, which were sent together.
fn expect(peer: &mut Peer, count: usize) -> Vec<Request> {
    (0..count).map(|_| peer.expect(op::SYNC)).collect()
}

/// The whole frame that answers `request`.
fn answer(request: &Request) -> Vec<u8> {
    let body = Out::new().string(&request.path()).0;
    Out::new().buffer(&reply(request.xid, 7, 0, &body)).0
}

/// A server whose first connection reads `count` syncs and passes them to the script. Later
/// connections accept every request.
fn first(count: usize, treat: impl Fn(&mut Peer, &[Request]) + Send + Sync + 'static) -> Scripted {
    Scripted::start(move |number, peer| {
        peer.handshake();
        if number == 0 {
            let requests = expect(peer, count);
            treat(peer, &requests);
        }
        peer.serve(yes);
    })
}

#[track_caller]
fn assert_lost(ended: &[Result<String, Error>]) {
    for ended in ended {
        assert!(matches!(ended, Err(Error::ConnectionLoss { sent: true, .. })), "{ended:?}");
    }
}

/// Whether each was answered with its own path.
#[track_caller]
fn assert_answered(ended: &[Result<String, Error>], from: usize) {
    for (n, ended) in ended.iter().enumerate() {
        assert_eq!(ended.as_ref().expect("answered"), &format!("/{}", from + n));
    }
}

/// The data of node `/n`: of every length at which anything might change, and with first bytes that
/// could be taken for a length.
fn data(n: usize) -> Vec<u8> {
    const KIB_2: usize = 2_048;
    // A whole answer of 2 KiB has 72 bytes beside the data.
    let lengths = [0, 1, KIB_2 - 73, KIB_2 - 72, KIB_2 - 71, KIB_2 - 1, KIB_2, KIB_2 + 1, 200_000];
    let starts = [&b"text"[..], &[0; 12], &[0, 0, 0, 16], &[0xff; 4]];
    let start = starts[n / lengths.len() % starts.len()];
    start.iter().copied().chain(b'a'..=b'z').cycle().take(lengths[n % lengths.len()]).collect()
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn data_of_any_length_is_read_the_same_alone_and_in_batches_of_any_size() {
    let server = Scripted::start(|_, peer| {
        peer.handshake();
        peer.serve(|request| {
            let n: usize = request.path()[1..].parse().expect("a number");
            (7, 0, Out::new().buffer(&data(n)).stat(&Stat { czxid: 7, ..Stat::default() }).0)
        });
    });
    let client = hurried(&server.connect_string()).connect().expect("connects");
    let path = |n: usize| format!("/{n}");
    for n in 0..36 {
        let (alone, stat) = client.get_data(&path(n)).expect("there");
        assert_eq!((alone == data(n), stat.czxid), (true, 7), "/{n}");
        let batch = client.get_many([path(n)]).expect("sound").remove(0).expect("there");
        assert_eq!((batch.0 == data(n), batch.1), (true, stat), "/{n} in a batch of one");
        let or_null = client.submit_all([ops::GetDataOrNull::new(path(n))]).expect("sound");
        assert!(or_null.wait().remove(0).is_ok_and(|(read, _)| read == Some(data(n))), "/{n}");
    }
    for count in [0, 2, 3, 255, 256, 257, 513] {
        let batch = client.get_many((0..count).map(path)).expect("sound");
        assert_eq!(batch.len(), count);
        for (n, read) in batch.into_iter().enumerate() {
            let (read, stat) = read.expect("there");
            assert_eq!((read == data(n), stat.czxid), (true, 7), "/{n} in a batch of {count}");
        }
    }
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn answers_cut_at_any_byte_leave_those_that_came_whole() {
    const COUNT: usize = 4;
    let frame = 4 + 16 + 4 + 2;
    for cut in 0..=COUNT * frame {
        let server = first(COUNT, move |peer, requests| {
            let bytes: Vec<u8> = requests.iter().flat_map(answer).collect();
            peer.raw(&bytes[..cut]);
            peer.close();
        });
        let client = hurried(&server.connect_string()).connect().expect("connects");
        let ended = submit(&client, COUNT);
        assert_eq!(ended.len(), COUNT);
        let (replied, lost) = ended.split_at(cut / frame);
        assert_answered(replied, 0);
        assert_lost(lost);
        let _ = client.close_timeout(Duration::ZERO);
    }
}

#[test]
fn success_that_overtakes_within_a_batch_drops_the_connection() {
    // Behind the first answer, or before all; from within the batch, or from behind it.
    for order in [&[0, 2][..], &[1], &[2, 0], &[0, 1, 3]] {
        let server = Scripted::start(move |number, peer| {
            peer.handshake();
            if number == 0 {
                let requests = expect(peer, 4);
                for at in order {
                    peer.raw(&answer(&requests[*at]));
                }
            }
            peer.serve(yes);
        });
        let client = hurried(&server.connect_string()).connect().expect("connects");
        let batch = client.submit_all(syncs(3)).expect("sound");
        let behind = client.submit(ops::Sync::new("/3")).expect("sound");
        let in_order = order.iter().enumerate().take_while(|(n, at)| n == *at).count();
        let ended = batch.wait();
        let (replied, lost) = ended.split_at(in_order);
        assert_answered(replied, 0);
        assert_lost(lost);
        assert_lost(&[behind.wait()]);
        assert_answered(&submit(&client, 3), 0);
        assert_eq!(server.connections(), 2);
    }
}

#[test]
fn refusals_that_overtake_are_returned_in_their_places() {
    // In the order of the answers; those with a mark are refusals.
    for order in [
        &[(2, true), (0, false), (1, false), (3, false)][..],
        &[(3, true), (0, false), (1, false), (2, false)],
        &[(3, true), (2, true), (1, true), (0, true)],
        &[(1, true), (2, true), (0, false), (3, false)],
        &[(0, true), (3, true), (1, false), (2, true)],
    ] {
        let server = first(4, move |peer, requests| {
            for (at, refused) in order {
                match refused {
                    true => peer.reply_error(&requests[*at], code::UNIMPLEMENTED),
                    false => peer.raw(&answer(&requests[*at])),
                }
            }
        });
        let client = hurried(&server.connect_string()).connect().expect("connects");
        for (n, ended) in submit(&client, 4).into_iter().enumerate() {
            let refused = order.iter().any(|(at, refused)| *at == n && *refused);
            match ended {
                Ok(path) => assert_eq!((path, refused), (format!("/{n}"), false)),
                Err(error) => {
                    assert_eq!((error.code(), refused), (Some(Code::Unimplemented), true));
                }
            }
        }
        assert_answered(&submit(&client, 4), 0);
        assert_eq!(server.connections(), 1);
    }
}

#[test]
fn too_large_an_answer_fails_one_and_holds_up_no_refusal_behind_it() {
    for refused_early in [false, true] {
        let server = first(4, move |peer, requests| {
            if refused_early {
                peer.reply_error(&requests[2], code::UNIMPLEMENTED);
            }
            peer.raw(&answer(&requests[0]));
            peer.reply(&requests[1], 7, &[b'x'; 5_000]);
            if !refused_early {
                peer.reply_error(&requests[2], code::UNIMPLEMENTED);
            }
            peer.raw(&answer(&requests[3]));
        });
        let client = hurried(&server.connect_string()).max_reply(1_000).connect();
        let client = client.expect("connects");
        let ended = submit(&client, 4);
        assert_answered(&ended[..1], 0);
        assert!(matches!(ended[1], Err(Error::TooLarge { limit: 1_000, .. })), "{ended:?}");
        let refused = ended[2].as_ref().expect_err("refused");
        assert_eq!(refused.code(), Some(Code::Unimplemented));
        assert_answered(&ended[3..], 3);
        assert_answered(&submit(&client, 4), 0);
        assert_eq!(server.connections(), 1, "nobody was to blame");
    }
}

#[test]
fn an_answer_that_cannot_be_read_fails_one_of_its_batch() {
    let server = first(5, |peer, requests| {
        for request in requests {
            match request.path().as_str() {
                "/1" => peer.reply(request, 7, &[0xff; 3]),
                "/3" => peer.reply(request, 7, &Out::new().i32(9).bytes(b"short").0),
                _ => peer.raw(&answer(request)),
            }
        }
    });
    let client = hurried(&server.connect_string()).connect().expect("connects");
    for (n, ended) in submit(&client, 5).into_iter().enumerate() {
        match ended {
            Ok(path) => assert_eq!((path, n % 2), (format!("/{n}"), 0)),
            Err(error) => {
                assert!(matches!(error, Error::Protocol { .. }), "{error:?}");
                assert_eq!(error.at().map(|at| &*at.path), Some(&*format!("/{n}")));
            }
        }
    }
    assert_answered(&submit(&client, 5), 0);
    assert_eq!(server.connections(), 1);
}

#[test]
fn a_batch_dropped_before_it_was_sent_is_not_sent() {
    let server = yes_server();
    let proxy = Proxy::start(server.address());
    let (builder, mut states) = States::of(hurried(&proxy.connect_string()));
    let client = builder.max_in_flight(600).connect().expect("connects");
    proxy.refuse();
    proxy.cut();
    states.wait_for(Disconnected);
    let batch = client.submit_all(syncs(600)).expect("waits for a connection");
    assert_eq!(batch.len(), 600);
    drop(batch);
    proxy.accept();
    // Nor does it take up room for ever.
    assert_eq!(client.submit_all((0..600).map(|_| ops::WhoAmI::new())).expect("room").count(), 600);
    assert_eq!(server.received_of(op::SYNC).len(), 0);
}

#[test]
fn a_batch_dropped_after_it_was_sent_is_done_and_its_answers_reach_nobody() {
    let server = yes_server();
    let proxy = Proxy::start(server.address());
    let client = hurried(&proxy.connect_string()).max_in_flight(600).connect().expect("connects");
    proxy.hold(Way::ToClient);
    let mut batch = client.submit_all(syncs(600)).expect("room");
    server.wait_for(op::SYNC, 600);
    proxy.release(Way::ToClient);
    assert_eq!(batch.next().expect("600").expect("answered"), "/0");
    assert_eq!((batch.len(), batch.size_hint()), (599, (599, Some(599))));
    proxy.once(Way::ToClient, Pick::AnyOp, 1, Act::Hold);
    drop(batch);
    proxy.heal();
    assert_answered(&submit(&client, 600), 0);
    assert_eq!(server.received_of(op::SYNC).len(), 1_200);
}

#[test]
fn a_batch_is_not_passed_by_for_ever_by_callers_who_need_less_room() {
    let server = yes_server();
    let client = hurried(&server.connect_string()).max_in_flight(8).call_timeout(60 * SECOND);
    let client = client.connect().expect("connects");
    let over = std::sync::atomic::AtomicBool::new(false);
    thread::scope(|scope| {
        let _over = OverWhenDropped(&over);
        for _ in 0..4 {
            // Two on their way at any time.
            scope.spawn(|| {
                let get = || client.submit(ops::GetData::new("/a")).expect("room");
                let mut before = get();
                while !over.load(std::sync::atomic::Ordering::Relaxed) {
                    let next = get();
                    before.wait().expect("yes");
                    before = next;
                }
                before.wait().expect("yes");
            });
        }
        server.wait_for(op::GET_DATA, 100);
        assert_answered(&client.submit_all(syncs(40)).expect("room").wait(), 0);
    });
}

#[test]
fn batches_of_many_threads_get_their_own_answers_in_order() {
    let server = yes_server();
    let client = hurried(&server.connect_string()).max_in_flight(500).connect().expect("connects");
    thread::scope(|scope| {
        for thread in 0..8 {
            let client = &client;
            scope.spawn(move || {
                for round in 0..10 {
                    let name = |n: usize| format!("/{thread}-{round}-{n}");
                    let count = 1 + (thread * 97 + round * 41) % 700;
                    let batch = client.submit_all((0..count).map(|n| ops::Sync::new(name(n))));
                    let one = client.submit(ops::Sync::new("/one")).expect("room");
                    let batch = batch.expect("room").wait();
                    assert_eq!(batch.len(), count);
                    for (n, path) in batch.into_iter().enumerate() {
                        assert_eq!(path.expect("yes"), name(n));
                    }
                    assert_eq!(one.wait().expect("yes"), "/one");
                }
            });
        }
    });
    assert_eq!(server.connections(), 1);
}

#[test]
fn close_in_the_middle_leaves_nobody_waiting() {
    let server = first(300, |peer, requests| {
        // One write, so that the replies of the second part arrive with those of the first.
        peer.raw(&requests[..280].iter().flat_map(answer).collect::<Vec<_>>());
        peer.hang();
    });
    let builder = hurried(&server.connect_string()).max_in_flight(300);
    let client = builder.connect().expect("connects");
    let start = Instant::now();
    thread::scope(|scope| {
        let mut batch = client.submit_all(syncs(300)).expect("room");
        // The first part: the second waits for all of its answers.
        let answered: Vec<_> = batch.by_ref().take(256).collect();
        assert_answered(&answered, 0);
        let waits_for_answers = scope.spawn(move || batch.wait());
        let waits_for_room = scope.spawn(|| client.submit_all(syncs(300)).map(|all| all.wait()));
        // Some may be handed over before the close, some find no room until then.
        thread::sleep(SECOND / 20);
        let _ = client.close_timeout(SECOND / 10);
        let ended = waits_for_answers.join().expect("no panic");
        assert_answered(&ended[..24], 256);
        assert_eq!(ended.len(), 300 - 256);
        for ended in &ended[24..] {
            assert!(matches!(ended, Err(Error::Closed { sent: true, .. })), "{ended:?}");
        }
        match waits_for_room.join().expect("no panic") {
            Ok(ended) => {
                assert_eq!(ended.len(), 300);
                assert!(ended.iter().all(|ended| matches!(ended, Err(Error::Closed { .. }))));
            }
            Err(error) => assert!(matches!(error, Error::Closed { sent: false, .. }), "{error}"),
        }
    });
    assert!(start.elapsed() < soon(), "{:?}", start.elapsed());
}

#[test]
fn batch_with_a_request_that_is_too_large_or_that_watches_is_refused_and_nothing_of_it_is_sent() {
    let server = yes_server();
    let client = hurried(&server.connect_string()).max_request(1_000).connect().expect("connects");
    let set = |path: &'static str, len| ops::SetData::new(path, vec![7; len]);
    let refused = client.submit_all([set("/a", 10), set("/b", 2_000)]).map(drop);
    assert!(matches!(&refused, Err(Error::Invalid { at, .. }) if at.to_string().ends_with("/b")));
    let watching = [ops::Exists::new("/a"), ops::Exists::new("/b").watch(|_| {})];
    let refused = client.submit_all(watching).map(drop);
    assert!(matches!(&refused, Err(Error::Invalid { at, .. }) if at.to_string().ends_with("/b")));
    assert_eq!(client.watch_count(), 0);
    // The limit is of each request, not of the batch.
    let batch = client.submit_all((0..10).map(|_| set("/a", 900))).expect("sound").wait();
    assert!(batch.iter().all(Result::is_ok));
}
