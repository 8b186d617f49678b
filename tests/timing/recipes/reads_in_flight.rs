//! A low `max_in_flight` bounds the replies that a server keeps for a client, as "The servers' heap"
//! in the performance guide says.

use zookeeper_blocking::recipes::Cache;
use zookeeper_blocking::{ClientBuilder, CreateMode};

use super::env::{HOUR, PROMPTLY, TestEnv};
use crate::in_virtual_time;
use crate::support::proxy::{Kind, Proxy, Way};
use crate::support::wire::op;

/// Returns the highest number of reads that were in flight together during `work`.
fn peak_reads(proxy: &Proxy, work: impl FnOnce()) -> usize {
    proxy.reset_counts();
    work();
    let mut in_flight = 0;
    let mut peak = 0;
    for frame in proxy.seen() {
        let reads = match frame.kind {
            Kind::Merged { data, children } => data + children,
            Kind::Op(op::GET_DATA | op::GET_CHILDREN | op::GET_CHILDREN2) => 1,
            _ => 0,
        };
        match frame.way {
            Way::ToServer => in_flight += reads,
            Way::ToClient => in_flight -= reads,
        }
        peak = peak.max(in_flight);
    }
    peak
}

#[test]
fn max_in_flight_bounds_the_reads_of_get_many_and_of_a_cache() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let writer = env.client();
        writer.ensure_path("/tree").expect("created");
        let paths: Vec<_> = (0..100).map(|n| format!("/tree/{n}")).collect();
        for path in &paths {
            writer.create(path, "data", CreateMode::Persistent).expect("new");
        }
        let peaks = |configure: fn(ClientBuilder) -> ClientBuilder| {
            let proxy = env.proxy();
            // The proxy records a frame before it delays the frame.
            proxy.delay(Way::ToServer, PROMPTLY);
            let builder = env.through(&proxy).session_timeout(HOUR).call_timeout(HOUR);
            let client = configure(builder).connect().expect("serves");
            let get_many = || {
                let reads = client.get_many(&paths).expect("serves");
                assert_eq!(reads.iter().flatten().count(), 100);
            };
            let open_cache = || assert_eq!(Cache::open(&client, "/tree").expect("read").len(), 101);
            // Small replies widen the read window, so that the window is not the bound.
            get_many();
            [peak_reads(&proxy, get_many), peak_reads(&proxy, open_cache)]
        };
        assert_eq!(peaks(|builder| builder.max_in_flight(4)), [4, 4]);
        let by_default = peaks(|builder| builder);
        assert!(by_default.iter().all(|peak| *peak >= 100), "{by_default:?}");
    });
}
