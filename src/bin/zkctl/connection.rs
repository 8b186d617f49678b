//! Where the servers are, and how to connect to them.
//!
//! Each setting comes from its option, else from its environment variable, else from the profile,
//! else it has a default.

use std::path::PathBuf;
use std::sync::OnceLock;
use std::time::Duration;

use clap::Args;
use zookeeper_blocking::{Client, ClientBuilder, Sasl, Secret, Tls};

use crate::failure::Failure;
use crate::help::GLOBAL;
use crate::profile::Profile;

#[derive(Args, Clone, Debug, Default)]
#[command(next_help_heading = GLOBAL)]
pub(crate) struct ConnectionArgs {
    /// The servers: host[:port],host[:port]/chroot; zks:// before them means TLS [default:
    /// $ZKCTL_CONNECT or localhost:2181]
    #[arg(short = 'z', long, global = true, value_name = "SERVERS")]
    pub(crate) connect: Option<String>,

    /// Use the servers and options of this profile; `zkctl --help` shows one
    #[arg(long, global = true, value_name = "NAME", env = "ZKCTL_PROFILE", hide_env = true)]
    pub(crate) profile: Option<String>,

    /// How long to wait for a connection and for each answer [default: 30s]
    #[arg(long, global = true, value_name = "TIME", value_parser = duration, env = "ZKCTL_TIMEOUT", hide_env = true)]
    pub(crate) timeout: Option<Duration>,

    /// The session timeout to ask for [default: 10s]
    #[arg(long, global = true, value_name = "TIME", value_parser = duration)]
    pub(crate) session_timeout: Option<Duration>,

    /// Also use a server that is cut off from its ensemble; it only answers reads
    #[arg(long, global = true)]
    pub(crate) read_only: bool,

    /// Log in with the credentials in this file, one per line: sasl:USER:PASSWORD, kerberos (the
    /// ticket from kinit), or digest:USER:PASSWORD (as addauth does; this is not SASL)
    #[arg(long, global = true, value_name = "FILE")]
    pub(crate) auth_file: Option<PathBuf>,

    /// Trust only these CAs (PEM), and connect by TLS
    #[arg(long, global = true, value_name = "FILE")]
    pub(crate) ca: Option<PathBuf>,

    /// The client's certificate for TLS (PEM), and its key unless --key is given
    #[arg(long, global = true, value_name = "FILE")]
    pub(crate) cert: Option<PathBuf>,

    /// The key of the client's certificate (PEM)
    #[arg(long, global = true, value_name = "FILE", requires = "cert")]
    pub(crate) key: Option<PathBuf>,

    /// Read the TLS and SASL settings of a Java client from its properties file; see also --jaas
    #[arg(long, global = true, value_name = "FILE")]
    pub(crate) client_configuration: Option<PathBuf>,

    /// Log in as the JAAS file of a Java client says: with a password, a Kerberos keytab or a
    /// ticket
    #[arg(long, global = true, value_name = "FILE", env = "ZKCTL_JAAS", hide_env = true)]
    pub(crate) jaas: Option<PathBuf>,

    /// The content of the credentials file, kept for the next client: a pipe can be read only once.
    #[arg(skip)]
    pub(crate) credentials: OnceLock<Secret>,
}

/// The variable for the servers, and those of other tools.
const VARIABLES: [&str; 4] = ["ZKCTL_CONNECT", "ZOOKEEPER_SERVERS", "ZK_HOST", "ZKHOSTS"];

impl ConnectionArgs {
    /// Fills in the settings that only the profile has.
    pub(crate) fn with_profile(mut self) -> Result<Self, Failure> {
        let profile = Profile::load(self.profile.as_deref())?;
        // An explicitly chosen profile takes precedence over a variable, which may have been set
        // long ago.
        let chosen = profile.connect.clone().filter(|_| self.profile.is_some());
        self.connect = self
            .connect
            .or(chosen)
            .or_else(|| VARIABLES.iter().find_map(|name| std::env::var(name).ok()))
            .or(profile.connect);
        self.timeout = self.timeout.or(parsed("timeout", profile.timeout)?);
        self.session_timeout =
            self.session_timeout.or(parsed("session_timeout", profile.session_timeout)?);
        self.read_only |= profile.read_only;
        self.auth_file = self.auth_file.or(profile.auth_file);
        self.ca = self.ca.or(profile.ca);
        self.cert = self.cert.or(profile.cert);
        self.key = self.key.or(profile.key);
        self.client_configuration = self.client_configuration.or(profile.client_configuration);
        self.jaas = self.jaas.or(profile.jaas);
        Ok(self)
    }

