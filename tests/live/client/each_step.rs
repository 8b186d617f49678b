//! Every call of the client, with every fault at each of its requests.

use zookeeper_blocking::{Acl, Client, CreateMode, Result, Version, WatchMode, WatcherType, op};

use crate::fixtures::steps::{IS_HONEST, at_every_step, at_every_step_after};

/// What most calls find: "/a" with a child.
fn tree(zk: &Client) -> Result<()> {
    zk.ensure_path("/a/b")
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn create() {
    at_every_step(|zk| zk.create("/a", "x", CreateMode::Persistent), IS_HONEST);
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn create_sequential() {
    at_every_step(|zk| zk.create("/a-", "x", CreateMode::EphemeralSequential), IS_HONEST);
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn create_protected() {
    at_every_step(
        |zk| {
            let create = op::Create::new("/a-").mode(CreateMode::EphemeralSequential);
            zk.create_protected(create).map(drop)
        },
        IS_HONEST,
    );
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn create_with_parents() {
    at_every_step(|zk| zk.create_with_parents(op::Create::new("/a/b/c")).map(drop), IS_HONEST);
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn ensure_path() {
    at_every_step(|zk| zk.ensure_path("/a/b"), IS_HONEST);
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn delete() {
    at_every_step_after(tree, |zk| zk.delete("/a/b", Version::Any), IS_HONEST);
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn delete_guaranteed() {
    at_every_step_after(tree, |zk| zk.delete_guaranteed("/a/b", Version::Any), IS_HONEST);
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn delete_recursive() {
    at_every_step_after(tree, |zk| zk.delete_recursive("/a"), IS_HONEST);
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn set_data() {
    at_every_step_after(tree, |zk| zk.set_data("/a", "x", 0).map(drop), IS_HONEST);
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn update() {
    at_every_step_after(
        tree,
        |zk| zk.update("/a", |old| Some([old, b"x"].concat())).map(drop),
        IS_HONEST,
    );
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn set_acl() {
    at_every_step_after(
        tree,
        |zk| zk.set_acl("/a", [Acl::open()], Version::Any).map(drop),
        IS_HONEST,
    );
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn reads() {
    at_every_step_after(
        tree,
        |zk| {
            zk.sync("/")?;
            let data = zk.get_data("/a")?.0;
            let is_there = zk.exists("/a")?.is_some();
            zk.check("/a", Version::Any)?;
            zk.get_acl("/a")?;
            zk.get_ephemerals("/")?;
            Ok((data, is_there, zk.get_children("/a")?, zk.get_all_children_number("/a")?))
        },
        IS_HONEST,
    );
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn subtree() {
    at_every_step_after(tree, |zk| zk.subtree("/a"), IS_HONEST);
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn transaction() {
    at_every_step(
        |zk| zk.transaction().create("/a", "x").create("/a/b", "y").commit().map(drop),
        IS_HONEST,
    );
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn batch() {
    at_every_step_after(
        tree,
        |zk| {
            let got = zk.get_many(["/a", "/a/b"])?;
            got.into_iter().map(|node| Ok(node?.0)).collect::<Result<Vec<_>>>()
        },
        IS_HONEST,
    );
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn watches() {
    at_every_step_after(
        tree,
        |zk| {
            let (_, _, data) = zk.watch_data("/a")?;
            let (_, children) = zk.watch_children("/a")?;
            let both = zk.add_watch("/a", WatchMode::Persistent)?;
            drop((data, children, both));
            zk.remove_watches("/a", WatcherType::Any).or(Ok(()))
        },
        IS_HONEST,
    );
}
