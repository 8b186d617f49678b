//! The rows of the tables: the kinds of work, and the clients that each is measured for.

use std::fmt;

use super::peers::{Peer, today};

/// One kind of work against one server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cell {
    pub server: &'static str,
    pub work: &'static str,
    /// The number of threads, requests in flight, watches or nodes, depending on the work.
    pub n: usize,
    /// Bytes of data, or number of children.
    pub size: usize,
}

impl fmt::Display for Cell {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} {} {}", self.server, self.work, self.n, self.size)
    }
}

pub const SIZES: [usize; 3] = [100, 4096, 512 * 1024];
pub const CHILDREN: usize = 10_000;

/// Work that is repeated.
pub fn rates() -> Vec<Cell> {
    let big = SIZES[2];
    let mut cells = vec![];
    let mut add = |server, work, sizes: &[(usize, usize)]| {
        cells.extend(sizes.iter().map(|&(n, size)| Cell { server, work, n, size }));
    };
    add("null", "sync-get", &[(1, 100), (2, 100), (8, 100), (64, 100), (1, 4096), (1, big)]);
    add("null", "sync-set", &[(1, 100), (2, 100), (8, 100), (64, 100), (1, 4096)]);
    add("null", "sync-list", &[(1, CHILDREN)]);
    add("null", "sync-names", &[(1, CHILDREN)]);
    add("null", "pipe-get", &[(100, 100), (1000, 100), (100, 4096), (16, big)]);
    add("null", "pipe-set", &[(100, 100), (1000, 100), (100, 4096)]);
    add("null", "pipe-create", &[(100, 100), (1000, 100)]);
    add("null", "watch", &[(1000, 100)]);
    add("real", "sync-get", &[(1, 100), (8, 100), (64, 100), (500, 100), (1, 4096), (1, big)]);
    add("real", "sync-set", &[(1, 100), (8, 100), (64, 100), (1, 4096)]);
    add("real", "sync-list", &[(1, CHILDREN)]);
    add("real", "sync-names", &[(1, CHILDREN)]);
    add("real", "pipe-get", &[(100, 100), (1000, 100), (16, big)]);
    add("real", "pipe-mix-100", &[(1000, 100)]);
    add("real", "pipe-mix-10", &[(1000, 100)]);
    add("real", "pipe-set", &[(100, 100), (1000, 100)]);
    add("real", "pipe-create", &[(100, 100), (1000, 100)]);
    add("real", "beside", &[(64, 100), (500, 100)]);
    add("real", "lock", &[(1, 0), (8, 0)]);
    cells
}

/// The work that warms up a real server.
pub fn warm_up() -> Vec<Cell> {
    let works = [
        ("pipe-get", 100),
        ("pipe-set", 100),
        ("sync-get", 8),
        ("sync-set", 8),
        ("pipe-create", 100),
    ];
    works.map(|(work, n)| Cell { server: "real", work, n, size: 100 }).to_vec()
}

/// The same work over plain connections and over TLS, against one server.
pub fn tls() -> Vec<Cell> {
    let works = [("sync-get", 1, SIZES[0]), ("pipe-get", 256, SIZES[0]), ("pipe-get", 4, SIZES[2])];
    let cell = |(work, n, size)| [PLAIN, TLS].map(|server| Cell { server, work, n, size });
    works.into_iter().flat_map(cell).collect()
}

/// The servers of these rows. Both are the same one.
pub const PLAIN: &str = "tls-off";
pub const TLS: &str = "tls-on";

/// Work that each process does once.
pub fn once() -> Vec<Cell> {
    let cell = |server, work, n| Cell { server, work, n, size: 100 };
    vec![
        cell("null", "connect", 1),
        cell("real", "connect", 1),
        cell("null", "inflight", 100_000),
        cell("null", "watched", 100_000),
        cell("real", "rearm", 0),
        cell("real", "rearm", 10_000),
        cell("real", "rearm", 100_000),
        cell("null", "count-sync-get", 1),
        cell("null", "count-sync-get", 64),
        cell("null", "count-sync-set", 1),
        cell("null", "count-pipe-get", 1000),
        cell("real", "served-sync-get", 1),
        cell("real", "served-sync-get", 64),
        cell("real", "served-pipe-get", 1000),
    ]
}

/// Work on a tree of `n` nodes.
pub fn trees() -> Vec<Cell> {
    let works = ["make", "get-many", "walk", "delete", "cache"];
    works.map(|work| Cell { server: "real", work, n: 200_000, size: 100 }).to_vec()
}

impl Cell {
    /// The arguments of a driver.
    pub(super) fn job(&self, address: &str, length: &str) -> [String; 5] {
        let (work, n) = match self.work {
            "beside" => ("sync-get", 1),
            work => (plain(work), self.n),
        };
        [
            address.to_owned(),
            work.to_owned(),
            n.to_string(),
            length.to_owned(),
            self.size.to_string(),
        ]
    }

