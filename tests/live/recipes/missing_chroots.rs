//! A missing chroot gets the handle's ACL, whichever call creates it.

use std::time::Duration;

use zookeeper_blocking::recipes::discovery::ServiceInstance;
use zookeeper_blocking::recipes::value::Codec;
use zookeeper_blocking::recipes::{
    AtomicValue, Barrier, Counter, Discovery, DoubleBarrier, Election, GroupMember, Lease, Lock,
    LockingQueue, Modeled, MultiLease, NameStyle, Partitioner, Party, PersistentNode, Queue,
    ReadLock, Semaphore, ShallowParty, Shards, SharedCount, WriteLock,
};
use zookeeper_blocking::{Acl, Client, CreateMode, Result, op};

use crate::fixtures::clients::patience;
use crate::fixtures::locks::TestEnv;
use crate::fixtures::nodes::{assert_ours, we};

const HOUR: Duration = Duration::from_secs(3_600);

/// Creates a node with the given ACL at or below `/public`.
type Way = fn(&Client, [Acl; 1]) -> Result<()>;

const P: &str = "/public";

const WAYS: &[(&str, Way)] = &[
    ("ensure_path", |zk, _| zk.ensure_path(P)),
    ("ensure_path_with", |zk, acl| zk.ensure_path_with(P, CreateMode::Persistent, &acl)),
    ("deep", |zk, acl| zk.ensure_path_with("/public/a", CreateMode::Container, &acl)),
    ("with_parents", |zk, acl| zk.create_with_parents(op::Create::new(P).acl(acl)).map(drop)),
    ("numbered", |zk, acl| {
        let create = op::Create::new("/").mode(CreateMode::PersistentSequential);
        zk.create_with_parents(create.acl(acl)).map(drop)
    }),
    ("atomic", |zk, acl| AtomicValue::new(zk, P)?.acl(acl).update(|_| Some(vec![1])).map(drop)),
    ("barrier", |zk, acl| Barrier::new(zk, P)?.acl(acl).create().map(drop)),
    ("counter", |zk, acl| Counter::<i64>::new(zk, P)?.acl(acl).add(1).map(drop)),
    ("discovery", |zk, acl| {
        Discovery::new(zk, P)?.acl(acl).register(&ServiceInstance::new("a")).map(drop)
    }),
    ("double", |zk, acl| DoubleBarrier::new(zk, P, 1)?.acl(acl).enter().map(drop)),
    ("election", |zk, acl| Election::new(zk, P)?.acl(acl).campaign().map(drop)),
    ("latch", |zk, acl| {
        Election::new(zk, P)?.acl(acl).latch(|_| {})?.wait_elected(patience()).map(drop)
    }),
    ("group", |zk, acl| GroupMember::new(zk, P, "a")?.acl(acl).join().map(drop)),
    ("lease", |zk, acl| Lease::new(zk, P, HOUR)?.acl(acl).acquire().map(drop)),
    ("leases", |zk, acl| MultiLease::new(zk, P, 2, HOUR)?.acl(acl).acquire().map(drop)),
    ("lock", |zk, acl| Lock::new(zk, P)?.acl(acl).acquire().map(drop)),
    ("reader", |zk, acl| ReadLock::new(zk, P)?.acl(acl).acquire().map(drop)),
    ("writer", |zk, acl| WriteLock::new(zk, P)?.acl(acl).acquire().map(drop)),
    ("jobs", |zk, acl| LockingQueue::new(zk, P)?.acl(acl).put("a").map(drop)),
    ("queue", |zk, acl| Queue::new(zk, P)?.acl(acl).put("a").map(drop)),
    ("bounded", |zk, acl| Queue::new(zk, P)?.acl(acl).max_items(9).put_many(["a"]).map(drop)),
    ("modeled", |zk, acl| Modeled::new(zk, P, Codec::text())?.acl(acl).put(&1).map(drop)),
    ("partitioner", |zk, acl| Partitioner::new(zk, P, "a", [1])?.acl(acl).join().map(drop)),
    ("shards", |zk, acl| {
        Shards::new(zk, P, "a")?.acl(acl).items([""; 0]).join(|_, _| Err("no item")).map(drop)
    }),
    ("party", |zk, acl| Party::new(zk, P)?.acl(acl).join().map(drop)),
    ("shallow", |zk, acl| ShallowParty::new(zk, P, "a")?.acl(acl).join().map(drop)),
    ("kept", |zk, acl| PersistentNode::new(zk, P)?.acl(acl).keep().map(drop)),
    ("semaphore", |zk, acl| Semaphore::new(zk, P, 2)?.acl(acl).acquire().map(drop)),
    ("curator", |zk, acl| {
        Semaphore::new(zk, P, 2)?.acl(acl).name_style(NameStyle::Curator).acquire().map(drop)
    }),
    ("count", |zk, acl| SharedCount::new(zk, P, 0)?.acl(acl).set(1).map(drop)),
];

