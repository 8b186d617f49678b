//! The commands that read, write and watch nodes and subtrees.

mod basics;
mod empty_pipes;
mod formats;
mod large_nodes;
mod multi_read_limits;
mod subtrees;
mod waiting;
mod walks;
mod watching;
