//! Taking a lease: the look at its record, and the write under the lock.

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
use crate::recipes::common::target::Target;
use crate::recipes::lease::record::Record;
use crate::recipes::lease::{HUNDRED_YEARS, HeldLease, Lease, is_overtaken, known};
use crate::recipes::lock::guard::Hold;

impl Lease {
    /// Takes the lease if this holder may have it. To renew a lease, `renewed` is its guard: then
    /// only that one is taken. A refusal has a watch if `armed`.
    pub(super) fn take(
        &self,
        renewed: Option<&HeldLease>,
        armed: bool,
        call: &Call<'_>,
    ) -> Result<Result<HeldLease, Refusal>> {
        if let Some((fence, over)) = self.find_other_holder(call)? {
            return self.refusal(fence, over, armed, call).map(Err);
        }
        let mut lost = None;
        let taken = self.queue.while_held(call, |lock| {
            match self.take_under(&lock, renewed, &mut lost, armed, call) {
                // The renewal may have been done. Another attempt would see its new fence, and take
                // the lease for another client's.
                Err(error @ Error::SessionExpired { .. }) if renewed.is_some() => {
                    Ok(Some(Err(error)))
                }
                taken => taken.map(|taken| taken.map(Ok)),
            }
        });
        taken.and_then(|taken| taken)
    }

    /// Returns the fence and the end of another client's lease, if one is certainly running. This
    /// does not take the lock: a client that failed while it held the lock would keep the holder
    /// from renewing.
    pub(super) fn find_other_holder(
        &self,
        call: &Call<'_>,
    ) -> Result<Option<(Option<i64>, Instant)>> {
        if self.memory().end.is_some_and(|end| Instant::now() < end) {
            return Ok(None);
        }
        let Target { client, acl, .. } = &self.queue.target;
        let end_of_other = |data: &[u8]| {
            let record =
                Record::decode(data).ok().filter(|record| record.holder != self.identifier);
            record.map(|record| record.end * 1000)
        };
        match call.up_to_date(client, || call.read(client, op::GetData::new(self.node()))) {
            Ok((data, _)) if end_of_other(&data).is_some() => {}
            Err(error) if !error.is_no_node() => return Err(error),
            _ => return Ok(None),
        }
        // No other client ever sees this node.
        let path = self.queue.target.below(&NameStyle::Kazoo.unique("__clock__"));
        let create = op::Create::new(path.as_str()).acl(acl.iter().cloned());
        let stamp = Transaction::new().op(create).set_data(&*path, "", 0).delete(&*path, 1);
        let time = |results: Vec<OpResult>| Some(results.get(1)?.stat()?.mtime_ms);
        Ok(self.read_with_time(client, stamp, time, call)?.and_then(|seen| {
            let end_ms = end_of_other(&seen.data).filter(|end_ms| *end_ms > seen.now_ms)?;
            Some((seen.stat.map(|stat| stat.czxid), seen.until(end_ms)))
        }))
    }

