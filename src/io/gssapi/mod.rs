//! GSSAPI, the SASL mechanism with Kerberos tickets.
//!
//! ```text
//! client                                  server
//!   ticket                             ─▶
//!                                      ◀─  proof that the server has its key
//!   empty token                        ─▶
//!                                      ◀─  the security layers that it offers, signed
//!   "none", signed                     ─▶
//!                                      ◀─  null token: success
//! ```
//!
//! Source: RFC 4752, and `ZooKeeperSaslClient` for the names.

mod library;

use std::fmt;
use std::path::{Path, PathBuf};

use crate::error::{ConnectFailure, Reason};
use crate::io::gssapi::library::{Api, Context, GssError, NameKind};
use crate::io::random;
use crate::proto::code::Code;
use crate::secret::Secret;
use crate::session::hosts::Host;
use crate::session::sasl::{Mechanism, Step, unavailable};

/// Kerberos credentials for [`ClientBuilder::sasl`](crate::ClientBuilder::sasl). Requires the feature
/// `gssapi`.
///
/// By default, the client uses the tickets of the user who runs the program, as fetched by `kinit`.
/// For a service, use a [keytab](Self::keytab): then the client fetches and renews the tickets
/// itself.
///
/// ```no_run
/// use zookeeper_blocking::{Client, Sasl};
///
/// let alice = Sasl::kerberos().keytab("alice@EXAMPLE.COM", "/etc/alice.keytab");
/// let zk = Client::builder("zk1.example.com:2181").sasl(alice).connect()?;
/// # Ok::<(), zookeeper_blocking::Error>(())
/// ```
///
/// The client loads the system's Kerberos library, `libgssapi_krb5.so.2` of MIT Kerberos 1.11 or
/// later, when it connects. The library reads `krb5.conf`, and respects the environment variables
/// `KRB5_CONFIG` and `KRB5CCNAME`.
///
/// Only new connections need a valid ticket. A connection continues after its ticket has expired.
#[derive(Clone, Debug)]
#[must_use = "credentials do nothing until they are passed to `ClientBuilder::sasl`"]
pub struct Kerberos {
    /// The client's principal and its keytab.
    keytab: Option<(String, PathBuf)>,
    /// The principal that the ticket must have, if there is no keytab.
    client: Option<String>,
    cache: Option<String>,
    service: String,
    host: Option<String>,
    principal: Option<String>,
    /// The name of the tickets' cache in memory, so that two clients of one process do not mix up
    /// theirs.
    own_cache: String,
}

impl Kerberos {
    pub(crate) fn new() -> Self {
        Self {
            keytab: None,
            client: None,
            cache: None,
            service: "zookeeper".into(),
            host: None,
            principal: None,
            own_cache: format!("MEMORY:zookeeper-{:016x}", random::bits()),
        }
    }

    /// Fetches tickets for the principal `client` with the key in this file.
    #[doc(alias("keyTab", "useKeyTab"))]
    pub fn keytab(mut self, client: impl Into<String>, file: impl AsRef<Path>) -> Self {
        self.keytab = Some((client.into(), file.as_ref().to_owned()));
        self
    }

    /// Uses the tickets in this cache, a file or `TYPE:name`, and not in the default one.
    #[doc(alias("ticketCache", "KRB5CCNAME"))]
    pub fn ticket_cache(mut self, name: impl Into<String>) -> Self {
        self.cache = Some(name.into());
        self
    }

    /// Sets the service name of the servers. Defaults to `zookeeper`.
    #[doc(alias("zookeeper.sasl.client.username", "sasl_service_name"))]
    pub fn service(mut self, name: impl Into<String>) -> Self {
        self.service = name.into();
        self
    }

    /// Sets the host name in the principal of each server. Defaults to the name in the connect string, to which
    /// `krb5.conf` applies (`dns_canonicalize_hostname`, `rdns`).
    pub fn host(mut self, name: impl Into<String>) -> Self {
        self.host = Some(name.into());
        self
    }

    /// Sets the whole principal of all servers, such as `zookeeper/zk.example.com@EXAMPLE.COM`.
    #[doc(alias("zookeeper.server.principal"))]
    pub fn principal(mut self, server: impl Into<String>) -> Self {
        self.principal = Some(server.into());
        self
    }

    /// Accepts only a ticket of this principal.
    #[cfg(all(feature = "tls", feature = "sasl"))]
    pub(crate) fn client(mut self, name: String) -> Self {
        self.client = Some(name);
        self
    }

    /// Returns the client's principal, if it is given.
    pub(crate) fn user(&self) -> Option<&str> {
        let of_keytab = self.keytab.as_ref().map(|(client, _)| client.as_str());
        of_keytab.or(self.client.as_deref())
    }

    pub(crate) fn check(&self) -> Result<(), String> {
        match &self.keytab {
            Some((_, file)) if !file.is_file() => {
                Err(format!("{}: there is no such keytab", file.display()))
            }
            _ => Ok(()),
        }
    }

