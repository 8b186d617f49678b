//! A cache that has met a reply above `max_reply` recovers when the node has shrunk.

use std::thread;

use zookeeper_blocking::recipes::cache::{CacheEvent, GlobChange};
use zookeeper_blocking::recipes::{Cache, Glob};
use zookeeper_blocking::{Client, CreateMode, Error, Version};

use super::env::{LIMIT, PROMPTLY, TestEnv, ms, patience, promptly};
use crate::in_virtual_time;
use crate::support::wire::op;

const MAX_REPLY: usize = 2_000;

fn reader(env: &TestEnv) -> Client {
    Client::builder(&env.zk.connect_string()).max_reply(MAX_REPLY).connect().expect("serves")
}

/// Returns a client that has created `/tree/a` and `/tree/b`.
fn writer(env: &TestEnv) -> Client {
    let client = env.client();
    client.ensure_path("/tree/a").expect("created");
    client.ensure_path("/tree/b").expect("created");
    client
}

fn enlarge(writer: &Client) {
    writer.set_data("/tree/a", vec![0; 2 * MAX_REPLY], Version::Any).expect("there");
    thread::sleep(PROMPTLY);
}

#[test]
fn cache_and_its_events_continue_when_the_data_has_shrunk() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let writer = writer(&env);
        // The proxy of the second round makes the server one without persistent watches.
        for unknown_ops in [&[][..], &[op::ADD_WATCH]] {
            let proxy = env.proxy();
            proxy.forget_ops(unknown_ops);
            let client = env.through(&proxy).max_reply(MAX_REPLY).connect().expect("serves");
            let cache = Cache::open(&client, "/tree").expect("read");
            let events = cache.subscribe();
            enlarge(&writer);
            let waited = cache.wait_fresh(10 * patience());
            assert!(matches!(waited, Err(Error::TooLarge { .. })), "{waited:?}");
            assert_eq!(cache.len(), 3, "it keeps its nodes");

            writer.set_data("/tree/a", "small", Version::Any).expect("there");
            cache.wait_fresh(ms(30_000) + LIMIT).expect("it tries again");
            let seen: Vec<_> = events.try_iter().collect();
            assert!(
                matches!(&seen[..], [CacheEvent::Changed { node, .. }] if node.data == b"small"),
                "{seen:?}"
            );
            writer.set_data("/tree/b", "later", Version::Any).expect("there");
            events.recv_timeout(PROMPTLY).expect("it watches again");
        }
    });
}

#[test]
fn started_cache_fills_when_the_list_has_shrunk_and_backs_off_until_then() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let writer = writer(&env);
        let long = format!("/tree/{}", "n".repeat(MAX_REPLY));
        writer.create(&long, "", CreateMode::Persistent).expect("new");
        let proxy = env.proxy();
        let client = env.through(&proxy).max_reply(MAX_REPLY).connect().expect("serves");
        let opened = promptly("open", || Cache::open(&client, "/tree"));
        assert!(matches!(opened, Err(Error::TooLarge { .. })), "{opened:?}");

        let cache = Cache::start(&client, "/tree").expect("legal");
        thread::sleep(patience());
        proxy.reset_counts();
        thread::sleep(ms(300_000));
        let attempts = proxy.counts().to_server.ops[&op::ADD_WATCH];
        assert!((9..=10).contains(&attempts), "{attempts}");
        assert!(!cache.is_fresh());

        writer.delete(&long, Version::Any).expect("there");
        cache.wait_fresh(patience()).expect("it tries again");
        assert_eq!(cache.children("/tree").expect("there"), ["a", "b"]);
    });
}

#[test]
fn glob_reports_what_it_has_missed_in_order() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let writer = writer(&env);
        let glob = Glob::open(&reader(&env), "/tree/*").expect("read");
        let from = glob.zxid();
        enlarge(&writer);
        assert!(!glob.is_fresh());
        writer.set_data("/tree/b", "first", Version::Any).expect("there");
        thread::sleep(patience());
        writer.set_data("/tree/a", "second", Version::Any).expect("there");

        let mut zxid = from;
        for expected in ["first", "second"] {
            let news = glob.wait_timeout(zxid, patience()).expect("it tries again");
            let [GlobChange::Changed { node, .. }] = &news.changes[..] else { panic!("{news:?}") };
            assert_eq!(node.data, expected.as_bytes());
            zxid = news.zxid;
        }
    });
}
