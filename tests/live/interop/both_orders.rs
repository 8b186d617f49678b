//! Lets a recipe of this crate and a recipe of another library contend for a path, in both orders.

use std::any::Any;
use std::sync::atomic::{AtomicUsize, Ordering};

use zookeeper_blocking::recipes::{
    Election, Lock, MultiLock, NameStyle, ReadLock, ReentrantLock, Semaphore, WriteLock,
};
use zookeeper_blocking::{Client, Result};

use crate::fixtures::clients::patience;
use crate::fixtures::locks::TestEnv;
use crate::fixtures::nodes::{children, whole};
use crate::support::wait::eventually;

/// A recipe of this crate.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Recipe {
    Election,
    Lock,
    MultiLock,
    ReadLock,
    ReentrantLock,
    Semaphore,
    WriteLock,
}

impl Recipe {
    fn try_acquire(
        self,
        zk: &Client,
        path: &str,
        style: NameStyle,
    ) -> Result<Option<Box<dyn Any>>> {
        fn boxed(guard: impl Any) -> Box<dyn Any> {
            Box::new(guard)
        }
        let lock = Lock::new(zk, path)?.name_style(style);
        Ok(match self {
            Self::Election => Election::new(zk, path)?.name_style(style).try_campaign()?.map(boxed),
            Self::Lock => lock.try_acquire()?.map(boxed),
            Self::MultiLock => MultiLock::new().lock(lock).try_acquire()?.map(boxed),
            Self::ReadLock => ReadLock::new(zk, path)?.name_style(style).try_acquire()?.map(boxed),
            Self::ReentrantLock => ReentrantLock::new(lock).try_acquire()?.map(boxed),
            Self::Semaphore => {
                Semaphore::new(zk, path, 1)?.name_style(style).try_acquire()?.map(boxed)
            }
            Self::WriteLock => {
                WriteLock::new(zk, path)?.name_style(style).try_acquire()?.map(boxed)
            }
        })
    }
}

/// A contender of another library.
pub(crate) struct Peer<'a> {
    pub(crate) mode: PeerMode,
    pub(crate) holds: Box<dyn Fn() -> bool + 'a>,
    pub(crate) release: Box<dyn Fn() + 'a>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum PeerMode {
    /// Each call of `holds` is one attempt to acquire.
    Tries,
    /// The peer contends in the background, and watches its predecessor.
    Waits,
}

/// When both contenders hold at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Overlap {
    Always,
    IfPeerIsFirst,
    IfPeerIsSecond,
    Never,
}

/// Runs both orders, each on a new path, for which `start` creates the peer. A contender that is
/// kept out must get its turn after the release.
pub(crate) fn overlap<'a>(
    env: &TestEnv,
    recipe: Recipe,
    style: NameStyle,
    start: impl Fn(&str) -> Peer<'a>,
) -> Overlap {
    let client = env.client();
    let try_acquire = |path: &str| recipe.try_acquire(&client, path, style).expect("answered");

    let path = new_path(&client);
    let peer = start(&path);
    eventually("the peer holds", patience(), &peer.holds);
    let overtakes_peer = try_acquire(&path).is_some();
    (peer.release)();
    eventually("this crate has its turn", patience(), || try_acquire(&path).is_some());

    let path = new_path(&client);
    let guard = try_acquire(&path).expect("free");
    let own_node = whole(env, &format!("{path}/{}", children(env, &path)[0]));
    let peer = start(&path);
    if peer.mode == PeerMode::Waits {
        eventually("the peer holds or waits", patience(), || {
            (peer.holds)() || env.chroot.server().watchers(&own_node) > 0
        });
    }
    let is_overtaken = (peer.holds)();
    drop(guard);
    if !is_overtaken {
        eventually("the peer has its turn", patience(), &peer.holds);
    }
    (peer.release)();

    match (overtakes_peer, is_overtaken) {
        (true, true) => Overlap::Always,
        (true, false) => Overlap::IfPeerIsFirst,
        (false, true) => Overlap::IfPeerIsSecond,
        (false, false) => Overlap::Never,
    }
}

fn new_path(client: &Client) -> String {
    static COUNT: AtomicUsize = AtomicUsize::new(0);
    let path = format!("/{}", COUNT.fetch_add(1, Ordering::Relaxed));
    client.ensure_path(&path).expect("created");
    path
}
