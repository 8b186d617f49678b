//! Values with their own ACL, on nodes that exist already.

use std::fmt::Debug;

use zookeeper_blocking::recipes::{
    AtomicValue, Counter, Lock, LockingQueue, Modeled, SharedCount, value::Codec,
};
use zookeeper_blocking::{Acl, Client, CreateMode, Error, Result, Version, op};

use crate::fixtures::locks::TestEnv;
use crate::fixtures::nodes::{assert_ours, we};

fn private(client: &Client, path: &str) -> Modeled<String> {
    Modeled::new(client, path, Codec::text()).expect("a legal path").acl([Acl::creator_all()])
}

#[track_caller]
fn assert_refused(written: Result<impl Debug>) {
    let is_refused =
        matches!(&written, Err(Error::Invalid { why, .. }) if why.contains("open to everybody"));
    assert!(is_refused, "{written:?}");
}

#[test]
fn typed_value_is_not_stored_in_the_open_parent_of_a_lock() -> Result<()> {
    let env = TestEnv::new();
    let client = we(&env);
    let guard = Lock::new(&client, "/app/db/lock")?.acquire()?;
    let secret = "secret".to_owned();
    let password = private(&client, "/app/db");
    assert_refused(password.put(&secret));
    assert_refused(password.put_fenced(&secret, &guard));
    assert_refused(password.set(&secret, Version::Any));
    assert_refused(password.update(|_| Some(secret.clone())));
    assert_refused(private(&client, "/app").child("db")?.put(&secret));
    assert_eq!(client.get_data("/app/db")?.1.version, 0);

    client.set_acl("/app/db", [Acl::creator_all()], Version::Any)?;
    password.put(&secret)?;
    assert_eq!(password.get()?.0, secret);
    Ok(())
}

#[test]
fn bytes_and_numbers_are_not_stored_in_the_open_parent_of_a_lock() -> Result<()> {
    let env = TestEnv::new();
    let client = we(&env);
    Lock::new(&client, "/db/lock")?.acquire()?.release()?;
    let value = AtomicValue::new(&client, "/db")?.acl([Acl::creator_all()]);
    assert_refused(value.set("secret"));
    assert_refused(value.update(|_| Some("secret".into())));
    let counter = Counter::<i64>::new(&client, "/db")?.acl([Acl::creator_all()]);
    assert_refused(counter.add(1));
    assert_refused(counter.initialize(1));
    let jobs = LockingQueue::new(&client, "/jobs")?;
    jobs.put("job")?;
    let item = jobs.get()?;
    item.add_to_counter(&counter, 1)?;
    assert_refused(item.consume());
    let count = SharedCount::new(&client, "/db", 1)?.acl([Acl::creator_all()]);
    assert_refused(count.get());
    assert_refused(count.set(2));
    assert_eq!(client.get_data("/db")?.1.version, 0);

    client.set_acl("/db", [Acl::creator_all()], Version::Any)?;
    assert_eq!(counter.add(1)?.after, 1);
    value.set("secret")
}

#[test]
fn node_is_checked_again_after_the_handle_has_deleted_it() -> Result<()> {
    let env = TestEnv::new();
    let client = we(&env);
    let secret = "secret".to_owned();
    let guard = Lock::new(&client, "/lock")?.acquire()?;
    let password = private(&client, "/db");
    password.put_fenced(&secret, &guard)?;
    assert_ours(&env, &["/db"]);
    password.delete(Version::Any)?;
    client.ensure_path("/db")?;
    assert_refused(password.put(&secret));
    Ok(())
}

#[test]
fn node_that_has_been_written_or_has_its_own_acl_is_used_as_it_is() -> Result<()> {
    let env = TestEnv::new();
    let client = we(&env);
    client.create("/written", "old", CreateMode::Persistent)?;
    client.call(op::Create::new("/readable").acl([Acl::creator_all(), Acl::read_open()]))?;
    client.ensure_path("/open")?;
    let public = private(&client, "/open").acl([Acl::creator_all(), Acl::read_open()]);
    for value in [private(&client, "/written"), private(&client, "/readable"), public] {
        value.put(&"host".to_owned())?;
        assert_eq!(env.client().get_data(value.path())?.0, b"host");
    }
    Ok(())
}
