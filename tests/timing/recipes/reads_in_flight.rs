//! What the reads of one client make a server hold, for each way to read.

use std::thread;
use std::time::Duration;

use zookeeper_blocking::recipes::Cache;
use zookeeper_blocking::{Client, Version, op as ops};

use super::env::{HOUR, TestEnv};
use crate::in_virtual_time;
use crate::support::proxy::Way;

const LARGE: usize = 300_000;

fn paths(parent: &str, count: usize) -> Vec<String> {
    (0..count).map(|n| format!("/app/{parent}/{n:03}")).collect()
}

fn submit_each(client: &Client, paths: &[String]) {
    let pending: Vec<_> = paths.iter().map(|path| client.submit(ops::GetData::new(path))).collect();
    pending.into_iter().for_each(|it| drop(it.expect("room").wait().expect("there")));
}

/// Reads the nodes, or all of `/app`.
type Read = fn(&Client, &[String]);

const WAYS: [(&str, Read); 6] = [
    ("cache", |client, _| drop(Cache::open(client, "/app").expect("read"))),
    ("walk", |client, _| assert!(client.walk("/app").into_iter().all(|node| node.is_ok()))),
    ("children", |client, _| drop(client.get_children_with_data("/app/tables").expect("read"))),
    ("get_many", |client, paths| {
        assert!(client.get_many(paths).unwrap().iter().all(Result::is_ok))
    }),
    ("submit", submit_each),
    ("threads", |client, paths| {
        thread::scope(|scope| {
            for path in paths {
                scope.spawn(move || client.get_data(path).expect("there"));
            }
        });
    }),
];

/// Lets a client read the small nodes, and the tables too if they `were_known`. Then gives the
/// tables `len` bytes. Passes the name of each way and the bytes of its merged replies to `check`.
fn with_each_way(were_known: bool, len: usize, check: fn(&str, usize)) {
    for (name, read) in WAYS {
        in_virtual_time(move |sim| {
            let env = TestEnv::new(sim);
            let writer = env.client();
            let (flags, tables) = (paths("flags", 200), paths("tables", 64));
            flags.iter().chain(&tables).for_each(|path| writer.ensure_path(path).expect("created"));
            let proxy = env.proxy();
            proxy.delay(Way::ToClient, Duration::from_millis(1));
            let builder = env.through(&proxy).session_timeout(HOUR).call_timeout(HOUR);
            let client = builder.connect().expect("serves");
            let known = if were_known { [&flags[..], &tables].concat() } else { flags };
            (0..3).for_each(|_| submit_each(&client, &known));
            for path in &tables {
                writer.set_data(path, vec![7; len], Version::Any).expect("there");
            }
            if were_known && len == LARGE {
                // A real server needs longer than this for the writes.
                thread::sleep(Duration::from_millis(150));
            } else {
                (0..2).for_each(|_| submit_each(&client, &known));
            }
            proxy.reset_counts();
            read(&client, &tables);
            check(name, proxy.merged_reply_bytes());
        });
    }
}

#[test]
fn large_nodes_are_not_merged_after_small_ones() {
    with_each_way(false, LARGE, |way, bytes| assert!(bytes < LARGE, "{way}: {bytes}"));
}

#[test]
fn at_most_four_nodes_are_merged_that_have_grown_since_they_were_read() {
    with_each_way(true, LARGE, |way, bytes| assert!(bytes < 5 * LARGE, "{way}: {bytes}"));
}

#[test]
fn small_nodes_that_were_read_before_are_merged() {
    with_each_way(true, 1_000, |way, bytes| assert!(bytes > 48 * 1_000, "{way}: {bytes}"));
}

#[test]
fn cache_reads_long_lists_in_the_form_that_a_server_shares() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let writer = env.client();
        for parent in ["a", "b", "c"] {
            writer.ensure_path(&format!("/app/{parent}")).expect("created");
            let created = writer.write_many(paths(parent, 101).into_iter().map(ops::Create::new));
            assert!(created.iter().all(Result::is_ok));
        }
        let proxy = env.proxy();
        let client = env.through(&proxy).connect().expect("serves");
        assert_eq!(Cache::open(&client, "/app").expect("read").len(), 307);
        let lists = proxy.counts().to_server.ops[&crate::support::wire::op::GET_CHILDREN2];
        assert_eq!(lists, 3);
    });
}
