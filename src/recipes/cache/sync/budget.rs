//! How often the caches of one client compare their nodes with the server.
//!
//! The caches share a budget of bytes per second. A cache that needs less than an equal share is
//! compared every [`REREAD_INTERVAL`], and the others divide the rest equally.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use crate::client::Client;
use crate::client::rules::reread::REREAD_INTERVAL;
use crate::io::registry::Registered;

/// One cache's part of its client's budget. Dropping it leaves that part to the other caches.
pub(super) struct BudgetShare {
    all_costs: Arc<Registered<Mutex<ComparisonCosts>>>,
    bytes_per_second: u64,
    own_cost: u64,
}

/// The number of caches for each cost. A cost is the number of bytes that one comparison receives.
/// This sends no requests, and reads no clock.
#[derive(Debug, Default)]
struct ComparisonCosts {
    counts: BTreeMap<u64, u64>,
    total_count: u64,
}

impl BudgetShare {
    pub(super) fn new(client: &Client) -> Self {
        let all_costs = client.shared().registry.get::<Mutex<ComparisonCosts>>(String::new());
        all_costs.lock().add(0);
        Self { all_costs, bytes_per_second: client.scope().reread_budget, own_cost: 0 }
    }

    /// Records the cost of this cache's comparison, and returns the time until its next one.
    pub(super) fn next_interval(&mut self, cost: u64) -> Duration {
        let mut all_costs = self.all_costs.lock();
        all_costs.remove(std::mem::replace(&mut self.own_cost, cost));
        all_costs.add(cost);
        all_costs.interval(cost, self.bytes_per_second)
    }
}

impl Drop for BudgetShare {
    fn drop(&mut self) {
        self.all_costs.lock().remove(self.own_cost);
    }
}

impl ComparisonCosts {
    fn add(&mut self, cost: u64) {
        *self.counts.entry(cost).or_default() += 1;
        self.total_count += 1;
    }

    fn remove(&mut self, cost: u64) {
        let Some(count) = self.counts.get_mut(&cost) else { return };
        *count -= 1;
        self.total_count -= 1;
        if *count == 0 {
            self.counts.remove(&cost);
        }
    }

    /// Returns the time between two comparisons of a cache with `own_cost`. Without a budget, that
    /// is [`Duration::MAX`].
    fn interval(&self, own_cost: u64, bytes_per_second: u64) -> Duration {
        if bytes_per_second == 0 {
            return Duration::MAX;
        }
        let mut bytes_left = bytes_per_second.saturating_mul(REREAD_INTERVAL.as_secs());
        let mut caches_left = self.total_count;
        for (&cost, &count) in self.counts.range(..=own_cost) {
            if cost.saturating_mul(caches_left) > bytes_left {
                let intervals = own_cost as f64 * caches_left as f64 / bytes_left as f64;
                let seconds = intervals * REREAD_INTERVAL.as_secs_f64();
                return Duration::try_from_secs_f64(seconds).unwrap_or(Duration::MAX);
            }
            bytes_left -= cost.saturating_mul(count);
            caches_left -= count;
        }
        REREAD_INTERVAL
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn intervals(costs: &[u64], bytes_per_second: u64) -> Vec<u64> {
        let mut all = ComparisonCosts::default();
        costs.iter().for_each(|cost| all.add(*cost));
        costs.iter().map(|cost| all.interval(*cost, bytes_per_second).as_secs()).collect()
    }

    #[test]
    fn small_caches_keep_their_interval_and_the_others_share_the_rest() {
        assert_eq!(intervals(&[0, 200], 10), [20, 20]);
        assert_eq!(intervals(&[2_000], 10), [200]);
        assert_eq!(intervals(&[100; 4], 10), [40; 4]);
        assert_eq!(intervals(&[20, 20, 400, 800], 10), [20, 20, 100, 200]);
    }

    #[test]
    fn no_budget_means_never_and_the_largest_means_always() {
        assert_eq!(intervals(&[0, 1], 0), [u64::MAX; 2]);
        assert_eq!(intervals(&[1, 1 << 40], u64::MAX), [20; 2]);
    }

    #[test]
    fn removed_cache_leaves_its_share_to_the_others() {
        let mut all = ComparisonCosts::default();
        [200, 200].into_iter().for_each(|cost| all.add(cost));
        all.remove(200);
        assert_eq!(all.interval(200, 10), REREAD_INTERVAL);
    }
}
