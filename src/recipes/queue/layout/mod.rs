//! How a queue is stored in nodes.
//!
//! | question | file |
//! |---|---|
//! | how are items named and packed? | [`kind`], [`curator_format`] |
//! | what if the queue's node is replaced, or its numbers run out? | [`directory`], [`renewal`] |

pub(crate) mod curator_format;
pub(crate) mod directory;
pub(crate) mod kind;
pub(crate) mod renewal;
