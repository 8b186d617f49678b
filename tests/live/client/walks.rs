//! Walks through subtrees, and the children of a node with their data.

use std::collections::BTreeMap;

use zookeeper_blocking::{
    Acl, Client, Code, CreateMode, Error, Permissions, SessionState, Stat, Version, op,
};

use crate::fixtures::clients::{await_state, client, doomed, expire, through};
use crate::support::proxy::{Act, Pick, Proxy, Way};
use crate::support::server::fresh_chroot;
use crate::support::wire::op as opcode;

type Node = (String, Vec<u8>, Stat);

/// Creates nodes with their own paths as data.
fn create(zk: &Client, paths: &[String]) {
    for created in zk.write_many(paths.iter().map(|path| op::Create::new(path).data(path))) {
        created.expect("new");
    }
}

/// A tree of several levels, in the order of a walk: some nodes have hundreds of children, and some
/// names sort differently than whole paths do.
fn tree() -> Vec<String> {
    let mut paths = vec!["/t".to_owned()];
    for top in ["-", "a", "a-b", "a.b", "aa", "b"] {
        paths.push(format!("/t/{top}"));
        for middle in 0..if top == "a" { 300 } else { 7 } {
            paths.push(format!("/t/{top}/{middle:03}"));
            for leaf in 0..middle % 9 {
                paths.push(format!("/t/{top}/{middle:03}/{leaf}"));
            }
        }
    }
    // One branch that is deep and narrow.
    let mut deep = "/t/c".to_owned();
    for _ in 0..40 {
        paths.push(deep.clone());
        deep += "/d";
    }
    paths
}

fn path(n: usize) -> String {
    format!("/{n:05}")
}

