//! Random trees are mirrored and imported, with a fault at a random moment.
//!
//! `ZK_TEST_COPIES=1000` tries that many, from the seed of `ZK_TEST_WORLD`.

use std::io::Read;
use std::process::{Command, Stdio};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use fastrand::Rng;
use zookeeper_blocking::{Acl, Client, Permissions};

use super::trees::{Acls, OWNER, Tree, owner};
use crate::support::proxy::{Act, Pick, Proxy, Way};
use crate::support::server::Server;
use crate::support::wait::{eventually, eventually_some};
use crate::support::wire::{code, op};
use crate::support::world;
use crate::terminal::Terminal;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    Lose(Way),
    Refuse,
    Signal(&'static str),
}

const FAULTS: [Fault; 6] = [
    Fault::Lose(Way::ToServer),
    Fault::Lose(Way::ToClient),
    Fault::Refuse,
    Fault::Signal("INT"),
    Fault::Signal("TERM"),
    Fault::Signal("KILL"),
];

#[test]
#[ignore = "takes long; use scripts/test"]
fn fault_never_removes_or_opens_a_node_and_a_second_run_is_exact() {
    for_each_case(|case, dice, round| case.run(dice, round));
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn round_trip_through_a_directory_is_exact_after_faults() {
    for_each_case(|case, dice, round| case.run_through_directory(dice, round));
}

fn for_each_case(run: fn(&Case<'_>, &mut Rng, usize)) {
    let rounds = std::env::var("ZK_TEST_COPIES").map_or(12, |text| text.parse().expect("a number"));
    // Of its own, so that it is known when it has read all requests of a killed process.
    let server = Server::start();
    let terminal = Terminal::on(server.connect_string());
    let client = owner(&server.connect_string());
    let mut dice = world::dice();
    for (round, fault) in (0..rounds).zip(FAULTS.into_iter().cycle()) {
        let case = Case { server: &server, terminal: &terminal, client: &client, fault };
        run(&case, &mut dice.fork(), round);
    }
}

struct Case<'a> {
    server: &'a Server,
    terminal: &'a Terminal,
    client: &'a Client,
    fault: Fault,
}

impl Case<'_> {
    fn run(&self, dice: &mut Rng, round: usize) {
        let (from, to) = (format!("/from-{round}"), format!("/to-{round}"));
        // After a refusal, nobody could finish a node whose ACL nobody may change.
        let acls = if self.fault == Fault::Refuse { Acls::Owned } else { Acls::Any };
        let source = Tree::random(dice, acls);
        let old = if dice.bool() { source.stale(dice, Acls::Owned) } else { Tree::default() };
        source.write(self.client, &from);
        if !old.0.is_empty() {
            old.write(self.client, &to);
        }
        let (line, deletes) = match dice.u8(..3) {
            0 => (format!("zkctl mirror -y {from} {to}"), true),
            1 => (format!("zkctl mirror -y @$TMP/export {to}"), true),
            _ => (format!("zkctl import -f $TMP/export {to}"), false),
        };
        if line.contains("export") {
            self.succeeds(&format!("zkctl export {from} > $TMP/export"));
        }
        let staying = || old.0.keys().filter(|path| !deletes || source.0.contains_key(*path));
        let created = |path| {
            self.client.exists(&format!("{to}{path}")).expect("a reply").map(|stat| stat.czxid)
        };
        let before: Vec<_> = staying().map(created).collect();

        let has_succeeded = self.with_fault(dice, &line);
        assert_eq!(staying().map(created).collect::<Vec<_>>(), before, "no node is removed");
        self.check_acls(&source, &old, &Tree::read(self.client, &to));
        if !has_succeeded {
            self.succeeds(&line);
        }

        let copy = Tree::read(self.client, &to);
        let mut expected = if deletes { Tree::default() } else { old.clone() };
        for (path, node) in &source.0 {
            let mut node = node.clone();
            // A counter cannot go back.
            if let (true, Some(copied)) = (old.0.contains_key(path), copy.0.get(path)) {
                node.counter = node.counter.max(copied.counter);
            }
            // Data that is null counts as empty.
            let bytes = |data: &Option<Vec<u8>>| data.clone().unwrap_or_default();
            if let Some(old) = old.0.get(path).filter(|old| bytes(&old.data) == bytes(&node.data)) {
                node.data.clone_from(&old.data);
            }
            expected.0.insert(path.clone(), node);
        }
        assert_eq!(copy, expected);
        assert_eq!(Tree::read(self.client, &from), source);
    }

    /// The directory has a stale tree at first.
    fn run_through_directory(&self, dice: &mut Rng, round: usize) {
        let [from, stale, to] = ["from", "stale", "to"].map(|name| format!("/{name}-{round}"));
        let directory = format!("@$TMP/{round}/");
        let mut source = Tree::random(dice, Acls::Owned);
        source.write(self.client, &from);
        source.stale(dice, Acls::Owned).write(self.client, &stale);
        self.succeeds(&format!("zkctl cp -r {stale} {directory}"));
        // A directory has no null data.
        for node in source.0.values_mut() {
            node.data.get_or_insert_default();
        }

        let download = format!("zkctl mirror -y {from} {directory}");
        if !self.with_fault(dice, &download) {
            self.succeeds(&download);
        }
        let upload = format!("zkctl mirror -y {directory} {to}");
        let has_succeeded = self.with_fault(dice, &upload);
        self.check_acls(&source, &Tree::default(), &Tree::read(self.client, &to));
        if !has_succeeded {
            self.succeeds(&upload);
        }
        assert_eq!(Tree::read(self.client, &to), source);
    }

    /// Each node has the ACL of the source, or still its old ACL and its old data. But a node that gets
    /// a new reader has its new data before its new ACL.
    fn check_acls(&self, source: &Tree, old: &Tree, copy: &Tree) {
        for (path, node) in &copy.0 {
            let is_owners = |entry: &Acl| {
                entry.id.starts_with("owner:") && entry.permissions == Permissions::ALL
            };
            let has = |acl: &[Acl]| match node.acl.split_last() {
                Some((last, rest)) if rest == acl => {
                    self.fault == Fault::Signal("KILL") && is_owners(last)
                }
                _ => node.acl == acl,
            };
            let is_new = source.0.get(path).is_some_and(|new| has(&new.acl));
            let is_old = old.0.get(path).is_some_and(|old| has(&old.acl) && old.data == node.data);
            let is_right = match old.0.get(path).zip(source.0.get(path)) {
                Some((old, new)) if adds_reader(&old.acl, &new.acl) => {
                    let has_new_data = node.data.iter().flatten().eq(new.data.iter().flatten());
                    is_old || (has_new_data && (is_new || has(&old.acl)))
                }
                _ => is_new || is_old,
            };
            assert!(is_right, "{path:?} is {node:?}");
        }
    }

    fn succeeds(&self, line: &str) {
        let output =
            self.terminal.command(line).env("ZKCTL_AUTH", OWNER).output().expect("a shell");
        assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
    }

    /// Returns whether the command has succeeded all the same.
    fn with_fault(&self, dice: &mut Rng, line: &str) -> bool {
        let (pick, nth) = match dice.u8(..4) {
            0 => (Pick::Op(op::GET_ACL), dice.usize(1..6)),
            1 => (Pick::Op(op::SET_ACL), dice.usize(1..8)),
            2 => (Pick::Op(op::MULTI), dice.usize(1..7)),
            _ => (Pick::Op(op::GET_DATA), dice.usize(1..12)),
        };
        eprintln!("{line}: {:?} at {pick:?} number {nth}", self.fault);
        let (proxy, pid) = (Proxy::start(self.server.address()), Arc::new(OnceLock::<u32>::new()));
        match self.fault {
            Fault::Lose(way) => proxy.once(way, pick, nth, Act::LoseAndCut),
            Fault::Refuse => {
                proxy.once(Way::ToServer, pick, nth, Act::Refuse(code::MARSHALLING_ERROR))
            }
            Fault::Signal(name) => {
                let pid = Arc::clone(&pid);
                proxy.before(Way::ToServer, pick, nth, move || {
                    let pid = eventually_some("a process", PATIENCE, || pid.get().copied());
                    Command::new("bash")
                        .args(["-c", &format!("kill -{name} {pid}")])
                        .status()
                        .expect("a shell");
                });
            }
        }
        let mut command = self.terminal.command(&format!("exec {line}"));
        command.env("ZKCTL_AUTH", OWNER).env("ZKCTL_CONNECT", proxy.connect_string());
        let mut child = command.stderr(Stdio::piped()).spawn().expect("a shell");
        pid.set(child.id()).expect("set once");
        let mut said = String::new();
        child.stderr.take().expect("a pipe").read_to_string(&mut said).expect("text");
        eprint!("{said}");
        // Until it is waited for, no other process gets its id.
        proxy.disarm();
        drop(proxy);
        let has_succeeded = child.wait().expect("it ends").success();
        eventually("only the test has a session", PATIENCE, || {
            self.server.four_letter("cons").is_ok_and(|text| text.matches("sid=").count() == 1)
        });
        self.client.sync("/").expect("a reply");
        has_succeeded
    }
}

/// Each entry of the random trees lets its user read.
fn adds_reader(old: &[Acl], new: &[Acl]) -> bool {
    new.iter().any(|entry| old.iter().all(|it| it.scheme != "world" && it.id != entry.id))
}

const PATIENCE: Duration = Duration::from_secs(30);