    /// The work of a client that has no call for many nodes: one call for each, with 1,000 in flight.
    pub(super) fn window(&self, peer: &Peer) -> Option<Self> {
        let work = match self.work {
            "make" => "pipe-create",
            "get-many" => "pipe-get",
            _ => return None,
        };
        (today(&peer.name) != "ours").then(|| Self { work, n: 1000, ..self.clone() })
    }

    /// Whether a full run measures all clients in this row.
    pub fn is_main(&self) -> bool {
        self.size == 100
            && matches!(
                (self.server, self.work, self.n),
                ("null" | "real", "sync-get", 1)
                    | ("null" | "real", "pipe-get", 1000)
                    | ("real", "sync-get", 8 | 64 | 500)
                    | ("real", "sync-set", 64)
                    | ("null", "inflight" | "watched", _)
            )
    }

    /// Whether this row can be measured for that client. The C client that resolves names is
    /// measured only where that matters, and async clients need no rows for two threads.
    pub(super) fn is_for(&self, peer: &Peer) -> bool {
        match (self.work, today(&peer.name).as_str()) {
            // Debian's C client is built without TLS, and the other crates are not measured with it.
            (_, name) if [PLAIN, TLS].contains(&self.server) => {
                matches!(name, "ours" | "java" | "kazoo") || (self.server, name) == (TLS, "cipher")
            }
            (_, "cipher") => false,
            // Its driver hangs there until the time limit of three minutes.
            ("inflight", "kazoo") => false,
            ("connect", "empty") => self.server == "null",
            (work, "empty") => work == "sync-get" && self.size == 100,
            ("lock", name) => !matches!(name, "raw" | "ours-batch" | "ours-c" | "c" | "c-nodns"),
            (work, "curator") => work == "cache",
            ("sync-names", name) => matches!(name, "raw" | "ours"),
            (work, "ours-batch") => work.contains("pipe-") && !work.contains("mix"),
            ("sync-get" | "pipe-get", "c") => self.size == 100 && matches!(self.n, 1 | 1000),
            (_, "c") => !matches!(self.work, "sync-set" | "sync-list" | "pipe-set" | "pipe-create"),
            ("sync-get" | "sync-set", name) if name.ends_with("-mt") => {
                self.n != 2 && self.size == 100 || self.size > 100_000
            }
            _ => true,
        }
    }

    /// The description in the tables.
    pub fn name(&self) -> String {
        let thing = match self.size {
            0 | 100 | CHILDREN => String::new(),
            size => format!(" of {} KiB", size / 1024),
        };
        let n = grouped(self.n);
        let threads = if self.n == 1 { "1 thread".to_owned() } else { format!("{n} threads") };
        let watches = if self.n == 0 { "no watches".to_owned() } else { format!("{n} watches") };
        match plain(self.work) {
            "sync-get" => format!("blocking get{thing}, {threads}"),
            "sync-set" => format!("blocking set{thing}, {threads}"),
            "sync-list" => format!("blocking list of {} children", grouped(self.size)),
            "sync-names" => format!("the same, {} names in one buffer", grouped(self.size)),
            "pipe-get" => format!("pipelined get{thing}, window {n}"),
            "pipe-mix-100" => format!("pipelined get with 1 % sets, window {n}"),
            "pipe-mix-10" => format!("pipelined get with 10 % sets, window {n}"),
            "pipe-set" => format!("pipelined set{thing}, window {n}"),
            "pipe-create" => format!("pipelined create, window {n}"),
            "watch" => format!("watch notifications, {n} watches"),
            "lock" if self.n == 1 => "lock and unlock, alone".to_owned(),
            "lock" => format!("lock and unlock, {n} contenders"),
            "connect" => "connect".to_owned(),
            "inflight" => format!("memory with {n} calls in flight"),
            "watched" => format!("memory with {watches}"),
            "rearm" => format!("back after a cut, {watches}"),
            "beside" => format!("blocking get, 1 thread beside {threads} of another process"),
            "make" => format!("make {n} nodes"),
            "get-many" => format!("read {n} nodes by their paths"),
            "walk" => format!("list and read {n} nodes"),
            "delete" => format!("delete {n} nodes"),
            "cache" => format!("cache of {n} nodes"),
            other => other.to_owned(),
        }
    }
}

/// The work of a driver whose calls are counted.
fn plain(work: &'static str) -> &'static str {
    ["count-", "served-"].iter().find_map(|way| work.strip_prefix(way)).unwrap_or(work)
}

/// 10000 as 10,000.
pub fn grouped(n: usize) -> String {
    let digits = n.to_string();
    let mut out = String::new();
    for (i, digit) in digits.chars().enumerate() {
        if i > 0 && (digits.len() - i).is_multiple_of(3) {
            out.push(',');
        }
        out.push(digit);
    }
    out
}
