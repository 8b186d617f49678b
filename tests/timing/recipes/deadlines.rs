//! Deadlines that pass while a request is in flight, and what such a call leaves behind.

use std::thread;
use std::time::{Duration, Instant};

use zookeeper_blocking::recipes::election::CloseMode;
use zookeeper_blocking::recipes::{
    Barrier, Counter, DelayedLock, DoubleBarrier, Election, GroupMember, Lock, LockingQueue,
    MultiLock, Partitioner, PersistentNode, Queue, Semaphore,
};
use zookeeper_blocking::{Applied, Client, Error, Result, Version};

use super::env::{
    HOUR, LIMIT, PROMPTLY, TestEnv, assert_late, await_children, children, is_late, ms, patience,
};
use crate::in_virtual_time;
use crate::support::proxy::{Act, Pick, Way};
use crate::support::wait::eventually;
use crate::support::wire::op;

#[test]
fn call_that_times_out_with_a_request_on_its_way_leaves_no_node() {
    type Call = fn(&Client, Duration) -> Result<()>;
    let calls: [(&str, [i32; 2], Call); 3] = [
        ("/round", [op::CREATE2, op::EXISTS], |zk, limit| {
            DoubleBarrier::new(zk, "/round", 2)?.enter_timeout(limit).map(drop)
        }),
        ("/kept", [op::CREATE, op::EXISTS], |zk, limit| {
            PersistentNode::new(zk, "/kept/node")?.keep_timeout(limit).map(drop)
        }),
        ("/queue/taken", [op::MULTI, op::GET_DATA], |zk, limit| {
            LockingQueue::new(zk, "/queue")?.get_timeout(limit).map(drop)
        }),
    ];
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        let client = env.through(&proxy).connect().expect("serves");
        let queue = LockingQueue::new(&client, "/queue").expect("legal");
        queue.put("item").expect("put");
        for (parent, steps, call) in calls {
            client.ensure_path(parent).expect("created");
            for step in steps {
                proxy.once(Way::ToServer, Pick::Op(step), 1, Act::Hold);
                let result = call(&client, LIMIT);
                assert!(matches!(result, Err(Error::Timeout { .. })), "{parent}: {result:?}");
                proxy.heal();
                thread::sleep(LIMIT);
                assert_eq!(children(&env, parent), [""; 0], "{parent}, operation {step}");
            }
        }
        // The clean-up does not take the hold of a later call for its own.
        proxy.once(Way::ToServer, Pick::Op(op::MULTI), 1, Act::Hold);
        assert_late(queue.get_timeout(LIMIT));
        proxy.heal();
        let held = queue.get().expect("there");
        thread::sleep(LIMIT);
        held.release().expect("held");
    });
}

/// The answer to the write comes when the call's time is over, and says that it was made. Such an
/// answer may take one second at most.
#[test]
fn write_that_is_under_way_at_the_deadline_is_not_lost() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        let client = env.through(&proxy).connect().expect("serves");
        let limit = ms(600);
        let answer_late = |op| {
            let start = Instant::now();
            proxy.before(Way::ToClient, Pick::Op(op), 1, move || {
                thread::sleep((limit + ms(100)).saturating_sub(start.elapsed()));
            });
        };
        let queue = Queue::new(&client, "/queue").expect("legal");
        queue.put("item").expect("put");
        answer_late(op::MULTI);
        let item = queue.take_timeout(limit).expect("taken out, so it is the caller's");
        assert_eq!(item.data, b"item");
        let counter: Counter = Counter::new(&client, "/counter").expect("legal");
        counter.set(7).expect("written");
        answer_late(op::SET_DATA);
        assert_eq!(counter.add_timeout(1, limit).expect("counted").after, 8);
    });
}

/// One call of this client may last less than that takes.
#[test]
fn missing_parents_are_created_in_the_time_that_the_recipe_has() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        let client = env.through(&proxy).call_timeout(ms(100)).connect().expect("serves");
        proxy.before(Way::ToServer, Pick::Op(op::CREATE), 1, || thread::sleep(ms(300)));
        let lock = Lock::new(&client, "/a/b/lock").expect("legal");
        drop(lock.acquire_timeout(patience()).expect("nobody has it"));
    });
}

type Attempt = fn(&Client);

