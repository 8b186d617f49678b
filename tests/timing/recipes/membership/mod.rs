//! Kept nodes, parties, partitioners and shards.

mod crash_loops;
mod kept_nodes;
mod members;
mod repeated_keeps;
mod shards;
mod shared_nodes;
mod sick_shards;

use super::env;
