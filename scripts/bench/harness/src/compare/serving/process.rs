//! Starts a server, and waits for its first answer.

use std::fmt;
use std::fs::{self, File};
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::PathBuf;
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use zk_bench::wire::{EXISTS, OK, connect_request, int, long, request, text};
use zk_bench::{Result, cue};
use zookeeper_blocking::testing::Server;

use super::TIMEOUT;
use crate::compare::driver::Driver;
use crate::compare::servers::class_path;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Jvm,
    TunedJvm,
    InProcess,
    Serve,
    ServeWithData,
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Jvm => "JVM",
            Self::TunedJvm => "JVM, tuned",
            Self::InProcess => "in process",
            Self::Serve => "zkctl serve",
            Self::ServeWithData => "zkctl serve --data",
        })
    }
}

/// A server that has answered. Dropping it kills it, and then deletes its files.
pub(super) struct Process {
    pub(super) driver: Driver,
    pub(super) address: String,
    pub(super) first_answer: Duration,
    kind: Kind,
    words: Vec<String>,
    home: Home,
}

struct Home(PathBuf);

impl Drop for Home {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

impl Process {
    pub(super) fn start(kind: Kind, zkctl: &str) -> Result<Self> {
        let port = TcpListener::bind("127.0.0.1:0")?.local_addr()?.port().to_string();
        let home = std::env::temp_dir().join(format!("zk-bench-{}-{port}", std::process::id()));
        fs::create_dir(&home)?;
        let home = Home(home);
        let (directory, address) = (home.0.display(), format!("127.0.0.1:{port}"));
        let (config, data) = (format!("{directory}/zoo.cfg"), format!("{directory}/data"));
        let owned = |words: &[&str]| words.iter().map(|word| (*word).to_owned()).collect();
        let words = match kind {
            Kind::Jvm => {
                let settings = format!(
                    "dataDir={data}\nclientPort={port}\nclientPortAddress=127.0.0.1\n\
                     admin.enableServer=false\nforceSync=no\n"
                );
                fs::write(&config, settings)?;
                let main = "org.apache.zookeeper.server.quorum.QuorumPeerMain";
                owned(&["java", "-cp", &class_path()?, main, &config])
            }
            Kind::TunedJvm => {
                let script = concat!(env!("CARGO_MANIFEST_DIR"), "/../../zk-server");
                if !Command::new(script).arg("prepare").arg(&home.0).arg(&port).status()?.success()
                {
                    return Err("zk-server prepare has failed".into());
                }
                fs::read_to_string(home.0.join("1/command"))?.lines().map(str::to_owned).collect()
            }
            Kind::InProcess => {
                owned(&[&std::env::current_exe()?.to_string_lossy(), "serve", IN_PROCESS])
            }
            Kind::Serve => owned(&[zkctl, "serve", "--listen", &address]),
            Kind::ServeWithData => owned(&[zkctl, "serve", "--listen", &address, "--data", &data]),
        };
        Self::spawn(kind, words, address, home)
    }

    /// Kills the server, and starts it with the files that it has left.
    pub(super) fn restart(self) -> Result<Self> {
        drop(self.driver);
        Self::spawn(self.kind, self.words, self.address, self.home)
    }

    fn spawn(kind: Kind, words: Vec<String>, mut address: String, home: Home) -> Result<Self> {
        let log = home.0.join("log");
        let mut command = Command::new(&words[0]);
        command.args(&words[1..]).stderr(File::create(&log)?);
        let start = Instant::now();
        let mut driver = Driver::spawn(command)?;
        let first_answer = if kind == Kind::InProcess {
            let line = driver.line(TIMEOUT).map_err(|ended| format!("{kind}: {ended:?}"))?;
            let (at, nanos) = line.split_once(' ').ok_or("no address and time")?;
            at.clone_into(&mut address);
            Duration::from_nanos(nanos.parse()?)
        } else {
            // A JVM that is still starting may accept a connection and never answer it.
            while let Err(error) = ask(&address, Duration::from_millis(20)) {
                if start.elapsed() > TIMEOUT {
                    return Err(format!("{kind}: {error}\n{}", fs::read_to_string(log)?).into());
                }
                thread::sleep(start.elapsed() / 100);
            }
            start.elapsed()
        };
        Ok(Self { driver, address, first_answer, kind, words, home })
    }

    pub(super) fn resident_bytes(&self) -> Result<f64> {
        Ok(self.driver.memory()?.rss_kib as f64 * 1024.0)
    }

    pub(super) fn version(&self) -> Result<String> {
        let answer = zookeeper_blocking::four_letter_word(&self.address, "srvr", TIMEOUT)?;
        let version = answer.lines().find_map(|line| line.strip_prefix("Zookeeper version: "));
        Ok(version.and_then(|version| version.split('-').next()).ok_or("no version")?.to_owned())
    }
}

/// The argument with which this program is the server "in process".
pub(super) const IN_PROCESS: &str = "in-process";

/// Starts a server, and prints its address and the nanoseconds until its first answer.
pub(super) fn in_process() -> Result<()> {
    let start = Instant::now();
    let server = Server::start()?;
    ask(&server.connect_string(), TIMEOUT)?;
    cue::say(&format!("{} {}", server.address(), start.elapsed().as_nanos()))?;
    cue::wait_end()
}

/// Opens a session, and asks whether the root exists.
fn ask(address: &str, patience: Duration) -> Result<()> {
    let mut stream = TcpStream::connect(address)?;
    stream.set_nodelay(true)?;
    stream.set_read_timeout(Some(patience))?;
    let mut exchange = |request: &[u8]| -> Result<Vec<u8>> {
        stream.write_all(request)?;
        let mut len = [0; 4];
        stream.read_exact(&mut len)?;
        let mut reply = vec![0; usize::from(u16::try_from(i32::from_be_bytes(len))?)];
        stream.read_exact(&mut reply)?;
        Ok(reply)
    };
    let session = long(&exchange(&connect_request(0, &[0; 16], 0))?, 8);
    let reply = exchange(&request(1, EXISTS, &[&text(b"/"), &[0]]))?;
    if session != 0 && int(&reply, 12) == OK { Ok(()) } else { Err("a wrong answer".into()) }
}
