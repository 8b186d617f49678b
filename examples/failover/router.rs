//! Passes each request to the primary, and answers the request `primary` with its address.
//!
//! A router has no password, so the servers let it read only. It may be late or cut off, which is
//! harmless because a former primary rejects writes.

use std::net::TcpListener;

use zookeeper_blocking::recipes::{Configuration, value::from_text};
use zookeeper_blocking::{Client, Result};

use super::state::{STATE, State};
use super::wire;

/// Serves forever.
pub(crate) fn run(servers: &str, listener: &TcpListener) -> Result<()> {
    let zk = Client::builder(servers).start()?;
    // Follow the record and not the election, whose winner may turn out not to be in sync.
    let state = Configuration::open_with_default(&zk, STATE, State::default(), from_text)?;
    wire::serve(listener, |request| {
        // This reads memory, so it returns the last known primary during an outage.
        let primary = &state.get().primary;
        match request {
            _ if primary.is_empty() => Err("no primary is known yet".into()),
            "primary" => Ok(primary.clone()),
            _ => wire::ask(primary, request, 2 * wire::TIMEOUT),
        }
    });
    Ok(())
}
