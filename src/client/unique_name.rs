//! Unique ids and node names, such as the UUID in the name of a protected node.

use std::sync::atomic::{AtomicU64, Ordering};

use crate::random;

/// Returns 96 random bits and a counter, for a unique name. The counter keeps the names of one
/// process distinct even if the random bits repeat.
pub(crate) fn unique_bits() -> (u128, u32) {
    static COUNT: AtomicU64 = AtomicU64::new(0);
    let count = COUNT.fetch_add(1, Ordering::Relaxed) as u32;
    let random = u128::from(random::bits()) << 64 | u128::from(random::bits());
    (random >> 32, count)
}

/// Returns `_c_<uuid>-<mark>`, the name format of Curator's protected nodes.
pub(crate) fn curator_name(mark: &str) -> String {
    format!("_c_{}-{mark}", uuid())
}

/// Returns a unique id of 32 hex digits in five groups.
pub(crate) fn uuid() -> String {
    let (random, count) = unique_bits();
    let group = |shift: u32| (random >> shift) & 0xffff;
    let first = (random >> 64) & 0xffff_ffff;
    let [second, third, fourth, fifth] = [48, 32, 16, 0].map(group);
    format!("{first:08x}-{second:04x}-{third:04x}-{fourth:04x}-{fifth:04x}{count:08x}")
}
