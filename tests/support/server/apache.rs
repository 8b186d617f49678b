//! Apache's servers, each in a Java machine.
//!
//! `scripts/zk-server prepare` writes the servers' directories and command lines, so the tests use
//! the same configuration as a server that is started by hand. The servers are children of the test
//! process, which can therefore kill exactly what it started, and notices when a server dies.

use std::fmt::Write as _;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, MutexGuard};
use std::thread;
use std::time::{Duration, Instant};

use super::watchdog::{end, temporary_directory, watchdog};
use super::{Files, Host, Node, Nodes, Options, is_secured};
use crate::process::{self, signal};
use crate::txnlog::{self, Txn};
use crate::wait::scaled;
use crate::{certificates, ports};

pub(super) fn start(count: usize, ensemble: bool, options: &Options) -> Nodes {
    let is_plain = options.secured.is_empty();
    let secured = (is_secured() && is_plain).then(|| options.clone().mtls().sasl());
    let options = secured.as_ref().unwrap_or(options);
    for _ in 0..5 {
        let nodes = prepare(count, ensemble, options);
        for node in &nodes.list {
            node.launch();
        }
        let troubles = nodes.list.iter().map(|node| (node, node.jvm().try_ready(node)));
        match troubles.into_iter().find_map(|(node, ready)| Some((node, ready.err()?))) {
            None => return nodes,
            // Between choosing a port and binding it, another process took it.
            Some((_, Trouble::PortTaken)) => continue,
            Some((node, trouble)) => {
                panic!("server {} does not serve: {trouble:?}", node.id)
            }
        }
    }
    panic!("five times in a row, somebody took a port that was free");
}

fn prepare(count: usize, ensemble: bool, options: &Options) -> Nodes {
    // From here on, `drop` cleans up, also when what follows panics.
    let base = temporary_directory();
    let mut nodes = Nodes { base: Some(base.clone()), list: Vec::new() };

    let own = if ensemble { 3 * count } else { count };
    let mut ports = ports::free(own + if options.tls_port { count } else { 0 });
    let tls_ports = ports.split_off(own);
    let script = crate::repository().join("scripts/zk-server");
    let mut command = Command::new("bash");
    command.arg(script).arg("prepare").args(&options.secured).arg(&base);
    if options.secured.iter().any(|option| option.ends_with("tls")) {
        command.env("ZK_CERTIFICATES", certificates::home());
    }
    command.envs(options.kerberos.iter().map(|home| ("ZK_KERBEROS", home)));
    let output = command.args(ports.iter().map(u16::to_string)).output().expect("bash");
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "no server to test with\n{said}");

    for id in 1..=count {
        let home = base.join(id.to_string());
        let plain_port = ports[if ensemble { 3 * (id - 1) } else { 0 }];
        let port = tls_ports.get(id - 1).copied().unwrap_or(plain_port);
        append(&home.join("zoo.cfg"), &options.config);
        if options.tls_port {
            let lines = format!("secureClientPort={port}\nsecureClientPortAddress=127.0.0.1\n");
            append(&home.join("zoo.cfg"), &lines);
        }
        if let Some(users) = &options.users {
            fs::write(home.join("jaas.conf"), users).expect("our own directory");
        }
        let words = fs::read_to_string(home.join("command")).expect("as prepared");
        let (java, rest) = words.split_once('\n').expect("more than one word");
        let words: Vec<&str> = [java].into_iter().chain(rest.lines()).collect();
        // Behind the usual flags, so that they win, but before `-cp`, the first of the rest.
        let at = words.iter().position(|word| *word == "-cp").expect("a class path");
        let forged = options.log.iter().flat_map(|_| FORGED_LOG);
        let flags = options.flags.iter().map(String::as_str).chain(forged);
        let words = words[..at].iter().copied().chain(flags).chain(words[at..].iter().copied());
        let words: String = words.flat_map(|word| [word, "\n"]).collect();
        fs::write(home.join("command"), words).expect("our own file");
        let (child, log_from) = (Mutex::new(None), AtomicUsize::new(0));
        let host = Box::new(Jvm { id, home, child, log_from });
        let node = Node { id, port, plain_port, host };
        if let Some(log) = &options.log {
            fs::create_dir_all(node.data()).expect("our own directory");
            fs::write(node.data().join("log.1"), log).expect("our own directory");
        }
        nodes.list.push(node);
    }
    nodes
}

/// The flags for a log without a snapshot. It may skip zxids, which 3.9.5 otherwise refuses.
const FORGED_LOG: [&str; 2] =
    ["-Dzookeeper.snapshot.trust.empty=true", "-Dzookeeper.test.allowDiscontinuousProposals=true"];

/// One server process and its directory.
#[derive(Debug)]
pub(super) struct Jvm {
    id: usize,
    pub(super) home: PathBuf,
    child: Mutex<Option<Child>>,
    /// The offset in the log at which the current process began.
    log_from: AtomicUsize,
}

impl Host for Jvm {
    fn runs(&self) -> bool {
        self.pid().is_some()
    }

    fn kill(&self) {
        if let Some(mut child) = self.child().take() {
            end(&mut child);
        }
    }

    fn pause(&self) {
        process::pause(self.pid().expect("a running server"));
    }

