//! Where the servers are, and how to connect to them.
//!
//! Each setting comes from its option, else from its environment variable, else from the profile,
//! else it has a default. The profile is consulted again for each connection, because its
//! credentials and its ban on writes apply only to its own servers. Its passwords come before those
//! of the environment, and so do its credentials if the user has named the profile.

pub(crate) mod connect_string;
mod credentials;
pub(crate) mod existence;
mod in_profile;
mod java;
pub(crate) mod max_buffer;
pub(crate) mod profile;
mod read_once;
pub(crate) mod retry;
pub(crate) mod secrets;
mod tls;

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Once};
use std::time::Duration;

use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Args, Command};
use zeroize::Zeroizing;
use zookeeper_blocking::{Client, ClientBuilder, Tls};

use connect_string::{check_no_credentials, split_servers};
use credentials::AddedLogins;
use in_profile::ActiveProfile;
use profile::Profiles;
use secrets::up_to_colon;
use tls::TlsArgs;

use crate::failure::Failure;
use crate::failure::login_hints;
use crate::files::text_file;
use crate::text::escape::Stderr;
use crate::text::help::GLOBAL;
use crate::text::home::expand;
use crate::text::units::{buffer_size, duration};

#[derive(Args, Clone, Debug, Default)]
#[command(next_help_heading = GLOBAL)]
pub(crate) struct ConnectionArgs {
    /// The servers: host[:port],host[:port]/chroot. For TLS, put zks:// before them [default:
    /// $ZKCTL_CONNECT or localhost:2181]
    #[arg(short = 'z', long, global = true, value_name = "SERVERS")]
    pub(crate) connect: Option<String>,

    /// Use the servers and options of this profile
    ///
    /// Its credentials are sent only to its own servers. `zkctl help profiles` shows how to define
    /// one.
    #[arg(long, global = true, value_name = "NAME", env = "ZKCTL_PROFILE", hide_env = true)]
    pub(crate) profile: Option<String>,

    /// How long to wait for a connection and for each reply [default: 30s]
    ///
    /// Without this option, status and 4lw wait 5s for their replies.
    #[arg(long, global = true, value_name = "TIME", value_parser = duration, env = "ZKCTL_TIMEOUT", hide_env = true)]
    pub(crate) timeout: Option<Duration>,

    /// The session timeout to ask for, which is how long a dead holder keeps its lock
    ///
    /// The servers may grant a shorter or a longer one. The default is 30s in scripts, in the
    /// shell, and when lock, elect, queue take, barrier, party, service, watch or ui hold something
    /// or wait. Otherwise it is 10s.
    #[arg(long, global = true, value_name = "TIME", value_parser = duration)]
    pub(crate) session_timeout: Option<Duration>,

    /// The largest request that the servers accept (their jute.maxbuffer), such as 10M. A server
    /// closes the connection if a request exceeds its own limit. A value above 64M also raises
    /// zkctl's limits for replies and for data from files [default: 1048575]
    #[arg(long, global = true, value_name = "SIZE", value_parser = buffer_size, env = max_buffer::VARIABLE, hide_env = true)]
    pub(crate) max_buffer: Option<usize>,

    /// Also use a server that is cut off from its ensemble, and so serves only reads. To prevent
    /// writes, use --no-writes instead
    #[arg(long, global = true)]
    pub(crate) read_only: bool,

    /// Reject every write
    ///
    /// This includes the four-letter words that change a server. A command that zkctl runs gets
    /// $ZKCTL_NO_WRITES.
    #[arg(long, global = true)]
    no_writes: bool,

    /// Authenticate with the lines of this file: sasl:USER:PASSWORD, kerberos or
    /// digest:USER:PASSWORD
    ///
    /// kerberos uses the ticket from kinit, and digest authenticates as addauth does, without SASL.
    /// Lines that begin with # are comments, and spaces at the end of a line are dropped. The file
    /// may have up to 100 credentials.
    #[arg(long, global = true, value_name = "FILE")]
    auth_file: Option<PathBuf>,

