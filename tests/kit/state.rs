//! Looking at the state, changing it, and storing it.

use std::io::{self, ErrorKind};
use std::sync::{Arc, Mutex};
use std::time::{Duration, UNIX_EPOCH};

use zookeeper_blocking::recipes::Lock;
use zookeeper_blocking::testing::{Change, Ensemble, NodeKind, Record, Release, Server, WatchKind};
use zookeeper_blocking::{Acl, Code, CreateMode, EventKind, Loss, Permissions, Version};
use zookeeper_blocking::{digest_id, op};

use crate::fixtures::{LONG, connect, create, until};
use crate::support::raw::Raw;
use crate::support::wire::{self, Out};

#[test]
fn an_expiry_happens_at_the_server() {
    let server = Server::start().unwrap();
    let zk = connect(&server.connect_string());
    let guard = Lock::new(&zk, "/lock").unwrap().acquire().unwrap();
    let id = zk.session_id();
    assert_eq!(server.sessions()[0].ephemerals, [guard.path()]);
    server.expire(id).unwrap();
    assert!(server.children("/lock").unwrap().is_empty());
    assert_eq!(guard.wait_lost(LONG), Some(Loss::Expired));
    assert_eq!(server.expire(id).unwrap_err().kind(), ErrorKind::NotFound);
}

#[test]
fn expired_client_gets_the_events_of_its_own_nodes_unless_it_watches_their_children() {
    let servers = Ensemble::start(3).unwrap();
    for member in servers.members() {
        let zk = connect(&member.connect_string());
        let other = connect(&member.connect_string());
        for path in ["/plain", "/guarded"] {
            zk.create(path, "", CreateMode::Ephemeral).unwrap();
        }
        let watches = [
            (zk.watch_exists("/plain").unwrap().1, Some(EventKind::Deleted)),
            (zk.watch_data("/plain").unwrap().2, Some(EventKind::Deleted)),
            (zk.watch_children("/").unwrap().1, Some(EventKind::ChildrenChanged)),
            (other.watch_children("/guarded").unwrap().1, Some(EventKind::Deleted)),
            (zk.watch_children("/guarded").unwrap().1, None),
            (zk.watch_exists("/guarded").unwrap().1, None),
        ];
        servers.expire(zk.session_id()).unwrap();
        for (watch, expected) in watches {
            let event = watch.recv_timeout(LONG).unwrap();
            let kind = if event.is_end() { None } else { Some(event.kind) };
            assert_eq!(kind, expected, "{event:?}");
        }
    }
}

#[test]
fn containers_go_at_a_sweep() {
    for interval in [None, Some(Duration::from_millis(5))] {
        let server = Ensemble::builder().sweep_interval(interval).start().unwrap();
        let zk = server.client().unwrap();
        zk.create("/box", "", CreateMode::Container).unwrap();
        create(&zk, "/box/a");
        zk.delete("/box/a", Version::Any).unwrap();
        if interval.is_none() {
            assert_eq!(server.node("/box").unwrap().kind, NodeKind::Container);
            assert_eq!(server.sweep().unwrap(), 1);
        }
        until(&server, || server.node("/box").is_none());
    }
}

#[test]
fn a_sequence_goes_on_from_the_number_that_was_set() {
    let server = Server::start().unwrap();
    let zk = server.client().unwrap();
    assert_eq!(server.set_sequence("/q", 1).unwrap_err().kind(), ErrorKind::NotFound);
    create(&zk, "/q");
    server.set_sequence("/q", i32::MAX - 1).unwrap();
    let path = zk.create("/q/n", "", CreateMode::PersistentSequential).unwrap();
    assert_eq!(path, "/q/n2147483646");
}

#[test]
fn tree_watches_and_history_show_what_clients_did() {
    let server = Server::start().unwrap();
    let zk = server.client().unwrap();
    zk.create("/a", "data", CreateMode::Persistent).unwrap();
    zk.delete("/none", Version::Any).unwrap_err();
    let (_, stat, _watch) = zk.watch_data("/a").unwrap();

    let node = &server.tree()["/a"];
    assert_eq!((node.data.as_deref(), node.stat), (Some(&b"data"[..]), stat));
    let [watch] = &server.watches()[..] else { panic!("{:?}", server.watches()) };
    assert_eq!((watch.session, &*watch.path, watch.kind), (zk.session_id(), "/a", WatchKind::Data));
    let [_, created, refused] = &server.history()[..] else { panic!("{:?}", server.history()) };
    assert!(matches!(&created.changes[..], [Change::Create { path, .. }] if path == "/a"));
    assert_eq!((created.zxid, refused.code), (stat.czxid, Code::NoNode));
}

#[test]
fn no_write_has_a_time_before_it_was_sent() {
    for _ in 0..10 {
        let server = Server::start().unwrap();
        let mut raw = Raw::connect(server.address());
        for _ in 0..20 {
            let sent = UNIX_EPOCH.elapsed().unwrap().as_millis();
            raw.set("/", b"", -1).unwrap();
            let modified = server.node("/").unwrap().stat.modified();
            assert!(modified.duration_since(UNIX_EPOCH).unwrap().as_millis() >= sent);
        }
    }
}

#[test]
fn a_restore_goes_back_or_changes_nothing() {
    let server = Server::start().unwrap();
    create(&server.client().unwrap(), "/old");
    let (snapshot, tree) = (server.snapshot(), server.tree());
    create(&server.client().unwrap(), "/new");
    let cut_short = &snapshot[..snapshot.len() - 1];
    assert_eq!(server.restore(cut_short).unwrap_err().kind(), ErrorKind::InvalidData);
    assert!(server.node("/new").is_some());
    server.restore(&snapshot).unwrap();
    assert_eq!(server.tree(), tree);
    assert!(server.client().unwrap().exists("/new").unwrap().is_none());
}

