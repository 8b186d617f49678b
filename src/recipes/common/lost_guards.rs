//! Lets an acquisition release the lost guards that it would otherwise wait for.
//!
//! A session often survives the outage that has cost it a guard, and then the node stays.
//! `guard = lock.acquire()?` drops the old guard only after the call. So the call releases that
//! guard, if the calling thread has been told of the loss, and no other thread has ever polled the
//! guard. Another thread may be in the middle of a step, which only the node still protects.

use std::cell::RefCell;
use std::collections::HashMap;
use std::fmt;
use std::sync::atomic::{AtomicU8, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::thread::{self, ThreadId};

use crate::client::Client;
use crate::client::task::background::Background;
use crate::path;
use crate::recipes::common::node_probe::NodeProbe;

thread_local! {
    static THREAD: ThreadId = thread::current().id();
    /// The guards whose loss this thread has been told of, by the servers' path of their parent.
    static LOST: RefCell<HashMap<String, Vec<Weak<NodeProbe>>>> = RefCell::default();
}

/// How the node of a guard is released in the background, and who may do that.
#[derive(Default)]
pub(super) struct Release {
    stage: AtomicU8,
    first_poller: OnceLock<ThreadId>,
    /// Without this, the node is simply deleted.
    send: OnceLock<SendRelease>,
}

type SendRelease = Box<dyn Fn(&Background) + Send + Sync>;

/// The stages of a [`Release`]. A stage never decreases.
const HELD: u8 = 0;
/// The guard is in the list of the only thread that has polled it.
const LISTED: u8 = 1;
/// Only the guard's own release or drop may release the node.
const RESERVED: u8 = 2;
const RELEASED: u8 = 3;

impl Release {
    pub(super) fn set(&self, send: SendRelease) {
        let _ = self.send.set(send);
    }

    pub(super) fn reserve(&self) {
        self.stage.fetch_max(RESERVED, Ordering::SeqCst);
    }

    pub(super) fn is_released(&self) -> bool {
        self.stage.load(Ordering::SeqCst) == RELEASED
    }

    /// Call this before the poll reads [`is_released`](Self::is_released).
    pub(super) fn note_poll(&self) {
        if THREAD.with(|thread| self.first_poller.get_or_init(|| *thread) != thread) {
            self.reserve();
        }
    }

    fn advance(&self, from: u8, to: u8) -> bool {
        self.stage.compare_exchange(from, to, Ordering::SeqCst, Ordering::SeqCst).is_ok()
    }
}

impl fmt::Debug for Release {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Release").field("stage", &self.stage).finish_non_exhaustive()
    }
}

/// Releases the node in the background, unless that was done before.
pub(super) fn release_once(node: &NodeProbe) {
    if node.release.stage.swap(RELEASED, Ordering::SeqCst) != RELEASED {
        send_release(node);
    }
}

fn send_release(node: &NodeProbe) {
    match node.release.send.get() {
        Some(send) => send(&node.background),
        None => node.background.delete(node.path.clone()),
    }
}

/// Notes that a poll has told this thread of the guard's loss.
pub(super) fn note_told(node: &Arc<NodeProbe>) {
    if !node.release.advance(HELD, LISTED) {
        return;
    }
    let parent = path::parent(&node.path).unwrap_or("/");
    let parent = node.background.scope().options.chroot.to_server_path(parent).into();
    // This fails only while the thread ends.
    let _ = LOST.try_with(|lost| {
        let mut lost = lost.borrow_mut();
        if lost.len() == lost.capacity() {
            lost.retain(|_, nodes| nodes.iter().any(|node| node.strong_count() > 0));
            // This leaves so much room that the sweeps take amortized constant time.
            let alive = lost.len();
            lost.reserve(alive);
        }
        let nodes = lost.entry(parent).or_default();
        nodes.retain(|node| node.strong_count() > 0);
        nodes.push(Arc::downgrade(node));
    });
}

/// Releases this thread's lost guards of `client` whose nodes are children of `parent`. The client's
/// later requests follow those releases.
pub(crate) fn release_below(client: &Client, parent: &str) {
    let _ = LOST.try_with(|lost| {
        let mut lost = lost.borrow_mut();
        if lost.is_empty() {
            return;
        }
        let parent = client.scope().options.chroot.to_server_path(parent);
        let Some(nodes) = lost.get_mut(&*parent) else { return };
        nodes.retain(|node| {
            let Some(node) = node.upgrade() else { return false };
            let is_own = Arc::ptr_eq(&node.background.scope().shared, client.shared());
            if is_own && node.release.advance(LISTED, RELEASED) {
                node.deletion.report();
                send_release(&node);
            }
            !is_own
        });
        if nodes.is_empty() {
            lost.remove(&*parent);
        }
    });
}
