//! `Shards`: each item has one owner, and only the items that move stop. The times are tested in
//! `timing`, and the assignment in `releases`.

use std::collections::BTreeMap;
use std::sync::mpsc::channel;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use zookeeper_blocking::recipes::membership::{MemberShare, ShardMember, ShardsBuilder};
use zookeeper_blocking::recipes::{Partitioner, Shards, lock::Hold};
use zookeeper_blocking::{
    Acl, Client, Code, CreateMode, Error, Loss, Permissions, Result, Version, op,
};

use crate::fixtures::clients::{doomed, expire, patience};
use crate::fixtures::locks::{TestEnv, assert_code, ms};
use crate::fixtures::nodes::{assert_ours, await_children, children, we};
use crate::fixtures::shards::{CLAIMS, Ledger, MEMBERS, shards};
use crate::support::wait::eventually;

fn eager(zk: &Client, name: &str, count: usize) -> ShardsBuilder {
    shards(zk, name).items(0..count).settle(Duration::ZERO)
}

#[track_caller]
fn assert_invalid<T: std::fmt::Debug>(result: Result<T>, words: &str) {
    let is_named = |error: &Error| error.to_string().contains(words);
    assert!(matches!(&result, Err(error @ Error::Invalid { .. }) if is_named(error)), "{result:?}");
}

#[test]
fn join_and_leave_stop_only_the_items_that_move() -> Result<()> {
    let env = TestEnv::new();
    let ledger = Ledger::with_last_step(ms(10));
    let ann = ledger.join(&env.client(), "ann", 16);
    let bob = ledger.join(&env.client(), "bob", 16);
    ledger.await_shares(&[("ann", 7), ("bob", 9)]);
    let earlier_runs = ledger.runs().len();

    let eve = ledger.join(&env.client(), "eve", 16);
    ledger.await_shares(&[("ann", 5), ("bob", 5), ("eve", 6)]);
    assert_eq!(ledger.runs().len(), earlier_runs + 6);
    assert_eq!(eve.owners()?, ledger.working());

    bob.close()?;
    ledger.await_shares(&[("ann", 7), ("eve", 9)]);
    assert_eq!(ledger.runs().len(), earlier_runs + 6 + 5);
    assert!(ledger.handoffs().iter().all(|(old, _)| old.loss.is_none()));
    assert_eq!([ann.items().len(), eve.items().len()], [7, 9]);

    ann.close()?;
    eve.close()?;
    assert_eq!(ledger.working(), BTreeMap::new());
    Ok(())
}

#[test]
fn close_returns_when_the_servers_have_deleted_the_nodes() -> Result<()> {
    let env = TestEnv::new();
    let zk = env.client();
    let ledger = Ledger::with_last_step(ms(10));
    let ann = ledger.join_as("ann", eager(&zk, "ann", 16));
    ledger.await_shares(&[("ann", 16)]);
    ann.close()?;
    assert_eq!([zk.get_children(MEMBERS)?, zk.get_children(CLAIMS)?], [[""; 0]; 2]);
    Ok(())
}

#[test]
fn former_owner_cannot_write_even_after_the_item_has_returned_to_its_member() -> Result<()> {
    let env = TestEnv::new();
    let zk = env.client();
    let ledger = Ledger::default();
    let _ann = ledger.join_as("ann", eager(&zk, "ann", 4));
    ledger.await_shares(&[("ann", 4)]);
    let bob = ledger.join(&zk, "bob", 4);
    ledger.await_shares(&[("ann", 1), ("bob", 3)]);
    bob.close()?;
    ledger.await_shares(&[("ann", 4)]);

    let runs = Vec::from_iter(ledger.runs().into_iter().filter(|run| run.item == "0"));
    let mut outcomes = Vec::new();
    for run in &runs {
        assert_eq!(run.sequencer.lock_path(), format!("{}{CLAIMS}/0", env.chroot.path()));
        let write = run.sequencer.transaction(&zk)?.set_data("/shards", "", Version::Any);
        outcomes.push((&*run.name, write.commit().map(drop).map_err(|error| error.is_lost())));
    }
    assert_eq!(outcomes, [("ann", Err(true)), ("bob", Err(true)), ("ann", Ok(()))]);
    Ok(())
}