#[test]
fn no_way_to_create_a_public_node_opens_a_level_of_the_chroot() -> Result<()> {
    let env = TestEnv::new();
    let zk = we(&env);
    let with_default = zk.with_default_acl([Acl::creator_all()]);
    let with_parent = zk.with_parent_acl([Acl::creator_all()]);
    let almost_open: Acl = "world:anyone:cdrw".parse().expect("an entry");
    for (setting, handle, public) in [
        ("default", &with_default, Acl::open()),
        ("parent", &with_parent, Acl::open()),
        ("parent-cdrw", &with_parent, almost_open),
    ] {
        for (name, create) in WAYS {
            let outer = format!("/{setting}-{name}");
            let inner = format!("{outer}/inner");
            create(&handle.with_chroot(&inner)?, [public.clone()])?;
            assert_ours(&env, &[&outer, &inner]);
        }
    }
    Ok(())
}

#[test]
fn call_that_names_the_chroot_gives_it_its_own_acl() -> Result<()> {
    let env = TestEnv::new();
    let zk = we(&env).with_default_acl([Acl::creator_all()]);
    zk.with_chroot("/a/b")?.ensure_chroot(CreateMode::Persistent, &[Acl::open()])?;
    zk.with_chroot("/c/d")?.ensure_path_with("/", CreateMode::Persistent, &[Acl::open()])?;
    zk.with_chroot("/e")?.ensure_path_with("/f/g", CreateMode::Persistent, &[Acl::open()])?;
    for path in ["/a", "/a/b", "/c/d", "/e/f", "/e/f/g"] {
        assert_eq!(zk.get_acl(path)?.0, [Acl::open()], "{path}");
    }
    assert_ours(&env, &["/c", "/e"]);
    Ok(())
}

#[test]
fn handle_without_an_acl_protects_the_chroot_like_the_node() -> Result<()> {
    let env = TestEnv::new();
    let private = [Acl::creator_all()];
    we(&env).with_chroot("/a/b")?.ensure_path_with("/c", CreateMode::Persistent, &private)?;
    assert_ours(&env, &["/a", "/a/b", "/a/b/c"]);
    Ok(())
}

#[test]
fn errors_name_the_chroot() -> Result<()> {
    let env = TestEnv::new();
    we(&env).with_default_acl([Acl::creator_all()]).ensure_path("/tenants")?;
    let refusal = env.client().with_chroot("/tenants/bob")?.ensure_path("/a").expect_err("private");
    assert!(refusal.to_string().contains("/tenants/bob on the server"), "{refusal}");

    let mistyped = env.client().with_chroot("/mistyped")?;
    let value = Modeled::<u32>::new(&mistyped, "/limit", Codec::text())?;
    let missing = value.update(Some).expect_err("no node");
    assert!(missing.to_string().contains("/mistyped"), "{missing}");
    assert!(format!("{missing:?}").contains("/mistyped"), "{missing:?}");
    Ok(())
}
