//! The threads that do what the [IO thread](super::io_thread) must not wait for.
//!
//! | question | file |
//! |---|---|
//! | where do callbacks run? | [`event`] |
//! | where do the recipes' background tasks run? | [`task`] |
//! | where does work run that may block, such as a name lookup? | [`detached`] |

pub(crate) mod detached;
pub(crate) mod event;
pub(crate) mod task;
