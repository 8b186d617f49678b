//! `delete_guaranteed` deletes the node that the call has meant, and spares a newer one.

use std::thread;

use zookeeper_blocking::testing::{Direction, Ensemble, Fault, Operation, Proxy, Trigger};
use zookeeper_blocking::{
    Acl, Applied, CancellationToken, Client, CreateMode, Permissions, RecipeError, SessionState,
    Version, op,
};
use zookeeper_sim::Sim;

use super::{SECOND, SESSION, await_state, builder_at, servers};
use crate::in_virtual_time;

struct World {
    server: &'static Ensemble,
    network: Proxy,
    zk: Client,
    rival: Client,
}

impl World {
    /// The node is newer than the last reply to a call of `zk`.
    fn with_node(sim: Sim, acl: Acl) -> Self {
        let server = sim.ensemble(servers());
        let network = server.proxy().unwrap();
        let zk = builder_at(&network.connect_string()).connect().unwrap();
        let rival = server.client().unwrap();
        rival.call(op::Create::new("/node").data("old").acl([acl])).unwrap();
        Self { server, network, zk, rival }
    }

    fn lose(&self, fault: Fault) {
        self.network.once(Trigger::new(Operation::Delete, "/node"), fault);
    }

    fn begin_outage(&self) {
        let states = self.zk.subscribe().unwrap();
        self.network.partition();
        self.network.cut();
        await_state(&states, SessionState::Disconnected);
    }

    /// Calls `delete_guaranteed` without a connection.
    fn delete_in_outage(&self) {
        self.begin_outage();
        self.zk.with_timeout(SECOND).delete_guaranteed("/node", Version::Any).unwrap_err();
    }

    fn replace_node(&self) {
        let _ = self.rival.delete("/node", Version::Any);
        self.rival.create("/node", "new", CreateMode::Persistent).unwrap();
    }

    /// Ends all faults, and returns the node's data once the background is idle.
    fn final_data(&self) -> Option<String> {
        self.network.heal();
        thread::sleep(SESSION);
        self.server.node("/node").map(|node| String::from_utf8(node.data.unwrap()).unwrap())
    }
}

#[test]
fn new_node_stays_after_a_lost_reply() {
    // With the short timeout, the background settles the lost reply.
    for timeout in [SESSION, 3 * SECOND] {
        in_virtual_time(|sim| {
            let world = World::with_node(sim, Acl::open());
            world.network.delay(Direction::ToServer, SECOND);
            world.lose(Fault::LoseReply);
            let deleted = thread::scope(|threads| {
                threads.spawn(|| {
                    world
                        .server
                        .wait_until(SESSION, || world.server.node("/node").is_none())
                        .unwrap();
                    world.replace_node();
                });
                world.zk.with_timeout(timeout).delete_guaranteed("/node", 0)
            });
            assert_eq!(deleted.is_ok(), timeout == SESSION, "{deleted:?}");
            assert_eq!(world.final_data().as_deref(), Some("new"));
        });
    }
}

#[test]
fn next_session_deletes_only_the_old_node() {
    for is_replaced in [true, false] {
        in_virtual_time(|sim| {
            let world = World::with_node(sim, Acl::open());
            // Only a heartbeat shows the client the node's zxid.
            thread::sleep(SESSION / 4);
            world.delete_in_outage();
            world.server.expire(world.zk.session_id()).unwrap();
            if is_replaced {
                world.replace_node();
            }
            assert_eq!(world.final_data().is_some(), is_replaced);
        });
    }
}

#[test]
fn lost_request_is_repeated_within_the_call_even_for_an_unreadable_node() {
    for acl in [Acl::open(), Acl::digest("other", "secret", Permissions::ALL)] {
        in_virtual_time(|sim| {
            let world = World::with_node(sim, acl.clone());
            world.lose(Fault::LoseRequest);
            world.zk.delete_guaranteed("/node", Version::Any).unwrap();
            assert!(world.server.node("/node").is_none());
        });
    }
}

#[test]
fn later_create_does_not_overtake_the_delete() {
    in_virtual_time(|sim| {
        let world = World::with_node(sim, Acl::open());
        world.delete_in_outage();
        let created = world.zk.submit(op::Create::new("/node").data("own")).unwrap();
        world.network.heal();
        created.wait().unwrap();
        assert_eq!(world.final_data().as_deref(), Some("own"));
    });
}

#[test]
fn close_fails_only_if_the_deletion_is_unfinished() {
    for is_finished in [false, true] {
        in_virtual_time(|sim| {
            let world = World::with_node(sim, Acl::open());
            world.delete_in_outage();
            if is_finished {
                assert_eq!(world.final_data(), None);
            }
            let closed = world.zk.close().map_err(|error| error.to_string());
            assert_eq!(closed.is_ok(), is_finished);
            assert!(closed.err().is_none_or(|it| it.contains("writes have got no reply")));
        });
    }
}

#[test]
fn cancelled_token_ends_the_call_in_an_outage_but_not_the_deletion() {
    in_virtual_time(|sim| {
        let world = World::with_node(sim, Acl::open());
        let token = CancellationToken::new();
        token.cancel();
        world.begin_outage();
        let zk = world.zk.with_cancellation(&token);
        let error = zk.delete_guaranteed("/node", Version::Any).unwrap_err();
        assert_eq!(error.recipe(), Some(&RecipeError::Cancelled));
        assert_eq!(world.final_data(), None);
        assert_eq!(error.applied(), Applied::Unknown);
    });
}
