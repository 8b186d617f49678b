//! Fetches the tickets of one client.

use std::collections::HashMap;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use parking_lot::Mutex;

use crate::backoff::Backoff;
use crate::error::{ConnectError, ConnectFailure};
use crate::security::gssapi::cache::TicketCache;
use crate::security::gssapi::exchange::{ExchangeStage, GssApi};
use crate::security::gssapi::known_server::KnownServer;
use crate::security::gssapi::library::{self, Api, Context, GssError, Name, NameKind};
use crate::security::gssapi::settings::Kerberos;
use crate::session::hosts::Host;

/// A client's Kerberos options, and the state that it keeps between its connections. Each
/// connection attempt uses this on its own thread.
#[derive(Debug)]
pub(crate) struct Tickets {
    pub(crate) options: Kerberos,
    servers: Mutex<HashMap<Host, Arc<KnownServer>>>,
    /// The owner of the first ticket from the user's cache. Later, that cache may hold the ticket
    /// of another user.
    owner: Mutex<Option<Name>>,
    /// The latest ticket cache that was filled with the keytab.
    cache: Mutex<Option<Arc<TicketCache>>>,
    /// Locked while the key is presented to the KDC, so that the attempts for several hosts present
    /// it only once.
    kdc_lock: Mutex<()>,
    key_rejection: Mutex<Option<KeyRejection>>,
}

/// The KDC has rejected the key of the keytab.
#[derive(Debug)]
struct KeyRejection {
    reason: ConnectError,
    /// When the keytab was last written.
    modified: Option<SystemTime>,
    at: Instant,
    backoff: Duration,
}

impl Tickets {
    pub(crate) fn new(options: Kerberos) -> Self {
        library::guard_exit();
        Self {
            options,
            servers: Mutex::default(),
            cache: Mutex::new(None),
            owner: Mutex::new(None),
            kdc_lock: Mutex::new(()),
            key_rejection: Mutex::new(None),
        }
    }

    /// Fetches a ticket for a server, and prepares the exchange. This may ask the KDC.
    pub(crate) fn start(&self, host: &Host) -> Result<GssApi, ConnectError> {
        let api = Api::get().map_err(|why| ConnectError::new(ConnectFailure::Ticket, why))?;
        let from_cache = || {
            let store: Vec<_> =
                self.options.cache.iter().map(|name| ("ccache", name.clone())).collect();
            self.fetch(api, host, &store)
        };
        let Some((_, keytab)) = &self.options.keytab else {
            return from_cache().map_err(|error| self.ticket_failure(&error));
        };
        match self.start_with_keytab(api, host, keytab) {
            Err(reason) if self.options.tries_cache && reason.failure == ConnectFailure::Ticket => {
                from_cache().map_err(|_| reason)
            }
            started => started,
        }
    }

    fn start_with_keytab(
        &self,
        api: &'static Api,
        host: &Host,
        keytab: &Path,
    ) -> Result<GssApi, ConnectError> {
        if let Some(known) = self.fetch_without_keytab(host) {
            return known;
        }
        // This may wait for the name server, which must not hold up the other hosts.
        self.principal(api, host).map_err(|error| self.ticket_failure(&error))?;
        // Wait only briefly for the lock: a request that the KDC never answers must not block the
        // next request.
        let _kdc_guard = self.kdc_lock.try_lock_for(KDC_LOCK_TIMEOUT);
        // Another attempt may have filled a cache meanwhile.
        if let Some(known) = self.fetch_without_keytab(host) {
            return known;
        }
        let modified = modification_time(keytab);
        let known =
            self.key_rejection.lock().as_ref().and_then(|it| it.reason(modified, Instant::now()));
        if let Some(reason) = known {
            return Err(reason);
        }
        let cache = Arc::new(TicketCache::new(api));
        match self.fetch_into(&cache, host, format!("FILE:{}", keytab.display())) {
            Ok(exchange) => {
                // Replace the cache only after a success: the old cache still serves the other
                // hosts if the KDC is down.
                *self.cache.lock() = Some(cache);
                *self.key_rejection.lock() = None;
                Ok(exchange)
            }
            Err(error) => {
                let reason = self.ticket_failure(&error);
                if matches!(error.minor, PREAUTH_FAILED | BAD_INTEGRITY | CLIENT_REVOKED) {
                    let mut key_rejection = self.key_rejection.lock();
                    let now = Instant::now();
                    *key_rejection = Some(KeyRejection::after(
                        key_rejection.take(),
                        reason.clone(),
                        modified,
                        now,
                    ));
                }
                Err(reason)
            }
        }
    }

