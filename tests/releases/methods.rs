//! Methods that were renamed, or that had a timeout of their own.

use std::time::{Duration, Instant};

use zookeeper_blocking::recipes::{
    Cache, ChildrenWatch, Counter, DataWatch, Discovery, DoubleBarrier, Glob, GroupMember, Inside,
    Lease, Lock, Partitioner, Party, ServiceInstance, ShallowParty,
};
use zookeeper_blocking::{CreateMode, Result};

use crate::fixtures::{LONG, SHORT, connect, cut_off, fails_after_short_wait, times_out};
use crate::support::server::fresh_chroot;

#[test]
fn constructors_and_joins_honour_their_timeouts() -> Result<()> {
    let chroot = fresh_chroot();
    let (zk, _proxy) = cut_off(&chroot);
    times_out(|| Cache::new_timeout(&zk, "/a", SHORT));
    times_out(|| Glob::new_timeout(&zk, "/a/*", SHORT));
    times_out(|| Cache::new(&zk.with_timeout(SHORT), "/a"));
    times_out(|| Glob::new(&zk.with_timeout(SHORT), "/a/*"));
    times_out(|| Party::new(&zk, "/p")?.join_timeout(SHORT));
    times_out(|| ShallowParty::new(&zk, "/p", "me")?.join_timeout(SHORT));
    times_out(|| Partitioner::new(&zk, "/p", "me", [1])?.join_timeout(SHORT));
    Ok(())
}

#[test]
fn timeout_of_a_constructor_or_join_does_not_limit_later_calls() -> Result<()> {
    let chroot = fresh_chroot();
    let zk = connect(&chroot);
    zk.create("/a", "", CreateMode::Persistent)?;
    let hasty = zk.with_timeout(SHORT);

    let cache = Cache::new_timeout(&hasty, "/a", LONG)?;
    assert_eq!(cache.len(), 1);
    fails_after_short_wait(|| cache.subscribe().recv());
    let glob = Glob::new_timeout(&hasty, "/a/*", LONG)?;
    fails_after_short_wait(|| glob.wait(glob.zxid()));
    // The party needs longer than `SHORT` to settle.
    let member = Partitioner::new(&hasty, "/p", "me", [1])?.settle(LONG).join_timeout(LONG)?;
    assert!(member.membership().node().starts_with("/p/party/"));
    fails_after_short_wait(|| member.acquire());
    Ok(())
}

#[test]
fn recv_settled_returns_a_state_and_then_times_out() -> Result<()> {
    let chroot = fresh_chroot();
    let zk = connect(&chroot);
    zk.create("/a", "x", CreateMode::Persistent)?;
    let quiet = Duration::from_millis(10);

    let data = DataWatch::new(&zk, "/a")?;
    assert_eq!(data.recv_settled(quiet)?.unwrap().data, b"x");
    times_out(|| data.recv_settled_timeout(quiet, SHORT));
    times_out(|| DataWatch::new(&zk.with_timeout(SHORT), "/a")?.recv_settled(LONG));

    let children = ChildrenWatch::new(&zk, "/a")?;
    assert!(children.recv_settled(quiet)?.is_some());
    times_out(|| children.recv_settled_timeout(quiet, SHORT));
    times_out(|| ChildrenWatch::new(&zk.with_timeout(SHORT), "/a")?.recv_settled(LONG));
    Ok(())
}

#[test]
fn guards_name_their_nodes_and_report_a_revocation() -> Result<()> {
    let chroot = fresh_chroot();
    let zk = connect(&chroot);
    let lock = Lock::new(&zk, "/lock")?;
    let guard = lock.acquire()?;
    assert_eq!(guard.node(), format!("/lock/{}", zk.get_children("/lock")?[0]));
    assert_eq!(guard.sequencer().node(), format!("{}{}", chroot.path(), guard.node()));
    assert_eq!(guard.sequencer().lock(), format!("{}/lock", chroot.path()));

    let mut revocation = guard.revocation()?;
    let started = Instant::now();
    assert!(!revocation.wait_timeout(SHORT)?);
    assert!((SHORT..LONG).contains(&started.elapsed()));
    lock.revoke(&lock.contenders()?[0])?;
    assert!(revocation.wait_timeout(LONG)?);

    let inside = DoubleBarrier::new(&zk, "/barrier", 1)?.enter()?;
    assert_eq!(zk.exists(Inside::node(&inside))?.unwrap().ephemeral_owner, zk.session_id());
    Ok(())
}

#[test]
fn lease_has_a_deadline_and_a_holder() -> Result<()> {
    let chroot = fresh_chroot();
    let lease = Lease::new(&connect(&chroot), "/lease", LONG)?.identifier("me");
    let held = lease.acquire()?;
    assert_eq!(held.deadline(), held.end());
    assert_eq!(lease.holder()?.unwrap().holder, "me");
    Ok(())
}

#[test]
fn members_and_counters_store_what_they_did() -> Result<()> {
    let chroot = fresh_chroot();
    let zk = connect(&chroot);
    let member = GroupMember::new(&zk, "/group", "me")?.payload("hello").join()?;
    assert_eq!(member.node(), "/group/me");
    assert_eq!(zk.get_data("/group/me")?.0, b"hello");

    let member = Party::new(&zk, "/party")?.identifier("me").join_timeout(LONG)?;
    assert_eq!(zk.get_data(member.node())?.0, b"me");
    let member = ShallowParty::new(&zk, "/shallow", "me")?.join_timeout(LONG)?;
    assert!(member.node().ends_with("-me"));

    Counter::<i32>::new(&zk, "/counter")?.binary().set(258)?;
    assert_eq!(zk.get_data("/counter")?.0, [0, 0, 1, 2]);
    Ok(())
}

#[test]
fn discovery_exposes_its_node_and_its_cache() -> Result<()> {
    let chroot = fresh_chroot();
    let discovery = Discovery::new(&connect(&chroot), "/services")?;
    let registration = discovery.register(&ServiceInstance::new("web").id("one"))?;
    assert_eq!(registration.node().path(), "/services/web/one");
    assert!(discovery.cache("web")?.nodes().get("/services/web/one").is_some());
    Ok(())
}

#[test]
fn locks_and_caches_are_taken_by_reference() -> Result<()> {
    use zookeeper_blocking::recipes::{DelayedLock, MultiLock, Picker, ReadLock, WriteLock};

    let chroot = fresh_chroot();
    let zk = connect(&chroot);
    let (lock, read, write) =
        (Lock::new(&zk, "/a")?, ReadLock::new(&zk, "/b")?, WriteLock::new(&zk, "/c")?);
    let all = MultiLock::new().lock(&lock).read_lock(&read).write_lock(&write).acquire()?;
    assert_eq!((read.contenders()?.len(), write.contenders()?.len()), (1, 1));
    assert!(DelayedLock::new(&lock, LONG).try_acquire()?.is_none());
    all.release()?;
    assert!(lock.contenders()?.is_empty());
    let cache = Discovery::new(&zk, "/services")?.cache("mail")?;
    for picker in [Picker::random(&cache), Picker::round_robin(&cache), Picker::sticky(&cache)] {
        assert!(picker.pick().is_none());
    }
    Ok(())
}
