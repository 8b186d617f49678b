//! Names of hosts, and the name server.

use super::*;

#[test]
fn name_server_that_is_away_costs_no_session() {
    for names in [NameServer::Silent, NameServer::Fails(ms(1)), NameServer::Answers(ms(30_000))] {
        let mut net = Net::connected(by_name(1), ms(4_000));
        net.names = names;
        // The connection is lost, and lost again. The address is tried without resolving its name.
        net.lose(DisconnectCause::Closed, ms(0));
        assert_eq!(net.run_until_connected(ms(10)), Some(at(1)), "{names:?}");
        net.lose(DisconnectCause::Unusable, ms(2_667));
        assert_eq!(net.run_until_connected(ms(1_300)), Some(at(1)), "{names:?}");
        assert!(net.took() <= ms(150), "{names:?}: {:?}", net.took());
    }
}

#[test]
fn name_server_that_is_away_costs_no_session_though_the_other_names_were_never_needed() {
    for names in [NameServer::Silent, NameServer::Fails(ms(1))] {
        let mut net = Net::new(by_name(5), &[Peer::Serves; 5], ms(10_000));
        assert_eq!(net.run_until_connected(ms(100)), Some(at(1)));
        net.stay_connected(ms(5_000));
        assert_eq!(net.looked_up, ["zk1"], "a client that is soon done asks for no more");
        net.stay_connected(ms(60_000));
        net.looked_up.sort();
        assert_eq!(net.looked_up, ["zk1", "zk2", "zk3", "zk4", "zk5"], "each once");
        net.names = names;
        net.peers.insert(at(1), Peer::Refuses);
        net.lose(DisconnectCause::Closed, ms(0));
        assert!(net.run_until_connected(ms(1_000)).is_some(), "{names:?}");
    }
}

#[test]
fn names_that_cannot_be_resolved_are_asked_for_less_and_less() {
    let mut net = Net::new(by_name(3), &[Peer::Serves; 3], ms(10_000));
    assert_eq!(net.run_until_connected(ms(100)), Some(at(1)));
    net.names = NameServer::Fails(ms(1));
    net.stay_connected(Duration::from_hours(24));
    assert!((20..=40).contains(&net.looked_up.len()), "{}", net.looked_up.len());
}

#[test]
fn new_address_of_a_name_is_dialed_when_it_comes() {
    for after in [ms(1), ms(50), ms(900)] {
        let mut net = Net::connected(by_name(1), ms(4_000));
        net.peers = BTreeMap::from([(at(1), Peer::Refuses), (at(9), Peer::Serves)]);
        net.addresses.insert("zk1".into(), vec![at(9)]);
        net.names = NameServer::Answers(after);
        net.lose(DisconnectCause::Closed, ms(0));
        assert_eq!(net.run_until_connected(ms(4_000)), Some(at(9)), "{after:?}");
        assert!(net.took() <= after + ms(800), "{after:?}: {:?}", net.took());
    }
}

#[test]
fn address_that_changed_is_not_dialed_while_the_name_server_answers() {
    let mut net = Net::connected(by_name(2), ms(4_000));
    net.addresses.insert("zk2".into(), vec![at(2)]);
    net.lose(DisconnectCause::Unusable, ms(0));
    assert_eq!(net.run_until_connected(ms(100)), Some(at(2)));
    // The address belongs to another host by now.
    net.addresses.insert("zk1".into(), vec![at(9)]);
    net.peers.insert(at(9), Peer::Serves);
    net.now += ms(2_000);
    net.lose(DisconnectCause::Unusable, ms(0));
    assert_eq!(net.run_until_connected(ms(100)), Some(at(9)));
    assert_eq!(net.dialed.len(), 1, "{:?}", net.dialed);
}

#[test]
fn slow_name_server_delays_the_first_connection_by_itself_only() {
    let mut net = Net::new(by_name(1), &[Peer::Serves], ms(10_000));
    net.names = NameServer::Answers(ms(5_000));
    assert_eq!(net.run_until_connected(ms(10_000)), Some(at(1)));
    assert!(net.took() <= ms(5_010), "{:?}", net.took());
}

