//! The library's files, with stand-ins for what they import.
#![allow(dead_code, reason = "the models use only a part of these files")]

#[path = "../../../../../src/io/handoff/completion.rs"]
pub(crate) mod completion;
#[path = "../../../../../src/io/handoff/event.rs"]
pub(crate) mod event;
#[path = "../../../../../src/io/handoff/group_wait.rs"]
pub(crate) mod group_wait;
#[path = "../../../../../src/io/handoff/in_flight_limit.rs"]
pub(crate) mod in_flight_limit;
#[path = "../../../../../src/io/handoff/slab.rs"]
pub(crate) mod slab;
#[path = "../../../../../src/io/handoff/slot.rs"]
pub(crate) mod slot;
#[path = "../../../../../src/io/handoff/waiters.rs"]
pub(crate) mod waiters;
#[path = "../../../../../src/io/handoff/wake_flag.rs"]
pub(crate) mod wake_flag;

pub(crate) mod primitives;
