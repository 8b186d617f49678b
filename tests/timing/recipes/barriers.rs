//! What must not end the wait at a barrier, however long it lasts.

use std::thread;

use zookeeper_blocking::recipes::DoubleBarrier;

use super::env::{HOUR, TestEnv, await_children, children, patience};
use crate::in_virtual_time;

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
