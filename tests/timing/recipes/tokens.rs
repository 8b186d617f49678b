//! What a cancelled token ends, how soon, and what it leaves alone.

use std::ops::ControlFlow;
use std::sync::mpsc::channel;
use std::thread;
use std::time::{Duration, Instant};

use zookeeper_blocking::recipes::election::CloseMode;
use zookeeper_blocking::recipes::membership::PartitionState;
use zookeeper_blocking::recipes::value::from_text;
use zookeeper_blocking::recipes::{
    Barrier, Cache, Configuration, Counter, DataWatch, DoubleBarrier, Election, Lease, Lock,
    LockingQueue, MultiLock, Partitioner, Party, PersistentNode, Queue, Semaphore,
};
use zookeeper_blocking::testing::Direction;
use zookeeper_blocking::{
    Acl, Applied, CancellationToken, Client, CreateMode, RecipeError, Result, Version, op,
};

use super::env::{
    HOUR, TestEnv, at_its_deadline, await_children, children, items, lock, ms, patience, promptly,
};
use crate::in_virtual_time;
use crate::support::wait::eventually;

type Call = fn(&Client) -> Result<()>;

fn with_token(client: &Client) -> (CancellationToken, Client) {
    let token = CancellationToken::new();
    let client = client.with_cancellation(&token).with_timeout(HOUR);
    (token, client)
}

/// Checks that the cancel ends the running `calls` at once, and the same calls if they begin later.
#[track_caller]
fn assert_ended(token: &CancellationToken, client: &Client, calls: &[Call]) {
    let start = || {
        Vec::from_iter(calls.iter().map(|&call| {
            let client = client.clone();
            thread::spawn(move || call(&client))
        }))
    };
    let running = start();
    thread::sleep(ms(5_000));
    assert_eq!(running.iter().position(|call| call.is_finished()), None);
    promptly("the end of the calls", || {
        token.cancel();
        for (index, call) in running.into_iter().chain(start()).enumerate() {
            let error = call.join().expect("no panic").expect_err("cancelled");
            assert_eq!(error.recipe(), Some(&RecipeError::Cancelled), "call {index}: {error}");
        }
    });
}

#[test]
fn running_and_later_waits_end_and_leave_no_node() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let other = env.client();
        let _lock = Lock::new(&other, "/lock").unwrap().acquire().unwrap();
        let _permit = Semaphore::new(&other, "/permits", 1).unwrap().acquire().unwrap();
        let _lead = Election::new(&other, "/leader").unwrap().campaign().unwrap();
        let _name = PersistentNode::new(&other, "/name").unwrap().keep().unwrap();
        let _lease = Lease::new(&other, "/lease", HOUR).unwrap().identifier("a").acquire().unwrap();
        Barrier::new(&other, "/barrier").unwrap().create().unwrap();
        Queue::new(&other, "/full").unwrap().put("1").unwrap();
        let (token, client) = with_token(&env.client());
        let waits: [Call; 15] = [
            |zk| Lock::new(zk, "/lock")?.acquire().map(drop),
            |zk| MultiLock::new().lock(Lock::new(zk, "/lock")?).acquire().map(drop),
            |zk| Lock::new(zk, "/own")?.acquire()?.revocation()?.wait_requested(HOUR).map(drop),
            |zk| Semaphore::new(zk, "/permits", 1)?.acquire().map(drop),
            |zk| Lease::new(zk, "/lease", HOUR)?.identifier("b").acquire().map(drop),
            |zk| Election::new(zk, "/leader")?.campaign().map(drop),
            |zk| {
                Election::new(zk, "/terms")?.run_again(|leadership| {
                    leadership.wait_stop(HOUR);
                    ControlFlow::Continue(())
                })
            },
            |zk| PersistentNode::new(zk, "/name")?.keep().map(drop),
            |zk| Barrier::new(zk, "/barrier")?.wait(),
            |zk| DoubleBarrier::new(zk, "/double", 2)?.enter().map(drop),
            |zk| LockingQueue::new(zk, "/jobs")?.get().map(drop),
            |zk| Queue::new(zk, "/empty")?.take().map(drop),
            |zk| Queue::new(zk, "/full")?.max_items(1).put("2").map(drop),
            |zk| DataWatch::new(zk, "/data").and_then(|it| it.recv().and(it.recv())).map(drop),
            |zk| {
                Partitioner::new(zk, "/shards", "a", 0..2)?
                    .settle(HOUR)
                    .start()?
                    .acquire()
                    .map(drop)
            },
        ];
        assert_ended(&token, &client, &waits);
        thread::sleep(patience());
        let own = env.zk.sessions().into_iter().find(|it| it.id == client.session_id());
        assert_eq!(own.expect("alive").ephemerals.len(), 0);
    });
}

