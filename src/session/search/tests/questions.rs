//! Probes of the other servers, and what the client does after each result.

use super::*;

#[test]
fn read_only_server_is_left_for_one_that_takes_writes() {
    let mut net = Net::connected(by_address(3), ms(4_000));
    net.lose(DisconnectCause::Closed, ms(0));
    net.steps();
    let id = net.search.dials[0].id;
    net.search.connected(id, net.now);
    net.search.established(true, net.now);
    assert_eq!(net.search.next(net.now), Some(SearchStep::Probe(ProbeKind::Writable)));
    assert_eq!(net.search.next(net.now), None, "one question at a time");
    assert_eq!(net.search.on_probe_result(ProbeResult::Inconclusive, net.now), None);
    net.now = net.search.deadline().expect("asked again");
    assert_eq!(net.search.next(net.now), Some(SearchStep::Probe(ProbeKind::Writable)));
    let host = by_address(3).remove(2);
    let decision = net.search.on_probe_result(ProbeResult::ReadWrite(host.clone(), at(3)), net.now);
    assert_eq!(decision, Some(ProbeAction::MoveTo(host)));
    net.events.clear();
    net.now += ms(1_000);
    net.lose(DisconnectCause::Left, ms(0));
    assert_eq!(net.run_until_connected(ms(3)), Some(at(3)));
}

#[test]
fn probe_result_for_a_session_that_is_gone_does_not_end_the_next() {
    let mut net = Net::connected(by_address(1), ms(1_000));
    net.peers.insert(at(1), Peer::HangsUp);
    net.lose(DisconnectCause::Closed, ms(0));
    net.run_until_probe(ms(3_000));
    net.search.session_expired();
    assert_eq!(net.search.on_probe_result(ProbeResult::AllBehind, net.now), None);
}

#[test]
fn session_that_every_server_has_forgotten_is_given_up_once_its_time_is_over() {
    let mut net = Net::connected(by_address(2), ms(1_000));
    net.peers.values_mut().for_each(|peer| *peer = Peer::HangsUp);
    net.lose(DisconnectCause::Closed, ms(0));
    assert_eq!(net.run_until_probe(ms(3_000)), ProbeKind::Behind);
    assert!(net.took() >= ms(1_000), "asked after {:?}", net.took());
    let decision = net.search.on_probe_result(ProbeResult::AllBehind, net.now);
    assert_eq!(decision, Some(ProbeAction::GiveUpSession));
}

#[test]
fn servers_that_take_no_connection_are_not_asked_whether_they_are_behind() {
    let mut net = Net::connected(by_address(2), ms(1_000));
    net.peers = BTreeMap::from([(at(1), Peer::Refuses), (at(2), Peer::Swallows)]);
    net.lose(DisconnectCause::Closed, ms(0));
    net.run_until_connected(ms(10_000));
    assert_eq!(net.asked, []);
}

#[test]
fn probe_result_for_removed_servers_is_ignored() {
    let mut net = Net::connected(by_address(1), ms(1_000));
    net.peers = BTreeMap::from([(at(1), Peer::HangsUp), (at(2), Peer::HangsUp)]);
    net.lose(DisconnectCause::Closed, ms(0));
    net.run_until_probe(ms(3_000));
    net.search.replace(by_address(2).split_off(1), net.now);
    assert_eq!(net.search.on_probe_result(ProbeResult::AllBehind, net.now), None);
    assert_eq!(
        net.search.next(net.now),
        Some(SearchStep::Probe(ProbeKind::Behind)),
        "they are asked"
    );
    let decision = net.search.on_probe_result(ProbeResult::AllBehind, net.now);
    assert_eq!(decision, Some(ProbeAction::GiveUpSession));
}

#[test]
fn client_that_is_back_does_not_ask_whether_its_session_is_lost() {
    let mut net = Net::connected(by_address(1), ms(1_000));
    net.peers.insert(at(1), Peer::HangsUp);
    net.lose(DisconnectCause::Closed, ms(0));
    net.run_until_connected(ms(3_000));
    assert_ne!(net.asked, []);
    net.peers.insert(at(1), Peer::Serves);
    assert_eq!(net.run_until_connected(ms(2_000)), Some(at(1)));
    assert_eq!(net.search.deadline(), None);
    assert_eq!(net.search.next(net.now + ms(10_000)), None);
}

#[test]
fn client_without_a_session_does_not_ask_whether_it_is_lost() {
    let mut net = Net::connected(by_address(1), ms(1_000));
    net.peers.insert(at(1), Peer::HangsUp);
    net.lose(DisconnectCause::Closed, ms(0));
    net.search.session_expired();
    net.run_until_connected(ms(5_000));
    assert_eq!(net.asked, []);
}