/// Each of these waits ends before a server has answered, and the next begins at once.
#[test]
fn callers_that_never_wait_for_an_answer_do_not_drown_the_server() {
    in_virtual_time(|sim| {
        let tries: [Attempt; 3] = [
            |client| {
                let lock = Lock::new(client, "/lock").expect("legal");
                lock.acquire_timeout(ms(1)).expect_err("held");
            },
            |client| {
                let barrier = Barrier::new(client, "/barrier").expect("legal");
                barrier.wait_timeout(ms(1)).expect_err("closed");
            },
            |client| {
                let group = GroupMember::new(client, "/group", "one").expect("legal");
                group.join_timeout(ms(1)).expect_err("nobody answers");
            },
        ];
        let env = TestEnv::new(sim);
        let other = env.client();
        let _held = Lock::new(&other, "/lock").expect("legal").acquire().expect("free");
        Barrier::new(&other, "/barrier").expect("legal").create().expect("closed");
        for attempt in tries {
            let proxy = env.proxy();
            let client = env.through(&proxy).connect().expect("serves");
            proxy.hold(Way::ToClient);
            (0..200).for_each(|_| attempt(&client));
            // Each of the first few leaves some to clean up.
            let requests = proxy.counts().to_server.requests();
            assert!(requests < 300, "{requests} requests for 200 attempts");
            // Nobody is held up any longer than that.
            proxy.heal();
            let free = Lock::new(&client, "/free").expect("legal");
            drop(free.acquire_timeout(patience()).expect("free"));
        }
        env.await_nodes(1);
    });
}

#[test]
fn deadline_while_a_write_is_on_its_way_says_that_it_was_sent() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        let client = env.through(&proxy).connect().expect("serves");
        let counter: Counter = Counter::new(&client, "/counter").expect("legal");
        counter.add(1).expect("counted");
        proxy.once(Way::ToServer, Pick::Op(op::SET_DATA), 1, Act::Hold);
        let error = counter.add_timeout(1, LIMIT).expect_err("no answer");
        assert!(matches!(error, Error::Timeout { sent: true, .. }), "{error}");
        proxy.heal();
        assert!((1..=2).contains(&counter.get().expect("answered")));
    });
}

#[test]
fn node_that_is_given_up_while_it_is_made_is_taken_back() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        let (client, other) = (env.through(&proxy).connect().expect("serves"), env.client());
        let is_there = || other.exists("/node").expect("answered").is_some();
        proxy.hold(Way::ToClient);
        let node = PersistentNode::new(&client, "/node").expect("legal");
        assert!(is_late(&node.keep_timeout(LIMIT)));
        eventually("it is made", patience(), is_there);
        proxy.release(Way::ToClient);
        eventually("it is deleted", patience(), || !is_there());
    });
}

#[test]
fn name_that_another_session_has_is_no_trouble_with_the_servers() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let member_of = |client: &Client| GroupMember::new(client, "/group", "h7").expect("legal");
        let (one, two) = (env.client(), env.client());
        let member = member_of(&one).join_timeout(patience()).expect("free");
        let error = member_of(&two).join_timeout(LIMIT).expect_err("taken");
        assert!(!error.is_connection(), "{error:?}");
        member.leave().expect("there");
        assert!(two.delete("/group/h7", Version::Any).is_err(), "nobody is left");
    });
}

#[test]
fn member_that_gave_up_before_its_create_was_answered_does_not_count() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        let client = env.through(&proxy).connect().expect("serves");
        client.ensure_path("/a/double").expect("created");
        proxy.hold(Way::ToClient);
        let barrier = DoubleBarrier::new(&client, "/a/double", 2).expect("legal");
        assert_late(barrier.enter_timeout(LIMIT));
        thread::sleep(PROMPTLY);
        assert_eq!(children(&env, "/a/double"), [""; 0]);
        assert_eq!(proxy.counts().to_server.ops[&op::CREATE2], 1);
        proxy.release(Way::ToClient);
    });
}

