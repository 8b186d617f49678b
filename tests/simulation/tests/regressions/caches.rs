//! Faults that the simulation has found, each caused by hand.

use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

use zookeeper_blocking::recipes::cache::GlobChange;
use zookeeper_blocking::recipes::value::{ConfigurationProblem, from_text};
use zookeeper_blocking::recipes::{Cache, ChildrenWatch, Configuration, Glob};
use zookeeper_blocking::testing::{Direction, Ensemble, Release};
use zookeeper_blocking::{Client, CreateMode, Error, Version};

const PATIENCE: Duration = Duration::from_secs(60);

#[test]
fn configuration_continues_after_a_value_that_exceeds_max_reply() {
    zookeeper_sim::check(5, |sim| {
        let zk = sim.ensemble(Ensemble::builder());
        let client = Client::builder(&zk.connect_string()).max_reply(4_000).connect().unwrap();
        client.create("/limit", "1", CreateMode::Persistent).unwrap();
        let limit = Configuration::<u32>::open(&client, "/limit", from_text).unwrap();

        client.set_data("/limit", [b'0'; 5_000], Version::Any).unwrap();
        sim.eventually("the problem is reported", PATIENCE, || limit.problem().is_some());
        let problem = limit.problem();
        client.set_data("/limit", "2", Version::Any).unwrap();

        sim.eventually("the next value arrives", PATIENCE, || *limit.get() == 2);
        assert!(matches!(problem, Some(ConfigurationProblem::Unreadable(Error::TooLarge { .. }))));
        assert!(limit.problem().is_none());
    });
}

#[test]
fn callback_gets_other_children_that_have_the_same_zxid_after_a_restore() {
    zookeeper_sim::check(5, |sim| {
        let zk = sim.ensemble(Ensemble::builder());
        let client = zk.client().unwrap();
        client.create("/jobs", "", CreateMode::Persistent).unwrap();
        let names = Arc::new(Mutex::new(Vec::new()));
        let (watch, seen) = (ChildrenWatch::new(&client, "/jobs").unwrap(), names.clone());
        let callback = watch.on_change(move |children| {
            *seen.lock().unwrap() = children.unwrap().unwrap().names;
        });
        let _subscription = callback.unwrap();

        let copy = zk.snapshot();
        let deploy = |name: &str| {
            let path = format!("/jobs/{name}");
            zk.client().unwrap().create(&path, "", CreateMode::Persistent).unwrap();
            sim.eventually("the callback gets it", PATIENCE, || *names.lock().unwrap() == [name]);
            zk.node("/jobs").unwrap().stat
        };
        let before = deploy("old");
        zk.restore(&copy).unwrap();
        assert_eq!(deploy("new"), before);
    });
}

#[test]
fn glob_reports_an_unclear_list_although_its_node_is_gone_in_the_next_session() {
    zookeeper_sim::check(5, |sim| {
        let zk = sim.ensemble(Ensemble::builder());
        let client = zk.client().unwrap();
        client.ensure_path("/jobs/first").unwrap();
        let saved = Glob::open(&client, "/jobs/*").unwrap().wait(0).unwrap().zxid;
        client.delete("/jobs/first", Version::Any).unwrap();

        let glob = Glob::open(&client, "/jobs/*").unwrap();
        client.delete("/jobs", Version::Any).unwrap();
        zk.expire(client.session().unwrap().id()).unwrap();
        thread::sleep(PATIENCE);

        let news = glob.try_wait(saved).unwrap().map(|news| news.changes);
        assert_eq!(news, Some(vec![GlobChange::Unclear { path: "/jobs".into() }]));
    });
}

#[test]
fn callback_leaves_no_watch_if_an_event_follows_a_reconnect() {
    zookeeper_sim::check(5, |sim| {
        let zk = sim.ensemble(Ensemble::builder());
        let client = zk.client().unwrap();
        client.create("/jobs", "", CreateMode::Persistent).unwrap();
        // The reconnect and the event wait for the event thread together.
        let _slow = client.add_listener(|_| thread::sleep(Duration::from_secs(5)));
        let subscription = ChildrenWatch::new(&client, "/jobs").unwrap().on_change(drop).unwrap();
        thread::sleep(PATIENCE);

        zk.members()[0].restart().unwrap();
        zk.client().unwrap().create("/jobs/new", "", CreateMode::Persistent).unwrap();
        thread::sleep(PATIENCE);
        drop(subscription);

        sim.eventually("no watch is left", PATIENCE, || zk.watches().is_empty());
    });
}

#[test]
fn fresh_cache_shows_a_root_that_is_created_during_a_comparison() {
    for release in [Release::V3_4, Release::V3_9] {
        zookeeper_sim::check(3, |sim| {
            let zk = sim.ensemble(Ensemble::builder().release(release));
            let (proxy, writer) = (zk.proxy().unwrap(), zk.client().unwrap());
            let client = proxy.client().unwrap();
            proxy.delay(Direction::ToServer, Duration::from_secs(1));
            // The first comparison begins 20 s after the first read, and takes a second or two.
            for after in (17_000..24_000).step_by(250).map(Duration::from_millis) {
                let root = format!("/after-{}", after.as_millis());
                let cache = Cache::open(&client, &root).unwrap();
                thread::sleep(after);
                writer.create(&root, "", CreateMode::Persistent).unwrap();
                client.sync("/").unwrap();
                cache.wait_fresh(PATIENCE).unwrap();
                assert!(cache.get(&root).is_some(), "{root}");
            }
        });
    }
}

#[test]
fn cache_stays_fresh_during_a_comparison_that_finds_nothing() {
    for release in [Release::V3_4, Release::V3_9] {
        zookeeper_sim::check(3, |sim| {
            let proxy = sim.ensemble(Ensemble::builder().release(release)).proxy().unwrap();
            let client = proxy.client().unwrap();
            client.ensure_path("/jobs/first").unwrap();
            let cache = Cache::open(&client, "/jobs").unwrap();
            cache.wait_fresh(PATIENCE).unwrap();
            proxy.delay(Direction::ToServer, Duration::from_secs(1));
            let reads = || client.stats().operations.values().map(|it| it.ok).sum::<u64>();
            let before = reads();
            for _ in 0..300 {
                thread::sleep(Duration::from_millis(100));
                assert!(cache.is_fresh());
            }
            assert!(reads() > before, "there was no comparison");
        });
    }
}
