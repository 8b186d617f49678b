//! Reads what the recipes of the first release have stored; `writer.rs` stores it.

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant, SystemTime};

use zookeeper_blocking::recipes::discovery::{ServiceInstance, ServiceKind};
use zookeeper_blocking::recipes::lock::Sequencer;
use zookeeper_blocking::recipes::queue::{HeldItem, QueueKind};
use zookeeper_blocking::recipes::value::{Codec, from_json, from_text};
use zookeeper_blocking::recipes::*;
use zookeeper_blocking::{Client, Result};

use crate::support::server::{Ward, fresh_chroot};

/// The timeout of calls that succeed.
const LONG: Duration = Duration::from_secs(120);
const HOUR: Duration = Duration::from_secs(3600);

#[test]
#[ignore = "needs a program built against the first release; use tests/releases/run"]
fn recipes_read_what_the_first_release_stored() -> Result<()> {
    let chroot = fresh_chroot();
    let program = std::env::var("ZK_TEST_WRITER").expect("the writer's path in ZK_TEST_WRITER");
    let mut command = Command::new(program);
    command.arg(chroot.connect_string()).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut writer = Ward::start(&mut command);
    let line = BufReader::new(writer.stdout.take().unwrap()).lines().next();
    assert_eq!(line.expect("the writer has failed").unwrap(), "stored");

    let zk = Client::builder(&chroot.connect_string()).connect_timeout(LONG).connect()?;
    let zk = zk.with_timeout(LONG);
    plain_queues(&zk)?;
    values(&zk)?;
    leases(&zk)?;
    locks(&zk)?;
    semaphores(&zk)?;
    members(&zk)?;
    services(&zk)?;
    let free = vec![all_bytes()];
    let kazoo = vec![b"requeued".to_vec(), all_bytes()];
    assert_eq!(consume_locking_queues(&zk)?, [kazoo, free.clone(), free.clone(), free]);

    drop(writer.stdin.take());
    assert!(writer.wait().unwrap().success());
    after_the_writers_session(&zk)
}

fn all_bytes() -> Vec<u8> {
    (0..=255).collect()
}

fn at(ms: u64) -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_millis(ms)
}

fn note(zk: &Client, name: &str) -> Result<String> {
    Ok(String::from_utf8(zk.get_data(&format!("/notes/{name}"))?.0).unwrap())
}

/// Empties the queue, and compares the data and the priority of each item.
#[track_caller]
fn assert_items(queue: &Queue, expected: &[(&[u8], Option<i32>)]) {
    let items = queue.try_take_many(100).unwrap();
    let items: Vec<_> = items.iter().map(|item| (&item.data[..], item.priority)).collect();
    assert!(items == expected, "{}: {:.2000}", queue.path(), format!("{items:?}"));
}

fn plain_queues(zk: &Client) -> Result<()> {
    let queue = |name: &str, kind| Queue::new(zk, &format!("/queues/{name}")).unwrap().kind(kind);
    let (bytes, large) = (all_bytes(), vec![7; 300_000]);
    assert_items(
        &queue("kazoo", QueueKind::Priority),
        &[
            (&bytes, Some(0)),
            (b"a", Some(5)),
            (b"b", Some(5)),
            (b"default", Some(100)),
            (&large, Some(100)),
            (b"", Some(999)),
        ],
    );
    assert_items(
        &queue("curator", QueueKind::CuratorPriority),
        &[
            (b"none", None),
            (b"lowest", Some(i32::MIN)),
            (&bytes, Some(-7)),
            (b"a", Some(5)),
            (b"b", Some(5)),
            (b"", Some(i32::MAX)),
        ],
    );
    assert_items(&queue("simple", QueueKind::Simple), &[(&bytes, None), (b"", None), (b"b", None)]);

    let delays = queue("delay", QueueKind::Delay);
    let first = delays.take()?;
    assert_eq!((&first.data, first.due), (&bytes, Some(at(1_000))));
    assert_items(&delays, &[(b"a", None), (b"b", None)]);
    assert_eq!(delays.first_due()?, Some(at(4_000_000_000_000)));

    let ids = queue("id", QueueKind::Id);
    assert!(ids.contains("a/b|c")?);
    assert_eq!(ids.remove("twice")?, 2);
    for (data, id) in [(&bytes[..], "order 17"), (b"separators", "a_b_c"), (b"umlauts", "grüße")]
    {
        let item = ids.try_take()?.unwrap();
        assert_eq!((&item.data[..], item.id.as_deref()), (data, Some(id)));
    }
    assert_eq!(ids.count()?, 0);

    // The step that `guide::upgrading_older` gives for the shards of a `QueueSharder`.
    let mut shards = zk.get_children("/queues/shards")?;
    shards.retain(|name| name.starts_with("queue-"));
    assert_eq!(shards.len(), 1);
    let shard = Queue::new(zk, &format!("/queues/shards/{}", shards[0]))?;
    assert_items(&shard, &[(b"sharded", Some(100))]);
    Ok(())
}

