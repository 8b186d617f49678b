//! The counters from which sequential nodes get their numbers.
//!
//! No request sets a counter. It only grows, by one with each child that is created.

use std::fmt::Display;

use zookeeper_blocking::{Client, Code, Error, Stat, Transaction, Version, op, path};

use crate::connection::retry::repeated;
use crate::context::Context;
use crate::failure::Failure;
use crate::output::counted;

/// Returns the number of the next sequential child.
///
/// A server counts the children that were ever created, and reports twice that count minus the
/// present children. The doubled count may wrap around, but it fits into 32 bits without a sign.
pub(super) fn of(stat: &Stat) -> u32 {
    stat.cversion.wrapping_add(stat.num_children) as u32 / 2
}

/// A counter that is behind the source's counter.
#[derive(Debug)]
pub(super) struct CounterGap {
    pub(super) path: String,
    pub(super) current: u32,
    pub(super) wanted: u32,
    /// Whether a copied child's number is in the gap, so that new children would come before it.
    pub(super) is_needed: bool,
}

/// What became of the counters of a copy.
#[derive(Default)]
pub(super) struct CounterReport {
    pub(super) advanced: usize,
    /// The first few that stay behind, each as a message.
    named: Vec<String>,
    /// The first one that is needed.
    needed: Option<String>,
    pub(super) missed: usize,
}

impl CounterReport {
    pub(super) fn miss(
        &mut self,
        CounterGap { path, current, wanted, is_needed }: &CounterGap,
        why: impl Display,
    ) {
        self.missed += 1;
        if *is_needed {
            self.needed.get_or_insert_with(|| path.clone());
        }
        if self.named.len() < MAX_NAMED {
            self.named.push(format!(
                "{path}: the next sequential child gets the number {current}, not {wanted} as in the source: {why}"
            ));
        }
    }

    pub(super) fn print(&self, context: &Context) -> Result<(), Failure> {
        self.named.iter().try_for_each(|message| context.note(message))?;
        if let more @ 1.. = self.missed - self.named.len() {
            context.note(format_args!("the same for {}", counted(more, "more counter")))?;
        }
        let Some(path) = &self.needed else { return Ok(()) };
        let why = "new sequential children would come before copied ones, or collide with them";
        context.report(&Failure::usage(format!("{path}: {why}")))
    }
}

/// Advances counters, until all are right or `must_stop`. Returns whether they all were handled.
///
/// Each round reads them anew, so a transaction whose answer was lost is not performed twice.
pub(super) fn advance(
    client: &Client,
    mut counters: Vec<CounterGap>,
    report: &mut CounterReport,
    must_stop: impl Fn() -> bool,
) -> Result<bool, Error> {
    let child = format!("zkctl-{:016x}", fastrand::u64(..));
    // A node that others create again and again must not make this endless.
    let mut rounds =
        counters.iter().map(|one| one.wanted as usize).sum::<usize>() / INCREMENTS_PER_ROUND + 2;
    while !counters.is_empty() && rounds > 0 {
        counters = repeated(|| round(client, &counters, &child))?
            .into_iter()
            .zip(counters)
            .filter_map(|(state, counter)| {
                match state {
                    CounterState::Reached => report.advanced += 1,
                    CounterState::Gone => {}
                    CounterState::Refused(code) => report.miss(&counter, code),
                    CounterState::Behind => return Some(counter),
                }
                None
            })
            .collect();
        rounds -= 1;
        if !counters.is_empty() && must_stop() {
            return Ok(false);
        }
    }
    counters.iter().for_each(|counter| report.miss(counter, "the node keeps changing"));
    Ok(true)
}

/// Where a counter is after a round.
enum CounterState {
    Reached,
    Behind,
    Gone,
    Refused(Code),
}

/// Makes up to [`INCREMENTS_PER_ROUND`] increments. A child is created and deleted in one transaction, so no client
/// sees it, and none stays behind.
fn round(
    client: &Client,
    counters: &[CounterGap],
    child: &str,
) -> Result<Vec<CounterState>, Error> {
    // The server may lag behind a transaction whose answer was lost.
    client.sync("/")?;
    let stats = client.submit_all(counters.iter().map(|counter| op::Exists::new(&counter.path)))?;
    let mut states = Vec::new();
    let mut sent = Vec::new();
    let mut budget = INCREMENTS_PER_ROUND;
    for (counter, stat) in counters.iter().zip(stats) {
        let mut gap = match stat {
            Ok(Some(stat)) => counter.wanted.saturating_sub(of(&stat)) as usize,
            other => {
                states.push(other.map_or_else(refusal, |_| Ok(CounterState::Gone))?);
                continue;
            }
        };
        let path = path::join(&counter.path, child);
        let per_transaction =
            (TRANSACTION_BYTES / (2 * (client.chroot().len() + path.len()) + 80)).max(1);
        while gap > 0 && budget > 0 {
            let count = gap.min(budget).min(per_transaction);
            let increment = |all: Transaction<'static>, _| {
                all.create(path.clone(), "").delete(path.clone(), Version::Any)
            };
            sent.push((
                states.len(),
                client.submit((0..count).fold(Transaction::new(), increment))?,
            ));
            gap -= count;
            budget -= count;
        }
        states.push(if gap == 0 { CounterState::Reached } else { CounterState::Behind });
    }
    // All are awaited before an error is returned: the next round must see their effects.
    let results: Vec<_> = sent.into_iter().map(|(index, sent)| (index, sent.wait())).collect();
    for (index, result) in results {
        if let (Err(error), Some(state)) = (result, states.get_mut(index)) {
            *state = refusal(error)?;
        }
    }
    Ok(states)
}

/// A counter that this user may not advance does not end the copy.
fn refusal(error: Error) -> Result<CounterState, Error> {
    match error.code() {
        Some(Code::NoNode) => Ok(CounterState::Gone),
        Some(code @ (Code::NoAuth | Code::QuotaExceeded)) => Ok(CounterState::Refused(code)),
        _ => Err(error),
    }
}

/// The most steps between two checks for a signal.
const INCREMENTS_PER_ROUND: usize = 10_000;
/// A server keeps all other clients waiting while it performs a transaction.
const TRANSACTION_BYTES: usize = 64 << 10;
const MAX_NAMED: usize = 10;

#[cfg(test)]
mod tests {
    use zookeeper_blocking::Stat;

    #[test]
    fn counter_is_found_although_cversion_wraps_around() {
        for (created, num_children) in [(0, 0), (5, 2), (1 << 30, 0), (i32::MAX, 3)] {
            let cversion = created.wrapping_mul(2).wrapping_sub(num_children);
            let stat = Stat { cversion, num_children, ..Stat::default() };
            assert_eq!(super::of(&stat), created.unsigned_abs());
        }
    }
}
