//! The program of `guide::tasks::fail_over`.

use std::thread;
use std::time::{Duration, Instant};

use zookeeper_blocking::recipes::election::Leadership;
use zookeeper_blocking::recipes::{Election, Modeled, lock::Hold, value::Codec};
use zookeeper_blocking::testing::{Direction, Ensemble, Fault, Lag, Operation, Trigger};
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

#[test]
fn new_supervisor_reads_the_last_switch_from_its_session_but_not_from_a_configuration() {
    in_virtual_time(|sim| {
        let servers = sim.ensemble(Ensemble::builder());
        let old = elect(servers.client());
        assert!(old.session().get_data(FLAG).expect_err("no switch yet").is_no_node());
        switch(&old, "east").expect("switched");

        let network = servers.proxy().expect("a port");
        let zk = network.client().expect("serves");
        let flag = Modeled::<String>::new(&zk, FLAG, Codec::text()).expect("legal");
        let primary = flag.open_configuration().expect("there");
        let successor = thread::spawn(move || {
            let new = elect(Ok(zk));
            let from_memory = primary.get();
            (from_memory, new.session().get_data(FLAG).expect("there").0)
        });
        thread::sleep(Duration::from_secs(5));
        // The events of the switch and of the hand-over arrive before the configuration's next read.
        network.delay(Direction::ToServer, Duration::from_secs(1));
        switch(&old, "west").expect("switched");
        old.resign().expect("serves");

        let (from_memory, from_session) = successor.join().expect("no panic");
        assert_eq!(*from_memory, "east");
        assert_eq!(from_session, b"west");
    });
}

#[test]
fn new_supervisor_reads_the_last_switch_although_its_server_lags() {
    in_virtual_time(|sim| {
        let servers = sim.ensemble(Ensemble::builder().members(3));
        let leader = servers.leader().expect("just started");
        let lagging = servers.members().iter().find(|it| it.id() != leader.id()).expect("three");
        let old = elect(Client::connect(&leader.connect_string()));
        switch(&old, "east").expect("switched");
        let zk = Client::connect(&lagging.connect_string()).expect("serves");
        lagging.lag(Lag::UntilNeeded).expect("it runs");
        switch(&old, "west").expect("switched");
        old.resign().expect("serves");

        assert_eq!(zk.get_data(FLAG).expect("there").0, b"east");
        assert_eq!(elect(Ok(zk)).session().get_data(FLAG).expect("there").0, b"west");
    });
}
