//! The rows of the recipes, the settings in which they are measured, and the ratios that are wanted.

use zk_bench::ours::families;

use crate::compare::peers::Peer;
use crate::compare::rows::{Cell, grouped};

/// The servers of the cells, and their titles. The first and the last are the same server.
pub const SETTINGS: [(&str, &str); 3] =
    [(REAL, "Without fsync"), (FSYNC, "With fsync"), (FAR, "With a round trip of 2 ms")];
pub const REAL: &str = "real";
pub const FSYNC: &str = "fsync";
pub const FAR: &str = "far";

/// The two ways to run the tasks of the crate `zookeeper-client`.
pub const TASKS: [&str; 2] = ["kezhuw-mt", "kezhuw-ct"];

/// The work, the number of threads or sessions, and the backlog.
type Key = (&'static str, usize, usize);

const WRITE: Key = ("sync-set", 1, 100);

/// The client that sends the fewest requests of a recipe on bare sockets, and its rows.
pub const FLOOR: &str = "raw";
const WITH_FLOOR: [Key; 3] = [("take", 1, 2_000), ("lock-sessions", 8, 0), ("lock", 64, 0)];

/// What a rate of this crate is divided by.
#[derive(Clone, Copy, Debug)]
pub enum Beside {
    /// This crate's rate in another row, with its description.
    Row(Key, &'static str),
    /// The better one of [`TASKS`].
    Tasks,
}

/// A row in one setting.
#[derive(Clone, Debug)]
pub struct Row {
    pub cell: Cell,
    /// The divisor, and the least ratio that is wanted without fsync and delay.
    pub wanted: Option<(Beside, f64)>,
}

pub fn rates(server: &'static str) -> Vec<Row> {
    use Beside::Tasks;
    let backlog = |work, size, name| Beside::Row((work, 1, size), name);
    let one = |work, size| Beside::Row((work, 1, size), "one session");
    let rows = [
        (WRITE, None),
        (("take", 1, 2_000), Some((Beside::Row(WRITE, "a blocking write"), 0.5))),
        (("take", 1, 20_000), Some((backlog("take", 2_000, "backlog of 2,000"), 0.8))),
        (("take", 1, 200_000), Some((backlog("take", 20_000, "backlog of 20,000"), 0.8))),
        (("take", 16, 2_000), Some((one("take", 2_000), 1.0))),
        (("take", 16, 20_000), Some((one("take", 20_000), 1.0))),
        (("hold", 1, 2_000), None),
        (("hold", 1, 20_000), Some((backlog("hold", 2_000, "backlog of 2,000"), 0.8))),
        (("hold", 16, 2_000), Some((one("hold", 2_000), 1.5))),
        (("hold", 16, 20_000), Some((one("hold", 20_000), 1.5))),
        (("add", 1, 0), Some((Tasks, 1.8))),
        (("add", 64, 0), Some((Tasks, 100.0))),
        (("lock", 1, 0), Some((Tasks, 1.1))),
        (("lock-sessions", 8, 0), Some((Tasks, 1.3))),
        (("lock", 64, 0), Some((Tasks, 2.5))),
        (("lock", 500, 0), Some((Tasks, 3.0))),
    ];
    rows.map(|(key, wanted)| Row { cell: cell(server, key), wanted }).to_vec()
}

pub fn cell(server: &'static str, (work, n, size): Key) -> Cell {
    Cell { server, work, n, size }
}

pub fn is_limit(row: &Cell) -> bool {
    *row == cell(row.server, WRITE)
}

/// By how much a row is measured longer than the others. Consumers that compete pause for up to a
/// second, and what they have missed costs requests only after that.
pub fn stretch(cell: &Cell) -> f64 {
    if matches!(cell.work, "take" | "hold") && cell.n > 1 { 4.0 } else { 1.0 }
}

/// The work that warms up a server.
pub fn warm_up() -> Vec<Cell> {
    [("pipe-set", 100, 100), ("sync-get", 8, 100), ("lock-sessions", 8, 0), ("add", 1, 0)]
        .map(|key| cell(REAL, key))
        .to_vec()
}

/// What a thousand recipes keep.
pub fn kept() -> Vec<Cell> {
    ["members", "registrations", "caches"].map(|work| cell(REAL, (work, 1000, 0))).to_vec()
}

/// The cells of a family, at its usual size and at ten times that.
pub fn growth(family: &families::Family) -> [Cell; 2] {
    [family.usual, family.usual * 10].map(|n| cell(GROWTH, (family.name, n, 0)))
}

/// Stands in the place of the server, which is the one without fsync.
pub const GROWTH: &str = "growth";

/// Whether a client is measured in a row.
pub fn is_for(cell: &Cell, peer: &Peer) -> bool {
    let is_queue = matches!(cell.work, "take" | "hold");
    match peer.name.as_str() {
        "ours" => true,
        FLOOR => cell.server == REAL && WITH_FLOOR.contains(&(cell.work, cell.n, cell.size)),
        _ if cell.server == GROWTH || is_limit(cell) => false,
        // They need seconds for the first takes from these queues.
        "curator" | "kazoo" if is_queue && cell.n * cell.size > 200_000 => false,
        "curator" | "kazoo" if cell.size == 200_000 => cell.server == REAL,
        "curator" => true,
        "kazoo" => cell.work != "registrations",
        // The number of the runtime's threads matters only where the client waits for nothing else.
        name if TASKS.contains(&name) => {
            matches!(cell.work, "add" | "lock" | "lock-sessions")
                && (name == TASKS[0] || cell.server == REAL)
        }
        _ => false,
    }
}

/// The description in the tables.
pub fn name(cell: &Cell) -> String {
    let (n, backlog) = (grouped(cell.n), grouped(cell.size));
    let sessions = if cell.n == 1 { String::new() } else { format!(", {n} sessions") };
    match (cell.work, cell.n) {
        ("sync-set", _) => "one blocking write".to_owned(),
        ("take", _) => format!("`Queue::take`, backlog of {backlog}{sessions}"),
        ("hold", _) => format!("`LockingQueue`, backlog of {backlog}{sessions}"),
        ("add", 1) => "`Counter::add`, one thread".to_owned(),
        ("add", _) => format!("`Counter::add`, {n} threads of one client"),
        ("lock", 1) => "`Lock`, alone".to_owned(),
        ("lock", _) => format!("`Lock`, {n} threads of one client"),
        ("lock-sessions", _) => format!("`Lock`{sessions}"),
        (work, _) => format!("{n} {work}"),
    }
}
