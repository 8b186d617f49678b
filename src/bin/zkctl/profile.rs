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
//! auth_file = "/home/me/.zk-production"
//! ```

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;

use serde::Deserialize;

use crate::failure::Failure;

/// The settings of one ensemble. Their names are those of the options.
#[derive(Deserialize, Default, Clone, Debug)]
#[serde(deny_unknown_fields)]
pub(crate) struct Profile {
    pub(crate) connect: Option<String>,
    pub(crate) timeout: Option<String>,
    pub(crate) session_timeout: Option<String>,
    #[serde(default)]
    pub(crate) read_only: bool,
    pub(crate) auth_file: Option<PathBuf>,
    pub(crate) ca: Option<PathBuf>,
    pub(crate) cert: Option<PathBuf>,
    pub(crate) key: Option<PathBuf>,
    pub(crate) client_configuration: Option<PathBuf>,
    pub(crate) jaas: Option<PathBuf>,
}

#[derive(Deserialize, Default)]
#[serde(deny_unknown_fields)]
struct File {
    /// The profile that is used without `--profile`.
    default: Option<String>,
    #[serde(default)]
    profile: BTreeMap<String, Profile>,
}

impl Profile {
    /// Reads the named profile, or the default one. Without a file and a name, there are no
    /// settings.
    pub(crate) fn load(name: Option<&str>) -> Result<Self, Failure> {
        let path = path();
        let text = match std::fs::read_to_string(&path) {
            Ok(text) => text,
            Err(error) if error.kind() == io::ErrorKind::NotFound && name.is_none() => {
                return Ok(Self::default());
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return Err(Failure::usage(format!(
                    "there is no profile {:?}, because {} does not exist (zkctl --help shows one)",
                    name.unwrap_or_default(),
                    path.display()
                )));
            }
            Err(error) => return Err(Failure::io(path.display(), error)),
        };
        let mut file: File = toml::from_str(&text)
            .map_err(|error| Failure::usage(format!("{}: {error}", path.display())))?;
        let Some(name) = name.map(str::to_owned).or(file.default) else {
            return Ok(Self::default());
        };
        file.profile.remove(&name).ok_or_else(|| {
            let known: Vec<&str> = file.profile.keys().map(String::as_str).collect();
            let known = known.join(", ");
            Failure::usage(format!(
                "{}: there is no profile {name:?}, only: {known}",
                path.display()
            ))
        })
    }
}

fn path() -> PathBuf {
    let home = || std::env::var_os("HOME").map(|home| PathBuf::from(home).join(".config"));
    let directory = std::env::var_os("XDG_CONFIG_HOME").map(PathBuf::from).or_else(home);
    directory.unwrap_or_default().join("zkctl/config.toml")
}
