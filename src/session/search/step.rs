//! What the search asks the IO thread to do.

use std::net::SocketAddr;
use std::time::Duration;

use crate::session::hosts::Host;
use crate::session::probing::ProbeKind;

/// The next thing to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum SearchStep {
    /// Resolve the host's name, and report the result to `Search::resolved`.
    Resolve(Host),
    /// Connect to the address, and report the result to `Search::on_dial_failed` or
    /// `Search::connected`. Everything that precedes the ZooKeeper handshake belongs to this
    /// step: fetching certificates and tickets, the TCP connection, and the TLS handshake.
    Dial { id: usize, host: Host, address: SocketAddr },
    /// Probe the other servers, and report the result to `Search::on_probe_result`.
    Probe(ProbeKind),
    /// Ask these hosts why they close connections, and report the result to
    /// `Search::on_probe_result`.
    Diagnose(Vec<Host>),
    /// Find out whether this server is frozen, and report the result to
    /// `Search::on_probe_result`.
    CheckFrozen { host: Host, address: SocketAddr },
    /// Log that there has been no connection for this long. `Search::failed_hosts` returns the
    /// reasons.
    Report(Duration),
    /// Each host of the round has failed for a permanent reason. The next round follows
    /// nevertheless.
    Unrecoverable {
        /// Whether each host refused the client's identity.
        refused: bool,
    },
    /// Each host has failed since the last connection, or since the last `EachFailed`.
    EachFailed,
}
