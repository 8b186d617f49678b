//! Whom a contender of the default style waits for, and where Curator sorts its node.

use std::thread::{self, sleep};

use zookeeper_blocking::recipes::{Election, ReadLock, WriteLock};
use zookeeper_blocking::{Acl, Client, CreateMode, Permissions, Version};

use super::env::{HOUR, LIMIT, PROMPTLY, TestEnv, lock, promptly, wait_for};
use crate::in_virtual_time;

const CURATOR: &str = "_c_0a1b2c3d-0000-4000-8000-00000000abcd-";

fn contend(zk: &Client, name: &str) -> String {
    zk.ensure_path("/lock").expect("created");
    zk.create(&format!("/lock/{name}"), "", CreateMode::EphemeralSequential).expect("created")
}

/// Curator orders all children by the text after its mark, or else by their whole names.
fn first_for_curator(env: &TestEnv, mark: &str) -> String {
    let key = |name: &String| name.rsplit(mark).next().map(str::to_owned);
    format!("/lock/{}", env.nodes().into_iter().min_by_key(key).expect("a contender"))
}

#[test]
fn curator_sorts_a_holder_first_and_kazoo_knows_its_name() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let zk = env.client();
        for mark in ["lock-", "latch-", "__WRIT__"].repeat(10) {
            let guard = lock(&zk).acquire().expect("free");
            let later = contend(&zk, &format!("{CURATOR}{mark}"));
            assert_eq!(first_for_curator(&env, mark), guard.path());
            assert!(guard.path().trim_end_matches(char::is_numeric).ends_with("__lock__"));
            zk.delete(&later, Version::Any).expect("there");
        }
    });
}

#[test]
fn threads_between_two_contenders_of_curator_keep_their_places() {
    for mark in ["lock-", "latch-", "__WRIT__"] {
        in_virtual_time(|sim| {
            let env = TestEnv::new(sim);
            let (zk, other) = (env.client(), env.client());
            let earlier = contend(&other, &format!("{CURATOR}{mark}"));
            let waiters = [(); 3].map(|()| {
                let waiter = wait_for(&lock(&zk));
                sleep(PROMPTLY);
                waiter
            });
            contend(&other, &format!("{CURATOR}{mark}"));
            assert_eq!((first_for_curator(&env, mark), env.nodes().len()), (earlier.clone(), 5));
            other.delete(&earlier, Version::Any).expect("there");
            for waiter in waiters {
                let guard = promptly("the hand-over", || waiter.join().expect("no panic"));
                assert_eq!(first_for_curator(&env, mark), guard.path());
            }
        });
    }
}

#[test]
fn contender_behind_go_or_behind_a_second_name_keeps_the_name_of_kazoo() {
    for name in ["_c_0a1b2c3d00004000800000000000abcd-lock-", &format!("f{:031}-lock-", 0)] {
        let name = name.to_owned();
        in_virtual_time(|sim| {
            let env = TestEnv::new(sim);
            let other = env.client();
            let earlier = contend(&other, &name);
            let waiter = wait_for(&env.lock());
            sleep(PROMPTLY);
            other.delete(&earlier, Version::Any).expect("there");
            assert!(waiter.join().expect("no panic").path().ends_with("__lock__0000000001"));
        });
    }
}

#[test]
fn lock_and_election_wait_for_readers() {
    in_virtual_time(|sim| {
        let zk = TestEnv::new(sim).client();
        let (read, election) =
            (ReadLock::new(&zk, "/lock").unwrap(), Election::new(&zk, "/lock").unwrap());
        let readers = [read.acquire().expect("free"), read.acquire().expect("shared")];
        assert!(lock(&zk).try_acquire().expect("answered").is_none());
        assert!(election.try_campaign().expect("answered").is_none());
        drop(readers);
        assert!(lock(&zk).try_acquire().expect("answered").is_some());
    });
}

