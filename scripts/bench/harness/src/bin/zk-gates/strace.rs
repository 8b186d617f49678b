//! System calls, counted by strace between the two marks of a work.

use std::collections::BTreeMap;
use std::process::Command;
use std::{env, fs};

use crate::Result;
use crate::work::{BEGIN, END, output};

/// The calls whose number depends on which thread runs when.
const TIMING_DEPENDENT: &[&str] = &[
    // A thread waits, or wakes another. The sockets use `sendto`, so `write` wakes the IO thread.
    "futex",
    "epoll_wait",
    "epoll_pwait",
    "sched_yield",
    "write",
    // The IO thread looks for a reply that has not arrived.
    "recvfrom EAGAIN",
    // Their number depends on how long the work takes.
    "heartbeat",
    // A caller checks for a fork before a long wait.
    "getpid",
    // Each wait reads the clock, which is a system call on some machines.
    "clock_gettime",
    // malloc resizes its arenas.
    "brk",
    "madvise",
    "mprotect",
];

/// Returns why system calls cannot be counted here, if they cannot.
pub fn obstacle() -> Option<String> {
    let tried = output(Command::new("strace").args(["-f", "-o", "/dev/null", "true"]));
    tried.err().map(|error| error.to_string())
}

/// Runs a work in a child process, and returns the calls of all its threads, by name.
pub fn count(name: &str, address: &str, calls: u64) -> Result<BTreeMap<String, u64>> {
    let trace = env::temp_dir().join(format!("zk-gates-{}.strace", std::process::id()));
    let mut strace = Command::new("strace");
    strace.args(["-f", "-o"]).arg(&trace).arg(env::current_exe()?);
    let ran = output(strace.args(["work", name, address, &calls.to_string()]));
    let text = fs::read_to_string(&trace);
    let _ = fs::remove_file(&trace);
    ran?;
    parse(&text?)
}

/// Returns the number of the calls that do not depend on timing.
pub fn exact(calls: &BTreeMap<String, u64>) -> u64 {
    let exact = calls.iter().filter(|(name, _)| !TIMING_DEPENDENT.contains(&name.as_str()));
    exact.map(|(_, count)| count).sum()
}

/// A line has a thread's id and a call. If another thread interrupts a call, the call has two
/// lines, and the second one has the result.
fn parse(trace: &str) -> Result<BTreeMap<String, u64>> {
    let mut calls = BTreeMap::new();
    let mut lines = trace.lines().skip_while(|line| !line.contains(BEGIN));
    let first = lines.next().ok_or("the trace has no first mark")?;
    // The second line of the first mark, if it has one, is not counted.
    let mut open_mark = first.split_whitespace().next().filter(|_| first.ends_with(UNFINISHED));
    for line in lines {
        if line.contains(END) {
            return Ok(calls);
        }
        let Some((thread, call)) = line.split_once(' ') else { continue };
        if open_mark.take_if(|marker| *marker == thread).is_some() || line.ends_with(UNFINISHED) {
            continue;
        }
        let call = call.trim_start().trim_start_matches("<... ");
        let name = call.split(['(', ' ']).next().unwrap_or_default();
        // A line without a result reports a signal or an exit.
        let Some((_, result)) = call.rsplit_once(" = ") else { continue };
        let name = match (name, result) {
            // The lengths of a ping and of its reply. No work has other messages of these lengths.
            ("sendto", "12") | ("recvfrom", "20") => "heartbeat",
            ("recvfrom", _) if result.starts_with("-1 EAGAIN") => "recvfrom EAGAIN",
            _ => name,
        };
        *calls.entry(name.to_owned()).or_default() += 1;
    }
    Err("the trace has no second mark".into())
}

const UNFINISHED: &str = "<unfinished ...>";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_call_between_the_marks_counts_once() {
        let trace = r#"7 sendto(3, "", 1) = 1
7 openat(AT_FDCWD, "/zk-gates/begin",  <unfinished ...>
8 sendto(3, "", 1) = 1
7 <... openat resumed>0) = -1 ENOENT
8 recvfrom(3,  <unfinished ...>
7 futex(0x1, FUTEX_WAKE_PRIVATE, 1) = 1
8 <... recvfrom resumed>0x1, 8) = -1 EAGAIN (Resource temporarily unavailable)
8 --- SIGURG {si_signo=SIGURG} ---
8 recvfrom(3, "", 8) = 8
8 sendto(3, "", 12) = 12
7 openat(AT_FDCWD, "/zk-gates/end", 0) = -1 ENOENT
7 exit_group(0) = ?
"#;
        let calls = parse(trace).unwrap();
        let names = ["futex", "heartbeat", "recvfrom", "recvfrom EAGAIN", "sendto"];
        assert!(calls.keys().eq(names), "{calls:?}");
        assert!(calls.values().all(|count| *count == 1), "{calls:?}");
        assert_eq!(exact(&calls), 2);
    }
}
