//! Persistent ephemeral nodes, parties, groups, partitioners and shards.

mod kept_nodes;
mod partitioner;
mod shards;
