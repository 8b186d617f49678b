//! The servers of the tests, one ([`Server`]) or several ([`Ensemble`]), to start, kill, pause and
//! restart. [`fresh_chroot`] uses the server that all non-destructive tests of a process share.
//! `ZK_TEST_SERVERS` turns that server into an ensemble of the given size.
//!
//! The servers come from the feature `testing` ([`embedded`]), or with `ZK_TEST_APACHE=1` from
//! Apache ([`apache`]).
//!
//! Dropping stops the servers and removes their directory. If the test process is killed, even by
//! -9, the [`watchdog`] does the same. A test that fails prints the end of each server's log, and
//! the directory stays.

mod apache;
mod embedded;
mod options;
mod watchdog;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io::{self, Read, Write as _};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::ops::Deref;
use std::path::PathBuf;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;
use std::{fmt, fs, thread};

use self::apache::Jvm;
pub use self::options::Options;
#[allow(unused_imports, reason = "not every test program needs them")]
pub use self::watchdog::{Ward, temporary_directory};
use super::raw::Raw;
use super::txnlog::Txn;
use super::wait::{eventually, eventually_some, scaled};
use super::world::{self, World};

/// Whether the servers are those of the feature `testing`, instead of Apache's.
pub fn is_embedded() -> bool {
    !std::env::var("ZK_TEST_APACHE").is_ok_and(|value| value == "1")
}

/// Fails a test that asks the embedded server for something that only Apache's has.
#[track_caller]
fn needs_apache(what: &str) -> ! {
    panic!("this test needs Apache's server, for {what}: use scripts/test")
}

/// Whether servers accept TLS and logins, beside plain connections, where a test says nothing else.
pub fn is_secured() -> bool {
    std::env::var("ZK_TEST_SECURED").is_ok_and(|value| value == "1")
}

/// One server, standalone.
#[derive(Debug)]
pub struct Server {
    nodes: Nodes,
}

impl Server {
    pub fn start() -> Self {
        Self::with(&Options::new())
    }

    pub fn with(options: &Options) -> Self {
        Self { nodes: Nodes::start(1, false, options) }
    }
}

impl Deref for Server {
    type Target = Node;

    fn deref(&self) -> &Node {
        &self.nodes.list[0]
    }
}

/// A server for non-destructive tests. It is standalone, or a member of an ensemble of
/// `ZK_TEST_SERVERS` servers: a follower, or sometimes the leader. Clients of one member see each
/// other's writes at once, as on a standalone server, but the writes go through the leader.
#[derive(Debug)]
pub struct Place {
    nodes: Nodes,
    met: Vec<usize>,
}

impl Place {
    pub fn start() -> Self {
        Self::with(&Options::new())
    }

    /// Starts from a forged transaction log.
    pub fn start_with_log(log: Vec<u8>) -> Self {
        Self::with(&Options::new().log(log))
    }

    fn with(options: &Options) -> Self {
        let count = std::env::var("ZK_TEST_SERVERS").ok();
        let count = count.map_or(1, |text| text.parse().expect("ZK_TEST_SERVERS: a number"));
        let nodes = Nodes::start(count, count > 1, options);
        let wanted = if count > 1 { "follower" } else { "standalone" };
        let met = eventually_some("the servers have their roles", Duration::from_secs(30), || {
            let is_met = |at: &usize| nodes.list[*at].mode().as_deref() == Some(wanted);
            let met: Vec<_> = (0..count).filter(is_met).collect();
            (met.len() == (count - 1).max(1)).then_some(met)
        });
        // At times the leader is one of them, and has the first turn.
        let leader = (0..count).find(|at| !met.contains(at));
        let met = leader.filter(|_| world::dice().bool()).into_iter().chain(met).collect();
        Self { nodes, met }
    }

    fn servers(&self) -> impl ExactSizeIterator<Item = &Node> {
        self.met.iter().map(|at| &self.nodes.list[*at])
    }
}

impl Deref for Place {
    type Target = Node;

    fn deref(&self) -> &Node {
        &self.nodes.list[self.met[0]]
    }
}

