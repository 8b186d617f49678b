//! Creates that find their own node after a lost reply, and deletes that are repeated. Curator
//! `TestFrameworkEdge` (`testProtectedCreateNodeDeletion`, `testProtectionWithKilledSession`,
//! `testOverrideCreateParentContainers` in part), `TestFailedDeleteManager` (`testBasic`,
//! `testGuaranteedDeleteOnNonExistentNode`, `testLostSession`).

use std::thread;

use zookeeper_blocking::{Client, Code, CreateMode, Error, Version, op};

use crate::fixtures::clients::{doomed, expire, patience};
use crate::fixtures::locks::{TestEnv, assert_code, ms};
use crate::fixtures::nodes::{await_children, children};
use crate::support::proxy::{Act, Pick, Way};
use crate::support::wait::{eventually, scaled};
use crate::support::wire::op as ops;

const MODES: [CreateMode; 4] = [
    CreateMode::Persistent,
    CreateMode::PersistentSequential,
    CreateMode::Ephemeral,
    CreateMode::EphemeralSequential,
];

fn item(mode: CreateMode) -> op::Create<'static> {
    op::Create::new("/q/item-").data("x").mode(mode)
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn protected_node_is_made_once_whether_request_or_answer_is_lost() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let client = env.through(&proxy).connect().expect("serves");
    client.ensure_path("/q").expect("made");
    for (round, mode) in MODES.into_iter().enumerate() {
        for way in [Way::ToClient, Way::ToServer] {
            proxy.once(way, Pick::Op(ops::CREATE), 1, Act::LoseAndCut);
            let created = client.create_protected(item(mode)).expect("made");
            let names = children(&env, "/q");
            assert_eq!(names.len(), 1, "{mode:?}, {way:?}: {names:?}");
            assert_eq!(created.path, format!("/q/{}", names[0]));
            assert!(names[0].starts_with("_c_") && names[0].contains("-item-"), "{names:?}");
            let (data, stat) = client.get_data(&created.path).expect("there");
            assert_eq!((data, stat.czxid), (b"x".to_vec(), created.zxid));
            client.delete(&created.path, Version::Any).expect("there");
        }
        proxy.wait_caught(2 * (round + 1));
    }
    assert_code(client.create_protected(op::Create::new("/none/x")), Code::NoNode);
    let bad = client.create_protected(op::Create::new("/q/../x"));
    assert!(matches!(bad, Err(Error::Invalid { .. })), "{bad:?}");
    let at_root = client.create_protected(op::Create::new("/x")).expect("made");
    assert!(at_root.path.starts_with("/_c_"), "{at_root:?}");
}

#[test]
fn protected_create_costs_one_round_trip_and_four_after_a_lost_answer() {
    let env = TestEnv::new();
    let proxy = env.proxy().near();
    let client = env.through(&proxy).connect().expect("serves");
    client.ensure_path("/q").expect("made");
    proxy.far();
    for (loses, trips) in [(false, 1), (true, 4)] {
        if loses {
            proxy.once(Way::ToClient, Pick::Op(ops::CREATE), 1, Act::LoseAndCut);
        }
        proxy.reset_counts();
        client.create_protected(item(CreateMode::Ephemeral)).expect("made");
        assert_eq!(proxy.counts().round_trips, trips, "{:?}", proxy.counts());
    }
}

#[test]
fn protected_node_of_a_session_that_ended_is_not_taken_for_ours() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let (client, session) = doomed(|| env.through(&proxy));
    client.ensure_path("/q").expect("made");
    proxy.once(Way::ToClient, Pick::Op(ops::CREATE), 1, Act::LoseAndCut);
    // The connection that there is stays.
    proxy.refuse();
    thread::scope(|scope| {
        let creating = scope.spawn(|| client.create_protected(item(CreateMode::Ephemeral)));
        proxy.wait_caught(1);
        await_children(&env, "/q", 1);
        expire(&proxy, env.chroot.server(), &session);
        let created = creating.join().expect("no panic").expect("made");
        let (_, stat) = client.get_data(&created.path).expect("there");
        assert_ne!(client.session_id(), session.id());
        assert_eq!(stat.ephemeral_owner, client.session_id());
        await_children(&env, "/q", 1);
    });
}

#[test]
fn guaranteed_delete_goes_on_after_its_error() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let client = env.through(&proxy).connect().expect("serves");
    let writer = env.client();
    let hurried = client.with_timeout(scaled(ms(100)));
    let make = || writer.create("/n", "", CreateMode::Persistent).expect("new");
    make();
    client.delete_guaranteed("/n", Version::Any).expect("there");
    assert_code(client.delete_guaranteed("/n", Version::Any), Code::NoNode);
    make();
    proxy.refuse();
    proxy.cut();
    let lost = hurried.delete_guaranteed("/n", Version::Any);
    assert!(matches!(&lost, Err(error) if error.is_connection()), "{lost:?}");
    assert!(writer.exists("/n").expect("answered").is_some());
    proxy.accept();
    let is_gone = |client: &Client| client.exists("/n").expect("answered").is_none();
    eventually("gone", patience(), || is_gone(&writer));
    // If the next cut lost the reply to that delete, its repetition would remove the new node.
    client.sync("/n").expect("behind the delete");
    // Not what was set meanwhile.
    make();
    proxy.refuse();
    proxy.cut();
    let lost = hurried.delete_guaranteed("/n", 0);
    assert!(matches!(&lost, Err(error) if error.is_connection()), "{lost:?}");
    writer.set_data("/n", "new", Version::Any).expect("there");
    proxy.accept();
    eventually("connected", patience(), || client.exists("/n").is_ok());
    client.sync("/n").expect("behind the delete");
    assert!(!is_gone(&writer));
}

#[test]
fn guaranteed_delete_goes_on_in_the_next_session_unless_it_is_pinned() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let (client, session) = doomed(|| env.through(&proxy));
    let writer = env.client();
    writer.create("/free", "", CreateMode::Persistent).expect("new");
    writer.create("/pinned", "", CreateMode::Persistent).expect("new");
    // The next session spares the nodes that are newer than the client's last contact.
    client.sync("/").expect("serves");
    let pinned = client.session().expect("there is one").with_timeout(scaled(ms(100)));
    let free = client.with_timeout(scaled(ms(100)));
    proxy.refuse();
    proxy.cut();
    pinned.delete_guaranteed("/pinned", Version::Any).expect_err("no connection");
    free.delete_guaranteed("/free", Version::Any).expect_err("no connection");
    expire(&proxy, env.chroot.server(), &session);
    let gone = |path: &str| writer.exists(path).expect("answered").is_none();
    eventually("gone", patience(), || gone("/free"));
    assert_ne!(client.session_id(), session.id());
    assert!(!gone("/pinned"));
}