    /// Fetches a ticket for a server, and prepares the exchange. This may ask the KDC.
    pub(crate) fn start(&self, host: &Host) -> Result<GssApi, Reason> {
        let failed = |error: GssError| self.without_ticket(&error);
        let api = Api::get().map_err(|why| Reason::new(ConnectFailure::Ticket, why))?;
        let (server, kind) = match &self.principal {
            Some(principal) => (principal.clone(), NameKind::Principal),
            None => {
                let host = self.host.as_ref().unwrap_or(&host.name);
                (format!("{}@{host}", self.service), NameKind::Service)
            }
        };
        let server_name = api.name(&server, kind).map_err(failed)?;
        let mut store = Vec::new();
        let principal = |name: &String| api.name(name, NameKind::Principal).map_err(failed);
        let mut client = self.client.as_ref().map(principal).transpose()?;
        if let Some((principal, file)) = &self.keytab {
            store.push(("client_keytab", format!("FILE:{}", file.display())));
            store.push(("ccache", self.own_cache.clone()));
            client = Some(api.name(principal, NameKind::Principal).map_err(failed)?);
        } else if let Some(cache) = &self.cache {
            store.push(("ccache", cache.clone()));
        }
        let credentials = api.credentials(client.as_ref(), &store).map_err(failed)?;
        let mut context = Context::new(api, credentials, server_name);
        let ticket = context.step(None).map_err(failed)?;
        Ok(GssApi { context, server, stage: Stage::Ticket(ticket) })
    }

    fn without_ticket(&self, error: &GssError) -> Reason {
        let GssError { minor, text } = error;
        // A KDC that does not answer now may do so later.
        let failure = match *minor {
            KDC_UNREACHABLE | REALM_CANT_RESOLVE => ConnectFailure::Unreachable,
            _ => ConnectFailure::Ticket,
        };
        let hint = match &self.keytab {
            _ if failure != ConnectFailure::Ticket => String::new(),
            _ if *minor == SERVER_UNKNOWN => {
                ": connect by the host name that the server has in Kerberos, or see `Kerberos::host`".into()
            }
            Some((client, file)) => format!(
                ": is there a key of {client} in {} (`klist -k` lists them), and its realm in krb5.conf \
                 (`KRB5_CONFIG`)?",
                file.display()
            ),
            None => ": run `kinit`, or see `Kerberos::keytab`".into(),
        };
        Reason::new(failure, format!("no Kerberos ticket: {text}{hint}"))
    }
}

/// One exchange.
pub(crate) struct GssApi {
    context: Context,
    server: String,
    stage: Stage,
}

enum Stage {
    /// The first token, which has not been sent yet.
    Ticket(Secret),
    /// The server has to prove who it is.
    Proof,
    /// The server has to offer security layers.
    Layers,
    /// The server has to accept the choice.
    Choice,
}

impl GssApi {
    fn refused(&self, code: Code) -> Reason {
        let server = &self.server;
        let why = format!("the server rejected the Kerberos ticket for {server}: {code}");
        Reason::new(ConnectFailure::Credentials, why)
    }

    fn next(&mut self, token: &[u8]) -> Result<Step, GssError> {
        match self.stage {
            Stage::Ticket(_) | Stage::Proof => {
                let answer = self.context.step(Some(token))?;
                if self.context.is_complete {
                    self.stage = Stage::Layers;
                }
                Ok(Step::Say(answer))
            }
            Stage::Layers => {
                let offer = self.context.unwrap(token)?;
                if offer.expose().first().is_none_or(|layers| layers & NO_LAYER == 0) {
                    let text =
                        "the server requires a security layer, which ZooKeeper does not have"
                            .into();
                    return Err(GssError { minor: 0, text });
                }
                self.stage = Stage::Choice;
                self.context.wrap(&[NO_LAYER, 0, 0, 0]).map(Step::Say)
            }
            Stage::Choice => Ok(Step::Done),
        }
    }
}

impl Mechanism for GssApi {
    fn first(&mut self) -> Secret {
        match std::mem::replace(&mut self.stage, Stage::Proof) {
            Stage::Ticket(ticket) => ticket,
            _ => Secret::default(),
        }
    }

    fn answer(&mut self, reply: Result<Option<&[u8]>, Code>) -> Result<Step, Reason> {
        match (reply.map_err(|code| self.refused(code))?, &self.stage) {
            (None, Stage::Choice) => Ok(Step::Done),
            (None, Stage::Proof) => Err(unavailable()),
            (None, _) => Err(self.refused(Code::Ok)),
            (Some(token), _) => self.next(token).map_err(|GssError { text, .. }| {
                let why = format!("Kerberos authentication failed: {text}");
                Reason::new(ConnectFailure::Credentials, why)
            }),
        }
    }
}

impl fmt::Debug for GssApi {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("GssApi").field("server", &self.server).finish_non_exhaustive()
    }
}

/// The layer that consists of nothing: RFC 4752, section 3.1.
const NO_LAYER: u8 = 1;

/// `KRB5_KDC_UNREACH` and `KRB5_REALM_CANT_RESOLVE`.
const KDC_UNREACHABLE: u32 = -1_765_328_228_i32 as u32;
const REALM_CANT_RESOLVE: u32 = -1_765_328_164_i32 as u32;

/// `KRB5KDC_ERR_S_PRINCIPAL_UNKNOWN`.
const SERVER_UNKNOWN: u32 = -1_765_328_377_i32 as u32;

#[cfg(unix)]
#[cfg(test)]
mod tests;
