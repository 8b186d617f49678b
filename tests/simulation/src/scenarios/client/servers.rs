//! Lasting troubles of the servers, which the chaos causes too seldom for a single call to meet.

use std::thread;
use std::time::Duration;

use zookeeper_blocking::Code;
use zookeeper_blocking::testing::Release::{V3_4, V3_8_0, V3_9};
use zookeeper_blocking::testing::{Fault, Lag, Operation, Proxy, Role, Trigger};
use zookeeper_sim::Sim;

use crate::world::{World, millis, secs};

/// Returns a world whose servers allow the read-only mode in half of the seeds.
pub fn often_read_only(sim: Sim) -> World {
    let (release, read_only) = (sim.choose(&[V3_9, V3_9, V3_8_0, V3_4]), sim.chance(0.5));
    let mut world = World::with(sim, release, |servers| servers.read_only(read_only));
    println!("read-only {read_only} after all");
    world.read_only = read_only;
    world
}

/// Until the time `end`, keeps the followers behind, a member cut off, or the `proxy` overloaded.
pub fn trouble(world: World, proxy: Option<&Proxy>, end: Duration) {
    let members = world.zk.members();
    let lags = world.chance(0.5);
    // Such a member becomes read-only, and opens sessions without catching up.
    let zone = (world.read_only && members.len() > 1).then(|| &members[0]);
    let expires = zone.is_some() || world.chance(0.1);
    while world.now() < end {
        let dice = world.random(0..=1 << 20) as usize;
        world.atomically(|| {
            for member in members {
                let (info, id) = (member.info().unwrap(), member.id());
                let is_in_zone = zone.is_some_and(|zone| zone.id() == id);
                if is_in_zone && !info.isolated && world.fault("Zone", id) {
                    member.isolate().unwrap();
                }
                if lags && info.role == Role::Follower && world.fault("Slow", id) {
                    // A client cannot move to a member that is behind what it has seen.
                    let _ = (member.catch_up(), member.lag(Lag::UntilNeeded));
                }
            }
            let sessions = world.zk.sessions();
            let session = sessions.get(dice % 8).filter(|_| expires).map(|session| session.id);
            if let Some(id) = session.filter(|id| world.fault("Expire", format_args!("{id:#x}"))) {
                // It fails without a quorum.
                let _ = world.zk.expire(id);
            }
        });
        if let Some(proxy) = proxy {
            use Operation::*;
            let all = [
                Create,
                Delete,
                SetData,
                Transaction,
                Exists,
                GetData,
                GetChildren,
                Sync,
                AddWatch,
            ];
            let operation = world.choose(&all);
            if world.fault("Throttle", format_args!("{operation:?}")) {
                proxy.once(Trigger::new(operation, "*"), Fault::Refuse(Code::ThrottledOp));
            }
        }
        thread::sleep(world.duration(millis(500)..=secs(4)));
    }
}
