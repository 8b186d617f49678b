//! The change of a leader: when the former one learns of it, and what it costs.

use std::sync::Arc;
use std::thread::{self, JoinHandle};

use zookeeper_blocking::recipes::{Election, election::Leadership};
use zookeeper_blocking::{Client, Error};

use super::env::{PROMPTLY, TestEnv, ms, patience};
use crate::in_virtual_time;
use crate::support::wait::eventually;

fn election(client: &Client) -> Election {
    Election::new(client, "/lock").expect("a legal path")
}

fn campaign(client: &Client) -> JoinHandle<Leadership> {
    let election = election(client);
    thread::spawn(move || election.campaign().expect("elected"))
}

#[test]
fn lost_leadership_is_reported_before_another_leads_and_publishes_nothing() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        let client = env.through(&proxy).session_timeout(ms(4_000)).connect().expect("serves");
        let first = Arc::new(election(&client).identifier("first").campaign().expect("free"));
        let second = election(&env.client()).identifier("second");
        let former = Arc::clone(&first);
        let elected = thread::spawn(move || {
            let leadership = second.campaign().expect("elected");
            assert!(!former.is_held(), "two leaders");
            leadership
        });
        env.await_nodes(2);
        assert!(first.is_held());
        proxy.black_hole();
        first.wait_lost(patience()).expect("reported");
        assert!(!elected.is_finished(), "reported too late");
        let second = elected.join().expect("no panic");
        assert!(second.fence() > first.fence() && !first.is_held());
        proxy.heal();
        eventually("the next session", patience(), || {
            client.session().is_ok_and(|next| next.id() != first.session().id())
        });
        let refused = first.proclaim("late");
        assert!(matches!(refused, Err(Error::SessionExpired { .. })), "{refused:?}");
        let leader = election(&env.client()).leader().expect("answered").expect("one");
        assert_eq!(leader.identifier_text(), "second");
        second.resign().expect("held");
    });
}

#[test]
fn hand_over_wakes_two_of_twenty_candidates() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        // They alternate, because threads of one client that follow each other need no watch.
        let clients = [(); 2].map(|()| env.through(&proxy).connect().expect("serves"));
        let first = election(&env.client()).campaign().expect("free");
        let mut waiting = Vec::new();
        for number in 0..20 {
            waiting.push(campaign(&clients[number % 2]));
            env.await_nodes(number + 2);
        }
        thread::sleep(PROMPTLY);

        proxy.reset_counts();
        first.resign().expect("held");
        let second = waiting.remove(0).join().expect("no panic");
        thread::sleep(PROMPTLY);
        // Only the candidate behind the new leader sends requests: two watches and a listing.
        let counts = proxy.counts();
        assert_eq!(counts.to_client.notifications, 2, "{counts:?}");
        assert_eq!(counts.to_server.requests(), 3, "{counts:?}");

        drop(second);
        for next in waiting {
            next.join().expect("no panic").resign().expect("held");
        }
        let counts = proxy.counts();
        assert!(counts.to_client.notifications <= 3 * 20, "{counts:?}");
    });
}
