//! Performance: which call to use for many nodes, and what a call costs.
//!
//! # Many nodes at once
//!
//! A server needs about as long for one request as for dozens of operations inside it. So do not
//! loop over single calls:
//!
//! | to | use |
//! |---|---|
//! | read nodes whose paths you know | [`Client::get_many`] |
//! | read the children of a node, with their data | [`Client::get_children_with_data`] |
//! | read a subtree of any size | [`Client::walk`]; for the paths only, [`Client::subtree`] |
//! | keep a subtree in memory | [`Cache`] |
//! | create, change or delete many nodes | [`Client::write_many`] |
//! | the same, all or none | [`Client::transaction`] |
//! | delete a subtree | [`Client::delete_recursive`] |
//! | send other operations without waiting for each reply | [`Client::submit_all`], or [`Client::submit`] for operations of different kinds |
//!
//! Reads are also merged if many threads share a client; see [`ClientBuilder::merge_reads`].
//!
//! # What a call costs
//!
//! A blocking read by a single thread costs:
//!
//! * one allocation, for the value that it returns (plus one every 31 calls, for the queue);
//! * six system calls in the caller's thread and the IO thread together: write, poll and read;
//!   wait, wake and yield. The yield saves the wake-up for the caller's next request. If the server
//!   shares the CPU, a second yield replaces the poll;
//! * two switches between these threads, which take nearly all of the time.
//!
//! Many calls at once share these costs:
//!
//! | many calls at once, by | system calls per call | what is shared |
//! |---|---|---|
//! | 64 threads on one client | 1.2 | the write, the read, and one wake-up for all threads whose replies arrive together |
//! | [`submit`](Client::submit), 1,000 in flight | 0.01 | all of these; each call still costs a queue entry, an encoding and a decoding |
//! | [`submit_all`](Client::submit_all) | 0.01 | also the queue entry, the slot for the reply and the reading of the clock |
//!
//! `scripts/bench/gates/run` in the repository counts the system calls of the first two rows.
//! `scripts/bench/RESULTS.md` has rates and latencies, beside those of other clients.
//!
//! # Memory
//!
//! Paths and data are borrowed, and copied once, into the request. Replies are decoded in the
//! thread that waits for them. Data above 2 KiB is copied once, out of the read buffer; smaller
//! data twice. `scripts/bench/RESULTS.md` gives the memory that a request in flight and a watch
//! take.

#[cfg(doc)]
use crate::recipes::Cache;
#[cfg(doc)]
use crate::{Client, ClientBuilder};
