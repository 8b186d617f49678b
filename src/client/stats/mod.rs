//! The figures of a client. `session/counters.rs` counts them.

mod prometheus;

use std::collections::BTreeMap;
use std::time::Duration;

use crate::client::Client;
use crate::client::health::Health;
use crate::io::job_counters::JobStats;
use crate::io::shard_counters::ShardStats;
use crate::session::counters::{
    BUCKETS, OPERATIONS, OperationCounters, RequestOutcome, bucket_end_us,
};

/// A snapshot of a client's statistics, returned by [`Client::stats`].
///
/// Read the fields directly, or export them with `prometheus`. Counters start at 0 when the client
/// is created and keep counting across its sessions. The values are read one by one while the
/// client runs, so they may not all be from the same moment.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Stats {
    /// The [name](crate::ClientBuilder::name) of the client.
    pub name: Option<String>,
    /// The same as [`Client::health`].
    pub health: Health,
    /// The requests of the caller and of the recipes. The keys are always `add_watch`,
    /// `check_watches`, `commit` (transactions), `create`, `delete`, `exists`, `get_acl`,
    /// `get_all_children_number`, `get_children`, `get_children_with_stat`, `get_data`,
    /// `get_ephemerals`, `multi_read`, `reconfig`, `remove_watches`, `set_acl`, `set_data`, `sync`
    /// and `who_am_i`.
    ///
    /// Each retry counts, and so does each [merged](crate::ClientBuilder::merge_reads) read.
    /// Heartbeats, credentials and the restoring of watches do not.
    pub operations: BTreeMap<&'static str, OperationStats>,
    /// The connections that were established, including the first.
    pub connects: u64,
    /// The established connections that ended while the client continued.
    pub disconnects: u64,
    /// The sessions that expired.
    pub expiries: u64,
    /// How often the client stopped being [sure](crate::Session::is_sure) of its session, other
    /// than by a close. All its locks were lost each time, if it held any.
    pub losses: u64,
    /// The requests whose callers stopped waiting with [`Error::Timeout`](crate::Error::Timeout).
    /// [`operations`](Self::operations) counts what became of them later.
    pub timeouts: u64,
    /// How often a call failed with [`Error::Busy`](crate::Error::Busy).
    pub busy: u64,
    /// How often a failed request was retried, for a [policy](crate::RetryPolicy) or a recipe.
    /// Requests that were sent together and failed together count once.
    pub retries: u64,
    /// The watch events that servers have sent.
    pub events: u64,
    /// The bytes that were sent for the sessions, without the overhead of TLS.
    pub bytes_sent: u64,
    /// The bytes that were received for the sessions, without the overhead of TLS.
    pub bytes_received: u64,
    /// The same as [`Client::in_flight`].
    pub in_flight: usize,
    /// The same as [`Client::watch_count`].
    pub watches: usize,
    /// The tasks that wait for the event thread, mostly callbacks. If this number keeps growing, a
    /// callback blocks or is too slow.
    pub callbacks_waiting: usize,
    /// The jobs of the client's queue consumers and pools.
    pub jobs: JobStats,
    /// The items of the client's members of [`Shards`](crate::recipes::Shards).
    pub shards: ShardStats,
}

/// The counts and latencies of the finished requests for one type of operation.
///
/// Each request is counted under exactly one [`RequestOutcome`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct OperationStats {
    /// Requests that the server performed.
    pub ok: u64,
    /// Requests that the state of the tree did not permit, as with a missing node or a wrong
    /// version.
    pub refused: u64,
    /// Requests that got any other error from the server, or whose reply was too large.
    pub failed: u64,
    /// Requests whose connection ended before the reply arrived. They may have been applied.
    pub unknown: u64,
    /// Requests that were queued and never sent, for example because no connection came in time.
    pub unsent: u64,
    /// The latencies of the requests that got a reply.
    pub latency: Latency,
}

/// A histogram of request latencies, measured from sending a request to reading its reply.
///
/// Time spent waiting for a connection is not included.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Latency {
    counts: [u64; BUCKETS],
    sum: Duration,
}