/// Consumes the items that are due and that nobody holds. Returns their data, for each queue.
fn consume_locking_queues(zk: &Client) -> Result<Vec<Vec<Vec<u8>>>> {
    let curator = |name: &str, kind| {
        LockingQueue::with_lock_path(
            zk,
            &format!("/locking/{name}"),
            &format!("/holds/{name}"),
            kind,
        )
    };
    let queues = [
        LockingQueue::new(zk, "/locking/kazoo")?,
        curator("curator", QueueKind::CuratorPriority)?,
        curator("delay", QueueKind::Delay)?,
        curator("id", QueueKind::Id)?,
    ];
    let consume = |held: HeldItem| {
        let data = held.data().to_vec();
        held.consume().map(|()| data)
    };
    queues.iter().map(|queue| queue.try_get_many(100)?.into_iter().map(consume).collect()).collect()
}

fn values(zk: &Client) -> Result<()> {
    assert_eq!(Counter::<i64>::new(zk, "/values/i64")?.get()?, i64::MIN);
    assert_eq!(Counter::<i32>::new(zk, "/values/i32")?.get()?, -5);
    assert_eq!(Counter::<f64>::new(zk, "/values/f64")?.get()?, 1e16);
    let binary = Counter::<i64>::new(zk, "/values/binary-i64")?.name_style(NameStyle::Curator);
    assert_eq!(binary.get()?, i64::from_be_bytes(*b"12345678"));
    let binary = Counter::<i32>::new(zk, "/values/binary-i32")?.name_style(NameStyle::Curator);
    assert_eq!(binary.get()?, -2);
    assert_eq!(SharedCount::new(zk, "/values/shared", 1)?.get()?.value, 77);
    assert_eq!(AtomicValue::new(zk, "/values/atomic")?.get()?, all_bytes());

    assert_eq!(Modeled::new(zk, "/values/text", Codec::<u32>::text())?.get()?.0, 42);
    assert_eq!(*Configuration::open(zk, "/values/text", from_text::<u32>)?.get(), 42);
    let texts = ["grüße \"x\"", "\n"];
    let json = Modeled::new(zk, "/values/json", Codec::<Vec<String>>::json())?;
    assert_eq!(json.get()?.0, texts);
    assert!(json.values()?["empty"].0.is_empty());
    assert_eq!(*Configuration::open(zk, "/values/json", from_json::<Vec<String>>)?.get(), texts);
    Ok(())
}

fn leases(zk: &Client) -> Result<()> {
    let (name, fence) = ("wörker \"7\"", note(zk, "fence")?.parse::<i64>().unwrap());
    let lease = Lease::new(zk, "/leases/single", HOUR)?;
    let holder = lease.holder()?.unwrap();
    assert_eq!((&*holder.identifier, holder.fence), (name, fence));
    assert!(lease.try_acquire()?.is_none());
    let renewed = lease.identifier(name).try_acquire()?.expect("the holder renews its lease");
    assert!(renewed.fence() >= fence);

    for (name, gets_one) in [("second", true), ("third", false), ("old", true)] {
        let lease = MultiLease::new(zk, "/leases/multi", 2, HOUR)?.identifier(name);
        assert_eq!(lease.try_acquire()?.is_some(), gets_one, "{name}");
    }
    Ok(())
}

