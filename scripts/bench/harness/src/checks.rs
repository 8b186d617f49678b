//! The checks of the recipes' results.
//!
//! The items of a queue are numbered, and so are the additions to a counter, by its value before each
//! of them. A driver prints the numbers that each of its workers got, in a line after its figures:
//! `got 0,2,3 1,4`. So one check serves the drivers of all languages.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::time::Duration;

use crate::Result;

/// Returns the line with the numbers of each worker.
pub fn line(got: &[Vec<u64>]) -> String {
    let list =
        |numbers: &Vec<u64>| numbers.iter().map(u64::to_string).collect::<Vec<_>>().join(",");
    format!("got {}", got.iter().map(list).collect::<Vec<_>>().join(" "))
}

/// Reads such a line, without its first word.
pub fn parse(line: &str) -> Result<Vec<Vec<u64>>> {
    let numbers = |list: &str| list.split(',').map(|number| Ok(number.parse()?)).collect();
    line.split_whitespace().map(numbers).collect()
}

/// Removes the numbers that the workers got from `waiting`. Fails unless each of them was there, each
/// worker got its own in order, and at most `may_skip` smaller ones are left.
pub fn each_once(got: &[Vec<u64>], waiting: &mut BTreeSet<u64>, may_skip: usize) -> Result<()> {
    if let Some(pair) = got.iter().flat_map(|own| own.windows(2)).find(|pair| pair[0] > pair[1]) {
        return Err(format!("a worker got {} after {}", pair[1], pair[0]).into());
    }
    if let Some(number) = got.iter().flatten().find(|number| !waiting.remove(number)) {
        return Err(format!("{number} was delivered twice, or never existed").into());
    }
    let last = got.iter().flatten().max().ok_or("no worker got anything")?;
    match waiting.range(..last).nth(may_skip) {
        Some(skipped) => Err(format!("{skipped} was skipped").into()),
        None => Ok(()),
    }
}

/// Notices two holders of a lock.
#[derive(Debug, Default)]
pub struct Exclusion {
    held: AtomicBool,
    holds: AtomicU64,
}

impl Exclusion {
    /// Returns how long to hold the lock, if at all. The first holders keep it long enough for a
    /// second holder to show. They fall into the warm-up.
    pub fn enter(&self) -> Result<Option<Duration>> {
        if self.held.swap(true, SeqCst) {
            return Err("the lock has two holders".into());
        }
        Ok((self.holds.fetch_add(1, SeqCst) < 10).then_some(Duration::from_millis(5)))
    }

    pub fn leave(&self) {
        self.held.store(false, SeqCst);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn verdict(got: &str, may_skip: usize) -> String {
        let checked = each_once(&parse(got).unwrap(), &mut (0..10).collect(), may_skip);
        checked.map_or_else(|error| error.to_string(), |()| "ok".to_owned())
    }

    #[test]
    fn each_wrong_delivery_is_named() {
        assert_eq!(verdict(&line(&[vec![0, 2], vec![], vec![1]])[4..], 0), "ok");
        assert_eq!(verdict("0,2,1", 0), "a worker got 1 after 2");
        assert_eq!(verdict("0,1 1", 0), "1 was delivered twice, or never existed");
        assert_eq!(verdict("0,2", 0), "1 was skipped");
        assert_eq!(verdict("0,2", 1), "ok");
        assert_eq!(verdict("", 0), "no worker got anything");
    }

    #[test]
    fn a_second_holder_fails() {
        let exclusion = Exclusion::default();
        exclusion.enter().unwrap();
        exclusion.leave();
        exclusion.enter().unwrap();
        assert!(exclusion.enter().is_err());
    }
}