#[test]
fn several_locks_are_released_in_the_time_of_one_call() {
    in_virtual_time(|sim| {
        const LOCKS: usize = 40;
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        let client = env
            .through(&proxy)
            .session_timeout(HOUR)
            .call_timeout(LIMIT)
            .connect()
            .expect("serves");
        let all = Partitioner::new(&client, "/items", "me", 0..LOCKS).expect("legal").settle(ms(1));
        let member = all.join().expect("joined");
        let share = member.acquire_timeout(patience()).expect("alone");
        let locks = (0..LOCKS).fold(MultiLock::new(), |locks, number| {
            locks.lock(Lock::new(&client, &format!("/locks/{number}")).expect("legal"))
        });
        let held = locks.acquire_timeout(patience()).expect("free");
        proxy.refuse();
        proxy.cut();
        for release in [
            Box::new(|| share.release()) as Box<dyn FnOnce() -> Result<()>>,
            Box::new(|| held.release()),
        ] {
            let start = Instant::now();
            assert!(release().is_err_and(|error| error.is_connection()));
            assert!(start.elapsed() < LIMIT + PROMPTLY, "{:?}", start.elapsed());
        }
        proxy.accept();
        // The rest goes on in the background.
        for number in 0..LOCKS {
            await_children(&env, &format!("/items/locks/{number}"), 0);
            await_children(&env, &format!("/locks/{number}"), 0);
        }
    });
}

/// "Not applied" means that it never will be.
#[test]
fn release_that_continues_in_the_background_may_be_applied() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        type Begun = Box<dyn FnOnce() -> Result<()>>;
        type Begin = fn(&Client) -> Result<Begun>;
        let all: [(&str, Begin); 11] = [
            ("lock", |zk| {
                let guard = Lock::new(zk, "/lock")?.acquire()?;
                Ok(Box::new(|| guard.release()))
            }),
            ("multi lock", |zk| {
                let guard = MultiLock::new().lock(Lock::new(zk, "/lock")?).acquire()?;
                Ok(Box::new(|| guard.release()))
            }),
            ("delayed lock", |zk| {
                let guard = DelayedLock::new(Lock::new(zk, "/lock")?, ms(1)).acquire()?;
                Ok(Box::new(|| guard.release()))
            }),
            ("semaphore", |zk| {
                let guard = Semaphore::new(zk, "/sem", 1)?.acquire()?;
                Ok(Box::new(|| guard.release()))
            }),
            ("election", |zk| {
                let leads = Election::new(zk, "/lock")?.campaign()?;
                Ok(Box::new(|| leads.resign()))
            }),
            ("latch", |zk| {
                let latch = Election::new(zk, "/lock")?.latch(|_| {})?;
                latch.wait_elected(patience())?;
                Ok(Box::new(|| latch.close(CloseMode::Silent)))
            }),
            ("member", |zk| {
                let member = GroupMember::new(zk, "/group", "h7")?.join()?;
                Ok(Box::new(|| member.leave()))
            }),
            ("kept node", |zk| {
                let kept = PersistentNode::new(zk, "/kept")?.persistent().keep()?;
                Ok(Box::new(|| kept.close()))
            }),
            ("held item", |zk| {
                let queue = LockingQueue::new(zk, "/queue")?;
                queue.put("x")?;
                let held = queue.get()?;
                Ok(Box::new(|| held.release()))
            }),
            ("double barrier", |zk| {
                let inside = DoubleBarrier::new(zk, "/round", 1)?.enter()?;
                Ok(Box::new(|| inside.leave()))
            }),
            ("partition", |zk| {
                let member = Partitioner::new(zk, "/p", "me", ["a".to_owned()])?;
                let member = member.settle(ms(1)).join()?;
                let own = member.acquire()?;
                Ok(Box::new(move || {
                    let released = own.release();
                    drop(member);
                    released
                }))
            }),
        ];
        let mut wrong = Vec::new();
        for (name, begin) in all {
            let proxy = env.proxy();
            let client = env.through(&proxy).connect().expect("serves");
            let begun = begin(&client.with_timeout(LIMIT)).expect("alone");
            proxy.refuse();
            proxy.cut();
            let error = begun().expect_err("no server");
            // It did not wait for other clients.
            if error.applied() != Applied::Unknown || !error.is_connection() {
                wrong.push(format!("{name}: {error:?}"));
            }
            proxy.accept();
            eventually("connected again", patience(), || client.sync("/").is_ok());
        }
        assert!(wrong.is_empty(), "{wrong:#?}");
    });
}
