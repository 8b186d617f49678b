//! `MultiLease`: a lease for up to N holders.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use crate::client::Client;
use crate::client::call::{Call, CallLabel};
use crate::client::op;
use crate::client::rules::retry::Repeat;
use crate::deadline::Deadline;
use crate::error::{Error, Result};
use crate::path;
use crate::proto::acl::Acl;
use crate::recipes::common::target::Target;
use crate::recipes::lease::record::LeaseRecord;
use crate::recipes::lease::take::saturating_millis;
use crate::recipes::lease::{HeldLease, Lease, acquire_first};

/// A lease for up to N holders at a time.
///
/// Use it for a job that may run on a few hosts, but not on all of them. Each holder takes the
/// first free slot, and keeps it for a fixed time even if its process dies.
///
/// ```
/// # let Some(connect_string) = zookeeper_blocking::example_server() else { return Ok(()) };
/// use std::time::Duration;
/// use zookeeper_blocking::{Client, recipes::MultiLease};
///
/// let zk = Client::connect(connect_string)?;
/// let minute = Duration::from_secs(60);
/// let two = MultiLease::new(&zk, "/app/leases/mailers", 2, minute)?.identifier("worker 7");
/// if let Some(lease) = two.try_acquire()? {
///     println!("one of two, with fence {}", lease.fence());
/// }
/// # Ok::<(), zookeeper_blocking::Error>(())
/// ```
///
/// Each slot is a [`Lease`], at `<path>/0`, `<path>/1` and so on, as in Kazoo.
///
/// # Cost
/// All clients try the slots in the same order, and an attempt on a held slot costs a write, so N
/// clients that start together can cause about N² writes. For many slots, use a
/// [`Semaphore`](crate::recipes::Semaphore).
#[derive(Clone, Debug)]
#[doc(alias = "MultiNonBlockingLease")]
pub struct MultiLease {
    target: Target,
    /// The handle for slot 0. The other slots' handles are cloned from it when they are needed.
    first_slot: Lease,
    slot_count: u32,
}

impl MultiLease {
    /// Creates a handle for `count` leases under `path`. For the rest, see [`Lease::new`].
    ///
    /// # Errors
    /// Those of [`Lease::new`] for the child `0` of `path`, and [`Error::Invalid`] if `count` is 0.
    pub fn new(client: &Client, path: &str, count: u32, duration: Duration) -> Result<Self> {
        if count == 0 {
            return Err(Error::invalid("lease", path, "the count is 0"));
        }
        let first = Lease::new(client, &path::join(path, "0"), duration)?;
        Ok(Self {
            target: first.queue.target.at(path.to_owned()),
            first_slot: first,
            slot_count: count,
        })
    }

    /// See [`Lease::identifier`].
    pub fn identifier(mut self, identifier: impl AsRef<str>) -> Self {
        self.first_slot = self.first_slot.identifier(identifier);
        self
    }

    /// See [`Lease::acl`].
    pub fn acl(mut self, acl: impl IntoIterator<Item = Acl>) -> Self {
        self.first_slot = self.first_slot.acl(acl);
        self
    }

    /// Returns the parent path of the leases.
    pub fn path(&self) -> &str {
        &self.target.path
    }

    /// Acquires one of the leases. Waits up to the client's call timeout, 30 s by default. If this
    /// holder already has one, renews it.
    ///
    /// # Errors
    /// See [`Lease::acquire`].
    pub fn acquire(&self) -> Result<HeldLease> {
        self.acquire_until(self.target.deadline(), "acquire")
    }

    /// Acquires one of the leases. Waits up to `timeout`.
    ///
    /// # Errors
    /// See [`acquire`](Self::acquire).
    pub fn acquire_timeout(&self, timeout: Duration) -> Result<HeldLease> {
        self.acquire_until(Deadline::after(timeout), "acquire_timeout")
    }