/// Returns a client that has resolved the names of two servers, and has just lost the second one.
fn knows_two_names() -> Net {
    let mut net = Net::connected(by_name(2), ms(10_000));
    net.lose(DisconnectCause::Unusable, ms(0));
    assert_eq!(net.run_until_connected(ms(100)), Some(at(2)));
    net.now += Duration::from_secs(60);
    net.lose(DisconnectCause::Unusable, ms(0));
    net.looked_up.clear();
    net
}

#[test]
fn late_answer_of_the_name_server_leaves_a_known_address_its_head_start() {
    for names in [NameServer::Answers(ms(150)), NameServer::Fails(ms(150))] {
        let mut net = knows_two_names();
        net.peers.insert(at(1), Peer::Swallows);
        net.names = names;
        assert_eq!(net.run_until_connected(ms(1_000)), Some(at(2)), "{names:?}");
        // 100 ms for the name server and 250 ms for the address, and again 100 ms for the next
        // host.
        assert_eq!(net.dialed, [(ms(100), at(1)), (ms(450), at(2))], "{names:?}");
    }
}

#[test]
fn name_without_an_address_is_dialed_where_it_was() {
    let mut net = Net::connected(by_name(1), ms(10_000));
    net.addresses.clear();
    net.lose(DisconnectCause::Unusable, ms(0));
    assert_eq!(net.run_until_connected(ms(10)), Some(at(1)));
    let mut net = Net::new(by_name(1), &[], ms(10_000));
    net.run_until_connected(ms(100));
    assert_eq!(net.failed_hosts(), [("zk1:2181".into(), "the host name has no address".into())]);
}

#[test]
fn name_is_looked_up_once_at_a_time_and_dialed_all_the_same() {
    let mut net = Net::connected(by_name(1), ms(10_000));
    net.names = NameServer::Silent;
    net.peers.insert(at(1), Peer::Refuses);
    net.looked_up.clear();
    net.lose(DisconnectCause::Unusable, ms(0));
    assert_eq!(net.run_until_connected(ms(5_000)), None);
    assert_eq!(net.looked_up, ["zk1"]);
    net.peers.insert(at(1), Peer::Serves);
    assert_eq!(net.run_until_connected(ms(1_000)), Some(at(1)));
}

#[test]
fn slow_lookup_of_one_name_does_not_keep_another_from_its_own() {
    let mut net = Net::new(by_name(2), &[Peer::Refuses, Peer::Serves], ms(10_000));
    net.names = NameServer::Answers(ms(3_000));
    assert_eq!(net.run_until_connected(ms(3_500)), Some(at(2)));
}

#[test]
fn dead_addresses_of_one_name_do_not_hold_up_the_next_host() {
    for hosts in [by_name(2), by_name(1)] {
        let mut net = Net::connected(hosts, ms(4_000));
        // A data centre that is gone, and perhaps one server elsewhere that has the same name.
        let dead = (101..=112).map(at);
        let alive = if net.search.hosts().len() == 1 { Some(at(2)) } else { None };
        net.addresses.insert("zk1".into(), dead.chain(alive).collect());
        net.peers = BTreeMap::from([(at(2), Peer::Serves)]);
        net.addresses.insert("zk2".into(), vec![at(2)]);
        net.lose(DisconnectCause::Unusable, ms(2_667));
        assert_eq!(net.run_until_connected(ms(1_333)), Some(at(2)), "{:?}", net.dialed);
    }
}

#[test]
fn clients_spread_over_the_addresses_of_a_name() {
    let first = |seed| {
        let mut net = Net::seeded(by_name(1), &[Peer::Serves; 3], ms(10_000), seed);
        net.addresses.insert("zk1".into(), vec![at(1), at(2), at(3)]);
        net.run_until_connected(ms(100))
    };
    let reached: std::collections::BTreeSet<_> = (0..50).map(first).collect();
    assert_eq!(reached.len(), 3, "{reached:?}");
}

