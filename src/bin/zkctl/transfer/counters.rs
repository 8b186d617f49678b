//! The counters from which sequential nodes get their numbers.

use zookeeper_blocking::Stat;

/// Returns the number of the next sequential child.
///
/// A server counts the children that were ever created, and reports twice that count minus the
/// present children. The doubled count may wrap around, but it fits into 32 bits without a sign.
pub(super) fn of(stat: &Stat) -> u32 {
    stat.cversion.wrapping_add(stat.num_children) as u32 / 2
}
