//! Queues and fleets at a protected path, for each way to authenticate with `digest` and `ip`, and
//! the list of what stays open. `security::protection` adds `x509` and `sasl`.

use std::time::Duration;

use zookeeper_blocking::recipes::queue::QueueKind;
use zookeeper_blocking::recipes::{LockingQueue, Queue, Shards};
use zookeeper_blocking::{Acl, Client, Result, Version, op};

use crate::fixtures::clients::patience;
use crate::fixtures::locks::TestEnv;
use crate::fixtures::protection::{Parties, all_cases, assert_protected};
use crate::support::wait::eventually;

const PASSWORD: &str = "a long enough secret";

fn user(env: &TestEnv, name: &str) -> Client {
    let client = env.client();
    client.add_auth("digest", format!("{name}:{PASSWORD}")).expect("accepted");
    client
}

/// Parses a list such as "ops=cdrwa ip=cdr".
fn acl(entries: &str) -> Vec<Acl> {
    let entry = |(name, letters): (&str, &str)| match name {
        "ip" => Acl::ip("127.0.0.1", letters.parse().unwrap()),
        _ => Acl::digest(name, PASSWORD, letters.parse().unwrap()),
    };
    entries.split(' ').filter_map(|it| it.split_once('=')).map(entry).collect()
}

fn assert_digests_protect(entries: &str) {
    let env = TestEnv::new();
    let parties = Parties {
        acl: acl(entries),
        operator: user(&env, "ops"),
        producer: user(&env, "shop"),
        worker: &|| user(&env, "worker"),
        stranger: Some(user(&env, "stranger")),
    };
    assert_protected(&parties, &all_cases());
}

fn assert_address_protects(entries: &str) {
    let env = TestEnv::new();
    let parties = Parties {
        acl: acl(entries),
        operator: user(&env, "ops"),
        producer: env.client(),
        worker: &|| env.client(),
        stranger: None,
    };
    assert_protected(&parties, &all_cases());
}

#[test]
fn digests_with_admin_protect_each_case() {
    assert_digests_protect("ops=cdrwa shop=cdrwa worker=cdrwa");
}

#[test]
fn digests_without_admin_protect_each_case() {
    assert_digests_protect("ops=cdrwa shop=cdrw worker=cdrw");
}

#[test]
fn digests_protect_each_case_if_the_worker_lacks_admin_and_write() {
    assert_digests_protect("ops=cdrwa shop=cdrwa worker=cdr");
}

#[test]
fn address_protects_each_case() {
    assert_address_protects("ip=cdrwa");
}

#[test]
fn address_next_to_a_hidden_digest_protects_each_case() {
    assert_address_protects("ops=cdrwa ip=cdrw");
}

/// Shows an open case at the protected `/jobs`, with the clients of the operator and of a worker
/// without ADMIN. Returns whether a stranger has access.
type OpenCase = fn(&Client, &Client, &Client) -> Result<bool>;

