//! Chubby's sequencer: a text that proves to another process that a lock is held.
//!
//! ```text
//! 10000002c/app/lock/514e5a831836450cb1a56c741e990fd8__lock__0000000032
//! └ fence  └ the path of the holder's node, with the chroot
//! ```

use std::fmt;
use std::hash::{Hash, Hasher};
use std::str::FromStr;
use std::sync::Arc;

use crate::client::Client;
use crate::client::deleted_flag::DeletedFlag;
use crate::client::op::Version;
use crate::client::transaction::ClientTransaction;
use crate::error::{Error, Result};
use crate::path;
use crate::recipes::common::target::Target;

/// A proof that a process holds a lock, which another process can check.
///
/// A sequencer is a short text that fits into a request, a header or a database column. The holder
/// gets it from [`Hold::sequencer`](crate::recipes::lock::Hold::sequencer), which every guard has,
/// and sends it with its requests to the service that does the work. That service can then reject
/// requests from former holders in one of three ways:
///
/// * If it has a ZooKeeper client, it calls [`check`](Self::check).
/// * If the work is a write to ZooKeeper, it uses [`transaction`](Self::transaction), which is the
///   only way that leaves no time between the check and the write.
/// * Without a client, it remembers the largest fencing token ([`fence`](Self::fence)) that it has
///   seen for the [`lock_path`](Self::lock_path), and rejects smaller ones. This does not suit a
///   semaphore or a read lock, whose current holders each have their own token.
///
/// ```
/// # let Some(connect_string) = zookeeper_blocking::example_server() else { return Ok(()) };
/// use zookeeper_blocking::{Client, recipes::{Lock, lock::Sequencer}};
///
/// let zk = Client::connect(connect_string)?;
/// let guard = Lock::new(&zk, "/app/lock")?.acquire()?;
/// let header = guard.sequencer().to_string();
/// zk.ensure_path("/app/state")?;
///
/// // In another process, with a client of its own:
/// let sequencer: Sequencer = header.parse()?;
/// if sequencer.check(&zk)? {
///     let (_, stat) = zk.get_data("/app/state")?;
///     sequencer.transaction(&zk)?.set_data("/app/state", "mine", stat.version).commit()?;
/// }
/// # Ok::<(), zookeeper_blocking::Error>(())
/// ```
///
/// # What it does not promise
/// * That the lock is still held after `check` has returned true: it may be lost while the reply is
///   on its way.
/// * That `check` or `transaction` detects a second holder below a [re-created
///   parent](crate::guide::ensemble_limits#a-parent-that-is-created-again). Comparing fencing
///   tokens does.
/// * To be a secret. Any client that can list the lock's nodes can create a sequencer. A sequencer
///   distinguishes current holders from former ones, not honest clients from dishonest ones.
///   Without permission to read the holder's node, `check` may compare only its unique name, and
///   not the fencing token.
#[derive(Clone, Debug)]
pub struct Sequencer {
    fence: i64,
    /// The transaction that created the node: the same as the fence, except for a downgraded
    /// writer.
    czxid: i64,
    /// The path includes the chroot, because the process that checks it may use another chroot.
    path: Arc<str>,
    /// Tells the guard when a check finds its node missing. In a parsed sequencer, no guard
    /// listens.
    deletion: Arc<DeletedFlag>,
}

impl Sequencer {
    pub(crate) fn new(fence: i64, czxid: i64, path: Arc<str>, deletion: Arc<DeletedFlag>) -> Self {
        Self { fence, czxid, path, deletion }
    }

    /// Returns the holder's [fencing token](crate::recipes::lock::Hold::fence). Compare it only
    /// with tokens of the same [`lock_path`](Self::lock_path).
    pub fn fence(&self) -> i64 {
        self.fence
    }

    /// Returns the path of the holder's node, with the chroot of the holder's client.
    pub fn path(&self) -> &str {
        &self.path
    }

    /// Returns the path of the lock, which is the same for all its holders, with the chroot of the
    /// holder's client. For a semaphore in Curator's style, it ends in `/leases`. For an item of
    /// [`Shards`](crate::recipes::Shards), it ends in `/claims/<item>`.
    pub fn lock_path(&self) -> &str {
        let parent = path::parent(&self.path).unwrap_or("/");
        // The claims of all items have one parent, but each item has its own order of fences.
        match self.path.rsplit_once('@') {
            Some((item, _)) if item.len() > parent.len() && path::name(parent) == "claims" => item,
            _ => parent,
        }
    }

