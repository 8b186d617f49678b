//! Which of a profile's settings hold for which servers.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};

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
    is_own: Verdicts,
    is_banned: Verdicts,
}

/// The answers to one question about connect strings. They are kept, since they may need lookups.
#[derive(Debug, Default)]
struct Verdicts(Mutex<BTreeMap<String, bool>>);

impl Verdicts {
    fn get(&self, connect: &str, decide: impl FnOnce(&Hosts) -> bool) -> bool {
        let mut verdicts = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        *verdicts.entry(connect.to_owned()).or_insert_with(|| decide(&Hosts::of(connect)))
    }
}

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
            // The initial servers may be a tunnel to the profile's servers.
            if is_named {
                banned.push(first.to_owned());
            }
        }
        Self { profile, own, banned, ..Self::default() }
    }

    fn has_credentials(&self) -> bool {
        let Profile { auth_file, cert, jaas, client_configuration, .. } = &self.profile;
        [auth_file, cert, jaas, client_configuration].iter().any(|file| file.is_some())
    }

    /// Whether the profile's `connect` spells each of these servers in the same way.
    fn names(&self, connect: &str) -> bool {
        Hosts::of(connect).are_named_by(&Hosts::of(&self.own))
    }

    /// Whether these are servers of the profile. Only credentials are worth a wait for lookups.
    fn owns(&self, connect: &str) -> bool {
        if !self.has_credentials() {
            return self.names(connect);
        }
        self.is_own.get(connect, |hosts| hosts.are_among(&Hosts::of(&self.own)))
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
            settings.is_withheld = self.has_credentials();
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
            self.names(connect) && split_servers(connect).1 == split_servers(&self.own).1;
        if self.profile.no_writes == Some(false) && is_own_place {
            return false;
        }
        self.is_banned.get(connect, |hosts| {
            self.banned.iter().any(|banned| hosts.overlap(&Hosts::of(banned)))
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
