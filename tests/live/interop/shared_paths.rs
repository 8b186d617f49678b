//! The locks and elections of Curator and Kazoo in the table "Sharing a path" of
//! `guide::coming_from`. Their queues are in `curator_queues.rs` and `kazoo_queues.rs`.

use std::thread;

use zookeeper_blocking::recipes::{NameStyle, WriteLock};

use crate::fixtures::locks::TestEnv;
use crate::fixtures::nodes::await_children;
use crate::interop::both_orders::{Overlap, Peer, PeerMode, Recipe, overlap};
use crate::interop::curator::Curator;
use crate::interop::kazoo::Kazoo;

#[test]
#[ignore = "needs other client libraries; use scripts/test"]
fn recipes_of_curator_exclude_their_counterparts() {
    let env = TestEnv::new();
    let java = Curator::start(&env.chroot.connect_string());
    for (kind, recipe, style, expected) in [
        ("mutex", Recipe::Lock, NameStyle::Curator, Overlap::Never),
        ("mutex", Recipe::ReentrantLock, NameStyle::Curator, Overlap::Never),
        ("mutex", Recipe::Lock, NameStyle::Kazoo, Overlap::Never),
        ("mutex", Recipe::ReentrantLock, NameStyle::Kazoo, Overlap::Never),
        ("multi", Recipe::MultiLock, NameStyle::Kazoo, Overlap::Never),
        ("write", Recipe::WriteLock, NameStyle::Kazoo, Overlap::Never),
        ("read", Recipe::WriteLock, NameStyle::Kazoo, Overlap::IfPeerIsSecond),
        ("selector", Recipe::Lock, NameStyle::Kazoo, Overlap::Never),
        ("selector", Recipe::Election, NameStyle::Kazoo, Overlap::Never),
        ("multi", Recipe::MultiLock, NameStyle::Curator, Overlap::Never),
        ("read", Recipe::WriteLock, NameStyle::Curator, Overlap::Never),
        ("write", Recipe::ReadLock, NameStyle::Curator, Overlap::Never),
        ("write", Recipe::WriteLock, NameStyle::Curator, Overlap::Never),
        ("semaphore", Recipe::Semaphore, NameStyle::Curator, Overlap::Never),
        ("semaphore_mutex", Recipe::Semaphore, NameStyle::Curator, Overlap::Never),
        ("latch", Recipe::Election, NameStyle::Curator, Overlap::Never),
        ("latch", Recipe::Election, NameStyle::Kazoo, Overlap::Never),
        ("selector", Recipe::Lock, NameStyle::Curator, Overlap::Never),
        ("selector", Recipe::Election, NameStyle::Curator, Overlap::IfPeerIsSecond),
    ] {
        let found = overlap(&env, recipe, style, |path| curator_peer(&java, kind, path));
        assert_eq!(found, expected, "{kind} beside {recipe:?} in the style {style:?}");
    }
}

#[test]
#[ignore = "needs other client libraries; use scripts/test"]
fn recipes_of_kazoo_exclude_their_counterparts() {
    let env = TestEnv::new();
    let kazoo = Kazoo::start(&env.chroot.connect_string());
    for (kind, recipe, style, expected) in [
        ("lock", Recipe::Lock, NameStyle::Kazoo, Overlap::Never),
        ("lock", Recipe::Lock, NameStyle::Curator, Overlap::IfPeerIsSecond),
        ("read", Recipe::WriteLock, NameStyle::Kazoo, Overlap::Never),
        ("write", Recipe::ReadLock, NameStyle::Kazoo, Overlap::Never),
        ("write", Recipe::WriteLock, NameStyle::Kazoo, Overlap::Never),
        ("semaphore", Recipe::Semaphore, NameStyle::Kazoo, Overlap::Never),
        ("election", Recipe::Election, NameStyle::Kazoo, Overlap::Never),
        ("election", Recipe::Election, NameStyle::Curator, Overlap::IfPeerIsSecond),
    ] {
        let found = overlap(&env, recipe, style, |path| kazoo_peer(&kazoo, kind, path));
        assert_eq!(found, expected, "{kind} beside {recipe:?} in the style {style:?}");
    }
}

#[test]
#[ignore = "needs other client libraries; use scripts/test"]
fn downgrade_of_curator_lets_a_waiting_writer_in() {
    let env = TestEnv::new();
    let java = Curator::start(&env.chroot.connect_string());
    java.make("table", "rwlock", &["/table", "java"]);
    assert_eq!(java.ask("table", &["write"]), "done");
    let writer = WriteLock::new(&env.client(), "/table").expect("legal");
    let waiting = thread::spawn(move || writer.name_style(NameStyle::Curator).acquire());
    await_children(&env, "/table", 2);
    assert_eq!(java.ask("table", &["read"]), "done");
    assert_eq!(java.ask("table", &["end_write"]), "done");
    let _guard = waiting.join().expect("no panic").expect("acquired beside the reader");
    assert_eq!(java.ask("table", &["end_read"]), "done");
}

fn curator_peer<'a>(java: &'a Curator, kind: &str, path: &str) -> Peer<'a> {
    let (kind, mode, holds, release) = match kind {
        "latch" | "selector" => (kind, PeerMode::Waits, "leads", "close"),
        "read" => ("rwlock", PeerMode::Tries, "try_read", "end_read"),
        "write" => ("rwlock", PeerMode::Tries, "try_write", "end_write"),
        _ => (kind, PeerMode::Tries, "try", "release"),
    };
    // "1" is the identifier, or a semaphore's number of leases. An attempt takes up to 200 ms.
    java.make(path, kind, &[path, "1"]);
    let name = path.to_owned();
    let ask = move |verb| java.ask(&name, &[verb, "200", "1"]);
    let ask_again = ask.clone();
    Peer {
        mode,
        holds: Box::new(move || ask(holds).parse().expect("true or false")),
        release: Box::new(move || assert_eq!(ask_again(release), "done")),
    }
}

fn kazoo_peer<'a>(kazoo: &'a Kazoo, kind: &str, path: &str) -> Peer<'a> {
    let arguments = if kind == "semaphore" { vec![path, "peer", "1"] } else { vec![path, "peer"] };
    kazoo.make(path, kind, &arguments);
    let (mode, holds, release) = if kind == "election" {
        kazoo.begin(&["run", path]);
        (PeerMode::Waits, "leads", "stop")
    } else {
        (PeerMode::Tries, "try", "release")
    };
    let name = path.to_owned();
    let ask = move |verb| kazoo.ask(&[verb, &name]);
    let ask_again = ask.clone();
    Peer {
        mode,
        holds: Box::new(move || ask(holds).to_lowercase().parse().expect("True or False")),
        release: Box::new(move || drop(ask_again(release))),
    }
}
