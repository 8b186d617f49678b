//! Calls that must see every completed write, and polls that must write nothing to the log.

use zookeeper_blocking::recipes::{Barrier, Lock, LockingQueue, Queue};
use zookeeper_blocking::testing::{Lag, Release};
use zookeeper_blocking::{Acl, Client, Permissions, Result, SessionState, Version, op};

use super::{SECOND, await_state, builder_at, servers};
use crate::in_virtual_time;

/// Like the leading server, a former one answers `op::Sync` by itself. So each of these calls must
/// fail there, instead of giving the answer from before the write.
#[test]
fn server_that_answers_a_sync_by_itself_gives_no_old_answer() {
    in_virtual_time(|sim| {
        let servers = sim.ensemble(servers().members(3).sync_limit(100));
        let former = servers.leader().unwrap();
        let next = servers.members().iter().find(|it| it.id() != former.id()).unwrap();
        let calls: [fn(&Client) -> Result<()>; 7] = [
            |zk| zk.sync("/"),
            |zk| Barrier::new(zk, "/gate")?.wait(),
            |zk| Barrier::new(zk, "/gate")?.try_wait().map(drop),
            |zk| Barrier::new(zk, "/gate")?.remove().map(drop),
            |zk| Queue::new(zk, "/queue")?.try_take().map(drop),
            |zk| Queue::new(zk, "/queue")?.try_take_many(2).map(drop),
            |zk| LockingQueue::new(zk, "/jobs")?.try_get().map(drop),
        ];
        let connect =
            || builder_at(&former.connect_string()).call_timeout(SECOND).connect().unwrap();
        let readers = calls.map(|_| connect());
        let checker = connect();
        ["/queue", "/jobs/entries", "/jobs/taken"]
            .iter()
            .for_each(|it| checker.ensure_path(it).unwrap());
        let guard = Lock::new(&checker, "/lock").unwrap().acquire().unwrap();
        former.isolate().unwrap();
        next.elect().unwrap();

        for (index, (call, zk)) in calls.iter().zip(&readers).enumerate() {
            zk.call(op::Sync::new("/")).expect("the former leader answers");
            assert!(call(zk).is_err(), "call {index}");
        }
        guard.sequencer().check(&checker).unwrap_err();
    });
}

#[test]
fn idle_polls_write_nothing_to_the_log() {
    in_virtual_time(|sim| {
        let zk = sim.ensemble(servers()).client().unwrap();
        let queue = Queue::new(&zk, "/queue").unwrap();
        let jobs = LockingQueue::new(&zk, "/jobs").unwrap();
        let gate = Barrier::new(&zk, "/gate").unwrap();
        gate.create().unwrap();
        let poll = || {
            assert!(queue.try_take().unwrap().is_none() && jobs.try_get().unwrap().is_none());
            assert!(!gate.try_wait().unwrap());
            zk.call(op::Sync::new("/")).unwrap();
        };
        poll();
        let before = zk.last_zxid();
        (0..20).for_each(|_| poll());
        assert_eq!(zk.last_zxid(), before);
    });
}

#[test]
fn sync_needs_no_permission_and_no_chroot() {
    in_virtual_time(|sim| {
        let server = sim.ensemble(servers());
        let zk = builder_at(&format!("{}/missing", server.connect_string()));
        let zk = zk.forbid_writes(true).connect().unwrap();
        let private = Acl::digest("other", "secret", Permissions::ALL);
        server.client().unwrap().set_acl("/zookeeper", [private], Version::Any).unwrap();
        zk.sync("/a").unwrap();
    });
}

#[test]
fn attached_client_reads_what_the_former_one_has_written() {
    in_virtual_time(|sim| {
        let servers = sim.ensemble(servers().members(3));
        let leader = servers.leader().unwrap();
        let slow = servers.members().iter().find(|it| it.id() != leader.id()).unwrap();
        let first = builder_at(&leader.connect_string()).connect().unwrap();
        slow.lag(Lag::UntilNeeded).unwrap();
        first.set_data("/", "new", Version::Any).unwrap();
        let second = builder_at(&slow.connect_string()).attach(first.detach().unwrap());
        assert_eq!(second.connect().unwrap().get_data("/").unwrap().0, b"new");
    });
}

#[test]
fn next_server_shows_the_change_that_an_event_has_reported() {
    for release in [Release::V3_8_0, Release::V3_9] {
        in_virtual_time(|sim| {
            let servers = sim.ensemble(servers().members(3).release(release));
            let leader = servers.leader().unwrap();
            let mut order: Vec<_> = servers.members().iter().collect();
            order.sort_by_key(|member| member.id() == leader.id());
            let hosts: Vec<_> = order.iter().map(|member| member.connect_string()).collect();
            let writer = builder_at(&leader.connect_string()).connect().unwrap();
            let reader = builder_at(&hosts.join(",")).connect().unwrap();
            let states = reader.subscribe().unwrap();
            let (_, _, watch) = reader.watch_data("/").unwrap();
            order[1].lag(Lag::UntilNeeded).unwrap();
            writer.set_data("/", "new", Version::Any).unwrap();
            watch.recv_timeout(SECOND).unwrap();
            order[0].stop().unwrap();
            await_state(&states, SessionState::Connected);
            assert_eq!(reader.get_data("/").unwrap().0, b"new");
        });
    }
}

#[test]
fn first_empty_poll_after_a_blocking_take_catches_up() {
    in_virtual_time(|sim| {
        let zk = sim.ensemble(servers()).client().unwrap();
        let queue = Queue::new(&zk, "/queue").unwrap();
        let jobs = LockingQueue::new(&zk, "/jobs").unwrap();
        let polls: [&dyn Fn() -> bool; 2] =
            [&|| queue.try_take().unwrap().is_none(), &|| jobs.try_get().unwrap().is_none()];
        assert!(polls.iter().all(|is_empty| is_empty()));
        queue.put("item").and_then(|_| queue.take()).unwrap();
        jobs.put("item").and_then(|_| jobs.get()?.consume()).unwrap();
        for is_empty in polls {
            let before = zk.last_zxid();
            assert!(is_empty() && zk.last_zxid() > before);
        }
    });
}
