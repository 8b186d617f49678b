//! The program of `guide::tasks::leader`.

use std::thread::sleep;
use std::time::Duration;

use zookeeper_blocking::recipes::election::CloseMode;
use zookeeper_blocking::recipes::membership::{Member, Membership};
use zookeeper_blocking::recipes::{Election, Latch, Modeled, Party, value::Codec};
use zookeeper_blocking::testing::{Ensemble, Fault, Operation, Trigger};
use zookeeper_blocking::{Acl, Client, Result};

use super::{LIMIT, only_writer_of, text_of};
use crate::in_virtual_time;
use crate::support::wait::{eventually, eventually_some};

include!("programs/leader.rs");

#[test]
fn leader_that_may_not_write_the_plan_reports_that_and_lets_another_lead() {
    in_virtual_time(|sim| {
        let servers = sim.ensemble(Ensemble::builder());
        let writer = only_writer_of(servers, "/app/plan");
        let zk = servers.client().expect("serves");
        let (_member, latch) = take_part(&zk, "ann").expect("started");
        let failure = eventually_some("it steps down", LIMIT, || latch.failure());
        assert!(failure.to_string().contains("/app/plan"), "{failure}");
        sleep(Duration::from_secs(60));
        let writes = zk.stats().operations["commit"].count();
        assert!(writes <= 7, "{writes} refused writes in a minute");

        let _bob = take_part(&writer, "bob").expect("started");
        eventually("bob leads", LIMIT, || text_of(servers, "/app/plan") == "bob leads [ann, bob]");
    });
}

#[test]
fn leader_repeats_a_lost_write_in_the_same_term() {
    for fault in [Fault::LoseRequest, Fault::LoseReply] {
        in_virtual_time(|sim| {
            let servers = sim.ensemble(Ensemble::builder());
            let network = servers.proxy().expect("a port");
            let (_member, latch) =
                take_part(&network.client().expect("serves"), "ann").expect("started");
            eventually("ann leads", LIMIT, || text_of(servers, "/app/plan") == "ann leads [ann]");
            let term = latch.fence().expect("it leads");

            let lost = network.once(Trigger::new(Operation::Transaction, "/app/plan"), fault);
            let _bob = take_part(&servers.client().expect("serves"), "bob").expect("started");
            lost.wait(LIMIT).expect("it writes");
            sleep(Duration::from_secs(5));
            assert_eq!(text_of(servers, "/app/plan"), "ann leads [ann, bob]");
            assert_eq!(latch.fence(), Some(term));
        });
    }
}

#[test]
fn leader_that_may_not_read_the_members_reports_that_and_lets_another_lead() {
    in_virtual_time(|sim| {
        let servers = sim.ensemble(Ensemble::builder());
        let reader = only_writer_of(servers, "/app/members");
        reader.set_acl("/app/members", [Acl::creator_all()], 1).expect("its own");
        let (_member, latch) =
            take_part(&servers.client().expect("serves"), "ann").expect("started");
        let failure = eventually_some("it steps down", LIMIT, || latch.failure());
        assert!(failure.to_string().contains("/app/members"), "{failure}");

        let _bob = take_part(&reader, "bob").expect("started");
        eventually("bob leads", LIMIT, || text_of(servers, "/app/plan") == "bob leads [bob]");
    });
}

#[test]
fn member_that_has_restarted_is_named_once() {
    in_virtual_time(|sim| {
        let servers = sim.ensemble(Ensemble::builder());
        let _ann = take_part(&servers.client().expect("serves"), "ann").expect("started");
        eventually("ann leads", LIMIT, || text_of(servers, "/app/plan") == "ann leads [ann]");
        // The session of the first process has not expired yet.
        let _bobs = [(); 2].map(|()| take_part(&servers.client().expect("serves"), "bob"));
        sleep(Duration::from_secs(5));
        assert_eq!(servers.children("/app/members").expect("there").len(), 3);
        assert_eq!(text_of(servers, "/app/plan"), "ann leads [ann, bob]");
    });
}

#[test]
fn read_of_the_members_does_not_hold_up_a_close_in_an_outage() {
    in_virtual_time(|sim| {
        let servers = sim.ensemble(Ensemble::builder());
        let (_member, latch) =
            take_part(&servers.client().expect("serves"), "ann").expect("started");
        eventually("ann leads", LIMIT, || text_of(servers, "/app/plan") == "ann leads [ann]");
        sleep(Duration::from_secs(1));
        servers.members().iter().for_each(|member| member.stop().expect("it runs"));
        sleep(Duration::from_secs(20));
        let began = std::time::Instant::now();
        let _ = latch.close(CloseMode::Silent);
        assert!(began.elapsed() < Duration::from_secs(3), "{:?}", began.elapsed());
    });
}
