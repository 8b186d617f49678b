//! The producer of the queue rows. It is the same for every client, and keeps the backlog at its size.

use std::collections::BTreeSet;
use std::thread;
use std::time::Duration;

use zk_bench::wire::{item, queue};
use zk_bench::{Result, checks};
use zookeeper_blocking::{Client, CreateMode, Transaction, op};

use crate::rows::Cell;

/// A queue on a server, and the numbers of its items. It serves one measurement after the other.
pub(super) struct Backlog {
    zk: Client,
    path: String,
    /// The parent of the items.
    items: String,
    size: usize,
    is_curators: bool,
    waiting: BTreeSet<u64>,
    next: u64,
}

impl Backlog {
    /// Makes an empty queue, in Curator's format or in that of Kazoo and this crate.
    pub(super) fn new(zk: &Client, cell: &Cell, is_curators: bool) -> Result<Self> {
        let path = queue(cell.work, cell.size) + if is_curators { "-curator" } else { "" };
        let items = if cell.work != "take" { format!("{path}/entries") } else { path.clone() };
        zk.delete_recursive(&path)?;
        zk.ensure_path(&items)?;
        let zk = zk.clone();
        Ok(Self {
            zk,
            path,
            items,
            size: cell.size,
            is_curators,
            waiting: BTreeSet::new(),
            next: 0,
        })
    }

    /// Fills the queue, and deletes the holds of the last client.
    pub(super) fn prepare(&mut self) -> Result<()> {
        if self.items != self.path {
            let holds = format!("{}/taken", self.path);
            self.zk.delete_recursive(&holds)?;
            self.zk.ensure_path(&holds)?;
        }
        while self.waiting.len() < self.size {
            self.put((self.size - self.waiting.len()).min(2000))?;
        }
        Ok(())
    }

    /// Replaces the items that are taken, until `is_done`. Returns the smallest backlog that it saw.
    ///
    /// Each item costs the server the same at every size, because the batches are the same.
    pub(super) fn keep_filled(&mut self, is_done: impl Fn() -> bool) -> Result<usize> {
        const BATCH: usize = 100;
        let mut least = self.size;
        while !is_done() {
            let count = self.count()?;
            least = least.min(count);
            let batches = self.size.saturating_sub(count) / BATCH;
            (0..batches).try_for_each(|_| self.put(BATCH))?;
            thread::sleep(Duration::from_millis(10));
        }
        Ok(least)
    }

    /// Checks what the takers got, and that the server has all other items.
    pub(super) fn check(&mut self, got: &[Vec<u64>], takers: usize) -> Result<()> {
        // Curator's consumers end with an item each, which they hold but do not handle.
        let may_skip = if self.is_curators && self.items != self.path { takers - 1 } else { 0 };
        checks::each_once(got, &mut self.waiting, may_skip)?;
        match (self.count()?, self.waiting.len()) {
            (left, wanted) if left == wanted => Ok(()),
            (left, wanted) => Err(format!("{left} items are left instead of {wanted}").into()),
        }
    }

    fn count(&self) -> Result<usize> {
        Ok(self.zk.exists(&self.items)?.ok_or("the queue is gone")?.num_children.try_into()?)
    }

    pub(super) fn put(&mut self, count: usize) -> Result<()> {
        let numbers = self.next..self.next + count as u64;
        let create = |all: Transaction<'static>, number| {
            let (name, data) = match self.is_curators {
                // The version of the format, one item of 100 bytes, and the end.
                true => ("queue-", [&[0, 1, 0, 1, 1, 0, 0, 0, 100], &*item(number), &[2]].concat()),
                false => ("entry-100-", item(number)),
            };
            let create = op::Create::new(format!("{}/{name}", self.items)).data(data);
            all.op(create.mode(CreateMode::PersistentSequential))
        };
        self.zk.call(numbers.clone().fold(Transaction::new(), create))?;
        self.next = numbers.end;
        self.waiting.extend(numbers);
        Ok(())
    }
}