    /// Asks the servers whether the lock is still held. It takes one round trip, and costs the
    /// servers what [`Client::sync`] does.
    ///
    /// # Errors
    /// * [`Error::Invalid`] if the node is outside the chroot of `client`.
    /// * The errors that every call can return; see [`Error`]. An error says nothing about the
    ///   lock.
    ///
    /// # Blocking
    /// Up to the client's call timeout (30 s by default).
    pub fn check(&self, client: &Client) -> Result<bool> {
        let path = self.path_for(client)?;
        let target = Target::of(client.clone(), path.into(), [].into());
        target.run_action("check", |call| {
            let exists = || call.exists(client, &target.path);
            // A server that lags behind could still show the node of a former holder.
            let found = call.read_after_catch_up(&target.client, exists)?;
            // If the node is unreadable, its existence is proof enough, because its name is unique.
            let is_held = found.may_have_czxid(self.czxid);
            if !is_held {
                self.deletion.report();
            }
            Ok(is_held)
        })
    }

    /// Begins a transaction of `client` that succeeds only while the *other* process holds the
    /// lock. Its first operation, index 0, checks the holder's node; if it fails,
    /// [`Error::is_lost`] returns true.
    ///
    /// # Errors
    /// [`Error::Invalid`] if the node is outside the chroot of `client`.
    pub fn transaction<'c>(&self, client: &'c Client) -> Result<ClientTransaction<'c>> {
        Ok(client.transaction().check_hold(self.path_for(client)?, Version::Any, &self.deletion))
    }

    /// Returns the path of the node relative to the chroot of `client`.
    fn path_for(&self, client: &Client) -> Result<String> {
        let chroot = &client.scope().options.chroot;
        if !chroot.contains(&self.path) {
            let why = "it is outside the client's chroot";
            return Err(Error::invalid("sequencer", &self.path, why));
        }
        Ok(chroot.to_client_path(self.path.to_string()))
    }
}

impl PartialEq for Sequencer {
    fn eq(&self, other: &Self) -> bool {
        (self.fence, self.czxid, &self.path) == (other.fence, other.czxid, &other.path)
    }
}

impl Eq for Sequencer {}

impl Hash for Sequencer {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (self.fence, self.czxid, &self.path).hash(state);
    }
}

impl fmt::Display for Sequencer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:x}", self.fence)?;
        if self.czxid != self.fence {
            write!(f, "-{:x}", self.czxid)?;
        }
        f.write_str(&self.path)
    }
}

impl FromStr for Sequencer {
    type Err = Error;

    /// Parses the text that [`Display`](fmt::Display) writes. Any other text is [`Error::Invalid`].
    fn from_str(text: &str) -> Result<Self> {
        let invalid = |why: &str| Error::invalid("sequencer", text, why);
        let (digits, path) = text.split_at(text.find('/').unwrap_or(text.len()));
        let number = |digits: &str| {
            if !digits.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f')) {
                return Err(invalid("no fencing token in hexadecimal digits"));
            }
            i64::from_str_radix(digits, 16).map_err(|_| invalid("no fencing token"))
        };
        let (fence, czxid) = digits.split_once('-').unwrap_or((digits, digits));
        let fence = number(fence)?;
        let czxid = number(czxid)?;
        path::validate(path).map_err(invalid)?;
        Ok(Self::new(fence, czxid, path.into(), Arc::default()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_read_as_it_is_written() {
        for (fence, czxid, path) in [
            (0, 0, "/l/n"),
            (0x1_0000_002c, 0x1_0000_002c, "/a b/\u{e9}/x-lock-0000000001"),
            (0x2c, 0x2f, "/l/a-writer-that-became-a-reader"),
        ] {
            let sequencer = Sequencer::new(fence, czxid, path.into(), Arc::default());
            let read: Sequencer = sequencer.to_string().parse().expect("just written");
            assert_eq!(read, sequencer);
        }
        let read: Sequencer = "2c/app/lock/n__lock__0000000003".parse().expect("legal");
        assert_eq!((read.fence(), read.path()), (0x2c, "/app/lock/n__lock__0000000003"));
        assert_eq!(read.lock_path(), "/app/lock");
    }

    #[test]
    fn each_item_of_shards_has_its_own_lock_path() {
        for (text, lock_path) in [
            ("2c/app/claims/a@b@0123456789abcdef-7", "/app/claims/a@b"),
            ("2c/a@b/claims/n__lock__0000000003", "/a@b/claims"),
        ] {
            assert_eq!(text.parse::<Sequencer>().expect("legal").lock_path(), lock_path);
        }
    }

    #[test]
    fn anything_else_is_refused() {
        for text in [
            "",
            "2c",
            "/app/lock/n",
            "+2c/app/lock/n",
            "-1/app/lock/n",
            "1-/app/lock/n",
            "1-2-3/app/lock/n",
            "2C/app/lock/n",
            "8000000000000000/app/lock/n",
            "2c/app/",
            "2c/app//n",
            "2c /app/n",
        ] {
            let read: Result<Sequencer> = text.parse();
            assert!(matches!(read, Err(Error::Invalid { .. })), "{text}: {read:?}");
        }
    }
}
