//! Leases shared with Kazoo 2.11.

use std::thread;
use std::time::Duration;

use zookeeper_blocking::Version;
use zookeeper_blocking::recipes::{Lease, MultiLease};

use crate::fixtures::clients::patience;
use crate::fixtures::locks::{TestEnv, ms};
use crate::interop::kazoo::Kazoo;
use crate::support::wait::eventually;

const LONG: Duration = Duration::from_secs(600);

#[test]
#[ignore = "needs other client libraries; use scripts/test"]
fn lease_of_each_is_read_renewed_and_taken_over_by_the_other() {
    let env = TestEnv::new();
    let python = Kazoo::start(&env.chroot.connect_string());
    let client = env.client();
    let lease = |holder, duration| {
        Lease::new(&client, "/lock", duration).expect("legal").identifier(holder)
    };
    let ours = lease("rust \u{1f980}", LONG);
    // Theirs.
    assert_eq!(python.ask(&["lease", "/lock", "600", "python", "0"]), "True");
    assert!(ours.try_acquire().expect("answered").is_none());
    let holder = ours.holder().expect("answered").expect("one");
    assert_eq!(holder.identifier, "python");
    // The other language renews under the same name, with a larger fence.
    let renewed = lease("python", LONG).try_acquire().expect("answered").expect("renewed");
    assert!(renewed.fence() > holder.fence);
    assert!(ours.try_acquire().expect("answered").is_none());
    // The lease ends. This crate takes it, and Kazoo reads the new record.
    lease("python", ms(1_500)).try_acquire().expect("answered");
    let held = ours.acquire_timeout(patience()).expect("granted at its end");
    assert!(held.fence() > renewed.fence());
    assert_eq!(python.ask(&["lease", "/lock", "600", "python", "0"]), "False");
    assert_eq!(python.ask(&["lease", "/lock", "600", "rust \u{1f980}", "0"]), "True");
    // The client that took over under the same name is the later one, and this crate can detect
    // that.
    let now = ours.holder().expect("answered").expect("one");
    assert!(now.fence > held.fence());
    assert!(held.renew().expect("answered").is_none());
    let held = ours.try_acquire().expect("answered").expect("by the name");
    held.release().expect("ours");
    assert_eq!(python.ask(&["lease", "/lock", "600", "python", "0"]), "True");
    eventually("only the record", patience(), || env.nodes() == ["lease_holder"]);
}

#[test]
#[ignore = "needs other client libraries; use scripts/test"]
fn kazoo_with_a_wrong_clock_takes_over_and_the_fence_shows_it() {
    let env = TestEnv::new();
    let python = Kazoo::start(&env.chroot.connect_string());
    let client = env.client();
    let ours = Lease::new(&client, "/lock", LONG).expect("legal").identifier("rust");
    let held = ours.try_acquire().expect("answered").expect("free");
    // A client whose clock is an hour behind is refused. One whose clock is an hour ahead takes
    // this crate's lease as ended.
    assert_eq!(python.ask(&["lease", "/lock", "600", "python", "-3600"]), "False");
    assert_eq!(python.ask(&["lease", "/lock", "600", "python", "3600"]), "True");
    eventually("the holder notices", patience(), || !held.is_held());
    let theirs = ours.holder().expect("answered").expect("one");
    assert!(theirs.fence > held.fence(), "a resource that compares fences refuses ours");
    assert!(held.renew().expect("answered").is_none());
    // Its end is an hour ahead by the leader's clock: this crate does not take it early.
    assert!(ours.try_acquire().expect("answered").is_none());
}

#[test]
#[ignore = "needs other client libraries; use scripts/test"]
fn slots_are_shared() {
    let env = TestEnv::new();
    let python = Kazoo::start(&env.chroot.connect_string());
    let client = env.client();
    let multi = |name: &str| {
        MultiLease::new(&client, "/slots", 2, LONG).expect("legal").identifier(name).try_acquire()
    };
    assert_eq!(python.ask(&["multi", "2", "/slots", "600", "python"]), "True");
    let ours = multi("rust").expect("answered").expect("the second slot");
    assert!(multi("third").expect("answered").is_none());
    assert_eq!(python.ask(&["multi", "2", "/slots", "600", "third"]), "False");
    assert_eq!(python.ask(&["multi", "2", "/slots", "600", "python"]), "True");
    ours.release().expect("ours");
    assert_eq!(python.ask(&["multi", "2", "/slots", "600", "third"]), "True");
    // Both languages at once, at the line before the lease.
    let threads: Vec<_> = (0..4)
        .map(|number| {
            let own = Lease::new(&client, "/crowd", LONG).expect("legal");
            let own = own.identifier(format!("rust {number}"));
            thread::spawn(move || usize::from(own.try_acquire().expect("answered").is_some()))
        })
        .collect();
    let asked: Vec<_> = (0..4)
        .map(|number| {
            let name = format!("python {number}");
            python.begin(&["lease", "/crowd", "600", &name, "0"])
        })
        .collect();
    let ours: usize = threads.into_iter().map(|thread| thread.join().expect("no panic")).sum();
    let theirs = asked.iter().filter(|asked| asked.answer() == "True").count();
    assert_eq!(ours + theirs, 1, "{ours} of ours and {theirs} of theirs");
}

#[test]
#[ignore = "needs other client libraries; use scripts/test"]
fn odd_records_are_read_as_kazoo_reads_them() {
    let env = TestEnv::new();
    let python = Kazoo::start(&env.chroot.connect_string());
    let client = env.client();
    client.ensure_path("/lock/lease_holder").expect("created");
    let lease = Lease::new(&client, "/lock", LONG).expect("legal").identifier("7");
    for (version, holder) in [("1", "7"), ("1.0", "null"), ("true", r#""\ud83d""#)] {
        for (year, answer) in [(2001, "True"), (2999, "False")] {
            let record = format!(
                r#"{{"version":{version},"holder":{holder},"end":"{year}-01-01T00:00:00"}}"#
            );
            let set = || client.set_data("/lock/lease_holder", &record, Version::Any).expect("set");
            set();
            assert_eq!(python.ask(&["lease", "/lock", "600", "7", "0"]), answer, "{record}");
            set();
            assert_eq!(lease.try_acquire().expect(&record).is_some(), answer == "True", "{record}");
        }
    }
}