/// What stays open, in the words of `guide::security`.
const STAYS_OPEN: [(&str, OpenCase); 8] = [
    (
        "Jobs that are put by Kazoo, Curator, an earlier release or a program that names an open ACL.",
        |ops, _, stranger| {
            let name = Queue::new(ops, "/jobs")?.acl([Acl::open()]).put("job")?;
            Ok(stranger.get_data(&format!("/jobs/{name}")).is_ok())
        },
    ),
    (
        "Nodes that existed before you protected the path. Run `zkctl acl set -R`, and if producers are \
         running, run it again a second later.",
        |ops, _, stranger| {
            let name = Queue::new(ops, "/mail")?.put("job")?;
            ops.set_acl("/mail", acl("ops=cdrwa"), Version::Any)?;
            Ok(stranger.get_data(&format!("/mail/{name}")).is_ok())
        },
    ),
    (
        "The path itself while it has no children, unless its parent is protected too. Anybody can \
         delete it, and it is then created again as an open node.",
        |ops, _, stranger| {
            stranger.delete("/jobs", Version::Any)?;
            Queue::new(ops, "/jobs")?.put("job")?;
            Ok(Queue::new(stranger, "/jobs")?.try_take()?.is_some())
        },
    ),
    ("A lock path in Curator's layout, so protect that too.", |ops, _, stranger| {
        let jobs = LockingQueue::with_lock_path(ops, "/jobs", "/held", QueueKind::Simple)?;
        jobs.put("job")?;
        let _held = jobs.get()?;
        Ok(stranger.call(op::Create::new("/held/blocker")).is_ok())
    }),
    (
        "A queue of results, and a dead-letter queue that already exists or that a reader creates.",
        |ops, _, stranger| {
            let dead = LockingQueue::new(ops, "/dead")?;
            assert!(dead.get_timeout(Duration::ZERO).is_err());
            let jobs = LockingQueue::new(ops, "/jobs")?;
            jobs.put("job")?;
            jobs.get()?.requeue_to(&dead)?;
            Ok(stranger.delete("/dead/entries/entry-100-0000000000", Version::Any).is_ok())
        },
    ),
    (
        "A missing `taken` node of an older queue, if its first consumer cannot see the ACL. That \
         consumer logs a warning.",
        |ops, worker, stranger| {
            LockingQueue::new(ops, "/jobs")?.put("job")?;
            ops.delete("/jobs/taken", Version::Any)?;
            LockingQueue::new(worker, "/jobs")?.get()?.consume()?;
            Ok(stranger.call(op::Create::new("/jobs/taken/blocker")).is_ok())
        },
    ),
    (
        "The holds of a consumer that cannot see the ACL, which anybody can read. They contain no job.",
        |ops, worker, stranger| {
            let name = LockingQueue::new(ops, "/jobs")?.put("job")?;
            let _held = LockingQueue::new(worker, "/jobs")?.get()?;
            Ok(stranger.get_data(&format!("/jobs/taken/{name}")).is_ok())
        },
    ),
    (
        "The ephemeral nodes of a fleet, which anybody can read. They contain the names of its members \
         and items.",
        |ops, _, stranger| {
            let member = Shards::new(ops, "/jobs", "ops")?.items(["item"]).join(|_, hold| {
                hold.wait_stop(Duration::MAX);
                Result::<()>::Ok(())
            })?;
            eventually("the item runs", patience(), || member.items().len() == 1);
            let claim = ops.get_children("/jobs/claims")?.remove(0);
            Ok(stranger.get_data(&format!("/jobs/claims/{claim}")).is_ok())
        },
    ),
];

#[test]
fn each_listed_case_stays_open() {
    for (sentence, is_open) in STAYS_OPEN {
        let env = TestEnv::new();
        let ops = user(&env, "ops");
        ops.call(op::Create::new("/jobs").acl(acl("ops=cdrwa worker=cdrw"))).expect("new");
        assert!(is_open(&ops, &user(&env, "worker"), &env.client()).expect(sentence), "{sentence}");
    }
}

#[test]
fn page_on_security_has_the_same_list() {
    let page = include_str!("../../../src/guide/security.md").replace("\r\n", "\n");
    let (_, rest) = page.split_once("these stay open:\n\n").expect("the list");
    let (list, _) = rest.split_once("\n\n").expect("its end");
    let listed = list.replace("\n  ", " ");
    let listed = Vec::from_iter(listed.lines().map(|line| line.trim_start_matches("* ")));
    assert_eq!(listed, STAYS_OPEN.map(|(sentence, _)| sentence));
}

#[test]
fn queue_and_fleet_work_at_a_path_whose_children_nobody_may_delete() {
    let env = TestEnv::new();
    let zk = env.client();
    let permissions = "cr".parse().expect("legal");
    for (path, entry) in
        [("/all", Acl::world(permissions)), ("/ip", Acl::ip("127.0.0.1", permissions))]
    {
        zk.call(op::Create::new(path).acl([entry.clone()])).expect("new");
        let jobs = LockingQueue::new(&zk, path).expect("legal");
        jobs.put("job").expect("put");
        jobs.get().expect("free").consume().expect("held");
        let work = |_: &str, _: &_| Result::<()>::Ok(());
        let _member =
            Shards::new(&zk, path, "a").and_then(|it| it.items([0]).join(work)).expect("joined");
        for parent in ["entries", "claims"] {
            let (acl, _) = zk.get_acl(&format!("{path}/{parent}")).expect("readable");
            assert_eq!(Vec::from_iter(acl.iter().map(|it| &it.id)), [&entry.id]);
        }
    }
}
