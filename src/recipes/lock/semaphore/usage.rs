//! Reads how many leases are taken, and how many are allowed.

use super::Semaphore;
use crate::client::call::Call;
use crate::client::call::ensure_path::EnsurePath;
use crate::client::call::read::PendingExists;
use crate::client::op;
use crate::client::rules::existence::Existence;
use crate::client::rules::retry::Repeat;
use crate::client::transaction::Transaction;
use crate::client::watch::Watch;
use crate::client::{Client, Pending};
use crate::error::Result;
use crate::proto::child_names::ChildNames;
use crate::recipes::common::unwritten_node::{self, FirstWrite};

impl Semaphore {
    /// Counts the leases and reads the maximum, in one round trip. Creates missing nodes.
    pub(super) fn read_usage(
        &self,
        client: &Client,
        how: UsageRead,
        call: &Call<'_>,
    ) -> Result<LeaseUsage> {
        loop {
            let attempt = |client: &Client| self.try_read_usage(client, how, call);
            if let Some(usage) = call.repeat(client, Repeat::Read, attempt)? {
                return Ok(usage);
            }
        }
    }

    /// Makes one attempt to read the usage. If a node is missing, creates it and returns `None`.
    fn try_read_usage(
        &self,
        client: &Client,
        how: UsageRead,
        call: &Call<'_>,
    ) -> Result<Option<LeaseUsage>> {
        let leases_path = self.leases_path();
        let mut watches = Vec::new();
        let pending_count = submit_count(client, &leases_path, how, &mut watches, call)?;
        let mut pending_max = None;
        if let Some(node) = self.limit.node_path(self.path()) {
            let read = op::GetData::new(node);
            let pending = if how == UsageRead::ListAndWatch && self.limit.is_followed() {
                let (pending, watch) =
                    call.submit_watched(client, |watcher| read.watcher(watcher))?;
                watches.push(watch);
                pending
            } else {
                call.submit(client, read)?
            };
            pending_max = Some((node, pending));
        }

        let Some(lease_count) = self.wait_for_count(pending_count, call)? else {
            let data = &self.leases_parent_data();
            let parent = EnsurePath { data, ..EnsurePath::parents(&self.target.acl) };
            parent.create(&call.auxiliary(), client, &leases_path)?;
            return Ok(None);
        };
        let mut max = self.limit.own_max;
        let mut max_check = Transaction::new();
        if let Some((node, pending)) = pending_max {
            match call.wait(pending) {
                Ok((data, stat)) => {
                    if unwritten_node::is_unwritten(&data, &stat) {
                        let own = self.limit.encode(max);
                        let stored =
                            unwritten_node::write_first(client, node, &own, &call.auxiliary())?;
                        if stored != FirstWrite::Refused {
                            return Ok(None);
                        }
                    }
                    // No check can name the version -1.
                    if self.limit.is_followed() && stat.version != -1 {
                        max_check = max_check.check(node.to_owned(), stat.version);
                    }
                    self.limit.log_ignored_data(&data, &self.target);
                    max = self.limit.decode(&data).map_err(|why| call.error(why))?;
                }
                Err(error) if error.is_no_node() => {
                    let data = self.limit.encode(self.limit.own_max);
                    self.limit_node_options(&data).create(&call.auxiliary(), client, node)?;
                    return Ok(None);
                }
                Err(error) => return Err(error),
            }
        }
        Ok(Some(LeaseUsage { max, lease_count, watches, max_check }))
    }

    /// Returns the number of leases, or `None` if their parent is missing.
    fn wait_for_count(&self, pending: PendingCount, call: &Call<'_>) -> Result<Option<usize>> {
        match pending {
            PendingCount::Listing(pending) => match call.wait(pending) {
                Err(error) if error.is_no_node() => Ok(None),
                children => Ok(Some(self.lease_names(&children?).count())),
            },
            PendingCount::Stat(pending) => Ok(match call.wait_exists(pending)?.0 {
                Existence::Absent => None,
                Existence::Hidden => Some(i32::MAX as usize),
                Existence::Present(stat) => Some(stat.num_children.unsigned_abs() as usize),
            }),
        }
    }
}

/// Sends the request that counts the leases below `path`. Adds its watch, if any, to `watches`.
fn submit_count(
    client: &Client,
    path: &str,
    how: UsageRead,
    watches: &mut Vec<Watch>,
    call: &Call<'_>,
) -> Result<PendingCount> {
    let list = op::GetChildren::new(path);
    Ok(match how {
        UsageRead::CountChildren => PendingCount::Stat(call.submit_exists(client, path, false)?),
        UsageRead::List => PendingCount::Listing(call.submit(client, list)?),
        UsageRead::ListAndWatch => {
            let (pending, watch) = call.submit_watched(client, |watcher| list.watcher(watcher))?;
            watches.push(watch);
            PendingCount::Listing(pending)
        }
    })
}

/// If a semaphore's maximum is at most this number, listing its leases costs no more than reading
/// their number from a stat.
pub(super) const MAX_LISTED_LEASES: u32 = 16;

/// How the leases are counted.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum UsageRead {
    /// Take the number of children from the stat of the leases' parent. The count is too high if
    /// the parent has other children or is unreadable. So if too few leases seem free, a listing
    /// follows.
    CountChildren,
    List,
    /// List the leases and watch them. If the handle follows the stored maximum, watch that node
    /// too.
    ListAndWatch,
}

/// The request that counts the leases.
enum PendingCount {
    Listing(Pending<ChildNames>),
    Stat(PendingExists),
}

/// How many leases are taken, and how many are allowed.
pub(super) struct LeaseUsage {
    pub(super) max: u32,
    pub(super) lease_count: usize,
    /// Only [`UsageRead::ListAndWatch`] sets watches.
    pub(super) watches: Vec<Watch>,
    /// Fails if a maximum that the handle follows has changed since the read.
    pub(super) max_check: Transaction<'static>,
}

impl LeaseUsage {
    pub(super) fn has_free(&self, count: u32) -> bool {
        self.lease_count as u64 + u64::from(count) <= u64::from(self.max)
    }
}
