//! What barriers, parties, services and partitioners cost at one size, and at ten times that.

use std::cell::Cell;
use std::thread;

use zookeeper_blocking::recipes::discovery::{Picker, ServiceInstance};
use zookeeper_blocking::recipes::{Barrier, Discovery, DoubleBarrier, Partitioner, Party};
use zookeeper_blocking::{Client, CreateMode};

use crate::fixtures::clients::patience;
use crate::fixtures::faults::figure;
use crate::fixtures::locks::TestEnv;
use crate::fixtures::nodes::{await_children, await_watching};
use crate::support::proxy::Proxy;
use crate::support::wait::{eventually, scaled};
use crate::support::wire::op;

/// Runs `work` for both sizes, and checks that the bytes of the replies grow no faster than the
/// size.
#[track_caller]
fn assert_linear(what: &str, size: usize, work: impl Fn(&TestEnv, &Proxy, &Client, usize)) {
    let [small, large] = [size, size * 10].map(|size| {
        let env = TestEnv::new();
        let proxy = env.proxy();
        let client = env.through(&proxy).connect().expect("serves");
        work(&env, &proxy, &client, size);
        let counts = proxy.counts();
        let (requests, bytes) = (counts.to_server.requests(), counts.to_client.bytes);
        figure(&format!("{what}, {size}: requests, bytes received"), (requests, bytes));
        bytes
    });
    assert!(large < small * 20, "{what}: {small} and {large} bytes");
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn members_of_a_double_barrier_do_not_each_list_the_others_to_enter() {
    assert_linear("enter a double barrier", 10, |env, _, client, size| {
        let barrier = DoubleBarrier::new(client, "/round", size).expect("legal");
        thread::scope(|scope| {
            let members = Vec::from_iter((1..=size).map(|arrived| {
                let member = scope.spawn(|| barrier.enter_timeout(patience()).expect("complete"));
                await_children(env, "/round", if arrived < size { arrived } else { size + 1 });
                member
            }));
            // They stay inside, so that only the entry is counted.
            members.into_iter().for_each(|member| std::mem::forget(member.join().expect("enters")));
        });
        client.close().expect("confirmed");
    });
}

#[test]
fn waits_at_a_barrier_cost_the_same_each() {
    assert_linear("wait at a barrier", 10, |_, _, client, size| {
        let barrier = Barrier::new(client, "/barrier").expect("legal");
        barrier.create().expect("closed");
        thread::scope(|scope| {
            (0..size).for_each(|_| drop(scope.spawn(|| barrier.wait().expect("opens"))));
            await_watching(client, size);
            barrier.remove().expect("opened");
        });
    });
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn members_that_join_cost_a_live_list_the_same_each() {
    assert_linear("join, follow and list a party", 30, |_, _, client, size| {
        let party = Party::new(client, "/party").expect("legal");
        let list = party.open_cache().expect("read");
        let members = Vec::from_iter((0..size).map(|_| party.join().expect("joined")));
        eventually("all are listed", patience(), || list.members().len() == size);
        assert_eq!(party.members().expect("answered").len(), members.len());
        client.close().expect("confirmed");
    });
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn pick_looks_at_one_instance_however_many_there_are() {
    assert_linear("register, follow and list a service", 30, |_, _, client, size| {
        let discovery = Discovery::new(client, "/services").expect("legal");
        let cache = discovery.open_cache("mail").expect("read");
        let pickers = [Picker::random(&cache), Picker::round_robin(&cache), Picker::sticky(&cache)];
        let register = |_| discovery.register(&ServiceInstance::new("mail")).expect("registered");
        let mut registered = Vec::from_iter((0..=size).map(register));
        eventually("all are listed", patience(), || cache.instances().len() == size + 1);
        registered.swap_remove(0).unregister().expect("removed");
        cache.cache().wait_fresh(patience()).expect("quiet");
        let listed = discovery.instances("mail").expect("answered");
        assert!(cache.instances().iter().map(|it| &**it).eq(&listed));
        let looks = Cell::new(0);
        let fit = |_: &ServiceInstance| looks.replace(looks.get() + 1) < usize::MAX;
        for picker in &pickers {
            assert!((0..10).all(|_| picker.pick_where(fit).is_some()));
            // Also the only one that suits is found.
            assert_eq!(picker.pick_where(|it| *it == listed[7]).as_deref(), Some(&listed[7]));
        }
        assert_eq!(looks.get(), 30);
        client.close().expect("confirmed");
    });
}

#[test]
fn partitioner_lists_a_party_by_its_settling_time_and_not_for_each_member_that_joins() {
    for size in [10, 100] {
        let env = TestEnv::new();
        let (proxy, other) = (env.proxy(), env.client());
        let client = env.through(&proxy).connect().expect("serves");
        let partitioner = Partitioner::new(&client, "/items", "a", 0..size).expect("legal");
        let member = partitioner.settle(scaled(patience())).join().expect("joined");
        let start = std::time::Instant::now();
        thread::scope(|scope| {
            scope.spawn(|| member.acquire().expect_err("cancelled"));
            await_watching(&client, 2);
            for n in 0..size {
                let path = format!("/items/party/0-{n}");
                other.create(&path, "", CreateMode::Ephemeral).expect("new");
            }
            member.cancel();
        });
        let lists = proxy.counts().to_server.ops[&op::GET_CHILDREN];
        figure(&format!("lists while {size} members join"), lists);
        assert!(lists as u64 <= 2 + start.elapsed().as_secs(), "{lists}");
    }
}
