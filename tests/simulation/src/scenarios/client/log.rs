//! What the servers have done, according to their log.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use zookeeper_blocking::testing::{Change, HistoryEntry};

use crate::operator::is_within;

/// At this node, the number of a write is what it adds to the data.
pub const SUM: &str = "/app/values/sum";

/// Reads the data of a node. Parents have none.
pub fn number(data: &[u8]) -> i64 {
    if data.is_empty() { 0 } else { std::str::from_utf8(data).unwrap().parse().unwrap() }
}

/// A write that was applied.
#[derive(Clone, Debug)]
pub struct Write {
    /// Orders the writes, also within a transaction.
    pub position: (i64, usize),
    pub session: i64,
    pub path: String,
}

#[derive(Default)]
pub struct Log {
    writes: BTreeMap<i64, Vec<Write>>,
    /// The zxid and the new data of each change of a node. `None` is its deletion.
    changes: BTreeMap<String, Vec<(i64, Option<i64>)>>,
}

impl Log {
    pub fn new(history: &[HistoryEntry]) -> Self {
        let mut log = Self::default();
        for entry in history {
            for (index, change) in entry.changes.iter().enumerate() {
                let (path, data) = match change {
                    Change::Create { path, data, .. } | Change::SetData { path, data } => {
                        (path, Some(number(data.as_deref().unwrap_or_default())))
                    }
                    Change::Delete { path } => (path, None),
                    _ => continue,
                };
                let changes = log.changes.entry(path.clone()).or_default();
                let before = changes.last().and_then(|(_, data)| *data).filter(|_| path == SUM);
                changes.push((entry.zxid, data));
                if let Some(data) = data {
                    let (position, session) = ((entry.zxid, index), entry.session);
                    let writes = log.writes.entry(data - before.unwrap_or(0)).or_default();
                    writes.push(Write { position, session, path: path.clone() });
                }
            }
        }
        log
    }

    /// Returns each time that the write with this number was applied.
    pub fn writes(&self, number: i64) -> &[Write] {
        self.writes.get(&number).map_or(&[], Vec::as_slice)
    }

    /// Returns the data that a node had at these zxids. `None` means that it was missing.
    pub fn states(&self, path: &str, zxids: &RangeInclusive<i64>) -> Vec<Option<i64>> {
        let changes = self.changes.get(path).map_or(&[][..], Vec::as_slice);
        let (before, after) =
            changes.split_at(changes.partition_point(|(zxid, _)| zxid <= zxids.start()));
        let during = after.iter().filter(|(zxid, _)| zxids.contains(zxid)).map(|(_, data)| *data);
        [before.last().and_then(|(_, data)| *data)].into_iter().chain(during).collect()
    }

    /// Counts the deletions at or below `root`.
    pub fn deletions(&self, root: &str) -> usize {
        let nodes = self.changes.iter().filter(|(path, _)| is_within(path, root));
        nodes.flat_map(|(_, changes)| changes).filter(|(_, data)| data.is_none()).count()
    }
}
