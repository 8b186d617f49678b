//! The order and the rate of the connection attempts, and when they count as unrecoverable.

use super::*;

#[test]
fn pace_is_the_same_by_name_and_by_address() {
    for peer in [Peer::Refuses, Peer::HangsUp] {
        for hosts in [by_address(1), by_name(1)] {
            let mut net = Net::new(hosts, &[peer], ms(10_000));
            assert_eq!(net.run_until_connected(ms(10_000)), None);
            let dials = net.dialed.len();
            assert!((10..=20).contains(&dials), "{peer:?}: {dials} dials in 10 s");
        }
    }
}

#[test]
fn dial_that_fails_in_the_backoff_does_not_end_it() {
    let mut net = Net::new(by_address(2), &[Peer::RefusesLate, Peer::Refuses], ms(10_000));
    net.run_until_connected(ms(1_024));
    // The round waits for a second, and the next one starts at least 25 ms later.
    assert_eq!(net.dialed.len(), 2, "{:?}", net.dialed);
    net.run_until_connected(ms(50));
    assert_eq!(net.dialed.len(), 3, "{:?}", net.dialed);
}

#[test]
fn answer_of_the_name_server_does_not_end_the_backoff() {
    let mut net = Net::connected(by_name(1), ms(10_000));
    net.peers.insert(at(1), Peer::Refuses);
    net.addresses.insert("zk1".into(), vec![at(9)]);
    net.names = NameServer::Answers(ms(110));
    // The name server is silent for 100 ms, then the known address is tried, and refuses. The
    // backoff takes at least 25 ms.
    net.lose(DisconnectCause::Unusable, ms(0));
    net.run_until_connected(ms(124));
    assert_eq!(net.dialed, [(ms(100), at(1))]);
    net.run_until_connected(ms(50));
    assert!(net.dialed.len() > 1, "{:?}", net.dialed);
}

#[test]
fn ensemble_without_a_quorum_is_not_called_more_often_than_one_server() {
    for count in [1, 3, 5] {
        let mut net = Net::connected(by_address(count), ms(1_000));
        net.peers.values_mut().for_each(|peer| *peer = Peer::HangsUp);
        net.lose(DisconnectCause::Closed, ms(0));
        // The session timeout has passed by then, and the servers are asked whether they are
        // behind.
        net.run_until_connected(ms(5_000));
        net.dialed = Vec::new();
        net.asked = Vec::new();
        net.run_until_connected(ms(10_000));
        let dials = net.dialed.len();
        let questions = net.asked.len();
        assert!(dials <= 40 && (5..=10).contains(&questions), "{count}: {dials}, {questions}");
    }
}

#[test]
fn hosts_that_swallow_packets_cost_their_head_start() {
    let mut net =
        Net::new(by_address(3), &[Peer::Swallows, Peer::Swallows, Peer::Serves], ms(4_000));
    assert_eq!(net.run_until_connected(ms(1_000)), Some(at(3)));
}

#[test]
fn host_that_swallows_packets_does_not_keep_others_from_their_next_turn() {
    let mut net = Net::new(by_address(2), &[Peer::Swallows, Peer::Refuses], ms(4_000));
    assert_eq!(net.run_until_connected(ms(500)), None);
    net.peers.insert(at(2), Peer::Serves);
    assert_eq!(net.run_until_connected(ms(1_500)), Some(at(2)));
}

#[test]
fn servers_that_accept_and_never_answer_cost_no_session_while_a_quorum_is_well() {
    for (count, hung, timeout) in [(5, 2, 10_000), (7, 3, 10_000), (7, 3, 4_000), (3, 1, 4_000)] {
        let timeout = ms(timeout);
        let mut net = Net::connected(by_address(count), timeout);
        // The connected server, and the next ones.
        let hanging = (1..=hung + 1).map(|n| (at(n), Peer::Hangs));
        net.peers.extend(hanging);
        let silent = timeout * 2 / 3;
        net.lose(DisconnectCause::Unusable, silent);
        assert_eq!(net.run_until_connected(timeout), Some(at(hung + 2)));
        let since_last_answer = silent + net.took();
        assert!(since_last_answer < timeout, "{hung} of {count}: {since_last_answer:?}");
    }
}

