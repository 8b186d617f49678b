//! Kept nodes, parties, partitioners and shards.

mod kept_nodes;
mod members;
mod repeated_keeps;
mod shards;
mod shared_nodes;

use super::env;
