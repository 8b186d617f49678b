//! Kerberos, through the SASL mechanism GSSAPI.
//!
//! | question | file |
//! |---|---|
//! | what can the user configure? | [`settings`] |
//! | where do the tickets come from? | [`tickets`]; with a keytab they are stored in [`cache`] |
//! | what do client and server send? | [`exchange`] |
//! | what does the client remember about a server? | [`known_server`] |
//! | how is the system's Kerberos library called? | [`library`] |

mod cache;
mod exchange;
mod known_server;
mod library;
mod settings;
mod tickets;

pub use self::settings::Kerberos;
pub(crate) use self::tickets::Tickets;

#[cfg(unix)]
#[cfg(test)]
mod tests;
