//! Runs tests of a built program, with one mistake chosen.

use std::collections::BTreeSet;
use std::io::{BufRead as _, BufReader};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

use crate::switchboard::Program;

/// The result of running tests with a mistake.
#[derive(Clone, Debug, Eq, PartialEq)]
pub(crate) enum Verdict {
    /// No test failed.
    Passed,
    /// The first test that failed. Empty if the whole program failed.
    Failed(String),
    /// The tests took too long.
    Hung,
}

/// The result of trying a mistake with the tests that are said to notice it.
#[derive(Clone, Debug, Eq, PartialEq)]
pub(crate) enum Trial {
    /// These tests fail with the mistake, and pass without it.
    Noticed(String),
    NotNoticed,
    /// These tests also fail without the mistake.
    FailsAnyway(String),
    NoSuchTest,
}

/// A test, with the results of a run without a mistake.
#[derive(Clone, Debug)]
pub(crate) struct Known {
    pub(crate) suite: String,
    pub(crate) name: String,
    pub(crate) took: Duration,
    /// The changes that it reaches.
    pub(crate) reaches: BTreeSet<usize>,
}

/// Returns the names of all tests of a program.
pub(crate) fn names(program: &Program) -> Vec<String> {
    let output =
        Command::new(&program.path).arg("--list").output().expect("a program that was just built");
    let text = String::from_utf8_lossy(&output.stdout);
    text.lines().filter_map(|line| line.strip_suffix(": test")).map(str::to_owned).collect()
}

/// Runs these tests until one fails.
pub(crate) fn run(
    program: &Program,
    folder: &Path,
    chosen: usize,
    tests: &[&str],
    threads: usize,
    limit: Duration,
) -> Verdict {
    let mut command = Command::new(&program.path);
    command.env("ZK_MISTAKE", chosen.to_string());
    command.arg("--exact").arg(format!("--test-threads={threads}")).args(tests);
    watch(&mut command, folder, limit)
}

/// Tries a mistake with the tests, or the modules of tests, that `words` names.
pub(crate) fn try_named(program: &Program, folder: &Path, chosen: usize, words: &str) -> Trial {
    let is_named = |name: &&str| {
        words.split_whitespace().any(|word| {
            name.strip_prefix(word).is_some_and(|rest| rest.is_empty() || rest.starts_with("::"))
        })
    };
    let names = names(program);
    let tests: Vec<&str> = names.iter().map(String::as_str).filter(is_named).collect();
    if tests.is_empty() {
        return Trial::NoSuchTest;
    }
    let run = |chosen, tests: &[&str]| run(program, folder, chosen, tests, THREADS, LIMIT);
    let verdict = run(chosen, &tests);
    let by = match &verdict {
        Verdict::Passed => return Trial::NotNoticed,
        Verdict::Failed(name) if !name.is_empty() => vec![name.as_str()],
        _ => tests,
    };
    // It has to be the mistake, not the machine.
    match run(0, &by) {
        Verdict::Passed => Trial::Noticed(by.join(" ")),
        _ => Trial::FailsAnyway(by.join(" ")),
    }
}

/// Runs the models of `tests/models` until one does not hold.
pub(crate) fn run_models(
    program: &Program,
    folder: &Path,
    chosen: usize,
    limit: Duration,
) -> Verdict {
    let mut command = Command::new(&program.path);
    // With at most two preemptions: more would find little more, and take ten times as long.
    command.args(["", "2"]).env("ZK_MISTAKE", chosen.to_string());
    watch(&mut command, folder, limit)
}

