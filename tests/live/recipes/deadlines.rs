//! Deadlines that pass while a request is in flight, and the load that callers cause by trying
//! again and again.

use std::thread;
use std::time::{Duration, Instant};

use zookeeper_blocking::Client;
use zookeeper_blocking::recipes::{Barrier, Counter, GroupMember, Lock, Queue};

use crate::fixtures::clients::patience;
use crate::fixtures::locks::{TestEnv, ms};
use crate::support::proxy::{Pick, Way};
use crate::support::wait::scaled;
use crate::support::wire::op;

/// Time enough for two round trips, on a busy machine too.
const SHORT: Duration = Duration::from_millis(500);

/// The answer to the write comes when the call's time is over, and says that it was made. The
/// times are not scaled, because such an answer may take one second at most.
#[test]
fn write_that_is_under_way_at_the_deadline_is_not_lost() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let client = env.through(&proxy).connect().expect("serves");
    let answer_late = |op| {
        let start = Instant::now();
        proxy.before(Way::ToClient, Pick::Op(op), 1, move || {
            thread::sleep((SHORT + ms(100)).saturating_sub(start.elapsed()));
        });
    };
    let queue = Queue::new(&client, "/queue").expect("legal");
    queue.put("item").expect("put");
    answer_late(op::MULTI);
    let item = queue.take_timeout(SHORT).expect("taken out, so it is the caller's");
    assert_eq!(item.data, b"item");
    let counter: Counter = Counter::new(&client, "/counter").expect("legal");
    counter.set(7).expect("written");
    answer_late(op::SET_DATA);
    assert_eq!(counter.add_timeout(1, SHORT).expect("counted").after, 8);
}

/// One call of this client may last less than that takes.
#[test]
fn missing_parents_are_created_in_the_time_that_the_recipe_has() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let client = env.through(&proxy).call_timeout(scaled(ms(100))).connect().expect("serves");
    proxy.before(Way::ToServer, Pick::Op(op::CREATE), 1, || thread::sleep(scaled(ms(300))));
    let lock = Lock::new(&client, "/a/b/lock").expect("legal");
    drop(lock.acquire_timeout(patience()).expect("nobody has it"));
}

type Attempt = fn(&Client);

/// Each of these waits ends before a server has answered, and the next begins at once.
#[test]
fn callers_that_never_wait_for_an_answer_do_not_drown_the_server() {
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
    let env = TestEnv::new();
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
}