#[test]
fn children_start_and_stop_as_they_come_and_go_and_leave_no_nodes() -> Result<()> {
    let env = TestEnv::new();
    let zk = env.client();
    let ledger = Ledger::default();
    // The members agree on the parent, although their chroots differ.
    let inner = Shards::new(&env.client().with_chroot("/app")?, "/shards", "ann")?;
    let outer = Shards::new(&zk, "/app/shards", "bob")?;
    let _ann = ledger.join_as("ann", inner.children_of("/tenants"));
    let _bob = ledger.join_as("bob", outer.children_of("/app/tenants"));
    for _ in 0..2 {
        for tenant in 0..4 {
            zk.ensure_path(&format!("/app/tenants/{tenant}"))?;
        }
        ledger.await_shares(&[("ann", 1), ("bob", 3)]);
        zk.delete("/app/tenants/0", Version::Any)?;
        eventually("one has stopped", patience(), || ledger.working().keys().eq(["1", "2", "3"]));
        zk.delete_recursive("/app/tenants")?;
        ledger.await_shares(&[]);
        await_children(&env, "/app/shards/claims", 0);
    }
    Ok(())
}

#[test]
fn item_that_only_some_members_offer_runs_while_one_of_them_is_left() -> Result<()> {
    let env = TestEnv::new();
    let ledger = Ledger::default();
    let _old = ledger.join(&env.client(), "ann", 8);
    let new = ledger.join(&env.client(), "bob", 16);
    ledger.await_shares(&[("ann", 5), ("bob", 11)]);
    new.close()?;
    ledger.await_shares(&[("ann", 8)]);
    Ok(())
}

#[test]
fn member_whose_session_expires_joins_again_and_gets_its_share_back() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let (zk, session) = doomed(|| env.through(&proxy));
    let ledger = Ledger::default();
    let _members = [ledger.join(&zk, "ann", 4), ledger.join(&env.client(), "bob", 4)];
    ledger.await_shares(&[("ann", 1), ("bob", 3)]);
    let before = ledger.runs().len();
    expire(&proxy, env.chroot.server(), &session);
    let is_back = || ledger.runs()[before..].iter().any(|it| it.name == "ann" && it.end.is_none());
    eventually("ann works again", patience(), is_back);
    ledger.await_shares(&[("ann", 1), ("bob", 3)]);
    assert!(ledger.runs()[before..].iter().all(|run| run.item == "3"));
}

#[test]
fn deleted_claim_is_reported_to_its_work_and_the_item_starts_again() -> Result<()> {
    let env = TestEnv::new();
    let zk = env.client();
    let ledger = Ledger::default();
    let _ann = ledger.join_as("ann", eager(&zk, "ann", 2));
    ledger.await_shares(&[("ann", 2)]);
    zk.delete(&format!("{CLAIMS}/{}", children(&env, CLAIMS)[0]), Version::Any)?;
    eventually("a third run", patience(), || ledger.runs().len() == 3);
    let [(old, _)] = &ledger.handoffs()[..] else { panic!("{:?}", ledger.runs()) };
    assert_eq!((&*old.item, old.loss), ("0", Some(Loss::NodeDeleted)));

    // The member's own node comes back too, and its work goes on.
    let node = children(&env, MEMBERS);
    zk.delete(&format!("{MEMBERS}/{}", node[0]), Version::Any)?;
    eventually("a new node", patience(), || {
        children(&env, MEMBERS).iter().any(|it| *it != node[0])
    });
    assert_eq!((ledger.runs().len(), ledger.working().len()), (3, 2));
    Ok(())
}

/// Servers since 3.8.4 and 3.9.2 send no event for such a claim, and hide its czxid.
#[test]
fn claim_that_the_member_may_not_read_keeps_it_from_the_item() -> Result<()> {
    let env = TestEnv::new();
    let zk = env.client();
    let ledger = Ledger::default();
    let ann = ledger.join_as("ann", shards(&zk, "ann").children_of("/tenants"));
    let hidden = op::Create::new(format!("{CLAIMS}/a@1-1")).mode(CreateMode::Ephemeral);
    zk.call(hidden.acl([Acl::world(Permissions::ADMIN)]))?;
    zk.transaction()
        .create("/tenants", "")
        .create("/tenants/a", "")
        .create("/tenants/b", "")
        .commit()?;
    eventually("b runs", patience(), || ann.items().contains(&"b".into()));
    // This takes further rounds, in which `a` would have started.
    zk.ensure_path("/tenants/c")?;
    eventually("c runs", patience(), || ann.items().contains(&"c".into()));
    assert_eq!(ann.items(), ["b", "c"]);
    Ok(())
}

