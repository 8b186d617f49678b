//! Takes a lease: reads its record, and replaces the record under the lock.

use std::time::{Duration, Instant};

use crate::client::Client;
use crate::client::call::Call;
use crate::client::op::{self, Operation, Version};
use crate::client::rules::retry::Repeat;
use crate::client::transaction::{OpResult, Transaction};
use crate::client::watch::Watch;
use crate::deadline::Deadline;
use crate::error::{Error, Result};
use crate::proto::stat::Stat;
use crate::recipes::common::name_style::NameStyle;
use crate::recipes::common::problem::Problem;
use crate::recipes::common::problem_log::ProblemEntry;
use crate::recipes::common::target::Target;
use crate::recipes::lease::record::LeaseRecord;
use crate::recipes::lease::{HeldLease, Lease, MAX_DURATION, is_conflict, parse_record};
use crate::recipes::lock::guard::Hold;
use crate::suspension::{Expiry, Suspended};

impl Lease {
    /// Takes the lease if it is free, has ended, or has this holder's identifier. For a renewal,
    /// `renewed` is the current guard, and only that guard's record is replaced. The inner `Err`
    /// means that another client has the lease. With `sets_watch`, that `Err` carries a watch on
    /// the other client's record.
    pub(super) fn take(
        &self,
        renewed: Option<&HeldLease>,
        sets_watch: bool,
        call: &Call<'_>,
    ) -> Result<Result<HeldLease, LeaseTaken>> {
        let has_ended = |lease: &HeldLease| lease.end() <= Instant::now();
        let ended = match self.take_once(renewed, sets_watch, call)? {
            Ok(lease) if has_ended(&lease) => lease,
            taken => return Ok(taken),
        };
        match self.take_once(renewed.and(Some(&ended)), sets_watch, call)? {
            Ok(lease) if has_ended(&lease) => {
                let timeout = Error::Timeout { sent: true, at: call.at() };
                Err(timeout.with_cause("the lease has twice ended before its reply"))
            }
            taken => Ok(taken),
        }
    }

    /// Like [`take`](Self::take), but the lease may have ended during a slow write.
    fn take_once(
        &self,
        renewed: Option<&HeldLease>,
        sets_watch: bool,
        call: &Call<'_>,
    ) -> Result<Result<HeldLease, LeaseTaken>> {
        if let Some((fence, retry_at)) = self.find_other_holder(call)? {
            return self.describe_other_lease(fence, retry_at, sets_watch, call).map(Err);
        }
        let mut lost_write = None;
        let taken = self.queue.while_held(call, |lock| {
            match self.take_under_lock(&lock, renewed, &mut lost_write, sets_watch, call) {
                // Do not retry: the renewal may have been applied. Another attempt would see the
                // new fence, and conclude that another client has the lease.
                Err(error @ Error::SessionExpired { .. }) if renewed.is_some() => {
                    Ok(Some(Err(error)))
                }
                taken => taken.map(|taken| taken.map(Ok)),
            }
        });
        taken.and_then(|taken| taken)
    }

    /// If another client certainly holds the lease, returns that lease's fence and end. This check
    /// does not take the lock. A client that failed while it held the lock would keep the holder
    /// from renewing.
    pub(super) fn find_other_holder(
        &self,
        call: &Call<'_>,
    ) -> Result<Option<(Option<i64>, Instant)>> {
        if self.history().end.is_some_and(|end| Instant::now() < end.instant()) {
            return Ok(None);
        }
        let Target { client, acl, .. } = &self.queue.target;
        let end_of_other = |data: &[u8]| {
            let record =
                LeaseRecord::decode(data).ok().filter(|record| record.holder != self.identifier);
            record.map(|record| record.end * 1000)
        };
        match call
            .read_after_sync(client, || call.read(client, op::GetData::new(self.record_path())))
        {
            Ok((data, _)) if end_of_other(&data).is_some() => {}
            Err(error) if !error.is_no_node() => return Err(error),
            _ => return Ok(None),
        }
        // This transaction creates, writes and deletes a node. Its only purpose is the write's
        // `mtime`, which shows the ZooKeeper leader's clock.
        let path = self.queue.target.below(&NameStyle::Kazoo.unique_name("__clock__"));
        let create = op::Create::new(path.as_str()).acl(acl.iter().cloned());
        let stamp = Transaction::new().op(create).set_data(&*path, "", 0).delete(&*path, 1);
        let time = |results: Vec<OpResult>| Some(results.get(1)?.stat()?.mtime_ms);
        Ok(self.read_with_time(client, stamp, time, call)?.and_then(|current| {
            let end_ms = end_of_other(&current.data).filter(|end_ms| *end_ms > current.now_ms)?;
            Some((current.stat.map(|stat| stat.czxid), current.instant_of(end_ms)))
        }))
    }

