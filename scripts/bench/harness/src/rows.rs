//! The rows of the tables: the kinds of work, and the clients that each is measured for.

use std::fmt;

use zk_bench::nodes::BATCH_LEN;
use zk_bench::ours::families::{self, Family};

/// One kind of work against one server.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Cell {
    pub server: &'static str,
    pub work: &'static str,
    /// The number of threads, sessions, requests in flight, watches or nodes, depending on the work.
    pub n: usize,
    /// Bytes of data, number of children, or the backlog of a queue.
    pub size: usize,
}

impl fmt::Display for Cell {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} {} {}", self.server, self.work, self.n, self.size)
    }
}

/// Stores nothing, and replies at once.
pub const NULL: &str = "null";
/// Apache's server without fsync.
pub const REAL: &str = "real";
/// Syncs its log to the disk before each reply to a write.
pub const FSYNC: &str = "fsync";
/// Like [`REAL`], but always the release of Debian's package.
pub const DEBIAN: &str = "debian";
/// Proxies that delay the replies.
const NEAR: &str = "1ms";
const FAR: &str = "10ms";
const REMOTE: &str = "50ms";
const FAR_DEBIAN: &str = "10ms-debian";
/// The names of these proxies, the servers behind them, and their delays in milliseconds.
pub const DISTANCES: [(&str, &str, u64); 4] =
    [(NEAR, REAL, 1), (FAR, REAL, 10), (REMOTE, REAL, 50), (FAR_DEBIAN, DEBIAN, 10)];
/// Plain connections and TLS connections to one server.
pub const PLAIN: &str = "tls-off";
pub const TLS: &str = "tls-on";
/// [`REAL`], for the jobs of [`families`].
pub const GROWTH: &str = "growth";

pub const SIZES: [usize; 3] = [100, 4096, 512 * 1024];
pub const CHILDREN: usize = 10_000;

const READ: Cell = cell(REAL, "sync-get", 1, 100);
const SHARED_READ: Cell = cell(REAL, "sync-get", 64, 100);
const FIRST_READ: Cell = cell(REAL, "sync-first", 64, 100);
const NEW_CLIENT_READ: Cell = cell(REAL, "sync-new", 64, 100);
const MIXED: Cell = cell(REMOTE, "sync-batch", 64, 100);
const BULK_READ: Cell = cell(NEAR, "get-many", 5_000, 100);
const PIPELINED_READ: Cell = cell(REAL, "pipe-get", 1000, 100);
const WRITE: Cell = cell(REAL, "sync-set", 1, 100);
const SHARED_WRITE: Cell = cell(REAL, "sync-set", 64, 100);
const LOCK: Cell = cell(REAL, "lock-sessions", 8, 0);
const SHARED_LOCK: Cell = cell(REAL, "lock", 64, 0);
const HOLD: Cell = cell(REAL, "hold", 16, 2_000);
const NEAR_READ: Cell = Cell { server: NEAR, ..SHARED_READ };
pub const FAR_LOCK: Cell = Cell { server: FAR, ..LOCK };
const FAR_DEBIAN_LOCK: Cell = Cell { server: FAR_DEBIAN, ..LOCK };
const POOL: Cell = cell(FAR, "pool-300", 32, 1_000);
const LARGE_POOL: Cell = cell(FAR, "pool-1000", 100, 1_000);

/// The first table of RESULTS.md.
pub const MAIN: [Cell; 14] = [
    READ,
    FIRST_READ,
    NEW_CLIENT_READ,
    Cell { n: 500, ..NEW_CLIENT_READ },
    SHARED_READ,
    PIPELINED_READ,
    WRITE,
    SHARED_WRITE,
    LOCK,
    SHARED_LOCK,
    cell(REAL, "add", 1, 0),
    cell(REAL, "add", 64, 0),
    cell(REAL, "take", 1, 20_000),
    HOLD,
];

