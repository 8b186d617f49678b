//! A repeated `keep`, `join` or `register` does not lose its node to the clean-up of the earlier
//! call.

use std::ops::Deref;
use std::thread;
use std::time::{Duration, Instant};

use zookeeper_blocking::recipes::discovery::ServiceInstance;
use zookeeper_blocking::recipes::membership::KeptNode;
use zookeeper_blocking::recipes::{Discovery, GroupMember, PersistentNode};
use zookeeper_blocking::{Client, Error, Result};
use zookeeper_sim::Sim;

use super::env::{HOUR, TestEnv, assert_late, await_children, ms, patience};
use crate::in_virtual_time;
use crate::support::proxy::{Proxy, Way};
use crate::support::wire::op;

const PARENT: &str = "/services/mail";
const NODE: &str = "/services/mail/a";

/// Much longer than the delays that a seed adds.
const ROUND_TRIP: Duration = ms(1_000);

#[derive(Clone, Copy, Debug)]
enum Recipe {
    EphemeralNode,
    Group,
    PersistentNode,
    Service,
}

const EPHEMERAL: [Recipe; 3] = [Recipe::EphemeralNode, Recipe::Group, Recipe::Service];

type Kept = Box<dyn Deref<Target = KeptNode>>;

impl Recipe {
    /// Creates [`NODE`], with `owner` in its data.
    fn keep(self, client: &Client, owner: &str, timeout: Duration) -> Result<Kept> {
        let client = &client.with_timeout(timeout);
        let node = node(client).data(owner);
        Ok(match self {
            Self::EphemeralNode => Box::new(Box::new(node.keep()?)),
            Self::Group => Box::new(GroupMember::new(client, PARENT, "a")?.data(owner).join()?),
            Self::PersistentNode => Box::new(Box::new(node.persistent().keep()?)),
            Self::Service => {
                let mut instance = ServiceInstance::new("mail").address(owner);
                instance.id = "a".into();
                Box::new(Discovery::new(client, "/services")?.register(&instance)?)
            }
        })
    }
}

fn node(client: &Client) -> PersistentNode {
    PersistentNode::new(client, NODE).expect("legal")
}

struct Setup {
    /// The client that repeats its call. Its requests take [`ROUND_TRIP`].
    caller: Client,
    other: Client,
    proxy: Proxy,
    env: TestEnv,
}

impl Setup {
    fn new(sim: Sim) -> Self {
        sim.set_time_limit(HOUR);
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        proxy.delay(Way::ToServer, ROUND_TRIP);
        let caller = env.through(&proxy).session_timeout(HOUR).connect().expect("serves");
        let other = env.client();
        other.ensure_path(PARENT).expect("created");
        Self { caller, other, proxy, env }
    }

    #[track_caller]
    fn assert_stays(&self, kept: &KeptNode, owner: &str) {
        thread::sleep(6 * ROUND_TRIP);
        let (data, stat) = self.other.get_data(NODE).expect("the node exists");
        assert_eq!(kept.presence().made, 1, "the node was deleted");
        assert_eq!(kept.presence().czxid, Some(stat.czxid));
        let data = String::from_utf8_lossy(&data);
        assert!(data.contains(owner), "the node of {owner} has the data {data}");
    }

    /// Repeats the call, checks that its node stays, and drops the handle.
    #[track_caller]
    fn repeat(&self, recipe: Recipe) {
        let kept = recipe.keep(&self.caller, "second", patience()).expect("free");
        self.assert_stays(&kept, "second");
        drop(kept);
        await_children(&self.env, PARENT, 0);
        thread::sleep(ROUND_TRIP);
    }
}

#[test]
fn rival_that_gets_the_name_after_a_drop_keeps_its_data() {
    in_virtual_time(|sim| {
        let it = Setup::new(sim);
        for recipe in EPHEMERAL {
            let first = recipe.keep(&it.caller, "first", patience()).expect("free");
            let rival = node(&it.other).data("rival").start().expect("open");
            drop(first);
            thread::sleep(ROUND_TRIP / 2);
            assert_late(recipe.keep(&it.caller, "second", 10 * ROUND_TRIP).map(drop));
            it.assert_stays(&rival, "rival");
            rival.close().expect("deleted");
        }
    });
}

#[test]
fn handles_with_different_chroots_mean_the_same_node() {
    in_virtual_time(|sim| {
        let it = Setup::new(sim);
        let below = it.caller.with_chroot(PARENT).expect("legal");
        let first = PersistentNode::new(&below, "/a").expect("legal").keep().expect("free");
        let rival = node(&it.other).data("rival").start().expect("open");
        drop(first);
        thread::sleep(ROUND_TRIP / 2);
        let above = it.caller.with_chroot("/services").expect("legal");
        let second = PersistentNode::new(&above, "/mail/a").expect("legal").try_keep();
        assert!(second.expect("answered").is_none());
        it.assert_stays(&rival, "rival");
    });
}