    /// The servers and the chroot, as in a connect string.
    pub(crate) fn servers(&self) -> &str {
        self.connect.as_deref().unwrap_or("localhost:2181")
    }

    pub(crate) fn timeout(&self) -> Duration {
        self.timeout.unwrap_or(Duration::from_secs(30))
    }

    /// The client's options, for the servers of `connect`.
    pub(crate) fn builder(&self, connect: &str) -> Result<ClientBuilder, Failure> {
        let mut builder = Client::builder(connect)
            .connect_timeout(self.timeout())
            .call_timeout(self.timeout())
            .read_only(self.read_only);
        if let Some(timeout) = self.session_timeout {
            builder = builder.session_timeout(timeout);
        }
        if self.client_configuration.is_some() || self.jaas.is_some() {
            let path = |file: &Option<PathBuf>| file.clone().unwrap_or_default();
            builder = builder.java_config(path(&self.client_configuration), path(&self.jaas))?;
        }
        if self.ca.is_some() || self.cert.is_some() {
            builder = builder.tls(self.tls());
        }
        for line in self.credentials()?.lines().filter(|line| !line.trim().is_empty()) {
            builder = log_in(builder, line.trim())?;
        }
        Ok(builder)
    }

    fn tls(&self) -> Tls {
        let mut tls = Tls::new();
        if let Some(file) = &self.ca {
            tls = tls.ca_file(file);
        }
        if let Some(cert) = &self.cert {
            tls = tls.identity_files(cert, self.key.as_ref().unwrap_or(cert));
        }
        tls
    }

    /// Reads the credentials from a file or the environment, because every user of the machine can
    /// read arguments.
    fn credentials(&self) -> Result<String, Failure> {
        let Some(file) = &self.auth_file else {
            return Ok(std::env::var("ZKCTL_AUTH").unwrap_or_default());
        };
        if let Some(read) = self.credentials.get() {
            return Ok(String::from_utf8_lossy(read.expose()).into_owned());
        }
        let read =
            std::fs::read_to_string(file).map_err(|error| Failure::io(file.display(), error))?;
        self.credentials.get_or_init(|| Secret::from(&read));
        Ok(read)
    }
}

/// Adds `sasl:user:password`, `kerberos` or `scheme:credentials`.
fn log_in(builder: ClientBuilder, line: &str) -> Result<ClientBuilder, Failure> {
    if line == "kerberos" {
        return Ok(builder.sasl(Sasl::kerberos()));
    }
    let malformed = || {
        Failure::usage(
            "credentials must be sasl:USER:PASSWORD, kerberos, or SCHEME:CREDENTIALS such as \
             digest:USER:PASSWORD; for a keytab, use --jaas",
        )
    };
    let parts = line.split_once(':').filter(|(scheme, _)| *scheme != "kerberos");
    let (scheme, credential) = parts.ok_or_else(malformed)?;
    if scheme == "sasl" {
        let (user, password) = credential.split_once(':').ok_or_else(malformed)?;
        return Ok(builder.sasl(Sasl::digest(user, Secret::from(password))));
    }
    Ok(builder.auth(scheme, credential))
}

/// A TTL: as [`duration`], but a plain number is in milliseconds, as for zkCli.sh.
pub(crate) fn ttl(text: &str) -> Result<Duration, String> {
    text.parse().map(Duration::from_millis).or_else(|_| duration(text))
}

/// Reads `10s`, `1m 30s`, or a number of seconds.
pub(crate) fn duration(text: &str) -> Result<Duration, String> {
    if let Ok(seconds) = text.parse::<f64>() {
        return Duration::try_from_secs_f64(seconds).map_err(|error| error.to_string());
    }
    let time: jiff::SignedDuration =
        text.parse().map_err(|_| "expected a time such as 500ms, 10s or 1m30s")?;
    Duration::try_from(time).map_err(|_| "a time cannot be negative".into())
}

fn parsed(name: &str, text: Option<String>) -> Result<Option<Duration>, Failure> {
    let parse = |text: String| {
        duration(&text).map_err(|why| Failure::usage(format!("profile: {name}: {why}")))
    };
    text.map(parse).transpose()
}