/// An ensemble, with reconfig enabled; of one, where a test needs reconfig and no
/// failover.
#[derive(Debug)]
pub struct Ensemble {
    nodes: Nodes,
}

impl Ensemble {
    pub fn start(count: usize) -> Self {
        Self::with(count, &Options::new())
    }

    pub fn with(count: usize, options: &Options) -> Self {
        Self { nodes: Nodes::start(count, true, options) }
    }

    /// `host:port,host:port,...` of all nodes, running or not.
    pub fn connect_string(&self) -> String {
        let hosts: Vec<String> = self.nodes().iter().map(Node::connect_string).collect();
        hosts.join(",")
    }

    /// In the order of their ids, which begin at 1.
    pub fn nodes(&self) -> &[Node] {
        &self.nodes.list
    }

    /// The node that leads; waits for an election under way.
    #[track_caller]
    pub fn leader(&self) -> &Node {
        eventually_some("one node leads", Duration::from_secs(30), || {
            self.nodes().iter().find(|node| node.mode().as_deref() == Some("leader"))
        })
    }

    /// The nodes that follow just now, without waiting.
    pub fn followers(&self) -> Vec<&Node> {
        let follows = |node: &&Node| node.mode().as_deref() == Some("follower");
        self.nodes().iter().filter(follows).collect()
    }

    /// A node that follows; waits for an election under way.
    #[track_caller]
    pub fn follower(&self) -> &Node {
        eventually_some("one node follows", Duration::from_secs(30), || {
            self.followers().first().copied()
        })
    }

    /// Waits until every running node serves.
    #[track_caller]
    pub fn wait_ready(&self) {
        for node in self.nodes().iter().filter(|node| node.host.runs()) {
            node.wait_ready();
        }
    }
}

/// The data of a server, by the names of its files.
pub type Files = BTreeMap<OsString, Vec<u8>>;

/// What runs a server. [`Node`] documents the methods.
trait Host: fmt::Debug + Send + Sync {
    fn runs(&self) -> bool;
    fn kill(&self);
    fn pause(&self);
    fn resume(&self);
    fn stop(&self);
    fn launch(&self);
    #[track_caller]
    fn wait_ready(&self, node: &Node);
    #[track_caller]
    fn transactions_since(&self, zxid: i64) -> Vec<Txn>;
    fn files(&self) -> Files;
    fn replace_files(&self, files: &Files);
    fn isolate(&self, is_isolated: bool);
    fn jvm(&self) -> Option<&Jvm>;
}

/// One server.
#[derive(Debug)]
pub struct Node {
    id: usize,
    port: u16,
    /// Another one if `port` speaks only TLS.
    plain_port: u16,
    host: Box<dyn Host>,
}

impl Node {
    /// 1, 2, 3 ... in its ensemble.
    pub fn id(&self) -> usize {
        self.id
    }

    /// Where clients connect.
    pub fn address(&self) -> SocketAddr {
        (Ipv4Addr::LOCALHOST, self.port).into()
    }

    pub fn port(&self) -> u16 {
        self.port
    }

    pub fn connect_string(&self) -> String {
        self.address().to_string()
    }

    fn plain_address(&self) -> SocketAddr {
        (Ipv4Addr::LOCALHOST, self.plain_port).into()
    }

    /// The process, if one was started and not killed.
    pub fn pid(&self) -> Option<u32> {
        self.jvm().pid()
    }

    /// What the server said, over all its lives.
    pub fn log_path(&self) -> PathBuf {
        self.jvm().log_path()
    }

    /// Where the transaction logs and snapshots are.
    pub fn data(&self) -> PathBuf {
        self.jvm().data()
    }

    /// All transactions of this server, oldest first. See [`super::txnlog`] for ensembles.
    #[track_caller]
    pub fn transactions(&self) -> Vec<Txn> {
        self.host.transactions_since(0)
    }

    /// A copy of the data, with every write that the server has confirmed.
    pub fn files(&self) -> Files {
        self.host.files()
    }

    /// Replaces the data of a server that does not run. Without files, it starts empty.
    pub fn replace_files(&self, files: &Files) {
        self.host.replace_files(files);
    }

    /// Cuts an embedded server off from the other members, or lets it join them again.
    pub fn isolate(&self, is_isolated: bool) {
        self.host.isolate(is_isolated);
    }

