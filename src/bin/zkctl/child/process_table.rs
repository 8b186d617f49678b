//! The processes of the system, read from /proc.

use std::fs;

use rustix::process::{Pid, test_kill_process_group};

struct Entry {
    pid: Pid,
    parent: Pid,
    group: Pid,
    /// The process has ended, but was not reaped. In a container without an init process it may
    /// never be.
    is_zombie: bool,
}

/// Whether a process of this group still runs.
pub(super) fn has_group(group: Pid) -> bool {
    test_kill_process_group(group).is_ok()
        && entries().any(|entry| entry.group == group && !entry.is_zombie)
}

/// A process, and those that it and its children have started.
pub(super) fn with_descendants(first: Pid) -> Vec<Pid> {
    let entries: Vec<Entry> = entries().collect();
    let mut found = vec![first];
    let mut next = 0;
    while let Some(parent) = found.get(next).copied() {
        found.extend(entries.iter().filter(|entry| entry.parent == parent).map(|entry| entry.pid));
        next += 1;
    }
    found
}

fn entries() -> impl Iterator<Item = Entry> {
    fs::read_dir("/proc").into_iter().flatten().flatten().filter_map(|process| {
        let stat = fs::read_to_string(process.path().join("stat")).ok()?;
        // The name, in parentheses, can contain anything.
        let mut fields = stat.rsplit_once(')')?.1.split_whitespace();
        let is_zombie = matches!(fields.next()?, "Z" | "X");
        let pid = |text: &str| Pid::from_raw(text.parse().ok()?);
        Some(Entry {
            pid: pid(process.file_name().to_str()?)?,
            // The first processes have the parent and the group 0.
            parent: pid(fields.next()?)?,
            group: pid(fields.next()?)?,
            is_zombie,
        })
    })
}
