//! A holder is killed (-9), and a client of the other language takes over: after the end of the
//! session, or for a lease at its end. The tests of the other recipes are in the files named after
//! them.

use std::thread;
use std::time::{Duration, Instant};

use zookeeper_blocking::Client;
use zookeeper_blocking::recipes::{
    Election, Lease, MultiLease, NameStyle, ReadLock, Semaphore, WriteLock,
};

use crate::fixtures::clients::patience;
use crate::fixtures::faults::figure;
use crate::fixtures::locks::{TestEnv, ms};
use crate::fixtures::nodes::await_children;
use crate::interop::curator::Curator;
use crate::interop::kazoo::Kazoo;
use crate::interop::victim::{Victim, play};
use crate::support::wait::{eventually, scaled};

fn kazoo(env: &TestEnv) -> Kazoo {
    Kazoo::start(&env.chroot.connect_string())
}

fn victim(env: &TestEnv, test: &str) -> Victim {
    Victim::start(&format!("interop::killed::{test}"), &env.chroot.connect_string())
}

fn semaphore(client: &Client, style: NameStyle) -> Semaphore {
    Semaphore::new(client, "/sem", 2).expect("legal").name_style(style)
}

#[test]
#[ignore = "needs other client libraries; use scripts/test"]
fn our_leases_of_a_semaphore_go_to_kazoo() {
    if play(|client| semaphore(client, NameStyle::Kazoo).acquire_many(2).expect("free")) {
        return;
    }
    let env = TestEnv::new();
    let python = kazoo(&env);
    for name in ["a", "b"] {
        python.make(name, "semaphore", &["/sem", name, "2"]);
    }
    let mut ours = victim(&env, "our_leases_of_a_semaphore_go_to_kazoo");
    await_children(&env, "/sem", 2);
    assert_eq!(python.ask(&["try", "a"]), "False");
    let asked = ["a", "b"].map(|name| python.begin(&["acquire", name]));
    await_children(&env, "/sem-__lock__", 2);
    ours.kill();
    assert_eq!(asked.map(|asked| asked.answer()), ["True", "True"]);
    let third = semaphore(&env.client(), NameStyle::Kazoo).try_acquire().expect("answered");
    assert!(third.is_none(), "three of two");
}

#[test]
#[ignore = "needs other client libraries; use scripts/test"]
fn our_leases_of_a_semaphore_go_to_curator() {
    if play(|client| semaphore(client, NameStyle::Curator).acquire_many(2).expect("free")) {
        return;
    }
    let env = TestEnv::new();
    let java = Curator::start(&env.chroot.connect_string());
    java.make("a", "semaphore", &["/sem", "2"]);
    let mut ours = victim(&env, "our_leases_of_a_semaphore_go_to_curator");
    await_children(&env, "/sem/leases", 2);
    assert_eq!(java.ask("a", &["try", "50", "1"]), "false");
    let asked = java.begin("a", &["try", "60000", "2"]);
    await_children(&env, "/sem/locks", 1);
    ours.kill();
    assert_eq!(asked.answer(), "true");
    let third = semaphore(&env.client(), NameStyle::Curator).try_acquire().expect("answered");
    assert!(third.is_none(), "three of two");
    for _ in 0..2 {
        assert_eq!(java.ask("a", &["release"]), "done");
    }
}

#[test]
#[ignore = "needs other client libraries; use scripts/test"]
fn our_leadership_goes_to_kazoo() {
    let election = |client: &Client| Election::new(client, "/lock").expect("legal");
    if play(|client| election(client).campaign().expect("free")) {
        return;
    }
    let env = TestEnv::new();
    let python = kazoo(&env);
    let mut ours = victim(&env, "our_leadership_goes_to_kazoo");
    env.await_nodes(1);
    python.make("a", "election", &["/lock", "a"]);
    let asked = python.begin(&["run", "a"]);
    env.await_nodes(2);
    ours.kill();
    assert_eq!(python.leads(), "a");
    assert!(election(&env.client()).try_campaign().expect("answered").is_none());
    python.ask(&["stop", "a"]);
    assert_eq!(asked.answer(), "ended");
}

