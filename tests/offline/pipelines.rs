//! Requests that depend on earlier ones, when one of those is lost or never sent.

use std::sync::{Mutex, mpsc};
use std::time::Duration;

use zookeeper_blocking::{
    Applied, Client, Error, Transaction, Version, WhenDisconnected, WhenFull, op as ops,
};

use crate::fixtures::{hurried, serve_yes, yes};
use crate::support::ports;
use crate::support::scripted::{HANDSHAKE, Scripted};
use crate::support::wait::scaled;
use crate::support::wire::{In, Out, code, op};

#[test]
fn nothing_of_a_pipeline_is_done_after_something_was_lost() {
    // More than the sockets hold: the last requests are not sent when the connection is cut.
    const PARTS: usize = 3_000;
    let server = Scripted::start(|number, peer| {
        if number > 0 {
            return serve_yes(peer);
        }
        peer.handshake();
        peer.expect(op::SET_DATA);
    });
    let client = hurried(&server.connect_string()).connect().expect("connects");
    let pipeline = client.pipeline();
    let part = |n| ops::SetData::new(format!("/parts/{n}"), vec![7; 4096]);
    let parts: Vec<_> = (0..PARTS).map(|n| pipeline.submit(part(n)).expect("queued")).collect();
    let ready = pipeline.submit(ops::Create::new("/ready")).expect("queued");
    let lost = parts.into_iter().map(|part| part.wait()).filter(Result::is_err).count();
    assert_eq!(lost, PARTS, "the server answered none");
    let error = ready.wait().expect_err("behind what was lost");
    assert!(matches!(error, Error::ConnectionLoss { sent: false, .. }), "{error:?}");

    // Other handles wait for the next connection, this one never again.
    client.get_data("/a").expect("served");
    let error = pipeline.create("/ready", "", ops::CreateMode::Persistent).expect_err("cut off");
    assert_eq!(error.applied(), Applied::No);
    assert_eq!(server.received_of(op::CREATE).len(), 0);
    client.pipeline().set_data("/parts/0", "", Version::Any).expect("a new one is served");
}

#[test]
fn nothing_of_a_pipeline_is_done_after_something_was_never_sent() {
    let listener = ports::listen();
    let address = listener.local_addr().expect("it listens");
    // Accepts connections from now on, but greets nobody yet.
    let client = hurried(&address.to_string()).start().expect("starts");
    let late = || {
        let pipeline = client.pipeline();
        let part = ops::SetData::new("/part", "new");
        let part = pipeline.with_timeout(Duration::from_millis(20)).submit(part).expect("queued");
        let error = part.wait().expect_err("no server");
        assert!(matches!(error, Error::Timeout { sent: false, .. }), "{error:?}");
        pipeline
    };
    let dropped = || {
        let pipeline = client.pipeline();
        drop(pipeline.submit(ops::GetData::new("/part")).expect("queued"));
        pipeline
    };
    let ready = |pipeline: Client| pipeline.submit(ops::Create::new("/ready")).expect("queued");
    let behind = [ready(late()), ready(dropped())];
    let server = Scripted::on(listener, |_, peer| serve_yes(peer));
    for ready in behind {
        let error = ready.wait().expect_err("behind what was never sent");
        assert!(matches!(error, Error::ConnectionLoss { sent: false, .. }), "{error:?}");
    }
    client.get_data("/a").expect("other handles are served");
    assert_eq!(server.received_of(op::CREATE).len(), 0);
}

#[test]
fn nothing_of_a_pipeline_is_done_after_something_was_refused_for_want_of_a_connection() {
    let listener = ports::listen();
    let address = listener.local_addr().expect("it listens").to_string();
    let builder = hurried(&address).when_disconnected(WhenDisconnected::Fail);
    let client = builder.start().expect("starts");
    let pipeline = client.pipeline();
    pipeline.set_data("/part", "new", Version::Any).expect_err("no connection");
    let server = Scripted::on(listener, |_, peer| serve_yes(peer));
    client.wait_connected(scaled(Duration::from_secs(20))).expect("connects");
    let error = pipeline.create("/ready", "", ops::CreateMode::Persistent).expect_err("cut off");
    assert!(matches!(error, Error::ConnectionLoss { sent: false, .. }), "{error:?}");
    assert_eq!(server.received_of(op::CREATE).len(), 0);
}

