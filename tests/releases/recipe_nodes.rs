//! The recipes read the nodes that earlier releases have stored in the data of `zkctl serve`.
//!
//! The data also has the session of the holders, with a timeout of an hour.

use std::io::{BufRead, BufReader};
use std::process::Stdio;
use std::time::Duration;

use zookeeper_blocking::recipes::{DelayedLock, Lock, LockingQueue, NameStyle, Semaphore};
use zookeeper_blocking::{Client, RecipeError, Result, Version};

use crate::support::server::Ward;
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
