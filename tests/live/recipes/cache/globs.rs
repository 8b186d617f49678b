//! Waiting for the next change of a node that matches a pattern, from a given transaction on:
//! Doozer's `wait`.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use zookeeper_blocking::recipes::{Glob, cache::GlobChange, cache::GlobNews};
use zookeeper_blocking::{Client, CreateMode, Error, RecipeError, Version, op};

use crate::fixtures::clients::{is_late, patience};
use crate::fixtures::locks::{TestEnv, assert_recipe_error, ms};
use crate::fixtures::nodes::in_callback;
use crate::support::proxy::{Pick, Way};
use crate::support::wait::{OverWhenDropped, eventually};
use crate::support::wire::op as ops;

fn put(client: &Client, path: &str, data: &str) {
    client.create_with_parents(op::Create::new(path).data(data)).expect("new");
}

/// Each change as a sign and a path, in the order of paths.
fn signs(news: &GlobNews) -> Vec<String> {
    let sign = |change: &GlobChange| match change {
        GlobChange::Created { path, .. } => format!("+{path}"),
        GlobChange::Changed { path, .. } => format!("={path}"),
        GlobChange::Deleted { path, .. } => format!("-{path}"),
        GlobChange::Unclear { path } => format!("?{path}"),
        other => panic!("{other:?}"),
    };
    news.changes.iter().map(sign).collect()
}

#[track_caller]
fn next(glob: &Glob, from: i64, wanted: &[&str]) -> i64 {
    let news = glob.wait_timeout(from, patience()).expect("news");
    assert_eq!(signs(&news), wanted);
    news.zxid
}

#[track_caller]
fn assert_nothing(glob: &Glob, from: i64) {
    let news = glob.wait_timeout(from, ms(50));
    assert!(is_late(&news), "{news:?}");
}

#[test]
fn changes_come_by_transaction_each_with_all_its_nodes() {
    let env = TestEnv::new();
    let (client, writer) = (env.client(), env.client());
    for path in ["/svc/b/addr", "/svc/a/addr", "/svc/a/port", "/svc/a/addr/deep", "/addr"] {
        put(&writer, path, "1");
    }
    let glob = Glob::open(&client, "/svc/*/addr").expect("read");
    assert_eq!(glob.pattern(), "/svc/*/addr");
    let from = next(&glob, 0, &["+/svc/b/addr"]);
    let from = next(&glob, from, &["+/svc/a/addr"]);
    assert_eq!(glob.try_wait(from).expect("it lives"), None);
    assert_nothing(&glob, from);
    writer.set_data("/svc/a/port", "2", Version::Any).expect("there");
    writer.set_data("/svc/a/addr", "2", Version::Any).expect("there");
    let after = next(&glob, from, &["=/svc/a/addr"]);
    let (_, stat) = writer.get_data("/svc/a/addr").expect("there");
    assert_eq!(after, stat.mzxid);
    let both = writer
        .transaction()
        .set_data("/svc/b/addr", "3", Version::Any)
        .set_data("/svc/a/addr", "3", Version::Any)
        .create("/svc/c", "")
        .create("/svc/c/addr", "3");
    both.commit().expect("committed");
    let last = next(&glob, after, &["=/svc/a/addr", "=/svc/b/addr", "+/svc/c/addr"]);
    writer.delete("/svc/b/addr", Version::Any).expect("there");
    assert_eq!(next(&glob, last, &["-/svc/b/addr"]), last, "no server says when it was");
    assert_nothing(&glob, last);
    // From anywhere in the past, and made anew.
    next(&glob, from, &["=/svc/a/addr", "+/svc/c/addr"]);
    put(&writer, "/svc/b/addr", "4");
    let last = next(&glob, last, &["+/svc/b/addr"]);
    assert!(glob.zxid() >= last);
    drop(glob);
    eventually("no watch left", patience(), || client.watch_count() == 0);
}

#[test]
fn changes_without_a_watch_are_reported_as_far_as_the_tree_shows_them() {
    let env = TestEnv::new();
    let writer = env.client();
    for path in ["/svc/a/addr", "/svc/b/addr", "/svc/c/addr"] {
        put(&writer, path, "1");
    }
    let from = Glob::open(&env.client(), "/svc/*/addr").expect("read").zxid();
    writer.delete("/svc/a/addr", Version::Any).expect("there");
    writer.set_data("/svc/b/addr", "2", Version::Any).expect("there");
    writer.delete_recursive("/svc/c").expect("there");
    put(&writer, "/svc/d/addr", "1");
    let glob = Glob::open(&env.client(), "/svc/*/addr").expect("read");
    let from = next(&glob, from, &["?/svc/a"]);
    let from = next(&glob, from, &["=/svc/b/addr"]);
    // The list of /svc was changed last by the new service: c may be missing, and is.
    let from = next(&glob, from, &["?/svc"]);
    let from = next(&glob, from, &["+/svc/d/addr"]);
    assert_nothing(&glob, from);
    // A reader that has just begun cannot have missed anything.
    let news = glob.wait(0).expect("news");
    assert_eq!(signs(&news), ["+/svc/b/addr"]);
}

