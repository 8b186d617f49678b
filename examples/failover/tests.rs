//! Runs the nodes and a router as processes. `cargo test` includes these tests. Alone:
//!
//! ```sh
//! cargo build --example failover && cargo test --test failover
//! ```

// The tests send signals.
#![cfg(unix)]

#[allow(dead_code, reason = "the tests only send requests")]
mod wire;

use std::io::{BufRead, BufReader};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use std::{env, fs, process, thread};

use zookeeper_blocking::testing::Server;
use zookeeper_blocking::{Client, Code, CreateMode, Version};

const PASSWORD: &str = "a-long-random-password";
/// For what has no promised time.
const LIMIT: Duration = Duration::from_secs(120);
/// Twice the time after which a replica would take over.
const FAILOVER_TIME: Duration = Duration::from_secs(8);

#[test]
fn replica_takes_over_with_all_writes_when_the_primary_stops() {
    let server = Server::start().unwrap();
    let cluster = Cluster::start(&server.connect_string());
    let mut a = cluster.primary(&server.connect_string());
    let b = cluster.replica();
    cluster.append("before");
    assert_eq!(b.ask("append direct").unwrap_err(), "not the primary");

    a.stop();
    cluster.routes_to(&b);
    cluster.append("after");
    cluster.has(&["before", "after"]);
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn primary_that_is_cut_off_from_zookeeper_stops_before_its_successor_begins() {
    let server = Server::start().unwrap();
    let network = server.proxy().unwrap();
    let cluster = Cluster::start(&server.connect_string());
    let a = cluster.primary(&network.connect_string());
    let b = cluster.replica();

    network.partition();
    within("the replica takes over", || b.is_writable());
    assert!(!a.is_writable(), "two primaries");

    cluster.append("meanwhile");
    network.heal();
    cluster.lists_in_sync(&a);
    assert!(a.ask("list").unwrap().contains("meanwhile"));
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn node_that_lacks_writes_never_takes_over() {
    let server = Server::start().unwrap();
    let cluster = Cluster::start(&server.connect_string());
    let mut a = cluster.primary(&server.connect_string());
    let [mut stale, mut emptied] = [cluster.replica(), cluster.replica()];
    stale.stop();
    cluster.append("missed");
    a.stop();
    emptied.stop();
    fs::remove_file(&emptied.args[3]).unwrap();

    let others = [stale.restart(), emptied.restart()];
    thread::sleep(FAILOVER_TIME);
    assert!(!others.iter().any(Process::is_writable));
    let _a = a.restart();
    cluster.append("later");
    cluster.has(&["missed", "later"]);
}

/// Runs the commands of the example's documentation.
#[cfg(feature = "cli")]
#[test]
#[ignore = "takes long; use scripts/test"]
fn operator_switches_over_and_suspends_failovers_with_zkctl() {
    let server = Server::start().unwrap();
    let cluster = Cluster::start(&server.connect_string());
    let a = cluster.primary(&server.connect_string());
    let [b, mut c] = [cluster.replica(), cluster.replica()];
    let zkctl = |start: &str, node: &str| {
        let lines = include_str!("main.rs").lines().map(|line| line.trim_start_matches("//! "));
        let script =
            lines.filter(|it| it.starts_with("export ZKCTL_AUTH") || it.starts_with(start));
        let script = Vec::from_iter(script).join("\n").replace("127.0.0.1:7002", node);
        let mut shell = Command::new("sh");
        shell.args(["-ec", &script.replace("zkctl", env!("CARGO_BIN_EXE_zkctl"))]);
        shell.env("DB_PASSWORD", PASSWORD).env("ZKCTL_CONNECT", server.connect_string());
        let output = shell.stderr(Stdio::inherit()).output().unwrap();
        assert!(output.status.success() && script.contains(start), "{script}");
        String::from_utf8(output.stdout).unwrap()
    };
    cluster.append("first");

    zkctl("zkctl create /db/switchover", "nobody");
    within("a rejection", || a.log.lock().unwrap().contains("no switchover: \"nobody\""));
    zkctl("zkctl create /db/maintenance", "");
    zkctl("zkctl create /db/switchover", &c.address);
    within("the switchover", || c.is_writable());
    assert!(!a.is_writable());
    assert!(zkctl("zkctl get", "").starts_with(&format!("primary={} ", c.address)));
    cluster.append("second");

    cluster.lists_in_sync(&b);
    c.stop();
    thread::sleep(FAILOVER_TIME);
    assert!(!a.is_writable() && !b.is_writable());
    zkctl("zkctl rm /db/maintenance", "");
    cluster.append("third");
    cluster.has(&["first", "second", "third"]);
}

#[test]
fn router_may_only_read_and_keeps_its_answer_in_an_outage() {
    let server = Server::start().unwrap();
    let cluster = Cluster::start(&server.connect_string());
    assert_eq!(cluster.router.ask("list").unwrap_err(), "no primary is known yet");
    let a = cluster.primary(&server.connect_string());
    cluster.append("word");

    let without_password = server.client().unwrap();
    for refused in [
        without_password.set_data("/db/state", "", Version::Any).map(drop),
        without_password.delete("/db/state", Version::Any),
        without_password.create("/db/maintenance", "", CreateMode::Persistent).map(drop),
        without_password.create("/db/leader/x", "", CreateMode::Persistent).map(drop),
    ] {
        assert_eq!(refused.unwrap_err().code(), Some(Code::NoAuth));
    }

    server.stop().unwrap();
    within("it notices", || cluster.router.log.lock().unwrap().contains("WARN"));
    cluster.routes_to(&a);
    cluster.has(&["word"]);
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn database_outlasts_the_zookeeper_leader_and_then_its_own_primary() {
    let servers = test_support::server::Ensemble::start(3);
    let cluster = Cluster::start(&servers.connect_string());
    let a = cluster.primary(&servers.connect_string());
    let replicas = [cluster.replica(), cluster.replica()];
    let mut words = Vec::new();
    let mut write = |count| {
        for _ in 0..count {
            words.push(format!("w{}", words.len()));
            cluster.append(words.last().unwrap());
            thread::sleep(Duration::from_millis(100));
        }
    };
    write(10);
    servers.leader().kill();
    write(50);

    drop(a);
    write(10);
    assert!(replicas.iter().filter(|it| it.is_writable()).count() <= 1);
    cluster.has(&Vec::from_iter(words.iter().map(String::as_str)));
}

/// Fails only if `is_so` begins after the limit and returns false, so a slow test does no harm.
#[track_caller]
fn within(what: &str, mut is_so: impl FnMut() -> bool) {
    let began = Instant::now();
    loop {
        let is_late = began.elapsed() > LIMIT;
        if is_so() {
            return;
        }
        assert!(!is_late, "not within {LIMIT:?}: {what}");
        thread::sleep(Duration::from_millis(50));
    }
}

/// A router, and a folder for the nodes' files.
struct Cluster {
    servers: String,
    zk: Client,
    router: Process,
    folder: PathBuf,
}

impl Cluster {
    fn start(servers: &str) -> Self {
        let folder = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(unique_name());
        fs::create_dir_all(&folder).unwrap();
        let router = Process::start(&[servers, "router", "127.0.0.1:0"]);
        Self { servers: servers.into(), zk: Client::connect(servers).unwrap(), router, folder }
    }

    /// Starts the first node, and waits until it is the primary.
    fn primary(&self, servers: &str) -> Process {
        let node = self.node(servers);
        self.routes_to(&node);
        node
    }

    /// Starts a further node, and waits until it is in sync.
    fn replica(&self) -> Process {
        let node = self.node(&self.servers);
        self.lists_in_sync(&node);
        node
    }

    fn node(&self, servers: &str) -> Process {
        let file = self.folder.join(unique_name());
        // While a node is stopped, the system could give a port from `bind(0)` to any connection.
        let address = format!("127.0.0.1:{}", test_support::ports::free(1)[0]);
        Process::start(&[servers, "node", &address, file.to_str().unwrap()])
    }

    #[track_caller]
    fn routes_to(&self, node: &Process) {
        within("the route", || self.router.ask("primary").is_ok_and(|it| it == node.address));
    }

    #[track_caller]
    fn lists_in_sync(&self, node: &Process) {
        within("in sync", || {
            let Ok((state, _)) = self.zk.get_data("/db/state") else { return false };
            String::from_utf8(state).unwrap().split(['=', ',']).any(|it| it == node.address)
        });
    }

    /// Retries until the word is acknowledged, so it may be stored several times.
    #[track_caller]
    fn append(&self, word: &str) {
        within(word, || self.router.ask(&format!("append {word}")).is_ok());
    }

    #[track_caller]
    fn has(&self, expected: &[&str]) {
        let list = self.router.ask("list").unwrap();
        let mut words = Vec::from_iter(list.split(' '));
        words.dedup();
        assert_eq!(words, expected);
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.folder);
    }
}

fn unique_name() -> String {
    static COUNT: AtomicU32 = AtomicU32::new(0);
    format!("failover-{}-{}", process::id(), COUNT.fetch_add(1, Ordering::Relaxed))
}

/// A node or a router. Killed when dropped.
struct Process {
    child: Child,
    args: Vec<String>,
    address: String,
    /// What it has written to stderr so far.
    log: Arc<Mutex<String>>,
}

impl Process {
    fn start(args: &[&str]) -> Self {
        // This test is somewhere below target/debug/build.
        let own = env::current_exe().unwrap();
        let build = own.ancestors().find(|path| path.ends_with("build")).unwrap();
        let mut command = Command::new(build.with_file_name("examples").join("failover"));
        command.args(args).env("DB_PASSWORD", PASSWORD).env_remove("RUST_LOG");
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        let child = command.spawn().expect("`cargo build --example failover` makes it");
        let args = args.iter().map(|arg| arg.to_string()).collect();
        let mut process = Self { child, args, address: String::new(), log: Arc::default() };
        let stderr = BufReader::new(process.child.stderr.take().unwrap());
        let log = process.log.clone();
        thread::spawn(move || {
            for line in stderr.lines().map_while(Result::ok) {
                eprintln!("{line}");
                log.lock().unwrap().push_str(&format!("{line}\n"));
            }
        });
        let mut line = String::new();
        BufReader::new(process.child.stdout.as_mut().unwrap()).read_line(&mut line).unwrap();
        process.address = line.trim().strip_prefix("listens on ").expect("its address").to_owned();
        process
    }

    /// Starts a node that has stopped, with the same address and file.
    fn restart(&self) -> Self {
        Self::start(&[&self.args[0], "node", &self.address, &self.args[3]])
    }

    fn ask(&self, request: &str) -> wire::Reply {
        wire::ask(&self.address, request, LIMIT)
    }

    fn is_writable(&self) -> bool {
        self.ask("writable").unwrap() == "true"
    }

    #[track_caller]
    fn stop(&mut self) {
        let kill = format!("kill -TERM {}", self.child.id());
        assert!(Command::new("sh").args(["-c", &kill]).status().unwrap().success());
        within("it ends", || self.child.try_wait().unwrap().is_some());
        assert!(self.child.wait().unwrap().success());
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // Both are harmless if it has ended.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
