//! The ACLs of a protected queue's new nodes.

use zookeeper_blocking::recipes::{LockingQueue, Queue};
use zookeeper_blocking::{Acl, Client, Code, Permissions, RecipeError, Version, op};

use crate::fixtures::clients::patience;
use crate::fixtures::locks::{TestEnv, assert_code, assert_recipe_error};
use crate::support::wait::eventually;

const PASSWORD: &str = "a long enough secret";

fn user(env: &TestEnv, name: &str) -> Client {
    let client = env.client();
    client.add_auth("digest", format!("{name}:{PASSWORD}")).expect("accepted");
    client
}

/// Parses a list such as "ops=cdrwa shop=c".
fn acl(entries: &str) -> Vec<Acl> {
    let entries = entries.split(' ').filter_map(|entry| entry.split_once('='));
    entries.map(|(name, letters)| Acl::digest(name, PASSWORD, letters.parse().unwrap())).collect()
}

/// Creates a node with this ACL, and returns the client of `ops`.
fn protect(env: &TestEnv, path: &str, entries: &str) -> Client {
    let ops = user(env, "ops");
    ops.call(op::Create::new(path).acl(acl(entries))).expect("created");
    ops
}

fn queue(client: &Client, path: &str) -> LockingQueue {
    LockingQueue::new(client, path).expect("legal")
}

/// Checks that a client without credentials can do nothing with `path` or any node below it.
#[track_caller]
fn assert_private(env: &TestEnv, ops: &Client, path: &str) {
    let stranger = env.client();
    for node in ops.subtree(path).expect("readable") {
        assert_code(stranger.get_data(&node), Code::NoAuth);
        assert_code(stranger.set_data(&node, "changed", Version::Any), Code::NoAuth);
    }
    assert_code(queue(&stranger, path).try_get(), Code::NoAuth);
}

#[test]
fn stranger_can_neither_read_change_nor_take_a_job() {
    let env = TestEnv::new();
    let ops = protect(&env, "/jobs", "ops=cdrwa");
    let jobs = queue(&ops, "/jobs");
    jobs.put("small").expect("put");
    jobs.put_many([vec![0; 70_000]]).expect("put");
    jobs.clone().max_items(9).put("bounded").expect("put");
    ops.transaction().op(jobs.put_op("in a transaction").expect("legal")).commit().expect("put");
    let _held = jobs.get_many(2).expect("free");
    assert_private(&env, &ops, "/jobs");

    protect(&env, "/mails", "ops=cdrwa");
    Queue::new(&ops, "/mails").expect("legal").put("secret").expect("put");
    assert_code(env.client().get_data("/mails/entry-100-0000000000"), Code::NoAuth);
}

#[test]
fn open_queue_and_named_acl_stay_open() {
    let env = TestEnv::new();
    let ops = protect(&env, "/app", "ops=cdrwa");
    queue(&ops, "/app/jobs").put("1").expect("put");
    queue(&env.client(), "/app/jobs").get().expect("open").consume().expect("held");
    let name = queue(&ops, "/app").acl([Acl::open()]).put("2").expect("put");
    assert!(env.client().get_data(&format!("/app/entries/{name}")).is_ok());
}

#[test]
fn consumer_without_write_or_admin_holds_and_counts_a_job() {
    let env = TestEnv::new();
    let ops = protect(&env, "/jobs", "ops=cdrwa");
    protect(&env, "/jobs/entries", "ops=cdrwa worker=dr");
    protect(&env, "/jobs/taken", "ops=cdrwa worker=cdr");
    let name = queue(&ops, "/jobs").put("1").expect("put");
    let (of_item, _) = ops.get_acl(&format!("/jobs/entries/{name}")).expect("there");
    assert_eq!(of_item, acl("ops=cdrwa worker=cdrw"));
    let item = queue(&user(&env, "worker"), "/jobs").get().expect("free");
    assert_eq!(item.delivery_count(), Some(1));
    item.consume().expect("held");
}