/// The last snapshot and the transactions after it.
type Stored = Arc<Mutex<(Vec<u8>, Vec<Vec<u8>>)>>;

fn with_journal() -> (Ensemble, Stored) {
    let stored = Stored::default();
    let store = Arc::clone(&stored);
    let builder = Ensemble::builder().keep_history(false).journal(move |record| {
        match record {
            Record::Snapshot(bytes) => *store.lock().unwrap() = (bytes.to_vec(), Vec::new()),
            Record::Transaction(bytes) => store.lock().unwrap().1.push(bytes.to_vec()),
        }
        Ok(())
    });
    (builder.start().unwrap(), stored)
}

fn recovered(stored: &Stored) -> Ensemble {
    let (snapshot, transactions) = stored.lock().unwrap().clone();
    Ensemble::builder().recover(snapshot, transactions).start().unwrap()
}

#[test]
fn the_journal_has_each_write_when_it_is_answered() {
    let (server, stored) = with_journal();
    let zk = connect(&server.connect_string());
    zk.create("/mine", "", CreateMode::Ephemeral).unwrap();
    let snapshot = server.snapshot();
    assert_eq!(recovered(&stored).sessions()[0].ephemerals, ["/mine"]);
    for _ in 0..20 {
        zk.set_data("/mine", vec![7; 1_000_000], Version::Any).unwrap();
    }
    assert!(stored.lock().unwrap().1.len() < 5, "a snapshot has replaced the transactions");
    assert!(recovered(&stored).tree() == server.tree());
    assert!(server.history().is_empty());
    drop(zk);
    server.restore(&snapshot).unwrap();
    assert_eq!(recovered(&stored).node("/mine").unwrap().stat.version, 0);
}

#[test]
fn a_write_that_the_journal_refuses_is_never_answered() {
    let builder = Ensemble::builder().journal(|record| match record {
        Record::Transaction(bytes) if bytes.len() > 1_000 => Err(ErrorKind::StorageFull.into()),
        _ => Ok(()),
    });
    let server = builder.start().unwrap();
    let mut raw = Raw::connect(server.members()[0].address());
    let create = Out::new().string("/a").buffer(&[0; 2_000]).open_acl().i32(0);
    assert!(raw.call(wire::op::CREATE, &create.0).is_err());
    assert_eq!(server.wait_until(LONG, || false).unwrap_err().kind(), ErrorKind::StorageFull);
}

#[test]
fn settings_reach_the_server() {
    let builder = Ensemble::builder().release(Release::V3_8_0).ttl_nodes(false);
    let builder = builder.super_user(&digest_id("root", "secret")).session_timeouts(LONG..=LONG);
    assert!(!format!("{builder:?}").contains(&digest_id("root", "secret")));
    let server = builder.start().unwrap();
    let zk = server.client().unwrap();
    assert_eq!(zk.session_timeout(), LONG);
    assert_eq!(zk.server_version().unwrap().to_string(), "3.8.0");
    let error = zk.call(op::Create::new("/ttl").ttl(LONG)).unwrap_err();
    assert_eq!(error.code(), Some(Code::Unimplemented));

    let zk = server.client().unwrap();
    zk.call(op::Create::new("/a").acl([Acl::digest("a", "b", Permissions::ALL)])).unwrap();
    assert_eq!(zk.get_data("/a").unwrap_err().code(), Some(Code::NoAuth));
    zk.add_auth("digest", "root:secret").unwrap();
    zk.get_data("/a").unwrap();
}

#[test]
fn the_seed_decides_the_order_of_children() {
    let children = |seed| {
        let server = Ensemble::builder().seed(seed).start().unwrap();
        let zk = server.client().unwrap();
        (0..20).for_each(|n| create(&zk, &format!("/{n:02}")));
        zk.get_children("/").unwrap()
    };
    assert_eq!(children(1), children(1));
    assert_ne!(children(1), children(2));
    assert!(!children(0).is_sorted());
}

#[test]
fn a_start_that_fails_names_the_cause() {
    let builder = Ensemble::builder;
    let taken = Server::start().unwrap();
    let cases = [
        (builder().members(0), ErrorKind::InvalidInput, "1 to 9"),
        (builder().members(usize::MAX), ErrorKind::InvalidInput, "1 to 9"),
        (builder().addresses([taken.address()]).members(2), ErrorKind::InvalidInput, "addresses"),
        (builder().addresses([taken.address()]), ErrorKind::AddrInUse, "127.0.0.1:"),
        (builder().tick(Duration::ZERO), ErrorKind::InvalidInput, "tick"),
        (builder().tick(Duration::MAX), ErrorKind::InvalidInput, "tick"),
        (builder().session_timeouts(LONG..=Duration::ZERO), ErrorKind::InvalidInput, "timeout"),
        (builder().recover(b"junk".to_vec(), Vec::new()), ErrorKind::InvalidData, "snapshot"),
        (builder().journal(|_| Err(io::Error::other("no disk"))), ErrorKind::Other, "no disk"),
    ];
    for (builder, kind, words) in cases {
        let error = builder.start().unwrap_err();
        assert!(error.kind() == kind && error.to_string().contains(words), "{error:?}");
    }
}