    /// Ends the process as a crash does: kill -9.
    pub fn kill(&self) {
        self.host.kill();
    }

    /// Stops the process without ending it (SIGSTOP): its connections stay open, and silent.
    pub fn pause(&self) {
        self.host.pause();
    }

    /// Lets a paused process go on.
    pub fn resume(&self) {
        self.host.resume();
    }

    /// Ends the process politely; by force when it takes more than 5 s.
    pub fn stop(&self) {
        self.host.stop();
    }

    /// Starts the process again, at the same port with the same data, and does not wait.
    pub fn launch(&self) {
        self.host.launch();
    }

    /// Stops the process if it runs, starts it again and waits until it serves.
    #[track_caller]
    pub fn restart(&self) {
        self.stop();
        self.launch();
        self.wait_ready();
    }

    /// Adds a line to zoo.cfg, like [`Options::config`], which counts from the next start on.
    pub fn config(&self, line: &str) {
        apache::append(&self.jvm().home.join("zoo.cfg"), &format!("{line}\n"));
    }

    /// From the next start on, clients log in with a password, as one of these users and no others.
    pub fn users(&self, users: &[(&str, &str)]) {
        fs::write(self.jvm().home.join("jaas.conf"), options::jaas(users)).expect("our own file");
    }

    /// Waits until the server serves; panics with its log when it dies or takes a minute.
    #[track_caller]
    pub fn wait_ready(&self) {
        self.host.wait_ready(self);
    }

    /// `leader`, `follower`, `standalone`, `read-only` ..., or `None` while it does not serve.
    pub fn mode(&self) -> Option<String> {
        // A killed server has no mode, even if another process has its port now.
        if !self.host.runs() {
            return None;
        }
        let text = self.four_letter_timeout("srvr", PROBE).ok()?;
        let mode = text.lines().find_map(|line| line.strip_prefix("Mode: "));
        mode.map(str::to_owned)
    }

    /// The major and minor version. `ZOOKEEPER_HOME` may select a release that behaves differently.
    #[track_caller]
    pub fn version(&self) -> (u32, u32) {
        let text = self.four_letter("srvr").expect("serves");
        let version = text.lines().find_map(|line| line.strip_prefix("Zookeeper version: "));
        let mut numbers = version.expect("a version").split('.').map(str::parse);
        match (numbers.next(), numbers.next()) {
            (Some(Ok(major)), Some(Ok(minor))) => (major, minor),
            _ => panic!("no version: {text}"),
        }
    }

    /// How many sessions watch the data of the node at `path`, or that it exists.
    pub fn watchers(&self, path: &str) -> usize {
        let text = self.four_letter("wchp").expect("serves");
        let mut count = 0;
        let mut is_there = false;
        for line in text.lines() {
            let is_session = line.starts_with('\t');
            is_there = if is_session { is_there } else { line == path };
            count += usize::from(is_session && is_there);
        }
        count
    }

    /// Sends a four-letter word and returns the whole answer.
    pub fn four_letter(&self, word: &str) -> io::Result<String> {
        self.four_letter_timeout(word, Duration::from_secs(20))
    }

    fn four_letter_timeout(&self, word: &str, timeout: Duration) -> io::Result<String> {
        let limit = scaled(timeout);
        let mut stream = TcpStream::connect_timeout(&self.plain_address(), limit)?;
        stream.set_read_timeout(Some(limit))?;
        stream.write_all(word.as_bytes())?;
        let mut text = String::new();
        stream.read_to_string(&mut text)?;
        Ok(text)
    }

    /// A witness's connection to this server.
    #[track_caller]
    pub fn raw(&self) -> Raw {
        Raw::connect(self.plain_address())
    }

    /// The Java machine, for tests of Apache's process and files.
    #[track_caller]
    fn jvm(&self) -> &Jvm {
        self.host.jvm().unwrap_or_else(|| needs_apache("its process or its files"))
    }
}

/// How long to wait for the mode of a server. A paused server never answers.
const PROBE: Duration = Duration::from_secs(2);

