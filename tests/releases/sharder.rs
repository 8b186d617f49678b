//! `QueueSharder` and `QueueShards`.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use zookeeper_blocking::recipes::{Queue, QueueSharder, QueueShards};
use zookeeper_blocking::{Acl, Client, CreateMode, Error, Permissions, Result};

use crate::fixtures::{LONG, SHORT, connect, cut_off, times_out};
use crate::support::server::fresh_chroot;
use crate::support::wait::eventually;

const OFTEN: Duration = Duration::from_millis(10);

fn sharder(zk: &Client) -> QueueSharder {
    QueueSharder::new(zk, "/shards", "/leader").unwrap()
}

fn queues(zk: &Client) -> impl FnMut(&str) -> Result<Queue> + Send + 'static {
    let zk = zk.clone();
    move |path| Queue::new(&zk, path)
}

#[test]
fn leader_adds_shards_up_to_the_maximum_and_puts_avoid_long_ones() -> Result<()> {
    let chroot = fresh_chroot();
    let zk = connect(&chroot);
    let leader = sharder(&zk).threshold(4).max_shards(2).look_every(OFTEN).start(queues(&zk))?;
    eventually("the first sharder leads", SHORT, || leader.is_leader());
    // This one never counts, so only its watch can report a new shard.
    let other = sharder(&zk).look_every(Duration::MAX).start_timeout(LONG, queues(&zk))?;
    assert_eq!((other.path(), other.count(), other.is_leader()), ("/shards", 1, false));

    let first = leader.pick();
    first.put_all(["a", "b", "c", "d"], None)?;
    eventually("both know a second shard", SHORT, || leader.count() == 2 && other.count() == 2);
    assert_eq!(leader.paths(), other.paths());
    assert_eq!(leader.paths(), leader.all().iter().map(|queue| queue.path()).collect::<Vec<_>>());

    let picks_first = || (0..100).any(|_| Arc::ptr_eq(&leader.pick(), &first));
    assert!(!picks_first());
    first.take()?;
    thread::sleep(SHORT);
    assert!(!picks_first(), "the shard still has more than half of the threshold");
    first.take()?;
    eventually("the shard is short again", SHORT, picks_first);

    first.put_all(["e", "f"], None)?;
    eventually("the shard is long again", SHORT, || !picks_first());
    thread::sleep(SHORT);
    assert_eq!(zk.get_children("/shards")?.len(), 2);

    leader.close()?;
    eventually("the other sharder leads", SHORT, || other.is_leader());
    Ok(())
}

#[test]
fn nodes_have_curators_names_and_the_given_acl() -> Result<()> {
    let chroot = fresh_chroot();
    let zk = connect(&chroot);
    let acl = vec![Acl::open(), Acl::ip("127.0.0.1", Permissions::READ)];
    zk.ensure_path("/shards/no-shard")?;
    let shards = sharder(&zk).acl(acl.clone()).start(queues(&zk))?;
    eventually("it leads", SHORT, || shards.is_leader());

    let [shard] = &shards.paths()[..] else { panic!("{shards:?}") };
    let uuid = shard.strip_prefix("/shards/queue-").unwrap();
    assert_eq!(uuid.split('-').map(str::len).collect::<Vec<_>>(), [8, 4, 4, 4, 12]);
    let latch = format!("/leader/{}", zk.get_children("/leader")?[0]);
    assert!(latch.ends_with("-latch-0000000000"), "{latch}");
    assert_eq!((zk.get_acl(shard)?.0, zk.get_acl(&latch)?.0), (acl.clone(), acl));
    Ok(())
}

#[test]
fn failed_closure_is_reported_and_called_again() -> Result<()> {
    let chroot = fresh_chroot();
    let zk = connect(&chroot);
    let fails = Arc::new(AtomicBool::new(false));
    let (flag, client) = (fails.clone(), zk.clone());
    let shards = sharder(&zk).look_every(OFTEN).start(move |path| {
        Queue::new(&client, if flag.load(Ordering::SeqCst) { "no path" } else { path })
    })?;

    fails.store(true, Ordering::SeqCst);
    zk.create("/shards/queue-new", "", CreateMode::Persistent)?;
    eventually("a failure", SHORT, || matches!(shards.failure(), Some(Error::Invalid { .. })));
    fails.store(false, Ordering::SeqCst);
    eventually("the new shard", SHORT, || shards.count() == 2 && shards.failure().is_none());
    Ok(())
}

#[test]
fn drop_ends_the_thread_and_drops_what_the_closure_made() -> Result<()> {
    let chroot = fresh_chroot();
    let zk = connect(&chroot);
    let token = Arc::new(());
    let captured = token.clone();
    let shards: QueueShards<Arc<()>> = sharder(&zk).start(move |_| Ok(captured.clone()))?;
    assert_eq!(Arc::strong_count(&token), 3);
    drop(shards);
    eventually("the closure and its value are dropped", SHORT, || Arc::strong_count(&token) == 1);
    Ok(())
}

#[test]
fn close_reports_that_the_client_is_closed() -> Result<()> {
    let chroot = fresh_chroot();
    let zk = connect(&chroot);
    let shards = sharder(&zk).start(queues(&zk))?;
    zk.close()?;
    eventually("a failure", SHORT, || shards.failure().is_some());
    assert!(matches!(shards.close(), Err(Error::Closed { .. })));
    Ok(())
}

#[test]
fn start_honours_its_timeout() {
    let chroot = fresh_chroot();
    let (zk, _proxy) = cut_off(&chroot);
    times_out(|| sharder(&zk).start_timeout(SHORT, queues(&zk)));
    times_out(|| sharder(&zk.with_timeout(SHORT)).start(queues(&zk)));
}