/// The table of the slower servers.
pub const SLOWER: [Cell; 22] = [
    Cell { server: FSYNC, ..SHARED_WRITE },
    Cell { server: FSYNC, ..LOCK },
    Cell { server: FSYNC, ..POOL },
    Cell { server: FSYNC, ..LARGE_POOL },
    Cell { server: NEAR, ..FIRST_READ },
    BULK_READ,
    NEAR_READ,
    Cell { server: NEAR, ..PIPELINED_READ },
    Cell { server: NEAR, ..LOCK },
    Cell { server: NEAR, ..POOL },
    Cell { server: NEAR, ..LARGE_POOL },
    Cell { server: FAR, ..BULK_READ },
    Cell { server: FAR, work: "walk", ..BULK_READ },
    Cell { server: FAR, work: "cache", ..BULK_READ },
    Cell { server: FAR, ..SHARED_READ },
    Cell { server: FAR, ..PIPELINED_READ },
    FAR_LOCK,
    FAR_DEBIAN_LOCK,
    Cell { server: FAR, ..HOLD },
    POOL,
    LARGE_POOL,
    MIXED,
];

/// A cache whose nodes do not change. It stays open during all rounds of the other rows.
pub const IDLE_CACHE: Cell = cell(REAL, "cache", 2_000, 1_000);

/// Workers of a locking queue that gets two jobs a second.
pub const IDLE_POOL: Cell = cell(REAL, "idle-pool", 20, 0);

pub const CONNECT: Cell = cell(REAL, "connect", 1, 100);

/// The table of the project's README, which also shows the [`PLOT`].
pub const README: [Cell; 4] = [BULK_READ, NEAR_READ, FAR_LOCK, POOL];

/// The panels of the plot, line by line.
pub const PLOT: [Cell; 6] = [READ, WRITE, LOCK, SHARED_READ, SHARED_WRITE, SHARED_LOCK];

/// Returns the rows of a full run.
pub fn published() -> Vec<Cell> {
    [&MAIN[..], &SLOWER, &[IDLE_POOL, CONNECT]].concat()
}

/// Returns the rows from which `--only` selects.
pub fn all() -> Vec<Cell> {
    let big = SIZES[2];
    let mut cells = vec![];
    let mut add = |servers: &[&'static str], work, sizes: &[(usize, usize)]| {
        for &(n, size) in sizes {
            cells.extend(servers.iter().map(|server| cell(server, work, n, size)));
        }
    };
    let all = [NULL, REAL, FSYNC, NEAR, FAR];
    add(&all, "sync-get", &[(1, 100), (8, 100), (64, 100), (500, 100), (1, 4096), (1, big)]);
    add(&[REAL, NEAR, FAR], "sync-first", &[(64, 100)]);
    add(&[REAL, NEAR], NEW_CLIENT_READ.work, &[(64, 100), (500, 100)]);
    add(&[REAL, FAR, REMOTE], MIXED.work, &[(MIXED.n, MIXED.size)]);
    add(&[REAL, NEAR], "sync-exists", &[(64, 100)]);
    add(&all, "sync-set", &[(1, 100), (8, 100), (64, 100), (1, 4096)]);
    add(&[NULL, REAL], "sync-list", &[(1, CHILDREN)]);
    add(&[NULL, REAL], "sync-names", &[(1, CHILDREN)]);
    add(&[NULL, REAL, NEAR, FAR], "pipe-get", &[(100, 100), (1000, 100), (100, 4096), (16, big)]);
    add(&[NULL, REAL], "pipe-set", &[(100, 100), (1000, 100)]);
    add(&[NULL, REAL], "pipe-create", &[(100, 100), (1000, 100)]);
    add(&[REAL], "pipe-mix-100", &[(1000, 100)]);
    add(&[REAL], "pipe-mix-10", &[(1000, 100)]);
    add(&[REAL], "beside", &[(64, 100), (500, 100)]);
    add(&[NULL], "watch", &[(1000, 100)]);
    add(&[PLAIN, TLS], "sync-get", &[(1, 100)]);
    add(&[PLAIN, TLS], "pipe-get", &[(256, 100), (4, big)]);

    let real = [REAL, FSYNC, NEAR, FAR];
    add(&real, "lock", &[(1, 0), (64, 0), (500, 0)]);
    add(&real, "lock-sessions", &[(8, 0)]);
    add(&[FAR_DEBIAN], LOCK.work, &[(LOCK.n, LOCK.size)]);
    add(&real, "add", &[(1, 0), (64, 0)]);
    add(&real, "take", &[(1, 2_000), (1, 20_000), (1, 200_000), (16, 2_000), (16, 20_000)]);
    add(&real, "hold", &[(1, 2_000), (1, 20_000), (16, 2_000), (16, 20_000)]);
    add(&real, POOL.work, &[(POOL.n, POOL.size)]);
    add(&real, LARGE_POOL.work, &[(LARGE_POOL.n, LARGE_POOL.size)]);

    add(&[REAL], IDLE_POOL.work, &[(IDLE_POOL.n, 0), (100, 0)]);

    add(&[NULL, REAL], "connect", &[(1, 100)]);
    add(&[NULL], "inflight", &[(100_000, 100)]);
    add(&[NULL], "watched", &[(100_000, 100)]);
    add(&[REAL], "rearm", &[(0, 100), (10_000, 100), (100_000, 100)]);
    for work in TREES {
        add(&[REAL], work, &[(200_000, 100)]);
    }
    for work in ["get-many", "walk", "cache"] {
        add(&[FAR], work, &[(200_000, 100)]);
        add(&[REAL, NEAR, FAR], work, &[(BULK_READ.n, 100)]);
    }
    for work in KEPT {
        add(&[REAL], work, &[(1000, 0)]);
    }
    cells.extend(families::all().iter().flat_map(growth));
    cells
}