#[test]
fn handshake_takes_a_third_of_the_session_once_nothing_can_be_saved() {
    let mut net = Net::new(by_address(1), &[Peer::HangsUp], ms(6_000));
    assert_eq!(net.search.handshake_timeout(None, ms(6_000)), ms(2_000));
    assert_eq!(net.search.handshake_timeout(None, ms(600)), ms(300));
    net.run_until_connected(ms(10_000));
    assert!(!net.search.round.is_first);
    for (timeout, limit) in [(100, 300), (6_000, 2_000), (60_000, 5_000)] {
        assert_eq!(net.search.handshake_timeout(Some(ms(1)), ms(timeout)), ms(limit));
    }
}

#[test]
fn server_that_is_too_slow_for_the_handshake_gets_more_time_with_each_round() {
    let mut net = Net::new(by_address(1), &[Peer::Hangs], ms(60_000));
    net.run_until_connected(ms(60_000));
    for (timeout, limit) in [(600, 400), (6_000, 4_000), (60_000, 20_000)] {
        assert_eq!(net.search.handshake_timeout(None, ms(timeout)), ms(limit));
    }
    net.peers.insert(at(1), Peer::Serves);
    net.run_until_connected(ms(60_000)).expect("in the next round");
    net.lose(DisconnectCause::Unusable, ms(0));
    assert!(net.search.handshake_timeout(None, ms(60_000)) <= ms(5_000), "it was fast enough");
}

#[test]
fn server_that_was_slower_than_one_that_hangs_is_dialed_again() {
    let mut net = Net::new(by_address(2), &[Peer::Swallows, Peer::Hangs], ms(3_000));
    // The first host had not replied yet when the second one accepted the connection.
    assert_eq!(net.run_until_connected(ms(400)), None);
    assert_eq!(net.greeted, Some(at(2)));
    net.peers.insert(at(1), Peer::Serves);
    assert_eq!(net.run_until_connected(ms(1_200)), Some(at(1)));
}

#[test]
fn cut_connection_is_replaced_within_milliseconds() {
    let mut net = Net::connected(by_address(3), ms(10_000));
    net.lose(DisconnectCause::Closed, ms(0));
    assert_eq!(net.run_until_connected(ms(3)), Some(at(1)), "the server is well");
}

#[test]
fn clients_of_a_server_that_went_down_come_to_the_others_one_after_the_other() {
    const CLIENTS: u64 = 200;
    let mut times: Vec<Duration> = (0..CLIENTS)
        .map(|client| {
            let mut net = Net::connected_seeded(by_address(3), ms(10_000), client);
            net.peers.insert(at(1), Peer::Refuses);
            net.lose(DisconnectCause::Closed, ms(0));
            assert_eq!(net.run_until_connected(ms(300)), Some(at(2)));
            net.took()
        })
        .collect();
    times.sort();
    let within =
        |from: &Duration| times.iter().filter(|t| *t >= from && **t < *from + ms(50)).count();
    let densest = times.iter().map(within).max();
    assert!(densest < Some(70), "{densest:?} of {CLIENTS} within 50 ms");
}

#[test]
fn time_that_a_connection_served_counts_as_backoff() {
    let mut net = Net::new(by_address(1), &[Peer::Serves], ms(10_000));
    // The connections are lost one after the other. Each has lasted longer than its backoff of up
    // to 400 ms.
    for _ in 0..4 {
        assert!(net.run_until_connected(ms(3)).is_some());
        net.now += ms(500);
        net.lose(DisconnectCause::Closed, ms(0));
    }
    // After a connection that lasted no time, the client waits for the whole backoff.
    assert!(net.run_until_connected(ms(3)).is_some());
    net.lose(DisconnectCause::Closed, ms(0));
    assert_eq!(net.run_until_connected(ms(395)), None);
    assert_eq!(net.dialed, []);
}

#[test]
fn new_list_is_dialed_at_once_and_the_old_one_no_more() {
    let mut net =
        Net::new(by_address(2), &[Peer::Swallows, Peer::Refuses, Peer::Serves], ms(9_000));
    net.run_until_connected(ms(3_000));
    let fresh = by_address(3).split_off(2);
    assert!(!net.search.replace(fresh, net.now), "there is no connection to leave");
    net.dialed.clear();
    assert_eq!(net.run_until_connected(ms(5)), Some(at(3)));
    assert_eq!(net.dialed.len(), 1);
}

