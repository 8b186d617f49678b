//! Transfers of subtrees: `export`, `import`, `cp`, `mirror`, `diff` and `mv`.
//!
//! ```text
//! source ─► selection ─┬─► lines of an export
//!                      ▼
//! target ─► selection ─► compare ─┬─► copy ─► target
//!                                 └─► lines of a difference
//! ```
//!
//! All of them stream: only a few thousand nodes are in memory.

mod access;
mod acl_reader;
mod compare;
mod copy;
mod counters;
mod difference;
mod directory;
mod ensemble;
mod export;
mod file;
mod file_check;
mod line;
mod location;
mod moves;
mod overlap;
mod record;
mod retry;
mod selection;
mod sides;
mod spool;
mod summary;
mod tree;
mod tree_target;
mod widened;
mod writer;

pub(crate) use compare::{Change, compare};
pub(crate) use copy::{CopyArgs, Different, Other, Rules, copy};
pub(crate) use difference::print;
pub(crate) use export::export;
pub(crate) use location::Location;
pub(crate) use moves::move_subtree;
pub(crate) use record::{Entry, Record, Why, place};
pub(crate) use selection::{Selection, SelectionArgs};
pub(crate) use sides::{Entries, Scope, Source, Target};
pub(crate) use summary::Summary;