impl Client {
    /// Returns the client's figures: requests and their latencies by operation, reconnects,
    /// expiries and queues. The client always counts them.
    ///
    /// This asks no server and waits for none of the client's threads. It also works before the
    /// first connection and after a close.
    ///
    /// ```
    /// # let Some(connect_string) = zookeeper_blocking::example_server() else { return Ok(()) };
    /// let zk = zookeeper_blocking::Client::connect(connect_string)?;
    /// zk.get_data("/")?;
    /// let stats = zk.stats();
    /// let reads = &stats.operations["get_data"];
    /// assert_eq!(reads.ok, 1);
    /// println!("99 % within {:?}", reads.latency.quantile(0.99));
    /// print!("{}", stats.prometheus());
    /// # Ok::<(), zookeeper_blocking::Error>(())
    /// ```
    #[doc(alias("metrics"))]
    pub fn stats(&self) -> Stats {
        let shared = self.shared();
        let counters = &shared.counters;
        let operations = counters.operations.iter().map(OperationStats::from_counters);
        Stats {
            name: shared.label.name.clone(),
            health: self.health(),
            operations: OPERATIONS.iter().copied().zip(operations).collect(),
            connects: counters.connects.get(),
            disconnects: counters.disconnects.get(),
            expiries: counters.expiries.get(),
            losses: counters.losses.get(),
            timeouts: counters.timeouts.get(),
            busy: counters.busy.get(),
            retries: counters.retries.get(),
            events: counters.events.get(),
            bytes_sent: counters.bytes_sent.get(),
            bytes_received: counters.bytes_received.get(),
            in_flight: self.in_flight(),
            watches: self.watch_count(),
            callbacks_waiting: shared.events.len(),
            jobs: shared.jobs.stats(),
            shards: shared.shards.stats(),
        }
    }
}

impl OperationStats {
    fn from_counters(counters: &OperationCounters) -> Self {
        Self {
            ok: counters.get(RequestOutcome::Ok),
            refused: counters.get(RequestOutcome::Refused),
            failed: counters.get(RequestOutcome::Failed),
            unknown: counters.get(RequestOutcome::Unknown),
            unsent: counters.get(RequestOutcome::Unsent),
            latency: Latency {
                counts: counters.buckets.each_ref().map(|bucket| bucket.get()),
                sum: Duration::from_micros(counters.sum_us.get()),
            },
        }
    }

    /// Returns the number of requests with any outcome.
    pub fn count(&self) -> u64 {
        self.by_outcome().iter().map(|(_, count)| count).sum()
    }

    fn by_outcome(&self) -> [(RequestOutcome, u64); 5] {
        [
            (RequestOutcome::Ok, self.ok),
            (RequestOutcome::Refused, self.refused),
            (RequestOutcome::Failed, self.failed),
            (RequestOutcome::Unknown, self.unknown),
            (RequestOutcome::Unsent, self.unsent),
        ]
    }
}

impl Latency {
    /// Returns the number of replies.
    pub fn count(&self) -> u64 {
        self.counts.iter().sum()
    }

    /// Returns the sum of all latencies, each rounded down to a microsecond.
    pub fn sum(&self) -> Duration {
        self.sum
    }

    /// Returns each bucket's upper bound, and the number of replies that were faster than that
    /// bound. The bounds double from 64 µs to 16.8 s. The last bound is [`Duration::MAX`].
    pub fn buckets(&self) -> impl Iterator<Item = (Duration, u64)> + '_ {
        self.counts.iter().enumerate().scan(0, |so_far, (bucket, count)| {
            *so_far += count;
            Some((bucket_end_us(bucket).map_or(Duration::MAX, Duration::from_micros), *so_far))
        })
    }

    /// Returns the upper bound of the first [bucket](Self::buckets) that covers this share of the
    /// replies: 0.5 for the median, 1.0 for all. Above 64 µs, the result is up to twice the exact
    /// quantile.
    ///
    /// Returns `None` if there was no reply, or if `share` is not between 0 and 1.
    pub fn quantile(&self, share: f64) -> Option<Duration> {
        if !(0.0..=1.0).contains(&share) {
            return None;
        }
        let rank = (share * self.count() as f64).max(1.0);
        self.buckets().find(|(_, so_far)| *so_far as f64 >= rank).map(|(end, _)| end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantile_is_the_end_of_the_bucket_that_reaches_the_share() {
        let mut latency = Latency { counts: [0; BUCKETS], sum: Duration::ZERO };
        assert_eq!(latency.quantile(0.5), None);
        latency.counts[1] = 50;
        latency.counts[4] = 49;
        latency.counts[BUCKETS - 1] = 1;
        let us = |us| Some(Duration::from_micros(us));
        let quantiles = [0.0, 0.5, 0.51, 0.99, 1.0].map(|share| latency.quantile(share));
        assert_eq!(quantiles, [us(128), us(128), us(1024), us(1024), Some(Duration::MAX)]);
        assert_eq!([-0.1, 99.0, f64::NAN].map(|share| latency.quantile(share)), [None; 3]);
    }
}
