//! The first release's methods of `Queue` and `LockingQueue`, and its four other queues.

use std::convert::Infallible;
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, SystemTime};

use zookeeper_blocking::recipes::{
    DelayQueue, DelayedItem, HeldItem, IdItem, IdQueue, LockingDelayQueue, LockingIdQueue,
    LockingQueue, NameStyle, Queue,
};
use zookeeper_blocking::{Acl, Client, Error, Permissions, RecipeError, Result};

use crate::fixtures::{LONG, SHORT, connect, times_out};
use crate::support::server::fresh_chroot;
use crate::support::wait::eventually;

const NOW: Duration = Duration::ZERO;

fn at(ms: u64) -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_millis(ms)
}

/// Joins the contents of items, each of which is a letter.
fn letters<T>(items: &[T], data: impl Fn(&T) -> &[u8]) -> String {
    items.iter().map(|item| String::from_utf8_lossy(data(item))).collect()
}

/// Puts the letters a to h with each method, so that they are served in that order.
macro_rules! put_with_priorities {
    ($queue:ident) => {
        assert!($queue.is_empty()?);
        assert_eq!($queue.put_all(["g", "h"], None)?.len(), 2);
        $queue.put_all_timeout(["e"], 5, LONG)?;
        $queue.try_put_all(["f"], Some(6))?.unwrap();
        $queue.put_priority(&b"d".to_vec(), 4)?;
        $queue.put_priority_timeout("c", 3, LONG)?;
        $queue.try_put_priority("b", 2)?.unwrap();
        assert!($queue.put_priority("a", 1)?.starts_with("entry-001-"));
        assert_eq!(($queue.len()?, $queue.is_empty()?), (8, false));
    };
}

/// The same for a queue with delays, and the letter z, which is not due.
macro_rules! put_with_delays {
    ($queue:ident) => {
        assert_eq!(($queue.path(), $queue.is_empty()?), ("/q", true));
        $queue.put("z", 10 * LONG)?;
        $queue.put_timeout("d", NOW, LONG)?;
        $queue.try_put("e", NOW)?.unwrap();
        $queue.put_all(["f"], NOW)?;
        $queue.put_all_timeout(["g"], NOW, LONG)?;
        $queue.try_put_all(["h"], NOW)?.unwrap();
        $queue.put_at("c", at(3))?;
        $queue.put_at_timeout("b", at(2), LONG)?;
        $queue.try_put_at("a", at(1))?.unwrap();
        assert!(matches!($queue.put_all(["x"], Duration::MAX), Err(Error::Invalid { .. })));
        assert_eq!(($queue.len()?, $queue.first_due()?), (9, Some(at(1))));
        // A time is rounded up to the next millisecond.
        thread::sleep(Duration::from_millis(2));
    };
}

/// The same for a queue with ids.
macro_rules! put_with_ids {
    ($queue:ident) => {
        assert_eq!(($queue.path(), $queue.is_empty()?), ("/q", true));
        $queue.put("a", "x/y")?;
        $queue.put_timeout("b", "2", LONG)?;
        $queue.try_put("c", "3")?.unwrap();
        $queue.put_all([("d", "4"), ("z", "unwanted"), ("e", "5")])?;
        $queue.put_all_timeout([("f", "6"), ("z", "unwanted")], LONG)?;
        $queue.try_put_all([("g", "7"), ("h", "8")])?.unwrap();
        assert!($queue.contains("unwanted")?);
        assert_eq!($queue.remove("unwanted")?, 2);
        assert_eq!(($queue.len()?, $queue.contains("unwanted")?), (8, false));
    };
}

/// Takes the letters a to h with each method, and returns the items.
macro_rules! take_each_way {
    ($queue:ident) => {{
        let mut items = vec![$queue.take()?, $queue.take_timeout(LONG)?];
        items.extend($queue.try_take()?);
        items.extend($queue.take_all(2)?);
        items.extend($queue.take_all_timeout(1, LONG)?);
        assert_eq!(items.len(), 6);
        items.extend($queue.try_take_all(9)?);
        assert_eq!(letters(&items, |item| &item.data), "abcdefgh");
        items
    }};
}

/// The same for a queue with holds.
macro_rules! get_each_way {
    ($queue:ident) => {{
        let mut items = vec![$queue.get()?, $queue.get_timeout(LONG)?];
        items.extend($queue.try_get()?);
        items.extend($queue.get_all(2)?);
        items.extend($queue.get_all_timeout(1, LONG)?);
        assert_eq!(items.len(), 6);
        items.extend($queue.try_get_all(9)?);
        assert_eq!(letters(&items, HeldItem::data), "abcdefgh");
        items
    }};
}

