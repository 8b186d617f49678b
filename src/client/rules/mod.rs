//! The rules for retries, rereads and missing parents. They do no IO and read no clock.
//!
//! | question | file |
//! |---|---|
//! | is a failed request sent again, and after which backoff? | [`retry`] |
//! | when is a watched node read again, and when does a `sync` go first? | [`reread`] |
//! | which missing parent is created next? | [`parents`] |
//!
//! Four kinds of code wait for replies. Each only sends and waits, and asks these rules what to do
//! next:
//!
//! | who waits | on which thread |
//! |---|---|
//! | a [call](super::call) | the caller's |
//! | a [task](super::task) | the thread that all tasks share |
//! | a [background request](super::task::background) | the IO thread |
//! | the callback of a watch recipe | the event thread |

pub(crate) mod parents;
pub(crate) mod reread;
pub(crate) mod retry;