#[test]
fn put_that_cannot_see_the_acl_fails_until_the_program_names_one() {
    for permissions in [Permissions::CREATE, Permissions::CREATE | Permissions::READ] {
        let env = TestEnv::new();
        let entries = format!("ops=cdrwa shop={permissions}");
        let ops = protect(&env, "/jobs", &entries);
        let jobs = queue(&user(&env, "shop"), "/jobs");
        assert_recipe_error(jobs.put("1"), RecipeError::HiddenAcl);
        assert!(ops.get_children("/jobs").expect("there").is_empty());
        jobs.clone().acl(acl(&entries)).put("2").expect("put");
        assert_recipe_error(jobs.put_op("3"), RecipeError::HiddenAcl);
        assert_eq!(queue(&ops, "/jobs").count().expect("answered"), 1);
        assert_private(&env, &ops, "/jobs");
    }
}

#[test]
fn open_handle_notices_that_its_queue_was_protected() {
    let env = TestEnv::new();
    let ops = user(&env, "ops");
    let jobs = queue(&ops, "/jobs");
    jobs.put("open").expect("put");
    ops.set_acl("/jobs/entries", acl("ops=cdrwa"), Version::Any).expect("there");
    let stranger = env.client();
    eventually("a new job is private", patience(), || {
        let name = jobs.put("secret").expect("put");
        stranger.get_data(&format!("/jobs/entries/{name}")).is_err()
    });
}

#[test]
fn new_dead_letter_queue_is_as_private_as_its_source() {
    let env = TestEnv::new();
    let ops = protect(&env, "/jobs", "ops=cdrwa");
    protect(&env, "/jobs/entries", "ops=cdrwa worker=dra");
    protect(&env, "/jobs/taken", "ops=cdrwa worker=cdra");
    queue(&ops, "/jobs").put("1").expect("put");
    queue(&ops, "/jobs").acl([Acl::open()]).put("as Kazoo puts it").expect("put");
    let worker = user(&env, "worker");
    let dead = queue(&worker, "/dead");
    let consumer = queue(&worker, "/jobs").consumer(|_| Err("no")).dead_letter_queue(&dead, 1);
    let _consumer = consumer.start().expect("a thread");
    eventually("two dead letters", patience(), || dead.count().expect("answered") == 2);
    assert_private(&env, &ops, "/dead");
    let letter = "/dead/entries/entry-100-0000000000";
    assert_code(env.client().delete(letter, Version::Any), Code::NoAuth);
    assert_eq!(queue(&ops, "/dead").get().expect("readable").data(), b"1");
}

#[test]
fn new_target_of_an_open_queue_is_open_and_one_of_a_hidden_queue_is_not_created() {
    let env = TestEnv::new();
    let ops = protect(&env, "/private", "ops=cdrwa worker=cdrw");
    let worker = user(&env, "worker");
    let move_one = |from| queue(&worker, from).get()?.requeue_to(&queue(&worker, "/dead"));
    queue(&ops, "/private").put("1").expect("put");
    queue(&ops, "/private").get().expect("free").consume().expect("held");
    queue(&ops, "/private").acl([Acl::open()]).put("2").expect("put");
    assert_recipe_error(move_one("/private"), RecipeError::HiddenAcl);
    assert_eq!(ops.exists("/dead").expect("answered"), None);

    queue(&ops, "/open").put("3").expect("put");
    move_one("/open").expect("moved");
    assert_eq!(queue(&env.client(), "/dead").get().expect("open").data(), b"3");
}

#[test]
fn inherited_acl_gives_way_to_a_protected_target_and_a_named_acl_stays() {
    let env = TestEnv::new();
    let ops = protect(&env, "/jobs", "ops=cdrwa");
    protect(&env, "/dead", "ops=cdrwa support=cdrwa");
    let jobs = queue(&ops, "/jobs");
    jobs.put("inherited").expect("put");
    jobs.clone().acl(acl("ops=cdrwa audit=r")).put("named").expect("put");
    for (number, wanted) in ["ops=cdrwa support=cdrwa", "ops=cdrwa audit=r"].iter().enumerate() {
        jobs.get().expect("free").requeue_to(&queue(&ops, "/dead")).expect("moved");
        let letter = format!("/dead/entries/entry-100-{number:010}");
        assert_eq!(ops.get_acl(&letter).expect("there").0, acl(wanted));
    }
}