/// Runs each test of these programs separately, several at once, and records what it reaches. Tests
/// that fail without a mistake are reported and skipped.
pub(crate) fn look(programs: &[Program], folder: &Path, at_once: usize) -> Vec<Known> {
    let tests: Vec<(&Program, String)> = programs
        .iter()
        .flat_map(|program| names(program).into_iter().map(move |name| (program, name)))
        .collect();
    let notes = folder.join("reached");
    let _ = std::fs::remove_dir_all(&notes);
    std::fs::create_dir_all(&notes).expect("a place to write");
    let found = each(at_once, &tests, |number, (program, name)| {
        let note = notes.join(number.to_string());
        let look = || {
            let start = Instant::now();
            let mut command = Command::new(&program.path);
            command.env("ZK_MISTAKE", "look").env("ZK_MISTAKE_NOTES", &note);
            let verdict = watch(command.args(["--exact", name]), folder, Duration::from_secs(60));
            (verdict, start.elapsed())
        };
        // Repeated once if it fails, since a busy machine may be the cause.
        let (verdict, took) =
            Some(look()).filter(|it| it.0 == Verdict::Passed).unwrap_or_else(look);
        if verdict != Verdict::Passed {
            println!("  (left out: {} {name} fails without a mistake, {verdict:?})", program.suite);
            return None;
        }
        let reached = std::fs::read_to_string(&note).unwrap_or_default();
        let reaches = reached.lines().filter_map(|line| line.parse().ok()).collect();
        Some(Known { suite: program.suite.clone(), name: name.clone(), took, reaches })
    });
    found.into_iter().flatten().collect()
}

/// Applies a function to each item, on the given number of threads. Returns the results in the
/// order of the items.
pub(crate) fn each<T: Sync, R: Send>(
    at_once: usize,
    items: &[T],
    act: impl Fn(usize, &T) -> R + Sync,
) -> Vec<R> {
    let next = AtomicUsize::new(0);
    let work = || {
        let mut done = Vec::new();
        loop {
            let number = next.fetch_add(1, Ordering::Relaxed);
            let Some(item) = items.get(number) else { return done };
            done.push((number, act(number, item)));
        }
    };
    let mut results: Vec<(usize, R)> = thread::scope(|scope| {
        let workers: Vec<_> = (0..at_once).map(|_| scope.spawn(work)).collect();
        workers
            .into_iter()
            .flat_map(|worker| worker.join().expect("a worker does not panic"))
            .collect()
    });
    results.sort_by_key(|(number, _)| *number);
    results.into_iter().map(|(_, result)| result).collect()
}

/// Runs a test program until a test fails or the time is over, then kills it and its child
/// processes.
fn watch(command: &mut Command, folder: &Path, limit: Duration) -> Verdict {
    command.current_dir(folder).env("RUST_BACKTRACE", "0");
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null()).process_group(0);
    let mut child = command.spawn().expect("a program that was just built");
    let output = child.stdout.take().expect("asked for");
    let (sender, lines) = mpsc::channel();
    // The thread ends with the output.
    thread::spawn(move || {
        for line in BufReader::new(output).lines().map_while(Result::ok) {
            if sender.send(line).is_err() {
                return;
            }
        }
    });
    let until = Instant::now() + limit;
    let mut silent = 0;
    let mut verdict = loop {
        match lines.recv_timeout(LOOK_EVERY) {
            Ok(line) => {
                if let Some(name) =
                    line.strip_prefix("test ").and_then(|line| line.strip_suffix(" ... FAILED"))
                {
                    break Verdict::Failed(name.to_owned());
                }
                if line.starts_with("test result: ok") {
                    break Verdict::Passed;
                }
            }
            Err(RecvTimeoutError::Timeout) if Instant::now() >= until => break Verdict::Hung,
            // Child processes may keep the output open, and its last lines may still be in the
            // pipe.
            Err(RecvTimeoutError::Timeout) if child.try_wait().is_ok_and(|it| it.is_some()) => {
                silent += 1;
                if silent > 4 {
                    break Verdict::Failed(String::new());
                }
            }
            Err(RecvTimeoutError::Timeout) => {}
            // It ended without naming a test: an abort, or the models. The exit status decides.
            Err(RecvTimeoutError::Disconnected) => break Verdict::Passed,
        }
    };
    if verdict == Verdict::Passed && !child.wait().is_ok_and(|status| status.success()) {
        verdict = Verdict::Failed(String::new());
    }
    let group = format!("-{}", child.id());
    let _ = Command::new("kill").args(["-KILL", "--", &group]).stderr(Stdio::null()).status();
    let _ = child.wait();
    verdict
}

/// How often to check whether a silent program is still running.
const LOOK_EVERY: Duration = Duration::from_millis(500);

/// How many mistakes are tried at a time by [`try_named`], and with how many tests each: nearly all of
/// these wait.
pub(crate) const TRIALS_AT_ONCE: usize = 2;
const THREADS: usize = 6;
const LIMIT: Duration = Duration::from_secs(300);