#[test]
#[ignore = "needs other client libraries; use scripts/test"]
fn read_and_write_locks_of_either_go_to_the_other() {
    let write =
        |client: &Client, style| WriteLock::new(client, "/lock").expect("legal").name_style(style);
    if play(|client| {
        // The test waits for it together with the other library.
        let read = ReadLock::new(client, "/lock").expect("legal");
        read.acquire_timeout(6 * patience()).expect("free in time")
    }) {
        return;
    }
    let env = TestEnv::new();
    let client = env.client();
    // Each library has a reader, and Kazoo's writer waits for both.
    let (python, mut doomed) = (kazoo(&env), kazoo(&env));
    doomed.make("r", "read", &["/lock", "r"]);
    assert_eq!(doomed.ask(&["acquire", "r"]), "True");
    let mut ours = victim(&env, "read_and_write_locks_of_either_go_to_the_other");
    env.await_nodes(2);
    python.make("w", "write", &["/lock", "w"]);
    let asked = python.begin(&["acquire", "w"]);
    env.await_nodes(3);
    doomed.kill();
    env.await_nodes(2);
    assert!(asked.is_answered().is_none(), "a writer beside our reader");
    ours.kill();
    assert_eq!(asked.answer(), "True");
    assert!(write(&client, NameStyle::Kazoo).try_acquire().expect("answered").is_none());
    assert_eq!(python.ask(&["release", "w"]), "True");
    // Each library has a writer.
    let mut java = Curator::start_alone(&env.chroot.connect_string());
    java.make("w", "rwlock", &["/lock", "w"]);
    assert_eq!(java.ask("w", &["write"]), "done");
    let own = write(&client, NameStyle::Curator);
    assert!(own.try_acquire().expect("answered").is_none());
    let waiting = thread::spawn(move || own.acquire().expect("granted in time"));
    env.await_nodes(2);
    java.kill();
    waiting.join().expect("no panic").release().expect("held");
}

/// A lease outlives its holder, and ends at its own time even if clients wait for it.
#[test]
#[ignore = "needs other client libraries; use scripts/test"]
fn lease_of_either_ends_at_its_time_and_not_before() {
    let duration = scaled(Duration::from_secs(6));
    let lease = |client: &Client, holder: &str| {
        Lease::new(client, "/lock", duration).expect("legal").identifier(holder)
    };
    if play(|client| lease(client, "victim").acquire().expect("free")) {
        return;
    }
    let env = TestEnv::new();
    let client = env.client();
    let ours = lease(&client, "rust");
    // Kazoo's; its record says when it ends, in whole seconds.
    let mut doomed = kazoo(&env);
    let seconds = duration.as_secs().to_string();
    let started = Instant::now();
    assert_eq!(doomed.ask(&["lease", "/lock", &seconds, "python", "0"]), "True");
    doomed.kill();
    let held = ours.acquire_timeout(duration + patience()).expect("at its end");
    let took = started.elapsed();
    assert!(took > duration - Duration::from_secs(2), "{took:?}");
    held.release().expect("ours");
    // This crate's.
    let python = kazoo(&env);
    let started = Instant::now();
    let mut victim = victim(&env, "lease_of_either_ends_at_its_time_and_not_before");
    eventually("the victim has it", patience(), || {
        // The record stays when the lease has ended.
        let record = client.get_data("/lock/lease_holder");
        record.is_ok_and(|(data, _)| String::from_utf8_lossy(&data).contains("victim"))
    });
    let theirs = || python.ask(&["lease", "/lock", "600", "python", "0"]) == "True";
    victim.kill();
    eventually("Kazoo takes it over", duration + patience(), theirs);
    let took = started.elapsed();
    figure("interop: from before our lease to Kazoo's, and how long it lasts", (took, duration));
    assert!(took > duration - Duration::from_secs(2), "{took:?}");
    assert!(ours.try_acquire().expect("answered").is_none());
    // A slot of several.
    let slots = |name: &str| {
        MultiLease::new(&client, "/slots", 2, ms(600_000)).map(|slots| slots.identifier(name))
    };
    let mut doomed = kazoo(&env);
    assert_eq!(doomed.ask(&["multi", "2", "/slots", "1", "python"]), "True");
    doomed.kill();
    let _first = slots("one").expect("legal").try_acquire().expect("answered").expect("free");
    eventually("Kazoo's slot is over", patience(), || {
        slots("two").expect("legal").try_acquire().expect("answered").is_some()
    });
}
