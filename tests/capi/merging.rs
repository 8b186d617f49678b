//! Merged reads and `ZOO_MERGE_READS`, judged by the requests that reach the server.

use std::fs;
use std::process::Command;
use std::time::Duration;

use zookeeper_blocking::{Client, op as ops};

use crate::programs::{Ended, library, program, run_with};
use crate::support::proxy::{Kind, Pick, Proxy, Way};
use crate::support::server::{fresh_chroot, temporary_directory};
use crate::support::wait::eventually;
use crate::support::wire::op;

const LARGE: usize = 100_000;

/// Returns how many requests a program needs for five rounds of 100 open reads, with this value of
/// the variable, and the size of their merged replies.
fn requests_and_merged_bytes(value: Option<&str>) -> (usize, usize) {
    let chroot = fresh_chroot();
    let zk = Client::connect(&chroot.connect_string()).expect("serves");
    let large = |n| ops::Create::new(format!("/large-{n}")).data(vec![0; LARGE]);
    assert!(zk.write_many((0..100).map(large)).iter().all(Result::is_ok));
    let directory = temporary_directory();
    let marker = directory.join("open-rounds");
    let proxy = Proxy::start(chroot.server().address());
    let mut command = Command::new(program("calls"));
    command.args(["many_open_reads_are_completed", &(proxy.connect_string() + chroot.path())]);
    command.arg(&marker);
    match value {
        Some(value) => command.env("ZOO_MERGE_READS", value),
        None => command.env_remove("ZOO_MERGE_READS"),
    };
    // Otherwise a slow program could get each reply before its next read, and merge nothing.
    for round in [1, 2] {
        let marker = marker.clone();
        proxy.before(Way::ToClient, Pick::Op(op::GET_DATA), 100 * (round - 1) + 1, move || {
            let is_open = || fs::read(&marker).is_ok_and(|rounds| rounds.len() >= round);
            eventually("all reads are open", Duration::from_secs(60), is_open);
        });
    }
    let Ended { status, output } = run_with(&library(), &mut command);
    assert!(status.is_some_and(|status| status.success()), "{status:?}\n{output}");
    fs::remove_dir_all(directory).expect("our own directory");

    let has_reads = |kind| matches!(kind, Kind::Op(op::GET_DATA) | Kind::Merged { data: 1.., .. });
    let seen = proxy.seen();
    let requests = seen.iter().filter(|frame| frame.way == Way::ToServer && has_reads(frame.kind));
    (requests.count(), proxy.merged_reply_bytes())
}

#[test]
fn value_0_turns_merging_off() {
    assert_eq!(requests_and_merged_bytes(Some("0")), (500, 0));
}

#[test]
fn only_small_nodes_are_merged_by_default_and_with_any_other_value() {
    for value in [None, Some("1"), Some(""), Some("false")] {
        let (requests, bytes) = requests_and_merged_bytes(value);
        assert!((300..500).contains(&requests) && bytes < LARGE, "{value:?}: {requests}, {bytes}");
    }
}
