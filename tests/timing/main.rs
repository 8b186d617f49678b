//! Tests of time limits and backoffs. They run in the simulator's virtual time, so the speed of the
//! machine cannot change what they measure. `tests/README.md` says where a new test belongs.

#![cfg(all(target_os = "linux", target_env = "gnu"))]

// The client, with scripted servers.
mod scripted;

// The client, with the embedded server.
mod client;

// The recipes, with the embedded server.
mod recipes;

// The programs of the guide, with the embedded server.
mod guide;

#[path = "../offline/fixtures.rs"]
#[allow(dead_code, reason = "these tests use only a part of it")]
mod fixtures;

#[path = "../live/fixtures/shards.rs"]
mod shards_ledger;

use test_support as support;

/// Runs `test` in virtual time, with several seeds.
///
/// The seed chooses the delays: up to 20 ms for each message, and up to 5 ms at each system call.
/// A limit must hold for all of them, since every change of the code gives a seed another run. So
/// use long timeouts, which cost nothing here, and try a new test with `ZK_SIM_SEED=0..300`.
#[track_caller]
fn in_virtual_time(test: impl Fn(zookeeper_sim::Sim) + Sync) {
    support::wait::disable_scaling();
    zookeeper_sim::check(4, test);
}

#[test]
fn setting_for_slow_machines_does_not_scale_virtual_time() {
    let name = support::test_name!("setting_for_slow_machines_does_not_scale_virtual_time");
    let setting = || vec![("ZK_TEST_TIMING", "2".into())];
    support::process::alone_with(name, setting, || {
        let second = std::time::Duration::from_secs(1);
        assert_eq!(support::wait::scaled(second), 2 * second);
        in_virtual_time(|_| assert_eq!(support::wait::scaled(second), second));
    });
}
