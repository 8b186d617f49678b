//! Caches with a limit of depth.

use zookeeper_blocking::Version;
use zookeeper_blocking::recipes::Cache;

use crate::fixtures::clients::patience;
use crate::fixtures::locks::TestEnv;
use crate::recipes::cache::caches::next;
use crate::support::wait::eventually;
use crate::support::wire::op as ops;

fn paths(cache: &Cache) -> Vec<String> {
    cache.snapshot().iter().map(|(path, _)| path.to_string()).collect()
}

#[test]
fn depth_counts_from_the_root_of_the_cache() {
    let env = TestEnv::new();
    let client = env.client();
    client.ensure_path("/a/b/c").expect("created");
    for (root, depth, expected) in [
        ("/", 0, &["/"][..]),
        ("/", 2, &["/", "/a", "/a/b"]),
        ("/a", 0, &["/a"]),
        ("/a", 1, &["/a", "/a/b"]),
        ("/a", usize::MAX, &["/a", "/a/b", "/a/b/c"]),
    ] {
        assert_eq!(paths(&Cache::open_with_depth(&client, root, depth).expect("read")), expected);
        let started = Cache::start_with_depth(&client, root, depth).expect("legal");
        started.wait_fresh(patience()).expect("read");
        assert_eq!(paths(&started), expected);
    }
}

#[test]
fn nothing_below_the_depth_is_read() {
    let bytes = follow_children(&[]);
    assert!(bytes < LARGE_DATA.len(), "unchanged data was read again: {bytes} bytes");
}

#[test]
fn nothing_below_the_depth_is_read_with_one_shot_watches() {
    follow_children(&[ops::ADD_WATCH, ops::SET_WATCHES2]);
}

/// Follows one level through changes and an outage. Returns the bytes received after the outage.
fn follow_children(missing_ops: &[i32]) -> usize {
    // Any list of the grandchildren, or the data of `deep`, would exceed this many bytes.
    const DEEP_BYTES: usize = 100_000;
    let env = TestEnv::new();
    let writer = env.client();
    let set = |path, data: &[u8]| writer.set_data(path, data, Version::Any).expect("set");
    for child in ["changed", "large", "small"] {
        writer.ensure_path(&format!("/a/{child}/{}", "n".repeat(DEEP_BYTES))).expect("created");
    }
    set("/a/large", &LARGE_DATA);
    set("/a/changed", &LARGE_DATA);
    let proxy = env.proxy();
    proxy.forget_ops(missing_ops);
    let client = env.through(&proxy).connect().expect("connected");
    let cache = Cache::open_with_depth(&client, "/a", 1).expect("read");
    assert_eq!(paths(&cache), ["/a", "/a/changed", "/a/large", "/a/small"]);

    let events = cache.subscribe();
    writer.ensure_path("/a/small/deep").expect("created");
    set("/a/small/deep", &vec![0; DEEP_BYTES]);
    writer.ensure_path("/a/new/deep").expect("created");
    assert_eq!(next(&events), ('+', "/a/new".to_owned()));
    writer.delete_recursive("/a/new").expect("deleted");
    assert_eq!(next(&events), ('-', "/a/new".to_owned()));

    proxy.refuse();
    proxy.cut();
    eventually("disconnected", patience(), || !client.state().is_connected());
    let before = proxy.counts().to_client.bytes;
    set("/a/changed", b"new");
    proxy.accept();
    assert_eq!(next(&events).1, "/a/changed");
    cache.wait_fresh(patience()).expect("compared");
    assert_eq!(cache.get("/a/changed").expect("cached").data, b"new");
    assert_eq!(cache.children("/a/small"), Some(Vec::new()));
    let bytes = proxy.counts().to_client.bytes;
    assert!(bytes < DEEP_BYTES, "{bytes} bytes");
    bytes - before
}

const LARGE_DATA: [u8; 5_000] = [0; 5_000];
