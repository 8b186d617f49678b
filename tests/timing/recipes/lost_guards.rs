//! A guard is lost in an outage that its session survives.

use std::sync::Mutex;
use std::sync::mpsc::channel;
use std::thread;
use std::time::Duration;

use zookeeper_blocking::recipes::{Election, Modeled, value::Codec};
use zookeeper_blocking::{Client, Loss, Result, Version};

use super::env::{HOUR, LIMIT, TestEnv, assert_late, lock, ms, patience, promptly, wait_for};
use crate::in_virtual_time;
use crate::support::log_lines::log_to;
use crate::support::process::{alone, test_name};
use crate::support::proxy::{Proxy, Way};
use crate::support::wait::eventually;

/// Withholds the replies until the client counts its locks as lost. The server still gets the
/// client's requests, so the session survives.
fn survive_outage(proxy: &Proxy, client: &Client) {
    let session = client.session().expect("connected");
    proxy.hold(Way::ToClient);
    assert_eq!(session.wait_lost(HOUR), Some(Loss::Silence));
    proxy.heal();
    eventually("the client is back", patience(), || client.sync("/").is_ok());
    assert_eq!(client.session_id(), session.id());
}

#[test]
fn lost_guard_blocks_everybody_until_it_is_dropped_and_the_log_says_so() {
    // Each seed runs in a process of its own.
    static LINES: Mutex<Vec<String>> = Mutex::new(Vec::new());
    let warnings = || {
        let lines = std::mem::take(&mut *LINES.lock().unwrap());
        let advice = |line: &String| Some(line.split_once("considered lost")?.1.to_owned());
        lines.iter().filter_map(advice).collect::<Vec<_>>()
    };
    let scenario = |sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        let client = env.through(&proxy).connect().expect("serves");
        survive_outage(&proxy, &client);
        assert_eq!(warnings(), [""], "there is no guard yet");

        let guard = lock(&client).acquire().expect("free");
        survive_outage(&proxy, &client);
        let advice = "; if the session survives, a guard that the program keeps can block others";
        assert_eq!(warnings(), [advice]);
        assert!(!guard.is_held());
        assert_late(lock(&client).acquire_timeout(patience()));
        let rival = wait_for(&env.lock());
        thread::sleep(patience());
        assert!(!rival.is_finished());

        drop(guard);
        let next = promptly("the hand-over", || rival.join().expect("no panic"));
        assert!(next.is_held());
    };
    // Other tests install another logger.
    let name = test_name!("lost_guard_blocks_everybody_until_it_is_dropped_and_the_log_says_so");
    alone(name, || {
        log_to(|line| LINES.lock().unwrap().push(line.to_owned()));
        in_virtual_time(scenario);
    });
}

#[test]
fn loop_of_the_guide_recovers() {
    let page = include_str!("../../../src/guide/tasks/lock.md");
    assert!(page.contains("`loop { let guard = lock.acquire_timeout(Duration::MAX)?; … }`"));
    assert!(page.contains("`while !guard.wait_stop(pause)`"));
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        let client = env.through(&proxy).connect().expect("serves");
        let lock = lock(&client);
        let (step, steps) = channel();
        let worker = thread::spawn(move || -> Result<()> {
            loop {
                let guard = lock.acquire_timeout(Duration::MAX)?;
                while !guard.wait_stop(ms(100)) {
                    if step.send(guard.fence()).is_err() {
                        return Ok(());
                    }
                }
            }
        });
        let mut fence = steps.recv_timeout(LIMIT).expect("it works");
        for _ in 0..3 {
            survive_outage(&proxy, &client);
            while steps.recv_timeout(LIMIT).expect("it works again") == fence {}
            let next = steps.recv_timeout(LIMIT).expect("it works on");
            assert!(next > fence);
            fence = next;
            assert_eq!(env.nodes().len(), 1);
        }
        drop(steps);
        worker.join().expect("no panic").expect("no failure");
    });
}

#[test]
fn transaction_of_a_lost_guard_succeeds_only_while_its_node_exists() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        let client = env.through(&proxy).connect().expect("serves");
        let guard = lock(&client).acquire().expect("free");
        let rival = wait_for(&env.lock());
        survive_outage(&proxy, &client);
        assert_eq!(guard.lost(), Some(Loss::Silence));
        guard.transaction().create("/written", "").commit().expect("the node exists");
        let value = Modeled::new(&client, "/value", Codec::text()).expect("legal");
        assert!(value.put_fenced(&1, &guard).expect_err("it checks the session too").is_lost());
        thread::sleep(patience());
        assert!(env.zk.node("/value").is_none() && !rival.is_finished());

        env.client().delete(guard.path(), Version::Any).expect("there");
        let _next = rival.join().expect("no panic");
        let late = guard.transaction().create("/late", "").commit().expect_err("replaced");
        assert!(late.is_lost() && env.zk.node("/late").is_none(), "{late:?}");
    });
}

#[test]
fn leader_that_has_stepped_down_writes_until_it_resigns() {
    in_virtual_time(|sim| {
        let client = TestEnv::new(sim).client();
        let leadership = Election::new(&client, "/e").expect("legal").campaign().expect("alone");
        leadership.step_down("the work has failed");
        assert_eq!(leadership.lost(), Some(Loss::WorkFailed));
        let value = Modeled::new(&client, "/value", Codec::text()).expect("legal");
        value.put_fenced(&1, &leadership).expect("the node exists");
        assert_eq!(value.get().expect("written").0, 1);
    });
}
