//! The null server, or a real one, as a child process.

use std::fs;
use std::io::{BufRead, BufReader};
use std::net::TcpListener;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use crate::Result;

/// Ends with this value.
#[derive(Debug)]
pub struct Server {
    child: Child,
    pub address: String,
    /// The files of a real server.
    home: Option<PathBuf>,
}

impl Server {
    pub fn start() -> Result<Self> {
        let mut child =
            Command::new(std::env::current_exe()?).arg("serve").stdout(Stdio::piped()).spawn()?;
        let out = child.stdout.take().ok_or("no output")?;
        let mut address = String::new();
        BufReader::new(out).read_line(&mut address)?;
        Ok(Self { child, address: address.trim().to_owned(), home: None })
    }

    /// Starts Apache's server as the tests do. It serves within a few seconds.
    pub fn real() -> Result<Self> {
        let home = std::env::temp_dir().join(format!("zk-gates-{}", std::process::id()));
        let address = TcpListener::bind("127.0.0.1:0")?.local_addr()?;
        let mut prepare = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../../zk-server"));
        if !prepare.arg("prepare").arg(&home).arg(address.port().to_string()).status()?.success() {
            return Err("scripts/zk-server cannot prepare a server".into());
        }
        // Long sessions have few heartbeats, which would be counted.
        let config = home.join("1/zoo.cfg");
        fs::write(&config, fs::read_to_string(&config)? + "maxSessionTimeout=80000\n")?;
        let command = fs::read_to_string(home.join("1/command"))?;
        let mut words = command.lines();
        let mut java = Command::new(words.next().ok_or("no command")?);
        let child = java.args(words).stdout(Stdio::null()).stderr(Stdio::null()).spawn()?;
        Ok(Self { child, address: address.to_string(), home: Some(home) })
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
        let _ = self.home.as_ref().map(fs::remove_dir_all);
    }
}
