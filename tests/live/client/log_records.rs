//! A transaction must fit into a record of the server's log, where `auth` entries are expanded.

use std::fs;

use zookeeper_blocking::recipes::Queue;
use zookeeper_blocking::{Acl, Client, ClientBuilder, CreateMode, Error, Transaction, Version, op};

use crate::fixtures::clients::patience;
use crate::support::ports;
use crate::support::server::{Options, Server};

/// The longest record that a server with the default settings reads.
const MAX_RECORD_LEN: u32 = 2 * 0xf_ffff;

fn with_logins(connect: &str, logins: &[String]) -> ClientBuilder {
    let builder = Client::builder(connect).call_timeout(patience());
    logins.iter().fold(builder, |builder, login| builder.auth("digest", login.as_str()))
}

/// With a long name, a thousand items reach the limit. A server takes seconds for ten thousand.
fn two_passwords() -> Vec<String> {
    ["old", "new", "new"].map(|password| format!("{}:{password}", "u".repeat(1_000))).into()
}

/// Has each kind of operation, `count` private items, and `padding` bytes of data.
fn batch(count: usize, padding: usize) -> Transaction<'static> {
    let private = |path| op::Create::new(path).acl([Acl::creator_all()]);
    let entries = [Acl::creator_all(), Acl::read_open(), Acl::creator_all(), Acl::read_open()];
    let start = Transaction::new()
        .check("/", Version::Any)
        .op(private("/jobs").acl(entries))
        .op(private("/container").mode(CreateMode::Container))
        .create("/gone", "")
        .delete("/gone", Version::Any)
        .set_data("/jobs", vec![7; padding], Version::Any);
    let item = private("/jobs/item-").mode(CreateMode::PersistentSequential);
    (0..count).fold(start, |batch, _| batch.op(item.clone()))
}

/// Returns the largest number below `end` that `is_accepted`.
fn largest(end: usize, is_accepted: impl Fn(usize) -> bool) -> usize {
    Vec::from_iter(0..end).partition_point(|n| is_accepted(*n)) - 1
}

fn largest_batch_survives_a_restart(logins: &[String]) {
    // A client without a server sends nothing.
    let silent = ports::listen();
    let address = silent.local_addr().expect("it listens").to_string();
    let offline = with_logins(&address, logins).start().expect("starts");
    let is_accepted = |count, padding| offline.submit(batch(count, padding)).is_ok();
    let count = largest(2_000, |count| is_accepted(count, 0));
    let padding = largest(3_000, |padding| is_accepted(count, padding));

    // The server answers no ping while it works on the batch, which takes seconds on a busy machine.
    let server = Server::with(&Options::new().config("maxSessionTimeout=600000"));
    let builder = with_logins(&server.connect_string(), logins).call_timeout(6 * patience());
    let zk = builder.session_timeout(30 * patience()).connect().expect("serves");
    zk.call(batch(count, padding)).expect("applied");
    zk.close().expect("closes");
    server.restart();
    let zk = with_logins(&server.connect_string(), logins).connect().expect("serves");
    assert_eq!(zk.get_children("/jobs").expect("listed").len(), count);

    // So the client refuses nothing that the server could read.
    let log = fs::read(server.data().join("log.1")).expect("the first log");
    assert!(log.windows(4).any(|len| len == MAX_RECORD_LEN.to_be_bytes()), "a shorter record");
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn largest_accepted_batch_with_one_login_survives_a_restart() {
    largest_batch_survives_a_restart(&[format!("{}:secret", "u".repeat(2_000))]);
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn largest_accepted_batch_with_two_logins_survives_a_restart() {
    largest_batch_survives_a_restart(&two_passwords());
}

#[test]
fn private_items_are_refused_where_open_items_fit() {
    let silent = ports::listen();
    let address = silent.local_addr().expect("it listens").to_string();
    let raised = with_logins(&address, &two_passwords()).max_request(2 << 20);
    raised.start().expect("starts").submit(batch(1_500, 0)).map(drop).expect("a larger limit");

    let server = Server::start();
    let zk = with_logins(&server.connect_string(), &two_passwords()).connect().expect("serves");
    let queue = || Queue::new(&zk, "/q").expect("a path");
    let items = || (0..1_500).map(|n| n.to_string());
    let error = queue().acl([Acl::creator_all()]).put_many(items()).expect_err("too long");
    assert!(matches!(error, Error::Invalid { .. }), "{error:?}");
    assert!(error.to_string().contains("fewer nodes"), "{error}");
    assert_eq!(queue().count().expect("counted"), 0);
    assert_eq!(queue().put_many(items()).expect("fits").len(), 1_500);
}

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn bulk_write_is_split_into_records_that_fit() {
    let logins = Vec::from_iter((0..20).map(|n| format!("{n:0300}:secret")));
    let server = Server::start();
    let zk = with_logins(&server.connect_string(), &logins).connect().expect("serves");
    let create = |n| op::Create::new(format!("/{n}")).acl([Acl::creator_all()]);
    assert!(zk.write_many((0..500).map(create)).iter().all(Result::is_ok));
    zk.close().expect("closes");
    server.restart();
    assert!(Client::connect(&server.connect_string()).is_ok());
}
