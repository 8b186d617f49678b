//! The clients that are compared: their names, and the commands that run them.

use std::path::Path;

use zk_bench::Result;

use crate::place::HOME;
use crate::place::say;
use crate::record;

#[derive(Clone, Debug)]
pub struct Peer {
    pub name: &'static str,
    pub program: Vec<String>,
}

impl Peer {
    pub fn is_jvm(&self) -> bool {
        matches!(self.name, "java" | "curator")
    }
}

/// All clients, in the order of the tables.
pub const NAMES: [&str; 13] = [
    "raw",
    "ours",
    "ours-batch",
    "ours-c",
    "kezhuw-mt",
    "kezhuw-ct",
    "kezhuw-bo",
    "c-nodns",
    "c",
    "java",
    "curator",
    "go",
    "kazoo",
];

/// A column of the published tables.
#[derive(Clone, Copy, Debug)]
pub struct Library {
    pub name: &'static str,
    /// The ways in which a full run measures it. The fastest counts.
    pub peers: &'static [&'static str],
}

pub const LIBRARIES: [Library; 6] = [
    Library { name: "this crate", peers: &["ours"] },
    Library { name: "zookeeper-client", peers: &["kezhuw-mt", "kezhuw-ct"] },
    Library { name: "Apache C", peers: &["c-nodns"] },
    Library { name: "Java, Curator", peers: &["java", "curator"] },
    Library { name: "Go", peers: &["go"] },
    Library { name: "Kazoo", peers: &["kazoo"] },
];
pub const OURS: Library = LIBRARIES[0];
pub const OTHER_RUST: &[Library] = &[LIBRARIES[1]];
pub const OTHER_LANGUAGES: &[Library] = &[LIBRARIES[2], LIBRARIES[3], LIBRARIES[4], LIBRARIES[5]];

/// Returns the clients of a full run.
pub fn published() -> Vec<&'static str> {
    LIBRARIES.iter().flat_map(|library| library.peers).copied().collect()
}

/// Returns those of these clients that are built, and prints the missing ones.
pub fn found(programs: &Path, names: &[&'static str]) -> Result<Vec<Peer>> {
    let mut found = vec![];
    for &name in names {
        let (needs, program) = program(name, programs)?;
        if needs.as_ref().is_some_and(|path| !path.exists()) {
            eprintln!("left out: {name} (scripts/bench/peers/build tells why)");
            continue;
        }
        found.push(Peer { name, program });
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
        "raw" | "ours" | "ours-batch" => {
            let exe = own(&std::env::current_exe()?);
            (None, vec![exe, "client".to_owned(), name.to_owned()])
        }
        "c" | "c-nodns" | "go" => {
            let file = programs.join(if name == "go" { "go-driver" } else { "c-driver" });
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

/// Whether the tree is that of its commit, except for the files that a run writes.
pub fn is_clean() -> Result<bool> {
    let mut git = vec!["git", "-C", HOME, "status", "--porcelain", "--branch"];
    git.extend(["--", ":/", ":!RESULTS.*", ":!FAILOVER.md", ":(top,exclude)README.md"]);
    // The first line names the branch. Without it, git has failed.
    Ok(say(&git)?.lines().count() == 1)
}

/// Returns the exact versions.
pub fn versions(programs: &Path, peers: &[Peer]) -> Result<Vec<(String, String)>> {
    let commit = say(&["git", "-C", HOME, "rev-parse", "--short=12", "HEAD"])?;
    let changed = if is_clean()? { "" } else { ", with changes" };
    let mut versions = vec![
        (record::COMMIT.to_owned(), format!("{commit}{changed}")),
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
