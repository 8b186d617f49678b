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

// Some functions exist only on Linux.
#![cfg_attr(not(target_os = "linux"), allow(dead_code, unused_imports))]

pub mod certificates;
pub mod forge;
#[cfg(unix)]
pub mod fork;
pub mod keeper;
pub mod kerberos;
pub mod log_lines;
pub mod ports;
pub mod process;
pub mod proxy;
pub mod raw;
pub mod sasl;
pub mod scripted;
pub mod secured;
pub mod server;
pub mod txnlog;
pub mod wait;
pub mod wire;
pub mod world;

/// Returns the top directory of the repository.
fn repository() -> &'static std::path::Path {
    let support = std::path::Path::new(env!("CARGO_MANIFEST_DIR"));
    support.ancestors().nth(2).expect("this crate is in tests/support")
}
