//! The rules for retries, rereads, missing parents and deletes. They do no IO and read no clock.
//!
//! | question | file |
//! |---|---|
//! | is a failed request sent again, and after which backoff? | [`retry`] |
//! | when is a watched node read again, and when does a `sync` go first? | [`reread`] |
//! | which missing parent is created next? | [`parents`] |
//! | does a node exist, although this client may not read it? | [`existence`] |
//! | is this the node that a delete is meant for? | [`deletion`] |
//!
//! Four kinds of code wait for replies. Each only sends and waits, and asks these rules what to do
//! next:
//!
//! | who waits | on which thread |
//! |---|---|
//! | a [call](super::call) | the caller's, or a recipe's own, such as `zk-latch` |
//! | a [task](super::task) | the thread that all tasks share |
//! | a [background request](super::background) | the IO thread |
//! | a [chain of reads](super::read_chain) | the thread that waits for it, or else the event thread |

pub(crate) mod deletion;
pub(crate) mod existence;
pub(crate) mod parents;
pub(crate) mod reread;
pub(crate) mod retry;