#[test]
fn hosts_that_swallow_packets_are_dialed_within_a_second_or_twenty_milliseconds_apart() {
    for (hosts, head_start) in [(1, 250), (2, 250), (5, 200), (10, 100), (50, 20), (200, 20)] {
        let mut net = Net::new(by_address(hosts), &[], ms(10_000));
        net.run_until_connected(ms(head_start * u64::from(hosts)) - ms(1));
        let times: Vec<_> = net.dialed.iter().map(|(at, _)| at.as_millis() as u64).collect();
        let expected: Vec<_> = (0..u64::from(hosts)).map(|n| n * head_start).collect();
        assert_eq!(times, expected, "{hosts} hosts");
    }
}

#[test]
fn all_that_was_tried_is_named_with_why() {
    let peers = [Peer::Refuses, Peer::Swallows, Peer::Hangs];
    let mut hosts = by_address(3);
    hosts.insert(0, Host { name: "nowhere".into(), port: 1 });
    let mut net = Net::new(hosts, &peers, ms(30_000));
    net.names = NameServer::Silent;
    net.run_until_connected(ms(1_000));
    let tried = net.failed_hosts();
    for (host, why) in [
        ("nowhere:1", "resolved"),
        ("10.0.0.1:2181", "refused"),
        ("10.0.0.3:2181", "does not respond"),
    ] {
        let said = tried.iter().find(|(known, _)| known == host);
        assert!(said.is_some_and(|(_, said)| said.contains(why)), "{host}: {tried:?}");
    }
}

#[test]
fn long_search_is_reported_less_and_less_often() {
    let mut net = Net::connected(by_address(1), ms(4_000));
    net.peers.insert(at(1), Peer::Refuses);
    net.lose(DisconnectCause::Closed, ms(0));
    net.run_until_connected(ms(100_000));
    assert_eq!(net.reports, [10, 20, 40, 80]);
    net.peers.insert(at(1), Peer::Serves);
    net.run_until_connected(ms(2_000));
    net.peers.insert(at(1), Peer::Refuses);
    net.lose(DisconnectCause::Closed, ms(0));
    net.run_until_connected(ms(11_000));
    assert_eq!(net.reports, [10, 20, 40, 80, 10], "the next outage begins anew");
}

/// Whatever happens in whatever order, the search continues, and it never repeats without a
/// backoff.
#[test]
fn search_never_stands_still_and_never_spins() {
    let peers = [Peer::Refuses, Peer::Swallows, Peer::Hangs, Peer::HangsUp];
    let mut rng = Rng::with_seed(3);
    for seed in 0..300 {
        let count = rng.u8(1..=5);
        let hosts: Vec<_> = by_name(count)
            .into_iter()
            .zip(by_address(count))
            .map(|(name, address)| if rng.bool() { name } else { address })
            .collect();
        let all: Vec<_> = (0..count).map(|_| peers[rng.usize(0..4)]).collect();
        let mut net = Net::seeded(hosts, &all, ms(4_000), seed);
        let mut seconds = 0;
        for _ in 0..20 {
            net.names = match rng.u8(0..3) {
                0 => NameServer::Answers(ms(rng.u64(0..3_000))),
                1 => NameServer::Fails(ms(1)),
                _ => NameServer::Answers(ms(1)),
            };
            assert_eq!(net.run_until_connected(ms(1_000)), None);
            seconds += 1;
        }
        let dials = net.dialed.len();
        assert!(dials <= 10 * seconds, "{all:?}: {dials} dials in {seconds} s");
        net.names = NameServer::Answers(ms(1));
        net.peers.values_mut().for_each(|peer| *peer = Peer::Serves);
        assert!(net.run_until_connected(ms(10_000)).is_some(), "{all:?}");
    }
}

#[test]
fn first_server_that_never_answers_has_its_share_of_the_timeout_only() {
    use Peer::{Hangs, Serves};
    let mut net = Net::new(by_address(5), &[Hangs, Hangs, Serves, Serves, Serves], ms(5_000));
    // A fifth and a quarter. A third each would be 3.3 s.
    assert_eq!(net.run_until_connected(ms(2_300)), Some(at(3)));
}

#[test]
fn server_that_hangs_up_is_followed_by_the_next_at_once() {
    let mut net = Net::new(by_address(2), &[Peer::HangsUp, Peer::Serves], ms(10_000));
    assert_eq!(net.run_until_connected(ms(10)), Some(at(2)));
}