#[test]
fn waits_fail_although_they_could_succeed_and_steps_work() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let network = env.zk.proxy().expect("a port");
        network.delay(Direction::ToClient, ms(300));
        let (token, zk) = with_token(&network.client().expect("serves"));
        token.cancel();
        let jobs = LockingQueue::new(&zk, "/jobs").unwrap();
        let lock = Lock::new(&zk, "/lock").unwrap();
        jobs.put("1").expect("a step");
        jobs.clone().max_items(5).try_put("2").expect("a step").expect("room");
        for error in [jobs.get().unwrap_err(), lock.acquire().unwrap_err()] {
            assert_eq!(error.recipe(), Some(&RecipeError::Cancelled));
        }
        jobs.try_get().expect("a step").expect("free").consume().expect("held");
        lock.try_acquire().expect("a step").expect("free").release().expect("held");
        let lease = Lease::new(&zk, "/lease", HOUR).unwrap().try_acquire().expect("a step");
        lease.expect("free").release().expect("held");
        Counter::<i64>::new(&zk, "/count").unwrap().add(1).expect("a step");
        zk.transaction().set_data("/count", "2", Version::Any).commit().expect("a step");
        assert_eq!(zk.get_data("/count").expect("a step").0, b"2");
        assert_eq!(*Configuration::<u32>::open(&zk, "/count", from_text).expect("a step").get(), 2);
        assert!(zk.get_many(["/count"]).expect("a step")[0].is_ok());
        assert!(zk.write_many([op::Delete::new("/count")])[0].is_ok());
        zk.add_auth("digest", "ann:a long enough secret").expect("a step");
        assert_eq!(items(&env, "/jobs"), ["2"]);
    });
}

#[test]
fn steps_end_in_an_outage() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let (token, zk) = with_token(&env.client());
        let consumer = LockingQueue::new(&zk, "/jobs").unwrap().consumer(|_| Err("no")).start();
        env.zk.members().iter().for_each(|member| member.stop().expect("runs"));
        eventually("the outage", patience(), || !zk.state().is_connected());
        let steps: [Call; 10] = [
            |zk| zk.get_many(["/a", "/b"]).map(drop),
            |zk| zk.write_many([op::Delete::new("/a")]).remove(0).map(drop),
            |zk| zk.add_auth("digest", "ann:a long enough secret"),
            |zk| zk.delete_recursive("/a").map(drop),
            |zk| Configuration::<u32>::open(zk, "/a", from_text).map(drop),
            |zk| zk.get_data("/a").map(drop),
            |zk| zk.transaction().create("/a", "").commit().map(drop),
            |zk| zk.ensure_path("/a/b"),
            |zk| Counter::<i64>::new(zk, "/a")?.add(1).map(drop),
            |zk| Queue::new(zk, "/a")?.put("1").map(drop),
        ];
        assert_ended(&token, &zk, &steps);
        let error = zk.set_data("/a", "", Version::Any).unwrap_err();
        assert_eq!(error.applied(), Applied::No);
        assert_eq!(&*error.at().expect("a call").path, "/a");
        promptly("the close", || consumer.expect("a thread").close()).expect("ended");
    });
}

#[test]
fn write_that_is_cut_off_after_the_cancel_may_have_been_applied() {
    let writes: [Call; 2] = [
        |zk| zk.set_data("/count", "1", Version::Any).map(drop),
        // With a named ACL, the write is the put's first request.
        |zk| Queue::new(zk, "/queue")?.acl([Acl::open()]).put("1").map(drop),
    ];
    for write in writes {
        in_virtual_time(|sim| {
            let env = TestEnv::new(sim);
            let network = env.zk.proxy().expect("a port");
            let (token, zk) = with_token(&network.client().expect("serves"));
            ["/count", "/queue"].iter().for_each(|path| zk.ensure_path(path).expect("created"));
            network.hold(Direction::ToClient);
            let writer = zk.clone();
            let call = thread::spawn(move || write(&writer));
            token.cancel();
            thread::sleep(ms(2_000));
            assert!(!call.is_finished(), "the client is still connected");
            let error = promptly("the end of the write", || {
                network.cut();
                call.join().expect("no panic").unwrap_err()
            });
            assert_eq!(error.applied(), Applied::Unknown, "{error}");
            // The drop of the last handle waits for a server, so it is not part of the write.
            drop(zk);
        });
    }
}