#[test]
fn server_that_takes_the_client_is_found_behind_a_name_that_stands_for_many() {
    let rejects = Peer::Rejects(ConnectFailure::Credentials);
    for seed in 0..20 {
        let peers = [rejects, rejects, Peer::Serves];
        let mut net = Net::seeded(by_name(1), &peers, ms(10_000), seed);
        net.addresses.insert("zk1".into(), (1..=3).map(at).collect());
        assert_eq!(net.run_until_connected(ms(1_000)), Some(at(3)), "seed {seed}");
        assert_eq!(net.unrecoverable, [], "seed {seed}");
        // Once more, when the name server takes its time.
        for names in [NameServer::Answers(ms(1)), NameServer::Answers(ms(150)), NameServer::Silent]
        {
            net.names = names;
            net.now += Duration::from_secs(60);
            net.lose(DisconnectCause::Closed, ms(0));
            assert_eq!(net.run_until_connected(ms(2_000)), Some(at(3)), "seed {seed}, {names:?}");
            assert_eq!(net.unrecoverable, [], "seed {seed}, {names:?}");
        }
    }
}

/// The name may be a load balancer, or the name server may return one address at a time.
#[test]
fn one_refusal_behind_a_name_says_nothing_about_the_next_server() {
    let rejects = Peer::Rejects(ConnectFailure::Credentials);
    let mut net = Net::connected(by_name(1), ms(10_000));
    for refusals in 1..3 {
        net.peers.insert(at(1), rejects);
        net.lose(DisconnectCause::Closed, ms(0));
        while net.dialed.len() < refusals {
            assert_eq!(net.run_until_connected(ms(1)), None);
        }
        net.run_until_connected(ms(5));
        net.peers.insert(at(1), Peer::Serves);
        assert_eq!(net.run_until_connected(ms(1_000)), Some(at(1)));
        assert_eq!(net.unrecoverable, []);
    }
}

#[test]
fn host_has_failed_only_after_each_of_its_addresses() {
    let mut net = Net::new(by_name(1), &[Peer::Refuses], ms(10_000));
    net.addresses.insert("zk1".into(), vec![at(1), at(2), at(3)]);
    net.peers.extend([(at(2), Peer::HangsUp), (at(3), Peer::Refuses)]);
    net.names = NameServer::Answers(ms(150));
    net.run_until_connected(ms(170));
    assert_eq!((net.dialed.len(), net.each_failed.len()), (3, 1), "{:?}", net.dialed);
    // While the name is being resolved, nothing has failed.
    assert!(net.each_failed[0] >= ms(150), "{:?}", net.each_failed);
}

/// As in Kubernetes, where one name stands for all servers.
#[test]
fn host_has_not_failed_because_the_server_of_the_lost_connection_has() {
    for peer in [Peer::Refuses, Peer::HangsUp] {
        let mut net = Net::new(by_name(1), &[Peer::Serves; 3], ms(10_000));
        net.addresses.insert("zk1".into(), (1..=3).map(at).collect());
        let lost = net.run_until_connected(ms(100)).expect("all serve");
        net.now += Duration::from_secs(60);
        net.peers.insert(lost, peer);
        net.lose(DisconnectCause::Closed, ms(0));
        assert!(net.run_until_connected(ms(1_000)).is_some());
        assert_eq!(net.each_failed, [], "{peer:?}");
    }
}

#[test]
fn host_has_failed_though_the_attempts_at_its_silent_addresses_overlap() {
    for seed in 0..20 {
        let mut net = Net::seeded(by_name(1), &[Peer::Swallows; 3], ms(10_000), seed);
        net.addresses.insert("zk1".into(), (1..=3).map(at).collect());
        net.run_until_connected(ms(120_000));
        let times = [&[ms(0)], &net.each_failed[..], &[net.took()]].concat();
        assert!(times[1] >= DIAL_TIMEOUT, "{seed}: {times:?}");
        assert!(
            times.windows(2).all(|two| two[1] - two[0] < 2 * DIAL_TIMEOUT),
            "{seed}: {times:?}"
        );
    }
}

