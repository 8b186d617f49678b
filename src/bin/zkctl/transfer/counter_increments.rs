//! How many increments a plan needs to advance the sequence counters on servers.

use super::record::is_below;
use super::step::{Step, Update};

#[derive(Default)]
pub(super) struct CounterIncrements {
    /// The current node and its ancestors, each with the amount by which its counter is still behind.
    open: Vec<(String, u32)>,
    pub(super) total: u64,
}

impl CounterIncrements {
    pub(super) fn add(&mut self, step: &Step) {
        let (new, current) = match step {
            Step::Create(new) => (new, 0),
            Step::Update(Update { old, new, .. }) => (new, old.counter),
            _ => return,
        };
        while self.open.last().is_some_and(|(path, _)| !is_below(&new.path, path)) {
            self.open.pop();
        }
        // A new child advances its parent's counter by itself.
        if let (Step::Create(_), Some((_, behind @ 1..))) = (step, self.open.last_mut()) {
            *behind -= 1;
            self.total -= 1;
        }
        let behind = new.counter.saturating_sub(current);
        self.total += u64::from(behind);
        self.open.push((new.path.clone(), behind));
    }
}