#[test]
fn nothing_of_a_batch_is_sent_after_a_part_that_was_refused() {
    // The server answers nothing until all is submitted. Only the first 256 and the last few would
    // find a place.
    let (submitted, is_submitted) = mpsc::channel::<()>();
    let is_submitted = Mutex::new(is_submitted);
    let server = Scripted::start(move |_, peer| {
        peer.handshake();
        let _ = is_submitted.lock().map(|is_submitted| is_submitted.recv());
        peer.serve(yes);
    });
    let builder = hurried(&server.connect_string()).max_in_flight(300).when_full(WhenFull::Fail);
    let client = builder.connect().expect("connects");
    let parts = (0..520).map(|n| ops::SetData::new(format!("/parts/{n}"), "new"));
    let all = client.pipeline().submit_all(parts).expect("the first part has room");
    drop(submitted);
    let (sent, refused) = (all.wait(), 256);
    assert!(sent[..refused].iter().all(Result::is_ok));
    for (n, ended) in sent.iter().enumerate().skip(refused) {
        assert!(matches!(ended, Err(Error::Busy { .. })), "{n}: {ended:?}");
    }
    assert_eq!(server.received_of(op::SET_DATA).len(), refused);
}

#[test]
fn bulk_write_in_a_pipeline_applies_nothing_before_what_has_to_be_sent_again() {
    const COUNT: usize = 600;
    let (applied, order) = mpsc::channel();
    let applied = Mutex::new(applied);
    let server = Scripted::start(move |_, peer| {
        peer.handshake();
        peer.serve(|request| {
            if request.op != op::MULTI {
                return yes(request);
            }
            let (mut deletes, mut paths) = (In(&request.body), Vec::new());
            while deletes.i32() == op::DELETE {
                deletes.take(5);
                paths.push(deletes.string());
                deletes.i32();
            }
            // The first node of all does not exist, so the others of its transaction stay.
            let is_refused = paths.iter().any(|path| path == "/0");
            let result = |out: Out, n| match is_refused {
                true if n == 0 => out.i32(-1).bool(false).i32(code::NO_NODE).i32(code::NO_NODE),
                true => out.i32(-1).bool(false).i32(-2).i32(-2),
                false => out.i32(op::DELETE).bool(false).i32(0),
            };
            let results = (0..paths.len()).fold(Out::new(), result);
            if !is_refused {
                let applied = applied.lock().expect("no panic");
                paths.into_iter().for_each(|path| applied.send(path).expect("the test runs"));
            }
            (8, 0, results.i32(-1).bool(true).i32(-1).0)
        });
    });
    let client = hurried(&server.connect_string()).connect().expect("connects");
    let results =
        client.pipeline().write_many((0..COUNT).map(|n| ops::Delete::new(format!("/{n}"))));
    assert!(results[0].as_ref().is_err_and(Error::is_no_node));
    assert!(results[1..].iter().all(Result::is_ok));
    let expected: Vec<_> = (1..COUNT).map(|n| format!("/{n}")).collect();
    assert_eq!(order.try_iter().collect::<Vec<_>>(), expected);
}

#[test]
fn nothing_of_a_pipeline_is_done_after_a_batch_of_which_a_part_was_never_sent() {
    // The server answers nothing until the batch is submitted, so its second part finds no place.
    let (submitted, is_submitted) = mpsc::channel::<()>();
    let is_submitted = Mutex::new(is_submitted);
    let server = Scripted::start(move |_, peer| {
        peer.handshake();
        let _ = is_submitted.lock().map(|is_submitted| is_submitted.recv());
        peer.serve(yes);
    });
    let client = hurried(&server.connect_string()).max_in_flight(300).connect().expect("connects");
    let pipeline = client.pipeline();
    let parts = (0..520).map(|n| ops::SetData::new(format!("/parts/{n}"), "new"));
    let hasty = pipeline.with_timeout(Duration::from_millis(200));
    let parts = hasty.submit_all(parts).expect("the first part has room");
    drop(submitted);
    // Its caller has not read the results yet.
    let error = pipeline.create("/ready", "", ops::CreateMode::Persistent).expect_err("cut off");
    assert!(matches!(error, Error::ConnectionLoss { sent: false, .. }), "{error:?}");
    assert!(parts.wait()[256..].iter().all(|part| matches!(part, Err(Error::Timeout { .. }))));
    assert_eq!(server.received_of(op::CREATE).len(), 0);
    client.get_data("/a").expect("other handles are served");
}

