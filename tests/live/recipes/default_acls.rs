//! The default ACL of a handle covers every node that its calls and recipes create.

use std::any::Any;
use std::time::Duration;

use zookeeper_blocking::recipes::discovery::{ServiceInstance, ServiceKind};
use zookeeper_blocking::recipes::queue::QueueKind;
use zookeeper_blocking::recipes::value::Codec;
use zookeeper_blocking::recipes::{
    AtomicValue, Barrier, Counter, DelayedLock, Discovery, DoubleBarrier, Election, GroupMember,
    Lease, Lock, LockingQueue, Modeled, MultiLease, MultiLock, NameStyle, Partitioner, Party,
    PersistentNode, Queue, ReadLock, ReentrantLock, Semaphore, ShallowParty, SharedCount,
    WriteLock,
};
use zookeeper_blocking::{Acl, Client, CreateMode, Error, Permissions, Result, op};

use crate::fixtures::clients::{doomed, expire, patience};
use crate::fixtures::locks::TestEnv;
use crate::fixtures::nodes::{assert_ours, we};
use crate::support::wait::eventually;

const HOUR: Duration = Duration::from_secs(3_600);

#[test]
fn no_call_and_no_recipe_creates_an_open_node_before_or_after_an_expiry() -> Result<()> {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let (client, session) = doomed(|| env.through(&proxy).auth("digest", "we:secret"));
    let zk = client.with_default_acl([Acl::creator_all()]).with_chroot("/app/prod")?;

    let party = Party::new(&zk, "/kept/party")?.join()?;
    let shallow = ShallowParty::new(&zk, "/kept/shallow", "a")?.join()?;
    let group = GroupMember::new(&zk, "/kept/group", "a")?.join()?;
    let node = PersistentNode::new(&zk, "/kept/node")?.keep()?;
    let instance = Discovery::new(&zk, "/kept/services")?.register(&ServiceInstance::new("a"))?;
    let member = Partitioner::new(&zk, "/kept/shares", "a", [1])?.settle(Duration::ZERO).join()?;
    let latch = Election::new(&zk, "/kept/latch")?.latch(|_| {})?;
    let kept = [&*party, &*shallow, &*group, &node, &*instance, &*member];

    let create_and_check = |round: &str| -> Result<()> {
        latch.wait_elected(patience())?;
        let _share = member.acquire()?;
        let zk = zk.with_chroot(round)?;
        create_by_calls(&zk)?;
        let _guards = create_by_recipes(&zk)?;
        let reentrant = ReentrantLock::new(Lock::new(&zk, "/reentrant")?);
        let _guard = reentrant.acquire()?;
        assert!(count_private_nodes(&env.client(), &client, "/app")? > 80);
        Ok(())
    };
    create_and_check("/before")?;
    expire(&proxy, env.chroot.server(), &session);
    eventually("created again", patience(), || kept.iter().all(|node| node.presence().made > 1));
    create_and_check("/after")
}

fn create_by_calls(zk: &Client) -> Result<()> {
    let create = op::Create::new;
    zk.create_with_parents(create("/parents/node"))?;
    zk.ensure_path("/path/node")?;
    zk.with_container_parents().ensure_path("/container/node")?;
    zk.create("/plain", "", CreateMode::Ephemeral)?;
    zk.session()?.call(create("/session").with_stat())?;
    zk.call(create("/ttl").ttl(HOUR))?;
    zk.pipeline().submit(create("/submitted"))?.wait()?;
    let _batch = zk.submit_all([create("/batch")])?;
    zk.submit_with(create("/callback"), drop)?;
    zk.transaction().create("/first", "").op(create("/second")).commit()?;
    assert!(zk.write_many([create("/bulk"), create("/bulk/node")]).iter().all(Result::is_ok));
    zk.create_protected(create("/protected-").mode(CreateMode::EphemeralSequential))?;
    assert!(zk.exists("/batch")?.is_some() && zk.exists("/callback")?.is_some());
    Ok(())
}

