//! Transfers of subtrees: `export`, `import`, `cp`, `mirror`, `diff` and `mv`.
//!
//! ```text
//! source ─► entries ─┐                      ┌─► listing     diff, --dry-run
//!                    ├─► plan ─► steps ─────┼─► writer      import, cp, mirror, mv
//! target ─► entries ─┘    ▲                 └─► lines       export
//!                     selection
//! ```
//!
//! Only the plan decides what is selected and what is equal. A writer gets the steps, and changes
//! only the nodes that they name. All of it is a stream: a few thousand nodes are in memory. A source
//! on servers is first read into a [`spool`], as it was at one moment.
//!
//! | question | file |
//! |---|---|
//! | What is a node, on any side? | [`record`] |
//! | What must a kind of location provide? | [`side`]; implemented in [`ensemble`], [`export_file`] and [`directory`] |
//! | Which nodes take part? | [`selection`], [`exclude`], [`pruning`] |
//! | What differs, and what is to be done? | [`plan`], [`step`], [`inheritance`] |
//! | What is refused, and what is asked? | [`copy`], [`moves`], [`empty_directories`] |
//! | What does the user see? | [`listing`], [`report`], [`summary`], [`nodes_in_doubt`] |
//! | What may other users of the machine read? | [`privacy`] |

mod copy;
mod counter_increments;
mod diff;
mod directory;
mod empty_directories;
mod ensemble;
mod exclude;
mod export;
mod export_file;
mod inheritance;
mod listing;
mod location;
mod moves;
mod nodes_in_doubt;
mod plan;
mod privacy;
mod pruning;
mod record;
mod report;
mod selection;
mod side;
mod spool;
mod step;
mod summary;

pub(crate) use copy::{CopyArgs, CopyRules, OnConflict, OnSurplus, SourceArgs, copy};
pub(crate) use diff::diff;
pub(crate) use export::export;
pub(crate) use location::Location;
pub(crate) use moves::move_subtree;
pub(crate) use selection::SelectionArgs;
pub(crate) use side::Purpose;
