//! The clients that are compared: their names, and the commands that run them.

use std::path::Path;

use zk_bench::Result;

use super::HOME;
use super::place::say;

#[derive(Clone, Debug)]
pub struct Peer {
    pub name: String,
    /// Needs a longer warm-up, because of a just-in-time compiler or an interpreter.
    pub slow: bool,
    pub program: Vec<String>,
}

impl Peer {
    /// Returns the argument LENGTH of its driver.
    pub(super) fn length(&self, seconds: f64) -> String {
        format!("{:.2}s", seconds * if self.slow { 2.0 } else { 1.0 })
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A bare socket.
    Floor,
    Ours,
    /// Has calls that block an OS thread.
    Threads,
    /// Has async calls.
    Tasks,
}

impl Kind {
    pub fn of(name: &str) -> Self {
        match name {
            "empty" | "cipher" | "raw" => Self::Floor,
            "ours" | "ours-batch" | "ours-c" | "before" | "before-batch" => Self::Ours,
            "kezhuw-mt" | "kezhuw-ct" | "tokiozk-mt" | "tokiozk-ct" => Self::Tasks,
            _ => Self::Threads,
        }
    }
}

/// All of them, in the order of the tables.
pub const NAMES: [&str; 19] = [
    "empty",
    "cipher",
    "raw",
    "ours",
    "ours-batch",
    "ours-c",
    "before",
    "before-batch",
    "c-nodns",
    "c",
    "java",
    "curator",
    "kazoo",
    "zk08",
    "kezhuw-bo",
    "kezhuw-mt",
    "kezhuw-ct",
    "tokiozk-mt",
    "tokiozk-ct",
];

/// Returns the name of a client, with "ours" for "before": both do the same work.
pub fn today(name: &str) -> String {
    name.replace("before", "ours")
}

/// Returns those of these clients that are built, and prints the missing ones.
pub(super) fn found(programs: &Path, names: &[&str]) -> Result<Vec<Peer>> {
    let mut found = vec![];
    for &name in names {
        let (needs, program) = program(name, programs)?;
        if needs.as_ref().is_some_and(|path| !path.exists()) {
            if name.starts_with("before") {
                continue;
            }
            eprintln!("left out: {name} (scripts/bench/peers/build tells why)");
            continue;
        }
        let slow = matches!(name, "java" | "curator" | "kazoo");
        found.push(Peer { name: name.to_owned(), slow, program });
    }
    Ok(found)
}

/// The file that must exist, and the command.
fn program(name: &str, programs: &Path) -> Result<(Option<std::path::PathBuf>, Vec<String>)> {
    let own = |path: &Path| path.to_string_lossy().into_owned();
    let java = |class: &str| -> Result<_> {
        let classes = programs.join("java");
        let path = std::fs::read_to_string(classes.join("class-path")).unwrap_or_default();
        let path = format!("{}:{}", own(&classes), path.trim());
        let command = ["java", "-Xmx1g", "-cp", &path, class, name].map(str::to_owned);
        Ok((Some(classes.join(format!("{class}.class"))), command.to_vec()))
    };
    Ok(match name {
        "empty" | "cipher" | "raw" | "ours" | "ours-batch" => {
            let exe = own(&std::env::current_exe()?);
            (None, vec![exe, "client".to_owned(), name.to_owned()])
        }
        "before" | "before-batch" => {
            let file = programs.join("before");
            (Some(file.clone()), vec![own(&file), "client".to_owned(), today(name)])
        }
        "c" | "c-nodns" => {
            let file = programs.join("c-driver");
            (Some(file.clone()), vec![own(&file), name.to_owned()])
        }
        "ours-c" => {
            // The same program with the C library of this crate.
            let library = programs.join("../capi");
            let path = format!("LD_LIBRARY_PATH={}", own(&library));
            let driver = own(&programs.join("c-driver"));
            let command = ["env", &path, &driver, name].map(str::to_owned);
            (Some(library.join("libzookeeper_mt.so.2")), command.to_vec())
        }
        "java" => java("Driver")?,
        "curator" => java("Curator")?,
        "kazoo" => {
            let (python, file) =
                (programs.join("venv/bin/python"), programs.join("kazoo-driver.py"));
            (Some(file.clone()), vec![own(&python), own(&file), name.to_owned()])
        }
        _ => {
            let file = programs.join("zk-bench-peers");
            (Some(file.clone()), vec![own(&file), name.to_owned()])
        }
    })
}

/// Whether the tree is that of its commit, except for the results of an earlier run.
pub(super) fn is_clean() -> Result<bool> {
    let git = ["git", "-C", HOME, "status", "--porcelain", "--branch", "--", ":/", ":!RESULTS.*"];
    // The first line names the branch. Without it, git has failed.
    Ok(say(&git)?.lines().count() == 1)
}

/// Returns the exact versions.
pub(super) fn versions(programs: &Path, peers: &[Peer]) -> Result<Vec<(String, String)>> {
    let commit = say(&["git", "-C", HOME, "rev-parse", "--short=12", "HEAD"])?;
    let changed = if is_clean()? { "" } else { ", with changes" };
    let mut versions = vec![
        ("ours".to_owned(), format!("zookeeper-blocking at {commit}{changed}")),
        ("Rust".to_owned(), say(&["rustc", "--version"])?),
    ];
    let lines = std::fs::read_to_string(programs.join("versions")).unwrap_or_default();
    let all = lines.lines().filter_map(|line| line.split_once(": "));
    // A line describes one client, or a library that several of them use.
    let measured = |name: &&str| {
        let base = |peer: &Peer| peer.name.split('-').next() == Some(*name);
        peers.iter().any(base) || !NAMES.iter().any(|peer| peer.starts_with(*name))
    };
    versions
        .extend(all.filter(|(name, _)| measured(name)).map(|(n, v)| (n.to_owned(), v.to_owned())));
    Ok(versions)
}
