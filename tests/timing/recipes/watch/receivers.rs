//! Watches with clones, with short timeouts, and in outages.

use std::sync::mpsc::channel;
use std::thread::{self, sleep};
use std::time::Instant;

use zookeeper_blocking::recipes::cache::GlobChange;
use zookeeper_blocking::recipes::watch::TryRecv;
use zookeeper_blocking::recipes::{
    Cache, ChildrenWatch, Configuration, DataWatch, Election, Glob, Party, SharedCount,
    value::from_text,
};
use zookeeper_blocking::{CreateMode, Error, Result, Version, op};

use super::env::{HOUR, LIMIT, PROMPTLY, TestEnv, assert_late, ms, patience, promptly};
use crate::in_virtual_time;
use crate::support::proxy::Way;

#[test]
fn wait_for_a_change_outlasts_a_quiet_time_and_an_outage() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        let zk = env.through(&proxy).connect().expect("serves");
        let (data, names) =
            (DataWatch::new(&zk, "/node").unwrap(), ChildrenWatch::new(&zk, "/node").unwrap());
        let count = SharedCount::new(&zk, "/node", 0).unwrap();
        let observer = Election::new(&zk, "/leader").unwrap().observe();
        data.recv().and(names.recv()).and(count.recv()).and(observer.recv()).expect("read");
        let cache = Cache::open(&zk, "/node").expect("read");
        let events = cache.subscribe();
        let members = Party::new(&zk, "/party").unwrap().open_cache().expect("read").subscribe();
        let glob = Glob::open(&zk, "/node").expect("read");
        let waits: [Box<dyn FnOnce() -> Result<()> + Send>; 7] = [
            Box::new(move || data.recv().map(drop)),
            Box::new(move || names.recv().map(drop)),
            Box::new(move || count.recv().map(drop)),
            Box::new(move || observer.recv().map(drop)),
            Box::new(move || events.recv().map(drop)),
            Box::new(move || members.recv().map(drop)),
            Box::new(move || glob.wait(glob.zxid()).map(drop)),
        ];
        let waits = waits.map(thread::spawn);
        sleep(2 * patience());
        proxy.refuse();
        proxy.cut();
        sleep(2 * patience());
        proxy.accept();
        assert_eq!(waits.iter().position(|wait| wait.is_finished()), None);

        let other = env.client();
        other.create("/node", 7_i32.to_be_bytes(), CreateMode::Persistent).expect("new");
        let _leadership = Election::new(&other, "/leader").unwrap().campaign().expect("alone");
        let _membership = Party::new(&other, "/party").unwrap().join().expect("joined");
        for wait in waits {
            wait.join().unwrap().expect("a change");
        }
    });
}

#[test]
fn first_read_of_a_configuration_ends_at_the_call_timeout() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        proxy.refuse();
        let zk = env.through(&proxy).call_timeout(LIMIT).start().expect("started");
        let opened = Configuration::<u32>::open(&zk, "/limit", from_text);
        assert!(matches!(opened, Err(Error::Timeout { .. })), "{opened:?}");
    });
}

#[test]
fn each_clone_receives_the_last_state() {
    in_virtual_time(|sim| {
        let zk = TestEnv::new(sim).client();
        let (count, names) =
            (SharedCount::new(&zk, "/node", 0).unwrap(), ChildrenWatch::new(&zk, "/node").unwrap());
        let (counts, lists) = ([count.clone(), count], [names.clone(), names]);
        for number in 1..3 {
            counts[0]
                .set(number)
                .and_then(|()| zk.ensure_path(&format!("/node/{number}")))
                .unwrap();
            for (count, list) in counts.iter().zip(&lists) {
                assert_eq!(count.recv_timeout(LIMIT).expect("a change"), number);
                let children = list.recv_timeout(LIMIT).expect("a change").expect("a node");
                assert_eq!(children.names.len(), number as usize);
            }
        }
    });
}

#[test]
fn each_clone_of_a_glob_reports_a_deletion_once() {
    in_virtual_time(|sim| {
        let zk = TestEnv::new(sim).client();
        zk.ensure_path("/svc/mail").expect("created");
        let glob = Glob::open(&zk, "/svc/*").expect("read");
        let zxid = glob.zxid();
        let clone = glob.clone();
        zk.delete("/svc/mail", Version::Any).expect("there");
        for reader in [&clone, &glob] {
            let changes = reader.wait_timeout(zxid, LIMIT).expect("the deletion").changes;
            assert!(matches!(changes[..], [GlobChange::Deleted { .. }]), "{changes:?}");
            assert_late(reader.wait_timeout(zxid, LIMIT));
            assert_late(glob.clone().wait_timeout(zxid, LIMIT));
        }
    });
}

#[test]
fn new_clone_continues_where_the_others_are_and_an_idle_one_reports_their_freshness() {
    in_virtual_time(|sim| {
        let zk = TestEnv::new(sim).client();
        zk.ensure_path("/node").expect("created");
        let watch = DataWatch::new(&zk, "/node").expect("legal");
        let clone = || watch.clone();
        assert!(!watch.is_fresh());
        clone().recv().expect("the first state");
        assert_late(clone().recv_timeout(LIMIT));
        assert!(watch.is_fresh());
        zk.set_data("/node", "new", Version::Any).expect("there");
        assert!(!watch.is_fresh());
        assert_eq!(clone().recv().expect("a change").expect("a node").data, b"new");
        assert!(watch.is_fresh());
    });
}

