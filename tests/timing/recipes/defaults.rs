//! A configuration with a default waits only while its client is connected.

use std::time::Instant;

use zookeeper_blocking::CreateMode;
use zookeeper_blocking::recipes::Configuration;
use zookeeper_blocking::recipes::value::{ConfigurationProblem, from_text};

use super::env::{HOUR, TestEnv, ms, patience};
use crate::in_virtual_time;

#[test]
fn default_is_returned_when_a_silent_connection_is_given_up() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        let builder = env.through(&proxy).session_timeout(ms(10_000)).call_timeout(HOUR);
        let client = builder.connect().expect("serves");
        client.create("/limit", "7", CreateMode::Persistent).expect("new");
        let open = || Configuration::<u32>::open_with_default(&client, "/limit", 1, from_text);
        assert_eq!(*open().expect("read").get(), 7);

        proxy.black_hole();
        let start = Instant::now();
        let limit = open().expect("it has a default");
        assert!(start.elapsed() < ms(10_000), "{:?}", start.elapsed());
        assert!(!client.state().is_connected());
        assert!(matches!(limit.problem(), Some(ConfigurationProblem::Unread)));

        let default = limit.get();
        assert_eq!(*default, 1);
        proxy.heal();
        assert_eq!(limit.wait_change(&default, patience()).as_deref(), Some(&7));
    });
}