#[test]
fn first_consumer_needs_no_admin_and_a_producer_has_protected_its_holds() {
    let env = TestEnv::new();
    let ops = protect(&env, "/jobs", "ops=cdrwa worker=cdrw");
    let take = || queue(&user(&env, "worker"), "/jobs").get()?.consume();
    queue(&ops, "/jobs").put_many(["1", "2"]).expect("put");
    take().expect("allowed");
    assert!(env.client().get_children("/jobs/taken").is_err());

    // The producers of 0.3.0 leave that node to the first consumer.
    ops.delete("/jobs/taken", Version::Any).expect("empty");
    take().expect("allowed");
}

#[test]
fn queue_that_is_protected_after_its_first_put_has_no_open_holds() {
    let env = TestEnv::new();
    let ops = user(&env, "ops");
    queue(&ops, "/jobs").put("1").expect("put");
    for node in ops.subtree("/jobs").expect("open") {
        ops.set_acl(&node, acl("ops=cdrwa worker=cdrw"), Version::Any).expect("open");
    }
    queue(&user(&env, "worker"), "/jobs").get().expect("free").consume().expect("held");
    assert_private(&env, &ops, "/jobs");
}

#[test]
fn client_that_names_only_a_parent_acl_puts_no_open_job() {
    let env = TestEnv::new();
    let ops = protect(&env, "/jobs", "ops=cdrwa");
    queue(&ops.with_parent_acl([Acl::creator_all()]), "/jobs").put("secret").expect("put");
    assert_private(&env, &ops, "/jobs");
}

#[test]
fn stranger_does_not_wait_at_a_new_protected_queue() {
    let env = TestEnv::new();
    protect(&env, "/jobs", "ops=cdrwa");
    assert_code(queue(&env.client(), "/jobs").get_timeout(patience()), Code::NoAuth);
}

#[test]
fn item_gets_the_targets_acl_after_a_worker_was_added_to_its_queue() {
    let env = TestEnv::new();
    let ops = protect(&env, "/jobs", "ops=cdrwa");
    protect(&env, "/other", "ops=cdrwa team=cdrwa");
    queue(&ops, "/jobs").put("1").expect("put");
    for node in ops.subtree("/jobs").expect("allowed") {
        ops.set_acl(&node, acl("ops=cdrwa worker=cdr"), Version::Any).expect("allowed");
    }
    queue(&ops, "/jobs").get().expect("free").requeue_to(&queue(&ops, "/other")).expect("moved");
    assert_eq!(queue(&user(&env, "team"), "/other").get().expect("readable").data(), b"1");
}

#[test]
fn many_items_move_to_a_queue_with_a_long_acl() {
    let env = TestEnv::new();
    let users = (0..60).map(|number| format!(" an-account-with-a-long-name-{number}=r"));
    let ops = protect(&env, "/shared", &format!("ops=cdrwa{}", String::from_iter(users)));
    let inbox = queue(&ops, "/inbox");
    let names = inbox.put_many(["job"; 300]).expect("put");
    let shared = queue(&ops, "/shared");
    inbox.move_items(&names, usize::MAX, &shared, |_| {}).expect("moved");
    assert_eq!([&inbox, &shared].map(|it| it.count().expect("answered")), [0, 300]);
}

#[test]
fn acl_that_was_read_without_its_digests_cannot_be_named() {
    let env = TestEnv::new();
    let ops = protect(&env, "/jobs", "ops=cdrwa shop=cr");
    let shop = user(&env, "shop");
    let (as_read, _) = shop.get_acl("/jobs").expect("readable");
    let error = queue(&shop, "/jobs").acl(as_read).put("1").expect_err("it would admit nobody");
    assert!(error.to_string().contains("hidden digest"), "{error}");
    assert!(ops.get_children("/jobs").expect("there").is_empty());
}

#[test]
fn queue_that_only_reserves_admin_needs_no_named_acl() {
    let env = TestEnv::new();
    let client = env.client();
    for (path, letters, is_open) in [("/shared", "cdrw", true), ("/intake", "cr", false)] {
        let everybody = Acl::world(letters.parse().expect("legal"));
        client
            .call(op::Create::new(path).acl([acl("ops=cdrwa"), vec![everybody]].concat()))
            .expect("new");
        let put = queue(&client, path).put("1");
        if is_open {
            queue(&client, path).get().expect("put").requeue().expect("allowed");
        } else {
            assert_recipe_error(put, RecipeError::HiddenAcl);
        }
    }
}
