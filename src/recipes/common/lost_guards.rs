//! Lets an acquisition release the lost guards that it would otherwise wait for.
//!
//! A session often survives the outage that has cost it a guard, and then the node stays.
//! `guard = lock.acquire()?` drops the old guard only after the call. So the call releases that
//! guard, if a poll has reported the loss to the calling thread, and no other thread has ever polled the
//! guard. Another thread may be in the middle of a step, which only the node still protects.

use std::cell::RefCell;
use std::collections::HashMap;
use std::sync::{Arc, Weak};

use crate::client::Client;
use crate::path;
use crate::recipes::common::node_probe::NodeProbe;

thread_local! {
    /// The guards whose loss a poll has reported to this thread, by the servers' path of their parent.
    static LOST: RefCell<HashMap<String, Vec<Weak<NodeProbe>>>> = RefCell::default();
}

/// Notes that a poll has reported the guard's loss to this thread.
pub(super) fn note_reported(node: &Arc<NodeProbe>) {
    if !node.release.list() {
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
            if is_own && node.release.take_listed() {
                node.deletion.report();
                node.release.send(&node.background, &node.path);
            }
            !is_own
        });
        if nodes.is_empty() {
            lost.remove(&*parent);
        }
    });
}