#[test]
fn server_that_was_overtaken_is_dialed_before_the_next_backoff() {
    let mut net = Net::new(by_address(2), &[Peer::Swallows, Peer::Hangs], ms(3_000));
    assert_eq!(net.run_until_connected(ms(400)), None);
    net.peers.insert(at(1), Peer::Serves);
    let end = net.handshake_until.expect("the second server is greeted");
    assert_eq!(net.run_until_connected(ms(2_000)), Some(at(1)));
    assert!(net.now <= end + ms(2), "{:?} later", net.now - end);
}

#[test]
fn address_that_does_not_answer_is_dialed_once_and_holds_up_nobody() {
    for peers in [[Peer::Swallows, Peer::Refuses], [Peer::Refuses, Peer::Swallows]] {
        let mut net = Net::new(by_address(2), &peers, ms(10_000));
        assert_eq!(net.run_until_connected(ms(4_900)), None);
        let dials = |wanted| net.dialed.iter().filter(|(_, address)| *address == wanted).count();
        let first = dials(at(1));
        let second = dials(at(2));
        assert!(first.min(second) == 1 && first.max(second) >= 5, "{peers:?}: {first}, {second}");
    }
}

/// The address may be a load balancer, one of whose servers is gone.
#[test]
fn address_that_may_stand_for_several_servers_is_dialed_again_while_there_is_a_session() {
    for hosts in [by_address(1), by_name(1)] {
        let mut net = Net::connected(hosts, ms(10_000));
        net.peers.insert(at(1), Peer::Swallows);
        net.lose(DisconnectCause::Unusable, ms(6_667));
        assert_eq!(net.run_until_connected(ms(500)), None);
        net.peers.insert(at(1), Peer::Serves);
        assert_eq!(net.run_until_connected(ms(1_000)), Some(at(1)), "{:?}", net.dialed);
    }
}

/// A load balancer may lead the first connection to a server that hangs.
#[test]
fn only_address_gets_a_second_handshake_while_there_is_a_session() {
    for (timeout, silent) in [(10_000, 6_667), (10_000, 0), (4_000, 2_667), (30_000, 20_000)] {
        let mut net = Net::connected(by_address(1), ms(timeout));
        net.peers.insert(at(1), Peer::Hangs);
        net.lose(DisconnectCause::Unusable, ms(silent));
        assert_eq!(net.run_until_connected(ms(100)), None);
        // The first server keeps this connection, and never replies.
        net.peers.insert(at(1), Peer::Serves);
        let left = ms(timeout - silent - 100);
        assert_eq!(net.run_until_connected(left), Some(at(1)), "{timeout}: {:?}", net.dialed);
    }
}

#[test]
fn dial_that_was_given_up_or_overtaken_is_over() {
    let mut net = Net::new(by_address(2), &[Peer::Swallows, Peer::Swallows], ms(10_000));
    net.run_until_connected(ms(300));
    assert!(net.search.is_dialing(1) && net.search.is_dialing(2));
    net.run_until_connected(ms(4_800));
    assert!(!net.search.is_dialing(1) && net.search.is_dialing(2));
    let why = net.failed_hosts().into_iter().find(|(host, _)| host == "10.0.0.1:2181");
    assert_eq!(why.expect("tried").1, "the connection attempt timed out");
    assert!(net.search.connected(1, net.now).is_none(), "nobody waits for it any more");
    let late = net.search.dials.iter().map(|dial| dial.id).max().expect("a dial");
    assert!(net.search.connected(2, net.now).is_some());
    assert!(!net.search.is_dialing(late));
}

#[test]
fn same_server_comes_last_after_an_unanswered_write_and_otherwise_first() {
    for (has_unanswered_write, order) in [(true, [2, 3, 1]), (false, [1, 2, 3])] {
        let mut net = Net::connected(by_address(3), ms(10_000));
        net.peers.values_mut().for_each(|peer| *peer = Peer::Refuses);
        net.dialed.clear();
        let session = SessionAtDisconnect { has_unanswered_write, ..net.session() };
        net.search.lost(DisconnectCause::Closed, "lost", session, net.now);
        net.run_until_connected(ms(1_000));
        let dialed: Vec<_> = net.dialed.iter().map(|(_, address)| *address).collect();
        assert_eq!(dialed[..3], order.map(at));
    }
}

