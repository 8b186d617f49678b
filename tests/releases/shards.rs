//! The nodes and the assignment of `Shards`, as 0.4.0 has released them. Members of two releases
//! share a fleet during each upgrade, so never change the expected values.

use std::time::Duration;

use zookeeper_blocking::recipes::membership::{ShardMember, ShardsBuilder};
use zookeeper_blocking::recipes::{Shards, lock::Hold};
use zookeeper_blocking::testing::Server;
use zookeeper_blocking::{Client, CreateMode, Result, Version, op};

const LONG: Duration = Duration::from_secs(120);

fn shards(zk: &Client, name: &str) -> Shards {
    Shards::new(zk, "/shards", name).expect("legal")
}

fn join(member: ShardsBuilder) -> ShardMember {
    let work = |_: &str, hold: &Hold| -> Result<()> {
        hold.wait_stop(Duration::MAX);
        Ok(())
    };
    member.settle(Duration::ZERO).join(work).expect("joined")
}

#[track_caller]
fn await_items(server: &Server, member: &ShardMember, items: &[&str]) {
    let waited = server.wait_until(LONG, || member.items() == items);
    assert!(waited.is_ok(), "{:?}", member.items());
}

/// Starts these members in order. Each has a name and a number of items. The n-th digit of `owners`
/// is the index of the member that must get item n.
#[track_caller]
fn assert_assignment(members: &[(&str, usize)], owners: &str) {
    let server = Server::start().unwrap();
    let zk = server.client().unwrap();
    let start = |(name, count): &(&str, usize)| join(shards(&zk, name).items(0..*count));
    let members = Vec::from_iter(members.iter().map(start));
    let found = || {
        let shares = Vec::from_iter(members.iter().map(ShardMember::items));
        let owner = |item: usize| shares.iter().position(|share| share.contains(&item.to_string()));
        String::from_iter(
            (0..owners.len())
                .map(|item| owner(item).map_or_else(|| "-".into(), |it| it.to_string())),
        )
    };
    assert!(server.wait_until(LONG, || found() == owners).is_ok(), "{}", found());
}

#[test]
fn members_with_the_same_items_get_these_shares() {
    assert_assignment(&[("ann", 16), ("bob", 16), ("eve", 16)], "2112200212012100");
    // In these fleets, the bound on the load decides some items.
    assert_assignment(&[("zoë", 12), ("a@b", 12), ("東京", 12)], "020102021220");
    let names = Vec::from_iter((0..10).map(|number| format!("worker-{number}")));
    assert_assignment(
        &Vec::from_iter(names.iter().map(|name| (&**name, 64))),
        "9554796229287845941045581705027268567479966143426643886215892377",
    );
}

#[test]
fn members_with_different_items_get_these_shares() {
    // Only two members offer the last 16 items, which exceeds their bound.
    let deployment = [("old-1", 8), ("old-2", 8), ("old-3", 8), ("new-1", 24), ("new-2", 24)];
    assert_assignment(&deployment, "223343414433433444433333");
    // The older namesake gets only items that the newer one lacks, and `idle` does not count.
    assert_assignment(&[("ann", 16), ("bob", 16), ("ann", 12), ("idle", 0)], "1112222111211100");
}

#[test]
fn member_writes_these_nodes() -> Result<()> {
    let server = Server::start().unwrap();
    let zk = server.client()?.with_chroot("/app")?;
    zk.create_with_parents(op::Create::new("/tenants/acme"))?;
    let ann = join(shards(&zk, "ann").items(["2", "10"]));
    let bob = join(shards(&zk, "bob").children_of("/tenants"));
    await_items(&server, &ann, &["10", "2"]);
    await_items(&server, &bob, &["acme"]);

    let mut tokens = Vec::new();
    let mut nodes = Vec::new();
    for (path, node) in server.tree().into_iter().filter(|it| it.0.starts_with("/app/shards/")) {
        let data = String::from_utf8(node.data.unwrap_or_default()).unwrap();
        let (start, suffix) = path.split_once('@').unwrap_or((&path, ""));
        assert_eq!(node.stat.is_ephemeral(), !suffix.is_empty(), "{path}");
        if let Some((token, number)) = suffix.split_once('-') {
            assert_eq!(format!("{:016x}", u64::from_str_radix(token, 16).unwrap()), token);
            assert!(number.parse::<u64>().is_ok(), "{path}");
            tokens.push(token.to_owned());
        }
        nodes.push(format!("{start} {data}"));
    }
    let expected = [
        "/app/shards/claims ",
        "/app/shards/claims/10 ann",
        "/app/shards/claims/2 ann",
        "/app/shards/claims/acme bob",
        "/app/shards/members ",
        "/app/shards/members/ann items/10/2",
        "/app/shards/members/bob children/app/tenants",
    ];
    assert_eq!(nodes, expected);
    assert_eq!(tokens[..3], [3, 3, 4].map(|member| tokens[member].clone()));
    assert_ne!(tokens[3], tokens[4]);
    Ok(())
}

#[test]
fn member_shares_a_fleet_with_these_nodes() -> Result<()> {
    let items = ["a", "b", "c", "d", "e", "f"];
    for offer in ["items/a/b/c/d/e/f", "children/tenants"] {
        let server = Server::start().unwrap();
        let zk = server.client()?;
        let write = |path: String, data: &str| {
            zk.create_with_parents(op::Create::new(path).data(data).mode(CreateMode::Ephemeral))
        };
        for item in items {
            zk.ensure_path(&format!("/tenants/{item}"))?;
        }
        let oldest = write("/shards/claims/a@ffffffffffffffff-9".into(), "eve")?;
        let ann = join(shards(&zk, "ann").items(items));
        await_items(&server, &ann, &items[1..]);
        assert_eq!(ann.owners()?["a"], "eve");
        zk.delete(&oldest.path, Version::Any)?;
        await_items(&server, &ann, &items);

        // Ann gives up only the items that are assigned to Bob.
        write("/shards/members/bob@0123456789abcdef-2".into(), offer)?;
        for item in items {
            write(format!("/shards/claims/{item}@0123456789abcdef-3"), "bob")?;
        }
        await_items(&server, &ann, &["a", "c", "d"]);
    }
    Ok(())
}
