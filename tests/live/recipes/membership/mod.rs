//! Persistent ephemeral nodes, parties, groups and partitioners.

mod kept_nodes;
mod partitioner;
