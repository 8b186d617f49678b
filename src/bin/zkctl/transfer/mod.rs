//! Transfers of subtrees: `export`, `import`, `cp`, `mirror` and `diff`.
//!
//! ```text
//! ensemble ─┬─► records ─► lines of an export
//! file ─────┘      │
//!                  ▼
//! what is there ► compare ─► changes ─┬─► writer ─► ensemble
//!                                     └─► lines of a difference
//! ```
//!
//! All of them stream: only a few thousand nodes are in memory.

mod access;
mod acl_reader;
mod compare;
mod copy;
mod difference;
mod ensemble;
mod file;
mod location;
mod record;
mod tree;
mod writer;

pub(crate) use compare::{Change, compare};
pub(crate) use copy::{Different, Other, Rules, copy};
pub(crate) use difference::print;
pub(crate) use location::Location;
pub(crate) use record::{Line, Record, place};
pub(crate) use tree::Scope;
pub(crate) use writer::Writer;

use crate::failure::Failure;

/// Nodes in the order of a walk.
pub(crate) type Records<'a> = Box<dyn Iterator<Item = Result<Record, Failure>> + 'a>;
