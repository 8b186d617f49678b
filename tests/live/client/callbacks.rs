//! What user code may do on the event thread: panic, call the client, close it, drop its last
//! handle.

use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::Duration;

use zookeeper_blocking::{Client, CreateMode, EventKind, Version, WatchMode, op};

use crate::fixtures::clients;
use crate::fixtures::clients::{client, patience};
use crate::support::process;
use crate::support::process::test_name;
use crate::support::server::fresh_chroot;
use crate::support::wait::eventually;

#[track_caller]
fn next<T>(receiver: &Receiver<T>) -> T {
    receiver.recv_timeout(patience()).expect("the callback runs")
}

#[test]
fn callback_that_panics_takes_nothing_down() {
    let zk = client(&fresh_chroot());
    zk.create("/a", "", CreateMode::Persistent).expect("new");
    let (sender, receiver) = channel();
    let mut count = 0;
    zk.add_watch_with("/a", WatchMode::Persistent, move |_| {
        count += 1;
        let _ = sender.send(count);
        panic!("on purpose, {count}");
    })
    .expect("there");
    let listener = zk.add_listener(|state| panic!("on purpose, {state}"));
    for n in 1..4 {
        zk.submit_with(op::Exists::new("/a"), |_| panic!("on purpose")).expect("room");
        zk.set_data("/a", "", Version::Any).expect("there");
        assert_eq!(next(&receiver), n);
    }
    let (done, completed) = channel();
    zk.submit_with(op::Exists::new("/a"), move |_| {
        let _ = done.send(());
    })
    .expect("room");
    next(&completed);
    // Hears `Closed`, and its panic is the last of four kinds.
    zk.close_timeout(patience()).expect("serves");
    assert_eq!(next(&receiver), 4);
    drop(listener);
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn callback_may_make_calls_that_block_and_set_watches() {
    let zk = client(&fresh_chroot());
    zk.create("/a", "0", CreateMode::Persistent).expect("new");
    let (sender, receiver) = channel();
    let weak = zk.downgrade();
    // Arms itself again, and reads, each time.
    fn again(zk: &Client, sender: std::sync::mpsc::Sender<Vec<u8>>) {
        let weak = zk.downgrade();
        let telling = sender.clone();
        let callback = move |event: zookeeper_blocking::WatchedEvent| {
            if let (EventKind::DataChanged, Some(zk)) = (event.kind, weak.upgrade()) {
                again(&zk, sender);
            }
        };
        let (data, _) = zk.call(op::GetData::new("/a").watch(callback)).expect("there");
        let _ = telling.send(data);
    }
    again(&zk, sender);
    assert_eq!(next(&receiver), b"0");
    for n in 1..20 {
        zk.set_data("/a", n.to_string(), Version::Any).expect("there");
        assert_eq!(next(&receiver), n.to_string().into_bytes());
    }
    // Handles may be waited on even there: their events come past the event thread.
    let (sender, receiver) = channel();
    zk.submit_with(op::Exists::new("/a"), move |_| {
        let zk = weak.upgrade().expect("the test has a handle");
        let (_, _, watch) = zk.watch_data("/a").expect("there");
        zk.set_data("/a", "x", Version::Any).expect("there");
        let pending = zk.submit(op::Sync::new("/a")).expect("room");
        let event = watch.recv_timeout(patience());
        let _ = sender.send((event.is_ok(), pending.wait().is_ok()));
    })
    .expect("room");
    assert_eq!(next(&receiver), (true, true));
}

#[test]
fn callback_may_close_the_client() {
    let chroot = fresh_chroot();
    // A close that waited for its own callback would outlast the test's patience.
    let zk = clients::builder(&chroot.connect_string()).close_timeout(10 * patience());
    let zk = zk.connect().expect("serves");
    zk.create("/a", "", CreateMode::Persistent).expect("new");
    let other = zk.clone();
    let (sender, receiver) = channel();
    let callback = move |event: zookeeper_blocking::WatchedEvent| {
        let _ = sender.send((event.kind, other.close()));
    };
    zk.call(op::GetData::new("/a").watch(callback)).expect("there");
    zk.set_data("/a", "", Version::Any).expect("there");
    let (kind, closed) = next(&receiver);
    assert_eq!(kind, EventKind::DataChanged);
    closed.expect("the server acknowledges");
    zk.close().expect("closed already");
    assert!(zk.exists("/a").is_err());
    let none = receiver.recv_timeout(patience());
    assert_eq!(none.map(|(kind, _)| kind), Err(RecvTimeoutError::Disconnected));
}

#[test]
#[cfg(target_os = "linux")]
fn callback_may_drop_the_last_handle() {
    process::alone(test_name!("callback_may_drop_the_last_handle"), || {
        let own = || process::thread_names().iter().filter(|name| name.starts_with("zk-")).count();
        let zk = client(&fresh_chroot());
        zk.create("/own", "", CreateMode::Ephemeral).expect("new");
        // A thread sets its own name after it has started.
        eventually("both threads run", patience(), || own() >= 2);
        let (go, gone) = channel::<()>();
        let (sender, receiver) = channel();
        let last = zk.clone();
        zk.submit_with(op::Exists::new("/own"), move |_| {
            let _ = gone.recv();
            drop(last);
            let _ = sender.send(());
        })
        .expect("room");
        drop(zk);
        drop(go);
        next(&receiver);
        eventually("the threads are gone", Duration::from_secs(1), || own() == 0);
    });
}