/// Work on a tree of `n` nodes.
const TREES: [&str; 5] = ["make", "get-many", "walk", "delete", "cache"];
/// Work that keeps `n` recipes.
pub const KEPT: [&str; 3] = ["members", "registrations", "caches"];

/// Returns the cells of a family, at its usual size and at ten times that.
pub fn growth(family: &Family) -> [Cell; 2] {
    [family.usual, family.usual * 10].map(|n| cell(GROWTH, family.name, n, 0))
}

/// Returns the work that warms up a real server.
pub fn warm_up() -> [Cell; 5] {
    [SHARED_READ, cell(REAL, "pipe-set", 100, 100), cell(REAL, "pipe-create", 100, 100), LOCK, READ]
}

/// Returns the delay of the proxy with this name, in milliseconds.
pub fn delay_ms(server: &str) -> Option<u64> {
    DISTANCES.into_iter().find(|(name, ..)| *name == server).map(|(.., delay)| delay)
}

const fn cell(server: &'static str, work: &'static str, n: usize, size: usize) -> Cell {
    Cell { server, work, n, size }
}

impl Cell {
    /// Returns the arguments of a driver.
    pub fn job(&self, address: &str, seconds: f64) -> [String; 5] {
        let prefix = if self.server == GROWTH { "growth-" } else { "" };
        [
            address.to_owned(),
            format!("{prefix}{}", self.work),
            self.n.to_string(),
            format!("{seconds:.3}s"),
            self.size.to_string(),
        ]
    }

    /// Returns how many times as long as usual a round of this row is.
    pub fn length_factor(&self) -> f64 {
        if matches!(self.work, "sync-new" | "sync-batch") { 4.0 } else { 1.0 }
    }

    /// Whether the work is repeated for a given time.
    pub fn is_rate(&self) -> bool {
        let is_call = self.work.starts_with("sync-") || self.work.starts_with("pipe-");
        let is_repeated = is_call || self.is_recipe() || matches!(self.work, "beside" | "watch");
        is_repeated && self.server != GROWTH
    }

    fn is_recipe(&self) -> bool {
        matches!(self.work, "lock" | "lock-sessions" | "add" | "take" | "hold") || self.is_pool()
    }

    pub fn is_pool(&self) -> bool {
        self.work.starts_with("pool-")
    }