/// A twelfth of the session timeout is left until the locks count as lost.
#[test]
fn server_that_fell_silent_is_the_last_of_its_name_to_be_tried() {
    for names in [NameServer::Answers(ms(1)), NameServer::Silent] {
        let is_late = |seed: &u64| {
            let mut net = Net::seeded(by_name(1), &[Peer::Serves; 3], ms(10_000), *seed);
            net.addresses.insert("zk1".into(), vec![at(1), at(2), at(3)]);
            let first = net.run_until_connected(ms(100)).expect("all serve");
            net.stay_connected(ms(60_000));
            net.names = names;
            net.peers.insert(first, Peer::Hangs);
            net.lose(DisconnectCause::Unusable, ms(6_667));
            net.run_until_connected(ms(833)).is_none()
        };
        assert_eq!((0..100).filter(is_late).count(), 0, "{names:?}");
    }
}

#[test]
fn server_that_hangs_after_a_cut_is_not_waited_for_twice() {
    let is_late = |seed: &u64| {
        let mut net = Net::seeded(by_name(1), &[Peer::Serves; 3], ms(10_000), *seed);
        net.addresses.insert("zk1".into(), vec![at(1), at(2), at(3)]);
        let first = net.run_until_connected(ms(100)).expect("all serve");
        net.stay_connected(ms(60_000));
        net.peers.insert(first, Peer::Hangs);
        net.lose(DisconnectCause::Closed, ms(0));
        net.run_until_connected(ms(3_500)).is_none()
    };
    assert_eq!((0..100).filter(is_late).count(), 0);
}

#[test]
fn new_names_are_resolved_ahead_once_each_while_the_name_server_is_silent() {
    let mut net = Net::connected(by_address(3), ms(30_000));
    net.names = NameServer::Silent;
    assert!(!net.search.replace([by_address(1), by_name(2)].concat(), net.now));
    net.stay_connected(5 * MIN_RESOLVE_INTERVAL);
    net.looked_up.sort();
    assert_eq!(net.looked_up, ["zk1", "zk2"]);
}

#[test]
fn name_without_an_address_is_resolved_ahead_again() {
    let mut net = Net::connected(by_name(2), ms(30_000));
    net.addresses.remove("zk2");
    net.stay_connected(3 * MIN_RESOLVE_INTERVAL);
    assert_eq!(net.looked_up, ["zk1", "zk2", "zk2"]);
}

#[test]
fn names_are_resolved_ahead_though_the_list_is_set_again_and_again() {
    let mut net = Net::new(by_name(3), &[Peer::Serves; 3], ms(10_000));
    assert_eq!(net.run_until_connected(ms(100)), Some(at(1)));
    for _ in 0..10 {
        net.stay_connected(ms(5_000));
        assert!(!net.search.replace(by_name(3), net.now));
    }
    net.names = NameServer::Silent;
    net.peers.insert(at(1), Peer::Refuses);
    net.lose(DisconnectCause::Closed, ms(0));
    assert_eq!(net.run_until_connected(ms(10_000)), Some(at(2)));
}

/// Returns a client whose only name no longer resolves, and whose server has gone.
fn without_its_name(names: NameServer) -> Net {
    let mut net = Net::connected(by_name(1), ms(4_000));
    net.names = names;
    net.peers.insert(at(1), Peer::Refuses);
    net.lose(DisconnectCause::Closed, ms(0));
    net
}

#[test]
fn remembered_address_is_not_dialed_after_the_session_timeout() {
    for names in [NameServer::Silent, NameServer::Fails(ms(1)), NameServer::Fails(ms(3_000))] {
        let mut net = without_its_name(names);
        assert_eq!(net.run_until_connected(ms(4_000)), None);
        // Another ensemble has the address now.
        net.peers.insert(at(1), Peer::Serves);
        assert_eq!(net.run_until_connected(ms(60_000)), None, "{names:?}");
        assert!(net.dialed.iter().all(|(when, _)| *when < ms(4_000)), "{:?}", net.dialed);
    }
}