#[test]
fn queue_serves_by_priority() -> Result<()> {
    let chroot = fresh_chroot();
    let queue = Queue::new(&connect(&chroot), "/q")?;
    put_with_priorities!(queue);
    take_each_way!(queue);
    Ok(())
}

#[test]
fn locking_queue_serves_by_priority() -> Result<()> {
    let chroot = fresh_chroot();
    let queue = LockingQueue::new(&connect(&chroot), "/q")?;
    put_with_priorities!(queue);
    let items = get_each_way!(queue);
    let priorities: Vec<_> = items.iter().map(HeldItem::priority).collect();
    assert_eq!(priorities, [1, 2, 3, 4, 5, 6, 100, 100]);
    assert_eq!((items[0].due(), items[0].id()), (None, None));
    Ok(())
}

#[test]
fn layouts_have_their_names() -> Result<()> {
    let chroot = fresh_chroot();
    let zk = connect(&chroot);
    let name = |queue: Queue| queue.put("x");
    assert_eq!(name(Queue::new(&zk, "/a")?.simple())?, "qn-0000000000");
    assert_eq!(name(Queue::new(&zk, "/b")?.name_style(NameStyle::Curator))?, "queue-0000000000");
    let kazoo = Queue::new(&zk, "/c")?.simple().name_style(NameStyle::Kazoo);
    assert_eq!(name(kazoo)?, "entry-100-0000000000");

    let queue = LockingQueue::curator(&zk, "/d", "/held")?;
    queue.put("x")?;
    let held = queue.get()?;
    assert_eq!(held.priority(), i32::MIN);
    assert_eq!(zk.get_children("/held")?, ["queue-0000000000"]);
    Ok(())
}

#[test]
fn delay_queue_serves_what_is_due() -> Result<()> {
    let chroot = fresh_chroot();
    let queue = DelayQueue::new(&connect(&chroot), "/q")?;
    put_with_delays!(queue);
    let items: Vec<DelayedItem> = take_each_way!(queue);
    assert_eq!((items[0].due, &*items[0].name), (at(1), "queue-|00000001|0000000008"));
    Ok(())
}

#[test]
fn locking_delay_queue_serves_what_is_due() -> Result<()> {
    let chroot = fresh_chroot();
    let queue = LockingDelayQueue::new(&connect(&chroot), "/q", "/held")?;
    put_with_delays!(queue);
    let items = get_each_way!(queue);
    assert_eq!((items[0].due(), items[0].priority()), (Some(at(1)), 0));
    Ok(())
}

#[test]
fn id_queue_removes_by_id() -> Result<()> {
    let chroot = fresh_chroot();
    let queue = IdQueue::new(&connect(&chroot), "/q")?;
    put_with_ids!(queue);
    let items: Vec<IdItem> = take_each_way!(queue);
    assert_eq!((&*items[0].id, &*items[0].name), ("x_y", "queue-|x_y|0000000000"));
    Ok(())
}

