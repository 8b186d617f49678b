//! The program of `guide::tasks::fail_over`.

use std::time::{Duration, Instant};

use zookeeper_blocking::recipes::election::Leadership;
use zookeeper_blocking::recipes::{Election, lock::Hold};
use zookeeper_blocking::testing::{Ensemble, Fault, Operation, Trigger};
use zookeeper_blocking::{Client, Code, Error, Result, Version};

use super::{LIMIT, only_writer_of, text_of};
use crate::in_virtual_time;

include!("programs/fail_over.rs");

fn elect(zk: Result<Client>) -> Leadership {
    Election::new(&zk.expect("serves"), "/supervisors").expect("legal").campaign().expect("alone")
}

#[test]
fn switch_creates_the_parent_and_outlasts_a_lost_request_or_reply() {
    for fault in [Fault::LoseRequest, Fault::LoseReply] {
        in_virtual_time(|sim| {
            let servers = sim.ensemble(Ensemble::builder());
            let network = servers.proxy().expect("a port");
            let leadership = elect(network.client());
            // The first switch creates the flag, and the second one changes it.
            for database in ["east", "west"] {
                let lost = network.once(Trigger::new(Operation::Transaction, FLAG), fault);
                switch(&leadership, database).expect("switched");
                assert!(lost.has_happened());
                assert_eq!(text_of(servers, FLAG), database);
            }
        });
    }
}

#[test]
fn switch_ends_without_a_permission_a_node_or_a_server() {
    in_virtual_time(|sim| {
        let servers = sim.ensemble(Ensemble::builder());
        let network = servers.proxy().expect("a port");
        let operator = only_writer_of(servers, FLAG);
        let leadership = elect(network.client());
        assert_eq!(switch(&leadership, "east").expect_err("refused").code(), Some(Code::NoAuth));

        operator.delete(leadership.path(), Version::Any).expect("there");
        assert!(switch(&leadership, "east").expect_err("replaced").is_lost());

        let leadership = elect(network.client());
        network.partition();
        let start = Instant::now();
        switch(&leadership, "east").expect_err("cut off");
        assert!(start.elapsed() < LIMIT && !leadership.is_held());
        network.heal();
    });
}