    /// Uses the tickets that the client has. Returns `None` if it needs new ones.
    ///
    /// This passes no keytab. With a keytab, the library would ask the KDC once half of a ticket's
    /// lifetime is over, and would wait for a silent KDC longer than a session lasts.
    fn fetch_without_keytab(&self, host: &Host) -> Option<Result<GssApi, ConnectError>> {
        let cache = self.cache.lock().clone();
        let cache =
            cache.filter(|cache| !self.server(host).needs_new_ticket(cache, Instant::now()))?;
        match self.fetch_into(&cache, host, NO_KEYTAB.into()) {
            Err(error)
                if !matches!(
                    error.minor,
                    KDC_UNREACHABLE | REALM_CANT_RESOLVE | SERVER_UNKNOWN
                ) =>
            {
                None
            }
            fetched => Some(fetched.map_err(|error| self.ticket_failure(&error))),
        }
    }

    fn fetch_into(
        &self,
        cache: &Arc<TicketCache>,
        host: &Host,
        keytab: String,
    ) -> Result<GssApi, GssError> {
        let store = [("client_keytab", keytab), ("ccache", cache.name.clone())];
        let exchange = self.fetch(cache.api, host, &store)?;
        Ok(GssApi { cache: Some(cache.clone()), ..exchange })
    }

    fn fetch(
        &self,
        api: &'static Api,
        host: &Host,
        store: &[(&str, String)],
    ) -> Result<GssApi, GssError> {
        let options = &self.options;
        let known = self.server(host);
        let (server, server_name) = self.principal(api, host)?;
        let client = match options.user() {
            Some(name) => Some(api.name(name, NameKind::Principal)?),
            None => self.owner.lock().as_ref().map(Name::resolve).transpose()?,
        };
        let credentials = api.credentials(client.as_ref(), store)?;
        let owner = if client.is_none() { Some(credentials.owner()?) } else { None };
        let mut context = Context::new(api, credentials, server_name);
        let ticket = context.step(None).inspect_err(|error| {
            if error.minor == SERVER_UNKNOWN {
                known.forget_principal();
            }
        })?;
        if let Some(owner) = owner {
            self.owner.lock().get_or_insert(owner);
        }
        Ok(GssApi { context, server, stage: ExchangeStage::Ticket(ticket), known, cache: None })
    }

    /// Resolves the principal of a server that the client has not needed so far. If that fails, the
    /// attempt to connect reports it.
    pub(crate) fn resolve_ahead(&self, host: &Host) {
        if let Ok(api) = Api::get() {
            let _ = self.principal(api, host);
        }
    }

    /// Returns the server's Kerberos name as built from the options, and the principal that this
    /// name resolves to.
    fn principal(&self, api: &'static Api, host: &Host) -> Result<(String, Name), GssError> {
        let options = &self.options;
        let known = self.server(host);
        let service = &options.service;
        let host = options.host.as_ref().unwrap_or(&host.name);
        let (server, kind) = match &options.principal {
            Some(principal) => (principal.clone(), NameKind::Principal),
            // With an empty realm, `krb5.conf` or the KDC decides the host's realm.
            None if options.is_host_exact => {
                (format!("{service}/{}@", host.to_lowercase()), NameKind::Principal)
            }
            None => (format!("{service}@{host}"), NameKind::Service),
        };
        let resolved = known.principal(|| api.name(&server, kind))?;
        Ok((server, resolved))
    }

    fn server(&self, host: &Host) -> Arc<KnownServer> {
        self.servers.lock().entry(host.clone()).or_default().clone()
    }

