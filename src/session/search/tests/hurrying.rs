//! Rounds that callers start before the end of the backoff.

use super::*;

/// Returns a search whose hosts have refused it for so long that its backoff is at its maximum.
fn pausing(hosts: u8) -> Net {
    let mut net = Net::new(by_address(hosts), &vec![Peer::Refuses; hosts.into()], ms(10_000));
    assert_eq!(net.run_until_connected(ms(20_000)), None);
    while !net.search.is_backing_off(net.now + ms(100)) {
        net.run_until_connected(ms(1));
    }
    net.dialed.clear();
    net
}

#[test]
fn early_round_finds_a_server_that_has_returned() {
    let mut net = pausing(3);
    net.peers.insert(at(3), Peer::Serves);
    assert!(net.search.skip_backoff(net.now));
    assert_eq!(net.run_until_connected(ms(10)), Some(at(3)));
}

#[test]
fn callers_that_never_pause_cause_ten_attempts_a_second_after_the_first_rounds() {
    for hosts in [1, 3, 5] {
        let mut net = pausing(hosts);
        for _ in 0..10_000 {
            if net.search.is_backing_off(net.now) {
                net.search.skip_backoff(net.now);
            }
            net.run_until_connected(ms(1));
        }
        let most = 100 + 10 * usize::from(hosts);
        assert!((most - 5..=most).contains(&net.dialed.len()), "{hosts}: {}", net.dialed.len());
    }
}

#[test]
fn attempt_that_is_still_running_is_no_backoff() {
    let mut net = Net::new(by_address(1), &[Peer::Swallows], ms(10_000));
    for _ in 0..4_000 {
        net.run_until_connected(ms(1));
        assert!(!net.search.is_backing_off(net.now));
    }
}