#[test]
fn lock_that_is_next_in_line_waits_for_the_reader_of_a_downgrade() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let write = WriteLock::new(&env.client(), "/lock").expect("legal");
        let writer = write.acquire().expect("free");
        let waiter = wait_for(&env.lock());
        sleep(PROMPTLY);
        let reader = write.downgrade(writer).expect("held");
        sleep(PROMPTLY);
        assert!(!waiter.is_finished());
        drop(reader);
        assert!(promptly("the hand-over", || waiter.join().expect("no panic")).is_held());
    });
}

#[test]
fn downgrade_needs_no_permission_to_write() {
    in_virtual_time(|sim| {
        let rights = Permissions::READ | Permissions::CREATE | Permissions::DELETE;
        let write = WriteLock::new(&TestEnv::new(sim).client(), "/lock").expect("legal");
        let write = write.acl([Acl::new(rights, "world", "anyone")]);
        assert!(write.downgrade(write.acquire().expect("free")).expect("held").is_held());
    });
}

#[test]
fn downgrade_keeps_a_revocation_and_listens_for_later_ones() {
    for (before, after) in [(false, false), (true, false), (false, true)] {
        in_virtual_time(|sim| {
            let write = WriteLock::new(&TestEnv::new(sim).client(), "/lock").expect("legal");
            let revoke_if = |is_due: bool| {
                if is_due {
                    write.revoke(&write.contenders().expect("listed")[0]).expect("there");
                }
            };
            let writer = write.acquire().expect("free");
            writer.revocation().expect("held");
            revoke_if(before);
            let reader = write.downgrade(writer).expect("held");
            revoke_if(after);
            assert_eq!(reader.wait_stop(PROMPTLY), before || after);
        });
    }
}

#[test]
fn lock_waits_for_the_contenders_of_apache_but_not_for_other_children() {
    in_virtual_time(|sim| {
        let zk = TestEnv::new(sim).client();
        let rivals = ["lock-", "x-0100000a2b3c0001-", "x-72057594037927936-", "x--7205759403792-"];
        for name in rivals.into_iter().chain(["member-", "block-", "x-ray-", "x-"]) {
            let node = contend(&zk, name);
            let is_free = lock(&zk).try_acquire().expect("answered").is_some();
            assert_eq!(is_free, !rivals.contains(&name), "{name}");
            zk.delete(&node, Version::Any).expect("there");
        }
    });
}

/// 0.1.23 downgrades by one transaction that deletes the writer's node, and creates the reader's.
#[test]
fn each_exclusive_contender_waits_for_the_reader_of_a_downgrade_by_0_1_23() {
    let contenders: [fn(&Client) -> zookeeper_blocking::Result<()>; 3] = [
        |zk| lock(zk).acquire_timeout(HOUR).map(drop),
        |zk| Election::new(zk, "/lock")?.campaign_timeout(HOUR).map(drop),
        |zk| WriteLock::new(zk, "/lock")?.acquire_timeout(HOUR).map(drop),
    ];
    let names = [
        ["5e1f0c7a9b3d4e2f8a6c1d0e00000001", "__lock__", "__rlock__"],
        ["_c_5e1f0c7a-9b3d-4e2f-8a6c-1d0e00000001-", "__WRIT__", "__READ__"],
    ];
    for (acquire, [id, writes, reads]) in
        contenders.into_iter().flat_map(|it| names.map(|n| (it, n)))
    {
        in_virtual_time(|sim| {
            let env = TestEnv::new(sim);
            let older = env.client();
            let writer = contend(&older, &format!("{id}{writes}"));
            let zk = env.client();
            let waiter = thread::spawn(move || acquire(&zk));
            sleep(LIMIT);
            let reader = writer.replace(writes, reads);
            let create = zookeeper_blocking::op::Create::new(&*reader).mode(CreateMode::Ephemeral);
            older
                .transaction()
                .delete(&*writer, Version::Any)
                .op(create)
                .commit()
                .expect("downgraded");
            sleep(LIMIT);
            assert!(!waiter.is_finished(), "beside {reader}");
            older.delete(&reader, Version::Any).expect("there");
            waiter.join().expect("no panic").expect("granted");
        });
    }
}
