//! The profiles of the configuration file, for users of several ensembles.
//!
//! ```toml
//! default = "staging"
//!
//! [profile.staging]
//! connect = "zk1.staging:2181,zk2.staging:2181/app"
//!
//! [profile.production]
//! connect = "zks://zk1.example:2281/app"
//! ca = "/etc/ssl/zookeeper-ca.pem"
//! auth_file = "~/.zk-production"
//! no_writes = true
//! ```

use std::collections::BTreeMap;
use std::fmt::{self, Display};
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::de::{self, Visitor};
use serde::{Deserialize, Deserializer};
use toml::{Spanned, Value};

use crate::failure::Failure;
use crate::files::text_file;
use crate::text::home;
use crate::text::units::{buffer_size, check_comma, duration_with_any_comma};

/// The settings of one ensemble. They are named like the options.
#[derive(Deserialize, Default, Clone, Debug)]
#[serde(deny_unknown_fields)]
pub(crate) struct Profile {
    pub(crate) connect: Option<String>,
    timeout: Option<Spanned<Time>>,
    #[serde(alias = "session-timeout")]
    session_timeout: Option<Spanned<Time>>,
    #[serde(alias = "max-buffer")]
    max_buffer: Option<Spanned<Value>>,
    #[serde(default, alias = "read-only")]
    pub(crate) read_only: bool,
    /// `false` lifts the ban of another profile for the same servers.
    #[serde(alias = "no-writes")]
    pub(crate) no_writes: Option<bool>,
    #[serde(alias = "auth-file")]
    pub(crate) auth_file: Option<PathBuf>,
    pub(crate) ca: Option<PathBuf>,
    #[serde(alias = "ca-password-file")]
    pub(crate) ca_password_file: Option<PathBuf>,
    pub(crate) cert: Option<PathBuf>,
    #[serde(alias = "cert-password-file")]
    pub(crate) cert_password_file: Option<PathBuf>,
    #[serde(alias = "cert-alias")]
    pub(crate) cert_alias: Option<String>,
    pub(crate) key: Option<PathBuf>,
    #[serde(alias = "key-password-file")]
    pub(crate) key_password_file: Option<PathBuf>,
    #[serde(alias = "client-configuration")]
    pub(crate) client_configuration: Option<PathBuf>,
    pub(crate) jaas: Option<PathBuf>,
}

/// A time or a number of seconds, as text. An invalid value is an error only in the profile that is
/// used.
#[derive(Clone, Debug)]
struct Time(String);

impl<'de> Deserialize<'de> for Time {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Self(String::new()))
    }
}

impl Visitor<'_> for Time {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a number of seconds, or a time such as \"500ms\"")
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Self, E> {
        Ok(Self(text.into()))
    }

    fn visit_i64<E: de::Error>(self, seconds: i64) -> Result<Self, E> {
        Ok(Self(seconds.to_string()))
    }

    fn visit_f64<E: de::Error>(self, seconds: f64) -> Result<Self, E> {
        Ok(Self(seconds.to_string()))
    }
}

#[derive(Deserialize, Default)]
#[serde(deny_unknown_fields)]
struct File {
    /// The profile that is used without `--profile`.
    default: Option<String>,
    #[serde(default)]
    profile: BTreeMap<String, Profile>,
}

/// The settings that the configuration file yields for one command.
#[derive(Default)]
pub(crate) struct Profiles {
    pub(crate) chosen: Profile,
    pub(crate) timeout: Option<Duration>,
    pub(crate) session_timeout: Option<Duration>,
    pub(crate) max_buffer: Option<usize>,
    /// The servers of the other profiles that forbid writes.
    pub(crate) banned: Vec<String>,
}

