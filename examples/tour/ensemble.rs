//! The servers of the tour, and how to kill one of them.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use std::{env, fs};

use zookeeper_blocking::four_letter_word;
#[cfg(feature = "testing")]
use zookeeper_blocking::testing;

use crate::stage::Failure;

pub(crate) struct Ensemble {
    /// Each is `host:port`.
    pub(crate) hosts: Vec<String>,
    /// Empty, or a path.
    pub(crate) chroot: String,
    origin: Origin,
}

/// Who started the servers.
enum Origin {
    /// The tour, in its own process.
    #[cfg(feature = "testing")]
    Embedded(testing::Ensemble),
    /// `scripts/zk-server`, in this directory.
    Script(PathBuf),
    /// Somebody else, so the tour kills none.
    Foreign,
}

impl Ensemble {
    /// Uses the servers of a connect string.
    pub(crate) fn at(connect: &str) -> Self {
        Self::new(connect, Origin::Foreign)
    }

    /// Uses the servers of `scripts/demo` if that runs the tour. Otherwise starts three.
    pub(crate) fn own() -> Result<Self, Failure> {
        match (env::var("ZK_CONNECT"), env::var("ZK_DIR")) {
            (Ok(connect), Ok(dir)) => Ok(Self::new(&connect, Origin::Script(dir.into()))),
            _ => Self::embedded(),
        }
    }

    #[cfg(feature = "testing")]
    fn embedded() -> Result<Self, Failure> {
        // Sessions expire at a tick, and that of `scripts/zk-server` is as short.
        let tick = Duration::from_millis(500);
        let servers = testing::Ensemble::builder().members(3).tick(tick).start()?;
        Ok(Self::new(&servers.connect_string(), Origin::Embedded(servers)))
    }

    #[cfg(not(feature = "testing"))]
    fn embedded() -> Result<Self, Failure> {
        Err("no servers: add `--features testing`, give a connect string, or run scripts/demo"
            .into())
    }

    fn new(connect: &str, origin: Origin) -> Self {
        let (hosts, chroot) = connect.split_at(connect.find('/').unwrap_or(connect.len()));
        let hosts = hosts.split(',').map(str::to_owned).collect();
        Self { hosts, chroot: chroot.trim_end_matches('/').to_owned(), origin }
    }

    pub(crate) fn connect_string(&self) -> String {
        self.hosts.join(",") + &self.chroot
    }

    /// Says which servers these are.
    pub(crate) fn description(&self) -> &'static str {
        match self.origin {
            #[cfg(feature = "testing")]
            Origin::Embedded(_) => "the library's test servers, in this process",
            Origin::Script(_) => "Apache's servers",
            Origin::Foreign => "your servers",
        }
    }

    /// Returns whether the servers exist for the tour only.
    pub(crate) fn is_own(&self) -> bool {
        !matches!(self.origin, Origin::Foreign)
    }

    /// Returns the number of running servers.
    pub(crate) fn len(&self) -> usize {
        self.hosts.iter().filter(|server| mode(server).is_some()).count()
    }

    /// Kills the server at `address`, `127.0.0.1:port`, so that it cannot notify anybody. Returns
    /// what was done.
    pub(crate) fn kill(&self, address: &str) -> Result<String, Failure> {
        let mode = mode(address).ok_or("the server does not respond")?;
        match &self.origin {
            #[cfg(feature = "testing")]
            Origin::Embedded(servers) => {
                let member = servers.members().iter().find(|it| it.connect_string() == address);
                let member = member.ok_or("not one of the tour's servers")?;
                member.stop()?;
                Ok(format!("kills server {}, a {mode}", member.id()))
            }
            Origin::Script(dir) => {
                let (number, pid) = process_at(dir, address)?;
                // The `kill` built into the shell, because a minimal Debian has no other.
                let status = Command::new("sh").args(["-c", &format!("kill -9 {pid}")]).status()?;
                if !status.success() {
                    return Err("the server could not be killed".into());
                }
                Ok(format!("kill -9 {pid}: server {number}, a {mode}"))
            }
            Origin::Foreign => Err("not one of the tour's servers".into()),
        }
    }
}

/// Returns the number and the pid of a server. The number is also the name of its directory.
fn process_at(dir: &Path, address: &str) -> Result<(usize, u32), Failure> {
    for number in 1.. {
        let home = dir.join(number.to_string());
        let Ok(port) = fs::read_to_string(home.join("port")) else { break };
        if address.ends_with(&format!(":{}", port.trim())) {
            let pid = fs::read_to_string(home.join("pid"))?;
            return Ok((number, pid.trim().parse().map_err(|_| "the pid file has no pid")?));
        }
    }
    Err(format!("no server at {address} in ZK_DIR").into())
}

/// Returns the mode that a server reports, or `None` if it does not respond.
fn mode(address: &str) -> Option<String> {
    let answer = four_letter_word(address, "srvr", Duration::from_secs(2)).ok()?;
    answer.lines().find_map(|line| line.strip_prefix("Mode: ")).map(str::to_owned)
}
