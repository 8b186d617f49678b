//! A configuration with a default waits only for a new client, and while its client is connected.

use std::time::Instant;

use zookeeper_blocking::recipes::Configuration;
use zookeeper_blocking::recipes::value::{ConfigurationProblem, from_text};
use zookeeper_blocking::{Acl, Client, CreateMode, Permissions, op};

use super::env::{HOUR, TestEnv, ms, patience, promptly};
use crate::in_virtual_time;
use crate::support::proxy::Way;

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

fn open(client: &Client) -> Configuration<u32> {
    Configuration::open_with_default(client, "/limit", 1, from_text).expect("it has a default")
}

#[test]
fn new_client_starts_with_the_stored_value_if_one_server_is_healthy() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        env.client().create("/limit", "7", CreateMode::Persistent).expect("new");
        let refusing = env.proxy();
        refusing.refuse();
        let hosts = format!("{},{}", refusing.connect_string(), env.zk.connect_string());
        for _ in 0..5 {
            let client = Client::builder(&hosts).start().expect("legal");
            let limit = promptly("open", || open(&client));
            assert_eq!(*limit.get(), 7);
            assert!(limit.problem().is_none());
        }
    });
}

#[test]
fn new_client_does_not_wait_if_all_servers_refuse() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        proxy.refuse();
        let client = env.through(&proxy).start().expect("legal");
        let start = Instant::now();
        assert!(matches!(open(&client).problem(), Some(ConfigurationProblem::Unread)));
        assert!(start.elapsed() < ms(300), "{:?}", start.elapsed());
    });
}

#[test]
fn settings_share_one_wait_for_a_silent_server() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        proxy.black_hole();
        let start = Instant::now();
        let client = env.through(&proxy).start().expect("legal");
        for _ in 0..5 {
            assert_eq!(*open(&client).get(), 1);
        }
        assert!((ms(2_000)..ms(2_500)).contains(&start.elapsed()), "{:?}", start.elapsed());
    });
}

#[test]
fn new_client_may_log_in_after_it_has_opened_its_settings() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let acl = [Acl::digest("ann", "secret", Permissions::ALL)];
        env.client().call(op::Create::new("/limit").data("7").acl(acl)).expect("new");
        let proxy = env.proxy();
        proxy.delay(Way::ToClient, ms(100));
        let client = env.through(&proxy).start().expect("legal");
        let [_first, limit] = [(); 2].map(|()| open(&client));
        assert!(matches!(limit.problem(), Some(ConfigurationProblem::Unreadable(_))));
        let default = limit.get();
        client.add_auth("digest", "ann:secret").expect("accepted");
        assert_eq!(limit.wait_change(&default, patience()).as_deref(), Some(&7));
    });
}
