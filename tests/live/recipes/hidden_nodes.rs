//! Since ZooKeeper 3.8.4 and 3.9.2, `exists` is refused for a node that the client may not read.
//! The recipes behave as on earlier servers. `interference.rs` has more tests with such nodes.

use std::thread;

use zookeeper_blocking::recipes::{Barrier, Lock, PersistentNode, ReadLock, WriteLock};
use zookeeper_blocking::{Acl, CreateMode, Permissions, op};

use crate::fixtures::clients::patience;
use crate::fixtures::locks::{TestEnv, lock, ms};
use crate::fixtures::nodes::{await_children, await_watching, children, we};
use crate::support::wire::op as ops;

fn for_others() -> [Acl; 1] {
    [Acl::digest("we", "secret", Permissions::ALL)]
}

#[test]
fn reader_behind_a_private_writer_gets_its_turn() {
    let env = TestEnv::new();
    let (client, ours) = (env.client(), we(&env));
    client.ensure_path("/lock").expect("made");
    let writer = WriteLock::new(&ours, "/lock").expect("legal").acl(for_others());
    let held = writer.acquire().expect("free");
    let sequencer = held.sequencer();
    assert!(sequencer.check(&client).expect("answered"));
    let reader = ReadLock::new(&client, "/lock").expect("legal");
    assert!(reader.try_acquire().expect("answered").is_none());
    let waiting = thread::spawn(move || reader.acquire_timeout(patience()).map(drop));
    await_watching(&client, 1);
    held.release().expect("held");
    waiting.join().expect("no panic").expect("the release is reported");
    assert!(!sequencer.check(&client).expect("answered"));
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn private_barrier_in_a_private_parent_is_waited_for() {
    let env = TestEnv::new();
    let (client, ours) = (env.client(), we(&env));
    let closed = Barrier::new(&ours, "/private/barrier").expect("legal").acl(for_others());
    closed.create().expect("closed");
    let barrier = Barrier::new(&client, "/private/barrier").expect("legal");
    barrier.create().expect("it is closed already");
    assert!(!barrier.try_wait().expect("answered"));
    let waiting = thread::spawn(move || barrier.wait_timeout(patience()));
    thread::sleep(ms(250));
    assert!(!waiting.is_finished());
    closed.remove().expect("ours");
    waiting.join().expect("no panic").expect("it is open");
}

#[test]
fn private_barrier_is_removed_with_the_permission_of_its_parent() {
    let env = TestEnv::new();
    let barrier = Barrier::new(&env.client(), "/barrier").expect("legal").acl(for_others());
    barrier.create().expect("closed");
    assert!(barrier.remove().expect("allowed"));
    assert!(barrier.try_wait().expect("answered"));
}

#[test]
fn node_that_its_creator_may_not_read_is_found_after_a_lost_reply() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let client = env.through(&proxy).connect().expect("serves");
    for (parent, mode) in [("/a", CreateMode::Persistent), ("/b", CreateMode::Ephemeral)] {
        client.ensure_path(parent).expect("made");
        proxy.drop_reply_to(ops::CREATE);
        let create = op::Create::new(format!("{parent}/node")).mode(mode).acl(for_others());
        let created = client.create_protected(create).expect("found");
        assert_eq!(children(&env, parent), [&created.path[3..]]);
    }
    client.ensure_path("/lock").expect("made");
    proxy.drop_reply_to(ops::CREATE2);
    let guard = lock(&client).acl(for_others()).acquire().expect("free");
    let holders = Lock::new(&we(&env), "/lock").expect("legal").contenders().expect("listed");
    assert_eq!(holders.iter().map(|holder| holder.fence).collect::<Vec<_>>(), [guard.fence()]);
}

#[test]
fn kept_node_that_its_client_may_not_read_is_deleted_in_the_end() {
    let env = TestEnv::new();
    let client = env.client();
    client.ensure_path("/names").expect("made");
    let node = PersistentNode::new(&client, "/names/one").expect("legal").acl(for_others());
    node.keep().expect("made").close().expect("deleted");
    assert!(children(&env, "/names").is_empty());
    drop(node.keep().expect("made"));
    await_children(&env, "/names", 0);
}
