//! `writer CONNECT-STRING`: stores data with each recipe of the first release (commit ea59663).
//!
//! `run` builds it against that release, and `stored_data.rs` reads the data. When all is stored,
//! it prints a line. It keeps its locks and memberships until its input ends, and then exits
//! without closing its session, as if it had crashed.

use std::io::Read;
use std::mem::forget;
use std::time::{Duration, SystemTime};

use zookeeper_blocking::recipes::*;
use zookeeper_blocking::{Client, CreateMode, Result};

const HOUR: Duration = Duration::from_secs(3600);

fn main() -> Result<()> {
    let servers = std::env::args().nth(1).expect("a connect string");
    let zk = Client::builder(&servers).session_timeout(Duration::from_secs(10)).connect()?;
    zk.ensure_path("/notes")?;
    plain_queues(&zk)?;
    locking_queues(&zk)?;
    values(&zk)?;
    leases(&zk)?;
    locks(&zk)?;
    semaphores(&zk)?;
    members(&zk)?;
    services(&zk)?;
    println!("stored");
    std::io::stdin().read_to_end(&mut Vec::new()).expect("an input");
    std::process::exit(0)
}

fn all_bytes() -> Vec<u8> {
    (0..=255).collect()
}

fn at(ms: u64) -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_millis(ms)
}

/// Passes a value that only this process knows to the reader.
fn note(zk: &Client, name: &str, value: impl ToString) -> Result<()> {
    zk.create(&format!("/notes/{name}"), value.to_string(), CreateMode::Persistent).map(drop)
}

fn plain_queues(zk: &Client) -> Result<()> {
    let kazoo = Queue::new(zk, "/queues/kazoo")?;
    kazoo.put("default")?;
    kazoo.put_priority(all_bytes(), 0)?;
    kazoo.put_priority("", 999)?;
    kazoo.put_all(["a", "b"], 5)?;
    kazoo.put(vec![7; 300_000])?;

    let curator = Queue::new(zk, "/queues/curator")?.name_style(NameStyle::Curator);
    curator.put_priority("lowest", i32::MIN)?;
    curator.put("none")?;
    curator.put_priority(all_bytes(), -7)?;
    curator.put_priority("", i32::MAX)?;
    curator.put_all(["a", "b"], 5)?;

    let simple = Queue::new(zk, "/queues/simple")?.simple();
    simple.put(all_bytes())?;
    simple.put_all(["", "b"], None)?;

    let delays = DelayQueue::new(zk, "/queues/delay")?;
    delays.put_at("future", at(4_000_000_000_000))?;
    delays.put_at(all_bytes(), at(1_000))?;
    delays.put_all(["a", "b"], Duration::ZERO)?;

    let ids = IdQueue::new(zk, "/queues/id")?;
    ids.put(all_bytes(), "order 17")?;
    ids.put("separators", "a/b|c")?;
    ids.put_all([("first", "twice"), ("second", "twice")])?;
    ids.put("umlauts", "grüße")?;

    let client = zk.clone();
    let sharder = QueueSharder::new(zk, "/queues/shards", "/queues/shards-leader")?;
    let shards = sharder.start(move |path| Queue::new(&client, path))?;
    shards.pick().put("sharded")?;
    shards.close()
}

/// Each queue gets an item that this process holds, and one that is free.
fn locking_queues(zk: &Client) -> Result<()> {
    let kazoo = LockingQueue::new(zk, "/locking/kazoo")?;
    kazoo.put_priority("held", 1)?;
    kazoo.put(all_bytes())?;
    kazoo.put_priority("requeued", 2)?;
    forget(kazoo.get()?);
    kazoo.get()?.requeue()?;

    let curator = LockingQueue::curator(zk, "/locking/curator", "/holds/curator")?;
    curator.put("held")?;
    curator.put_priority(all_bytes(), 3)?;
    forget(curator.get()?);

    let delays = LockingDelayQueue::new(zk, "/locking/delay", "/holds/delay")?;
    delays.put_at("held", at(1_000))?;
    delays.put_at(all_bytes(), at(2_000))?;
    delays.put_at("future", at(4_000_000_000_000))?;
    forget(delays.get()?);

    let ids = LockingIdQueue::new(zk, "/locking/id", "/holds/id")?;
    ids.put("held", "one")?;
    ids.put(all_bytes(), "two")?;
    forget(ids.get()?);
    Ok(())
}

