//! A fleet of idle clients loses a server for good, in the layouts that deployments have.

use std::thread::{self, sleep};
use std::time::{Duration, Instant};

use zookeeper_blocking::recipes::Lock;
use zookeeper_blocking::testing::Ensemble;
use zookeeper_blocking::{Client, Version};
use zookeeper_sim::Sim;

use super::figures::{Cell, figures, ms, record, sleep_until};
use super::relay::{Relay, servers, start_balancer};

/// How long the followers wait for a silent leading server, less a moment.
const TIME_TO_ELECTION: Duration = ms(9_900);
const ELECTION_TIME: Duration = ms(500);

#[derive(Clone, Copy, Debug)]
enum Layout {
    /// The connect string names each of this many servers.
    Servers(usize),
    /// Three servers are behind a load balancer with this many addresses.
    Balancer(usize),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    /// All clients begin on the follower that freezes. Of five servers, a second follower freezes.
    FrozenFollower,
    FrozenLeader,
    KilledLeader,
}

#[derive(Clone, Copy)]
struct Case {
    layout: Layout,
    fault: Fault,
    clients: u32,
    holds: bool,
    timeout: Duration,
}

pub fn cells() -> Vec<Cell> {
    use Layout::{Balancer, Servers};
    let mut cells = Vec::new();
    for layout in [Servers(3), Servers(5), Balancer(1), Balancer(2), Balancer(3)] {
        for (fault, clients, holds, timeout) in [
            (Fault::FrozenFollower, 30, true, 10),
            (Fault::FrozenFollower, 30, true, 20),
            // No guard with this timeout survives a frozen leading server.
            (Fault::FrozenLeader, 40, false, 10),
            (Fault::FrozenLeader, 40, true, 20),
            (Fault::KilledLeader, 40, true, 10),
        ] {
            let name = format!("layout {layout:?} {fault:?} holders={holds} timeout={timeout}");
            let case = Case { layout, fault, clients, holds, timeout: ms(1_000 * timeout) };
            cells.push(Cell::new(name, move |sim| case.measure(sim)));
        }
    }
    cells
}

impl Case {
    fn measure(self, sim: Sim) {
        let count = match self.layout {
            Layout::Servers(count) => count,
            Layout::Balancer(_) => 3,
        };
        let (zk, relays) = servers(sim, count);
        assert_eq!(zk.leader().unwrap().id(), count, "the last member leads");
        relays.iter().for_each(|relay| relay.change(|it| it.round_trip = ms(1)));
        let start = Instant::now() + self.timeout / 2;
        let addresses = self.addresses(sim, &relays, start);

        let mut fleet = Vec::new();
        for number in 0..self.clients {
            let builder = Client::builder(&self.connect_string(sim, &addresses)).shuffle(false);
            let client = builder.session_timeout(self.timeout).connect().unwrap();
            let lock = Lock::new(&client, &format!("/{number}")).unwrap();
            let guard = if self.holds { Some(lock.acquire().unwrap()) } else { None };
            fleet.push((client, guard));
            // This spreads the clients' heartbeats.
            sleep(self.timeout / 8 / self.clients);
        }
        sleep_until(start);
        self.cause_fault(sim, zk, &relays);
        sleep(2 * self.timeout);

        relays.iter().for_each(|relay| _ = relay.take_write_count());
        let lost = fleet.iter().flat_map(|(_, guard)| guard).filter(|guard| !guard.is_held());
        figures().lost_guards = lost.count() as u64;
        // A load balancer hides the server from the client, so the relays count these writes.
        thread::scope(|scope| {
            for (client, _) in &fleet {
                scope.spawn(|| record(|| client.set_data("/", "", Version::Any)));
            }
        });
        let busiest = relays.iter().map(Relay::take_write_count).max().unwrap();
        figures().busiest_percent = 100 * busiest / u64::from(self.clients);
    }

    /// Returns the addresses that the clients know. The fault begins at `start`.
    fn addresses(self, sim: Sim, relays: &[Relay], start: Instant) -> Vec<String> {
        let Layout::Balancer(count) = self.layout else {
            return relays.iter().map(|relay| relay.address.clone()).collect();
        };
        let relays = relays.to_vec();
        let choose = move || {
            if self.fault == Fault::FrozenFollower && Instant::now() < start {
                relays[0].clone()
            } else {
                sim.choose(&relays)
            }
        };
        (0..count).map(|_| start_balancer(choose.clone())).collect()
    }

    /// Shuffles the addresses, except that a follower that will freeze stays first.
    fn connect_string(self, sim: Sim, addresses: &[String]) -> String {
        let mut addresses = addresses.to_vec();
        let last = addresses.len() - 1;
        for index in usize::from(self.fault == Fault::FrozenFollower)..last {
            addresses.swap(index, sim.random(index as u64..=last as u64) as usize);
        }
        addresses.join(",")
    }

    fn cause_fault(self, sim: Sim, zk: &Ensemble, relays: &[Relay]) {
        let never = Instant::now() + ms(3_600_000);
        let freeze = |relay: &Relay| relay.change(|it| it.frozen_until = Some(never));
        let (leader, followers) = zk.members().split_last().unwrap();
        match self.fault {
            Fault::FrozenFollower => return relays[..relays.len() / 2].iter().for_each(freeze),
            Fault::FrozenLeader => {
                freeze(&relays[followers.len()]);
                leader.isolate().unwrap();
                sleep(TIME_TO_ELECTION);
            }
            Fault::KilledLeader => leader.stop().unwrap(),
        }
        sim.atomically(|| followers.iter().for_each(|member| member.stop().unwrap()));
        sleep(ELECTION_TIME);
        sim.atomically(|| followers.iter().for_each(|member| member.restart().unwrap()));
    }
}