#[test]
fn loss_is_among_the_reasons_until_a_server_takes_the_session() {
    let mut net = Net::connected(by_address(2), ms(10_000));
    net.peers = BTreeMap::from([(at(1), Peer::Refuses), (at(2), Peer::HangsUp)]);
    net.search.lost(DisconnectCause::Unusable, "no answer to a ping", net.session(), net.now);
    assert_eq!(net.failed_hosts(), [("10.0.0.1:2181".into(), "no answer to a ping".into())]);
    net.run_until_connected(ms(1_000));
    let reasons = ["refused", "turned away"].map(str::to_owned);
    let mut tried = net.failed_hosts();
    tried.sort();
    assert_eq!(tried.into_iter().map(|(_, why)| why).collect::<Vec<_>>(), reasons);
    net.peers.insert(at(1), Peer::Serves);
    assert!(net.run_until_connected(ms(2_000)).is_some());
    assert_eq!(net.failed_hosts(), []);
}

#[test]
fn loss_after_the_last_tick_does_not_leave_the_search_asleep() {
    let mut net = Net::new(by_address(1), &[Peer::Hangs], ms(10_000));
    net.run_until_connected(ms(10));
    // The IO thread writes after its tick, and may find that the connection is lost.
    net.fail_handshake(DisconnectCause::Closed, "turned away".into());
    let wakes = net.search.deadline().expect("a search goes on");
    assert!(wakes <= net.now + ms(100), "{:?}", wakes - net.now);
}

#[test]
fn after_a_loss_the_servers_behind_the_lost_one_come_first() {
    let mut net = Net::new(by_address(3), &[Peer::Swallows; 3], ms(10_000));
    net.run_until_connected(ms(300));
    // The first host accepts after all, while the second one is being tried.
    assert!(net.search.connected(1, net.now).is_some());
    net.search.established(false, net.now);
    net.now += Duration::from_secs(60);
    net.lose(DisconnectCause::Unusable, ms(0));
    net.run_until_connected(ms(10));
    assert_eq!(net.dialed, [(ms(0), at(2))]);
}

#[test]
fn nothing_of_a_host_that_left_the_list_remains() {
    let gone = by_name(1);
    let fresh = by_address(2).split_off(1);
    // The host was connected and then lost, so neither its name nor its failure counts any more.
    let mut net = Net::connected(gone.clone(), ms(10_000));
    net.peers.insert(at(2), Peer::Swallows);
    net.peers.insert(at(1), Peer::Swallows);
    net.lose(DisconnectCause::Unusable, ms(0));
    net.run_until_connected(ms(10));
    let dial = net.search.dials[0].id;
    net.search.replace(fresh.clone(), net.now);
    assert_eq!(net.failed_hosts(), []);
    assert!(!net.search.is_dialing(dial), "its dial is over");
    // The host is in the list again, so its name is resolved again.
    net.search.replace(gone, net.now);
    net.names = NameServer::Silent;
    net.dialed.clear();
    net.run_until_connected(ms(1_000));
    assert_eq!(net.dialed, []);
    // It is removed again while the answer is on its way.
    net.search.replace(fresh, net.now);
    net.later(ms(1), NetEvent::Resolved(by_name(1).remove(0), Ok(vec![at(1)])));
    net.run_until_connected(ms(1_000));
    assert_eq!(net.dialed.iter().find(|(_, address)| *address == at(1)), None);
}

#[test]
fn new_list_in_the_first_round_leaves_each_server_its_share_of_the_session() {
    let mut net = Net::connected(by_address(5), ms(10_000));
    net.lose(DisconnectCause::Unusable, ms(0));
    net.search.replace(by_address(6), net.now);
    assert!(net.search.handshake_timeout(Some(ms(7_000)), ms(10_000)) <= ms(1_000));
}

#[test]
fn round_in_which_every_host_fails_for_good_is_unrecoverable() {
    use ConnectFailure::{Credentials, SaslRequired, ServerCertificate};
    let rejects = |why| Peer::Rejects(why);
    for (peers, expected) in [
        ([rejects(Credentials), rejects(SaslRequired), rejects(Credentials)], Some(true)),
        ([rejects(Credentials), rejects(ServerCertificate), rejects(Credentials)], Some(false)),
        ([rejects(ServerCertificate); 3], Some(false)),
        // These may be temporary.
        ([rejects(Credentials), Peer::Refuses, rejects(Credentials)], None),
        ([rejects(Credentials), Peer::HangsUp, rejects(Credentials)], None),
        ([rejects(Credentials), Peer::Swallows, rejects(Credentials)], None),
    ] {
        for hosts in [by_address(3), by_name(3)] {
            let mut net = Net::new(hosts, &peers, ms(10_000));
            assert_eq!(net.run_until_connected(ms(4_000)), None);
            assert_eq!(
                net.unrecoverable.first().map(|(_, refused)| *refused),
                expected,
                "{peers:?}"
            );
            let at_once = net.unrecoverable.iter().all(|(at, _)| *at < ms(1_000))
                || net.unrecoverable.len() > 1;
            assert!(at_once, "{:?}", net.unrecoverable);
        }
    }
}