#[test]
fn search_after_a_read_only_server_does_not_ask_who_takes_writes() {
    let mut net = Net::connected(by_address(2), ms(10_000));
    net.search.established(true, net.now);
    net.peers.values_mut().for_each(|peer| *peer = Peer::Refuses);
    net.lose(DisconnectCause::Closed, ms(0));
    net.run_until_connected(ms(5_000));
    assert_eq!(net.asked, []);
}

#[test]
fn server_that_takes_writes_is_not_preferred_once_it_left_the_list() {
    let mut net = Net::connected(by_address(3), ms(10_000));
    net.search.probing.schedule(ProbeKind::Writable, net.now);
    assert!(net.search.next(net.now).is_some());
    let host = by_address(3).remove(2);
    assert!(net.search.on_probe_result(ProbeResult::ReadWrite(host, at(3)), net.now).is_some());
    net.search.replace(by_address(2), net.now);
    net.lose(DisconnectCause::Left, ms(0));
    assert_eq!(net.run_until_connected(ms(10)), Some(at(2)));
}

#[test]
fn server_that_takes_writes_has_its_share_of_the_session_beside_those_of_the_round() {
    let mut net = Net::connected(by_address(3), ms(10_000));
    net.search.probing.schedule(ProbeKind::Writable, net.now);
    assert!(net.search.next(net.now).is_some());
    let host = by_address(3).remove(2);
    assert!(net.search.on_probe_result(ProbeResult::ReadWrite(host, at(3)), net.now).is_some());
    // The connection is lost before the client leaves it. That server is tried once more, then the
    // better server.
    net.lose(DisconnectCause::Closed, ms(0));
    net.steps();
    let id = net.search.dials[0].id;
    assert!(net.search.connected(id, net.now).is_some());
    assert_eq!(net.search.handshake_timeout(Some(ms(5_000)), ms(10_000)), ms(1_000), "one of five");
}

#[test]
fn server_that_takes_writes_is_dialed_before_the_others_have_their_turns() {
    let mut net = Net::connected(by_address(3), ms(10_000));
    net.search.probing.schedule(ProbeKind::Writable, net.now);
    assert!(net.search.next(net.now).is_some());
    let host = by_address(3).remove(2);
    assert!(net.search.on_probe_result(ProbeResult::ReadWrite(host, at(3)), net.now).is_some());
    net.peers.insert(at(1), Peer::Refuses);
    net.lose(DisconnectCause::Closed, ms(0));
    // The others wait for a random time, so that not all clients come at once.
    assert_eq!(net.run_until_connected(ms(5)), Some(at(3)));
}

#[test]
fn leader_must_stay_behind_for_a_session_timeout_without_a_break() {
    let mut net = Net::connected(by_address(2), ms(3_000));
    net.peers = BTreeMap::from([(at(1), Peer::HangsUp), (at(2), Peer::Refuses)]);
    net.lose(DisconnectCause::Closed, ms(0));
    let mut answer = |verdict| {
        net.run_until_probe(ms(5_000));
        (net.search.on_probe_result(verdict, net.now), net.now)
    };
    for _ in 0..10 {
        assert_eq!(answer(ProbeResult::LeaderBehind).0, None);
        assert_eq!(
            answer(ProbeResult::Inconclusive).0,
            None,
            "it was cut off, and has noticed that"
        );
    }
    let (_, since) = answer(ProbeResult::LeaderBehind);
    let mut answers = (0..10).map(|_| answer(ProbeResult::LeaderBehind));
    let (decision, when) = answers.find(|(decision, _)| decision.is_some()).expect("a decision");
    assert_eq!(decision, Some(ProbeAction::GiveUpSession));
    assert!((ms(3_000)..ms(4_100)).contains(&(when - since)), "{:?}", when - since);
}

#[test]
fn only_servers_that_keep_closing_connections_are_asked_why_and_rarely() {
    for (peer, times) in [(Peer::HangsUp, 10..17), (Peer::Refuses, 0..1), (Peer::Hangs, 0..1)] {
        let mut net = Net::new(by_address(1), &[peer], ms(10_000));
        net.run_until_connected(ms(60_000));
        assert!(times.contains(&net.diagnosed.len()), "{peer:?}: {:?}", net.diagnosed);
        assert!(net.diagnosed.iter().all(|when| *when >= ms(1_000)), "{:?}", net.diagnosed);
    }
}
