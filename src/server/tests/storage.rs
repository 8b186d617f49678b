//! Snapshots and the journal.

use super::*;

/// A world whose journal has each kind of node, and a snapshot from the middle of it.
fn recorded() -> (World, Client, Vec<u8>) {
    let mut w = World::new(Settings { report_commits: true, ..Settings::default() });
    let a = w.connect(1);
    w.ok(&a, &create("/c", CONTAINER));
    w.ok(&a, &create("/c/e", EPHEMERAL | SEQUENTIAL));
    w.ok(&a, &create_ttl("/t", 5));
    let snapshot = w.zk.snapshot();
    w.pass(7);
    w.ok(&a, &set("/t", "data"));
    w.zk.set_sequence("/c", 77, w.now).unwrap();
    assert_eq!(w.ask(&a, &delete("/c")), ["NotEmpty"]);
    (w, a, snapshot)
}

#[test]
fn a_new_server_continues_from_the_journal_with_or_without_a_snapshot() {
    let (old, a, snapshot) = recorded();
    for snapshot in [None, Some(&snapshot[..])] {
        let mut w = World::of(1);
        w.zk.restore(snapshot, old.journal.iter().map(Vec::as_slice), w.now).unwrap();
        assert_eq!((w.zk.tree(), w.zk.zxid()), (old.zk.tree(), old.zk.zxid()));
        assert_ne!(w.connect(1).session(), a.session());
        let a = w.reconnect(1, &a);
        assert_eq!(w.ok(&a, &create("/c/e", EPHEMERAL | SEQUENTIAL)).text(), "/c/e0000000077");
        w.pass(60_000);
        assert_eq!(w.zk.children("/").unwrap(), ["zookeeper"]);
    }
}

#[test]
fn an_earlier_state_turns_away_the_clients_that_saw_a_later_one() {
    let (mut w, a, snapshot) = recorded();
    let seen = w.zk.zxid();
    w.zk.restore(Some(&snapshot), [], w.now).unwrap();
    assert_eq!(w.summaries(&a), ["closed"]);
    assert!(w.try_connect(1, &hello(Some(&a), seen, false)).is_none());
    assert_eq!(w.zk.node("/t").unwrap().stat.version, 0);
}

#[test]
fn a_gap_or_another_version_is_named_and_changes_nothing() {
    let (mut w, a, mut snapshot) = recorded();
    let error = w.zk.restore(None, [&w.journal[0][..], &w.journal[2]], w.now).unwrap_err();
    assert!(error.to_string().ends_with("2: the transactions between 0x1 and 0x3 are missing"));
    snapshot[7] = 2;
    let error = w.zk.restore(Some(&snapshot), [], w.now).unwrap_err();
    assert!(error.to_string().contains("has version 2"));
    assert_eq!(w.ok(&a, &get("/t")).text(), "data");
}

#[test]
fn a_damaged_snapshot_is_refused_or_gives_a_server_that_works() {
    let (_, _, snapshot) = recorded();
    for at in 0..snapshot.len() {
        let mut w = World::of(3);
        assert!(w.zk.restore(Some(&snapshot[..at]), [], w.now).is_err());
        let mut damaged = snapshot.clone();
        damaged[at] ^= 0x41;
        if w.zk.restore(Some(&damaged), [], w.now).is_ok() {
            w.pass(200_000);
            let a = w.connect(1);
            w.ok(&a, &sync());
        }
    }
}

/// Files of an earlier release must stay readable, so these bytes never change.
#[test]
fn version_1_of_the_format_stays_as_it_is() {
    let (w, _, snapshot) = recorded();
    let hash = sha1_smol::Sha1::from([snapshot, w.journal.concat()].concat()).digest();
    assert_eq!(hash.to_string(), "f16f83020e14ec1ab4c7dfa511c8443d6d5d6b5f");
}
