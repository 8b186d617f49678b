//! `ZOO_MERGE_READS`, judged by the requests that reach the server.

use std::fs;
use std::process::Command;
use std::time::Duration;

use crate::programs::{Ended, library, program, run_with};
use crate::support::proxy::{Kind, Pick, Proxy, Way};
use crate::support::server::{shared, temporary_directory};
use crate::support::wait::eventually;
use crate::support::wire::op;

/// Returns how many requests a program needs for 100 open reads, with this value of the variable.
fn requests(value: Option<&str>) -> usize {
    let directory = temporary_directory();
    let marker = directory.join("reads-are-open");
    let proxy = Proxy::start(shared().address());
    let mut command = Command::new(program("calls"));
    command.args(["many_open_reads_are_completed", &proxy.connect_string()]).arg(&marker);
    match value {
        Some(value) => command.env("ZOO_MERGE_READS", value),
        None => command.env_remove("ZOO_MERGE_READS"),
    };
    // Otherwise a slow program could get each reply before its next read, and merge nothing.
    proxy.before(Way::ToClient, Pick::Op(op::GET_DATA), 1, move || {
        eventually("all reads are open", Duration::from_secs(60), || marker.exists());
    });
    let Ended { status, output } = run_with(&library(), &mut command);
    assert!(status.is_some_and(|status| status.success()), "{status:?}\n{output}");
    fs::remove_dir_all(directory).expect("our own directory");

    let has_reads = |kind| matches!(kind, Kind::Op(op::GET_DATA) | Kind::Merged { data: 1.., .. });
    proxy.seen().iter().filter(|frame| frame.way == Way::ToServer && has_reads(frame.kind)).count()
}

#[test]
fn value_0_turns_merging_off() {
    assert_eq!(requests(Some("0")), 100);
}

#[test]
fn reads_are_merged_by_default_and_with_any_other_value() {
    for value in [None, Some("1"), Some(""), Some("false")] {
        let requests = requests(value);
        assert!((1..100).contains(&requests), "{value:?}: {requests} requests");
    }
}
