//! Calls that read or write many nodes.
//!
//! | question | file |
//! |---|---|
//! | how are many operations submitted at once? | [`batch`] |
//! | how are many writes divided into transactions? | `send_next` in [`write`](mod@write) |
//! | how is a subtree read? | [`walk`] |
//! | how are paths created, and subtrees deleted? | [`tree`] |

pub(crate) mod batch;
pub(crate) mod tree;
pub(crate) mod walk;
mod write;
