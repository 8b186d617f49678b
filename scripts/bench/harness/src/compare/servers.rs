//! The servers: the null server, and real ones.

use std::collections::BTreeMap;
use std::fs;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use zk_bench::Result;
use zk_bench::proxy::Proxy;

use super::driver::Driver;
use crate::place::Place;
use crate::rows::{Cell, DEBIAN, DISTANCES, FSYNC, GROWTH, NULL, PLAIN, REAL, TLS};

pub(super) struct Servers {
    pub(super) null: Driver,
    null_address: String,
    /// The proxies of [`DISTANCES`], by their names.
    far: BTreeMap<&'static str, Proxy>,
    /// By their [`host`] names.
    pub(super) real: BTreeMap<&'static str, Real>,
}

impl Servers {
    /// Starts the servers of these cells.
    pub(super) fn start(place: &Place, cells: &[Cell]) -> Result<Self> {
        let exe = std::env::current_exe()?.to_string_lossy().into_owned();
        let mut null = Driver::spawn(place.command(&[exe, "null-server".to_owned()]))?;
        let null_address = null.line(Duration::from_secs(5)).map_err(|_| "no null server")?;
        let mut real = BTreeMap::new();
        for name in [REAL, FSYNC, TLS, DEBIAN] {
            if cells.iter().any(|cell| host(cell.server) == name) {
                real.insert(name, Real::start(name)?);
            }
        }
        let mut far = BTreeMap::new();
        for (name, host, delay_ms) in DISTANCES {
            if let Some(real) = real.get(host) {
                far.insert(name, Proxy::start(&real.address, Duration::from_millis(delay_ms))?);
            }
        }
        Ok(Self { null, null_address, far, real })
    }

    pub(super) fn address(&self, server: &'static str) -> Result<&str> {
        Ok(match self.far.get(server) {
            Some(proxy) => &proxy.address,
            None if server == NULL => &self.null_address,
            None => &self.real.get(host(server)).ok_or("there is no real server")?.address,
        })
    }

    /// Returns the certificates for a client, if it is to use TLS.
    pub(super) fn certificates(&self, cell: &Cell) -> Option<PathBuf> {
        Some(self.real.get(TLS).filter(|_| cell.server == TLS)?.home.join(CERTIFICATES))
    }
}

