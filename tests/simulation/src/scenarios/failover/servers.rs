//! An ensemble with the timings of Apache's sample configuration, and the faults that it survives.

use std::thread;
use std::time::Duration;

use zookeeper_blocking::testing::{Direction, Ensemble, Proxy, Release};
use zookeeper_sim::Sim;

use crate::world::{Shared, millis, secs};

/// How long the followers wait for a silent leading server.
const SYNC_LIMIT: Duration = secs(10);
const ELECTION_TIME: Duration = millis(700);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    Kill,
    /// The member accepts connections, and answers neither its clients nor the other members.
    Freeze,
    /// The member is cut off from the other members.
    Isolate,
    /// The member is cut off from its clients.
    Partition,
    /// The member becomes the leading server.
    Elect,
}

#[derive(Clone, Copy)]
pub(super) struct Servers {
    sim: Sim,
    pub(super) zk: &'static Ensemble,
    /// The way from the clients to each member.
    routes: &'static [Proxy],
    pub(super) session_timeout: Duration,
    /// Whether an election has replaced a leading server that was frozen.
    pub(super) has_replaced_frozen_leader: Shared<bool>,
}

impl Servers {
    pub(super) fn start(sim: Sim) -> Self {
        let release = sim.choose(&[Release::V3_9, Release::V3_8_0]);
        let members = sim.choose(&[3, 3, 5]);
        let has_local_sessions = sim.chance(0.2);
        let session_timeout = secs(sim.choose(&[10, 10, 20, 20, 30]));
        println!(
            "{members} members of {release:?}, sessions {session_timeout:?}, local sessions: \
             {has_local_sessions}"
        );
        let builder = Ensemble::builder().members(members).release(release).keep_history(false);
        let builder = builder.tick(SYNC_LIMIT / 5).sync_limit(5);
        let zk = sim.ensemble(builder.upgrading_sessions(has_local_sessions));
        let routes = Vec::from_iter((0..members).map(|_| zk.proxy().unwrap())).leak();
        Self { sim, zk, routes, session_timeout, has_replaced_frozen_leader: Shared::default() }
    }

    pub(super) fn connect_string(self) -> String {
        let routes = self.routes.iter().enumerate();
        Vec::from_iter(routes.map(|(index, it)| it.addresses()[index].to_string())).join(",")
    }

    /// Causes a random fault, describes it in `description`, and ends it.
    pub(super) fn cause_fault(self, description: Shared<String>) {
        use Fault::{Elect, Freeze, Isolate, Kill, Partition};
        let sim = self.sim;
        let fault = sim.choose(&[Kill, Freeze, Freeze, Isolate, Partition, Elect]);
        let index = sim.random(0..=self.routes.len() as u64 - 1) as usize;
        let duration = self.session_timeout.mul_f64(sim.choose(&[0.2, 0.5, 1.3, 1.3]));
        let member = &self.zk.members()[index];
        let route = &self.routes[index];
        let is_leading = self.zk.leader().is_some_and(|leader| leader.id() == member.id());
        let silences_leader = is_leading && matches!(fault, Freeze | Isolate);
        // `guide::sessions` states this limit.
        if silences_leader && self.session_timeout < 2 * SYNC_LIMIT {
            return;
        }
        let role = if is_leading { "the leading server" } else { "a follower" };
        if !sim.fault("server", format_args!("{fault:?} of {role}, {index}, for {duration:?}")) {
            return;
        }
        *description.lock() = format!("{fault:?} of {role}");
        let end = sim.now() + duration;
        match fault {
            Kill => member.stop().unwrap(),
            Freeze => {
                route.hold(Direction::ToServer);
                route.hold(Direction::ToClient);
                member.isolate().unwrap();
            }
            Isolate => member.isolate().unwrap(),
            Partition => route.partition(),
            Elect => return member.elect().unwrap(),
        }
        if silences_leader && duration >= SYNC_LIMIT {
            thread::sleep(SYNC_LIMIT - millis(50));
            *self.has_replaced_frozen_leader.lock() |= fault == Freeze;
            self.elect_without(member.id());
        } else if is_leading && fault == Kill {
            self.elect_without(member.id());
        }
        thread::sleep(end.saturating_sub(sim.now()));
        if fault == Kill {
            member.restart().unwrap();
        }
        member.rejoin().unwrap();
        route.heal();
    }

    /// Lets an election take time, during which no other member serves.
    fn elect_without(self, id: usize) {
        let others = || self.zk.members().iter().filter(|member| member.id() != id);
        self.sim.atomically(|| others().for_each(|member| member.stop().unwrap()));
        thread::sleep(ELECTION_TIME);
        self.sim.atomically(|| others().for_each(|member| member.restart().unwrap()));
    }
}