    /// `None` if the lock was lost meanwhile.
    fn take_under(
        &self,
        lock: &Hold,
        renewed: Option<&HeldLease>,
        lost: &mut Option<LostWrite>,
        armed: bool,
        call: &Call<'_>,
    ) -> Result<Option<Result<HeldLease, Refusal>>> {
        loop {
            // This write changes nothing.
            let stamp = op::SetData::new(lock.path(), &*self.queue.identifier);
            let seen =
                self.read_with_time(lock.session(), stamp, |stat| Some(stat.mtime_ms), call)?;
            let Some(seen) = seen else { return Ok(None) };
            call.resolved();
            let fence = seen.stat.map(|stat| stat.czxid);
            if let Some(LostWrite { before, data, until }) = lost.take() {
                // The write whose answer was lost had been done.
                if fence != before && data == seen.data {
                    return Ok(fence.map(|fence| Ok(self.held(fence, data, until))));
                }
            }
            let record = match seen.stat {
                Some(_) => Some(known(&seen.data, call)?),
                None => None,
            };
            let may_take = match (&record, renewed) {
                (_, Some(renewed)) => match &seen.stat {
                    Some(stat) => renewed.owns(&seen.data, stat, lock, call)?,
                    None => false,
                },
                (None, None) => true,
                (Some(None), None) => false,
                (Some(Some(record)), None) => {
                    record.holder == self.identifier || record.end * 1000 <= seen.now_ms
                }
            };
            if !may_take {
                let end = record.flatten().map_or(i64::MAX, |record| record.end * 1000);
                return self.refusal(fence, seen.until(end), armed, call).map(|it| Some(Err(it)));
            }
            // Cut to the second, as Kazoo does. So it is never longer than asked for.
            let end_ms = seen.now_ms.saturating_add(millis(self.duration));
            let record = Record { holder: self.identifier.clone(), end: end_ms.div_euclid(1000) };
            let until = seen.until(record.end * 1000);
            let data = record.encode().into_bytes();
            match self.write(lock, &seen, &data, call) {
                Ok(Some(fence)) => return Ok(Some(Ok(self.held(fence, data, until)))),
                Ok(None) => return Ok(None),
                Err(error) if is_overtaken(&error) => return Ok(None),
                Err(error) if error.is_transient() => {
                    *lost = Some(LostWrite { before: fence, data, until })
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Reads the record and the leader's clock, in one round trip. The `time` is in the reply to
    /// the write `stamp`. `None` if that finds no node.
    fn read_with_time<O: Operation + Clone>(
        &self,
        client: &Client,
        stamp: O,
        time: impl Fn(O::Reply) -> Option<i64>,
        call: &Call<'_>,
    ) -> Result<Option<Seen>> {
        let node = self.node();
        call.repeat(client, Repeat::Read, |session| {
            let asked = Instant::now();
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
            Ok(Some(Seen { data, stat, now_ms, asked }))
        })
    }

    /// Replaces the record that was seen, and returns the fence of the new one.
    fn write(&self, lock: &Hold, seen: &Seen, data: &[u8], call: &Call<'_>) -> Result<Option<i64>> {
        let node = self.node();
        let mut change = Transaction::new().check(lock.path(), Version::Any);
        if let Some(stat) = seen.stat {
            change = change.delete(node.as_str(), stat.version);
        }
        let create = op::Create::new(node.as_str()).data(data);
        let change = change.op(create.acl(self.queue.target.acl.iter().cloned()));
        let results = call.write(lock.session(), change, Repeat::IfNotApplied)?;
        Ok(results.iter().find_map(OpResult::created).map(|created| created.zxid))
    }

    /// What to wait for after the record with this `fence` refused the lease until `over`.
    fn refusal(
        &self,
        fence: Option<i64>,
        over: Instant,
        armed: bool,
        call: &Call<'_>,
    ) -> Result<Refusal> {
        if !armed {
            return Ok(Refusal { over, watch: None });
        }
        let node = self.node();
        let read = |watcher| op::GetData::new(node.as_str()).watcher(watcher);
        match call.watch(&self.queue.target.client, read) {
            Ok(((_, stat), watch)) if Some(stat.czxid) == fence => {
                return Ok(Refusal { over, watch: Some(watch) });
            }
            Err(error) if !error.is_no_node() => {
                return Err(error);
            }
            _ => {}
        }
        // The record may have changed since: look again at once.
        Ok(Refusal { over: Instant::now(), watch: None })
    }

    fn held(&self, fence: i64, record: Vec<u8>, until: Instant) -> HeldLease {
        let mut lease = self.clone();
        // A cancel of the waits for a lease does not affect a holder that releases it.
        lease.queue.target = lease.queue.target.with_own_cancel();
        HeldLease::new(lease, fence, record, until)
    }
}

/// Waits until one of the leases can be taken. `leases` lists them for each attempt.
pub(super) fn acquire_first<L: Iterator<Item = Lease>>(
    call: &Call<'_>,
    leases: impl Fn() -> Result<L>,
) -> Result<HeldLease> {
    loop {
        let (mut over, mut watches) = (Instant::now() + HUNDRED_YEARS, Vec::new());
        for lease in leases()? {
            match lease.take(None, true, call)? {
                Ok(held) => return Ok(held),
                Err(refusal) => {
                    over = over.min(refusal.over);
                    watches.extend(refusal.watch);
                }
            }
        }
        // All clients wait for the same moment. This spreads them.
        let until = over + SPREAD.mul_f64(fastrand::f64());
        call.wait_for_until(&watches.iter().collect::<Vec<_>>(), Deadline(Some(until)))?;
    }
}

/// The record, and the leader's time.
struct Seen {
    data: Vec<u8>,
    /// `None` if there is no record.
    stat: Option<Stat>,
    /// The leader's clock, some time after `asked`.
    now_ms: i64,
    asked: Instant,
}

impl Seen {
    /// The earliest moment at which the leader's clock can show `ms`.
    fn until(&self, ms: i64) -> Instant {
        // The time in a reply is rounded down.
        let now_ms = self.now_ms.saturating_add(1);
        let left = u64::try_from(ms.saturating_sub(now_ms)).unwrap_or(0);
        let left = Duration::from_millis(left).min(HUNDRED_YEARS);
        self.asked.checked_add(left).unwrap_or(self.asked)
    }
}

/// A record that was sent, and may have been written.
struct LostWrite {
    /// The fence of the record that it replaces.
    before: Option<i64>,
    data: Vec<u8>,
    until: Instant,
}

/// Another client has the lease.
pub(super) struct Refusal {
    /// When to try again if nothing happens before.
    over: Instant,
    /// Has an event when the record changes.
    watch: Option<Watch>,
}

pub(super) fn millis(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}

/// The time over which the clients spread that wait for the end of the same lease.
const SPREAD: Duration = Duration::from_millis(20);