fn values(zk: &Client) -> Result<()> {
    Counter::<i64>::new(zk, "/values/i64")?.set(i64::MIN)?;
    Counter::<i32>::new(zk, "/values/i32")?.add(-5)?;
    Counter::<f64>::new(zk, "/values/f64")?.set(1e16)?;
    // These bytes are also the text of a number.
    Counter::<i64>::new(zk, "/values/binary-i64")?
        .binary()
        .set(i64::from_be_bytes(*b"12345678"))?;
    Counter::<i32>::new(zk, "/values/binary-i32")?.binary().set(-2)?;
    SharedCount::new(zk, "/values/shared", 1)?.set(77)?;
    AtomicValue::new(zk, "/values/atomic")?.set(all_bytes())?;
    Modeled::new(zk, "/values/text", Codec::<u32>::text())?.put(&42)?;
    let json = Modeled::new(zk, "/values/json", Codec::<Vec<String>>::json())?;
    json.put(&vec!["grüße \"x\"".into(), "\n".into()])?;
    json.child("empty")?.put(&Vec::new())?;
    Ok(())
}

fn leases(zk: &Client) -> Result<()> {
    let lease = Lease::new(zk, "/leases/single", "wörker \"7\"", HOUR)?.acquire()?;
    note(zk, "fence", lease.fence())?;
    assert!(MultiLease::new(zk, "/leases/multi", "old", 2, HOUR)?.try_acquire()?.is_some());
    Ok(())
}

fn locks(zk: &Client) -> Result<()> {
    let guard = Lock::new(zk, "/locks/kazoo")?.identifier("old").acquire()?;
    note(zk, "sequencer", guard.sequencer())?;
    forget(guard);
    forget(Lock::new(zk, "/locks/curator")?.name_style(NameStyle::Curator).acquire()?);
    forget(DelayedLock::new(&Lock::new(zk, "/locks/delayed")?, Duration::from_secs(3)).acquire()?);
    let writer = WriteLock::new(zk, "/locks/downgraded")?;
    forget(writer.downgrade(writer.acquire()?)?);
    forget(Election::new(zk, "/election")?.identifier("old").campaign()?);
    Barrier::new(zk, "/barrier")?.create()?;
    Ok(())
}

fn semaphores(zk: &Client) -> Result<()> {
    let kazoo = |name: &str, max| Semaphore::new(zk, &format!("/semaphores/{name}"), max);
    let curator = |name, max| kazoo(name, max).map(|it| it.name_style(NameStyle::Curator));
    forget(kazoo("kazoo", 2)?.identifier("old").acquire()?);
    kazoo("kazoo-max", 1)?.follow_max().set_max(5)?;
    forget(curator("curator", 1)?.acquire()?);
    curator("curator-max", 1)?.follow_max().set_max(4)?;
    curator("curator-no-max", 3)?.follow_max().acquire()?.release()?;
    curator("curator-shared", 1)?.shared_count("/semaphores/count")?.set_max(6)?;
    Ok(())
}

fn members(zk: &Client) -> Result<()> {
    forget(Party::new(zk, "/members/party")?.identifier("old").join()?);
    forget(ShallowParty::new(zk, "/members/shallow", "old-1")?.join()?);
    forget(GroupMember::new(zk, "/members/group", "old")?.payload(all_bytes()).join()?);
    Ok(())
}

fn services(zk: &Client) -> Result<()> {
    let discovery = Discovery::new(zk, "/services")?;
    let instance = |service, kind| ServiceInstance::new(service).id("one").kind(kind);
    let full = instance("full", ServiceKind::Permanent)
        .address("10.1.2.3")
        .port(80)
        .ssl_port(443)
        .payload(r#"{"a":[1,-2.5e3,null,"ü"]}"#)
        .uri_spec(r#"{"parts":[]}"#)
        .enabled(false)
        .registered(at(123));
    forget(discovery.register(&full)?);
    forget(discovery.register(&instance("dynamic", ServiceKind::Dynamic))?);
    // This payload is not JSON. Only the first release writes it.
    forget(discovery.register(&instance("word", ServiceKind::Permanent).payload("eu-west-1"))?);
    Ok(())
}
