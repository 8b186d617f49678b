//! Which of a profile's settings hold for which servers.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use super::tls::TlsArgs;
use crate::connect_string::{Hosts, split_servers};
use crate::profile::Profile;

/// The profile of a command. Its credentials leave this type only for its own servers.
#[derive(Debug, Default)]
pub(crate) struct InProfile {
    profile: Profile,
    /// Those of the profile; if it names none, those with which the command started.
    own: String,
    /// The servers for which writes are forbidden.
    banned: Vec<String>,
    /// Whether a connect string is among them, since that may need lookups.
    verdicts: Mutex<BTreeMap<String, bool>>,
}

/// How long the lookups for one profile's ban may take.
const LOOKUPS: Duration = Duration::from_secs(5);

impl InProfile {
    /// `first` are the servers with which the command starts.
    pub(super) fn new(
        profile: Profile,
        is_named: bool,
        first: &str,
        mut banned: Vec<String>,
    ) -> Self {
        let own = profile.connect.as_deref().unwrap_or(first).to_owned();
        if profile.no_writes == Some(true) {
            banned.push(own.clone());
            // They may be a tunnel to the profile's servers.
            banned.extend(is_named.then(|| first.to_owned()));
        }
        Self { profile, own, banned, verdicts: Mutex::default() }
    }

    fn owns(&self, connect: &str) -> bool {
        Hosts::of(connect).are_among(&Hosts::of(&self.own))
    }

    /// Returns the profile as far as it holds for these servers.
    pub(super) fn settings(&self, connect: &str) -> Settings {
        let Profile { auth_file, client_configuration, jaas, ca, ca_password_file, .. } =
            self.profile.clone();
        let Profile { cert, cert_password_file, cert_alias, key, key_password_file, .. } =
            self.profile.clone();
        // Other servers are checked in the same way, so that TLS is never off by surprise.
        let tls = TlsArgs { ca, ca_password_file, ..TlsArgs::default() };
        let mut settings = Settings { tls, has_tls: cert.is_some(), ..Settings::default() };
        if !self.owns(connect) {
            settings.is_withheld =
                [&auth_file, &cert, &jaas, &client_configuration].iter().any(|file| file.is_some());
            return Settings { anonymous_configuration: client_configuration, ..settings };
        }
        let is_zks = self.own.trim_start().starts_with("zks://");
        let tls = TlsArgs {
            cert,
            cert_password_file,
            cert_alias,
            key,
            key_password_file,
            ..settings.tls
        };
        Settings { auth_file, tls, client_configuration, jaas, is_zks, ..settings }
    }

    /// Whether a profile, this or another, forbids writes to one of these servers.
    pub(super) fn bans(&self, connect: &str) -> bool {
        let is_own_place =
            self.owns(connect) && split_servers(connect).1 == split_servers(&self.own).1;
        if self.profile.no_writes == Some(false) && is_own_place {
            return false;
        }
        let mut verdicts = self.verdicts.lock().unwrap_or_else(PoisonError::into_inner);
        *verdicts.entry(connect.to_owned()).or_insert_with(|| {
            let hosts = Hosts::of(connect);
            self.banned.iter().any(|banned| hosts.overlap(&Hosts::of(banned), LOOKUPS))
        })
    }
}

/// A profile's files for certain servers.
#[derive(Default)]
pub(super) struct Settings {
    pub(super) auth_file: Option<PathBuf>,
    pub(super) tls: TlsArgs,
    pub(super) client_configuration: Option<PathBuf>,
    pub(super) jaas: Option<PathBuf>,
    /// A properties file of which only TLS and the trust store may be used.
    pub(super) anonymous_configuration: Option<PathBuf>,
    /// Whether the profile has a certificate, which means TLS even where it is not sent.
    pub(super) has_tls: bool,
    /// Whether the profile writes `zks://` before these servers.
    pub(super) is_zks: bool,
    /// Whether the profile has credentials that these servers do not get.
    pub(super) is_withheld: bool,
}
