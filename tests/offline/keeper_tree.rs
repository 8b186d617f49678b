//! The client on the embedded server, behind a relay that makes it look like ClickHouse Keeper.

use std::time::Duration;

use zookeeper_blocking::recipes::{Lock, PersistentNode};
use zookeeper_blocking::testing::Ensemble;
use zookeeper_blocking::{Acl, Client, Code, Loss, Permissions, Transaction, Version, op};

use crate::fixtures::{hurried, soon};
use crate::support::keeper::Keeper;

const HOUR: Duration = Duration::from_secs(3_600);

fn start() -> (Ensemble, Keeper, Client) {
    let server = Ensemble::builder().members(1).session_timeouts(HOUR..=HOUR);
    let server = server.start().expect("a loopback port");
    let keeper = Keeper::start(server.members()[0].address());
    let zk = hurried(&keeper.connect_string()).max_in_flight(4).connect().expect("serves");
    (server, keeper, zk)
}

#[test]
fn empty_multi_is_never_sent_and_keeps_its_place_among_the_results() {
    let (server, keeper, zk) = start();
    zk.ensure_path("/a").expect("created");
    let sizes = [0, 2, 1, 0, 0, 0, 0, 0, 3, 0];
    let transactions = sizes.iter().enumerate().map(|(group, size)| {
        (0..*size).fold(Transaction::new(), |all, n| all.create(format!("/a/{group}-{n}"), ""))
    });
    let results = zk.submit_all(transactions).expect("queued");
    assert_eq!(Vec::from_iter(results.map(|result| result.expect("applied").len())), sizes);
    assert_eq!(server.children("/a").expect("exists").len(), 6);

    let reads = zk.submit_all([op::MultiRead::new(), op::MultiRead::new().get_data("/a")]);
    let counts = reads.expect("queued").map(|result| result.expect("answered").len());
    assert_eq!(Vec::from_iter(counts), [0, 1]);
    assert!(zk.transaction().commit().expect("answered").is_empty());
    assert_eq!(keeper.fatal_requests(), [0; 0]);
}

#[test]
fn acl_that_was_read_can_be_written_again() {
    let (_server, _keeper, zk) = start();
    for (path, entry) in [("/open", Acl::open()), ("/readable", Acl::world(Permissions::READ))] {
        zk.call(op::Create::new(path).acl([entry.clone()])).expect("new");
        let (acl, _) = zk.get_acl(path).expect("exists");
        assert_eq!(acl, [entry]);
        zk.call(op::Create::new(format!("{path}-copy")).acl(acl)).expect("a valid ACL");
    }
}

#[test]
fn requests_that_no_keeper_knows_do_not_cost_the_session() {
    let (_server, keeper, zk) = start();
    let count = || op::GetAllChildrenNumber::new("/");
    let batch = zk.submit_all([count(), count()]).expect("queued").map(Result::err);
    let single = [zk.call(count()).err(), zk.get_ephemerals("/").err(), zk.who_am_i().err()];
    for error in batch.chain(single) {
        assert_eq!(error.expect("refused").code(), Some(Code::Unimplemented));
    }
    assert_eq!(keeper.fatal_requests(), [0; 0]);
}

#[test]
fn entry_beside_the_open_one_is_sent() {
    let (server, _keeper, zk) = start();
    zk.ensure_path("/a").expect("created");
    let acl = [Acl::open(), Acl::digest("ann", "secret", Permissions::READ)];
    assert_eq!(zk.set_acl("/a", acl, Version::Any).expect("sent").aversion, 1);
    assert!(zk.with_chroot("/a").expect("legal").is_keeper());
    assert!(!server.client().expect("serves").is_keeper());
}

#[test]
fn guard_is_lost_with_its_connection_and_its_release_waits_for_no_server() {
    let (server, keeper, zk) = start();
    let guard = Lock::new(&zk, "/lock").expect("legal").acquire().expect("free");
    keeper.shut_down();
    assert_eq!(server.children("/lock"), Some(Vec::new()));
    assert_eq!(guard.wait_lost(soon()), Some(Loss::Expired));
    let error = guard.release().expect_err("lost");
    assert!(error.is_lost(), "{error}");
}

#[test]
fn deleting_the_whole_tree_skips_the_nodes_of_keeper() {
    let (server, _keeper, zk) = start();
    zk.ensure_path("/keepers/keeper").expect("created");
    zk.delete_recursive("/").expect("deleted");
    assert_eq!(server.children("/").expect("exists"), ["keeper", "zookeeper"]);
    assert!(!server.client().expect("serves").is_system_node("/keeper"));
    assert!(!zk.with_chroot("/app").expect("legal").is_system_node("/keeper"));
}

#[test]
fn refusal_by_the_client_keeps_its_place_in_a_pipeline() {
    let (_server, _keeper, zk) = start();
    let pipeline = zk.pipeline();
    let (sender, completions) = std::sync::mpsc::channel();
    for round in 0..50 {
        let first = sender.clone();
        let second = sender.clone();
        pipeline.submit_with(op::Sync::new("/"), move |_| _ = first.send(2 * round)).expect("room");
        let refused = move |_| _ = second.send(2 * round + 1);
        zk.pipeline().submit_with(op::WhoAmI::new(), refused).expect("room");
    }
    assert!(completions.iter().take(100).eq(0..100));
}

#[test]
fn persistent_node_takes_a_container_over_and_deletes_it() {
    let (_server, keeper, zk) = start();
    keeper.add_container("/box");
    let kept = PersistentNode::new(&zk, "/box").expect("legal").persistent().try_keep();
    kept.expect("answered").expect("no session owns it").close().expect("deleted");
    assert_eq!(zk.exists("/box").expect("answered"), None);
}
