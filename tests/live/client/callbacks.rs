//! What user code may do on the event thread: block, panic, call the client, close it, drop its
//! last handle.

use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::thread;
use std::time::{Duration, Instant};

use zookeeper_blocking::{Client, CreateMode, EventKind, Version, WatchMode, op};

use crate::fixtures::clients;
use crate::fixtures::clients::{client, patience, soon};
use crate::support::process;
use crate::support::process::test_name;
use crate::support::server::fresh_chroot;
use crate::support::wait::eventually;

#[track_caller]
fn next<T>(receiver: &Receiver<T>) -> T {
    receiver.recv_timeout(patience()).expect("the callback runs")
}

#[test]
fn callback_that_blocks_holds_up_nobody_but_later_callbacks() {
    let chroot = fresh_chroot();
    let zk = clients::builder(&chroot.connect_string())
        .session_timeout(Duration::from_secs(4))
        .connect()
        .expect("serves");
    let id = zk.session_id();
    assert_eq!(zk.session_timeout(), Duration::from_secs(4));
    zk.create("/a", "", CreateMode::Ephemeral).expect("new");
    let (release, held) = channel::<()>();
    let (sender, receiver) = channel();
    zk.call(op::Exists::new("/a").watch(move |_| {
        let _ = sender.send(());
        let _ = held.recv();
    }))
    .expect("serves");
    let watch = zk.add_watch("/a", WatchMode::Persistent).expect("there");
    zk.set_data("/a", "", Version::Any).expect("there");
    next(&receiver);
    // Blocked from here on, for longer than the session lives without pings.
    let start = Instant::now();
    let (done, completed) = channel();
    zk.submit_with(op::Exists::new("/a"), move |_| {
        let _ = done.send(());
    })
    .expect("room");
    while start.elapsed() < Duration::from_secs(6) {
        zk.set_data("/a", "", Version::Any).expect("others go on");
        let event = watch.recv_timeout(patience()).expect("handles go on");
        assert_eq!(event.kind, EventKind::DataChanged);
        thread::sleep(Duration::from_millis(50));
    }
    assert_eq!(completed.try_recv().ok(), None);
    drop(release);
    next(&completed);
    assert_eq!(zk.session_id(), id);
    assert_eq!(zk.exists("/a").expect("serves").map(|stat| stat.ephemeral_owner), Some(id));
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
    zk.close().expect("serves");
    assert_eq!(next(&receiver), 4);
    drop(listener);
}

#[test]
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
    let zk = client(&fresh_chroot());
    zk.create("/a", "", CreateMode::Persistent).expect("new");
    let other = zk.clone();
    let (sender, receiver) = channel();
    let start = Instant::now();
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
    assert!(start.elapsed() < soon(), "{:?}", start.elapsed());
    let none = receiver.recv_timeout(patience());
    assert_eq!(none.map(|(kind, _)| kind), Err(RecvTimeoutError::Disconnected));
}

#[test]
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