    #[command(flatten)]
    tls: TlsArgs,

    /// Read the TLS and SASL settings from a Java client's properties file, or from Kafka's
    /// server.properties; see also --jaas. A jute.maxbuffer in the file raises the default of
    /// --max-buffer. Kafka's name for this option, -zk-tls-config-file, works too
    #[arg(long, global = true, value_name = "FILE")]
    client_configuration: Option<PathBuf>,

    /// Authenticate with the password, Kerberos keytab or ticket that this JAAS file of a Java
    /// client names
    #[arg(long, global = true, value_name = "FILE", env = "ZKCTL_JAAS", hide_env = true)]
    jaas: Option<PathBuf>,

    /// The options of this group that are on the command line, such as `--cert`.
    #[arg(skip)]
    pub(crate) typed: Vec<String>,

    /// The logins of `addauth`, for further clients of the same servers.
    #[arg(skip)]
    pub(crate) added_logins: AddedLogins,

    /// The default of `max_buffer`, from the profile or the Java client's properties.
    #[arg(skip)]
    configured_buffer: Option<usize>,

    #[arg(skip)]
    in_profile: Arc<ActiveProfile>,
}

/// With a longer session, `--timeout 10s` would end before the client leaves a frozen server.
const DEFAULT_SESSION_TIMEOUT: Duration = Duration::from_secs(10);

/// The environment variables that name the servers: zkctl's own, then the variables of other tools.
const CONNECT_VARIABLES: [&str; 4] = ["ZKCTL_CONNECT", "ZOOKEEPER_SERVERS", "ZK_HOST", "ZKHOSTS"];

const NO_WRITES_VARIABLE: &str = "ZKCTL_NO_WRITES";

impl ConnectionArgs {
    /// Fills in [`typed`](Self::typed).
    pub(crate) fn record_typed(&mut self, matches: &ArgMatches) {
        let is_typed = |option: &&Arg| {
            matches.value_source(option.get_id().as_str()) == Some(ValueSource::CommandLine)
        };
        let definition = Self::augment_args(Command::new("zkctl"));
        let typed = definition.get_arguments().filter(is_typed).filter_map(Arg::get_long);
        self.typed = typed.map(|name| format!("--{name}")).collect();
    }

    /// Reads the profile, and chooses the servers.
    pub(crate) fn with_profile(mut self) -> Result<Self, Failure> {
        let Profiles { chosen, timeout, session_timeout, max_buffer, banned } =
            Profiles::load(self.profile.as_deref())?;
        // An explicitly chosen profile takes precedence over a variable, which may have been set
        // long ago.
        let is_named = self.profile.is_some();
        if self.connect.is_none() && is_named {
            self.connect.clone_from(&chosen.connect);
        }
        self.connect = self
            .connect
            // `check_servers` refuses a value that is not UTF-8, but only if a command uses it.
            .or_else(|| Some(connect_variable()?.1.to_string_lossy().into_owned()))
            .or_else(|| chosen.connect.clone());
        self.timeout = self.timeout.or(timeout);
        self.session_timeout = self.session_timeout.or(session_timeout);
        let properties = self.client_configuration.as_ref().map(expand);
        let properties = properties.or_else(|| chosen.client_configuration.clone());
        self.configured_buffer = max_buffer.or_else(|| max_buffer::of_java(&properties?));
        self.read_only |= chosen.read_only;
        self.no_writes |= std::env::var_os(NO_WRITES_VARIABLE).is_some_and(|value| {
            !["", "0", "false", "no", "off"].iter().any(|off| value.eq_ignore_ascii_case(off))
        });
        self.in_profile = Arc::new(ActiveProfile::new(chosen, is_named, self.servers(), banned));
        Ok(self)
    }

    /// Returns the same options for other servers, without the logins of `addauth`.
    pub(crate) fn at(&self, servers: &str) -> Self {
        Self { connect: Some(servers.to_owned()), ..self.for_new_session() }
    }

