//! What the search asks the IO thread to do.

use std::net::SocketAddr;
use std::time::Duration;

use crate::session::hosts::Host;
use crate::session::probing::Question;

/// The next thing to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// Resolve the host's name, and report the result to `Search::resolved`.
    Resolve(Host),
    /// Connect to the address, and report the result to `Search::refused` or
    /// `Search::connected`. Everything that precedes the ZooKeeper handshake belongs to this
    /// step: certificates and tickets are fetched before it, and the TLS handshake follows it.
    Dial { id: usize, host: Host, address: SocketAddr },
    /// Ask the other servers, and report the result to `Search::verdict`.
    Probe(Question),
    /// Ask these hosts why they close connections, and report the result to `Search::verdict`.
    Diagnose(Vec<Host>),
    /// Log that there has been no connection for this long. `Search::tried` returns the reasons.
    Report(Duration),
    /// Each host of the round has failed for a reason that will not go away by itself. The next
    /// round follows nevertheless.
    Unrecoverable {
        /// Whether each host refused the client's identity.
        refused: bool,
    },
    /// Each host has failed since the last connection, or since the last step of this kind.
    EachFailed,
}