#[test]
fn claim_that_arrives_late_is_deleted_by_its_member() -> Result<()> {
    let env = TestEnv::new();
    let zk = env.client();
    let ledger = Ledger::default();
    let _ann = ledger.join_as("ann", eager(&zk, "ann", 1));
    ledger.await_shares(&[("ann", 1)]);
    let claims = children(&env, CLAIMS);
    let token = &shards(&zk, "any").shares()?[0].token;
    for item in ["0", "other"] {
        zk.create(&format!("{CLAIMS}/{item}@{token}-99"), "ann", CreateMode::Ephemeral)?;
    }
    eventually("they are gone", patience(), || {
        zk.get_children(CLAIMS).is_ok_and(|it| it == claims)
    });
    assert_eq!(ledger.runs().len(), 1);
    Ok(())
}

#[test]
fn shares_show_a_member_that_is_leaving_and_the_member_that_waits_for_it() -> Result<()> {
    let env = TestEnv::new();
    let zk = env.client();
    let observer = shards(&zk, "observer");
    assert_eq!(observer.shares()?, []);
    let last_step = Arc::new(Mutex::new(()));
    let (running, blocked) = (last_step.clone(), last_step.lock());
    let (started, starts) = channel();
    let ann = eager(&zk, "ann", 2).join(move |_, hold: &Hold| -> Result<()> {
        let _ = started.send(());
        hold.wait_stop(Duration::MAX);
        drop(running.lock());
        Ok(())
    })?;
    (0..2).for_each(|_| starts.recv_timeout(patience()).expect("the work starts"));
    let error = ann.close_timeout(Duration::ZERO).expect_err("the work is running");
    assert!(error.is_timeout() && error.to_string().contains("the work to stop"), "{error}");

    let ledger = Ledger::default();
    let _bob = ledger.join(&zk, "bob", 3);
    ledger.await_shares(&[("bob", 1)]);
    let describe = |it: &MemberShare| {
        format!("{} {} {:?} {:?}", it.name, it.is_listed, it.items, it.awaited_items)
    };
    let shares = Vec::from_iter(observer.shares()?.iter().map(describe));
    assert_eq!(shares, [r#"ann false ["0", "1"] []"#, r#"bob true ["2"] ["0", "1"]"#]);
    drop(blocked);
    ledger.await_shares(&[("bob", 3)]);
    Ok(())
}

#[test]
fn work_can_close_its_own_member() -> Result<()> {
    let env = TestEnv::new();
    let zk = env.client().with_timeout(None);
    let slot = Arc::new(Mutex::new(None::<ShardMember>));
    let (own, (sender, closed)) = (slot.clone(), channel());
    let mut locked = slot.lock().unwrap();
    *locked = Some(eager(&zk, "ann", 1).join(move |_, _| {
        own.lock().unwrap().take().map_or(Ok(()), |member| sender.send(member.close().is_ok()))
    })?);
    drop(locked);
    assert_eq!(closed.recv_timeout(patience()), Ok(true));
    await_children(&env, CLAIMS, 0);
    await_children(&env, MEMBERS, 0);
    Ok(())
}

#[test]
fn member_ends_with_its_client() -> Result<()> {
    let env = TestEnv::new();
    let zk = env.client();
    let ledger = Ledger::default();
    let ann = ledger.join_as("ann", eager(&zk, "ann", 2));
    ledger.await_shares(&[("ann", 2)]);
    assert!(ann.failure().is_none());
    zk.close()?;
    ledger.await_shares(&[]);
    eventually("it has ended", patience(), || ann.failure().is_some_and(|it| it.is_terminal()));
    assert!(matches!(ann.close(), Err(Error::Closed { .. })));
    Ok(())
}

#[test]
fn nodes_get_the_acl_and_a_member_without_permission_is_never_listed() -> Result<()> {
    let env = TestEnv::new();
    let zk = we(&env);
    let ledger = Ledger::default();
    let _ann = ledger.join_as("ann", shards(&zk, "ann").acl([Acl::creator_all()]).items([0]));
    ledger.await_shares(&[("ann", 1)]);
    let [member, claim] =
        [MEMBERS, CLAIMS].map(|it| format!("{it}/{}", zk.get_children(it).unwrap()[0]));
    assert_ours(&env, &["/shards", MEMBERS, CLAIMS, &member, &claim]);
    assert_code(eager(&env.client(), "eve", 1).join(ledger.work("eve")), Code::NoAuth);

    // Eve could join now, and claim an item, but never release it.
    zk.set_acl("/shards", [Acl::open()], Version::Any)?;
    let changes = zk.set_acl(MEMBERS, [Acl::open()], Version::Any)?.cversion;
    let no_delete = Acl::world(Permissions::READ | Permissions::CREATE);
    zk.set_acl(CLAIMS, [Acl::creator_all(), no_delete], Version::Any)?;
    assert_code(eager(&env.client(), "eve", 1).join(ledger.work("eve")), Code::NoAuth);
    assert_eq!(zk.get_data(MEMBERS)?.1.cversion, changes);
    Ok(())
}

#[test]
fn path_of_a_partitioner_is_rejected() -> Result<()> {
    let env = TestEnv::new();
    let zk = env.client();
    let _member = Partitioner::new(&zk, "/shards", "bob", [0])?.join()?;
    assert_invalid(eager(&zk, "ann", 1).join(Ledger::default().work("ann")), "Partitioner");
    assert_eq!(children(&env, "/shards"), ["party"]);
    Ok(())
}

#[test]
fn bad_names_and_too_many_items_are_rejected_before_any_request() {
    let env = TestEnv::new();
    let zk = env.client();
    for (name, words) in [("", "end with /"), ("a/b", "contains a /"), (&*"n".repeat(256), "255")] {
        assert_invalid(Shards::new(&zk, "/shards", name), words);
    }
    let fleet = Shards::new(&zk, "/app/shards", "ann").expect("legal");
    for (member, words) in [
        (fleet.items(["a", "b/c"]), "b/c"),
        (fleet.items([".."]), "must not contain . or .."),
        (fleet.items(0..5_001), "more than 5,000 items"),
        (fleet.items(0_u64..), "more than 5,000 items"),
        (fleet.items(["a".repeat(250_000), "b".repeat(250_001)]), "500,000 bytes"),
        (fleet.children_of("tenants"), "must start with /"),
        (fleet.children_of("/app"), "own nodes"),
        (fleet.children_of("/app/shards"), "own nodes"),
        (fleet.children_of("/app/shards/claims"), "own nodes"),
    ] {
        assert_invalid(member.start(Ledger::default().work("ann")), words);
    }
    assert!(zk.exists("/app").expect("answered").is_none());
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn one_member_runs_as_many_items_as_the_limits_allow_and_keeps_them_beyond() -> Result<()> {
    let env = TestEnv::new();
    let zk = env.client().with_timeout(10 * patience());
    zk.ensure_path("/tenants")?;
    let names = Vec::from_iter((0..5_000).map(|number| format!("{number:0100}")));
    let creates = names.iter().map(|name| op::Create::new(format!("/tenants/{name}")));
    assert!(zk.write_many(creates).iter().all(Result::is_ok));
    let ledger = Ledger::default();
    let ann = ledger.join_as("ann", shards(&zk, "ann").children_of("/tenants").settle(ms(0)));
    eventually("all run", 10 * patience(), || ann.items().len() == 5_000);

    zk.ensure_path("/tenants/one-more")?;
    eventually("the member fails", patience(), || ann.failure().is_some());
    assert_invalid(ann.failure().map_or(Ok(()), Err), "/tenants: there are more than 5,000 items");
    assert_eq!(ann.items(), names);
    zk.delete("/tenants/one-more", Version::Any)?;
    eventually("the member recovers", patience(), || ann.failure().is_none());

    // The largest list fits into a member's node.
    shards(&zk, "bob").items(&names).join(ledger.work("bob"))?.close()?;
    ann.close()
}
