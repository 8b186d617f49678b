//! A server's report about itself: the answer to `srvr`, which all servers allow.

use serde::Serialize;

use crate::output::{Hex, parse_id};

/// A server that does not serve, for example because it has no quorum, reports none of these
/// fields.
#[derive(Serialize, Default)]
pub(crate) struct Report {
    /// `leader`, `follower`, `observer`, `standalone` or `read-only`.
    pub(crate) mode: Option<String>,
    pub(crate) version: Option<String>,
    /// The last transaction that the server has applied.
    pub(crate) zxid: Option<Hex>,
    /// How long requests took since the server was started.
    pub(crate) latency_avg_ms: Option<f64>,
    pub(crate) latency_max_ms: Option<f64>,
    pub(crate) connections: Option<u64>,
    /// Requests that wait for the server.
    pub(crate) outstanding: Option<u64>,
    pub(crate) nodes: Option<u64>,
    pub(crate) received: Option<u64>,
    pub(crate) sent: Option<u64>,
}

impl Report {
    pub(crate) fn parse(srvr: &str) -> Self {
        let field = |name| zookeeper_blocking::srvr_field(srvr, name);
        let number = |name| field(name)?.parse().ok();
        let latency = |part| field("Latency min/avg/max")?.split('/').nth(part)?.parse().ok();
        // 3.8.0-${mvngit.commit.id}, built on 2024-12-29 17:54 UTC
        let version = field("Zookeeper version").and_then(|text| text.split(['-', ',']).next());
        Self {
            mode: field("Mode").map(str::to_owned),
            version: version.map(str::to_owned),
            zxid: field("Zxid").and_then(|zxid| parse_id(zxid).ok()).map(Hex),
            latency_avg_ms: latency(1),
            latency_max_ms: latency(2),
            connections: number("Connections"),
            outstanding: number("Outstanding"),
            nodes: number("Node count"),
            received: number("Received"),
            sent: number("Sent"),
        }
    }

    /// Returns how many transactions this server is behind a server that has applied `newest`. The
    /// upper half of a zxid is the leader's epoch, and the number of transactions in earlier epochs
    /// is unknown.
    pub(crate) fn behind(&self, newest: i64) -> Option<i64> {
        let own = self.zxid.as_ref()?.0;
        Some(if own >> 32 == newest >> 32 { newest - own } else { newest & 0xffff_ffff })
    }
}

#[cfg(test)]
mod tests {
    use super::Report;

    const SRVR: &str = "Zookeeper version: 3.8.0-${mvngit.commit.id}, built on 2024-12-29\n\
        Latency min/avg/max: 0/0.25/3\nReceived: 7\nSent: 6\nConnections: 1\nOutstanding: 0\n\
        Zxid: 0x200000005\nMode: standalone\nNode count: 5\n";

    #[test]
    fn report_is_read_from_srvr() {
        let report = Report::parse(SRVR);
        let texts = (report.version.as_deref(), report.mode.as_deref());
        assert_eq!(texts, (Some("3.8.0"), Some("standalone")));
        assert_eq!((report.latency_avg_ms, report.nodes), (Some(0.25), Some(5)));
        let silent = "This ZooKeeper instance is not currently serving requests\n";
        assert_eq!(Report::parse(silent).mode, None);
    }

    #[test]
    fn transactions_are_counted_since_the_last_leader() {
        let report = Report::parse(SRVR);
        assert_eq!(report.behind(0x2_0000_0005), Some(0));
        assert_eq!(report.behind(0x2_0000_0007), Some(2));
        assert_eq!(report.behind(0x3_0000_0000), Some(0), "the new leader has done nothing yet");
        assert_eq!(report.behind(0x3_0000_0001), Some(1));
    }
}