fn locks(zk: &Client) -> Result<()> {
    let text = note(zk, "sequencer")?;
    let sequencer: Sequencer = text.parse()?;
    assert!(sequencer.check(zk)?);
    assert_eq!(sequencer.to_string(), text);

    let kazoo = Lock::new(zk, "/locks/kazoo")?;
    assert_eq!(kazoo.contenders()?[0].identifier_text(), "old");
    assert!(kazoo.try_acquire()?.is_none());
    assert!(Lock::new(zk, "/locks/curator")?.try_acquire()?.is_none());
    assert!(
        ReadLock::new(zk, "/locks/downgraded")?.try_acquire()?.map(|it| it.release()).is_some()
    );
    assert!(WriteLock::new(zk, "/locks/downgraded")?.try_acquire()?.is_none());
    assert_eq!(Election::new(zk, "/election")?.leader()?.unwrap().identifier, b"old");
    assert!(!Barrier::new(zk, "/barrier")?.try_wait()?);
    Ok(())
}

fn semaphores(zk: &Client) -> Result<()> {
    let kazoo = |name: &str, max| Semaphore::new(zk, &format!("/semaphores/{name}"), max).unwrap();
    let curator = |name, max| kazoo(name, max).name_style(NameStyle::Curator);
    let _second = kazoo("kazoo", 2).try_acquire()?.expect("one of two leases is free");
    assert!(kazoo("kazoo", 2).try_acquire()?.is_none());
    assert_eq!(kazoo("kazoo-max", 1).follow_max().get_max()?, 5);
    assert!(curator("curator", 1).try_acquire()?.is_none());
    assert_eq!(curator("curator-max", 1).follow_max().get_max()?, 4);
    assert!(curator("curator-no-max", 3).follow_max().try_acquire_many(3)?.is_some());
    assert_eq!(curator("curator-shared", 1).shared_count("/semaphores/count")?.get_max()?, 6);
    Ok(())
}

fn members(zk: &Client) -> Result<()> {
    assert_eq!(Party::new(zk, "/members/party")?.members()?[0].identifier_text(), "old");
    assert_eq!(ShallowParty::new(zk, "/members/shallow", "new")?.members()?, ["old-1"]);
    let members = GroupMember::new(zk, "/members/group", "new")?.members()?;
    let members: Vec<_> = members.into_iter().map(|it| (it.identifier, it.data)).collect();
    assert_eq!(members, [(b"old".to_vec(), all_bytes())]);
    Ok(())
}

fn services(zk: &Client) -> Result<()> {
    let discovery = Discovery::new(zk, "/services")?;
    let full = ServiceInstance::new("full")
        .id("one")
        .kind(ServiceKind::Permanent)
        .address("10.1.2.3")
        .port(80)
        .ssl_port(443)
        .payload(r#"{"a":[1,-2.5e3,null,"ü"]}"#)
        .uri_spec(r#"{"parts":[]}"#)
        .enabled(false)
        .registered(at(123));
    assert_eq!(discovery.instances("full")?, [full]);
    assert_eq!(discovery.open_cache("dynamic")?.instances()[0].kind, ServiceKind::Dynamic);

    let word = discovery.instance("word", "one")?.unwrap();
    assert_eq!(word.payload.as_deref(), Some("eu-west-1"));
    assert_eq!(*discovery.open_cache("word")?.instances()[0], word);
    assert_eq!(discovery.instances("word")?, [word]);
    Ok(())
}

fn after_the_writers_session(zk: &Client) -> Result<()> {
    // This returns when the session has expired.
    let _guard = Lock::new(zk, "/locks/kazoo")?.acquire()?;
    assert!(!note(zk, "sequencer")?.parse::<Sequencer>()?.check(zk)?);
    assert_eq!(consume_locking_queues(zk)?, [[b"held"]; 4]);

    let started = Instant::now();
    let _guard = DelayedLock::new(Lock::new(zk, "/locks/delayed")?, Duration::ZERO).acquire()?;
    assert!(started.elapsed() >= Duration::from_secs(3), "the writer's delay applies");
    Ok(())
}