/// The first call's create finds the name taken. The name is free again for the second create.
#[test]
fn node_stays_after_a_timeout_at_a_hand_over() {
    in_virtual_time(|sim| {
        let it = Setup::new(sim);
        for recipe in EPHEMERAL {
            let former = node(&it.other).keep().expect("free");
            assert_late(recipe.keep(&it.caller, "first", ROUND_TRIP * 3 / 2).map(drop));
            former.close().expect("deleted");
            it.repeat(recipe);
        }
    });
}

#[test]
fn node_stays_after_a_cancel_at_a_hand_over() {
    in_virtual_time(|sim| {
        let it = Setup::new(sim);
        let former = node(&it.other).keep().expect("free");
        let first = node(&it.caller);
        thread::scope(|scope| {
            scope.spawn(|| first.keep().expect_err("cancelled"));
            thread::sleep(ROUND_TRIP * 3 / 2);
            first.cancel();
        });
        former.close().expect("deleted");
        it.repeat(Recipe::EphemeralNode);
    });
}

#[test]
fn node_stays_after_calls_that_have_timed_out_in_an_outage() {
    in_virtual_time(|sim| {
        let it = Setup::new(sim);
        for recipe in EPHEMERAL {
            it.proxy.refuse();
            it.proxy.cut();
            for _ in 0..3 {
                assert_late(recipe.keep(&it.caller, "first", ROUND_TRIP).map(drop));
            }
            it.proxy.accept();
            it.repeat(recipe);
        }
    });
}

/// The second call could take the node over between the clean-up's read and its delete.
#[test]
fn persistent_node_is_not_written_before_its_clean_up_has_ended() {
    in_virtual_time(|sim| {
        let it = Setup::new(sim);
        let recipe = Recipe::PersistentNode;
        assert_late(recipe.keep(&it.caller, "first", ROUND_TRIP * 3 / 2).map(drop));
        it.proxy.reset_counts();
        it.repeat(recipe);
        assert_eq!(it.proxy.counts().to_server.ops.get(&op::SET_DATA), None);
    });
}

#[test]
fn clean_up_does_not_delay_another_path() {
    in_virtual_time(|sim| {
        let it = Setup::new(sim);
        drop(node(&it.caller).keep().expect("free"));
        let start = Instant::now();
        let _kept = PersistentNode::new(&it.caller, "/b").expect("legal").keep().expect("free");
        assert!(start.elapsed() < 3 * ROUND_TRIP, "{:?}", start.elapsed());
    });
}

#[test]
fn wait_for_a_clean_up_ends_with_its_session_or_its_client() {
    in_virtual_time(|sim| {
        let it = Setup::new(sim);
        let repeat_in_an_outage = |kept: KeptNode| {
            it.proxy.refuse();
            it.proxy.cut();
            drop(kept);
            let again = node(&it.caller).data("second");
            let waiting = thread::spawn(move || again.keep_timeout(patience()));
            thread::sleep(ROUND_TRIP);
            waiting
        };
        let waiting = repeat_in_an_outage(node(&it.caller).keep().expect("free"));
        it.env.expire(&it.proxy, it.caller.session_id());
        let kept = waiting.join().expect("no panic").expect("free");
        it.assert_stays(&kept, "second");

        let waiting = repeat_in_an_outage(kept);
        let _ = it.caller.close();
        let ended = waiting.join().expect("no panic");
        assert!(matches!(ended, Err(Error::Closed { .. })), "{ended:?}");
    });
}

#[test]
fn node_gets_back_the_data_of_the_handle_that_stays() {
    in_virtual_time(|sim| {
        let it = Setup::new(sim);
        for recipe in EPHEMERAL {
            let older = recipe.keep(&it.caller, "older", patience()).expect("free");
            drop(recipe.keep(&it.caller, "newer", patience()).expect("shared"));
            it.assert_stays(&older, "older");
            it.env.zk.expire(it.caller.session_id()).expect("the session lives");
            thread::sleep(patience());
            let (data, _) = it.other.get_data(NODE).expect("created again");
            assert!(String::from_utf8_lossy(&data).contains("older"), "{recipe:?}");
            drop(older);
            await_children(&it.env, PARENT, 0);
        }
    });
}

#[test]
fn drop_of_the_replaced_handle_costs_no_write() {
    in_virtual_time(|sim| {
        let it = Setup::new(sim);
        let older = Recipe::Group.keep(&it.caller, "older", patience()).expect("free");
        let newer = Recipe::Group.keep(&it.caller, "newer", patience()).expect("shared");
        let version = || it.env.zk.node(NODE).expect("kept").stat.version;
        let before = version();
        drop(older);
        it.assert_stays(&newer, "newer");
        assert_eq!(version(), before);
    });
}
