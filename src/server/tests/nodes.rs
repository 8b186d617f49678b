//! The rules for nodes that depend on time, the seed, the release or a command.

use super::*;
use crate::proto::acl::{Permissions, digest_id};

fn world(settings: Settings) -> (World, Client) {
    let mut w = World::new(settings);
    let client = w.connect(1);
    (w, client)
}

fn login(credentials: &str) -> Op {
    op(OpCode::Auth, |w| {
        w.i32(0);
        w.string("digest");
        w.string(credentials);
    })
}

#[test]
fn the_seed_decides_the_order_of_children() {
    let order = |seed| {
        let (mut w, a) = world(Settings { seed, ..Settings::default() });
        for _ in 0..20 {
            w.ok(&a, &create("/", SEQUENTIAL));
        }
        let reply = w.ok(&a, &read(OpCode::GetChildren, "/", false));
        reply.reply().1.vector(4, Reader::string).unwrap()
    };
    assert_eq!(order(1), order(1));
    assert_ne!(order(1), order(2));
    assert!(!order(0).is_sorted());
}

#[test]
fn sweeps_take_used_containers_and_old_ttl_nodes() {
    let (mut w, a) = world(Settings::default());
    for path in ["/unused", "/outer", "/outer/inner", "/outer/inner/child"] {
        w.ok(&a, &create(path, CONTAINER));
    }
    w.ok(&a, &create_ttl("/ttl", 70_000));
    w.ok(&a, &delete("/outer/inner/child"));
    w.pass(60_000);
    assert_eq!(w.zk.children("/").unwrap(), ["outer", "ttl", "unused", "zookeeper"]);
    assert_eq!(w.zk.sweep(w.now), Ok(1));
    w.pass(60_000);
    assert_eq!(w.zk.children("/").unwrap(), ["unused", "zookeeper"]);
}

#[test]
fn the_sequence_counter_sticks_at_its_end() {
    let (mut w, a) = world(Settings::default());
    w.zk.set_sequence("/", i32::MAX - 1, w.now).unwrap();
    assert_eq!(w.ok(&a, &create("/n", SEQUENTIAL)).text(), "/n2147483646");
    assert_eq!(w.ok(&a, &create("/n", SEQUENTIAL)).text(), "/n2147483647");
    assert_eq!(w.ask(&a, &create("/n", SEQUENTIAL)), ["NodeExists"]);
}

#[test]
fn a_multi_sees_its_own_changes_and_leaves_none_if_it_fails() {
    let (mut w, a) = world(Settings::default());
    w.ok(&a, &with_number(OpCode::AddWatch, "/", 1));
    let mut ops =
        vec![create("/a", 0), create("/a/b", 0), set("/a", ""), delete("/a"), delete("/a/b")];
    let tree = w.zk.tree();
    let zxid = w.zk.zxid();
    let reply = w.ok(&a, &multi(OpCode::Multi, &ops));
    let results = crate::proto::multi::decode_results(reply.reply().1.rest()).unwrap();
    assert_eq!(crate::proto::multi::find_refused_op(&results), Some((3, Code::NotEmpty)));
    assert_eq!((w.zk.tree(), w.zk.zxid()), (tree, zxid + 1));
    ops.swap(3, 4);
    assert_eq!(
        w.ask(&a, &multi(OpCode::Multi, &ops)),
        ["event 1 /a", "event 1 /a/b", "event 3 /a", "event 2 /a/b", "event 2 /a", "Ok"]
    );
}

#[test]
fn acls_know_digests_addresses_and_the_super_user() {
    let super_digest = Some(digest_id("root", "secret").into());
    let (mut w, a) = world(Settings { super_digest, ..Settings::default() });
    let own = create_as(OpCode::Create, "/own", &[Acl::creator_all()], 0);
    assert_eq!(w.ask(&a, &own), ["InvalidAcl"]);
    w.ok(&a, &login("ann:pw"));
    w.ok(&a, &own);
    assert_eq!(w.zk.node("/own").unwrap().acl, [Acl::digest("ann", "pw", Permissions::ALL)]);
    for (path, network) in [("/near", "10.1.0.0/16"), ("/far", "10.1.2.2")] {
        w.ok(&a, &create_as(OpCode::Create, path, &[Acl::ip(network, Permissions::READ)], 0));
    }
    let a = w.reconnect(1, &a);
    let reads =
        |w: &mut World| ["/own", "/near", "/far"].map(|path| w.ask(&a, &get(path)).concat());
    assert_eq!(reads(&mut w), ["NoAuth", "Ok", "NoAuth"]);
    w.ok(&a, &login("root:secret"));
    assert_eq!(reads(&mut w), ["Ok"; 3]);
}

#[test]
fn the_release_decides_whether_watches_and_exists_show_unreadable_nodes() {
    let hidden = create_as(OpCode::Create, "/a", &[Acl::world(Permissions::WRITE)], 0);
    let exists = read(OpCode::Exists, "/a", true);
    for (release, expected) in [
        (Release::V3_9, &["Ok", "NoAuth"][..]),
        (Release::V3_8_0, &["Ok", "Ok"]),
        (Release::V3_4, &["event 1 /a", "Ok", "Ok"]),
    ] {
        let (mut w, a) = world(Settings { release, ..Settings::default() });
        assert_eq!(w.ask(&a, &exists), ["NoNode"]);
        assert_eq!([w.ask(&a, &hidden), w.ask(&a, &exists)].concat(), expected);
    }
}

#[test]
fn release_3_4_refuses_later_operations_and_closes() {
    let (mut w, a) = world(Settings { release: Release::V3_4, ..Settings::default() });
    assert_eq!(w.zk.children("/zookeeper").unwrap(), ["quota"]);
    assert_eq!(w.ask(&a, &create("/zookeeper/config", 1)), ["BadArguments"]);
    assert_eq!(w.ask(&a, &create("/a", CONTAINER)), ["Unimplemented", "closed"]);
    assert_eq!(w.log, ["the operation CreateContainer is not implemented in 3.4.14"]);
}

#[test]
fn the_operations_of_a_request_are_listed_for_faults() {
    let frame = multi(OpCode::Multi, &[create("/a", 0), delete("/b")]).frame(1);
    assert_eq!(
        opcodes_and_paths(&frame),
        [(14, String::new()), (1, "/a".into()), (2, "/b".into())]
    );
    assert_eq!(opcodes_and_paths(&get("/c").frame(1)), [(4, "/c".into())]);
    assert_eq!(opcodes_and_paths(b"srvr"), []);
}
