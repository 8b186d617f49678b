//! The ephemeral paths of a session must fit into the record that ends the session.

use zookeeper_blocking::testing::{self, Release};
use zookeeper_blocking::{Applied, Client, ClientBuilder, CreateMode, Error, Result, Version, op};

use crate::fixtures::clients::patience;
use crate::support::proxy::{Kind, Proxy, Way};
use crate::support::server::{Ensemble, Server};
use crate::support::wait::eventually;
use crate::support::wire;

/// So many paths of [`path`] fit into twice the servers' default limit, less 1 KiB.
const MAX_NODES: usize = 209;

/// Returns a path that takes 10,004 bytes of the record.
fn path(n: usize) -> String {
    format!("/{n:09999}")
}

fn node(n: usize) -> op::Create<'static> {
    op::Create::new(path(n)).mode(CreateMode::Ephemeral)
}

fn builder(servers: &str) -> ClientBuilder {
    Client::builder(servers).call_timeout(3 * patience())
}

/// Creates nodes until one is refused, and returns the number of nodes.
#[track_caller]
fn fill(mut create: impl FnMut(usize) -> Result<()>) -> usize {
    let refused = (0..2 * MAX_NODES).find_map(|n| Some((n, create(n).err()?)));
    let (count, error) = refused.expect("a create is refused");
    assert!(matches!(error, Error::Invalid { .. }) && error.applied() == Applied::No, "{error}");
    assert!(error.to_string().contains("too many ephemeral nodes"));
    count
}

#[test]
fn each_way_to_create_is_refused_at_the_limit() -> Result<()> {
    let server = Server::start();
    let ways: [fn(&Client, usize) -> Result<()>; 5] = [
        |zk, n| {
            let parent = op::Create::new("/container").mode(CreateMode::Container);
            zk.submit_all([parent, node(n)])?.wait().remove(1).map(drop)
        },
        |zk, n| zk.call(node(n)).map(drop),
        |zk, n| zk.transaction().op(node(n)).commit().map(drop),
        |zk, n| zk.submit_all([node(n)])?.try_for_each(|created| created.map(drop)),
        |zk, n| zk.write_many([node(n)]).remove(0).map(drop),
    ];
    for (create, merges) in ways.into_iter().zip([true, false].into_iter().cycle()) {
        let zk = builder(&server.connect_string()).merge_reads(merges).connect()?;
        assert_eq!(fill(|n| create(&zk, n)), MAX_NODES);
        zk.ensure_path("/persistent")?;
        zk.delete(&path(0), Version::Any)?;
        create(&zk, 0)?;
        zk.close_timeout(patience())?;
    }
    Ok(())
}

#[test]
fn attached_session_counts_the_nodes_that_it_has() -> Result<()> {
    let server = Server::start();
    let first = builder(&server.connect_string()).connect()?;
    (1..=100).try_for_each(|n| first.call(node(1_000 + n)).map(drop))?;
    let zk = builder(&server.connect_string()).attach(first.detach()?).connect()?;
    assert_eq!(fill(|n| zk.call(node(n)).map(drop)), MAX_NODES - 100);
    Ok(())
}

#[test]
fn deleted_nodes_do_not_count_and_the_order_stays() -> Result<()> {
    let server = Server::start();
    let proxy = Proxy::start(server.address());
    let zk = builder(&proxy.connect_string()).connect()?;
    let mut pending = Vec::new();
    for n in 0..3 * MAX_NODES {
        pending.push((zk.submit(node(n))?, zk.submit(op::Delete::new(path(n)))?));
    }
    for (created, deleted) in pending {
        created.wait()?;
        deleted.wait()?;
    }
    let measurement = (Way::ToServer, Kind::Op(wire::op::GET_EPHEMERALS));
    assert_eq!(proxy.seen().iter().filter(|it| (it.way, it.kind) == measurement).count(), 2);
    Ok(())
}

#[test]
fn raised_limit_and_old_servers_allow_more() -> Result<()> {
    for (release, max_request) in [(Release::V3_9, 4 << 20), (Release::V3_4, 1 << 20)] {
        let server = testing::Ensemble::builder().release(release).start().expect("starts");
        let zk = builder(&server.connect_string()).max_request(max_request).connect()?;
        (0..MAX_NODES + 50).try_for_each(|n| zk.call(node(n)).map(drop))?;
    }
    Ok(())
}

#[test]
#[ignore = "needs Apache's server, which reads its log; use scripts/test"]
fn three_servers_start_again_after_a_session_at_the_limit() -> Result<()> {
    let servers = Ensemble::start(3);
    let zk = builder(&servers.connect_string()).connect()?;
    fill(|n| zk.call(node(n)).map(drop));
    // Short paths take the room that is left.
    fill(|n| zk.create(&format!("/{n:0100}"), "", CreateMode::Ephemeral).map(drop));
    zk.close_timeout(patience())?;
    servers.nodes().iter().for_each(|node| node.kill());
    servers.nodes().iter().for_each(|node| node.launch());
    servers.wait_ready();
    for node in servers.nodes() {
        let zk = builder(&node.connect_string()).connect()?;
        let is_empty = || zk.get_children("/").is_ok_and(|names| names == ["zookeeper"]);
        eventually("the session has ended", 3 * patience(), is_empty);
    }
    Ok(())
}