    /// Returns the repeated work that a client does in this row. A client without a call for many
    /// nodes makes one call for each, with 1,000 in flight.
    pub fn rate_for(&self, peer: &str) -> Option<Self> {
        let work = match self.work {
            // Only this crate's client remembers what it has read.
            "sync-first" | "sync-new" if peer != "ours" => {
                return Some(Self { work: "sync-get", ..self.clone() });
            }
            _ if self.is_rate() => return Some(self.clone()),
            "make" if peer != "ours" => "pipe-create",
            "get-many" if peer != "ours" => "pipe-get",
            _ => return None,
        };
        Some(Self { work, n: 1000, ..self.clone() })
    }

    /// Whether this row is measured for that client.
    pub fn is_for(&self, peer: &str) -> bool {
        let is_curator_or_kazoo = matches!(peer, "curator" | "kazoo");
        match self.work {
            _ if peer == "ours" => true,
            _ if self.server == GROWTH => false,
            // Debian's C client is built without TLS, and the other crates are not measured with it.
            _ if [PLAIN, TLS].contains(&self.server) => matches!(peer, "java" | "kazoo"),
            // They need seconds for the first takes of many consumers from a long queue.
            "take" | "hold" => is_curator_or_kazoo && self.n * self.size <= 200_000,
            "cache" | "caches" | "members" | "idle-pool" => is_curator_or_kazoo,
            _ if self.is_pool() => is_curator_or_kazoo,
            "registrations" => peer == "curator",
            _ if self.is_recipe() => {
                is_curator_or_kazoo || matches!(peer, "kezhuw-mt" | "kezhuw-ct" | "go")
            }
            _ if peer == "curator" => false,
            // Kazoo's driver hangs there.
            "inflight" => peer != "kazoo",
            "sync-names" => peer == "raw",
            "sync-exists" => peer.starts_with("kezhuw"),
            "sync-batch" | "walk" => {
                matches!(peer, "kezhuw-mt" | "kezhuw-ct" | "java" | "go" | "kazoo")
            }
            work if work.starts_with("pipe-") && !work.starts_with("pipe-mix") => true,
            _ => peer != "ours-batch",
        }
    }

    /// Returns the description of a published rate.
    pub fn name(&self) -> String {
        let n = grouped(self.n);
        let callers = match self.n {
            1 => "one thread".to_owned(),
            _ => format!("{n} threads of one client"),
        };
        let backlog = grouped(self.size);
        let work = match (self.work, self.n) {
            ("sync-get", 1) => format!("read, {callers}"),
            ("sync-get", _) => format!("repeated read, {callers}"),
            ("sync-first", _) => format!("first read, {callers}"),
            ("sync-new", _) => format!("random read, {n} threads of a new client"),
            ("sync-batch", _) => format!("{BATCH_LEN} reads and a write, {callers}"),
            ("walk", _) => format!("first walk, {n} nodes"),
            ("cache", _) => format!("filling a cache, {n} nodes"),
            ("get-many", _) => format!("first read, {n} nodes at once"),
            ("sync-set", _) => format!("write, {callers}"),
            ("pipe-get", _) => format!("repeated read, {n} in flight"),
            ("lock", _) => format!("lock, {callers}"),
            ("lock-sessions", _) => format!("lock, {n} separate clients"),
            ("add", _) => format!("counter, {callers}"),
            ("take", 1) => format!("queue of {backlog}, one consumer"),
            ("hold", 2..) => format!("locking queue of {backlog}, {n} separate clients"),
            ("pool-300", _) => format!("{n} workers, jobs of 0.3 s"),
            ("pool-1000", _) => format!("{n} workers, jobs of 1 s"),
            _ => return self.to_string(),
        };
        match delay_ms(self.server) {
            Some(delay) if self.server == FAR_DEBIAN => {
                format!("{delay} ms away, Debian's server: {work}")
            }
            Some(delay) => format!("{delay} ms away: {work}"),
            None if self.server == FSYNC => format!("fsync: {work}"),
            None => work,
        }
    }
}

/// Returns 10000 as 10,000.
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_shown_row_is_measured_and_can_be_selected() {
        assert!(README.iter().chain(&PLOT).all(|cell| published().contains(cell)));
        assert!(published().iter().all(|cell| all().contains(cell)));
    }
}
