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

mod known_server;
mod library;
mod tickets;

use std::fmt;
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::Arc;

pub(crate) use self::tickets::Tickets;
use crate::error::{ConnectFailure, Reason};
use crate::proto::code::Code;
use crate::secret::Secret;
use crate::security::gssapi::known_server::KnownServer;
use crate::security::gssapi::library::{Context, GssError};
use crate::security::gssapi::tickets::Cache;
use crate::session::sasl::{Mechanism, Step, unavailable};

/// Kerberos credentials for [`ClientBuilder::sasl`](crate::ClientBuilder::sasl). Requires the
/// feature `gssapi`.
///
/// By default, the client uses the tickets of the user who runs the program, as fetched by `kinit`.
/// It keeps the principal of its first ticket, and refuses the tickets of a later `kinit` for
/// another one. For a service, use a [keytab](Self::keytab): then the client fetches the tickets
/// itself, whenever a new connection needs one.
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
/// `KRB5_CONFIG` and `KRB5CCNAME`. It reads that file on the client's IO thread too, so keep it on
/// a local disk.
///
/// Only new connections need a valid ticket. A connection continues after its ticket has expired.
/// So a reconnect needs the KDC if the ticket has expired or was rejected, or if the server was not
/// used before. MIT Kerberos 1.22 waits for a silent KDC without a limit, unless `krb5.conf` sets
/// `request_timeout`.
///
/// # At exit
/// If the program exits while the client is fetching a ticket, the exit waits for up to 2.5 s. The
/// library would otherwise abort the process. For the same reason, an OpenSSL that the library uses
/// is not cleaned up at the exit (`OPENSSL_INIT_NO_ATEXIT`). A small risk remains if a KDC answers
/// right after that time.
#[derive(Clone, Debug)]
#[must_use = "credentials do nothing until they are passed to `ClientBuilder::sasl`"]
pub struct Kerberos {
    /// The client's principal and its keytab.
    keytab: Option<(String, PathBuf)>,
    /// The principal that the ticket must have, if there is no keytab.
    client: Option<String>,
    cache: Option<String>,
    /// Whether the user's cache is tried if the keytab yields no ticket.
    tries_cache: bool,
    service: String,
    host: Option<String>,
    principal: Option<String>,
    /// Whether the host name is used as it is, whatever `krb5.conf` says.
    is_host_exact: bool,
}

impl Kerberos {
    pub(crate) fn new() -> Self {
        Self {
            keytab: None,
            client: None,
            cache: None,
            tries_cache: false,
            service: "zookeeper".into(),
            host: None,
            principal: None,
            is_host_exact: false,
        }
    }

    /// Fetches tickets for the principal `client` with the key in this file.
    ///
    /// Each client keeps its tickets in memory, and destroys them when it ends. If the KDC rejects
    /// the key, the client does not try it again until the file has changed or 30 s have passed,
    /// since the KDC may lock the account. That pause doubles, up to 10 minutes.
    #[doc(alias("keyTab", "useKeyTab"))]
    pub fn keytab(mut self, client: impl Into<String>, file: impl AsRef<Path>) -> Self {
        self.keytab = Some((client.into(), file.as_ref().to_owned()));
        self
    }

    /// Uses the tickets in this cache, a file or `TYPE:name`, and not in the default one. Has no
    /// effect with a [keytab](Self::keytab).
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

    /// Sets the host name in the principal of each server. Defaults to the name in the connect
    /// string, to which `krb5.conf` applies (`dns_canonicalize_hostname`, `rdns`). The client keeps
    /// the result until the server rejects a ticket, so a reconnect needs no name server. For the
    /// other host names of the connect string, it asks in the background, one every 10 s. All
    /// addresses of one host name must have the same principal.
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

    /// Uses the ticket cache too, if the keytab is missing or yields no ticket.
    #[cfg(all(feature = "tls", feature = "sasl"))]
    pub(crate) fn or_ticket_cache(mut self) -> Self {
        self.tries_cache = true;
        self
    }

    /// Keeps the name server from choosing the servers' principals.
    #[cfg(all(feature = "tls", feature = "sasl"))]
    pub(crate) fn exact_host(mut self) -> Self {
        self.is_host_exact = true;
        self
    }

    /// Returns the client's principal, if it is given.
    pub(crate) fn user(&self) -> Option<&str> {
        let of_keytab = self.keytab.as_ref().map(|(client, _)| client.as_str());
        of_keytab.or(self.client.as_deref())
    }

    pub(crate) fn check(&self) -> Result<(), String> {
        let Some((_, file)) = self.keytab.as_ref().filter(|_| !self.tries_cache) else {
            return Ok(());
        };
        let read = File::open(file).and_then(|mut file| file.read(&mut [0]));
        read.map(drop)
            .map_err(|error| format!("cannot read the keytab {}: {error}", file.display()))
    }
}

/// One exchange.
pub(crate) struct GssApi {
    context: Context,
    server: String,
    stage: Stage,
    known: Arc<KnownServer>,
    /// Where the ticket is from, if the client has fetched it with a keytab.
    cache: Option<Arc<Cache>>,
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
        self.rejected(Reason::new(ConnectFailure::Credentials, why))
    }

    /// Notes the rejection. Unless it is final, the client tries again with a new ticket.
    fn rejected(&self, reason: Reason) -> Reason {
        let is_final = self.known.rejected(self.cache.as_ref().map(|cache| cache.name.as_str()));
        if is_final { reason } else { Reason::new(ConnectFailure::Unreachable, reason.why) }
    }

    fn done(&self) -> Step {
        self.known.accepted();
        Step::Done
    }

    fn next(&mut self, token: &[u8]) -> Result<Step, GssError> {
        match self.stage {
            Stage::Ticket(_) | Stage::Proof => {
                let answer = self.context.step(Some(token))?;
                if self.context.is_complete {
                    self.stage = Stage::Layers;
                }
                Ok(Step::Send(answer))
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
                self.context.wrap(&[NO_LAYER, 0, 0, 0]).map(Step::Send)
            }
            Stage::Choice => Ok(self.done()),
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
            (None, Stage::Choice) => Ok(self.done()),
            // A server with `allowSaslFailedClients` rejects a ticket in the same way.
            (None, Stage::Proof) => {
                let mut reason = unavailable();
                reason.why += "; or it has rejected the Kerberos ticket";
                Err(self.rejected(reason))
            }
            (None, _) => Err(self.refused(Code::Ok)),
            (Some(token), _) => self.next(token).map_err(|GssError { text, .. }| {
                let why = format!(
                    "Kerberos authentication failed (does the server use Krb5LoginModule?): {text}"
                );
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

#[cfg(unix)]
#[cfg(test)]
mod tests;