#[test]
fn what_comes_before_something_that_was_never_sent_is_done() {
    let listener = ports::listen();
    let address = listener.local_addr().expect("it listens");
    // Accepts connections from now on, but greets nobody yet.
    let client = hurried(&address.to_string()).start().expect("starts");
    let set = |path: &str| ops::SetData::new(path.to_owned(), "new");
    let dropped = client.pipeline();
    let late = client.pipeline();
    let before = [&dropped, &late].map(|pipeline| pipeline.submit(set("/before")).expect("queued"));
    drop(dropped.submit(ops::GetData::new("/part")).expect("queued"));
    let (called, calls) = mpsc::channel();
    let hasty = late.with_timeout(Duration::from_millis(20));
    let callback = move |result| drop(called.send(result));
    hasty.submit_with(set("/part"), callback).expect("queued");
    let error = calls.recv().expect("called").expect_err("no server");
    assert!(matches!(error, Error::Timeout { sent: false, .. }), "{error:?}");
    let behind = [&dropped, &late].map(|pipeline| pipeline.submit(set("/behind")).expect("queued"));

    let server = Scripted::on(listener, |_, peer| serve_yes(peer));
    for before in before {
        before.wait().expect("it depends on nothing");
    }
    for behind in behind {
        let error = behind.wait().expect_err("behind what was never sent");
        assert!(matches!(error, Error::ConnectionLoss { sent: false, .. }), "{error:?}");
    }
    let done = server.received_of(op::SET_DATA);
    assert!(done.iter().all(|request| request.path() == "/before"), "{done:?}");
}

#[test]
fn empty_requests_complete_in_their_turn_and_are_not_sent() {
    let (submitted, is_submitted) = mpsc::channel::<()>();
    let is_submitted = Mutex::new(is_submitted);
    let server = Scripted::start(move |_, peer| {
        peer.handshake();
        let _ = is_submitted.lock().map(|is_submitted| is_submitted.recv());
        peer.serve(yes);
    });
    let client = hurried(&server.connect_string()).connect().expect("connects");
    let pipeline = client.pipeline();
    let (sender, completions) = mpsc::channel();
    fn submit<O: ops::Operation>(zk: &Client, op: O, name: u8, sender: &mpsc::Sender<(u8, bool)>) {
        let sender = sender.clone();
        zk.submit_with(op, move |result| _ = sender.send((name, result.is_ok()))).expect("queued");
    }
    submit(&pipeline, ops::SetData::new("/a", ""), 1, &sender);
    submit(&pipeline, Transaction::new(), 2, &sender);
    drop(pipeline.submit(Transaction::new()).expect("queued"));
    submit(&pipeline, ops::SetData::new("/b", ""), 3, &sender);
    submit(&pipeline, ops::MultiRead::new(), 4, &sender);
    // Other handles promise no order, so they do not wait.
    client.transaction().commit().expect("answered");
    drop(submitted);
    assert_eq!(Vec::from_iter(completions.iter().take(4)), [1, 2, 3, 4].map(|name| (name, true)));
    assert!(pipeline.submit_all([Transaction::new()]).expect("queued").all(|it| it.is_ok()));
    assert_eq!(server.received_of(op::MULTI).len(), 0);
}

#[test]
fn empty_transaction_fails_after_something_was_lost() {
    let server = Scripted::start(|number, peer| {
        if number > 0 {
            return serve_yes(peer);
        }
        peer.handshake();
        peer.expect(op::SET_DATA);
    });
    let pipeline = hurried(&server.connect_string()).connect().expect("connects").pipeline();
    let part = pipeline.submit(ops::SetData::new("/part", "new")).expect("queued");
    let error = pipeline.transaction().commit().expect_err("behind what was lost");
    assert!(matches!(error, Error::ConnectionLoss { sent: false, .. }), "{error:?}");
    part.wait().expect_err("lost");
}

#[test]
fn empty_transaction_at_the_start_of_a_pipeline_needs_no_server() {
    let silent = ports::listen();
    let address = silent.local_addr().expect("it listens").to_string();
    let client = hurried(&address).start().expect("starts");
    assert!(client.pipeline().transaction().commit().expect("answered").is_empty());
}

#[test]
fn empty_transaction_at_the_start_of_a_pipeline_does_not_wait_for_a_handshake() {
    let server = Scripted::start(|_, peer| {
        peer.read_connect();
        peer.hang();
    });
    let client = hurried(&server.connect_string()).start().expect("starts");
    server.wait_for(HANDSHAKE, 1);
    assert!(client.pipeline().transaction().commit().expect("answered").is_empty());
}
