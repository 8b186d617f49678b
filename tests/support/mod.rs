//! What all tests share: real servers, a scripted server, and a proxy that causes faults.
//!
//! Nothing here uses the library, except to start its embedded server. These modules read and write
//! raw bytes, so that a mistake in the library's codec cannot hide behind the same mistake in its
//! tests.
//!
//! | module | contents |
//! |---|---|
//! | [`server`] | Apache's or the embedded: `Server`, `Ensemble`, kill, pause, restart; `fresh_chroot()` |
//! | [`secured`] | options for servers with TLS, and for those that want a login |
//! | [`certificates`], [`kerberos`], [`sasl`] | test certificates; a KDC; the login of `raw` |
//! | [`scripted`] | a server that follows a script |
//! | [`proxy`] | a TCP proxy that knows frames: cut, hold, delay, slice, lose, flip, refuse |
//! | [`keeper`] | a relay that makes a server look like ClickHouse Keeper |
//! | [`raw`] | a small independent client, to check the servers' state |
//! | [`wire`] | the bytes: writer, reader, opcodes, `Stat` |
//! | [`txnlog`], [`forge`] | read and write the server's transaction log |
//! | [`wait`], [`process`], [`ports`] | conditions, leaks and processes, ports |
//! | [`fork`] | checks in a forked child |
//! | [`log_lines`] | what the library writes to the log |
//! | [`world`] | the random environment of a test |
//!
//! Each test binary includes the whole module, and uses only a part of it.
#![allow(dead_code)]

pub(crate) mod certificates;
pub(crate) mod forge;
#[cfg(unix)]
pub(crate) mod fork;
pub(crate) mod keeper;
pub(crate) mod kerberos;
pub(crate) mod log_lines;
pub(crate) mod ports;
pub(crate) mod process;
pub(crate) mod proxy;
pub(crate) mod raw;
pub(crate) mod sasl;
pub(crate) mod scripted;
pub(crate) mod secured;
pub(crate) mod server;
pub(crate) mod txnlog;
pub(crate) mod wait;
pub(crate) mod wire;
pub(crate) mod world;
