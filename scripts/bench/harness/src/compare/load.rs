//! The CPU time of the processes that are no part of the run.

use std::fs;
use std::time::Instant;

use zk_bench::Result;

/// A reading. It is valid only while this process has no children.
pub(super) struct Load {
    at: Instant,
    ticks: u64,
}

impl Load {
    pub(super) fn start() -> Result<Self> {
        Ok(Self { at: Instant::now(), ticks: other_ticks()? })
    }

    /// Returns how many CPUs the other processes have kept busy since the start, on average.
    pub(super) fn cpus(&self) -> Result<f64> {
        let seconds = other_ticks()?.saturating_sub(self.ticks) as f64 / 100.0;
        Ok(seconds / self.at.elapsed().as_secs_f64())
    }
}

/// Returns the CPU time of all other processes, in hundredths of a second.
fn other_ticks() -> Result<u64> {
    let mut sum = 0;
    for entry in fs::read_dir("/proc")? {
        let Ok(pid) = entry?.file_name().to_string_lossy().parse::<u32>() else { continue };
        if pid != std::process::id() {
            // A process may have ended meanwhile.
            let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
            sum += ticks(&stat).unwrap_or(0);
        }
    }
    Ok(sum)
}

/// Returns the CPU time of a process and of its ended children. Returns `None` for a thread of the
/// kernel, since those work for the run too.
fn ticks(stat: &str) -> Option<u64> {
    const PF_KTHREAD: u64 = 0x0020_0000;
    let fields: Vec<&str> = stat.rsplit_once(')')?.1.split_whitespace().collect();
    let field = |i: usize| fields.get(i)?.parse::<u64>().ok();
    if field(6)? & PF_KTHREAD != 0 {
        return None;
    }
    (11..=14).map(field).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ended_children_count_and_kernel_threads_do_not() {
        assert_eq!(ticks("7 (a) b) S 1 7 7 0 -1 4194560 9 9 9 9 1 20 300 4000 20 0"), Some(4321));
        assert_eq!(ticks("2 (kthreadd) S 0 0 0 0 -1 2129984 0 0 0 0 1 20 0 0 20 0"), None);
    }
}