fn depth(path: &str) -> usize {
    path.matches('/').count() - 1
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn nodes_come_before_their_children_and_siblings_by_name() {
    let zk = client(&fresh_chroot());
    let tree = tree();
    create(&zk, &tree);
    let found: Vec<Node> = zk.walk("/t").into_iter().collect::<Result<_, _>>().expect("serves");
    assert!(found.iter().map(|(path, ..)| path).eq(&tree));
    for (path, data, stat) in found {
        assert_eq!(data, path.as_bytes());
        assert_eq!(zk.exists(&path).expect("serves"), Some(stat));
    }
    let paths: Vec<_> = zk.walk("/t").paths().collect::<Result<_, _>>().expect("serves");
    assert_eq!(paths, tree);
    for most in [0, 1, 2, 40] {
        let expected = || tree.iter().filter(|path| depth(path) <= most).cloned();
        let walk = zk.walk("/t").max_depth(most);
        assert!(walk.clone().into_iter().map(|node| node.expect("there").0).eq(expected()));
        assert!(walk.paths().map(|path| path.expect("there")).eq(expected()));
    }
    let from_root = zk.walk("/").into_iter().map(|node| node.expect("there").0);
    assert!(from_root.eq(std::iter::once("/".to_owned()).chain(tree)));
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn only_a_missing_root_is_an_error() {
    let zk = client(&fresh_chroot());
    let missing = |error: Error| error.to_string();
    let walk = zk.walk("/none");
    let nodes: Vec<_> = walk.clone().into_iter().map(|node| node.map_err(missing)).collect();
    assert_eq!(nodes, [Err(format!("get_data /none: no node (below {})", zk.chroot()))]);
    let paths: Vec<_> = walk.paths().map(|path| path.map_err(missing)).collect();
    assert_eq!(paths, [Err(format!("get_children /none: no node (below {})", zk.chroot()))]);

    // Two of three branches are deleted when the walk has read the first nodes.
    let branches: Vec<_> = (0..3).map(|n| format!("/t/{n}")).collect();
    create(&zk, &["/t".to_owned()]);
    create(&zk, &branches);
    for branch in &branches {
        create(&zk, &(0..10_000).map(|n| format!("{branch}/{n:05}")).collect::<Vec<_>>());
    }
    let mut walk = zk.walk("/t").into_iter();
    let mut found = vec![walk.next().expect("the root").expect("there").0];
    zk.delete_recursive(&branches[0]).expect("nobody is in the way");
    zk.delete_recursive(&branches[1]).expect("nobody is in the way");
    found.extend(walk.map(|node| node.expect("no error").0));
    assert!(found.is_sorted_by(|a, b| a < b), "each once");
    let left = |branch: &str| found.iter().filter(|path| path.starts_with(branch)).count();
    assert!(left(&branches[0]) < 10_001 && left(&branches[1]) < 10_001);
    assert_eq!(left(&branches[2]), 10_001);
}

#[test]
fn node_that_may_not_be_read_is_an_error_in_its_place() {
    let zk = client(&fresh_chroot());
    create(&zk, &["/t".to_owned(), "/t/a".to_owned()]);
    let unreadable = [Acl::world(Permissions::CREATE | Permissions::DELETE)];
    zk.call(op::Create::new("/t/b").acl(unreadable)).expect("new");
    create(&zk, &["/t/b/hidden".to_owned(), "/t/c".to_owned(), "/t/c/d".to_owned()]);
    let expected = ["/t", "/t/a", "no auth /t/b", "/t/c", "/t/c/d"];
    let told = |result: Result<String, Error>| match result {
        Ok(path) => path,
        Err(error) => {
            assert_eq!(error.code(), Some(Code::NoAuth), "{error}");
            format!("no auth {}", error.at().expect("a path").path)
        }
    };
    let nodes = zk.walk("/t").into_iter().map(|node| told(node.map(|node| node.0)));
    assert_eq!(nodes.collect::<Vec<_>>(), expected);
    assert_eq!(zk.walk("/t").paths().map(told).collect::<Vec<_>>(), expected);
    let error = zk.get_children_with_data("/t").expect_err("not all of them");
    assert_eq!((error.code(), &*error.at().expect("a path").path), (Some(Code::NoAuth), "/t/b"));
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn walk_goes_on_after_cuts_refusals_and_expired_sessions() {
    let chroot = fresh_chroot();
    let proxy = Proxy::start(chroot.server().address());
    let (zk, session) = doomed(|| through(&proxy, &chroot));
    let tree: Vec<_> =
        std::iter::once("/t".to_owned()).chain((0..20_000).map(|n| format!("/t/{n:05}"))).collect();
    create(&zk, &tree);
    let states = zk.subscribe().expect("not closed");
    let mut faults = 0;
    for (way, act) in [
        (Way::ToClient, Act::LoseAndCut),
        (Way::ToServer, Act::LoseAndCut),
        (Way::ToClient, Act::Tear(3_000)),
        (Way::ToServer, Act::Refuse(Code::ThrottledOp.raw())),
    ] {
        for nth in [1, 2, 17, 60] {
            proxy.once(way, Pick::Op(opcode::MULTI_READ), nth, act);
            let found = zk.walk("/t").into_iter().map(|node| node.expect("read again").0);
            assert!(found.eq(tree.iter().cloned()), "{way:?} {act:?} {nth}");
            faults += 1;
            assert_eq!(proxy.caught().len(), faults, "{way:?} {act:?} {nth}");
        }
    }
    let mut walk = zk.walk("/t").into_iter();
    let pinned = zk.session().expect("connected").walk("/t");
    let first = walk.next().expect("the root").expect("there");
    expire(&proxy, chroot.server(), &session);
    await_state(&states, SessionState::Expired);
    let found = std::iter::once(first).chain(walk.map(|node| node.expect("read again")));
    assert!(found.map(|node| node.0).eq(tree));
    let told: Vec<_> = pinned.into_iter().collect();
    assert!(matches!(told[..], [Err(Error::SessionExpired { .. })]), "{told:?}");
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn walk_reads_no_more_than_four_thousand_nodes_ahead() {
    let chroot = fresh_chroot();
    let proxy = Proxy::start(chroot.server().address());
    let zk = through(&proxy, &chroot).connect().expect("serves");
    let data = vec![b'x'; 900];
    for result in zk.write_many((0..10_000).map(|n| op::Create::new(path(n)).data(&data))) {
        result.expect("new");
    }
    proxy.reset_counts();
    let mut walk = zk.walk("/").into_iter();
    let mut taken = 0;
    for more in [20, 5_000, 10_000] {
        taken += walk.by_ref().take(more).filter(Result::is_ok).count();
        // What is in flight arrives before this reply.
        zk.sync("/").expect("serves");
        let received = proxy.counts().to_client.bytes;
        assert!(received < (taken + 4_100) * 1_000 + 250_000, "{received} bytes, {taken} nodes");
    }
    assert_eq!(taken, 10_001);
}

#[test]
fn children_come_with_their_data_in_few_round_trips() {
    let chroot = fresh_chroot();
    let proxy = Proxy::start(chroot.server().address());
    let zk = through(&proxy, &chroot).connect().expect("serves");
    assert_eq!(zk.get_children_with_data("/").expect("there"), []);
    let error = zk.get_children_with_data("/none").expect_err("nothing there");
    assert_eq!(error.to_string(), format!("get_children /none: no node (below {})", zk.chroot()));
    let names: Vec<_> = (0..250).map(|n| format!("/{n:03}")).collect();
    create(&zk, &names);
    create(&zk, &["/007/below".to_owned()]);
    let before = proxy.counts().round_trips;
    let children = zk.get_children_with_data("/").expect("there");
    // Two, or a few more if the first reads leave before the last ones are there.
    let round_trips = proxy.counts().round_trips - before;
    assert!((2..10).contains(&round_trips), "{round_trips}");
    let all: BTreeMap<_, _> =
        children.iter().map(|(name, data, stat)| (format!("/{name}"), (data, stat))).collect();
    assert!(children.is_sorted_by(|a, b| a.0 < b.0) && all.keys().eq(&names));
    for (path, (data, stat)) in all {
        assert_eq!(data, path.as_bytes());
        assert_eq!(stat.num_children, i32::from(path == "/007"));
    }
    zk.create("/short", "", CreateMode::Ephemeral).expect("new");
    zk.delete("/short", Version::Any).expect("there");
    assert_eq!(zk.get_children_with_data("/").expect("there").len(), 250);
}
