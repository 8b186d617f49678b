//! A forked child has the parent's memory but none of its threads. Its calls must fail with a clear
//! error, not hang, and must not touch the parent's session.

use zookeeper_blocking::{CreateMode, Error, WatchMode, op};

use crate::fixtures::clients::{client, patience};
use crate::support::fork::check_in_child;
use crate::support::server::fresh_chroot;

#[test]
fn calls_of_a_forked_child_fail_and_the_parent_s_session_lives() {
    let chroot = fresh_chroot();
    let zk = client(&chroot);
    zk.create("/mine", "", CreateMode::Ephemeral).unwrap();
    let watch = zk.add_watch("/mine", WatchMode::Persistent).unwrap();
    let id = zk.session_id();
    let parent = zk.downgrade();

    check_in_child(|| {
        let forked = |result: Result<(), Error>| matches!(result, Err(Error::Forked { .. }));
        let checks = [
            forked(zk.get_data("/mine").map(drop)),
            forked(zk.submit(op::Exists::new("/mine")).and_then(|p| p.wait()).map(drop)),
            forked(zk.close()),
        ];
        // What the child drops must not end what is the parent's.
        drop(watch);
        drop(zk);
        checks
    });

    let zk = parent.upgrade().expect("the parent's handle was not dropped");
    let stat = zk.exists("/mine").unwrap().expect("the session of the parent lives");
    assert_eq!((stat.ephemeral_owner, zk.session_id()), (id, id));
    assert_eq!(zk.watch_count(), 1, "the child took back the parent's watch");
    zk.close_timeout(patience()).unwrap();
}
