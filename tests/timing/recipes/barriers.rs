//! What must neither end nor prolong the wait at a barrier.

use std::thread;

use zookeeper_blocking::recipes::DoubleBarrier;

use super::env::{HOUR, TestEnv, await_children, children, ms, patience};
use crate::in_virtual_time;
use crate::support::proxy::Way;
use crate::support::wire::op;

#[test]
fn ready_node_of_an_earlier_time_lets_nobody_in() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let member = || DoubleBarrier::new(&env.client(), "/double", 3).expect("legal");
        let enter = || {
            let barrier = member();
            thread::spawn(move || barrier.enter_timeout(HOUR).expect("all come"))
        };
        env.client().ensure_path("/double/ready").expect("made");
        // Kazoo counts that node, and lets two members pass.
        let first = enter();
        await_children(&env, "/double", 2);
        assert!(member().try_enter().expect("answered").is_none());
        let second = enter();
        thread::sleep(patience());
        assert_eq!(children(&env, "/double").len(), 3);
        assert!(!first.is_finished() && !second.is_finished());

        let inside = [first, second, enter()].map(|member| member.join().expect("no panic"));
        for leaving in inside.map(|inside| thread::spawn(move || inside.leave())) {
            leaving.join().expect("no panic").expect("all leave");
        }
        assert_eq!(children(&env, "/double"), Vec::<String>::new());
    });
}

#[test]
fn slow_member_leaves_without_reading_the_members_of_the_next_round() {
    const MEMBERS: usize = 20;
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        proxy.delay(Way::ToClient, ms(5_000));
        let slow = env.through(&proxy).session_timeout(HOUR).connect().expect("serves");
        let [slow, fast] = [slow, env.client()].map(|client| {
            DoubleBarrier::new(&client.with_timeout(HOUR), "/double", MEMBERS).expect("legal")
        });
        let enter = |barrier: &DoubleBarrier| {
            let barrier = barrier.clone();
            thread::spawn(move || barrier.enter().expect("all come"))
        };
        // The member with the lowest name leaves last, and so meets no member of the next round.
        let (own, others) = loop {
            let others = Vec::from_iter((1..MEMBERS).map(|_| enter(&fast)));
            let own = slow.enter().expect("all come");
            let others = Vec::from_iter(others.into_iter().map(|it| it.join().expect("no panic")));
            if others.iter().any(|other| other.path() < own.path()) {
                break (own, others);
            }
            drop((own, others));
            await_children(&env, "/double", 1);
        };
        let leaving = thread::spawn(move || own.leave());
        thread::sleep(patience());
        assert!(!leaving.is_finished(), "the others are still inside");

        proxy.reset_counts();
        thread::scope(|scope| {
            for inside in others {
                scope.spawn(|| inside.leave().and_then(|()| fast.enter()?.leave()).expect("left"));
            }
            leaving.join().expect("no panic").expect("all leave");
            let reads = proxy.counts().to_server.ops.get(&op::GET_DATA).copied().unwrap_or(0);
            slow.enter().expect("all come").leave().expect("all leave");
            // A periodic read of the awaited member can fall into this time.
            assert!(reads <= 1, "{reads} members were read");
        });
    });
}

#[test]
fn member_whose_session_has_expired_does_not_begin_the_next_round_alone() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let client = env.client();
        let [own, peer] = [&client, &env.client()]
            .map(|client| DoubleBarrier::new(client, "/double", 2).expect("legal"));
        let enter = |barrier: &DoubleBarrier| {
            let barrier = barrier.clone();
            thread::spawn(move || barrier.enter_timeout(HOUR).expect("both come"))
        };
        let [inside, peer_inside] = [&own, &peer].map(enter).map(|it| it.join().expect("no panic"));
        env.zk.expire(client.session_id()).expect("the session lives");
        assert!(inside.leave().is_err());
        let next = enter(&own);
        thread::sleep(patience());
        assert!(!next.is_finished());

        peer_inside.leave().expect("it is the last");
        let inside = [enter(&peer), next].map(|member| member.join().expect("no panic"));
        for leaving in inside.map(|inside| thread::spawn(move || inside.leave())) {
            leaving.join().expect("no panic").expect("both leave");
        }
    });
}
