//! The program of `guide::first_service` as a process: it says why it does not lead.

use std::fs::{self, File};
use std::process::{Command, Stdio};
use std::time::Duration;

use zookeeper_blocking::recipes::{Election, Latch, election::CloseMode};
use zookeeper_blocking::testing::Server;
use zookeeper_blocking::{Acl, CancellationToken, Client, Permissions, Result, op};

use crate::support::process::test_name;
use crate::support::server::{Ward, fresh_chroot, temporary_directory};
use crate::support::wait::eventually;

include!("../timing/guide/programs/first_service.rs");
include!("../timing/guide/programs/first_service_main.rs");

#[test]
#[ignore = "takes long; use scripts/test"]
fn wrong_address_and_refused_acl_are_logged() {
    const IS_PROGRAM: &str = "ZK_TEST_FIRST_SERVICE";
    if std::env::var_os(IS_PROGRAM).is_some() {
        return main().expect("it runs until it is killed");
    }
    let chroot = fresh_chroot();
    let zk = Client::connect(&chroot.connect_string()).expect("serves");
    zk.call(op::Create::new("/reports").acl([Acl::world(Permissions::READ)])).expect("new");
    let stopped = Server::start().expect("a port");
    stopped.stop().expect("it runs");

    for (servers, cause) in [
        (chroot.connect_string(), "/reports/leader".to_owned()),
        (stopped.connect_string(), stopped.connect_string()),
    ] {
        let log = temporary_directory().join("stderr");
        let mut program = Command::new(std::env::current_exe().expect("the test binary"));
        // The harness takes the program's argument for the name of one more test.
        program.args([&servers, test_name!("wrong_address_and_refused_acl_are_logged")]);
        program.args(["--exact", "--include-ignored", "--nocapture"]);
        program.env(IS_PROGRAM, "1").env_remove("RUST_LOG");
        program.stdin(Stdio::piped()).stdout(Stdio::null());
        let _process = Ward::start(program.stderr(File::create(&log).expect("a new file")));
        eventually(&format!("a warning names {cause}"), Duration::from_secs(60), || {
            let log = fs::read_to_string(&log).expect("text");
            log.lines().any(|line| line.contains("WARN") && line.contains(&cause))
        });
    }
}
