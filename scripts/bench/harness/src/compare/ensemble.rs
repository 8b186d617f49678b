//! Three of Apache's servers, with the timings of its sample configuration.

use std::fs;
use std::net::TcpListener;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use zk_bench::Result;
use zookeeper_blocking::four_letter_word;

use crate::place::HOME;

pub(super) const MEMBERS: usize = 3;

pub(super) struct Ensemble {
    home: PathBuf,
    pub(super) addresses: Vec<String>,
    members: Vec<Child>,
}

impl Ensemble {
    pub(super) fn start() -> Result<Self> {
        let home = std::env::temp_dir().join(format!("zk-bench-{}-ensemble", std::process::id()));
        // Each member has a port for clients, one for the quorum, and one for elections.
        let ports = free_ports(3 * MEMBERS)?;
        let addresses = ports.iter().step_by(3).map(|port| format!("127.0.0.1:{port}")).collect();
        let mut ensemble = Self { home, addresses, members: vec![] };
        let mut script = Command::new(format!("{HOME}/../zk-server"));
        if !script.arg("prepare").arg(&ensemble.home).args(ports).status()?.success() {
            return Err("scripts/zk-server could not prepare the servers".into());
        }
        for index in 0..MEMBERS {
            // The last value of a key counts.
            let config = ensemble.file(index, "zoo.cfg");
            let timings = "tickTime=2000\ninitLimit=10\nsyncLimit=5\n";
            fs::write(&config, fs::read_to_string(&config)? + timings)?;
            ensemble.members.push(ensemble.spawn(index)?);
        }
        Ok(ensemble)
    }

    fn file(&self, index: usize, name: &str) -> PathBuf {
        self.home.join((index + 1).to_string()).join(name)
    }

    fn spawn(&self, index: usize) -> Result<Child> {
        let command = fs::read_to_string(self.file(index, "command"))?;
        let mut words = command.lines().filter(|word| !word.starts_with("-Dreadonlymode"));
        let log = fs::File::create(self.file(index, "log"))?;
        let mut java = Command::new(words.next().ok_or("the server's command is empty")?);
        Ok(java.args(words).stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log).spawn()?)
    }

    pub(super) fn signal(&self, index: usize, signal: Signal) -> Result<()> {
        Ok(kill(Pid::from_raw(i32::try_from(self.members[index].id())?), signal)?)
    }

    pub(super) fn restart(&mut self, index: usize) -> Result<()> {
        self.members[index].kill()?;
        self.members[index].wait()?;
        self.members[index] = self.spawn(index)?;
        Ok(())
    }

    /// Returns the value of one line of a member's reply to `srvr`.
    pub(super) fn status(&self, index: usize, name: &str) -> Option<String> {
        let text = four_letter_word(&self.addresses[index], "srvr", Duration::from_secs(2)).ok()?;
        Some(text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "))?.to_owned())
    }

    /// Waits until all members but `failed` serve and one of them leads. Returns that member.
    pub(super) fn await_leader(&self, failed: Option<usize>) -> Result<usize> {
        let deadline = Instant::now() + Duration::from_secs(90);
        while Instant::now() < deadline {
            let members = (0..MEMBERS).filter(|index| Some(*index) != failed);
            let modes: Option<Vec<_>> =
                members.map(|index| Some((index, self.status(index, "Mode")?))).collect();
            if let Some((index, _)) = modes.iter().flatten().find(|(_, mode)| mode == "leader") {
                return Ok(*index);
            }
            thread::sleep(Duration::from_millis(50));
        }
        Err("the servers have elected no leader".into())
    }
}

impl Drop for Ensemble {
    fn drop(&mut self) {
        for member in &mut self.members {
            let _ = member.kill();
            let _ = member.wait();
        }
        let _ = fs::remove_dir_all(&self.home);
    }
}

/// Returns ports below the range of outgoing connections, which could take a stopped member's port.
fn free_ports(count: usize) -> Result<Vec<String>> {
    let is_free = |port: &u16| TcpListener::bind(("127.0.0.1", *port)).is_ok();
    let ports = Vec::from_iter((9_200..10_000).filter(is_free).take(count));
    if ports.len() < count {
        return Err("too few ports are free".into());
    }
    Ok(ports.iter().map(u16::to_string).collect())
}
