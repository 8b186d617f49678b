//! The counters from which sequential nodes get their numbers.
//!
//! No request sets a counter. It only grows, by one with each child that is created.

use std::fmt::Display;

use zookeeper_blocking::{Client, Code, Error, Stat, Transaction, Version, op, path};

use super::retry::repeated;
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

/// A counter that is behind that of the source.
#[derive(Debug)]
pub(super) struct Behind {
    pub(super) path: String,
    pub(super) is: u32,
    pub(super) wanted: u32,
}

/// What became of the counters of a copy.
#[derive(Default)]
pub(super) struct Outcome {
    pub(super) advanced: usize,
    /// The first few that stay behind, each as a message.
    named: Vec<String>,
    missed: usize,
}

impl Outcome {
    pub(super) fn miss(&mut self, Behind { path, is, wanted }: &Behind, why: impl Display) {
        self.missed += 1;
        if self.named.len() < MAX_NAMED {
            self.named.push(format!(
                "{path}: the next sequential child gets the number {is}, not {wanted} as in the source: {why}"
            ));
        }
    }

    pub(super) fn tell(&self, context: &Context) -> Result<(), Failure> {
        self.named.iter().try_for_each(|message| context.note(message))?;
        match self.missed - self.named.len() {
            0 => Ok(()),
            more => context.note(format_args!("the same for {}", counted(more, "more counter"))),
        }
    }
}

/// Advances counters, until all are right or `must_stop`. Returns whether they all were handled.
///
/// Each round reads them anew, so a transaction whose answer was lost is not performed twice.
pub(super) fn advance(
    client: &Client,
    mut counters: Vec<Behind>,
    outcome: &mut Outcome,
    must_stop: impl Fn() -> bool,
) -> Result<bool, Error> {
    let child = format!("zkctl-{:016x}", fastrand::u64(..));
    // A node that others create again and again must not make this endless.
    let mut rounds = counters.iter().map(|one| one.wanted as usize).sum::<usize>() / ROUND + 2;
    while !counters.is_empty() && rounds > 0 {
        counters = repeated(|| round(client, &counters, &child))?
            .into_iter()
            .zip(counters)
            .filter_map(|(step, counter)| {
                match step {
                    Step::Reached => outcome.advanced += 1,
                    Step::Gone => {}
                    Step::Refused(code) => outcome.miss(&counter, code),
                    Step::Behind => return Some(counter),
                }
                None
            })
            .collect();
        rounds -= 1;
        if !counters.is_empty() && must_stop() {
            return Ok(false);
        }
    }
    counters.iter().for_each(|counter| outcome.miss(counter, "the node keeps changing"));
    Ok(true)
}

/// Where a counter is after a round.
enum Step {
    Reached,
    Behind,
    Gone,
    Refused(Code),
}

/// Takes up to [`ROUND`] steps. A child is created and deleted in one transaction, so no client
/// sees it, and none stays behind.
fn round(client: &Client, counters: &[Behind], child: &str) -> Result<Vec<Step>, Error> {
    // The server may lag behind a transaction whose answer was lost.
    client.sync("/")?;
    let stats = client.submit_all(counters.iter().map(|counter| op::Exists::new(&counter.path)))?;
    let (mut steps, mut sent, mut room) = (Vec::new(), Vec::new(), ROUND);
    for (counter, stat) in counters.iter().zip(stats) {
        let mut gap = match stat {
            Ok(Some(stat)) => counter.wanted.saturating_sub(of(&stat)) as usize,
            other => {
                steps.push(other.map_or_else(refusal, |_| Ok(Step::Gone))?);
                continue;
            }
        };
        let path = path::join(&counter.path, child);
        let at_once = (TRANSACTION_BYTES / (2 * (client.chroot().len() + path.len()) + 80)).max(1);
        while gap > 0 && room > 0 {
            let count = gap.min(room).min(at_once);
            let step = |all: Transaction<'static>, _| {
                all.create(path.clone(), "").delete(path.clone(), Version::Any)
            };
            sent.push((steps.len(), client.submit((0..count).fold(Transaction::new(), step))?));
            (gap, room) = (gap - count, room - count);
        }
        steps.push(if gap == 0 { Step::Reached } else { Step::Behind });
    }
    // All are awaited before an error is returned: the next round must see their effects.
    let results: Vec<_> = sent.into_iter().map(|(index, sent)| (index, sent.wait())).collect();
    for (index, result) in results {
        if let (Err(error), Some(step)) = (result, steps.get_mut(index)) {
            *step = refusal(error)?;
        }
    }
    Ok(steps)
}

/// A counter that this user may not advance does not end the copy.
fn refusal(error: Error) -> Result<Step, Error> {
    match error.code() {
        Some(Code::NoNode) => Ok(Step::Gone),
        Some(code @ (Code::NoAuth | Code::QuotaExceeded)) => Ok(Step::Refused(code)),
        _ => Err(error),
    }
}

/// The most steps between two looks for a signal.
const ROUND: usize = 10_000;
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