    fn ticket_failure(&self, error: &GssError) -> ConnectError {
        let GssError { minor, text } = error;
        // A KDC that does not answer now may do so later.
        let failure = match *minor {
            KDC_UNREACHABLE | REALM_CANT_RESOLVE => ConnectFailure::Unreachable,
            _ => ConnectFailure::Ticket,
        };
        let hint = match &self.options.keytab {
            _ if failure != ConnectFailure::Ticket => String::new(),
            _ if *minor == SERVER_UNKNOWN => {
                ": connect by the host name that the server has in Kerberos, or see `Kerberos::host`".into()
            }
            Some((_, file)) if matches!(*minor, PREAUTH_FAILED | BAD_INTEGRITY) => format!(
                ": the key in {} may be out of date (compare `klist -k` with `kvno`)",
                file.display()
            ),
            Some((client, file)) => format!(
                ": is there a key of {client} in {} (`klist -k` lists them), and its realm in krb5.conf \
                 (`KRB5_CONFIG`)?",
                file.display()
            ),
            None => ": run `kinit`, or see `Kerberos::keytab`".into(),
        };
        ConnectError::new(failure, format!("no Kerberos ticket: {text}{hint}"))
    }
}

impl KeyRejection {
    fn after(
        last: Option<Self>,
        reason: ConnectError,
        modified: Option<SystemTime>,
        at: Instant,
    ) -> Self {
        let last = last.filter(|last| last.modified == modified);
        let backoff = Backoff::new(MIN_KEY_BACKOFF, MAX_KEY_BACKOFF)
            .after(last.map_or(Duration::ZERO, |last| last.backoff));
        Self { reason, modified, at, backoff }
    }

    /// Returns the reason for the rejection, or `None` if the keytab has changed or the backoff has
    /// ended.
    fn reason(&self, modified: Option<SystemTime>, now: Instant) -> Option<ConnectError> {
        let is_current = self.modified == modified && now < self.at + self.backoff;
        if is_current { Some(self.reason.clone()) } else { None }
    }
}

fn modification_time(file: &Path) -> Option<SystemTime> {
    file.metadata().and_then(|metadata| metadata.modified()).ok()
}

/// An empty keytab. If no keytab were named, the library would use the user's default keytab.
const NO_KEYTAB: &str = "MEMORY:zookeeper-none";

/// How long an attempt waits for another attempt's request to the KDC.
const KDC_LOCK_TIMEOUT: Duration = Duration::from_secs(3);

/// The backoff after a rejected key. A KDC may lock an account after a few wrong keys, for all
/// users of that account.
const MIN_KEY_BACKOFF: Duration = Duration::from_secs(30);
const MAX_KEY_BACKOFF: Duration = Duration::from_secs(600);

/// `KRB5_KDC_UNREACH` and `KRB5_REALM_CANT_RESOLVE`.
const KDC_UNREACHABLE: u32 = -1_765_328_228_i32 as u32;
const REALM_CANT_RESOLVE: u32 = -1_765_328_164_i32 as u32;

/// `KRB5KDC_ERR_S_PRINCIPAL_UNKNOWN`, `KRB5KDC_ERR_CLIENT_REVOKED` and
/// `KRB5KDC_ERR_PREAUTH_FAILED`.
const SERVER_UNKNOWN: u32 = -1_765_328_377_i32 as u32;
const CLIENT_REVOKED: u32 = -1_765_328_366_i32 as u32;
const PREAUTH_FAILED: u32 = -1_765_328_360_i32 as u32;

/// `KRB5KRB_AP_ERR_BAD_INTEGRITY`: the KDC's reply is for another key.
const BAD_INTEGRITY: u32 = -1_765_328_353_i32 as u32;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[cfg(unix)]
    fn each_cache_has_its_own_name_and_is_destroyed_when_it_is_dropped() {
        use library::scripted::{UNRELEASED, api};
        assert_ne!(TicketCache::new(api()).name, TicketCache::new(api()).name);
        assert_eq!(UNRELEASED.get(), -2);
    }

    #[test]
    fn wrong_key_is_tried_again_after_a_growing_backoff_or_with_another_file() {
        let old = None;
        let new = Some(SystemTime::UNIX_EPOCH);
        let now = Instant::now();
        let mut last = None;
        for seconds in [30, 60, 120, 240, 480, 600, 600] {
            let wrong = KeyRejection::after(last, "rejected".into(), old, now);
            let end = now + Duration::from_secs(seconds);
            assert!(wrong.reason(old, end - Duration::from_millis(1)).is_some(), "{seconds} s");
            assert!(wrong.reason(old, end).is_none() && wrong.reason(new, now).is_none());
            last = Some(wrong);
        }
        assert_eq!(KeyRejection::after(last, "rejected".into(), new, now).backoff, MIN_KEY_BACKOFF);
    }
}