/// Returns what keeps the nodes in place.
fn create_by_recipes(zk: &Client) -> Result<Vec<Box<dyn Any>>> {
    Barrier::new(zk, "/barrier/node")?.create()?;
    AtomicValue::new(zk, "/atomic/node")?
        .promote_to_lock("/promoted", 0)?
        .update(|_| Some(vec![1]))?;
    Counter::<i64>::new(zk, "/counter/node")?.add(1)?;
    SharedCount::new(zk, "/count/node", 0)?.set(1)?;
    let guard = Lock::new(zk, "/lock")?.acquire()?;
    let modeled = Modeled::new(zk, "/modeled", Codec::text())?;
    modeled.put(&1)?;
    modeled.child("fenced")?.put_fenced(&1, &guard)?;
    let queue = Queue::new(zk, "/queue")?;
    guard.transaction().op(queue.put_op("a")?).create("/guarded", "").commit()?;
    queue.max_items(9).put_many(["b", "c"])?;
    Queue::new(zk, "/delayed-items")?.kind(QueueKind::Delay).put("a")?;
    let jobs = LockingQueue::new(zk, "/jobs")?;
    jobs.put_many(["a", "b"])?;
    jobs.get()?.requeue()?;
    let writer = WriteLock::new(zk, "/writer")?;
    let curators = Semaphore::new(zk, "/curators", 1)?.name_style(NameStyle::Curator);
    let permanent = ServiceInstance::new("a").kind(ServiceKind::Permanent);
    Ok(vec![
        Box::new(guard),
        Box::new(jobs.get()?),
        Box::new(writer.downgrade(writer.acquire()?)?),
        Box::new(MultiLock::new().read_lock(ReadLock::new(zk, "/reader")?).acquire()?),
        Box::new(DelayedLock::new(Lock::new(zk, "/delayed")?, HOUR).acquire()?),
        Box::new(Semaphore::new(zk, "/semaphore", 2)?.acquire_many(2)?),
        Box::new(curators.shared_count("/maximum")?.acquire()?),
        Box::new(Election::new(zk, "/election")?.campaign()?),
        Box::new(Lease::new(zk, "/lease", HOUR)?.acquire()?),
        Box::new(MultiLease::new(zk, "/leases", 2, HOUR)?.acquire()?),
        Box::new(DoubleBarrier::new(zk, "/double", 1)?.enter()?),
        Box::new(PersistentNode::new(zk, "/expiring")?.ttl(HOUR).keep()?),
        Box::new(Discovery::new(zk, "/services")?.register(&permanent)?),
    ])
}

/// Asserts that `stranger` can read no node of the subtree.
fn count_private_nodes(stranger: &Client, owner: &Client, path: &str) -> Result<usize> {
    let names = match owner.get_children(path) {
        Err(error) if error.is_no_node() => return Ok(0),
        names => names?,
    };
    let refusal = stranger.get_data(path).expect_err(path);
    assert!(matches!(refusal, Error::Refused { .. }), "{refusal}");
    let counts =
        names.iter().map(|name| count_private_nodes(stranger, owner, &format!("{path}/{name}")));
    Ok(1 + counts.sum::<Result<usize>>()?)
}

#[test]
fn handles_of_one_client_keep_their_own_defaults() -> Result<()> {
    let env = TestEnv::new();
    let plain = we(&env);
    let acl_of = |path: &str| plain.get_acl(path).expect("there").0;
    let handles = ["ann", "bob"].map(|name| {
        let acl = vec![Acl::open(), Acl::digest(name, "secret", Permissions::READ)];
        (plain.with_default_acl(acl.clone()), acl)
    });
    let guard = Lock::new(&plain.with_default_acl([Acl::creator_all()]), "/lock")?.acquire()?;
    let mut readers = Vec::new();
    for (zk, acl) in handles.into_iter().chain([(plain.clone(), vec![Acl::open()])]) {
        let created = zk.create("/node-", "", CreateMode::PersistentSequential)?;
        assert_eq!(acl_of(&created), acl);
        let fenced = format!("{created}/fenced");
        Modeled::new(&zk, &fenced, Codec::text())?.put_fenced(&1, &guard)?;
        assert_eq!(acl_of(&fenced), acl);
        let item = guard.session().call(Queue::new(&zk, "/queue")?.put_op("a")?)?;
        assert_eq!(acl_of(&item.path), acl);
        let reader = ReadLock::new(&zk, "/shared")?.acquire()?;
        assert_eq!(acl_of(reader.path()), acl);
        readers.push(reader);
    }
    Ok(())
}

#[test]
fn explicit_acl_and_parent_acl_win_over_the_default() -> Result<()> {
    let env = TestEnv::new();
    let zk = we(&env).with_default_acl([Acl::creator_all()]);
    zk.create_with_parents(op::Create::new("/private/open").acl([Acl::open()]))?;
    zk.ensure_path_with("/named", CreateMode::Persistent, &[Acl::open()])?;
    let open = Lock::new(&zk, "/lock")?.acl([Acl::open()]).acquire()?;
    let private = Lock::new(&zk.with_parent_acl([Acl::open()]), "/parent")?.acquire()?;
    Barrier::new(&zk.with_chroot("/a/b")?, "/public")?.acl([Acl::open()]).create()?;
    let _member = Party::new(&zk.with_chroot("/c")?, "/public")?.acl([Acl::open()]).join()?;
    assert_ours(&env, &["/a", "/a/b", "/c", "/private", private.path()]);
    for path in ["/private/open", "/named", "/lock", open.path(), "/parent"] {
        assert_eq!(zk.get_acl(path)?.0, [Acl::open()], "{path}");
    }
    let empty = zk.with_default_acl([]).create("/empty", "", CreateMode::Persistent);
    assert!(matches!(empty, Err(Error::Invalid { .. })), "{empty:?}");
    Ok(())
}
