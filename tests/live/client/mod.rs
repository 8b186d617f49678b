//! The calls of the client.

mod batches;
mod batches_in_faults;
mod bulk_writes;
mod callbacks;
mod cancels;
mod chroots;
mod each_step;
mod ephemeral_limits;
mod errors;
#[cfg(unix)]
mod forks;
mod four_letter_words;
mod host_lists;
mod limits;
mod log_records;
mod merging;
#[cfg(feature = "metrics")]
mod monitor_metrics;
#[cfg(feature = "tracing")]
mod monitor_tracing;
mod monitors;
mod multi_read_limits;
mod operations;
mod paths;
mod protected_writes;
mod settings;
mod starting;
mod stats;
mod trees;
mod walks;
mod watches;
