//! The recipes read the nodes that earlier releases have stored in the data of `zkctl serve`.
//!
//! The data also has the session of the holders, with a timeout of an hour.

use std::io::{BufRead, BufReader};
use std::process::Stdio;
use std::thread;
use std::time::Duration;

use zookeeper_blocking::recipes::lock::Hold;
use zookeeper_blocking::recipes::queue::QueueKind;
use zookeeper_blocking::recipes::{
    DelayedLock, Lock, LockingQueue, NameStyle, Queue, Semaphore, Shards,
};
use zookeeper_blocking::{Client, CreateMode, RecipeError, Result, Version};

use crate::support::server::Ward;
use crate::support::wait::eventually;
use crate::zkctl_files::terminal;

/// The timeout of calls that succeed.
const LONG: Duration = Duration::from_secs(120);

/// Runs `test` with a client whose root is the parent of the recipes.
fn with_stored_nodes(release: &str, test: impl FnOnce(&Client) -> Result<()>) -> Result<()> {
    let terminal = terminal(release);
    let mut serve = terminal.command("exec zkctl serve --listen 0 --tick 3m --data $TMP/serve");
    let mut server = Ward::start(serve.stdout(Stdio::piped()).stderr(Stdio::null()));
    let address = BufReader::new(server.stdout.take().unwrap()).lines().next();
    let address = address.expect("the server has started").unwrap();
    let zk = Client::builder(&format!("{address}/recipes")).connect_timeout(LONG).connect()?;
    test(&zk.with_timeout(LONG))
}

#[test]
fn maximum_that_a_semaphore_has_stored_in_an_empty_node_applies() -> Result<()> {
    with_stored_nodes("5c48fe0c", |zk| {
        let semaphore = |max| Semaphore::new(zk, "/semaphore", max);
        let error = semaphore(3)?.try_acquire().unwrap_err();
        assert!(matches!(error.recipe(), Some(RecipeError::LimitMismatch { stored: 2, .. })));
        assert_eq!(semaphore(3)?.follow_max().get_max()?, 2);
        let _second = semaphore(2)?.try_acquire()?.expect("one of two leases is free");
        assert!(semaphore(2)?.try_acquire()?.is_none());
        Ok(())
    })
}

#[test]
fn holders_with_first_and_second_names_exclude_others() -> Result<()> {
    with_stored_nodes("5c48fe0c", |zk| {
        for (path, prefix) in [("/first-name", "0000000000"), ("/second-name", "f")] {
            let lock = Lock::new(zk, path)?;
            let holder = lock.contenders()?.remove(0);
            assert!(holder.node.starts_with(prefix), "{holder:?}");
            assert_eq!(holder.identifier_text(), "old");
            assert!(lock.try_acquire()?.is_none(), "{path}");
            assert!(lock.name_style(NameStyle::Curator).try_acquire()?.is_none(), "{path}");
        }
        Ok(())
    })
}

#[test]
fn marker_of_a_failed_holder_keeps_a_delayed_lock_closed() -> Result<()> {
    with_stored_nodes("5c48fe0c", |zk| {
        let lock = DelayedLock::new(Lock::new(zk, "/delayed")?, Duration::ZERO);
        assert_eq!(zk.get_children("/delayed")?, ["lock-delay"]);
        assert!(lock.try_acquire()?.is_none(), "the holder's delay is an hour");
        Ok(())
    })
}

/// The delay is a minute. It has begun when the data was written, so the clock decides how much of
/// it is left.
#[test]
fn delayed_lock_whose_delay_has_begun_opens() -> Result<()> {
    with_stored_nodes("5c48fe0c", |zk| {
        let lock = DelayedLock::new(Lock::new(zk, "/delay-begun")?, Duration::ZERO);
        lock.acquire()?.release()?;
        assert!(zk.get_children("/delay-begun")?.is_empty());
        Ok(())
    })
}

#[test]
fn delivery_counts_continue() -> Result<()> {
    with_stored_nodes("5b4d81a5", |zk| {
        let items = LockingQueue::new(zk, "/counted")?.get_many(2)?;
        let counts = Vec::from_iter(items.iter().map(|item| (item.data(), item.delivery_count())));
        assert_eq!(counts, [(&b"twice"[..], Some(3)), (b"never", Some(1))]);
        Ok(())
    })
}

#[test]
fn hold_with_a_marker_excludes_others_and_the_next_holder_deletes_the_marker() -> Result<()> {
    with_stored_nodes("5b4d81a5", |zk| {
        let queue = LockingQueue::new(zk, "/marked")?;
        let free = queue.get()?;
        assert_eq!(free.data(), b"free");
        free.consume()?;
        assert!(queue.try_get()?.is_none());

        zk.delete("/marked/taken/entry-100-0000000000", Version::Any)?;
        let old_marker = zk.get_children("/marked/taken")?.remove(0);
        assert!(old_marker.ends_with("__hold__entry-100-0000000000"), "{old_marker}");
        let held = queue.get()?;
        assert_eq!(held.data(), b"held");
        assert!(!zk.get_children("/marked/taken")?.contains(&old_marker));
        held.consume()
    })
}