/// Servers that are started, stopped and reported on together.
#[derive(Debug)]
struct Nodes {
    /// The directory of Apache's servers.
    base: Option<PathBuf>,
    list: Vec<Node>,
}

impl Nodes {
    fn start(count: usize, ensemble: bool, options: &Options) -> Self {
        if is_embedded() {
            embedded::start(count, options)
        } else {
            apache::start(count, ensemble, options)
        }
    }

    /// Prints the end of each log, and keeps the directory.
    fn report(&self) {
        for jvm in self.list.iter().filter_map(|node| node.host.jvm()) {
            eprintln!("{}", jvm.log_tail());
        }
        if let Some(base) = &self.base {
            watchdog::watchdog().note("kept", base.display());
        }
    }
}

impl Drop for Nodes {
    fn drop(&mut self) {
        // Embedded servers stop by themselves.
        let Some(base) = &self.base else { return };
        // Nothing to show of servers that never were.
        let failed = thread::panicking() && !self.list.is_empty();
        if failed {
            self.report();
        }
        for node in &self.list {
            node.kill();
        }
        if !failed {
            // The watchdog tries again when this process ends.
            let _ = fs::remove_dir_all(base);
        }
    }
}

/// One test's subtree on the shared server: `host:port/name`.
#[derive(Debug)]
pub struct Chroot {
    path: String,
    server: &'static Node,
    nodes: &'static Nodes,
    world: World,
}

impl Chroot {
    pub fn connect_string(&self) -> String {
        format!("{}{}", self.server().connect_string(), self.path)
    }

    pub fn world(&self) -> &World {
        &self.world
    }

    /// The chroot's path, as a witness without chroot sees it.
    pub fn path(&self) -> &str {
        &self.path
    }

    pub fn server(&self) -> &'static Node {
        self.server
    }

    /// The server's transactions since the chroot was created, those of other tests included.
    #[track_caller]
    pub fn transactions(&self) -> Vec<Txn> {
        let mut raw = self.server.raw();
        let created = raw.exists(&self.path).expect("the chroot").czxid;
        raw.close();
        self.server.host.transactions_since(created)
    }
}

impl Drop for Chroot {
    fn drop(&mut self) {
        if thread::panicking() {
            self.nodes.report();
        }
    }
}

/// A new empty node on the shared server, for one test: other tests neither see nor disturb it.
#[track_caller]
pub fn fresh_chroot() -> Chroot {
    chroot_on(&shared().nodes, shared().servers())
}

/// The same on a server whose sessions last an hour, so that no heartbeat falls within the test.
/// A heartbeat makes each guard watch its node.
#[track_caller]
pub fn chroot_without_heartbeats() -> Chroot {
    static SERVER: OnceLock<Server> = OnceLock::new();
    let server = SERVER.get_or_init(|| Server::with(&Options::new().config("tickTime=1800000")));
    chroot_on(&server.nodes, server.nodes.list.iter())
}

#[track_caller]
fn chroot_on(
    nodes: &'static Nodes,
    mut servers: impl ExactSizeIterator<Item = &'static Node>,
) -> Chroot {
    static NUMBER: AtomicU32 = AtomicU32::new(0);
    let number = NUMBER.fetch_add(1, Ordering::Relaxed);
    // The path contains the test's name, which helps to read the server's log.
    let name = thread::current().name().unwrap_or("unnamed").replace("::", "-");
    let path = format!("/{number}-{name}");
    let server = servers.nth(number as usize % servers.len()).expect("as many");
    let mut raw = server.raw();
    raw.create(&path, b"", 0).expect("a path used once");
    raw.close();
    Chroot { path, server, nodes, world: World::draw() }
}

/// The server that all non-destructive tests of this process share.
pub fn shared() -> &'static Place {
    static SHARED: OnceLock<Place> = OnceLock::new();
    SHARED.get_or_init(Place::start)
}

/// Waits until a server's `mntr` (or other word) shows `line` somewhere.
#[track_caller]
pub fn eventually_says(node: &Node, word: &str, line: &str) {
    eventually(&format!("{word} says {line:?}"), Duration::from_secs(30), || {
        node.four_letter(word).is_ok_and(|text| text.contains(line))
    });
}