/// A listing is not a snapshot. Node a is read with the latest transaction, before the event of b,
/// from the transaction before, has arrived. A reader that continues from a's transaction must
/// still get b's change.
#[test]
#[ignore = "takes long; use scripts/test"]
fn transaction_that_was_overtaken_while_it_was_read_is_reported_first() {
    let env = TestEnv::new();
    let (client, writer) = (env.client(), env.client());
    put(&writer, "/g/a", "");
    put(&writer, "/g/b", "");
    let glob = Glob::open(&client, "/g/*").expect("read");
    let mut from = glob.zxid();
    for round in 0..500 {
        let data = round.to_string();
        let set = |path: &'static str| {
            writer.submit(op::SetData::new(path, data.as_str())).expect("room")
        };
        let sets = [set("/g/a"), set("/g/b"), set("/g/a")];
        let mut missing = vec!["/g/a", "/g/b"];
        let mut last = BTreeMap::new();
        while !missing.is_empty() {
            let news = glob.wait_timeout(from, patience());
            let news = news.unwrap_or_else(|error| panic!("{error}; {missing:?} in {round}"));
            from = news.zxid;
            for change in news.changes {
                let GlobChange::Changed { path, node } = change else { panic!("{change:?}") };
                last.insert(path, node.data.clone());
            }
            missing.retain(|path| last.get(*path).is_none_or(|value| *value != data.as_bytes()));
        }
        for set in sets {
            set.wait().expect("there");
        }
        // The second of a may come by itself.
        if let Ok(Some(news)) = glob.try_wait(from) {
            from = news.zxid;
        }
    }
}

/// Each reading of a node that changes all the time is overtaken by the next change.
#[test]
fn node_that_is_set_all_the_time_does_not_keep_its_readers_waiting() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let client = env.through(&proxy).connect().expect("serves");
    let writer = env.client();
    put(&writer, "/g/busy", "");
    let glob = Glob::open(&client, "/g/*").expect("read");
    // Slower than the writer by far.
    proxy.delay(Way::ToServer, ms(20));
    let over = AtomicBool::new(false);
    thread::scope(|scope| {
        let _over = OverWhenDropped(&over);
        scope.spawn(|| {
            for n in 0.. {
                if over.load(Ordering::Relaxed) {
                    return;
                }
                writer.set_data("/g/busy", format!("{n}"), Version::Any).expect("there");
            }
        });
        let mut from = glob.zxid();
        for _ in 0..10 {
            let result = glob.wait_timeout(from, patience());
            if result.is_err() {
                over.store(true, Ordering::Relaxed);
            }
            let news = result.expect("news");
            assert!(news.zxid > from);
            from = news.zxid;
        }
        over.store(true, Ordering::Relaxed);
        proxy.heal();
    });
}

#[test]
fn waits_end_by_a_cancel_by_the_client_and_work_in_callbacks() {
    let env = TestEnv::new();
    let client = env.client();
    let bad = Glob::open(&client, "/a**/b");
    assert!(matches!(bad, Err(Error::Invalid { .. })), "{bad:?}");
    let glob = Glob::open(&client, "/svc/**").expect("there is none");
    let waiting = glob.clone();
    let waiter = thread::spawn(move || waiting.wait(0));
    eventually("cancelled", patience(), || {
        glob.cancel();
        waiter.is_finished()
    });
    assert_recipe_error(waiter.join().expect("no panic"), RecipeError::Cancelled);
    let own = client.clone();
    let in_back = glob.clone();
    let news = in_callback(&client, move || {
        own.create("/svc", "", CreateMode::Persistent).expect("new");
        in_back.wait_timeout(0, patience())
    });
    assert_eq!(signs(&news.expect("news")), ["+/svc"]);
    let from = glob.zxid();
    client.close().expect("acknowledged");
    let closed = glob.wait_timeout(from, patience());
    assert!(matches!(closed, Err(Error::Closed { .. })), "{closed:?}");
}

/// The list of the parent still has the node, and the `Glob` gets to read it only before the
/// third list.
#[test]
#[ignore = "takes long; use scripts/test"]
fn node_that_is_deleted_while_the_glob_opens_is_not_missed() {
    for (lists, news) in [(1, "?/svc/mail"), (2, "?/svc/mail"), (3, "-/svc/mail/addr")] {
        let env = TestEnv::new();
        let (proxy, other) = (env.proxy(), env.client());
        let client = env.through(&proxy).connect().expect("serves");
        put(&other, "/svc/mail/addr", "");
        let saved = Glob::open(&other, "/svc/*/addr").expect("opened").zxid();
        proxy.before(Way::ToClient, Pick::Op(ops::GET_CHILDREN2), lists, move || {
            other.delete("/svc/mail/addr", Version::Any).expect("there");
        });
        let glob = Glob::open(&client, "/svc/*/addr").expect("opened");
        assert_nothing(&glob, next(&glob, saved, &[news]));
    }
}

#[test]
fn root_that_is_deleted_before_its_children_are_read_is_unclear() {
    let env = TestEnv::new();
    let (proxy, writer) = (env.proxy(), env.client());
    put(&writer, "/g/a", "known");
    let from = writer.last_zxid();
    let client = env.through(&proxy).connect().expect("serves");
    proxy.before(Way::ToClient, Pick::Op(ops::GET_CHILDREN2), 1, move || {
        writer.delete_recursive("/g").expect("deleted");
    });
    let news = Glob::open(&client, "/g/*").expect("read").try_wait(from).expect("open");
    assert_eq!(news.as_ref().map(signs), Some(vec!["?/g".to_owned()]));
}
