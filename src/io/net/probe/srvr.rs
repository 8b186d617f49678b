//! A server's status, by its reply to the four-letter word `srvr`.

use std::time::Duration;

use crate::io::net::four_letter::srvr_field;
use crate::security::Security;

/// A server's status, from its reply to `srvr`. Servers allow that word by default.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ServerStatus {
    /// The server has a quorum. The fields are its role and its last zxid.
    Serving(ServerRole, i64),
    ReadOnly,
    NoQuorum,
    /// The server closes the connection without a reply.
    ClosesConnection,
    Unknown,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ServerRole {
    Leader,
    Standalone,
    /// A follower or an observer.
    Learner,
}

impl ServerStatus {
    pub(super) fn parse(srvr: &str) -> Self {
        let zxid = srvr_field(srvr, "Zxid").and_then(|zxid| zxid.strip_prefix("0x"));
        let zxid = zxid.and_then(|hex| u64::from_str_radix(hex, 16).ok()).map(|zxid| zxid as i64);
        match (srvr_field(srvr, "Mode"), zxid) {
            (Some("read-only"), _) => Self::ReadOnly,
            (Some("leader"), Some(zxid)) => Self::Serving(ServerRole::Leader, zxid),
            (Some("standalone"), Some(zxid)) => Self::Serving(ServerRole::Standalone, zxid),
            (Some(_), Some(zxid)) => Self::Serving(ServerRole::Learner, zxid),
            _ if srvr.contains("not currently serving requests") => Self::NoQuorum,
            _ if srvr.is_empty() => Self::ClosesConnection,
            _ => Self::Unknown,
        }
    }

    /// Returns why a server with this status closes the connection of a client that has seen
    /// `last_zxid`. Returns `None` if the status does not explain the close.
    pub(super) fn close_reason(self, last_zxid: i64, security: &Security) -> Option<String> {
        Some(match self {
            Self::Serving(_, zxid) if zxid < last_zxid => format!(
                "the server is behind: it has zxid {zxid:#x}, and this client has seen \
                 {last_zxid:#x}"
            ),
            Self::ReadOnly => "the server has no quorum, and is read-only".into(),
            Self::NoQuorum => "the server has no quorum, or is still starting".into(),
            Self::ClosesConnection if !security.is_tls() => {
                "the server closes each connection without an answer: the port may require TLS or \
                 not be a ZooKeeper client port, or this host may have too many connections to it \
                 (maxClientCnxns)"
                    .into()
            }
            Self::Serving(..) | Self::ClosesConnection | Self::Unknown => return None,
        })
    }
}

pub(super) const PROBE_REPLY_TIMEOUT: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_zxid_of_srvr_is_read_in_hex() {
        let text = "Zookeeper version: 3.8.0\nZxid: 0x1000000f2\nMode: standalone\n";
        let serving = ServerStatus::Serving(ServerRole::Standalone, 0x1_0000_00f2);
        assert_eq!(ServerStatus::parse(text), serving);
        assert_eq!(ServerStatus::parse("Zxid: none\nMode: standalone\n"), ServerStatus::Unknown);
    }
}
