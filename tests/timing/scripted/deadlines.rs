//! Every call ends at its deadline, whatever the network does.

use std::time::{Duration, Instant};

use zookeeper_blocking::Error;

use crate::fixtures::{hurried, yes_server};
use crate::in_virtual_time;
use crate::support::proxy::{Proxy, Way};

#[test]
fn call_whose_reply_is_lost_ends_at_its_deadline() {
    in_virtual_time(|_| {
        let server = yes_server();
        let proxy = Proxy::start(server.address());
        let client = hurried(&proxy.connect_string()).connect().expect("serves");
        proxy.lose(Way::ToClient);

        let limit = Duration::from_secs(5);
        let start = Instant::now();
        let result = client.with_timeout(limit).get_data("/n");
        let took = start.elapsed();

        assert!(matches!(result, Err(Error::Timeout { .. })), "{result:?}");
        assert!((limit..limit + Duration::from_millis(100)).contains(&took), "{took:?}");
    });
}
