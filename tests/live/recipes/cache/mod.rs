//! Caches of parts of the tree, and patterns.

pub(crate) mod caches;
mod depth;
mod globs;
mod hidden_changes;
mod old_servers;
mod optimized_watches;
