//! No watch reports what a restore brings back, so a holder has to look after its reconnect.

use std::thread;
use std::time::Instant;

use zookeeper_blocking::recipes::Partitioner;
use zookeeper_blocking::recipes::membership::PartitionState;
use zookeeper_blocking::{Client, CreateMode, Version};

use super::env::{LIMIT, PROMPTLY, TestEnv, lock, ms, patience};
use crate::in_virtual_time;
use crate::support::wait::eventually;

/// Returns a client whose session survives the restore.
fn holder(env: &TestEnv) -> Client {
    let builder = Client::builder(&env.zk.connect_string());
    builder.session_timeout(patience()).connect().expect("serves")
}

/// Restores `backup` while another thread is in `wait`. Checks that `wait` returns promptly after
/// the reconnect of `client`, and returns its result.
fn wait_through_restore<T: Send>(
    env: &TestEnv,
    client: &Client,
    backup: &[u8],
    wait: impl FnOnce() -> T + Send,
) -> T {
    thread::scope(|scope| {
        let waiting = scope.spawn(wait);
        thread::sleep(LIMIT);
        assert!(!waiting.is_finished());
        env.zk.restore(backup).expect("a snapshot");
        // A server accepts no client that has seen more transactions.
        let writer = env.client();
        for _ in 0..10 {
            writer.create("/other-", "", CreateMode::PersistentSequential).expect("new");
        }
        eventually("it is connected", patience(), || client.sync("/").is_ok());
        let connected = Instant::now();
        let result = waiting.join().expect("no panic");
        assert!(connected.elapsed() < PROMPTLY, "{:?}", connected.elapsed());
        result
    })
}

#[test]
fn partition_notices_a_member_that_a_restore_has_brought_back() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let client = holder(&env);
        client.ensure_path("/set/party/1-a").expect("created");
        client.ensure_path("/set/party/2-b").expect("created");
        // Member "a" gets the only item, so the restore removes no lock of this member.
        let partitioner = Partitioner::new(&client, "/set", "z", [1]).expect("legal");
        let member = partitioner.settle(ms(0)).join().expect("joined");
        let backup = env.zk.snapshot();
        client.delete("/set/party/2-b", Version::Any).expect("there");
        let partition = member.acquire().expect("settled");

        let wait = || partition.wait_change(&PartitionState::Acquired, patience());
        let state = wait_through_restore(&env, &client, &backup, wait);
        assert_eq!(state, Some(PartitionState::Release));
    });
}

#[test]
fn holder_notices_a_revocation_that_a_restore_has_brought_back() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let client = holder(&env);
        let lock = lock(&client);
        let guard = lock.acquire().expect("free");
        lock.revoke(&lock.contenders().expect("served")[0]).expect("there");
        let backup = env.zk.snapshot();
        client.set_data(guard.path(), "", Version::Any).expect("there");
        let mut revocation = guard.revocation().expect("held");

        assert!(wait_through_restore(&env, &client, &backup, || guard.wait_stop(patience())));
        assert!(guard.is_held());
        assert!(revocation.is_requested().expect("held"));
    });
}
