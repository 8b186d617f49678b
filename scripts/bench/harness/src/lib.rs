//! The code that the benchmark, the other Rust clients' drivers and the counting gates share: the
//! null server, the measured clients, and the figures of one run.

pub mod checks;
pub mod cue;
pub mod failover;
pub mod latency;
pub mod measure;
pub mod nodes;
pub mod null_server;
#[cfg(feature = "ours")]
pub mod ours;
pub mod proxy;
pub mod raw;
pub mod wire;

use std::time::Duration;

pub type Result<T, E = Box<dyn std::error::Error + Send + Sync>> = std::result::Result<T, E>;

/// The exit status of a driver that has no such call.
pub const NO_SUCH_CALL: u8 = 64;

/// If this environment variable is set, a client uses TLS. It names a directory that
/// scripts/zk-certificates has made.
pub const TLS: &str = "ZK_BENCH_TLS";

/// One measurement, from the command line.
#[derive(Clone, Debug)]
pub struct Job {
    pub address: String,
    pub work: String,
    /// The number of threads, requests in flight or watches, depending on the work.
    pub n: usize,
    /// The measured time, after the warm-up.
    pub length: Duration,
    /// Bytes of data, number of children, or the backlog of a queue.
    pub size: usize,
}

impl Job {
    /// Reads `HOST:PORT WORK N LENGTH SIZE`.
    pub fn parse(args: &[&str]) -> Result<Self> {
        let [address, work, n, length, size] = args else {
            return Err("wanted: HOST:PORT WORK N LENGTH SIZE".into());
        };
        Ok(Self {
            address: (*address).to_owned(),
            work: (*work).to_owned(),
            n: n.parse()?,
            length: Duration::try_from_secs_f64(length.trim_end_matches('s').parse()?)?,
            size: size.parse()?,
        })
    }

    /// For the work "pool-N": the N milliseconds that a worker needs for each item.
    pub fn item_time(&self) -> Option<Duration> {
        Some(Duration::from_millis(self.work.strip_prefix("pool-")?.parse().ok()?))
    }

    /// For the work "pipe-mix-N": N, if each Nth request is a set and the others are gets.
    pub fn mix(&self) -> Option<usize> {
        self.work.strip_prefix("pipe-mix-")?.parse().ok()
    }
}

/// The error of a driver that has no such call.
#[derive(Debug)]
pub struct NoSuchCall;

impl std::fmt::Display for NoSuchCall {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("this client has no such call")
    }
}

impl std::error::Error for NoSuchCall {}

/// Ends a driver process.
pub fn exit(done: Result<()>) -> std::process::ExitCode {
    match done {
        Ok(()) => 0.into(),
        Err(error) if error.is::<NoSuchCall>() => NO_SUCH_CALL.into(),
        Err(error) => {
            eprintln!("{error}");
            1.into()
        }
    }
}