#[test]
fn loop_of_waits_below_a_round_trip_receives_and_keeps_its_timeout() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        let zk = env.through(&proxy).connect().expect("serves");
        let election = Election::new(&zk, "/leader").expect("legal");
        let _leadership = election.campaign().expect("alone");
        proxy.delay(Way::ToClient, ms(200));
        let (missing, names) =
            (DataWatch::new(&zk, "/missing").unwrap(), ChildrenWatch::new(&zk, "/leader").unwrap());
        let (count, observer) = (SharedCount::new(&zk, "/count", 0).unwrap(), election.observe());
        let waits: [&dyn Fn() -> Result<()>; 4] = [
            &|| missing.recv_timeout(ms(20)).map(drop),
            &|| names.recv_timeout(ms(20)).map(drop),
            &|| count.recv_timeout(ms(20)).map(drop),
            &|| observer.recv_timeout(ms(20)).map(drop),
        ];
        for wait in waits {
            let succeeds = |_| {
                let since = Instant::now();
                let received = wait();
                assert!(since.elapsed() < ms(100));
                received.is_ok()
            };
            assert!((0..100).any(succeeds));
        }
    });
}

#[test]
fn read_of_a_wait_without_time_is_finished_for_the_next_call() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        let zk = env.through(&proxy).connect().expect("serves");
        proxy.delay(Way::ToClient, ms(200));
        let missing = DataWatch::new(&zk, "/missing").unwrap();
        assert_late(missing.recv_timeout(ms(0)));
        sleep(ms(2_000));
        assert_eq!(missing.recv_timeout(ms(0)).expect("three round trips have passed"), None);
    });
}

#[test]
fn loop_of_short_waits_receives_inside_a_callback() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        let zk = env.through(&proxy).connect().expect("serves");
        proxy.delay(Way::ToClient, ms(200));
        let missing = DataWatch::new(&zk, "/missing").unwrap();
        let (sender, results) = channel();
        let poll = move |_| {
            let succeeds = |_| {
                sleep(ms(300));
                missing.recv_timeout(ms(20)).is_ok()
            };
            sender.send((0..10).any(succeeds)).expect("the test waits");
        };
        zk.submit_with(op::Exists::new("/"), poll).expect("room");
        assert_eq!(results.recv_timeout(patience()), Ok(true));
    });
}

#[test]
fn wait_without_time_reports_no_silent_server() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        let zk = env.through(&proxy).connect().expect("serves");
        proxy.delay(Way::ToClient, ms(200));
        let watch = DataWatch::new(&zk, "/").unwrap();
        for _ in 0..2 {
            let error = watch.recv_timeout(ms(0)).expect_err("the reply is on its way");
            assert!(error.is_timeout() && !error.is_connection(), "{error}");
        }
        assert!(watch.recv_timeout(ms(100)).expect_err("no reply in that time").is_connection());
        sleep(ms(200));
        assert!(watch.recv_timeout(ms(0)).expect("read meanwhile").is_some());
    });
}

#[test]
fn callbacks_of_several_watches_run_in_the_order_of_the_writes() {
    in_virtual_time(|sim| {
        let zk = TestEnv::new(sim).client();
        let paths = ["/c", "/a", "/d", "/b"];
        let (sender, calls) = channel();
        let _subscriptions = paths.map(|path| {
            zk.ensure_path(path).expect("created");
            let sender = sender.clone();
            DataWatch::new(&zk, path).unwrap().on_change(move |_| _ = sender.send(path)).unwrap()
        });
        let next = || paths.map(|_| calls.recv_timeout(patience()).expect("called"));
        assert_eq!(next(), paths);
        let reversed = ["/b", "/d", "/a", "/c"];
        let writes = zk.submit_all(reversed.map(|path| op::SetData::new(path, "new")));
        assert!(writes.expect("room").all(|written| written.is_ok()));
        assert_eq!(next(), reversed);
    });
}

#[test]
fn read_that_was_kept_gives_way_to_a_newer_state() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        let count =
            SharedCount::new(&env.through(&proxy).connect().expect("serves"), "/count", 0).unwrap();
        count.set(1).expect("answered");
        proxy.delay(Way::ToClient, ms(200));
        assert_late(count.recv_timeout(ms(20)));
        sleep(PROMPTLY);
        count.set(2).expect("answered");
        assert_eq!(count.recv().expect("a state"), 2);
    });
}

#[test]
fn poll_does_not_wait_for_a_connection_after_its_first_state() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        let zk = env.through(&proxy).connect().expect("serves");
        let (watch, observer) =
            (DataWatch::new(&zk, "/node").unwrap(), Election::new(&zk, "/node").unwrap().observe());
        let are_unchanged = || -> Result<_> {
            Ok([
                watch.try_recv()? == TryRecv::Unchanged,
                observer.try_recv()? == TryRecv::Unchanged,
            ])
        };
        assert_eq!(are_unchanged().expect("answered"), [false; 2]);
        let _leadership = Election::new(&zk, "/node").unwrap().campaign().expect("alone");
        proxy.refuse();
        proxy.cut();
        assert_eq!(promptly("the polls", are_unchanged).expect("no error"), [true; 2]);
        proxy.accept();
        zk.sync("/").expect("connected again");
        assert_eq!(are_unchanged().expect("answered"), [false; 2]);
        zk.close().expect("closed");
        assert!(watch.try_recv().is_err() && observer.try_recv().is_err());
    });
}

#[test]
fn new_connection_restarts_the_quiet_time_once() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        let watch =
            ChildrenWatch::new(&env.through(&proxy).connect().expect("serves"), "/").unwrap();
        let since = Instant::now();
        let waiter =
            thread::spawn(move || watch.wait_settled(ms(10_000), HOUR).map(|_| since.elapsed()));
        for _ in 0..2 {
            sleep(ms(6_000));
            proxy.cut();
        }
        let took = waiter.join().expect("no panic").expect("settled");
        assert!((ms(16_000)..ms(19_000)).contains(&took), "{took:?}");
    });
}