impl Profiles {
    /// Chooses the named profile, or the default profile. Without a file and a name, there are no
    /// settings.
    pub(crate) fn load(name: Option<&str>) -> Result<Self, Failure> {
        use io::ErrorKind::{NotADirectory, NotFound, PermissionDenied};
        let Some(path) = path() else {
            let Some(name) = name else { return Ok(Self::default()) };
            return Err(Failure::usage(format!(
                "there is no profile {name:?}, because neither $HOME nor $XDG_CONFIG_HOME is set"
            )));
        };
        let text = match text_file::read(&path) {
            Err(Failure::Io { error, .. }) if matches!(error.kind(), NotFound | NotADirectory) => {
                let Some(name) = name else { return Ok(Self::default()) };
                return Err(Failure::usage(format!(
                    "there is no profile {name:?}, because {} does not exist (zkctl --help shows one)",
                    path.display()
                )));
            }
            // The file may exist, and forbid writes.
            Err(Failure::Io { what, error }) if error.kind() == PermissionDenied => {
                let what = format!("{what} (XDG_CONFIG_HOME=/dev/null runs without profiles)");
                return Err(Failure::Io { what, error });
            }
            text => text?,
        };
        // The message does not quote the line, which may contain a password.
        let problem = |span: Option<Range<usize>>, why: &dyn Display| {
            let before = span.and_then(|span| text.get(..span.start));
            let line = before.map(|before| format!("line {}: ", before.matches('\n').count() + 1));
            Failure::usage(format!("{}: {}{why}", path.display(), line.unwrap_or_default()))
        };
        let mut file: File = toml::from_str(&text).map_err(|error| {
            let at = error.span().and_then(|span| text.get(..span.start));
            let line = at.and_then(|before| text.lines().nth(before.matches('\n').count()));
            let is_pasted = |ch| "\u{a0}\u{200b}‘’“”".contains(ch);
            let hint = if line.is_some_and(|line| line.contains(is_pasted)) {
                "; the line has a space or a quote that is not ASCII"
            } else {
                ""
            };
            problem(error.span(), &format_args!("{}{hint}", error.message()))
        })?;
        let mut chosen = match name.map(str::to_owned).or(file.default) {
            None => Profile::default(),
            Some(name) => file.profile.remove(&name).ok_or_else(|| {
                let known: Vec<&str> = file.profile.keys().map(String::as_str).collect();
                let others = if known.is_empty() {
                    "nor any other (zkctl --help shows one)".to_owned()
                } else {
                    format!("only: {}", known.join(", "))
                };
                problem(None, &format!("there is no profile {name:?}, {others}"))
            })?,
        };
        chosen.find_files(&path).map_err(|name| problem(None, &format!("{name} is empty")))?;
        let parsed = |time: &Option<Spanned<Time>>| {
            let parse = |time: &Spanned<Time>| {
                if check_comma(&time.get_ref().0).is_err() {
                    problem(Some(time.span()), &"the comma is taken as a decimal mark").report();
                }
                duration_with_any_comma(&time.get_ref().0)
                    .map_err(|why| problem(Some(time.span()), &why))
            };
            time.as_ref().map(parse).transpose()
        };
        let size = |size: &Spanned<Value>| {
            let text = match size.get_ref() {
                Value::Integer(bytes) => bytes.to_string(),
                other => other.as_str().unwrap_or_default().to_owned(),
            };
            buffer_size(&text).map_err(|why| problem(Some(size.span()), &why))
        };
        let banning_profiles =
            file.profile.into_values().filter(|other| other.no_writes == Some(true));
        Ok(Self {
            timeout: parsed(&chosen.timeout)?,
            session_timeout: parsed(&chosen.session_timeout)?,
            max_buffer: chosen.max_buffer.as_ref().map(size).transpose()?,
            banned: banning_profiles.filter_map(|other| other.connect).collect(),
            chosen,
        })
    }
}

impl Profile {
    /// Expands `~`. A relative path is resolved beside `config`, unless the file is only in the
    /// working directory. Fails with the name of a setting that is empty.
    fn find_files(&mut self, config: &Path) -> Result<(), &'static str> {
        let Self { auth_file, ca, cert, key, client_configuration, jaas, .. } = self;
        let is_empty = |file: &mut PathBuf| file.as_os_str().is_empty();
        // For the Java files, an empty path means no file.
        client_configuration.take_if(is_empty);
        jaas.take_if(is_empty);
        for (name, file) in [
            ("auth_file", auth_file),
            ("ca", ca),
            ("ca_password_file", &mut self.ca_password_file),
            ("cert", cert),
            ("cert_password_file", &mut self.cert_password_file),
            ("key", key),
            ("key_password_file", &mut self.key_password_file),
            ("client_configuration", client_configuration),
            ("jaas", jaas),
        ] {
            let Some(file) = file else { continue };
            if is_empty(file) {
                return Err(name);
            }
            *file = home::expand(&*file);
            let beside = config.parent().unwrap_or(config).join(&*file);
            if beside.exists() || !file.exists() {
                *file = beside;
            }
        }
        Ok(())
    }
}

fn path() -> Option<PathBuf> {
    let directory =
        |name| std::env::var_os(name).filter(|path| !path.is_empty()).map(PathBuf::from);
    let directory =
        directory("XDG_CONFIG_HOME").or_else(|| Some(directory("HOME")?.join(".config")));
    Some(directory?.join("zkctl/config.toml"))
}
