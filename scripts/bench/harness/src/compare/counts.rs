//! Counts system calls with strace, and allocations with valgrind. The cost of a call is the
//! difference between two runs divided by the difference of their calls, since everything else is
//! the same in both.

use std::process::{Command, Stdio};
use std::time::Duration;

use zk_bench::{NO_SUCH_CALL, Result};

use super::Bench;
use super::driver::Driver;
use super::peers::{Peer, today};
use super::rows::Cell;
use crate::record::Record;

impl Bench {
    pub(super) fn count(&mut self, cell: &Cell, peer: &Peer) -> Result<()> {
        // Fewer calls are enough where each one costs ten of what is counted.
        let many = !(peer.slow || peer.name.starts_with("c"));
        let calls: (u64, u64) = match (cell.work.contains("pipe"), many) {
            (true, true) => (4_000, 24_000),
            (true, false) => (1_000, 4_000),
            (false, true) => (640, 3_840),
            (false, false) => (320, 1_280),
        };
        let strace = ["strace", "-f", "-qq", "-c", "-U", "calls,name", "-o"];
        let valgrind = ["valgrind", "--leak-check=no", "--fair-sched=yes"];
        let own_heap = !peer.slow;
        let mut system = vec![];
        let mut allocations = vec![];
        for calls in [calls.0, calls.1] {
            let file = std::env::temp_dir().join(format!("zk-bench-{}.strace", std::process::id()));
            let path = file.to_string_lossy().into_owned();
            let tool: Vec<&str> = strace.iter().copied().chain([path.as_str()]).collect();
            if let Some((line, _)) = self.counted(&tool, peer, cell, calls)? {
                let counted = std::fs::read_to_string(&file).unwrap_or_default();
                let _ = std::fs::remove_file(&file);
                system.push((total(&counted), made(&line)));
            }
            if own_heap && let Some((line, said)) = self.counted(&valgrind, peer, cell, calls)? {
                allocations.push((heap(&said), made(&line)));
            }
        }
        for (figure, counts) in [("syscalls", system), ("allocations", allocations)] {
            if let [(Some(first), few), (Some(second), many)] = counts[..] {
                let value = (second - first) / (many - few);
                self.sink.put(&Record::new(cell, peer, 1, figure, value))?;
            }
        }
        Ok(())
    }

    /// Measures the CPU time of the real server for each call.
    pub(super) fn served(&mut self, cell: &Cell, peer: &Peer, round: usize) -> Result<()> {
        let real = self.servers.real.as_ref().ok_or("no real server")?;
        // Enough for the clock, which ticks every 10 ms. Merged reads take little of it.
        let calls =
            if today(&peer.name).starts_with("ours") && cell.n > 1 { 200_000 } else { 10_000 };
        let job = cell.job(&real.address, &calls.to_string());
        let cpu = real.cpu()?;
        let mut driver = Driver::start(peer, &self.options.place, &job, None)?;
        match driver.line(Duration::from_secs(60)) {
            Ok(line) => {
                let value = (real.cpu()? - cpu) * 1e6 / made(&line);
                self.sink.put(&Record::new(cell, peer, round, "server_us", value))
            }
            Err(ended) => self.failed(cell, peer, round, ended),
        }
    }

    /// Runs a driver under a tool, and returns its line and the tool's output. `None` if the client
    /// has no such call, or the tool is missing.
    fn counted(
        &self,
        tool: &[&str],
        peer: &Peer,
        cell: &Cell,
        calls: u64,
    ) -> Result<Option<(String, String)>> {
        let job = cell.job(self.servers.address(cell.server)?, &calls.to_string());
        let tool: Vec<String> = tool.iter().map(|&word| word.to_owned()).collect();
        let command = [&tool[..], &peer.program[..], &job].concat();
        let mut command: Command = self.options.place.command(&command);
        let output = command.stdin(Stdio::null()).output()?;
        let said = String::from_utf8_lossy(&output.stderr).into_owned();
        if !output.status.success() {
            if output.status.code() != Some(i32::from(NO_SUCH_CALL)) {
                let last = said.lines().last().unwrap_or_default();
                eprintln!("{}, {cell}, {}: {} {last}", peer.name, tool[0], output.status);
            }
            return Ok(None);
        }
        Ok(Some((String::from_utf8_lossy(&output.stdout).into_owned(), said)))
    }
}

/// Returns the number of calls that the driver made.
fn made(line: &str) -> f64 {
    let mut words = line.split_whitespace().skip_while(|&word| word != "calls");
    words.nth(1).and_then(|calls| calls.parse().ok()).unwrap_or(0.0)
}

/// Reads the last line of strace's summary.
fn total(summary: &str) -> Option<f64> {
    let line = summary.lines().find(|line| line.trim_end().ends_with("total"))?;
    line.split_whitespace().next()?.parse().ok()
}

/// "total heap usage: 1,234 allocs, …"
fn heap(said: &str) -> Option<f64> {
    let (_, rest) = said.split_once("total heap usage: ")?;
    rest.split_whitespace().next()?.replace(',', "").parse().ok()
}
