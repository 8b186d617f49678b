//! Recipes learn of a change by its event, long before they would read again by themselves.

use std::sync::mpsc::channel;
use std::thread;
use std::time::{Duration, Instant};

use zookeeper_blocking::recipes::lock::Hold;
use zookeeper_blocking::recipes::{
    Cache, DataWatch, DelayedLock, DoubleBarrier, Election, Glob, Lock, LockingQueue, MultiLock,
    Partitioner, Queue, ReadLock, Semaphore, WriteLock,
};
use zookeeper_blocking::{Acl, CreateMode, Loss, Permissions, Version};

use super::env::{LIMIT, PROMPTLY, TestEnv, ms, patience, promptly, wait_for};
use crate::in_virtual_time;
use crate::support::wait::eventually;

#[test]
fn guards_learn_at_once_that_their_nodes_are_deleted() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let (client, operator) = (env.client(), env.client());
        let check = |path: &str, wait_lost: &(dyn Fn(Duration) -> Option<Loss> + Sync)| {
            thread::scope(|scope| {
                let waiting = scope.spawn(|| wait_lost(patience()));
                thread::sleep(LIMIT);
                operator.delete(path, Version::Any).expect("there");
                let loss = promptly(path, || waiting.join().expect("no panic"));
                assert_eq!(loss, Some(Loss::NodeDeleted), "{path}");
            });
        };
        let at = |path| Lock::new(&client, path).expect("legal");
        let holds: [&Hold; 6] = [
            &at("/lock").acquire().expect("free"),
            &DelayedLock::new(at("/delayed"), ms(1)).acquire().expect("free"),
            &ReadLock::new(&client, "/read").expect("legal").acquire().expect("free"),
            &Semaphore::new(&client, "/sem", 1).expect("legal").acquire().expect("free"),
            &Election::new(&client, "/office").expect("legal").campaign().expect("free"),
            &DoubleBarrier::new(&client, "/round", 1).expect("legal").enter().expect("alone"),
        ];
        for hold in holds {
            check(hold.path(), &|time| hold.wait_lost(time));
        }
        let both = MultiLock::new().lock(at("/a")).lock(at("/b")).acquire().expect("free");
        check(both.holds()[1].path(), &|time| both.wait_lost(time));
        let partitioner = Partitioner::new(&client, "/work", "one", [1, 2]).expect("legal");
        let member = partitioner.settle(Duration::ZERO).join().expect("joined");
        let partition = member.acquire().expect("alone");
        check(partition.hold(&2).expect("its share").path(), &|time| partition.wait_lost(time));
        let queue = LockingQueue::new(&client, "/queue").expect("legal");
        let name = queue.put("item").expect("put");
        let item = queue.get().expect("there");
        check(&format!("/queue/taken/{name}"), &|time| item.wait_lost(time));
    });
}

#[test]
fn latch_whose_node_is_deleted_is_elected_again_at_once() {
    in_virtual_time(|sim| {
        let client = TestEnv::new(sim).client();
        let (sender, reports) = channel();
        let latch = Election::new(&client, "/lock").expect("legal").latch(move |leadership| {
            let Some(leadership) = leadership else { return };
            // The test may have ended.
            let _ = sender.send(leadership.path().to_owned());
            while leadership.is_held() {
                thread::sleep(ms(10));
            }
        });
        let _latch = latch.expect("a thread");
        let first = reports.recv().expect("elected");
        client.delete(&first, Version::Any).expect("there");
        assert_ne!(reports.recv_timeout(PROMPTLY).expect("elected again"), first);
        client.close().expect("closed");
    });
}

#[test]
fn next_thread_gets_the_lock_at_once_if_the_node_of_the_holder_is_deleted() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let lock = env.lock();
        let held = lock.acquire().expect("free");
        let next = wait_for(&lock);
        thread::sleep(LIMIT);
        env.client().delete(held.path(), Version::Any).expect("there");
        drop(promptly("the hand-over", || next.join().expect("no panic")));
    });
}

#[test]
fn reader_behind_a_private_writer_gets_its_turn_at_once() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let client = env.client();
        client.ensure_path("/lock").expect("created");
        let writer = WriteLock::new(&env.client(), "/lock").expect("legal");
        let held = writer.acl([Acl::world(Permissions::ADMIN)]).acquire().expect("free");
        let reader = ReadLock::new(&client, "/lock").expect("legal");
        let waiting = thread::spawn(move || reader.acquire().expect("released"));
        thread::sleep(LIMIT);
        held.release().expect("held");
        drop(promptly("the hand-over", || waiting.join().expect("no panic")));
    });
}

#[test]
fn holder_learns_at_once_that_it_is_asked_to_stop() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let other = env.lock();
        let guard = env.lock().acquire().expect("free");
        drop(guard.revocation().expect("held"));
        assert!(!guard.wait_stop(LIMIT));
        other.revoke(&other.contenders().expect("served")[0]).expect("there");
        assert!(guard.wait_stop(PROMPTLY));
    });
}

#[test]
fn watch_sees_the_last_of_many_quick_writes_at_once() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let writer = env.client();
        writer.ensure_path("/node").expect("created");
        let watch = DataWatch::new(&env.client(), "/node").expect("legal");
        let reading =
            thread::spawn(
                move || {
                    while watch.recv().expect("read").expect("there").data != b"100" {}
                },
            );
        let writes =
            (1..=100).map(|n| zookeeper_blocking::op::SetData::new("/node", n.to_string()));
        assert!(writer.submit_all(writes).expect("room").all(|written| written.is_ok()));
        promptly("the last value", || reading.join().expect("no panic"));
    });
}

#[test]
fn readers_follow_a_restore_at_once_when_they_are_connected_again() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let client = env.client();
        let queue = Queue::new(&client, "/queue").expect("legal");
        queue.put("job").expect("put");
        client.create("/node", "copied", CreateMode::Persistent).expect("new");
        let backup = env.zk.snapshot();
        queue.take().expect("there");
        client.set_data("/node", "lost", Version::Any).expect("there");
        let watch = DataWatch::new(&client, "/node").expect("legal");
        watch.recv().expect("read");
        let cache = Cache::open(&client, "/node").expect("read");
        let glob = Glob::open(&client, "/node").expect("read");
        let zxid = glob.zxid();
        let taking = thread::spawn(move || queue.take().expect("it is back"));
        thread::sleep(LIMIT);

        let session = client.session_id();
        env.zk.restore(&backup).expect("a snapshot");
        // A server accepts no client that has seen more transactions.
        let writer = env.client();
        for _ in 0..10 {
            writer.create("/other-", "", CreateMode::PersistentSequential).expect("new");
        }
        eventually("it is connected", patience(), || client.sync("/").is_ok());
        assert_eq!(client.session_id(), session);
        let start = Instant::now();
        assert_eq!(watch.recv().expect("read").expect("there").data, b"copied");
        cache.wait_fresh(patience()).expect("read");
        assert_eq!(cache.get("/node").expect("there").data, b"copied");
        glob.wait(zxid).expect("news");
        assert_eq!(taking.join().expect("no panic").data, b"job");
        assert!(start.elapsed() < LIMIT, "{:?}", start.elapsed());
    });
}
