//! What a client reports about itself is never older than a reply or a state that the program
//! already has.

use std::hint::spin_loop;
use std::sync::mpsc::channel;
use std::thread;
use std::time::Duration;

use zookeeper_blocking::{SessionState, op as ops};

use crate::fixtures::{States, hurried, yes, yes_server};
use crate::support::process::{self, test_name};
use crate::support::proxy::Proxy;
use crate::support::scripted::Scripted;

#[test]
fn last_zxid_is_no_older_than_the_answer_of_a_callback() {
    const CREATES: usize = 2_000;
    let server = Scripted::start(|_, peer| {
        peer.handshake();
        let mut zxid = 10;
        peer.serve(|request| {
            zxid += 1;
            (zxid, 0, yes(request).2)
        });
    });
    let client = hurried(&server.connect_string()).connect().expect("connects");
    let (sender, receiver) = channel();
    for _ in 0..CREATES {
        let (sender, weak) = (sender.clone(), client.downgrade());
        let done = move |created: Result<ops::Created, _>| {
            let last = weak.upgrade().map(|client| client.last_zxid());
            // The test may have failed by now.
            let _ = sender.send((created.expect("yes").zxid, last.expect("not closed")));
        };
        client.submit_with(ops::Create::new("/a"), done).expect("queued");
    }
    for (zxid, last) in receiver.iter().take(CREATES) {
        assert!(last >= zxid, "{last} after the answer to {zxid}");
    }
}

#[test]
fn client_that_is_connected_names_its_server() {
    let server = yes_server();
    for _ in 0..50 {
        let client = hurried(&server.connect_string()).start().expect("threads");
        while client.state() != SessionState::Connected {
            spin_loop();
        }
        assert_eq!(client.connected_host(), Some(server.connect_string()));
        assert_eq!(client.connected_address(), Some(server.address()));
    }
}

#[test]
fn address_of_a_host_name_is_that_of_the_connection_and_ends_with_it() {
    let server = yes_server();
    let at = format!("localhost:{}", server.address().port());
    let client = hurried(&at).connect().expect("connects");
    assert_eq!(client.connected_host(), Some(at));
    assert_eq!(client.connected_address(), Some(server.address()));
    client.close().expect("closes");
    assert_eq!(client.connected_address(), None);
}

#[test]
fn server_that_was_lost_is_named_no_more() {
    let server = yes_server();
    let proxy = Proxy::start(server.address());
    let (builder, mut states) = States::of(hurried(&proxy.connect_string()));
    let client = builder.connect().expect("connects");
    proxy.refuse();
    proxy.cut();
    states.wait_for(SessionState::Disconnected);
    assert_eq!((client.connected_host(), client.connected_address()), (None, None));
}

#[test]
fn listener_that_was_removed_is_not_called_with_a_state_that_was_queued_before() {
    let server = yes_server();
    let proxy = Proxy::start(server.address());
    let client = hurried(&proxy.connect_string()).connect().expect("connects");
    // Returns once the event thread has reported all states so far.
    let await_events = || {
        let (done, is_done) = channel();
        let sent = client.submit_with(ops::GetData::new("/a"), move |_| {
            let _ = done.send(());
        });
        sent.expect("queued");
        is_done.recv().expect("called after all states");
    };
    await_events();
    let (called, calls) = channel();
    let (go_on, may_go_on) = channel::<()>();
    let listener = client.add_listener(move |state| {
        let _ = called.send(state);
        let _ = may_go_on.recv();
    });
    proxy.cut();
    assert_eq!(calls.recv(), Ok(SessionState::Disconnected));
    client.get_data("/a").expect("connected again, which is queued for the listener");
    drop(listener);
    drop(go_on);
    await_events();
    assert_eq!(calls.try_iter().count(), 0);
}

/// Takes its time for the line about the first connection.
struct SlowLogger;

impl log::Log for SlowLogger {
    fn enabled(&self, _: &log::Metadata<'_>) -> bool {
        true
    }

    fn log(&self, record: &log::Record<'_>) {
        if record.args().to_string().ends_with(": connected") {
            thread::sleep(Duration::from_millis(100));
        }
    }

    fn flush(&self) {}
}

#[test]
fn listener_is_not_called_with_the_state_that_connect_has_waited_for() {
    process::alone(
        test_name!("listener_is_not_called_with_the_state_that_connect_has_waited_for"),
        || {
            log::set_logger(&SlowLogger).expect("there is no other");
            log::set_max_level(log::LevelFilter::Info);
            let server = yes_server();
            let client = hurried(&server.connect_string()).connect().expect("connects");
            let (called, calls) = channel();
            let _listener = client.add_listener(move |state| _ = called.send(state));
            client.close().expect("acknowledged");
            assert_eq!(calls.iter().collect::<Vec<_>>(), [SessionState::Closed]);
        },
    );
}
