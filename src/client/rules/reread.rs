//! When a watched node is read again.

use std::time::Duration;

use crate::backoff::Backoff;

/// After how long a node that this client may not read is checked again.
///
/// Servers since 3.8.4 and 3.9.2 do not report what happens to such a node, not even that it was
/// created or deleted (CVE-2024-23944).
pub(crate) const UNREADABLE_POLL_INTERVAL: Duration = Duration::from_secs(2);

/// After how long a node is read again although its watch has reported nothing.
///
/// Those servers report nothing of a node that this client may not read at that moment, and forget
/// the watch all the same. If the node may be read again later, its watch would stay silent for
/// ever.
pub(crate) const REREAD_INTERVAL: Duration = Duration::from_secs(20);

/// The pauses between attempts to read a node that this client may not read. No event reports a new
/// ACL.
pub(crate) const UNREADABLE_BACKOFF: Backoff =
    Backoff::new(Duration::from_secs(1), Duration::from_secs(30));