/// Returns the name of the server that has the nodes of a cell with this server.
pub(super) fn host(server: &'static str) -> &'static str {
    match server {
        GROWTH => REAL,
        PLAIN => TLS,
        _ => DISTANCES.into_iter().find(|(name, ..)| *name == server).map_or(server, |it| it.1),
    }
}

/// A real server with a heap of the usual size, on a free loopback port.
pub(super) struct Real {
    child: Child,
    pub(super) address: String,
    home: PathBuf,
}

impl Real {
    fn start(kind: &str) -> Result<Self> {
        let name = format!("zk-bench-{}-{kind}", std::process::id());
        let home = std::env::temp_dir().join(name);
        fs::create_dir_all(&home)?;
        let port = TcpListener::bind("127.0.0.1:0")?.local_addr()?.port();
        let config = home.join("zoo.cfg");
        fs::write(
            &config,
            format!(
                "tickTime=2000\ndataDir={}\nclientPort={port}\nclientPortAddress=127.0.0.1\n\
                 admin.enableServer=false\nmaxClientCnxns=0\n4lw.commands.whitelist=*\n{}",
                home.join("data").display(),
                if kind == TLS { secure(&home.join(CERTIFICATES))? } else { String::new() }
            ),
        )?;
        let log = fs::File::create(home.join("log"))?;
        let child = Command::new("java")
            .args(["-Xms1g", "-Xmx2g"])
            .args((kind != FSYNC).then_some("-Dzookeeper.forceSync=no"))
            // A snapshot during a cell would count as part of it.
            .arg("-Dzookeeper.snapCount=100000000")
            .args(["-cp", &class_path(kind)?])
            .arg("org.apache.zookeeper.server.quorum.QuorumPeerMain")
            .arg(&config)
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log)
            .spawn()?;
        let server = Self { child, address: format!("127.0.0.1:{port}"), home };
        let deadline = Instant::now() + Duration::from_secs(60);
        while !server.say("srvr").is_ok_and(|answer| answer.contains("Mode:")) {
            if Instant::now() > deadline {
                return Err("the real server does not serve".into());
            }
            thread::sleep(Duration::from_millis(100));
        }
        Ok(server)
    }

    /// Returns the reply to a four-letter word.
    fn say(&self, word: &str) -> Result<String> {
        let mut stream = TcpStream::connect(&self.address)?;
        stream.set_read_timeout(Some(Duration::from_secs(2)))?;
        stream.write_all(word.as_bytes())?;
        let mut answer = String::new();
        stream.read_to_string(&mut answer)?;
        Ok(answer)
    }

    /// Returns the release that the server reports, such as "3.9.5".
    pub(super) fn release(&self) -> Result<String> {
        let answer = self.say("srvr")?;
        let version = answer.lines().find_map(|line| line.strip_prefix("Zookeeper version: "));
        Ok(version.and_then(|it| it.split(['-', ',']).next()).ok_or("no version")?.to_owned())
    }

    /// Returns the number of watches on the server.
    pub(super) fn watches(&self) -> Result<f64> {
        let answer = self.say("mntr")?;
        let count = answer.lines().find_map(|line| line.strip_prefix("zk_watch_count"));
        Ok(count.and_then(|count| count.trim().parse().ok()).ok_or("no watch count")?)
    }

    /// Warms up the server's just-in-time compiler with this work, on all CPUs.
    pub(super) fn warm(&self, works: &[Cell], seconds: f64) -> Result<()> {
        eprintln!("warming up a server");
        for cell in works {
            let warm = Command::new(std::env::current_exe()?)
                .args(["client", "ours"])
                .args(cell.job(&self.address, seconds))
                .stdin(Stdio::null())
                .stdout(Stdio::null())
                .status()?;
            if !warm.success() {
                return Err("the real server could not be warmed".into());
            }
        }
        Ok(())
    }

    pub(super) fn pin(&self, place: &Place) -> Result<()> {
        place.take(self.child.id())
    }
}

impl Drop for Real {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
        let _ = fs::remove_dir_all(&self.home);
    }
}

const CERTIFICATES: &str = "certificates";

/// Creates certificates. Returns the lines of the configuration with which a server also accepts TLS at
/// its port, from clients with a certificate.
fn secure(certificates: &Path) -> Result<String> {
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/../../zk-certificates");
    if !Command::new(script).arg(certificates).status()?.success() {
        return Err("no certificates".into());
    }
    let dir = certificates.display();
    Ok(format!(
        "serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory\n\
         client.portUnification=true\nssl.clientAuth=need\n\
         ssl.keyStore.location={dir}/server.pem\nssl.trustStore.location={dir}/ca.crt\n\
         ssl.trustStore.type=PEM\n\
         authProvider.x509=org.apache.zookeeper.server.auth.X509AuthenticationProvider\n"
    ))
}

/// Debian's jars, or those of an unpacked release at ZOOKEEPER_HOME.
fn class_path(kind: &str) -> Result<String> {
    let home = if kind == DEBIAN { None } else { std::env::var_os("ZOOKEEPER_HOME") };
    let Some(home) = home else {
        // The manifest of the first one names all others, except these.
        let jars = ["zookeeper", "slf4j-simple", "netty-codec", "netty-resolver"];
        let jars = jars.iter().chain(&["netty-transport-native-unix-common"]);
        let jars: Vec<String> = jars.map(|name| format!("/usr/share/java/{name}.jar")).collect();
        return Ok(jars.join(":"));
    };
    let home = Path::new(&home);
    let mut jars = vec![home.join("conf")];
    for dir in [home.to_path_buf(), home.join("lib")] {
        for entry in fs::read_dir(dir)? {
            let path = entry?.path();
            if path.extension().is_some_and(|ext| ext == "jar") {
                jars.push(path);
            }
        }
    }
    let jars: Vec<String> = jars.iter().map(|path| path.to_string_lossy().into_owned()).collect();
    Ok(jars.join(":"))
}
