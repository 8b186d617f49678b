//! Recipes whose session ends between two of their steps. They continue in the next session.

use std::sync::Arc;
use std::thread;

use zookeeper_blocking::recipes::{
    Barrier, PersistentNode, Queue, SharedCount, queue::Item, queue::QueueKind,
};
use zookeeper_blocking::{Client, Error, Result, Version};

use crate::fixtures::clients::{doomed, expire};
use crate::fixtures::locks::{TestEnv, ms};
use crate::support::proxy::{Pick, Way};
use crate::support::raw;
use crate::support::wait::scaled;
use crate::support::wire::op;

#[test]
fn what_recipes_ask_while_the_session_ends_is_answered_in_the_next() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let (client, session) = doomed(|| env.through(&proxy));
    let barrier = Barrier::new(&client, "/barrier").expect("legal");
    barrier.create().expect("made");
    let queue = Queue::new(&client, "/queue").expect("legal");
    queue.put("item").expect("put");
    let ids = Queue::new(&client, "/ids").expect("legal").kind(QueueKind::Id);
    ids.put(Item::new("item").id("id")).expect("put");
    let kept = PersistentNode::new(&client, "/kept").expect("legal").persistent();
    let kept = kept.keep().expect("made");
    proxy.refuse();
    proxy.cut();
    thread::scope(|scope| {
        let is_open = scope.spawn(|| barrier.try_wait());
        let item = scope.spawn(|| queue.take());
        let removed = scope.spawn(|| ids.remove("id"));
        let closed = scope.spawn(|| kept.close());
        // Long enough for each of them to ask; nobody answers.
        thread::sleep(scaled(ms(200)));
        expire(&proxy, env.chroot.server(), &session);
        assert!(!is_open.join().expect("no panic").expect("a barrier that is there"));
        assert_eq!(item.join().expect("no panic").expect("an item").data, b"item");
        assert_eq!(removed.join().expect("no panic").expect("a queue with ids"), 1);
        closed.join().expect("no panic").expect("a node that outlives its session");
    });
    assert!(env.client().exists("/kept").expect("answered").is_none());
}

/// The session ends when the server has done the request, and before it answers.
#[test]
fn what_was_done_when_the_session_ended_is_no_error() {
    type Work = fn(&Client) -> Result<()>;
    let works: [(&str, i32, usize, Work); 3] = [
        ("the queue's node is created", op::CREATE, 1, |zk| {
            Queue::new(zk, "/queue")?.put("item").map(drop)
        }),
        ("a count is created", op::CREATE, 1, |zk| {
            SharedCount::new(zk, "/count", 5)?.get().map(drop)
        }),
        ("a persistent node is deleted", op::DELETE, 1, |zk| {
            PersistentNode::new(zk, "/kept")?.persistent().keep()?.close()
        }),
    ];
    for (what, op, nth, work) in works {
        let env = TestEnv::new();
        let proxy = Arc::new(env.proxy());
        let (client, session) = doomed(|| env.through(&proxy));
        let (line, server) = (Arc::clone(&proxy), env.chroot.server());
        proxy.before(Way::ToClient, Pick::Op(op), nth, move || expire(&line, server, &session));
        work(&client).unwrap_or_else(|error| panic!("{what}: {error:?}"));
    }
}

/// The consumer stood still after it had read the first item. Meanwhile others took that item,
/// removed the queue, and filled it again: its numbers start anew.
#[test]
fn item_of_a_queue_that_was_filled_again_is_not_lost() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let (client, session) = doomed(|| env.through(&proxy));
    let (other, address) = (env.client(), env.chroot.server().address());
    let queue = |client: &Client| Queue::new(client, "/queue").expect("legal");
    queue(&other).put("old").expect("put");
    proxy.before(Way::ToClient, Pick::Op(op::GET_DATA), 1, move || {
        assert_eq!(queue(&other).take().expect("there").data, b"old");
        other.delete("/queue", Version::Any).expect("empty");
        queue(&other).put("new").expect("put");
        raw::expire(address, session.id(), session.password());
    });
    // The client may send its delete before it sees the end of the connection, and cannot know its
    // outcome.
    let taken = match queue(&client).take() {
        Err(Error::ConnectionLoss { sent: true, .. }) => queue(&client).take(),
        taken => taken,
    };
    assert_eq!(taken.expect("an item").data, b"new");
}
