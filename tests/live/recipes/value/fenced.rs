//! A value that only the holder of a lock or a leadership can write.

use zookeeper_blocking::recipes::value::Codec;
use zookeeper_blocking::recipes::{Election, Modeled};
use zookeeper_blocking::{
    Acl, Applied, Client, Code, Error, Loss, Permissions, Result, Version, op,
};

use crate::fixtures::locks::{TestEnv, lock};
use crate::fixtures::nodes::we;
use crate::support::proxy::{Pick, Way};
use crate::support::wire::op as ops;

fn number(client: &Client, path: &str) -> Modeled<u32> {
    Modeled::new(client, path, Codec::text()).expect("legal")
}

#[test]
fn leader_creates_and_sets_the_value_and_a_former_leader_does_neither() {
    let env = TestEnv::new();
    let client = env.client();
    let leadership = Election::new(&client, "/office").expect("legal").campaign().expect("alone");
    let value = number(&client.with_chroot("/app").expect("legal"), "/settings/n");
    for n in [1, 2] {
        value.put_fenced(&n, &leadership).expect("leads");
        assert_eq!(number(&client, "/app/settings/n").get().expect("written").0, n);
    }
    client.delete(leadership.path(), Version::Any).expect("there");
    for value in [&value, &number(&client, "/other/n")] {
        let error = value.put_fenced(&3, &leadership).expect_err("a former leader");
        assert!(error.is_lost() && error.applied() == Applied::No, "{error:?}");
    }
    assert_eq!(leadership.lost(), Some(Loss::NodeDeleted));
    assert_eq!(value.get().expect("there").0, 2);
    assert_eq!(client.exists("/other").expect("served"), None);
}

#[test]
fn other_clients_may_act_between_the_read_and_the_write() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let client = env.through(&proxy).connect().expect("serves");
    let guard = lock(&client).acquire().expect("free");
    let other = env.client();
    let changes: [fn(Modeled<u32>) -> Result<()>; 3] =
        [|it| it.create(&0), |it| it.put(&0), |it| it.delete(Version::Any)];
    for (n, change) in (1..).zip(changes) {
        let other = number(&other, "/raced");
        proxy.before(Way::ToServer, Pick::Op(ops::MULTI), 1, move || change(other).expect("open"));
        number(&client, "/raced").put_fenced(&n, &guard).expect("held");
        assert_eq!(number(&client, "/raced").get().expect("there").0, n);
    }
    let (other, node) = (env.client(), guard.path().to_owned());
    proxy.before(Way::ToServer, Pick::Op(ops::MULTI), 1, move || {
        other.delete(&node, Version::Any).expect("there");
    });
    assert!(number(&client, "/late").put_fenced(&1, &guard).expect_err("lost").is_lost());
    assert_eq!(client.exists("/late").expect("served"), None);
}

#[test]
fn holder_that_may_not_read_the_node_still_writes_it() {
    let env = TestEnv::new();
    let owner = we(&env);
    let acl = [Acl::creator_all(), Acl::world(Permissions::WRITE)];
    owner.call(op::Create::new("/n").acl(acl)).expect("new");
    let client = env.client();
    let guard = lock(&client).acquire().expect("free");
    number(&client, "/n").put_fenced(&1, &guard).expect("it may write");
    owner.sync("/").expect("served");
    assert_eq!(number(&owner, "/n").get().expect("readable").0, 1);
}

#[test]
fn errors_name_their_cause() {
    let env = TestEnv::new();
    let client = env.client();
    let guard = lock(&client).acquire().expect("free");
    let foreign = number(&env.client(), "/n").put_fenced(&1, &guard);
    assert!(matches!(foreign, Err(Error::Invalid { .. })), "{foreign:?}");
    we(&env).call(op::Create::new("/private").acl([Acl::creator_all()])).expect("new");
    let error = number(&client, "/private").put_fenced(&1, &guard).expect_err("may not");
    assert_eq!(error.code(), Some(Code::NoAuth));
    assert!(error.to_string().starts_with("put_fenced /private: "), "{error}");
}