    fn resume(&self) {
        signal(self.pid().expect("a running server"), "CONT");
    }

    fn stop(&self) {
        let Some(mut child) = self.child().take() else {
            return;
        };
        signal(child.id(), "TERM");
        signal(child.id(), "CONT");
        for _ in 0..500 {
            if child.try_wait().expect("our own child").is_some() {
                break;
            }
            thread::sleep(Duration::from_millis(10));
        }
        end(&mut child);
    }

    fn launch(&self) {
        let mut child = self.child();
        assert!(child.is_none(), "server {} runs already", self.id);
        let before = fs::metadata(self.log_path()).map_or(0, |log| log.len());
        self.log_from.store(before as usize, Ordering::Relaxed);
        let words = fs::read_to_string(self.home.join("command")).expect("as prepared");
        let mut words = words.lines();
        let log = || -> io::Result<File> {
            OpenOptions::new().create(true).append(true).open(self.log_path())
        };
        let mut command = Command::new(words.next().expect("the path of java"));
        command.args(words).stdin(Stdio::null());
        command.stdout(log().expect("a log")).stderr(log().expect("a log"));
        let started = command.spawn().expect("java starts");
        watchdog().note("run", started.id());
        *child = Some(started);
    }

    fn wait_ready(&self, node: &Node) {
        if let Err(trouble) = self.try_ready(node) {
            panic!("server {} does not serve: {trouble:?}\n{}", self.id, self.log_tail());
        }
    }

    fn transactions_since(&self, zxid: i64) -> Vec<Txn> {
        txnlog::read_since(&self.data(), zxid)
    }

    fn files(&self) -> Files {
        let files = fs::read_dir(self.data()).expect("the server has started");
        let files = files.map(|file| file.expect("listed"));
        files.map(|file| (file.file_name(), fs::read(file.path()).expect("a file"))).collect()
    }

    fn replace_files(&self, files: &Files) {
        fs::remove_dir_all(self.data()).expect("our own directory");
        fs::create_dir(self.data()).expect("our own directory");
        for (name, bytes) in files {
            fs::write(self.data().join(name), bytes).expect("our own directory");
        }
    }

    fn isolate(&self, _: bool) {
        panic!("Apache's server is cut off by a relay at its leader's port: see `Zones`");
    }

    fn jvm(&self) -> Option<&Jvm> {
        Some(self)
    }
}

impl Jvm {
    pub(super) fn pid(&self) -> Option<u32> {
        self.child().as_ref().map(Child::id)
    }

    pub(super) fn log_path(&self) -> PathBuf {
        self.home.join("log")
    }

    pub(super) fn data(&self) -> PathBuf {
        self.home.join("data/version-2")
    }

    /// The path of the server's log, and its last 50 lines, without those on four-letter words.
    pub(super) fn log_tail(&self) -> String {
        let log = fs::read(self.log_path()).unwrap_or_default();
        let log = String::from_utf8_lossy(&log);
        let own =
            |line: &&str| !(line.contains(" - Processing ") && line.contains(" command from "));
        let lines: Vec<&str> = log.lines().filter(own).collect();
        let mut text = format!("--- server {}: {}", self.id, self.log_path().display());
        for line in &lines[lines.len().saturating_sub(50)..] {
            let _ = write!(text, "\n{line}");
        }
        text
    }

    fn child(&self) -> MutexGuard<'_, Option<Child>> {
        // A test that panicked while it held this lock has done no harm to the child.
        self.child.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
    }

    fn try_ready(&self, node: &Node) -> Result<(), Trouble> {
        let mut trouble = None;
        let mut settled = || {
            if let Some(child) = self.child().as_mut()
                && let Some(status) = child.try_wait().expect("our own child")
            {
                trouble = Some(Trouble::Died(status.to_string()));
            }
            if self.port_taken() {
                trouble = Some(Trouble::PortTaken);
            }
            trouble.is_some() || self.serves(node)
        };
        let start = Instant::now();
        while !settled() {
            if start.elapsed() > scaled(Duration::from_secs(60)) {
                return Err(Trouble::Slow);
            }
            thread::sleep(Duration::from_millis(10));
        }
        trouble.map_or(Ok(()), Err)
    }

    /// Whether this server serves. Another test's server may have taken the port. (`ruok` answers
    /// `imok` about 0.2 s too early.)
    fn serves(&self, node: &Node) -> bool {
        let ours = format!("dataDir={}/", self.home.join("data").display());
        node.mode().is_some() && node.four_letter("conf").is_ok_and(|text| text.contains(&ours))
    }

    fn port_taken(&self) -> bool {
        let log = fs::read(self.log_path()).unwrap_or_default();
        let log = log.get(self.log_from.load(Ordering::Relaxed)..).unwrap_or_default();
        let log = String::from_utf8_lossy(log);
        log.contains("BindException") || log.contains("Address already in use")
    }
}

#[derive(Debug)]
enum Trouble {
    Died(#[expect(dead_code, reason = "a panic prints it")] String),
    PortTaken,
    Slow,
}

pub(super) fn append(file: &Path, text: &str) {
    let mut file = OpenOptions::new().append(true).open(file).expect("as prepared");
    file.write_all(text.as_bytes()).expect("our own file");
}