#[test]
fn host_that_takes_the_client_is_found_behind_those_that_refuse_it() {
    let rejects = Peer::Rejects(ConnectFailure::Credentials);
    let mut net = Net::new(by_name(3), &[rejects, rejects, Peer::Serves], ms(10_000));
    assert_eq!(net.run_until_connected(ms(1_000)), Some(at(3)));
    assert_eq!(net.unrecoverable, []);
}

#[test]
fn failure_of_each_host_is_reported_once_the_last_one_has_failed() {
    let of = |peers: &[Peer]| {
        let hosts = by_address(u8::try_from(peers.len()).unwrap());
        let mut net = Net::new(hosts, peers, ms(10_000));
        net.run_until_connected(ms(8_000));
        net.each_failed
    };
    let refused = of(&[Peer::Refuses, Peer::HangsUp, Peer::Refuses]);
    assert!(refused[0] <= ms(20), "{refused:?}");
    assert!((8..=20).contains(&refused.len()), "once a round: {refused:?}");
    let swallowed = of(&[Peer::Refuses, Peer::Swallows]);
    assert_eq!(swallowed.len(), 1, "{swallowed:?}");
    assert!(swallowed[0] >= DIAL_TIMEOUT, "an attempt was still running: {swallowed:?}");
    let alone = of(&[Peer::Swallows]);
    assert!((DIAL_TIMEOUT..DIAL_TIMEOUT + ms(10)).contains(&alone[0]), "{alone:?}");
    assert!(of(&[Peer::Refuses, Peer::Serves]).is_empty());
}

#[test]
fn only_failures_since_the_last_connection_count() {
    let mut net = Net::connected(by_address(2), ms(10_000));
    net.peers.insert(at(1), Peer::Refuses);
    net.lose(DisconnectCause::Closed, ms(0));
    assert_eq!(net.run_until_connected(ms(1_000)), Some(at(2)));
    net.now += Duration::from_secs(60);
    net.peers.insert(at(1), Peer::Serves);
    net.peers.insert(at(2), Peer::Refuses);
    net.lose(DisconnectCause::Closed, ms(0));
    assert_eq!(net.run_until_connected(ms(1_000)), Some(at(1)));
    assert!(net.each_failed.is_empty(), "{:?}", net.each_failed);
}

/// Whichever servers fail, in whichever way, and whatever the name server does meanwhile.
#[test]
fn no_session_is_lost_while_most_servers_are_well() {
    let ways = [Peer::Refuses, Peer::RefusesLate, Peer::Swallows, Peer::Hangs, Peer::HangsUp];
    for seed in 0..1_000 {
        let mut rng = Rng::with_seed(seed);
        let count = 1 + 2 * rng.u8(1..=3);
        let hosts = if rng.bool() { by_name(count) } else { by_address(count) };
        let timeout = ms(rng.u64(4_000..20_000));
        let mut net = Net::seeded(hosts, &vec![Peer::Serves; count.into()], timeout, seed);
        assert_eq!(net.run_until_connected(ms(100)), Some(at(1)));
        net.stay_connected(ms(120_000));
        // The server of this client fails too.
        let failed: Vec<_> =
            (1..=rng.u8(1..=count / 2)).map(|n| (at(n), rng.choice(ways))).collect();
        net.peers.extend(failed.iter().map(|(address, way)| (*address, way.expect("some"))));
        net.names = match rng.u8(0..3) {
            0 => NameServer::Silent,
            1 => NameServer::Fails(ms(rng.u64(1..3_000))),
            _ => NameServer::Answers(ms(rng.u64(1..3_000))),
        };
        let (cause, silent) = if rng.bool() {
            (DisconnectCause::Unusable, timeout * 2 / 3)
        } else {
            (DisconnectCause::Closed, ms(0))
        };
        net.lose(cause, silent);
        let found = net.run_until_connected(timeout - silent);
        assert!(found.is_some(), "{seed}: {timeout:?}, {cause:?}, {:?}, {failed:?}", net.names);
    }
}

