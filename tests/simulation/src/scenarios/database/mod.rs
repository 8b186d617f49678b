//! `examples/failover`, with its own code and the default settings.

#[path = "../../../../../examples/failover/database.rs"]
#[allow(clippy::module_inception, reason = "the example names its files")]
mod database;
#[path = "../../../../../examples/failover/demotion.rs"]
mod demotion;
#[path = "../../../../../examples/failover/router.rs"]
mod router;
#[path = "../../../../../examples/failover/state.rs"]
mod state;
#[path = "../../../../../examples/failover/supervisor.rs"]
mod supervisor;
#[path = "../../../../../examples/failover/wire.rs"]
mod wire;

mod cluster;

use zookeeper_sim::{Fault, Scenario};

pub const ALL: &[Scenario<'static>] = &[("database", &|sim| cluster::run(sim, Fault::USUAL))];
