//! The program of `guide::tasks::fail_over`.

use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use zookeeper_blocking::recipes::election::{CloseMode, Leadership};
use zookeeper_blocking::recipes::{Election, Latch, Modeled, value::Codec};
use zookeeper_blocking::testing::{Direction, Ensemble, Fault, Lag, Operation, Trigger};
use zookeeper_blocking::{Client, Result};
use zookeeper_sim::{Process, Sim};

use super::{LIMIT, only_writer_of, text_of};
use crate::in_virtual_time;
use crate::support::wait::{eventually, eventually_some};

include!("programs/fail_over.rs");

type Lead = fn(&Leadership, &Database, &(dyn Fn() + Sync));

const WITH_DEADLINE: Lead = |leadership, database, supervise| lead(leadership, database, supervise);

/// The page's form for a database that cannot take a time limit.
const WITHOUT_DEADLINE: Lead = |leadership, database, supervise| {
    database.accept_writes_until(Instant::now() + 3_600 * SECOND);
    thread::scope(|threads| {
        let work = threads.spawn(supervise);
        while !work.is_finished() && !leadership.wait_stop(SECOND) {}
        database.reject_writes();
    });
};

/// Causes `fault` in a leader that makes a call each second, and waits for its successor. Returns
/// whether the old database still accepts writes then.
fn has_two_primaries(sim: Sim, lead: Lead, fault: fn(Process)) -> bool {
    let servers = sim.ensemble(Ensemble::builder().members(3));
    let [east, west] = [(); 2].map(|()| Arc::new(Database::default()));
    let database = east.clone();
    let old = sim.process("east", move || {
        let zk = servers.client().expect("serves");
        let election = Election::new(&zk, "/database/leader").expect("legal");
        let leadership = election.campaign().expect("alone");
        lead(&leadership, &database, &|| {
            while !leadership.wait_stop(SECOND) {
                let _ = zk.exists("/");
            }
        });
    });
    eventually("east leads", LIMIT, || east.accepts_writes());
    let _new = stand_by(&servers.client().expect("serves"), "west", west.clone()).expect("started");
    thread::sleep(sim.duration(SECOND..=5 * SECOND));
    fault(old);
    eventually("west leads", LIMIT, || west.accepts_writes());
    east.accepts_writes()
}

#[test]
fn both_forms_demote_a_primary_that_is_cut_off_before_its_successor_begins() {
    for lead in [WITH_DEADLINE, WITHOUT_DEADLINE] {
        in_virtual_time(|sim| {
            assert!(!has_two_primaries(sim, lead, |old| old.partition(Duration::MAX)));
        });
    }
}

#[test]
fn only_the_deadline_demotes_the_primary_of_a_paused_or_killed_supervisor() {
    for fault in [|old: Process| old.pause(Duration::MAX), Process::kill] {
        in_virtual_time(|sim| assert!(!has_two_primaries(sim, WITH_DEADLINE, fault)));
        in_virtual_time(|sim| assert!(has_two_primaries(sim, WITHOUT_DEADLINE, fault)));
    }
}

#[test]
fn supervisor_writes_the_flag_despite_a_lost_request_or_reply_and_demotes_at_its_close() {
    for fault in [Fault::LoseRequest, Fault::LoseReply] {
        in_virtual_time(|sim| {
            let servers = sim.ensemble(Ensemble::builder());
            let network = servers.proxy().expect("a port");
            let zk = network.client().expect("serves");
            // The first supervisor creates the flag, and the second one changes it.
            for name in ["east", "west"] {
                let lost = network.once(Trigger::new(Operation::Transaction, FLAG), fault);
                let database = Arc::new(Database::default());
                let latch = stand_by(&zk, name, database.clone()).expect("started");
                lost.wait(LIMIT).expect("it writes");
                eventually(name, LIMIT, || text_of(servers, FLAG) == name);
                assert!(database.accepts_writes() && latch.failure().is_none());
                latch.close(CloseMode::NotifyLeader).expect("closed");
                assert!(!database.accepts_writes());
            }
        });
    }
}

#[test]
fn supervisor_that_may_not_write_the_flag_demotes_and_lets_another_lead() {
    in_virtual_time(|sim| {
        let servers = sim.ensemble(Ensemble::builder());
        let writer = only_writer_of(servers, FLAG);
        let east = Arc::new(Database::default());
        let latch = stand_by(&servers.client().expect("serves"), "east", east.clone());
        let latch = latch.expect("started");
        let failure = eventually_some("it steps down", LIMIT, || latch.failure());
        assert!(failure.to_string().contains(FLAG), "{failure}");
        let _west = stand_by(&writer, "west", Arc::default()).expect("started");
        eventually("west leads", LIMIT, || text_of(servers, FLAG) == "west");
        assert!(!east.accepts_writes());
    });
}

fn elect(zk: Result<Client>) -> Leadership {
    Election::new(&zk.expect("serves"), "/supervisors").expect("legal").campaign().expect("alone")
}

fn switch(leadership: &Leadership, name: &str) -> Result<()> {
    Modeled::new(leadership.session(), FLAG, Codec::text())?
        .put_fenced(&name.to_owned(), leadership)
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
