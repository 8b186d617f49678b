//! Runs the examples and the tour, and compares their output with what they document.
//!
//! Each example ends with its output, from `// Output:` on, where `…` stands for any text.
//! `cargo test` builds the examples, and this file runs them.

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::thread;
use std::time::Duration;

#[cfg(all(feature = "tls", feature = "sasl"))]
use zookeeper_blocking::{Client, Sasl, Tls};

#[cfg(all(feature = "tls", feature = "sasl"))]
use crate::support::certificates::certificates;
use crate::support::proxy::Proxy;
#[cfg(all(feature = "tls", feature = "sasl"))]
use crate::support::server::Options;
use crate::support::server::{Ensemble, Server, fresh_chroot};
use crate::support::wait::scaled;

/// Ends a test whose example hangs. On a busy shared server, 1,000 calls can take minutes.
const MAX_SILENCE: Duration = Duration::from_secs(600);

/// An example that runs. Killed when dropped.
struct Run {
    name: &'static str,
    child: Child,
    lines: Receiver<String>,
    printed: Vec<String>,
}

impl Run {
    #[track_caller]
    fn start(name: &'static str, set_up: impl FnOnce(&mut Command)) -> Self {
        let program = binary(name);
        assert!(program.exists(), "no {}: `cargo build --examples` makes it", program.display());
        let mut command = Command::new(program);
        command.stdin(Stdio::null()).stdout(Stdio::piped());
        set_up(&mut command);
        let mut child = command.spawn().expect("a program");
        let output = child.stdout.take().expect("piped above");
        let (sender, lines) = channel();
        thread::spawn(move || {
            for line in BufReader::new(output).lines().map_while(Result::ok) {
                if sender.send(line).is_err() {
                    break;
                }
            }
        });
        Self { name, child, lines, printed: Vec::new() }
    }

    /// The next line, or `None` at the end of the output.
    #[track_caller]
    fn line(&mut self) -> Option<&str> {
        use std::sync::mpsc::RecvTimeoutError::{Disconnected, Timeout};
        match self.lines.recv_timeout(scaled(MAX_SILENCE)) {
            Ok(line) => self.printed.push(line),
            Err(Disconnected) => return None,
            Err(Timeout) => panic!("{} is silent after {:#?}", self.name, self.printed),
        }
        self.printed.last().map(String::as_str)
    }

    /// Reads lines until one begins so.
    #[track_caller]
    fn until(&mut self, beginning: &str) {
        while !self.line().expect("more to come").starts_with(beginning) {}
    }

    /// All that it prints, once it has ended in order.
    #[track_caller]
    fn end(mut self) -> Vec<String> {
        while self.line().is_some() {}
        let status = self.child.wait().expect("our child");
        assert!(status.success(), "{}: {status} after {:#?}", self.name, self.printed);
        std::mem::take(&mut self.printed)
    }
}

