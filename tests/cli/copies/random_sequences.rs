//! Random sequences of backups, restores, imports and moves of a changing tree, with different
//! patterns and with interruptions. After the exit code 0 without a warning, the target equals the
//! selected source.
//!
//! `ZK_TEST_COPIES=1000` tries that many, from the seed of `ZK_TEST_WORLD`.

use std::collections::BTreeMap;
use std::time::Duration;

use fastrand::Rng;
use zookeeper_blocking::{Client, CreateMode, Version};

use super::proxy_for;
use super::random_pairs::{is_inside, literal};
use super::snapshots::{self, Snapshot};
use super::trees::{Acls, OWNER, Tree, owner};
use crate::support::proxy::{Pick, Way};
use crate::support::wait::eventually;
use crate::support::wire::op;
use crate::support::world;
use crate::terminal::Terminal;

/// The data and the ACL of each node.
type Nodes = BTreeMap<String, (Vec<u8>, String)>;

/// Lines of stderr with one of these texts are no warnings.
const ROUTINE_NOTES: [&str; 6] = [
    " created, ",
    "deleted after the copy",
    "left out by zknode.exclude",
    "excluded, but still in the directory",
    "matches no node",
    "backup: only ",
];

#[test]
#[ignore = "takes long; use scripts/test"]
fn target_equals_the_selected_source_after_a_success_without_a_warning() {
    let rounds = std::env::var("ZK_TEST_COPIES").map_or(4, |text| text.parse().expect("a number"));
    let mut dice = world::dice();
    let mut failures = Vec::new();
    for round in 0..rounds {
        let terminal = Terminal::new();
        let client = owner(&terminal.chroot.connect_string());
        Tree::random(&mut dice, Acls::Writable).write(&client, "/from");
        let mut case =
            Case { terminal, client, dice: dice.fork(), stored: vec![], failures: vec![] };
        for run in 0..4 {
            case.back_up_and_restore(run);
            case.change_source();
        }
        case.export_and_import();
        case.move_away();
        failures.extend(case.failures.iter().map(|why| format!("round {round}: {why}")));
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

struct Case {
    terminal: Terminal,
    client: Client,
    dice: Rng,
    /// The paths that any backup has excluded.
    stored: Vec<String>,
    failures: Vec<String>,
}

impl Case {
    fn back_up_and_restore(&mut self, run: usize) {
        let excluded = self.draw_paths();
        self.stored.extend(excluded.clone());
        let is_killed = self.dice.u8(..3) == 0;
        let mut line = r#"exec zkctl mirror -y /from @$TMP/backup/ "$@""#.to_owned();
        if is_killed {
            // The process dies at the file of this node.
            let path = format!("/from/{}-{run}", self.dice.alphanumeric());
            self.client.create(&path, [1; 9000], CreateMode::Persistent).expect("a node");
            line.insert_str(0, "ulimit -c 0 -f 8; ");
        }
        let source = self.subtree("/from");
        let selected = without(&source, &self.stored);
        if self.is_clean(&line, &excluded) {
            let backup = nodes(snapshots::of_directory(&self.terminal.directory.join("backup")));
            self.compare("mirror", &without(&backup, &self.stored), &selected);
            for (path, (data, _)) in without(&backup, &excluded) {
                if !data.is_empty() && source.get(&path).is_some_and(|(new, _)| *new != data) {
                    self.failures.push(format!("mirror: {path:?} is outdated"));
                }
            }
        } else {
            assert!(is_killed || self.stored != excluded, "the backup has no reason to warn");
        }
        let target = format!("/restored-{run}");
        if self.is_clean(&format!("zkctl cp -r @$TMP/backup {target}"), &[]) {
            self.compare("restore", &self.subtree(&target), &selected);
        } else {
            assert!(is_killed, "the restore has no reason to warn");
        }
    }

    /// The first import gets a part of the export, or all of it. The second import continues.
    fn export_and_import(&mut self) {
        let excluded = self.draw_paths();
        let selected = without(&self.subtree("/from"), &excluded);
        assert!(self.is_clean(r#"zkctl export /from "$@" >$TMP/export"#, &excluded));
        for lines in [self.dice.usize(1..=selected.len()), selected.len()] {
            if self.is_clean(&format!("head -{lines} $TMP/export | zkctl import - /imported"), &[])
            {
                self.compare("import", &self.subtree("/imported"), &selected);
            } else {
                assert!(lines < selected.len(), "the import has no reason to warn");
            }
        }
    }

    /// The source changes while the first move copies it, or after that move was killed.
    fn move_away(&mut self) {
        let (proxy, connect) = proxy_for(&self.terminal);
        let is_killed = self.dice.bool();
        let mut kill = self.terminal.command("kill -KILL $(cat $TMP/pid)");
        let client = self.client.clone();
        let deleted = self.draw_paths();
        // Two transactions let the server catch up.
        proxy.before(Way::ToClient, Pick::Op(op::MULTI), 3, move || {
            if is_killed {
                kill.status().expect("a shell");
            }
            for path in &deleted {
                client.delete_recursive(&format!("/from{path}")).expect("a deletion");
            }
            client.set_data("/from", "during the move", Version::Any).expect("a write");
        });
        assert!(!self.is_clean(
            &format!("echo $$ >$TMP/pid; exec zkctl mv /from zk://{connect}/moved"),
            &[]
        ));
        eventually("the source has changed", Duration::ZERO, || {
            self.client.get_data("/from").expect("the root").0 == b"during the move"
        });
        let source = self.subtree("/from");
        if self.is_clean("zkctl mv -f /from /moved", &[]) {
            self.compare("mv", &self.subtree("/moved"), &source);
        }
    }

    fn change_source(&mut self) {
        let mut changes = self.client.transaction();
        for path in self.source_paths() {
            if self.dice.bool() {
                let data = self.dice.u32(..).to_string();
                changes = changes.set_data(format!("/from{path}"), data, Version::Any);
            }
        }
        changes.commit().expect("new data");
        // A mirror keeps the parents of what is excluded, which `random_pairs` checks.
        for path in self.draw_paths() {
            if !self.stored.iter().any(|stored| is_inside(stored, &path)) {
                self.client.delete_recursive(&format!("/from{path}")).expect("a deletion");
            }
        }
        self.client.create("/from/new-", "new", CreateMode::PersistentSequential).expect("a node");
    }

    /// Returns up to two nodes below the root.
    fn draw_paths(&mut self) -> Vec<String> {
        let count = self.dice.usize(..3);
        let paths = self.source_paths().into_iter().skip(1);
        self.dice.choose_multiple(paths, count)
    }

    /// Returns the paths below the root, sorted.
    fn source_paths(&self) -> Vec<String> {
        let mut paths = self.client.subtree("/from").expect("readable nodes");
        paths.sort();
        paths.iter().map(|path| path["/from".len()..].to_owned()).collect()
    }

    fn subtree(&self, root: &str) -> Nodes {
        nodes(snapshots::of_subtree(&self.client, root))
    }

    /// Runs a line, with options that exclude these paths as its arguments.
    fn is_clean(&self, line: &str, excluded: &[String]) -> bool {
        let options = excluded.iter().map(|path| format!("--exclude=.{}", literal(path)));
        let mut shell = self.terminal.command(line);
        let output =
            shell.arg("bash").args(options).env("ZKCTL_AUTH", OWNER).output().expect("a shell");
        let said = String::from_utf8_lossy(&output.stderr);
        eprintln!("{line} {excluded:?}: {}\n{said}", output.status);
        let is_routine = |line: &str| ROUTINE_NOTES.iter().any(|note| line.contains(note));
        output.status.success() && said.lines().all(is_routine)
    }

    fn compare(&mut self, command: &str, target: &Nodes, source: &Nodes) {
        let mut paths = target.keys().chain(source.keys());
        if let Some(path) = paths.find(|path| target.get(*path) != source.get(*path)) {
            self.failures.push(format!("{command}: {path:?} differs"));
        }
    }
}

fn nodes(snapshot: Snapshot) -> Nodes {
    let nodes = snapshot.into_iter();
    nodes.map(|(path, node)| (path, (node.bytes().into(), node.acl_or_open().into()))).collect()
}

fn without(nodes: &Nodes, excluded: &[String]) -> Nodes {
    let mut nodes = nodes.clone();
    nodes.retain(|path, _| !excluded.iter().any(|root| is_inside(path, root)));
    nodes
}