#[test]
fn remembered_address_is_not_used_for_a_new_session() {
    let mut net = without_its_name(NameServer::Fails(ms(1)));
    assert_eq!(net.run_until_connected(ms(500)), None);
    net.search.session_expired();
    net.peers.insert(at(1), Peer::Serves);
    assert_eq!(net.run_until_connected(ms(10_000)), None);
    // A slow name server is waited for, and its answer counts although the address is the same.
    net.names = NameServer::Answers(ms(300));
    assert_eq!(net.run_until_connected(ms(2_000)), Some(at(1)));
}

#[test]
fn attempt_at_a_remembered_address_ends_with_the_session() {
    let mut net = without_its_name(NameServer::Fails(ms(1)));
    net.peers.insert(at(1), Peer::ServesAfter(ms(1_000)));
    assert_eq!(net.run_until_connected(ms(500)), None);
    net.search.session_expired();
    assert_eq!(net.run_until_connected(ms(10_000)), None);
}

#[test]
fn failed_lookup_is_reported_although_an_address_is_remembered() {
    let mut net = without_its_name(NameServer::Fails(ms(1)));
    net.run_until_connected(ms(1_000));
    let why = net.failed_hosts().remove(0).1;
    assert!(why.contains("no name server") && why.contains("refused"), "{why}");
    net.run_until_connected(ms(10_000));
    assert_eq!(net.failed_hosts().remove(0).1, "no name server");
    net.names = NameServer::Answers(ms(1));
    net.run_until_connected(ms(2_000));
    assert_eq!(net.failed_hosts().remove(0).1, "refused");
}

#[test]
fn address_of_the_lost_connection_is_remembered_until_a_lookup_returns_it() {
    let mut net = Net::connected(by_name(1), ms(10_000));
    net.peers.insert(at(1), Peer::Hangs);
    net.names = NameServer::Answers(ms(300));
    net.lose(DisconnectCause::Closed, ms(0));
    net.run_until_connected(ms(5));
    assert!(net.search.is_at_remembered_address());
    net.search.forget_address();
    net.fail_handshake(DisconnectCause::Unusable, "does not know the session".into());
    net.run_until_connected(ms(700));
    assert_eq!(net.dialed.len(), 2, "{:?}", net.dialed);
    assert!(net.handshake_until.is_some() && !net.search.is_at_remembered_address());
}

#[test]
fn slow_attempt_outlasts_the_next_slow_lookup() {
    let mut net = Net::new(by_name(1), &[Peer::ServesAfter(ms(2_000))], ms(10_000));
    net.names = NameServer::Answers(ms(5_000));
    assert_eq!(net.run_until_connected(ms(7_100)), Some(at(1)));
}

#[test]
fn address_of_an_earlier_unanswered_write_is_avoided_for_ten_seconds() {
    let returns_to_first = |seed, pause| {
        let mut net = Net::connected_seeded(by_name(1), ms(20_000), seed);
        net.peers = (1..=3).map(|n| (at(n), Peer::Serves)).collect();
        net.addresses.insert("zk1".into(), vec![at(1), at(2), at(3)]);
        let [second, third] = [DisconnectCause::Unusable, DisconnectCause::Closed].map(|cause| {
            let mut session = net.session();
            (session.has_unanswered_write, session.forwarded_write_at) = (true, Some(net.now));
            (net.start, net.greeted) = (net.now, None);
            net.search.lost(cause, "lost", session, net.now);
            let address = net.run_until_connected(ms(2_000)).expect("each server serves");
            net.now += pause;
            address
        });
        assert!(second != at(1) && third != second, "seed {seed}");
        third == at(1)
    };
    assert!(!(0..40).any(|seed| returns_to_first(seed, ms(9_000))));
    assert!((0..40).any(|seed| returns_to_first(seed, ms(11_000))));
}