    /// Like [`take`](Self::take), while the caller holds `lock`. Returns `None` if the lock was
    /// lost meanwhile. `lost_write` carries a write without a reply over to the next attempt.
    fn take_under_lock(
        &self,
        lock: &Hold,
        renewed: Option<&HeldLease>,
        lost_write: &mut Option<LostWrite>,
        sets_watch: bool,
        call: &Call<'_>,
    ) -> Result<Option<Result<HeldLease, LeaseTaken>>> {
        loop {
            // This write changes no data. The `mtime` in its reply shows the ZooKeeper leader's
            // clock.
            let stamp = op::SetData::new(lock.path(), &*self.queue.identifier);
            let current =
                self.read_with_time(lock.session(), stamp, |stat| Some(stat.mtime_ms), call)?;
            let Some(current) = current else { return Ok(None) };
            call.note_not_applied();
            let fence = current.stat.map(|stat| stat.czxid);
            if let Some(LostWrite { replaced_fence, data, until }) = lost_write.take() {
                // The write whose reply was lost has been applied.
                if fence != replaced_fence && data == current.data {
                    return Ok(fence.map(|fence| Ok(self.new_guard(fence, data, until))));
                }
            }
            let record = match current.stat {
                Some(_) => Some(parse_record(&current.data, call)?),
                None => None,
            };
            let Target { client, path, .. } = &self.queue.target;
            let problem = ProblemEntry::of_calls(client, path, Problem::NEWER_LEASE);
            match record {
                Some(None) => problem.begin("its record is not of version 1"),
                _ => problem.end(),
            }
            let may_take = match (&record, renewed) {
                (_, Some(renewed)) => match &current.stat {
                    Some(stat) => renewed.owns_record(&current.data, stat, lock, call)?,
                    None => false,
                },
                (None, None) => true,
                (Some(None), None) => false,
                (Some(Some(record)), None) => {
                    record.holder == self.identifier || record.end * 1000 <= current.now_ms
                }
            };
            if !may_take {
                let end = record.flatten().map_or(i64::MAX, |record| record.end * 1000);
                return self
                    .describe_other_lease(fence, current.instant_of(end), sets_watch, call)
                    .map(|it| Some(Err(it)));
            }
            // Round down to the second, as Kazoo does, so that the lease is never longer than
            // requested.
            let end_ms = current.now_ms.saturating_add(saturating_millis(self.duration));
            let record =
                LeaseRecord { holder: self.identifier.clone(), end: end_ms.div_euclid(1000) };
            let until =
                Expiry { at: current.instant_of(record.end * 1000), suspended: current.suspended };
            let data = record.encode().into_bytes();
            match self.replace_record(lock, &current, &data, call) {
                Ok(Some(fence)) => return Ok(Some(Ok(self.new_guard(fence, data, until)))),
                Ok(None) => return Ok(None),
                Err(error) if is_conflict(&error) => return Ok(None),
                Err(error) if error.is_transient() => {
                    *lost_write = Some(LostWrite { replaced_fence: fence, data, until })
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Reads the record and the ZooKeeper leader's clock, in one round trip. `stamp` is a write,
    /// and `time` extracts the clock from its reply. Returns `None` if that write finds no node.
    fn read_with_time<O: Operation + Clone>(
        &self,
        client: &Client,
        stamp: O,
        time: impl Fn(O::Reply) -> Option<i64>,
        call: &Call<'_>,
    ) -> Result<Option<TimedRecord>> {
        let node = self.record_path();
        call.repeat(client, Repeat::Read, |session| {
            let suspended = Suspended::now();
            let sent_at = Instant::now();
            let stamp = call.submit_auxiliary(session, stamp.clone())?;
            let read = call.submit(session, op::GetData::new(node.as_str()))?;
            let now_ms = match call.wait(stamp) {
                Err(error) if error.is_no_node() => None,
                stamp => time(stamp?),
            };
            let Some(now_ms) = now_ms else { return Ok(None) };
            let (data, stat) = match call.wait(read) {
                Err(error) if error.is_no_node() => (Vec::new(), None),
                read => read.map(|(data, stat)| (data, Some(stat)))?,
            };
            Ok(Some(TimedRecord { data, stat, now_ms, sent_at, suspended }))
        })
    }

    /// Replaces the `current` record with `data`, and returns the new record's fence.
    fn replace_record(
        &self,
        lock: &Hold,
        current: &TimedRecord,
        data: &[u8],
        call: &Call<'_>,
    ) -> Result<Option<i64>> {
        let node = self.record_path();
        let mut change = Transaction::new().check(lock.path(), Version::Any);
        if let Some(stat) = current.stat {
            change = change.delete(node.as_str(), stat.version);
        }
        let create = op::Create::new(node.as_str()).data(data);
        let change = change.op(create.acl(self.queue.target.acl.iter().cloned()));
        let results = call.write(lock.session(), change, Repeat::IfNotApplied)?;
        Ok(results.iter().find_map(OpResult::created).map(|created| created.zxid))
    }

    /// Describes another client's lease, which has this `fence` and ends at `retry_at`. With
    /// `sets_watch`, also watches its record.
    fn describe_other_lease(
        &self,
        fence: Option<i64>,
        retry_at: Instant,
        sets_watch: bool,
        call: &Call<'_>,
    ) -> Result<LeaseTaken> {
        if !sets_watch {
            return Ok(LeaseTaken { retry_at, watch: None });
        }
        let node = self.record_path();
        let read = |watcher| op::GetData::new(node.as_str()).watcher(watcher);
        match call.watch(&self.queue.target.client, read) {
            Ok(((_, stat), watch)) if Some(stat.czxid) == fence => {
                return Ok(LeaseTaken { retry_at, watch: Some(watch) });
            }
            Err(error) if !error.is_no_node() => {
                return Err(error);
            }
            _ => {}
        }
        // The record may have changed since: read it again at once.
        Ok(LeaseTaken { retry_at: Instant::now(), watch: None })
    }

    fn new_guard(&self, fence: i64, record: Vec<u8>, until: Expiry) -> HeldLease {
        let mut lease = self.clone();
        // A cancel of the waits for a lease does not affect a holder that releases it.
        lease.queue.target = lease.queue.target.with_own_cancel();
        HeldLease::new(lease, fence, record, until)
    }
}

/// Waits until one of the leases can be taken, and takes it. Each attempt calls `leases` to get the
/// candidates.
pub(super) fn acquire_first<L: Iterator<Item = Lease>>(
    call: &Call<'_>,
    leases: impl Fn() -> Result<L>,
) -> Result<HeldLease> {
    loop {
        let mut retry_at = Instant::now() + MAX_DURATION;
        let mut watches = Vec::new();
        for lease in leases()? {
            match lease.take(None, true, call)? {
                Ok(held) => return Ok(held),
                Err(taken) => {
                    retry_at = retry_at.min(taken.retry_at);
                    watches.extend(taken.watch);
                }
            }
        }
        // Add jitter, because all clients wait for the same moment.
        let until = retry_at + MAX_JITTER.mul_f64(fastrand::f64());
        call.wait_for_until(&watches.iter().collect::<Vec<_>>(), Deadline(Some(until)))?;
    }
}

/// The lease record, and the ZooKeeper leader's clock at the read.
struct TimedRecord {
    data: Vec<u8>,
    /// `None` if there is no record.
    stat: Option<Stat>,
    /// The ZooKeeper leader's clock, read at some moment after `sent_at`.
    now_ms: i64,
    sent_at: Instant,
    suspended: Suspended,
}

impl TimedRecord {
    /// Returns the earliest local instant at which the ZooKeeper leader's clock can show `ms`.
    fn instant_of(&self, ms: i64) -> Instant {
        // Add 1 ms, because the time in a reply is rounded down.
        let now_ms = self.now_ms.saturating_add(1);
        let left = u64::try_from(ms.saturating_sub(now_ms)).unwrap_or(0);
        let left = Duration::from_millis(left).min(MAX_DURATION);
        self.sent_at.checked_add(left).unwrap_or(self.sent_at)
    }
}

/// A record that was sent, and may have been written.
struct LostWrite {
    /// The fence of the record that this write replaces. `None` if there was no record.
    replaced_fence: Option<i64>,
    data: Vec<u8>,
    until: Expiry,
}

/// Another client has the lease.
pub(super) struct LeaseTaken {
    /// When to try again, unless the watch fires first.
    retry_at: Instant,
    /// Fires when the record changes.
    watch: Option<Watch>,
}

pub(super) fn saturating_millis(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}

/// The longest random delay after the end of a lease.
const MAX_JITTER: Duration = Duration::from_millis(20);
