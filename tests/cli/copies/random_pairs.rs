//! Random copies between all kinds of source and target, with ACLs, patterns, foreign files and
//! parts of earlier copies.
//!
//! `ZK_TEST_COPIES=1000` tries that many, from the seed of `ZK_TEST_WORLD`.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::process::Output;

use fastrand::Rng;
use zookeeper_blocking::{Acl, Client, Permissions};

use super::snapshots::{self, NodeState, Snapshot, place};
use super::trees::{Acls, OWNER, Tree, owner, parent};
use crate::support::world;
use crate::terminal::Terminal;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Servers,
    Export,
    Directory,
    /// Written by hand: without ACLs, or with `auth` for all nodes.
    PlainDirectory,
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn copy_changes_what_its_plan_lists_and_nothing_else() {
    let rounds = std::env::var("ZK_TEST_COPIES").map_or(32, |text| text.parse().expect("a number"));
    let terminal = Terminal::new();
    let client = owner(&terminal.chroot.connect_string());
    let mut dice = world::dice();
    let sources = [Kind::Servers, Kind::Export, Kind::Directory, Kind::PlainDirectory];
    let mut failures = Vec::new();
    for round in 0..rounds {
        let source = sources[round % 4];
        let target = [Kind::Servers, Kind::Directory][round / 4 % 2];
        let is_mirror = round / 8 % 2 == 0;
        let mut case = Case {
            terminal: &terminal,
            client: &client,
            dice: dice.fork(),
            round,
            patterns: vec![],
        };
        if let Err(why) = case.run(source, target, is_mirror) {
            failures.push(format!("round {round}, {source:?} to {target:?}: {why}"));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

struct Case<'a> {
    terminal: &'a Terminal,
    client: &'a Client,
    dice: Rng,
    round: usize,
    /// The patterns of all commands so far. They all stay in force.
    patterns: Vec<Pattern>,
}

/// What a pattern matches, in paths below the root of the whole tree.
enum Pattern {
    Path(String),
    NameBelow { root: String, name: String },
}

macro_rules! ensure {
    ($condition:expr, $($why:tt)+) => {
        if !$condition {
            return Err(format!($($why)+));
        }
    };
}

impl Case<'_> {
    fn run(&mut self, source: Kind, target: Kind, is_mirror: bool) -> Result<(), String> {
        let tree = Tree::random(&mut self.dice, Acls::Writable);
        let stale = tree.stale(&mut self.dice, Acls::Writable);
        tree.write(self.client, &self.node("from", ""));
        stale.write(self.client, &self.node("to", ""));
        let mut part = self.common_parent(&tree, &stale);
        if source == Kind::Export {
            part.clear();
        }
        self.prepare_source(source, &tree, &stale)?;
        if target == Kind::Directory {
            self.download("to", &tree, &stale)?;
        }
        if self.is_excluded(&part) {
            part.clear();
        }

        let mut options = self.draw_patterns(&tree, "from", &part);
        if target == Kind::Directory && self.dice.bool() {
            options.extend(self.add_foreign_files(&part, is_mirror));
        }
        if target == Kind::Directory {
            options.extend(self.exclude_earlier_files(&part));
        }
        let mut sides =
            vec![self.location(source, "from", &part), self.location(target, "to", &part)];
        sides.extend(options);
        let verb: &[&str] =
            if is_mirror { &["mirror", "-y", "--allow-incomplete"] } else { &["cp", "-rf"] };
        let run = |case: &Self, more: &[&str]| case.succeeds(&[verb, more].concat(), &sides);

        let original = self.snapshot(source, "from");
        let before = self.snapshot(target, "to");
        let listed = run(self, &["--dry-run", "--json"])?;
        ensure!(self.snapshot(target, "to") == before, "the dry run has written");
        run(self, &[])?;
        let after = self.snapshot(target, "to");
        ensure!(self.snapshot(source, "from") == original, "the source has changed");

        let mut wanted: Snapshot = original
            .into_iter()
            .filter(|(path, _)| is_inside(path, &part) && !self.is_excluded(path))
            .collect();
        // `cp` leaves the data of a node whose directory has no file for it.
        let mut kept = Vec::new();
        for (path, node) in wanted.iter_mut().filter(|(_, node)| !is_mirror && node.data.is_none())
        {
            node.data = before.get(path).and_then(|old| old.data.clone());
            if !node.bytes().is_empty() {
                kept.push(path.clone());
                // The data that stays gets no further readers.
                let is_public = |node: &NodeState| node.acl_or_open().contains("world:");
                if is_public(node) && !is_public(&before[path]) {
                    node.acl.clone_from(&before[path].acl);
                }
            }
        }
        let may_be_deleted =
            |path: &str| is_mirror && is_inside(path, &part) && !self.is_excluded(path);
        check_outside(&wanted, &before, &after, may_be_deleted)?;
        check_inside(&wanted, &after, target)?;
        check_listing(&listed, &wanted, &before, &after, &sides[1], &part)?;

        let diff = self.zkctl(&["diff"], &sides);
        let differences = String::from_utf8_lossy(&diff.stdout);
        // No copy deletes the parent of an excluded node, or sets an ACL that the source lacks.
        let is_open = |path: &str| after[path].acl_or_open() == "world:anyone:cdrwa";
        let differs = |path: &&String| {
            kept.contains(*path)
                || (wanted[*path].acl.is_none() && is_open(&part) && !is_open(path))
        };
        let changed = wanted.keys().filter(differs).count();
        let surplus =
            after.keys().filter(|path| may_be_deleted(path) && !wanted.contains_key(*path));
        let surplus = surplus.filter(|path| !after[*path].bytes().is_empty()).count();
        let remaining = differences.lines().filter(|line| is_mirror || !line.starts_with('+'));
        let is_clean = remaining.count() == changed + surplus
            && diff.status.code() == Some((!differences.is_empty()).into());
        ensure!(is_clean, "diff is not clean: {differences:.100}");
        let said = String::from_utf8(run(self, &[])?.stderr).expect("text");
        ensure!(said.ends_with(": 0 created, 0 changed, 0 deleted\n"), "a second run: {said}");
        ensure!(self.snapshot(target, "to") == after, "a second run has written");
        Ok(())
    }

    fn prepare_source(&mut self, kind: Kind, tree: &Tree, stale: &Tree) -> Result<(), String> {
        match kind {
            Kind::Servers => {}
            Kind::Export => {
                let options = self.draw_patterns(tree, "from", "");
                let export = self.succeeds(&["export", &self.node("from", "")], &options)?;
                fs::write(self.file("from", ""), export.stdout).expect("a file");
            }
            Kind::Directory => self.download("from", tree, stale)?,
            Kind::PlainDirectory => {
                for (path, node) in &tree.0 {
                    let mut file = self.file("from", path);
                    if tree.0.keys().any(|child| parent(child) == Some(path)) {
                        fs::create_dir(&file).expect("a directory");
                        file.push("zknode.data");
                    }
                    fs::write(file, node.data.clone().unwrap_or_default()).expect("a file");
                }
                if self.dice.bool() {
                    let file = self.file("from", "").join("zknode.acl");
                    fs::write(file, "auth::cdrwa\n").expect("a file");
                }
            }
        }
        Ok(())
    }

    /// Copies a side from the servers to its directory, and then a part with patterns of its own.
    fn download(&mut self, side: &str, tree: &Tree, stale: &Tree) -> Result<(), String> {
        let part = self.common_parent(tree, stale);
        let mut roots = vec![String::new()];
        if !part.is_empty() && !self.is_excluded(&part) {
            roots.insert(0, part);
        }
        for root in roots {
            let mut words =
                vec![self.node(side, &root), self.location(Kind::Directory, side, &root)];
            words.extend(self.draw_patterns(tree, side, &root));
            self.succeeds(&["mirror", "-y"], &words)?;
        }
        Ok(())
    }

    /// Returns the root, or a node that has children in both trees.
    fn common_parent(&mut self, one: &Tree, other: &Tree) -> String {
        let parents = one.0.keys().filter(|path| other.0.contains_key(*path));
        let parents: Vec<&str> = parents.filter_map(|path| parent(path)).collect();
        match self.dice.choice(parents) {
            Some(path) if self.dice.bool() => path.to_owned(),
            _ => String::new(),
        }
    }

    /// Returns options that leave out some nodes below `root`, in the various ways to write that.
    fn draw_patterns(&mut self, tree: &Tree, side: &str, root: &str) -> Vec<String> {
        let below: Vec<&str> = tree.0.keys().filter_map(|path| path.strip_prefix(root)).collect();
        let below: Vec<&str> = below.into_iter().filter(|path| path.starts_with('/')).collect();
        let mut options = Vec::new();
        for _ in 0..self.dice.usize(..3) {
            let Some(path) = self.dice.choice(&below) else { break };
            let name = path.rsplit('/').next().expect("a name");
            let whole = Pattern::Path(format!("{root}{path}"));
            let by_name = Pattern::NameBelow { root: root.to_owned(), name: name.to_owned() };
            let (text, pattern) = match self.dice.u8(..4) {
                0 => (literal(name), by_name),
                1 => (format!("**/{}", literal(name)), by_name),
                2 => (format!(".{}", literal(path)), whole),
                _ => (literal(&self.node(side, &format!("{root}{path}"))), whole),
            };
            // A whole path must be one of the command's own sides.
            if !text.starts_with('/') || side == "to" || !self.file(side, "").exists() {
                options.push(format!("--exclude={text}"));
                self.patterns.push(pattern);
            }
        }
        options
    }

    /// Returns options for the excluded files that the target has, which would be named as outdated.
    fn exclude_earlier_files(&self, root: &str) -> Vec<String> {
        let files = self.snapshot(Kind::Directory, "to").into_keys();
        let excluded = files.filter(|path| is_inside(path, root) && self.is_excluded(path));
        excluded.map(|path| format!("--exclude=.{}", literal(&path[root.len()..]))).collect()
    }

    /// Adds the files of a repository. Returns the options with which a mirror leaves them alone.
    fn add_foreign_files(&mut self, root: &str, is_mirror: bool) -> Vec<String> {
        let directory = self.file("to", root);
        for file in ["README.md", ".github/ci.yml", ".git/config"].map(|file| directory.join(file))
        {
            fs::create_dir_all(file.parent().expect("a directory")).expect("a directory");
            fs::write(file, "foreign").expect("a file");
        }
        if !is_mirror {
            return Vec::new();
        }
        let names = ["README.md", ".github"];
        self.patterns.extend(names.map(|name| Pattern::Path(format!("{root}/{name}"))));
        names.map(|name| format!("--exclude={name}")).into()
    }

    fn is_excluded(&self, path: &str) -> bool {
        self.patterns.iter().any(|pattern| match pattern {
            Pattern::Path(excluded) => is_inside(path, excluded),
            Pattern::NameBelow { root, name } => {
                is_inside(path, root) && path[root.len()..].split('/').any(|part| part == name)
            }
        })
    }

    /// An export has the nodes of its subtree on the servers.
    fn snapshot(&self, kind: Kind, side: &str) -> Snapshot {
        match kind {
            Kind::Servers | Kind::Export => {
                snapshots::of_subtree(self.client, &self.node(side, ""))
            }
            Kind::Directory | Kind::PlainDirectory => snapshots::of_directory(&self.file(side, "")),
        }
    }

    fn location(&self, kind: Kind, side: &str, path: &str) -> String {
        match kind {
            Kind::Servers => self.node(side, path),
            Kind::Export => format!("@{}", self.file(side, "").display()),
            _ => format!("@{}/", self.file(side, path).display()),
        }
    }

    fn node(&self, side: &str, path: &str) -> String {
        format!("/{side}-{}{path}", self.round)
    }

    fn file(&self, side: &str, path: &str) -> PathBuf {
        place(&self.terminal.directory.join(format!("{side}-{}", self.round)), path)
    }

    fn succeeds(&self, command: &[&str], words: &[String]) -> Result<Output, String> {
        let output = self.zkctl(command, words);
        let said = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "{command:?} {words:?} has failed: {said}");
        Ok(output)
    }

    fn zkctl(&self, command: &[&str], words: &[String]) -> Output {
        eprintln!("round {}: {command:?} {words:?}", self.round);
        let mut shell = self.terminal.command(r#"exec zkctl "$@""#);
        shell.arg("zkctl").args(command).args(words).env("ZKCTL_AUTH", OWNER);
        shell.output().expect("a shell")
    }
}

/// Nothing but the wanted nodes is created or written, and only surplus nodes are deleted.
fn check_outside(
    wanted: &Snapshot,
    before: &Snapshot,
    after: &Snapshot,
    may_be_deleted: impl Fn(&str) -> bool,
) -> Result<(), String> {
    for path in after.keys().filter(|path| !wanted.contains_key(*path)) {
        ensure!(before.contains_key(path), "{path:?} is outside, but was created");
    }
    for (path, old) in before.iter().filter(|(path, _)| !wanted.contains_key(*path)) {
        let Some(new) = after.get(path) else {
            ensure!(may_be_deleted(path), "{path:?} is outside, but was deleted");
            continue;
        };
        // A file without a stated ACL inherits the first ACL that its directory gets.
        let keeps_acl = old.acl.is_none() || old.acl == new.acl;
        let is_same = old.data == new.data && old.stamp == new.stamp && keeps_acl;
        ensure!(is_same, "{path:?} is outside, but was changed");
        let has_child = after.keys().any(|child| parent(child) == Some(path));
        ensure!(has_child || new.stamp.contains(".git") || !may_be_deleted(path), "{path:?} stays");
    }
    Ok(())
}

fn check_inside(wanted: &Snapshot, after: &Snapshot, target: Kind) -> Result<(), String> {
    let login = Acl::digest("owner", "secret", Permissions::ALL).to_string();
    for (path, node) in wanted {
        let Some(copy) = after.get(path) else { return Err(format!("{path:?} is missing")) };
        let acl = match node.acl.as_deref() {
            Some("auth::cdrwa") if target == Kind::Servers => &login,
            Some(acl) => acl,
            None => copy.acl_or_open(),
        };
        ensure!(copy.bytes() == node.bytes() && copy.acl_or_open() == acl, "{path:?} differs");
    }
    Ok(())
}

/// The dry run lists exactly what the run has done.
fn check_listing(
    listed: &Output,
    wanted: &Snapshot,
    before: &Snapshot,
    after: &Snapshot,
    target: &str,
    part: &str,
) -> Result<(), String> {
    let mut done = BTreeMap::new();
    for path in before.keys().chain(after.keys()) {
        let change = match (before.get(path), after.get(path)) {
            (None, _) => "added",
            (_, None) => "removed",
            (Some(old), Some(new)) => {
                let is_same = old.bytes() == new.bytes() && old.acl_or_open() == new.acl_or_open();
                if is_same || !wanted.contains_key(path) {
                    continue;
                }
                "changed"
            }
        };
        done.insert(path.clone(), change.to_owned());
    }
    let root = target.trim_start_matches('@').trim_end_matches('/');
    let mut planned = BTreeMap::new();
    for line in serde_json::Deserializer::from_slice(&listed.stdout).into_iter() {
        let line: serde_json::Value = line.expect("JSON");
        let path = line["path"].as_str().and_then(|path| path.strip_prefix(root)).expect("a path");
        planned.insert(format!("{part}{path}"), line["change"].as_str().expect("text").to_owned());
    }
    // An empty directory counts as missing, whatever is done to it.
    if planned.get(part).is_some_and(|change| change == "added") && before.contains_key(part) {
        planned.remove(part);
        done.remove(part);
    }
    ensure!(planned == done, "the dry run lists {planned:?}, but the run did {done:?}");
    Ok(())
}

pub(super) fn is_inside(path: &str, root: &str) -> bool {
    path.strip_prefix(root).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// Returns a pattern that matches only this text.
pub(super) fn literal(text: &str) -> String {
    text.replace('[', "[[]").replace('*', "[*]")
}
