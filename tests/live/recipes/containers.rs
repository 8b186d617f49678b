//! Parents as container nodes, which Curator's recipes always use: the server deletes them when
//! they are empty, and the recipes create them again.

use zookeeper_blocking::recipes::{
    Barrier, Counter, Election, Lock, LockingQueue, Party, Queue, Semaphore,
};
use zookeeper_blocking::{Acl, Client, Code, CreateMode, Result, Version, op};

use crate::fixtures::clients::patience;
use crate::fixtures::locks::{TestEnv, assert_code};
use crate::fixtures::nodes::{assert_ours, children, we};
use crate::support::wait::eventually;
use crate::support::wire::op as ops;

#[test]
#[ignore = "takes long; use scripts/test"]
fn parents_go_after_use_and_come_again() {
    type Use = fn(&Client);
    let env = TestEnv::new();
    let plain = env.client();
    let client = plain.with_container_parents();
    let uses: [Use; 7] = [
        |zk| {
            let guard = Lock::new(zk, "/app/lock").expect("legal").acquire().expect("free");
            guard.release().expect("held");
        },
        |zk| {
            let semaphore = Semaphore::new(zk, "/app/semaphore", 2).expect("legal");
            let guard = semaphore.acquire().expect("free");
            guard.release().expect("held");
        },
        |zk| {
            let election = Election::new(zk, "/app/election").expect("legal");
            let leader = election.campaign().expect("alone");
            drop(leader);
        },
        |zk| {
            let party = Party::new(zk, "/app/party").expect("legal");
            let member = party.join().expect("joined");
            member.leave().expect("there");
        },
        |zk| {
            let queue = Queue::new(zk, "/app/queue").expect("legal");
            queue.put("x").expect("put");
            assert!(queue.take().is_ok());
            // The node of the items is persistent.
            zk.delete("/app/queue", Version::Any).expect("empty");
        },
        |zk| {
            let queue = LockingQueue::new(zk, "/app/held").expect("legal");
            queue.put("x").expect("put");
            queue.get().expect("there").consume().expect("held");
            zk.delete("/app/held/entries", Version::Any).expect("empty");
        },
        |zk| {
            let counter: Counter = Counter::new(zk, "/app/below/counter").expect("legal");
            counter.add(1).expect("added");
            zk.delete("/app/below/counter", Version::Any).expect("there");
        },
    ];
    for _ in 0..2 {
        uses.iter().for_each(|once| once(&client));
        eventually("nothing is left", patience(), || {
            plain.exists("/app").expect("answered").is_none()
        });
    }
    assert!(children(&env, "/").is_empty());
}

#[test]
fn nodes_that_hold_something_stay_and_other_handles_make_what_they_made() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let plain = env.through(&proxy).connect().expect("serves");
    let client = plain.with_container_parents();
    // The tries for what is missing above count too: from the last name up, then down again.
    let made = |what: &str, containers: &[usize]| {
        let made = proxy.counts().to_server.ops.get(&ops::CREATE_CONTAINER).copied();
        assert!(containers.contains(&made.unwrap_or_default()), "{what}: {made:?}");
        proxy.reset_counts();
    };
    Barrier::new(&client, "/app/barrier").expect("legal").create().expect("made");
    made("barrier: its parent", &[1]);
    client.create_with_parents(op::Create::new("/made/by/hand")).expect("new");
    made("by hand: two parents", &[3]);
    client.ensure_path("/ensured").expect("made");
    made("a path", &[1]);
    plain.ensure_path("/plain/path").expect("made");
    let guard = Lock::new(&plain, "/plain/lock").expect("legal").acquire().expect("free");
    guard.release().expect("held");
    made("without the option", &[0]);
    // A namespace that is not there is made as it is needed, in the same way.
    let inside = client.with_chroot("/space/inner").expect("legal");
    assert_code(inside.create("/x", "", CreateMode::Persistent), Code::NoNode);
    let guard = Lock::new(&inside, "/lock").expect("legal").acquire().expect("free");
    guard.release().expect("held");
    made("a namespace of two, and the lock", &[3, 4, 5, 6]);
    eventually("nothing is left of the namespace", patience(), || {
        plain.exists("/space").expect("answered").is_none()
    });
    for path in ["/app/barrier", "/made/by/hand", "/plain/path", "/plain/lock"] {
        assert!(plain.exists(path).expect("answered").is_some(), "{path}");
    }
}

/// The steps are from the example of `with_container_parents`.
#[test]
fn chroot_that_the_plain_handle_creates_first_is_private_and_persistent() -> Result<()> {
    let env = TestEnv::new();
    let outside = we(&env);
    let zk = outside.with_chroot("/shop")?.with_default_acl([Acl::creator_all()]);
    zk.ensure_path("/locks/runs")?;
    let for_locks = zk.with_container_parents();
    Lock::new(&for_locks, "/locks/runs/1")?.acquire()?.release()?;

    let await_deletion = |path: &str| {
        eventually(path, patience(), || outside.exists(path).expect("answered").is_none());
    };
    await_deletion("/shop/locks/runs/1");
    // The server would delete an empty container at runs before the second of these two levels.
    Lock::new(&outside.with_container_parents(), "/later/lock")?.acquire()?.release()?;
    await_deletion("/later");

    assert_ours(&env, &["/shop", "/shop/locks/runs"]);
    zk.create("/settings", "", CreateMode::Persistent)?;
    assert_code(env.client().delete("/shop/settings", Version::Any), Code::NoAuth);
    Ok(())
}

#[test]
fn parents_are_persistent_where_containers_are_unknown() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    proxy.forget_ops(&[ops::CREATE_CONTAINER]);
    let client = env.through(&proxy).connect().expect("serves").with_container_parents();
    let guard = Lock::new(&client, "/app/lock").expect("legal").acquire().expect("free");
    assert!(guard.is_held());
    guard.release().expect("held");
    let asked = proxy.counts().to_server.ops;
    // The client remembers that this session has no containers.
    assert!(asked[&ops::CREATE_CONTAINER] == 1 && asked[&ops::CREATE] >= 2, "{asked:?}");
    assert_eq!(children(&env, "/app"), ["lock"]);
}