/// The job has been delivered twice, and a consumer with dead letters has stopped during the second
/// delivery.
#[test]
fn delivery_that_a_stop_has_taken_back_does_not_count() -> Result<()> {
    with_stored_nodes("89b8f282", |zk| {
        assert_eq!(LockingQueue::new(zk, "/stopped")?.get()?.delivery_count(), Some(2));
        Ok(())
    })
}

#[test]
fn ids_with_the_same_spelling_in_their_names_stay_apart() -> Result<()> {
    with_stored_nodes("89b8f282", |zk| {
        let queue = Queue::new(zk, "/ids")?.kind(QueueKind::Id);
        assert_eq!(queue.remove("a|b")?, 1);
        for id in ["a/b", "a_b", "plain"] {
            let item = queue.take()?;
            assert_eq!(item.id.as_deref(), Some(id));
            assert_eq!(item.data, format!("of {id}").as_bytes());
        }
        assert_eq!(queue.count()?, 0);
        Ok(())
    })
}

/// The node had two items, so its version also counts the delivery of the first.
#[test]
fn remainder_of_a_node_has_no_delivery_count() -> Result<()> {
    with_stored_nodes("89b8f282", |zk| {
        let kind = QueueKind::CuratorPriority;
        let item =
            LockingQueue::with_lock_path(zk, "/remainder", "/remainder-held", kind)?.get()?;
        assert_eq!((item.data(), item.delivery_count()), (&b"second"[..], None));
        item.consume()
    })
}

/// Each queue has one item that is held, and one consumer in its line.
#[test]
fn consumer_waits_in_the_same_line_and_gets_what_a_dead_one_leaves() -> Result<()> {
    with_stored_nodes("89b8f282", |zk| {
        let kazoo = LockingQueue::new(zk, "/line")?;
        let kind = QueueKind::CuratorPriority;
        let curator = LockingQueue::with_lock_path(zk, "/curator-line", "/curator-held", kind)?;
        for (queue, hold, line) in [
            (kazoo, "/line/taken/entry-100-", "/line/idle"),
            (curator, "/curator-held/queue-", "/curator-held/__idle__"),
        ] {
            let line_len = || zk.get_children(line).unwrap().len();
            assert_eq!((queue.count()?, line_len()), (1, 1), "{line}");
            let consumer = queue.clone();
            let consumer = thread::spawn(move || consumer.get());
            // Each item is held before it is put, so the consumer loses it, and joins the line.
            eventually("the consumer has joined the line", LONG, || {
                let hold = format!("{hold}{:010}", queue.count().unwrap());
                zk.create(&hold, "", CreateMode::Ephemeral).unwrap();
                queue.put("held").unwrap();
                line_len() == 2
            });
            for name in zk.get_children(line)? {
                let (unique, sequence) = name.split_once("__idle__").expect("the infix");
                assert_eq!((unique.len(), sequence.len()), (32, 10), "{name}");
            }
            queue.put("free")?;
            assert_eq!(consumer.join().unwrap()?.data(), b"free");
        }
        Ok(())
    })
}

/// Ann has a list of six items, and Bob has the children of a node with the same names.
#[test]
fn member_takes_over_the_share_of_its_namesake_in_a_fleet() -> Result<()> {
    with_stored_nodes("89b8f282", |zk| {
        let shards = Shards::new(zk, "/shards", "ann")?;
        let owners =
            Vec::from_iter(shards.owners()?.into_iter().map(|(it, name)| it + ":" + &name));
        assert_eq!(owners, ["a:ann", "b:bob", "c:ann", "d:ann", "e:bob", "f:bob"]);
        let old = shards.shares()?.into_iter().find(|it| it.name == "ann").expect("a member");
        assert!(old.is_listed);

        let work = |_: &str, hold: &Hold| -> Result<()> {
            hold.wait_stop(Duration::MAX);
            Ok(())
        };
        // While a namesake is listed, a new member would go last for a whole session timeout.
        for member in zk.get_children("/shards/members")? {
            if member.contains(&old.token) {
                zk.delete(&format!("/shards/members/{member}"), Version::Any)?;
            }
        }
        let ann = shards.items('a'..='f').settle(Duration::ZERO).join(work)?;
        eventually("the new member waits for the old one's items", LONG, || {
            shards.shares().unwrap().iter().any(|it| it.awaited_items == old.items)
        });
        assert!(ann.items().is_empty());
        for claim in zk.get_children("/shards/claims")? {
            if claim.contains(&old.token) {
                zk.delete(&format!("/shards/claims/{claim}"), Version::Any)?;
            }
        }
        eventually("the new member has the items", LONG, || ann.items() == ["a", "c", "d"]);
        ann.close()
    })
}