/// Two machines of three are down, so the third has no quorum.
#[test]
fn silent_hosts_have_failed_though_another_one_keeps_ending_their_attempts() {
    for last in [Peer::HangsUp, Peer::Hangs] {
        let mut net = Net::new(by_address(3), &[Peer::Swallows, Peer::Swallows, last], ms(10_000));
        net.run_until_connected(ms(30_000));
        assert!(net.each_failed.len() >= 2, "{last:?}: {:?}", net.each_failed);
        assert!(net.each_failed[0] >= ms(1_000), "they had no time: {:?}", net.each_failed);
    }
}

#[test]
fn server_that_is_removed_during_the_handshake_of_a_moving_client_is_left() {
    let mut net = Net::connected(by_address(1), ms(10_000));
    net.peers.extend([(at(2), Peer::Hangs), (at(3), Peer::Serves)]);
    assert!(net.search.replace(by_address(3).split_off(1), net.now));
    net.lose(DisconnectCause::Left, ms(0));
    assert_eq!(net.run_until_connected(ms(10)), None);
    assert_eq!(net.greeted, Some(at(2)));
    assert!(net.search.replace(by_address(3).split_off(2), net.now));
}

/// A new leader gives each session its whole timeout.
#[test]
fn servers_that_hang_cost_no_session_when_the_others_have_a_quorum_again() {
    let lost = |hosts: Vec<Host>, servers: u8, others: Peer, timeout: Duration| {
        let is_lost = |seed: &u64| {
            let mut net = Net::connected_seeded(hosts.clone(), timeout, *seed);
            net.addresses.insert("zk1".into(), (1..=servers).map(at).collect());
            let quorum = || (1..=servers / 2 + 1).map(at);
            net.peers.extend((1..=servers).map(|n| (at(n), Peer::Hangs)));
            net.peers.extend(quorum().map(|address| (address, others)));
            net.lose(DisconnectCause::Closed, ms(0));
            assert_eq!(net.run_until_connected(ms(300 * seed)), None);
            net.peers.extend(quorum().map(|address| (address, Peer::Serves)));
            net.run_until_connected(timeout).is_none()
        };
        (0..200).filter(is_lost).count()
    };
    for others in [Peer::HangsUp, Peer::Refuses] {
        let lost = [ms(10_000), ms(4_000)].map(|timeout| {
            [(by_address(3), 3), (by_address(5), 5), (by_name(1), 3)]
                .map(|(hosts, servers)| lost(hosts, servers, others, timeout))
        });
        assert_eq!(lost, [[0; 3]; 2], "{others:?}");
    }
}

#[test]
fn server_that_turns_the_client_away_ends_no_slow_tls_handshake() {
    for (third, time) in [(Peer::HangsUp, 2_200), (Peer::HangsUp, 3_500), (Peer::Hangs, 800)] {
        for seed in 0..50 {
            let mut net = Net::connected_seeded(by_address(3), ms(10_000), seed);
            let busy = Peer::ServesAfter(ms(time));
            net.peers.extend([(at(1), busy), (at(2), busy), (at(3), third)]);
            net.lose(DisconnectCause::Closed, ms(0));
            assert!(net.run_until_connected(ms(5_000)).is_some(), "{third:?}, {time}, {seed}");
            assert!(net.search.dials.is_empty());
        }
    }
}

#[test]
fn attempt_with_a_longer_time_limit_is_neither_ended_nor_doubled() {
    let mut net = Net::new(by_address(1), &[Peer::Swallows], ms(30_000));
    net.steps();
    net.search.extend_deadline(1, net.now + 4 * DIAL_TIMEOUT);
    net.run_until_connected(2 * DIAL_TIMEOUT);
    assert!(net.search.is_dialing(1));
    assert_eq!(net.dialed.len(), 1);
}