    /// Returns the same options without the logins of `addauth`, which end with their session.
    pub(crate) fn for_new_session(&self) -> Self {
        Self { added_logins: AddedLogins::default(), ..self.clone() }
    }

    /// Returns the servers and options of another profile. Only `--no-writes` and `--max-buffer`
    /// carry over from `self`.
    pub(crate) fn of_profile(&self, name: &str) -> Result<Self, Failure> {
        let Self { no_writes, max_buffer, .. } = *self;
        Self { profile: Some(name.to_owned()), no_writes, max_buffer, ..Self::default() }
            .with_profile()
    }

    /// The servers and the chroot, as in a connect string.
    pub(crate) fn servers(&self) -> &str {
        self.connect.as_deref().unwrap_or("localhost:2181")
    }

    /// Refuses [`servers`](Self::servers) if they have a password, or if they come from a variable
    /// that is not UTF-8.
    pub(crate) fn check_servers(&self) -> Result<(), Failure> {
        if let Some((name, value)) = connect_variable()
            && value.to_str().is_none()
            && value.to_string_lossy() == self.servers()
        {
            return Err(Failure::usage(format!("${name} is not UTF-8")));
        }
        check_no_credentials(self.servers())
    }

    pub(crate) fn timeout(&self) -> Duration {
        self.timeout.unwrap_or(Duration::from_secs(30))
    }

    /// The servers' `jute.maxbuffer`, if any setting names it.
    pub(crate) fn buffer_size(&self) -> Option<usize> {
        self.max_buffer.or(self.configured_buffer)
    }

    /// Whether nothing may be changed on the servers.
    pub(crate) fn forbids_writes(&self) -> bool {
        self.no_writes || self.in_profile.bans(self.servers())
    }

    /// The environment variables that pass `--no-writes` on to a zkctl in a child process. A
    /// profile's ban is not passed on: it applies only to certain servers, and the child reads the
    /// profile itself.
    pub(crate) fn child_variables(&self) -> Vec<(&'static str, &'static str)> {
        if self.no_writes { vec![(NO_WRITES_VARIABLE, "1")] } else { Vec::new() }
    }

    /// The client's options. `connect` names the same servers as `self`, with any chroot.
    pub(crate) fn builder(&self, connect: &str) -> Result<ClientBuilder, Failure> {
        Self { connect: Some(connect.to_owned()), ..self.clone() }.builder_via(connect)
    }

    /// Opens another session on the same servers, which sees the nodes outside of the chroot too.
    pub(crate) fn connect_without_chroot(&self) -> Result<Client, Failure> {
        Ok(self.builder(split_servers(self.servers()).0)?.connect()?)
    }

    /// The client's options for one server of the ensemble, as its configuration names it.
    pub(crate) fn member_builder(
        &self,
        host: &str,
        chroot: &str,
    ) -> Result<ClientBuilder, Failure> {
        let scheme = if self.servers().starts_with("zks://") { "zks://" } else { "" };
        self.builder_via(&format!("{scheme}{host}{chroot}"))
    }

    /// Returns a builder that dials `connect`, with the settings that apply to
    /// [`servers`](Self::servers).
    fn builder_via(&self, connect: &str) -> Result<ClientBuilder, Failure> {
        self.check_servers()?;
        let profile = self.in_profile.settings(self.servers());
        if profile.is_withheld {
            self.report_withheld();
        }
        let connect = match connect.trim_start().trim_start_matches("zk://") {
            hosts if profile.is_zks && !hosts.contains("://") => format!("zks://{hosts}"),
            _ => connect.to_owned(),
        };
        let mut builder = Client::builder(&connect)
            .connect_timeout(self.timeout())
            .call_timeout(self.timeout())
            .read_only(self.read_only)
            .forbid_writes(self.forbids_writes())
            .session_timeout(self.session_timeout.unwrap_or(DEFAULT_SESSION_TIMEOUT));
        if let Some(bytes) = self.buffer_size() {
            builder = max_buffer::apply(builder, bytes);
        }
        let file =
            |option: &Option<PathBuf>, of_profile| option.as_ref().map(expand).or(of_profile);
        let properties = file(&self.client_configuration, profile.client_configuration);
        if properties.is_none()
            && let Some(anonymous) = profile.anonymous_configuration
        {
            let config = java::config(&anonymous, "".as_ref())?.without_credentials();
            builder = builder.apply_java_config(&config)?;
        }
        let jaas = file(&self.jaas, profile.jaas);
        let config = java::config(&properties.unwrap_or_default(), &jaas.unwrap_or_default())?;
        builder = builder.apply_java_config(&config)?;
        if let Some(tls) = self.tls.settings(profile.tls)? {
            builder = builder.tls(tls);
        } else if profile.has_tls {
            builder = builder.tls(Tls::new());
        }
        let (source, text) = self.credentials(profile.auth_file)?;
        Ok(self.added_logins.add_to(credentials::add(builder, &source, &text)?))
    }

