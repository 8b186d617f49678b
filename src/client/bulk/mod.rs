//! Calls that read or write many nodes.
//!
//! | question | file |
//! |---|---|
//! | how are many operations submitted at once? | [`submit_all`] |
//! | how are many writes divided into transactions? | `send_next` in [`write`](mod@write) |
//! | how is a subtree read? | [`walk`] |
//! | how are paths created, and subtrees deleted? | [`tree`] |

pub(crate) mod submit_all;
pub(crate) mod tree;
pub(crate) mod walk;
mod write;