#[test]
fn token_that_is_not_cancelled_changes_no_timeout() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let network = env.zk.proxy().expect("a port");
        let plain = Client::builder(&network.connect_string()).session_timeout(HOUR);
        let plain = plain.connect().expect("serves");
        network.partition();
        let [with, without] = [with_token(&plain).1, plain.clone()].map(|zk| {
            let read = at_its_deadline("a read", |limit| zk.with_timeout(limit).get_data("/a"));
            let write = at_its_deadline("a write", |limit| {
                zk.with_timeout(limit).delete("/a", Version::Any)
            });
            [read.to_string(), write.to_string()]
        });
        assert_eq!(with, without);
        assert_eq!(plain.stats().timeouts, 4);
    });
}

#[test]
fn consume_and_release_outlast_a_short_outage() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let network = env.zk.proxy().expect("a port");
        let (token, zk) = with_token(&network.client().expect("serves"));
        let jobs = LockingQueue::new(&zk, "/jobs").unwrap();
        jobs.put("1").expect("put");
        let item = jobs.get().expect("free");
        let guard = Lock::new(&zk, "/lock").unwrap().acquire().expect("free");
        token.cancel();
        network.partition();
        network.cut();
        eventually("the outage", patience(), || !zk.state().is_connected());
        let ends = [thread::spawn(move || item.consume()), thread::spawn(move || guard.release())];
        thread::sleep(ms(2_000));
        network.heal();
        ends.into_iter().for_each(|end| end.join().expect("no panic").expect("confirmed"));
        assert!(items(&env, "/jobs").is_empty() && env.nodes().is_empty());
    });
}

#[test]
fn cleanups_that_begin_in_an_outage_after_the_cancel_are_completed() {
    type Cleanup = Box<dyn FnOnce() -> Result<()> + Send>;
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let network = env.zk.proxy().expect("a port");
        let (token, zk) = with_token(&network.client().expect("serves"));
        let kept = PersistentNode::new(&zk, "/kept/node").unwrap().keep().expect("free");
        let member = Party::new(&zk, "/party").unwrap().join().expect("joined");
        let permit = Semaphore::new(&zk, "/permits", 1).unwrap().acquire().expect("free");
        let leadership = Election::new(&zk, "/leader").unwrap().campaign().expect("alone");
        let lease = Lease::new(&zk, "/lease", HOUR).unwrap().acquire().expect("free");
        let inside = DoubleBarrier::new(&zk, "/double", 1).unwrap().enter().expect("alone");
        let cleanups: [Cleanup; 6] = [
            Box::new(|| kept.close()),
            Box::new(|| member.leave()),
            Box::new(|| permit.release()),
            Box::new(|| leadership.resign()),
            Box::new(|| lease.release()),
            Box::new(|| inside.leave()),
        ];
        token.cancel();
        network.partition();
        network.cut();
        eventually("the outage", patience(), || !zk.state().is_connected());
        let _threads = cleanups.map(thread::spawn);
        thread::sleep(ms(2_000));
        network.heal();
        thread::sleep(patience());
        for path in ["/kept", "/party", "/permits", "/leader", "/lease"] {
            assert_eq!(children(&env, path), [""; 0], "{path}");
        }
        let own = env.zk.sessions().into_iter().find(|it| it.id == zk.session_id());
        assert_eq!(own.expect("alive").ephemerals.len(), 0);
    });
}

