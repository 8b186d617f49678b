//! The programs of the guide, under faults. `programs` has a copy of each page's functions.

mod barriers;
mod fail_over;
mod first_service;
mod leader;
mod shards;

use std::time::Duration;

use zookeeper_blocking::testing::Ensemble;
use zookeeper_blocking::{Acl, Client, Permissions, op};

const LIMIT: Duration = Duration::from_secs(120);

/// Creates a node that all may read. Returns a client that may also write it, as no other may.
fn only_writer_of(servers: &Ensemble, path: &str) -> Client {
    let writer = Client::builder(&servers.connect_string()).auth("digest", "writer:word");
    let writer = writer.connect().expect("serves");
    writer.create_with_parents(op::Create::new(path)).expect("new");
    let acl = [Acl::world(Permissions::READ), Acl::creator_all()];
    writer.set_acl(path, acl, 0).expect("open");
    writer
}

fn text_of(servers: &Ensemble, path: &str) -> String {
    String::from_utf8(servers.node(path).and_then(|node| node.data).unwrap_or_default())
        .expect("text")
}

#[test]
fn pages_have_the_programs_that_are_tested_here() {
    macro_rules! assert_copy {
        ($directory:literal, $name:literal) => {
            let page = include_str!(concat!("../../../src/guide/", $directory, $name, ".md"));
            assert!(page.contains(include_str!(concat!("programs/", $name, ".rs"))), $name);
        };
    }
    assert_copy!("", "first_service");
    // `live::first_service` runs this function, because it needs a process of its own.
    let main = include_str!("programs/first_service_main.rs");
    assert!(include_str!("../../../src/guide/first_service.md").contains(main));
    assert_copy!("tasks/", "barriers");
    assert_copy!("tasks/", "fail_over");
    assert_copy!("tasks/", "leader");
    assert_copy!("tasks/", "shards");
}
