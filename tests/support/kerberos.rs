//! A Kerberos KDC for one test, prepared by `scripts/zk-kerberos`.

use std::ffi::OsString;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Mutex;
use std::time::Duration;

use super::ports;
use super::process::{self, signal};
use super::server::{Ward, temporary_directory};
use super::wait::eventually;

/// A key distribution centre, which knows the service `zookeeper/localhost` and the users `alice`
/// and `bob`.
#[derive(Debug)]
pub struct Kdc {
    home: PathBuf,
    process: Mutex<Option<Ward>>,
}

/// Runs `body` with a KDC whose tickets last for `lifetime` ("1d", "5s"), in a process of its own
/// (see [`process::alone`]): the Kerberos library gets its configuration and its tickets from the
/// variables `KRB5_CONFIG` and `KRB5CCNAME`, which are those of a whole process.
#[track_caller]
pub fn with_kdc(name: &str, lifetime: &str, body: impl FnOnce(&Kdc)) {
    with_kdc_and(name, lifetime, Vec::new, body);
}

/// The same, with further environment variables.
#[track_caller]
pub fn with_kdc_and(
    name: &str,
    lifetime: &str,
    more: impl FnOnce() -> Vec<(&'static str, OsString)>,
    body: impl FnOnce(&Kdc),
) {
    let environment = || {
        let home = temporary_directory();
        let cache = format!("FILE:{}", home.join("tickets").display());
        let own =
            vec![("KRB5_CONFIG", home.join("krb5.conf").into()), ("KRB5CCNAME", cache.into())];
        [own, more()].concat()
    };
    process::alone_with(name, environment, || {
        let config = std::env::var_os("KRB5_CONFIG").expect("as set above");
        let home = Path::new(&config).parent().expect("a directory").to_owned();
        body(&Kdc::start(home, lifetime));
    });
}

impl Kdc {
    fn start(home: PathBuf, lifetime: &str) -> Self {
        let kdc = Self { home, process: Mutex::new(None) };
        for _ in 0..5 {
            let mut command = Command::new("bash");
            let script = crate::repository().join("scripts/zk-kerberos");
            command.arg(script).arg(&kdc.home).arg(ports::free(1)[0].to_string()).arg(lifetime);
            let output = command.stdin(Stdio::null()).output().expect("bash");
            let said = String::from_utf8_lossy(&output.stderr);
            assert!(output.status.success(), "no KDC to test with\n{said}");
            if kdc.launch() {
                return kdc;
            }
        }
        panic!("the KDC does not start:\n{}", kdc.log());
    }

    /// The key of a user: `alice` or `bob`.
    pub fn keytab(&self, user: &str) -> PathBuf {
        self.home.join(format!("{user}.keytab"))
    }

    /// The directory that `scripts/zk-kerberos` wrote.
    pub(super) fn home(&self) -> &Path {
        &self.home
    }

    /// What `kinit` does for a user who types a password: a ticket in the cache of this process.
    #[track_caller]
    pub fn kinit(&self, user: &str) {
        self.kinit_in(user, &std::env::var("KRB5CCNAME").expect("set by `with_kdc`"));
    }

    /// The same, with another cache.
    #[track_caller]
    pub fn kinit_in(&self, user: &str, cache: &str) {
        let mut command = Command::new("kinit");
        command.args(["-c", cache, "-k"]).arg("-t").arg(self.keytab(user)).arg(user);
        let output = command.output().expect("kinit");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    }

    /// Has the clients ask the name server for the names of hosts, as they do by default.
    pub fn canonicalize_hosts(&self) {
        let file = self.home.join("krb5.conf");
        let text = fs::read_to_string(&file).expect("as prepared");
        let text = text
            .replace("hostname = false", "hostname = true")
            .replace("rdns = false", "rdns = true");
        fs::write(file, text).expect("our own file");
    }

    /// Runs a command of `kadmin`, and returns what it prints.
    #[track_caller]
    pub fn admin(&self, query: &str) -> String {
        let mut command = Command::new("bash");
        command.args(["-c", r#"PATH=$PATH:/usr/sbin kadmin.local -q "$0""#, query]);
        let output =
            command.env("KRB5_KDC_PROFILE", self.home.join("kdc.conf")).output().expect("bash");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8_lossy(&output.stdout).into_owned()
    }

    /// Gives a principal a new key, which replaces all others in this keytab.
    #[track_caller]
    pub fn new_key(&self, principal: &str, keytab: &Path) {
        let new = keytab.with_extension("new");
        self.admin(&format!("ktadd -k {} {principal}", new.display()));
        fs::rename(new, keytab).expect("our own directory");
    }

    /// How many tickets for services the KDC was asked for since its start.
    pub fn service_tickets(&self) -> usize {
        self.log().matches("TGS_REQ").count()
    }

    /// How many logins the KDC was asked for since its start.
    pub fn logins(&self) -> usize {
        self.log().matches("AS_REQ").count()
    }

    /// From now on connections to the KDC are accepted, and no request is answered.
    pub fn pause(&self) {
        process::pause(self.pid());
    }

    pub fn resume(&self) {
        signal(self.pid(), "CONT");
    }

    /// From now on connections to the KDC are refused.
    pub fn stop(&self) {
        *self.process.lock().expect("no panic in here") = None;
    }

    /// Starts it again after [`Self::stop`].
    #[track_caller]
    pub fn restart(&self) {
        self.stop();
        assert!(self.launch(), "the KDC does not start again:\n{}", self.log());
    }

    fn pid(&self) -> u32 {
        self.process.lock().expect("no panic in here").as_ref().expect("a running KDC").id()
    }

    /// Whether it runs: another process may have its port.
    fn launch(&self) -> bool {
        let words = fs::read_to_string(self.home.join("command")).expect("as prepared");
        let mut words = words.lines();
        let log = File::create(self.home.join("log")).expect("our own directory");
        let mut command = Command::new(words.next().expect("a program"));
        command.args(words).stdin(Stdio::null()).stdout(Stdio::null()).stderr(log);
        let mut process = Ward::start(&mut command);
        let mut runs = false;
        eventually("the KDC runs or has ended", Duration::from_secs(30), || {
            runs = self.log().contains("commencing operation");
            runs || process.try_wait().expect("our own child").is_some()
        });
        *self.process.lock().expect("no panic in here") = runs.then_some(process);
        runs
    }

    fn log(&self) -> String {
        fs::read_to_string(self.home.join("log")).unwrap_or_default()
    }
}