#[test]
fn holders_are_woken_and_keep_what_they_hold() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let (outer_token, outer) = with_token(&env.client());
        let (token, zk) = with_token(&outer);
        zk.create("/setting", "1", CreateMode::Persistent).expect("created");
        let guard = Lock::new(&zk, "/lock").unwrap().acquire().expect("free");
        let member = Party::new(&zk, "/party").unwrap().join().expect("joined");
        let shards = Partitioner::new(&zk, "/shards", "a", 0..0).unwrap().settle(Duration::ZERO);
        let shards = shards.join().expect("joined");
        let share = shards.acquire().expect("empty");
        let setting = Configuration::<u32>::open(&zk, "/setting", from_text).expect("read");
        let cache = Cache::open(&zk, "/party").expect("read");
        thread::scope(|scope| {
            let waits = [
                scope.spawn(|| guard.wait_stop(HOUR)),
                scope.spawn(|| setting.wait_change(&setting.get(), HOUR).is_none()),
                scope.spawn(|| {
                    share.wait_change(&PartitionState::Acquired, HOUR)
                        == Some(PartitionState::Release)
                }),
            ];
            thread::sleep(ms(5_000));
            assert!(!waits.iter().any(|wait| wait.is_finished()));
            promptly("the end of the waits", || {
                token.cancel();
                assert_eq!(waits.map(|wait| wait.join().expect("no panic")), [true; 3]);
            });
        });
        assert!(guard.is_held() && share.is_held());
        let other = Lock::new(&outer, "/other").unwrap().acquire().expect("another handle");
        assert!(!other.should_stop());

        // The work in the background even outlasts an expiry.
        env.zk.expire(zk.session_id()).expect("the session lives");
        env.client().set_data("/setting", "2", Version::Any).expect("there");
        env.client().ensure_path("/party/new").expect("created");
        thread::sleep(patience());
        assert_eq!(*setting.get(), 2);
        assert_eq!(children(&env, "/party").len(), 2);
        assert_eq!(cache.len(), 3);
        member.leave().expect("left");

        let (_, inner) = with_token(&outer);
        outer_token.cancel();
        let error = Lock::new(&inner, "/third").unwrap().acquire().unwrap_err();
        assert_eq!(error.recipe(), Some(&RecipeError::Cancelled));
    });
}

#[test]
fn guard_of_several_locks_stops_at_a_token_or_the_loss_of_any_lock() {
    for is_cancelled in [true, false] {
        in_virtual_time(|sim| {
            let env = TestEnv::new(sim);
            let (token, zk) = with_token(&env.client());
            // Only the second lock has the token.
            let locks = MultiLock::new().lock(Lock::new(&env.client(), "/a").unwrap());
            let guard = locks.lock(Lock::new(&zk, "/b").unwrap()).acquire().expect("free");
            assert!(!guard.should_stop() && !guard.wait_stop(ms(1_000)));
            thread::scope(|scope| {
                let wait = scope.spawn(|| guard.wait_stop(HOUR));
                thread::sleep(ms(5_000));
                assert!(!wait.is_finished());
                promptly("the end of the wait", || {
                    if is_cancelled {
                        token.cancel();
                    } else {
                        zk.delete(guard.holds()[1].path(), Version::Any).expect("there");
                    }
                    assert!(wait.join().expect("no panic"));
                });
            });
            assert!(guard.should_stop());
            assert_eq!(guard.is_held(), is_cancelled);
        });
    }
}

#[test]
fn partition_stops_at_a_token_a_new_member_or_its_loss() {
    #[derive(Clone, Copy, PartialEq)]
    enum Cause {
        Token,
        NewMember,
        Expiry,
    }
    for cause in [Cause::Token, Cause::NewMember, Cause::Expiry] {
        // The second share is empty.
        for item_count in [2, 0] {
            in_virtual_time(|sim| {
                let env = TestEnv::new(sim);
                let (token, zk) = with_token(&env.client());
                let join = |name| {
                    let shards = Partitioner::new(&zk, "/shards", name, 0..item_count).unwrap();
                    shards.settle(Duration::ZERO).join().expect("joined")
                };
                let member = join("a");
                let share = member.acquire().expect("alone");
                assert!(!share.should_stop() && !share.wait_stop(ms(1_000)));
                thread::scope(|scope| {
                    let wait = scope.spawn(|| share.wait_stop(HOUR));
                    thread::sleep(ms(5_000));
                    assert!(!wait.is_finished());
                    let began = Instant::now();
                    match cause {
                        Cause::Token => token.cancel(),
                        Cause::NewMember => drop(join("b")),
                        Cause::Expiry => env.zk.expire(zk.session_id()).expect("it lives"),
                    }
                    assert!(wait.join().expect("no panic") && began.elapsed() < ms(3_000));
                });
                assert!(share.should_stop());
                assert_eq!(share.wait_lost(ms(5_000)).is_some(), cause == Cause::Expiry);
            });
        }
    }
}

