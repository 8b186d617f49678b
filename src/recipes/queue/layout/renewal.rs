//! Replaces the node of a queue whose sequence numbers are nearly used up.
//!
//! The sequence numbers of a node's children end at 2147483647, and all later children get that
//! number too. Then each priority of a queue has room for one item only. So a consumer that has
//! removed an item with one of the [last numbers](RENEWAL_THRESHOLD) replaces the queue's node if
//! it is empty: below a new node, the numbers start at 0.

use crate::client::Client;
use crate::client::background::Background;
use crate::client::op;
use crate::path;
use crate::recipes::common::node_copy::NodeCopy;

/// Replaces the queue's node if the item at the path `removed` had one of the last numbers, and the
/// queue is empty. Works in the background, because the caller has its item already.
pub(crate) fn renew_if_due(client: &Client, removed: &str) {
    let number = path::sequence(removed).map(path::creation_order);
    if number.is_none_or(|number| number < RENEWAL_THRESHOLD) {
        return;
    }
    let Some(queue) = path::parent(removed) else { return };
    let queue = queue.to_owned();
    Background::of(client).read(op::GetData::new(queue.clone()), move |background, found| {
        let Some(node) = found.ok().filter(|(_, stat)| stat.num_children == 0) else { return };
        background.read(op::GetAcl::new(queue.clone()), move |background, read| {
            if let Some(copy) = read.ok().and_then(|(acl, _)| NodeCopy::new(queue, node, acl)) {
                // The transaction fails if an item was put meanwhile. Then that item's consumer
                // tries.
                background.commit(copy.replace(None), |_, _| {});
            }
        });
    });
}

/// The first of the last 16 million numbers. Even a busy queue is probably empty at some moment
/// before these numbers are used up.
const RENEWAL_THRESHOLD: u32 = i32::MAX as u32 - (1 << 24);