/// The only address may be a load balancer.
#[test]
fn silent_tls_handshake_gets_one_more_beside_it_while_the_session_lasts() {
    let silent = |hosts| {
        let mut net = Net::connected(by_address(hosts), ms(10_000));
        net.peers.extend([(at(1), Peer::ServesAfter(ms(60_000))), (at(2), Peer::Refuses)]);
        net.lose(DisconnectCause::Closed, ms(0));
        assert_eq!(net.run_until_connected(ms(2_400)), None);
        net
    };
    let attempts = |net: &Net| net.dialed.iter().filter(|(_, address)| *address == at(1)).count();
    let mut net = silent(1);
    assert_eq!(attempts(&net), 1);
    net.peers.insert(at(1), Peer::Serves);
    assert_eq!(net.run_until_connected(ms(2_000)), Some(at(1)));

    for (hosts, most) in [(1, 2), (2, 1)] {
        let mut net = silent(hosts);
        net.run_until_connected(ms(10_000));
        assert_eq!(attempts(&net), most, "{hosts} hosts");
    }
}

#[test]
fn preparations_that_hang_for_all_hosts_are_begun_again_while_the_session_lasts() {
    let mut net = Net::connected(by_address(3), ms(10_000));
    net.peers.extend((1..=3).map(|n| (at(n), Peer::ServesAfter(ms(60_000)))));
    net.lose(DisconnectCause::Closed, ms(0));
    assert_eq!(net.run_until_connected(ms(2_000)), None);
    for id in net.search.dials.iter().map(|dial| dial.id).collect::<Vec<_>>() {
        net.search.set_dial_state(id, "being prepared");
    }
    net.peers.extend((1..=3).map(|n| (at(n), Peer::Serves)));
    assert!(net.run_until_connected(ms(3_000)).is_some());
}

#[test]
fn server_that_needs_other_options_is_tried_again_at_once() {
    let mut net = Net::new(by_address(2), &[Peer::Hangs, Peer::Serves], ms(30_000));
    net.run_until_connected(ms(5));
    net.fail_handshake(DisconnectCause::Retry, "too old".into());
    net.steps();
    assert_eq!(net.dialed, [(ms(0), at(1)), (ms(5), at(1))]);
}

#[test]
fn each_host_has_to_fail_anew_after_the_session_has_expired() {
    let mut net = Net::new(by_address(2), &[Peer::Refuses, Peer::Hangs], ms(30_000));
    net.run_until_connected(ms(5));
    net.search.session_expired();
    net.fail_handshake(DisconnectCause::Closed, "expired".into());
    net.steps();
    assert_eq!(net.each_failed, []);
}

#[test]
fn server_that_was_down_and_then_rejects_the_client_is_unrecoverable() {
    let mut net = Net::new(by_address(1), &[Peer::Refuses], ms(30_000));
    net.run_until_connected(ms(5));
    net.peers.insert(at(1), Peer::Rejects(ConnectFailure::Credentials));
    net.run_until_connected(ms(200));
    assert!(matches!(net.unrecoverable[..], [(_, true), ..]), "{:?}", net.unrecoverable);
}

#[test]
fn last_of_several_servers_has_all_the_time_that_is_left_for_its_handshake() {
    let mut net = Net::new(by_address(2), &[Peer::Refuses, Peer::Hangs], ms(30_000));
    net.run_until_connected(ms(5));
    assert_eq!(net.search.handshake_timeout(Some(ms(2_000)), net.timeout), ms(2_000));
}

#[test]
fn connection_ends_the_series_of_slow_rounds() {
    let mut net = Net::new(by_address(1), &[Peer::Hangs], ms(3_000));
    net.run_until_connected(ms(2_000));
    assert!(net.search.slow_rounds > 0);
    net.search.established(false, net.now);
    assert_eq!(net.search.slow_rounds, 0);
}

#[test]
fn host_has_failed_although_another_one_is_still_being_tried() {
    let mut net = Net::new(by_address(2), &[Peer::Swallows, Peer::Refuses], ms(30_000));
    net.run_until_connected(ms(500));
    net.search.on_dial_failed(1, "refused", net.now);
    net.steps();
    assert_eq!(net.each_failed, [ms(500)]);
}

#[test]
fn server_that_cuts_three_connections_in_a_row_at_once_is_left() {
    let mut net = Net::connected(by_address(2), ms(10_000));
    let next = [0, 0, 5_000, 0, 0, 0].map(|lasts| {
        net.now += ms(lasts);
        net.lose(DisconnectCause::Closed, ms(0));
        net.run_until_connected(ms(5_000)).expect("both serve")
    });
    assert_eq!(next, [1, 1, 1, 1, 1, 2].map(at));
}