    /// Whether any option, variable or profile may log in to [`servers`](Self::servers).
    pub(crate) fn has_credentials(&self) -> bool {
        let profile = self.in_profile.settings(self.servers());
        let own = [&self.jaas, &self.client_configuration, &self.tls.cert];
        let of_profile = [&profile.jaas, &profile.client_configuration, &profile.tls.cert];
        own.iter()
            .chain(&of_profile)
            .any(|file| file.as_ref().is_some_and(|it| it != Path::new("")))
            || !self.added_logins.is_empty()
            || !self.credentials(profile.auth_file).is_ok_and(|(_, text)| text.trim().is_empty())
    }

    /// The ids by which ACLs name the `digest` credentials for [`servers`](Self::servers).
    pub(crate) fn digest_ids(&self) -> Vec<String> {
        let read = self.credentials(self.in_profile.settings(self.servers()).auth_file);
        let mut ids = read.map(|(_, text)| credentials::digest_ids(&text)).unwrap_or_default();
        ids.extend(self.added_logins.digest_ids());
        ids
    }

    /// Reports that the profile's credentials are not sent. A user who names a profile expects its
    /// login, and gets a note at once. With the default profile, other servers are common, so only
    /// the message of a refusal mentions it.
    fn report_withheld(&self) {
        static ONCE: Once = Once::new();
        let (servers, _) = split_servers(self.servers());
        let note =
            format!("the profile does not name {servers}, so its credentials are not used there");
        ONCE.call_once(|| {
            if self.profile.is_some() {
                Stderr::print(format_args!("zkctl: {note}\n"))
            } else {
                log::info!("{note}")
            }
        });
        login_hints::record_withheld(note);
    }

    /// Returns where the credentials come from, and their lines. The source is a file or the
    /// environment, because every user of the machine can read arguments.
    fn credentials(
        &self,
        of_profile: Option<PathBuf>,
    ) -> Result<(String, Zeroizing<String>), Failure> {
        let variable = std::env::var_os("ZKCTL_AUTH").unwrap_or_default();
        let of_profile = of_profile.filter(|_| self.in_profile.is_named || variable.is_empty());
        let Some(file) = self.auth_file.clone().or(of_profile) else {
            let text =
                variable.into_string().map_err(|_| Failure::usage("$ZKCTL_AUTH is not UTF-8"))?;
            return Ok(("$ZKCTL_AUTH".into(), text.into()));
        };
        let file = expand(file);
        // The credentials themselves may stand in the place of the file's name.
        let bytes = read_once::read_once(&file).map_err(|failure| match failure {
            Failure::Io { what, error } => Failure::Io { what: up_to_colon(&what), error },
            failure => failure,
        })?;
        let text = text_file::decode(&file, bytes.expose())?;
        Ok((file.display().to_string(), text))
    }
}

/// Returns the first of the [`CONNECT_VARIABLES`] that is set, with its value.
fn connect_variable() -> Option<(&'static str, OsString)> {
    CONNECT_VARIABLES.into_iter().find_map(|name| Some((name, std::env::var_os(name)?)))
}