impl Drop for Run {
    fn drop(&mut self) {
        // Of one that has ended already, both are no more than an error.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// The examples are in `target/debug/examples`, and this test is below `target/debug/build`.
fn binary(name: &str) -> PathBuf {
    let own = std::env::current_exe().expect("this test");
    let build = own.ancestors().find(|path| path.ends_with("build")).expect("cargo's directory");
    build.with_file_name("examples").join(name)
}

fn source(name: &str) -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("examples").join(name);
    fs::read_to_string(path.with_extension("rs")).expect("its source")
}

/// The output that the example's last lines promise.
fn promised(name: &str) -> Vec<String> {
    let source = source(name);
    let (_, output) = source.split_once("\n// Output:\n").expect("its output as its last lines");
    output.lines().map(|line| line.trim_start_matches("// ").to_owned()).collect()
}

/// Whether `line` is what was promised, where `…` stands for anything.
fn is_as(line: &str, promise: &str) -> bool {
    let mut parts = promise.split('…');
    let Some(mut rest) = line.strip_prefix(parts.next().unwrap_or_default()) else {
        return false;
    };
    let parts: Vec<&str> = parts.collect();
    let Some((last, between)) = parts.split_last() else {
        return rest.is_empty();
    };
    for part in between {
        match rest.find(part) {
            Some(at) => rest = &rest[at + part.len()..],
            None => return false,
        }
    }
    rest.ends_with(last)
}

#[track_caller]
fn prints_what_it_promises(run: Run) {
    let promise = promised(run.name);
    let name = run.name;
    let printed = run.end();
    let same = printed.len() == promise.len()
        && printed.iter().zip(&promise).all(|(line, promise)| is_as(line, promise));
    assert!(same, "{name} printed {printed:#?}, its last lines promise {promise:#?}");
}

#[track_caller]
fn runs(name: &'static str) {
    let chroot = fresh_chroot();
    prints_what_it_promises(Run::start(name, |command| {
        command.arg(chroot.connect_string());
    }));
}

#[test]
fn hello() {
    runs("hello");
}

#[test]
fn leader() {
    runs("leader");
}

#[test]
fn lock() {
    runs("lock");
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn pipeline() {
    runs("pipeline");
}

#[test]
fn shards() {
    runs("shards");
}

#[test]
fn transaction() {
    runs("transaction");
}

#[test]
fn unknown_outcome() {
    runs("unknown_outcome");
}

/// It is given all servers that there are, and needs one.
#[test]
fn unknown_outcome_with_several_servers() {
    let chroot = fresh_chroot();
    let host = chroot.server().address();
    prints_what_it_promises(Run::start("unknown_outcome", |command| {
        command.arg(format!("{host},{host}{}", chroot.path()));
    }));
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn watch_loop() {
    runs("watch_loop");
}

#[test]
fn main_loop() {
    runs("main_loop");
}

#[cfg(all(feature = "tls", feature = "sasl"))]
#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn secured() {
    let server = Server::with(&Options::new().mtls().sasl());
    // The example connects with the default timeout, and a new JVM is slow in its first handshake.
    let all = certificates();
    let tls = Tls::new().ca_file(&all.ca).identity_files(&all.client.certificate, &all.client.key);
    let builder = Client::builder(&server.connect_string()).connect_timeout(MAX_SILENCE);
    builder.tls(tls).sasl(Sasl::digest("alice", "alice-secret")).connect().expect("a session");
    let files = all.ca.parent().expect("a directory");
    prints_what_it_promises(Run::start("secured", |command| {
        command.arg(server.connect_string()).env("ZK_CERTIFICATES", files);
    }));
}

#[test]
fn session_events() {
    // A JVM may need longer to restart than the example's session lasts.
    let server = Server::start();
    let proxy = Proxy::start(server.address());
    let mut run = Run::start("session_events", |command| {
        command.arg(proxy.connect_string());
    });
    run.until("connected: stop the server now");
    proxy.refuse();
    proxy.cut();
    run.until("meanwhile: ");
    proxy.accept();
    prints_what_it_promises(run);
}

#[test]
#[ignore = "needs Apache's server, for its process; use scripts/test"]
fn the_tour_keeps_its_claims() {
    let ensemble = Ensemble::start(3);
    // What scripts/zk-server leaves beside the port of each server.
    for node in ensemble.nodes() {
        let pid = node.pid().expect("it runs").to_string();
        fs::write(node.log_path().with_file_name("pid"), pid).expect("a file");
    }
    let log = ensemble.nodes()[0].log_path();
    let base = log.parent().and_then(Path::parent).expect("one directory per server");
    let printed = tour(|command| {
        command.env("ZK_CONNECT", ensemble.connect_string()).env("ZK_DIR", base);
    });
    assert!(printed.contains(": server ") && printed.contains(FAILED_OVER), "{printed}");
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn the_tour_needs_no_server_and_no_other_program() {
    let printed = tour(|command| {
        command.env_clear().env("PATH", "/nowhere");
    });
    assert!(printed.contains("kills server ") && printed.contains(FAILED_OVER), "{printed}");
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn the_tour_leaves_given_servers_as_they_were() {
    let chroot = fresh_chroot();
    let mut raw = chroot.server().raw();
    raw.create(&format!("{}/tour", chroot.path()), b"", 0).expect("our chroot");
    raw.close();
    let printed = tour(|command| {
        command.arg(chroot.connect_string());
    });
    assert!(printed.contains("✓ from cem to dee") && !printed.contains(FAILED_OVER), "{printed}");
    assert_eq!(chroot.server().raw().children(chroot.path()), Ok(vec!["tour".to_owned()]));
}

const FAILED_OVER: &str = "✓ the client has reconnected to another server";

/// Runs the tour, which must keep all its claims, and returns what it printed.
#[track_caller]
fn tour(set_up: impl FnOnce(&mut Command)) -> String {
    let printed = Run::start("tour", set_up).end().join("\n");
    assert!(printed.ends_with("claims held") && !printed.contains("NOT SO"), "{printed}");
    printed
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn without_an_argument_each_example_starts_its_own_server() {
    let names = [
        "hello",
        "leader",
        "lock",
        "main_loop",
        "pipeline",
        "session_events",
        "transaction",
        "unknown_outcome",
        "watch_loop",
    ];
    for name in names {
        prints_what_it_promises(Run::start(name, |_| {}));
    }
}

#[test]
fn each_example_is_short_and_says_how_to_run_it() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("examples");
    let own = include_str!("examples.rs");
    for entry in fs::read_dir(folder).expect("the examples") {
        let path = entry.expect("a file").path();
        if path.extension().is_none_or(|extension| extension != "rs") {
            continue;
        }
        let name = path.file_stem().expect("a name").to_string_lossy().into_owned();
        let source = source(&name);
        assert!(source.lines().count() <= 80, "{name} has more than 80 lines");
        let run = format!("--example {name} ");
        assert!(source.lines().take(4).any(|line| line.contains(&run)), "{name}: how to run it");
        assert!(!promised(&name).is_empty(), "{name}: what it prints");
        assert!(own.contains(&format!("\nfn {name}()")), "{name} has no test here");
    }
}

#[test]
fn a_promise_may_leave_something_open() {
    assert!(is_as("abc", "abc") && !is_as("abcd", "abc"));
    assert!(is_as("took 12 ms", "took … ms") && !is_as("took 12 s", "took … ms"));
    assert!(is_as("a 1 b 2 c", "a … b … c") && !is_as("a 1 c", "a … b … c"));
    assert!(is_as("anything", "…") && is_as("", ""));
}