    /// Renews this holder's lease if it has one. Otherwise acquires the first lease that is free or
    /// has ended. Returns `None` if other holders have all leases.
    ///
    /// `None` is not an error, so `let _held = leases.try_acquire()?;` goes on without a lease.
    ///
    /// # Errors
    /// See [`Lease::try_acquire`].
    pub fn try_acquire(&self) -> Result<Option<HeldLease>> {
        let label = CallLabel::contended_action("try_acquire", "the lease");
        self.target.run(self.target.deadline(), label, |call| {
            for lease in self.leases_to_try(call)? {
                if let Ok(held) = lease.take(None, false, call)? {
                    return Ok(Some(held));
                }
            }
            Ok(None)
        })
    }

    /// Ends all current waits on this handle and its clones, with
    /// [`RecipeError::Cancelled`](crate::RecipeError::Cancelled).
    pub fn cancel(&self) {
        self.target.cancel();
    }

    fn acquire_until(&self, deadline: Deadline, op: &'static str) -> Result<HeldLease> {
        let label = CallLabel::wait_for(op, "one of the leases");
        self.target.run(deadline, label, |call| acquire_first(call, || self.leases_to_try(call)))
    }

    /// Returns the leases in the order in which to try them. The holder's own lease goes first, so
    /// that a renewal does not take a second slot. The running leases of other holders go last,
    /// because each attempt costs round trips.
    fn leases_to_try(&self, call: &Call<'_>) -> Result<impl Iterator<Item = Lease> + '_> {
        // An earlier process of this holder may have taken a lease a moment ago.
        let mut records = call.read_after_sync(&self.target.client, || self.read_records(call))?;
        let own = records.iter().find(|(_, record)| self.is_own(record));
        let own = own.map(|(slot, _)| *slot);
        let first_end = match records.get(&0) {
            Some(first) if own.is_none() => Some(first.end * 1000),
            _ => None,
        };
        let mut now_ms = i64::MAX;
        // Estimate the ZooKeeper leader's clock: the end of the lease in slot 0, minus that lease's
        // remaining time.
        if let Some(end_ms) = first_end
            && let Some((_, end)) = self.first_slot.find_other_holder(call)?
        {
            let time_left = end.saturating_duration_since(Instant::now());
            now_ms = end_ms.saturating_sub(saturating_millis(time_left));
        }
        records.retain(|_, record| record.end * 1000 > now_ms);
        let running: Vec<_> = records.keys().copied().collect();
        let free = (0..self.slot_count).filter(move |slot| !records.contains_key(slot));
        Ok(own.into_iter().chain(free).chain(running).map(|slot| self.lease_in_slot(slot)))
    }

    /// Reads the records in slot order, and stops after this holder's own record.
    fn read_records(&self, call: &Call<'_>) -> Result<BTreeMap<u32, LeaseRecord>> {
        let mut records = BTreeMap::new();
        for first in (0..self.slot_count).step_by(READ_BATCH_LEN) {
            let has_own = call.repeat(&self.target.client, Repeat::Read, |client| {
                let submit = |slot| {
                    let path = self.lease_in_slot(slot).record_path();
                    Ok((slot, call.submit(client, op::GetData::new(path))?))
                };
                let reads: Result<Vec<_>> =
                    (first..self.slot_count).take(READ_BATCH_LEN).map(submit).collect();
                for (slot, read) in reads? {
                    match call.wait(read) {
                        Err(error) if error.is_no_node() => {}
                        read => {
                            records.extend(LeaseRecord::decode(&read?.0).ok().map(|it| (slot, it)))
                        }
                    }
                    if records.get(&slot).is_some_and(|record| self.is_own(record)) {
                        return Ok(true);
                    }
                }
                Ok(false)
            })?;
            if has_own {
                break;
            }
        }
        Ok(records)
    }

    fn is_own(&self, record: &LeaseRecord) -> bool {
        record.holder == self.first_slot.identifier
    }

    fn lease_in_slot(&self, slot: u32) -> Lease {
        self.first_slot.at(self.target.below(&slot.to_string()))
    }
}

/// How many records are read in one round trip.
const READ_BATCH_LEN: usize = 256;
