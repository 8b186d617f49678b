//! How replies and events get from the IO thread to the threads that wait for them.
//!
//! `tests/models` checks these files in every interleaving of their threads.
//!
//! | question | file |
//! |---|---|
//! | how does a caller get its reply? | [`slot`], [`completion`]; many callers at once: [`group_wait`] |
//! | how does the event thread get its tasks? | [`event`] |
//! | how does a watch handle get its events? | [`watch_events`] |
//! | who limits the requests in flight? | [`in_flight_limit`] |
//! | how does a thread wait for several things at once? | [`waiters`], whose lists are each a [`slab`] |
//! | how is the IO thread woken? | [`wake_flag`] |

pub(crate) mod completion;
pub(crate) mod event;
pub(crate) mod group_wait;
pub(crate) mod in_flight_limit;
pub(crate) mod primitives;
pub(crate) mod slab;
pub(crate) mod slot;
pub(crate) mod waiters;
pub(crate) mod wake_flag;
pub(crate) mod watch_events;
