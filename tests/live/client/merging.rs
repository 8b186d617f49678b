//! Reads of many callers, which are merged on their way, beside writes, refusals and large nodes.

use std::sync::atomic::{AtomicU32, Ordering};
use std::thread;

use zookeeper_blocking::{Acl, Client, Code, CreateMode, Permissions, Version, op};

use crate::fixtures::clients::{builder, client};
use crate::support::server::{Server, fresh_chroot};

#[test]
#[ignore = "takes long; use scripts/test"]
fn each_caller_in_a_crowd_reads_what_it_would_read_alone() {
    const THREADS: u32 = 48;
    let chroot = fresh_chroot();
    let zk = client(&chroot);
    zk.create("/large", vec![b'l'; 1_000_000], CreateMode::Persistent).expect("an empty server");
    let secret = Acl::digest("owner", "password", Permissions::ALL);
    zk.call(op::Create::new("/private").acl([secret])).expect("an empty server");
    // The last value that was surely written to each node.
    let written: Vec<AtomicU32> = (0..THREADS).map(|_| AtomicU32::new(0)).collect();
    for n in 0..THREADS {
        zk.create(&format!("/n{n}"), "0", CreateMode::Persistent).expect("an empty server");
    }
    let value = |path: &str| -> u32 {
        let (data, _) = zk.get_data(path).expect("there");
        String::from_utf8(data).expect("a number").parse().expect("a number")
    };
    thread::scope(|scope| {
        for n in 0..THREADS {
            let (zk, written) = (&zk, &written);
            scope.spawn(move || {
                let own = format!("/n{n}");
                for round in 1..=60 {
                    if round % 10 == n % 10 {
                        zk.set_data(&own, round.to_string(), Version::Any).expect("there");
                        written[n as usize].store(round, Ordering::SeqCst);
                    }
                    assert_eq!(value(&own), written[n as usize].load(Ordering::SeqCst));
                    // All of this client's requests take effect in one order.
                    let other = (n + round) % THREADS;
                    let before = written[other as usize].load(Ordering::SeqCst);
                    assert!(value(&format!("/n{other}")) >= before);
                    match n {
                        0 if round % 8 == 0 => {
                            assert_eq!(zk.get_data("/large").expect("there").0.len(), 1_000_000);
                        }
                        1 => {
                            let refused = zk.get_data("/private").expect_err("of somebody else");
                            assert_eq!(refused.code(), Some(Code::NoAuth), "{refused}");
                        }
                        2 => {
                            let error = zk.get_data("/none").expect_err("no such node");
                            assert_eq!(error.code(), Some(Code::NoNode));
                            assert_eq!(error.at().map(|at| &*at.path), Some("/none"));
                        }
                        3 => assert_eq!(zk.get_children("/n3").expect("there"), [""; 0]),
                        _ => {}
                    }
                }
            });
        }
    });
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn nodes_that_are_large_beyond_expectation_arrive_together() {
    let chroot = fresh_chroot();
    let zk = client(&chroot);
    for n in 0..40 {
        zk.create(&format!("/{n}"), vec![n; 900_000], CreateMode::Persistent).expect("empty");
    }
    // This client has not seen a large reply yet, and asks for all at once.
    let fresh = builder(&chroot.connect_string()).max_reply(1_000_000).connect().expect("serves");
    let all = fresh.get_many((0..40).map(|n| format!("/{n}"))).expect("sound");
    for (n, read) in all.into_iter().enumerate() {
        assert!(read.expect("there").0 == vec![n as u8; 900_000]);
    }
    let strict = builder(&chroot.connect_string()).max_reply(100_000).connect().expect("serves");
    zk.create("/small", "s", CreateMode::Persistent).expect("empty");
    let both = strict.get_many(["/small", "/1", "/small"]).expect("sound");
    assert!(both[0].is_ok() && both[1].is_err() && both[2].is_ok(), "{both:?}");
}

/// The server has a heap of 256 MB, and survives each of these with single reads.
#[test]
#[ignore = "takes long; use scripts/test"]
fn server_survives_merged_reads_of_nodes_that_have_grown() {
    for (nodes, times) in [(2, 64), (50, 1)] {
        let server = Server::start();
        let zk = Client::connect(&server.connect_string()).expect("serves").with_timeout(None);
        let paths: Vec<_> = (0..nodes).map(|n| format!("/{n}")).collect();
        let reads = || paths.iter().cycle().take(nodes * times);
        for path in &paths {
            zk.create(path, "x", CreateMode::Persistent).expect("an empty server");
        }
        for _ in 0..30 {
            zk.get_many(reads()).expect("serves");
        }
        for path in &paths {
            zk.set_data(path, vec![7; 1_000_000], Version::Any).expect("there");
        }
        let pending: Vec<_> = reads().map(|path| zk.submit(op::GetData::new(path))).collect();
        for read in pending {
            let read = read.expect("room").wait();
            let (data, _) = read.unwrap_or_else(|error| panic!("{nodes} nodes: {error}"));
            assert_eq!(data.len(), 1_000_000);
        }
    }
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn credentials_do_not_overtake_requests_that_wait_behind_merged_reads() {
    let chroot = fresh_chroot();
    let zk = client(&chroot);
    for path in ["/a", "/b"] {
        zk.create(path, "", CreateMode::Persistent).expect("empty");
    }
    for round in 0..10 {
        let zk = client(&chroot);
        // The client learns that the server is near.
        (0..50).for_each(|_| drop(zk.get_data("/a")));
        let read = |n: usize| zk.submit(op::GetData::new(["/a", "/b"][n % 2])).expect("room");
        let _reads: Vec<_> = (0..600).map(read).collect();
        let who = zk.submit(op::WhoAmI::new()).expect("room");
        zk.add_auth("digest", "later:secret").expect("accepted");
        let who = format!("{:?}", who.wait().expect("answered"));
        assert!(!who.contains("later"), "round {round}: {who}");
    }
}