#[test]
fn leader_leads_until_its_close_and_a_standby_withdraws() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let (token, zk) = with_token(&env.client());
        let election = Election::new(&zk, "/leader").unwrap();
        let (report, reports) = channel();
        let leader = election.latch(move |leadership| {
            report.send(leadership.map(|it| it.wait_stop(HOUR))).expect("the test reads");
        });
        let leader = leader.expect("a thread");
        leader.wait_elected(patience()).expect("alone");
        let standby = election.latch(|_| {}).expect("a thread");
        await_children(&env, "/leader", 2);
        token.cancel();
        assert_eq!(promptly("the stop", || reports.recv()), Ok(Some(true)));
        thread::sleep(patience());
        assert_eq!(children(&env, "/leader").len(), 1);
        assert!(leader.has_leadership());
        standby.close(CloseMode::NotifyLeader).expect("closed");
        leader.close(CloseMode::NotifyLeader).expect("closed");
        assert_eq!(reports.recv(), Ok(None));
        assert!(children(&env, "/leader").is_empty());
    });
}

#[test]
fn pools_begin_no_item_after_the_cancel() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let (token, zk) = with_token(&env.client());
        let (begin, begun) = channel();
        let pools = [1, 2, 3].map(|number| {
            let jobs = LockingQueue::new(&zk, &format!("/jobs-{number}")).unwrap();
            jobs.put_many(["job"; 5]).expect("put");
            let begin = begin.clone();
            let pool = jobs.consumer_pool(2, move |_| {
                begin.send(()).map(|()| thread::sleep(ms(8_000) * (4 - number)))
            });
            pool.start().expect("threads")
        });
        assert!(begun.iter().nth(5).is_some());
        token.cancel();
        for pool in pools {
            let path = pool.path().to_owned();
            pool.close().expect("ended");
            assert_eq!(items(&env, &path).len(), 3);
        }
        assert!(begun.try_recv().is_err());
    });
}

#[test]
fn detach_waits_until_a_cancelled_wait_has_removed_its_node() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let _held = env.lock().acquire().expect("free");
        let (token, zk) = with_token(&env.client());
        let lock = lock(&zk);
        let waiter = thread::spawn(move || lock.acquire().map(drop));
        env.await_nodes(2);
        thread::sleep(ms(2_000));
        token.cancel();
        zk.detach().expect("detached");
        assert_eq!(env.nodes().len(), 1);
        assert!(waiter.join().expect("no panic").is_err());
    });
}

#[test]
fn only_the_queues_own_token_spares_the_calls_of_a_plain_handler() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let stop = CancellationToken::new();
        let zk = env.client().with_cancellation(&stop);
        let jobs = Queue::new(&zk, "/jobs").expect("legal");
        jobs.put_many(["1", "2"]).expect("put");
        let (report, reports) = channel();
        let consumer = jobs.consumer(move |_| -> Result<()> {
            let job_token = CancellationToken::new();
            job_token.cancel();
            stop.cancel();
            let guard = Lock::new(&zk, "/a")?.acquire()?;
            let error = Lock::new(&zk.with_cancellation(&job_token), "/b")?.acquire().unwrap_err();
            report.send((guard.should_stop(), error.recipe().cloned())).expect("the test reads");
            Ok(())
        });
        let consumer = consumer.start().expect("a thread");
        assert_eq!(reports.recv_timeout(patience()), Ok((true, Some(RecipeError::Cancelled))));
        consumer.close().expect("ended");
        assert_eq!(jobs.count().expect("answered"), 1);
    });
}

#[test]
fn cancelled_write_of_a_kept_node_says_that_it_may_still_be_applied() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let network = env.zk.proxy().expect("a port");
        let (token, client) = with_token(&network.client().expect("serves"));
        let kept = PersistentNode::new(&client, "/kept").expect("legal").keep().expect("created");
        token.cancel();
        network.partition();
        network.cut();
        thread::sleep(ms(1_000));
        let error = kept.set_data("new").expect_err("no server");
        network.heal();
        let data = || env.zk.node("/kept").and_then(|node| node.data);
        eventually("the write", patience(), || data().as_deref() == Some(b"new"));
        assert_eq!(error.applied(), Applied::Unknown, "{error}");
    });
}