#[test]
fn locking_id_queue_removes_by_id() -> Result<()> {
    let chroot = fresh_chroot();
    let queue = LockingIdQueue::new(&connect(&chroot), "/q", "/held")?;
    put_with_ids!(queue);
    let items = get_each_way!(queue);
    assert_eq!((items[0].id(), items[0].priority()), (Some("x_y"), 0));
    Ok(())
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn waits_for_an_item_time_out() -> Result<()> {
    let chroot = fresh_chroot();
    let zk = connect(&chroot);
    let hasty = zk.with_timeout(SHORT);
    times_out(|| Queue::new(&hasty, "/q")?.take_all(1));
    times_out(|| Queue::new(&zk, "/q")?.take_all_timeout(1, SHORT));
    times_out(|| LockingQueue::new(&hasty, "/q")?.get_all(1));
    times_out(|| LockingQueue::new(&zk, "/q")?.get_all_timeout(1, SHORT));

    macro_rules! each_wait {
        ($queue:expr, $one:ident, $one_timeout:ident, $all:ident, $all_timeout:ident) => {
            times_out(|| $queue(&hasty)?.$one());
            times_out(|| $queue(&hasty)?.$all(1));
            times_out(|| $queue(&zk)?.$one_timeout(SHORT));
            times_out(|| $queue(&zk)?.$all_timeout(1, SHORT));
        };
    }
    let delays = |zk: &Client| DelayQueue::new(zk, "/q");
    each_wait!(delays, take, take_timeout, take_all, take_all_timeout);
    let ids = |zk: &Client| IdQueue::new(zk, "/q");
    each_wait!(ids, take, take_timeout, take_all, take_all_timeout);
    let delays = |zk: &Client| LockingDelayQueue::new(zk, "/q", "/held");
    each_wait!(delays, get, get_timeout, get_all, get_all_timeout);
    let ids = |zk: &Client| LockingIdQueue::new(zk, "/q", "/held");
    each_wait!(ids, get, get_timeout, get_all, get_all_timeout);
    Ok(())
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn waits_for_room_time_out() -> Result<()> {
    let chroot = fresh_chroot();
    let zk = connect(&chroot);
    // Returns two handles of a full queue: one with a long call timeout, and one with a short one.
    macro_rules! full {
        ($queue:ident($($path:expr),*).$put:ident($($argument:expr),*)) => {{
            let queue = $queue::new(&zk, $($path),*)?.max_items(1);
            queue.$put($($argument),*)?;
            (queue, $queue::new(&zk.with_timeout(SHORT), $($path),*)?.max_items(1))
        }};
    }
    macro_rules! with_priorities {
        ($queue:ident($($path:expr),*)) => {
            let (queue, hasty) = full!($queue($($path),*).put_priority("x", 1));
            times_out(|| hasty.put_priority("x", 1));
            times_out(|| hasty.put_all(["x"], 1));
            times_out(|| queue.put_priority_timeout("x", 1, SHORT));
            times_out(|| queue.put_all_timeout(["x"], 1, SHORT));
            assert_eq!((queue.try_put_priority("x", 1)?, queue.try_put_all(["x"], 1)?), (None, None));
        };
    }
    macro_rules! with_delays {
        ($queue:ident($($path:expr),*)) => {
            let (queue, hasty) = full!($queue($($path),*).put("x", NOW));
            times_out(|| hasty.put("x", NOW));
            times_out(|| hasty.put_at("x", at(1)));
            times_out(|| hasty.put_all(["x"], NOW));
            times_out(|| queue.put_timeout("x", NOW, SHORT));
            times_out(|| queue.put_at_timeout("x", at(1), SHORT));
            times_out(|| queue.put_all_timeout(["x"], NOW, SHORT));
            assert_eq!((queue.try_put("x", NOW)?, queue.try_put_all(["x"], NOW)?), (None, None));
        };
    }
    macro_rules! with_ids {
        ($queue:ident($($path:expr),*)) => {
            let (queue, hasty) = full!($queue($($path),*).put("x", "1"));
            times_out(|| hasty.put("x", "1"));
            times_out(|| hasty.put_all([("x", "1")]));
            times_out(|| queue.put_timeout("x", "1", SHORT));
            times_out(|| queue.put_all_timeout([("x", "1")], SHORT));
            assert_eq!((queue.try_put("x", "1")?, queue.try_put_all([("x", "1")])?), (None, None));
        };
    }
    with_priorities!(Queue("/a"));
    with_priorities!(LockingQueue("/b"));
    with_delays!(DelayQueue("/c"));
    with_delays!(LockingDelayQueue("/d", "/d-held"));
    with_ids!(IdQueue("/e"));
    with_ids!(LockingIdQueue("/f", "/f-held"));
    Ok(())
}

#[test]
fn acl_consumer_and_cancel_reach_the_queue() -> Result<()> {
    let chroot = fresh_chroot();
    let zk = connect(&chroot);
    let acl = vec![Acl::open(), Acl::ip("127.0.0.1", Permissions::READ)];
    macro_rules! check {
        ($queue:expr, $argument:expr, $wait:ident, |$item:ident| $data:expr) => {
            let queue = $queue?.acl(acl.clone());
            let name = queue.put("x", $argument)?;
            assert_eq!(zk.get_acl(&format!("{}/{name}", queue.path()))?.0, acl);

            let (sender, consumed) = mpsc::channel();
            let consumer = queue.consumer(move |$item| {
                sender.send($data.to_vec()).unwrap();
                Ok::<_, Infallible>(())
            });
            let consumer = consumer.start()?;
            assert_eq!(consumed.recv_timeout(LONG).unwrap(), b"x");
            consumer.close()?;
            assert!(queue.is_empty()?);

            let clone = queue.clone();
            let waiting = thread::spawn(move || clone.$wait(1, LONG).unwrap_err());
            eventually("the wait ends", SHORT, || {
                queue.cancel();
                waiting.is_finished()
            });
            let error = waiting.join().unwrap();
            assert!(matches!(error, Error::Recipe { why: RecipeError::Cancelled, .. }), "{error}");
        };
    }
    check!(DelayQueue::new(&zk, "/a"), NOW, take_all_timeout, |item| item.data);
    check!(IdQueue::new(&zk, "/b"), "1", take_all_timeout, |item| item.data);
    check!(LockingDelayQueue::new(&zk, "/c", "/c-held"), NOW, get_all_timeout, |item| item.data());
    check!(LockingIdQueue::new(&zk, "/d", "/d-held"), "1", get_all_timeout, |item| item.data());
    Ok(())
}
