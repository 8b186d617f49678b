//! The nodes that the repeated gets read. Each get chooses one at random, because this crate's
//! client sends equal reads only once. The drivers in C, Java and Python use the same paths.

use std::sync::atomic::{AtomicUsize, Ordering};

/// The parent of all of them.
pub const PARENT: &str = "/zk-read";

/// The reads before each write of the work `sync-batch`.
pub const BATCH_LEN: usize = 128;

/// The paths of the nodes that have data of one size.
#[derive(Clone, Copy, Debug)]
pub struct Nodes {
    /// All paths, one after the other. They have the same length.
    paths: &'static str,
    path_len: usize,
    count: usize,
}

impl Nodes {
    /// 20,000 nodes, or as many as hold 64 MiB. The paths stay until the process ends.
    pub fn new(size: usize) -> Self {
        let count = ((64 << 20) / size.max(1)).min(20_000);
        // The null server reads the size from the name.
        let paths: String = (0..count).map(|i| format!("{PARENT}/{i:05}-{size}")).collect();
        Self { path_len: paths.len() / count, paths: paths.leak(), count }
    }

    pub fn all(self) -> impl ExactSizeIterator<Item = &'static str> {
        (0..self.count).map(move |i| self.path(i))
    }

    pub fn random(self) -> &'static str {
        self.path(fastrand::usize(..self.count))
    }

    /// Returns the next [`BATCH_LEN`] nodes, so that the threads of a process read different nodes.
    pub fn next_batch(self) -> impl Iterator<Item = &'static str> {
        static READ_COUNT: AtomicUsize = AtomicUsize::new(0);
        let first = READ_COUNT.fetch_add(BATCH_LEN, Ordering::Relaxed);
        (first..first + BATCH_LEN).map(move |i| self.path(i % self.count))
    }

    fn path(self, i: usize) -> &'static str {
        &self.paths[i * self.path_len..][..self.path_len]
    }
}
