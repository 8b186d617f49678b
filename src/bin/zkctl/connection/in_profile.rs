//! Decides which settings of a profile apply to which servers.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};

use super::connect_string::{Hosts, split_servers};
use super::profile::Profile;
use super::tls::TlsArgs;

/// The profile of a command. It hands out its credentials only for its own servers.
#[derive(Debug, Default)]
pub(crate) struct ActiveProfile {
    profile: Profile,
    /// Whether the user has chosen it, so that it is not only the default.
    pub(super) is_named: bool,
    /// The profile's servers. If the profile names none, the servers with which the command
    /// started.
    own_servers: String,
    /// The servers for which writes are forbidden.
    banned: Vec<String>,
    is_own: VerdictCache,
    is_banned: VerdictCache,
}

/// Caches the result of one check for each connect string, because the check may need DNS lookups.
#[derive(Debug, Default)]
struct VerdictCache(Mutex<BTreeMap<String, bool>>);

impl VerdictCache {
    fn get(&self, connect: &str, decide: impl FnOnce(&Hosts) -> bool) -> bool {
        let mut verdicts = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        *verdicts.entry(connect.to_owned()).or_insert_with(|| decide(&Hosts::of(connect)))
    }
}

impl ActiveProfile {
    /// `initial_servers` are the servers with which the command starts.
    pub(super) fn new(
        profile: Profile,
        is_named: bool,
        initial_servers: &str,
        mut banned: Vec<String>,
    ) -> Self {
        let own_servers = profile.connect.as_deref().unwrap_or(initial_servers).to_owned();
        if profile.no_writes == Some(true) {
            banned.push(own_servers.clone());
            // The initial servers may be a tunnel to the profile's servers.
            if is_named {
                banned.push(initial_servers.to_owned());
            }
        }
        Self { profile, is_named, own_servers, banned, ..Self::default() }
    }

    fn has_credentials(&self) -> bool {
        let Profile { auth_file, cert, jaas, client_configuration, .. } = &self.profile;
        [auth_file, cert, jaas, client_configuration].iter().any(|file| file.is_some())
    }

    /// Whether the profile's `connect` spells each of these servers in the same way.
    fn lists(&self, connect: &str) -> bool {
        Hosts::of(connect).are_named_by(&Hosts::of(&self.own_servers))
    }

    /// Whether these are servers of the profile. Waits for DNS lookups only if the profile has
    /// credentials.
    fn owns(&self, connect: &str) -> bool {
        if !self.has_credentials() {
            return self.lists(connect);
        }
        self.is_own.get(connect, |hosts| hosts.are_among(&Hosts::of(&self.own_servers)))
    }

    /// Returns the settings of the profile that apply to these servers.
    pub(super) fn settings(&self, connect: &str) -> ProfileSettings {
        let Profile { auth_file, client_configuration, jaas, ca, ca_password_file, .. } =
            self.profile.clone();
        let Profile { cert, cert_password_file, cert_alias, key, key_password_file, .. } =
            self.profile.clone();
        // The profile's CA applies to other servers too, so that TLS is never turned off
        // unexpectedly.
        let tls = TlsArgs { ca, ca_password_file, ..TlsArgs::default() };
        let mut settings =
            ProfileSettings { tls, has_tls: cert.is_some(), ..ProfileSettings::default() };
        if !self.owns(connect) {
            settings.is_withheld = self.has_credentials();
            return ProfileSettings { anonymous_configuration: client_configuration, ..settings };
        }
        let is_zks = self.own_servers.trim_start().starts_with("zks://");
        let tls = TlsArgs {
            cert,
            cert_password_file,
            cert_alias,
            key,
            key_password_file,
            ..settings.tls
        };
        ProfileSettings { auth_file, tls, client_configuration, jaas, is_zks, ..settings }
    }

    /// Whether any profile forbids writes to one of these servers.
    pub(super) fn bans(&self, connect: &str) -> bool {
        let is_own_root =
            self.lists(connect) && split_servers(connect).1 == split_servers(&self.own_servers).1;
        if self.profile.no_writes == Some(false) && is_own_root {
            return false;
        }
        self.is_banned.get(connect, |hosts| {
            self.banned.iter().any(|banned| hosts.overlap(&Hosts::of(banned)))
        })
    }
}

/// The settings of a profile that apply to certain servers.
#[derive(Default)]
pub(super) struct ProfileSettings {
    pub(super) auth_file: Option<PathBuf>,
    pub(super) tls: TlsArgs,
    pub(super) client_configuration: Option<PathBuf>,
    pub(super) jaas: Option<PathBuf>,
    /// A properties file of which only TLS and the trust store may be used.
    pub(super) anonymous_configuration: Option<PathBuf>,
    /// Whether the profile has a certificate, which turns TLS on even for servers that do not get
    /// the certificate.
    pub(super) has_tls: bool,
    /// Whether the profile writes `zks://` before these servers.
    pub(super) is_zks: bool,
    /// Whether the profile has credentials that these servers do not get.
    pub(super) is_withheld: bool,
}
