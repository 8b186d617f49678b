//! Runs the service as a process, on the test server. `cargo test` includes these tests. Alone:
//!
//! ```sh
//! cargo build --example service && cargo test --test service
//! ```

// The tests send signals.
#![cfg(unix)]

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use std::{env, thread};

use zookeeper_blocking::testing::{Ensemble, Server};
use zookeeper_blocking::{Acl, CreateMode, Permissions, Version};

/// What the service asks for.
const SESSION_TIMEOUT: Duration = Duration::from_secs(20);
/// For what has no promised time.
const LIMIT: Duration = Duration::from_secs(60);

#[test]
#[ignore = "takes long; use scripts/test"]
fn is_not_ready_within_a_session_timeout_of_an_outage_and_ready_again_after_it() {
    let servers = Server::start().unwrap();
    let network = servers.proxy().unwrap();
    let a = Process::start(&network.connect_string(), "a");
    a.shows("leads: true");
    a.becomes_ready();

    network.partition();
    within(SESSION_TIMEOUT, "not ready", || a.get("/ready").0 == 503);
    assert_eq!(a.get("/alive").0, 200, "a restart would not help");
    within(LIMIT, "the session expires", || servers.sessions().is_empty());
    assert_eq!(a.get("/ready").0, 503);

    network.heal();
    a.becomes_ready();
    a.shows("leads: true\nmembers: a\n");
    assert_eq!(a.metric("zookeeper_expiries_total"), 1.0);
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn standby_takes_over_from_a_leader_that_is_cut_off() {
    let servers = Server::start().unwrap();
    let network = servers.proxy().unwrap();
    let a = Process::start(&network.connect_string(), "a");
    a.shows("leads: true");
    let b = Process::start(&servers.connect_string(), "b");
    reports(&servers, "a sees a, b");
    assert_eq!((a.metric("service_leads"), b.metric("service_leads")), (1.0, 0.0));

    network.partition();
    b.shows("leads: true");
    assert_eq!(a.metric("service_leads"), 0.0, "two leaders");
    reports(&servers, "b sees b");

    network.heal();
    reports(&servers, "b sees a, b");
}

#[test]
fn starts_without_a_server_and_leads_when_one_appears() {
    let server = Server::start().unwrap();
    server.stop().unwrap();
    let a = Process::start(&server.connect_string(), "a");
    assert_eq!((a.get("/alive").0, a.get("/ready").0), (200, 503));
    assert_eq!(a.metric("service_leads"), 0.0);

    server.restart().unwrap();
    a.becomes_ready();
    reports(&server, "a sees a");
}

#[test]
fn follows_its_configuration_and_keeps_the_last_good_value() {
    let server = Server::start().unwrap();
    let a = Process::start(&server.connect_string(), "a");
    a.becomes_ready();
    let operator = server.client().unwrap();

    operator.create("/service/interval", "7", CreateMode::Persistent).unwrap();
    a.shows("interval: 7 s\n");
    operator.set_data("/service/interval", "0", Version::Any).unwrap();
    a.shows("interval: 7 s (the node's value was rejected");
}

#[test]
fn leader_steps_down_while_it_may_not_write_the_report() {
    let server = Server::start().unwrap();
    let operator = server.client().unwrap();
    let a = Process::start(&server.connect_string(), "a");
    reports(&server, "a sees a");
    let first_term = server.children("/service/leader");

    let readable = Acl::world(Permissions::READ | Permissions::ADMIN);
    operator.set_acl("/service/report", [readable], Version::Any).unwrap();
    within(LIMIT, "it resigns", || server.children("/service/leader") != first_term);
    operator.delete("/service/report", Version::Any).unwrap();
    reports(&server, "a sees a");
    a.shows("leads: true");
}

#[test]
fn leader_steps_down_while_it_may_not_read_the_members() {
    let server = Server::start().unwrap();
    let operator = server.client().unwrap();
    operator.ensure_path("/service/members").unwrap();
    let unreadable = Acl::world(Permissions::CREATE | Permissions::DELETE | Permissions::ADMIN);
    operator.set_acl("/service/members", [unreadable], Version::Any).unwrap();
    let _a = Process::start(&server.connect_string(), "a");
    // A term is too short to be seen, but its beginning and its end each raise the version.
    let has_resigned = || server.node("/service/leader").is_some_and(|it| it.stat.cversion >= 2);
    within(LIMIT, "it resigns", has_resigned);

    operator.set_acl("/service/members", [Acl::open()], Version::Any).unwrap();
    reports(&server, "a sees a");
}

#[test]
fn restarted_member_is_named_once() {
    let server = server_without_expiries();
    let a = Process::start(&server.connect_string(), "a");
    reports(&server, "a sees a");
    let b = Process::start(&server.connect_string(), "b");
    reports(&server, "a sees a, b");
    drop(b);

    let b = Process::start(&server.connect_string(), "b");
    b.becomes_ready();
    // A report that names c has both nodes of b.
    let _c = Process::start(&server.connect_string(), "c");
    reports(&server, "a sees a, b, c");
    a.shows("members: a, b, c\n");
    assert_eq!(server.children("/service/members").unwrap().len(), 4);
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn outage_does_not_block_the_leader_in_a_read() {
    let server = server_without_expiries();
    let a = Process::start(&server.connect_string(), "a");
    reports(&server, "a sees a");
    let failures = || a.log().matches("no report").count();
    let earlier = failures();
    server.members()[0].stop().unwrap();
    // With the call timeout of 30 s, this would take two minutes.
    within(LIMIT, "four attempts", || failures() >= earlier + 4);
}

#[test]
fn refused_election_is_logged_by_default() {
    let server = Server::start().unwrap();
    let operator = server.client().unwrap();
    operator.ensure_path("/service/leader").unwrap();
    operator.set_acl("/service/leader", [Acl::world(Permissions::READ)], Version::Any).unwrap();
    let a = Process::start(&server.connect_string(), "a");
    let is_warning = |line: &str| line.contains("WARN") && line.contains("/service/leader");
    within(LIMIT, "a warning", || a.log().lines().any(is_warning));
}

#[test]
fn sigterm_ends_a_leader_and_its_session() {
    let server = server_without_expiries();
    let a = Process::start(&server.connect_string(), "a");
    reports(&server, "a sees a");
    a.ends_at_sigterm();
    within(LIMIT, "the session ends", || server.sessions().is_empty());
}

#[test]
fn sigterm_ends_it_before_it_has_seen_a_server() {
    let server = Server::start().unwrap();
    server.stop().unwrap();
    Process::start(&server.connect_string(), "a").ends_at_sigterm();
}

#[test]
fn sigterm_ends_a_leader_whose_server_is_gone() {
    let server = Server::start().unwrap();
    let a = Process::start(&server.connect_string(), "a");
    reports(&server, "a sees a");
    server.stop().unwrap();
    within(LIMIT, "not ready", || a.get("/ready").0 == 503);
    a.ends_at_sigterm();
}

#[test]
fn sigterm_ends_a_leader_whose_server_has_just_frozen() {
    let server = Server::start().unwrap();
    let network = server.proxy().unwrap();
    let a = Process::start(&network.connect_string(), "a");
    reports(&server, "a sees a");
    network.partition();
    within(LIMIT, "a report hangs", || a.metric("zookeeper_requests_in_flight") > 0.0);
    a.ends_at_sigterm();
}

/// A session lasts at least two ticks, so none ends by its timeout during a test.
fn server_without_expiries() -> Ensemble {
    Ensemble::builder().tick(5 * LIMIT).start().unwrap()
}

#[track_caller]
fn reports(servers: &Ensemble, text: &str) {
    let report = || servers.node("/service/report")?.data;
    within(LIMIT, text, || report().as_deref() == Some(text.as_bytes()));
}

/// Fails only if `is_so` begins after `limit` and returns false, so a slow test does no harm.
#[track_caller]
fn within(limit: Duration, what: &str, mut is_so: impl FnMut() -> bool) {
    let began = Instant::now();
    loop {
        let is_late = began.elapsed() > limit;
        if is_so() {
            return;
        }
        assert!(!is_late, "not within {limit:?}: {what}");
        thread::sleep(Duration::from_millis(20));
    }
}

/// A copy of the service, with its pages on a free port. Killed when dropped.
struct Process {
    child: Child,
    address: String,
    log: Arc<Mutex<String>>,
}

impl Process {
    fn start(servers: &str, name: &str) -> Self {
        // This test is somewhere below target/debug/build.
        let own = env::current_exe().unwrap();
        let build = own.ancestors().find(|path| path.ends_with("build")).unwrap();
        let mut command = Command::new(build.with_file_name("examples").join("service"));
        command.args([servers, name]).env_remove("RUST_LOG");
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        let child = command.spawn().expect("`cargo build --example service` makes it");
        let mut process = Self { child, address: String::new(), log: Arc::default() };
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
        process.address = line.split('/').nth(2).expect("http://ADDRESS/").to_owned();
        process
    }

    /// Returns what the process has written to stderr so far.
    fn log(&self) -> String {
        self.log.lock().unwrap().clone()
    }

    fn get(&self, path: &str) -> (u16, String) {
        let mut stream = TcpStream::connect(&self.address).unwrap();
        stream.set_read_timeout(Some(LIMIT)).unwrap();
        stream.write_all(format!("GET {path} HTTP/1.0\r\n\r\n").as_bytes()).unwrap();
        let mut reply = String::new();
        stream.read_to_string(&mut reply).unwrap();
        let (head, text) = reply.split_once("\r\n\r\n").expect("a reply");
        (head.split(' ').nth(1).unwrap().parse().unwrap(), text.to_owned())
    }

    fn metric(&self, name: &str) -> f64 {
        let (_, page) = self.get("/metrics");
        let line = page.lines().find(|line| line.split([' ', '{']).next() == Some(name));
        line.expect(name).rsplit(' ').next().unwrap().parse().unwrap()
    }

    #[track_caller]
    fn shows(&self, text: &str) {
        within(LIMIT, text, || self.get("/").1.contains(text));
    }

    #[track_caller]
    fn becomes_ready(&self) {
        within(LIMIT, "ready", || self.get("/ready").0 == 200);
    }

    #[track_caller]
    fn ends_at_sigterm(mut self) {
        let kill = format!("kill -TERM {}", self.child.id());
        assert!(Command::new("sh").args(["-c", &kill]).status().unwrap().success());
        // A stop that waits for a server would take the call timeout of 30 s.
        within(Duration::from_secs(25), "it ends", || self.child.try_wait().unwrap().is_some());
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
