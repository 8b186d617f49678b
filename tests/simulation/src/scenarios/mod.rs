//! The scenarios. Each lets several processes use some recipes at random, and none prescribes an
//! order of steps. A check makes an exception only where the public documentation states the limit.

mod caches;
mod client;
mod database;
mod failover;
mod load;
mod locks;
mod members;
mod queues;

use zookeeper_sim::Scenario;

pub fn all() -> Vec<Scenario<'static>> {
    [
        locks::ALL,
        members::ALL,
        queues::ALL,
        caches::ALL,
        client::ALL,
        load::ALL,
        failover::ALL,
        database::ALL,
    ]
    .concat()
}
