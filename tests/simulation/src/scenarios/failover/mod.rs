//! While a leading server with a quorum can be reached in time, no guard is lost and no session
//! ends. One server fails at a time, and the clients have time to recover before the next fault.
//!
//! | question | file |
//! |---|---|
//! | how do the servers fail? | [`servers`] |
//! | what do the clients hold, and what do they do meanwhile? | [`holder`] |

mod holder;
mod servers;

use std::thread;

use zookeeper_blocking::{Error, Version};
use zookeeper_sim::{Scenario, Sim};

use self::holder::Holder;
use self::servers::Servers;
use crate::world::{Shared, secs};

pub const ALL: &[Scenario<'static>] = &[("failover", &run)];

fn run(sim: Sim) {
    let servers = Servers::start(sim);
    holder::create_nodes(sim, servers);
    let holder = Holder {
        sim,
        servers,
        may_write: sim.chance(0.5),
        started_count: Shared::default(),
        idle_clients: Shared::default(),
        last_fault: Shared::new("no fault".to_owned()),
    };
    let count = sim.random(2..=4);
    for number in 0..count {
        sim.process(&format!("holder-{number}"), move || holder.run(number));
    }
    sim.eventually("all clients start", secs(60), || *holder.started_count.lock() == count);
    for _ in 0..sim.random(1..=4) {
        thread::sleep(secs(3) + sim.duration(secs(1)..=secs(10)));
        servers.cause_fault(holder.last_fault);
    }
    thread::sleep(servers.session_timeout);
    let idle_clients = holder.idle_clients.lock().clone();
    for client in idle_clients {
        let write = || client.set_data("/", "", Version::Any);
        let mut written = write();
        // `guide::sessions` states this limit.
        let may_fail_once = *servers.has_replaced_frozen_leader.lock();
        if may_fail_once && matches!(written, Err(Error::ConnectionLoss { .. })) {
            written = write();
        }
        ensure!(sim, "an idle client's first write succeeds", written.is_ok(), "{written:?}");
    }
}
