//! What the drivers of the work `failover` share.
//!
//! N writers each have a session with a timeout of SIZE seconds, and replace it when it has ended.
//! A writer prints `wrote WRITER SESSION_ID` after each successful write, and `lost-lock` if it has
//! held a lock and lost it.

use std::time::Duration;

pub const NODE: &str = "/zk-bench-failover";

/// The time between the end of a write and the next write.
pub const INTERVAL: Duration = Duration::from_millis(50);
