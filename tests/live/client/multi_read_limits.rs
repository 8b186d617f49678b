//! Reads under the limits for `multiRead` that Apache documents for 3.9.7. A proxy imitates them.

use std::collections::BTreeSet;

use zookeeper_blocking::recipes::Lock;
use zookeeper_blocking::{Client, Code, CreateMode, Error, op};

use crate::fixtures::clients::{builder, client, patience, through};
use crate::support::proxy::Proxy;
use crate::support::server::{Chroot, fresh_chroot};
use crate::support::wait::eventually;
use crate::support::wire::code;

const NODES: u8 = 40;
const NODE_LEN: usize = 1000;

/// The most reads, and the most bytes of a reply. Either limit allows only two of the nodes.
const LIMITS: [(usize, usize); 2] = [(2, usize::MAX), (usize::MAX, 3 * NODE_LEN)];

fn chroot_with_nodes() -> Chroot {
    let chroot = fresh_chroot();
    let zk = client(&chroot);
    for n in 0..NODES {
        zk.create(&format!("/{n}"), vec![n; NODE_LEN], CreateMode::Persistent).expect("empty");
    }
    chroot
}

fn limited_proxy(chroot: &Chroot, (max_reads, max_bytes): (usize, usize)) -> Proxy {
    let proxy = Proxy::start(chroot.server().address());
    proxy.limit_multi_reads(max_reads, max_bytes);
    proxy
}

/// Returns on how many connections the proxy has refused a `multiRead`.
fn refused_connections(proxy: &Proxy) -> usize {
    let refusals = proxy.seen().into_iter().filter(|seen| seen.err == code::BAD_ARGUMENTS);
    refusals.map(|seen| seen.link).collect::<BTreeSet<_>>().len()
}

/// Reads all nodes at once. Returns false if a read has lost its connection.
fn read_all(zk: &Client) -> bool {
    let reads = zk.get_many((0..NODES).map(|n| format!("/{n}"))).expect("valid paths");
    let mut is_whole = true;
    for (n, read) in (0..).zip(reads) {
        match read {
            Ok((data, _)) => assert_eq!(data, [n; NODE_LEN]),
            Err(Error::ConnectionLoss { .. }) => is_whole = false,
            Err(error) => panic!("{error}"),
        }
    }
    is_whole
}

/// Reads until the proxy has refused merged reads. All later reads must work.
fn read_beyond_the_limits(zk: &Client, proxy: &Proxy) {
    eventually("merged reads are refused", patience(), || {
        read_all(zk);
        refused_connections(proxy) > 0
    });
    for _ in 0..10 {
        assert!(read_all(zk));
    }
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn plain_reads_work_after_one_reconnect_for_each_server() {
    let chroot = chroot_with_nodes();
    for limits in LIMITS {
        let proxies = [(); 3].map(|()| limited_proxy(&chroot, limits));
        let hosts = proxies.each_ref().map(Proxy::connect_string).join(",");
        proxies[1..].iter().for_each(Proxy::refuse);
        let zk = builder(&format!("{hosts}{}", chroot.path())).connect().expect("serves");
        let session_id = zk.session_id();
        // In the second round, the client remembers each server.
        for connections in [2, 3] {
            for proxy in &proxies {
                proxy.accept();
                eventually("the client has moved", patience(), || zk.sync("/").is_ok());
                read_beyond_the_limits(&zk, proxy);
                assert_eq!(refused_connections(proxy), 1);
                assert_eq!(proxy.counts().to_server.handshakes, connections);
                proxy.refuse();
                proxy.cut();
            }
        }
        assert_eq!(zk.session_id(), session_id);
    }
}

#[test]
fn holder_keeps_its_guard() {
    let chroot = chroot_with_nodes();
    for limits in LIMITS {
        let proxy = limited_proxy(&chroot, limits);
        let zk = through(&proxy, &chroot).connect().expect("serves");
        let lock = Lock::new(&zk, "/lock").expect("a valid path");
        let guard = lock.acquire_timeout(patience()).expect("it is free");
        assert!(guard.is_held());
        read_beyond_the_limits(&zk, &proxy);
        assert_eq!(proxy.counts().to_server.handshakes, 2);
        assert!(guard.is_held());
        guard.release().expect("it is held");
    }
}

#[test]
fn explicit_multi_read_gets_the_refusal_without_a_reconnect() {
    let chroot = chroot_with_nodes();
    let multi_read =
        |count| (0..count).fold(op::MultiRead::new(), |all, n| all.get_data(format!("/{n}")));
    for limits in LIMITS {
        let proxy = limited_proxy(&chroot, limits);
        let zk = through(&proxy, &chroot).connect().expect("serves");
        let error = zk.call(multi_read(3)).expect_err("beyond the limit");
        assert_eq!(error.code(), Some(Code::BadArguments), "{error}");
        assert_eq!(zk.call(multi_read(2)).expect("within the limit").len(), 2);
        assert_eq!(proxy.counts().to_server.handshakes, 1);
        // The client still merges plain reads.
        proxy.reset_counts();
        read_beyond_the_limits(&zk, &proxy);
    }
}

#[test]
fn refusal_with_more_results_than_the_client_accepts_is_too_large() {
    let chroot = chroot_with_nodes();
    let proxy = limited_proxy(&chroot, (usize::MAX, 10 * NODE_LEN));
    let zk = through(&proxy, &chroot).max_reply(5 * NODE_LEN).connect().expect("serves");
    let all = (0..NODES).fold(op::MultiRead::new(), |all, n| all.get_data(format!("/{n}")));
    let error = zk.call(all).expect_err("beyond the limit");
    assert!(matches!(error, Error::TooLarge { .. }), "{error}");
    zk.get_data("/0").expect("there");
    assert_eq!(proxy.counts().to_server.handshakes, 1);
}
