//! Curator's `LeaderLatch` and `LeaderSelector` together with this crate's latches and locks.

use std::sync::mpsc::{Receiver, channel};
use std::thread;

use zookeeper_blocking::Client;
use zookeeper_blocking::recipes::{Election, Latch, NameStyle, election::CloseMode};

use crate::fixtures::clients::{doomed, expire, patience};
use crate::fixtures::locks::{TestEnv, lock, ms, sequence};
use crate::interop::curator::Curator;
use crate::interop::victim::{Victim, play};
use crate::support::process::test_name;
use crate::support::wait::eventually;

fn curator(env: &TestEnv) -> Curator {
    Curator::start(&env.chroot.connect_string())
}

/// This crate's latch, which Curator sees, and what its listener receives: whether it leads.
fn latch(client: &Client, identifier: &str) -> (Latch, Receiver<bool>) {
    let election = Election::new(client, "/lock").expect("legal");
    let (sender, receiver) = channel();
    let latch = election.name_style(NameStyle::Curator).identifier(identifier).latch(move |lead| {
        // The test may have stopped receiving.
        let _ = sender.send(lead.is_some());
    });
    (latch.expect("a thread"), receiver)
}

#[track_caller]
fn await_answer(java: &Curator, name: &str, verb: &str, wanted: &str) {
    eventually(&format!("{name}: {verb} {wanted}"), patience(), || {
        java.ask(name, &[verb]) == wanted
    });
}

/// Time enough for one that leads wrongly.
fn settle() {
    thread::sleep(ms(100));
}

#[test]
#[ignore = "needs other client libraries; use scripts/test"]
fn latches_of_both_lead_in_turn_and_each_is_notified_by_its_mode() {
    let env = TestEnv::new();
    let java = curator(&env);
    java.make("a", "latch", &["/lock", "a", "NOTIFY_LEADER"]);
    await_answer(&java, "a", "leads", "true");
    let (first, first_told) = latch(&env.client(), "rust 1");
    env.await_nodes(2);
    java.make("b", "latch", &["/lock", "b", "SILENT"]);
    env.await_nodes(3);
    let (second, second_told) = latch(&env.client(), "rust 2");
    env.await_nodes(4);
    java.make("c", "latch", &["/lock", "c"]);
    env.await_nodes(5);
    assert_eq!(java.ask("c", &["participants"]), "a leads,rust 1,b,rust 2,c");
    settle();
    assert!(!first.has_leadership() && !second.has_leadership(), "two leaders");
    // Curator's latch is notified that it no longer leads, and this crate's that it leads.
    assert_eq!(java.ask("a", &["close"]), "done");
    assert_eq!(java.ask("a", &["heard"]), "+-");
    assert_eq!(first_told.recv_timeout(patience()), Ok(true));
    first.wait_elected(patience()).expect("it leads");
    assert_eq!(java.ask("c", &["leader"]), "rust 1");
    settle();
    assert_eq!(java.ask("b", &["leads"]), "false", "two leaders");
    let fence = first.fence().expect("it leads");
    first.close(CloseMode::NotifyLeader).expect("led");
    assert_eq!(first_told.recv_timeout(patience()), Ok(false));
    await_answer(&java, "b", "leads", "true");
    settle();
    assert!(!second.has_leadership(), "two leaders");
    // Without a notification.
    assert_eq!(java.ask("b", &["close"]), "done");
    assert_eq!(java.ask("b", &["heard"]), "+");
    assert_eq!(second_told.recv_timeout(patience()), Ok(true));
    assert!(second.fence().expect("it leads") > fence);
    second.close(CloseMode::Silent).expect("led");
    assert!(second_told.recv().is_err(), "not a word");
    await_answer(&java, "c", "leads", "true");
    assert_eq!(java.ask("c", &["participants"]), "c leads");
    java.ask("c", &["close"]);
    env.await_nodes(0);
}

#[test]
#[ignore = "needs other client libraries; use scripts/test"]
fn latch_that_expires_or_whose_node_is_deleted_stands_again() {
    let env = TestEnv::new();
    let java = curator(&env);
    let proxy = env.proxy();
    let (client, session) = doomed(|| env.through(&proxy));
    let (ours, receiver) = latch(&client, "rust");
    assert_eq!(receiver.recv_timeout(patience()), Ok(true));
    java.make("a", "latch", &["/lock", "a"]);
    env.await_nodes(2);
    expire(&proxy, env.chroot.server(), &session);
    assert_eq!(receiver.recv_timeout(patience()), Ok(false));
    await_answer(&java, "a", "leads", "true");
    eventually("ours is behind it", patience(), || {
        java.ask("a", &["participants"]) == "a leads,rust"
    });
    settle();
    assert!(!ours.has_leadership(), "two leaders");
    java.ask("a", &["close"]);
    assert_eq!(receiver.recv_timeout(patience()), Ok(true));
    // A waiting latch loses its node. It notices when its turn comes, and creates another.
    java.make("b", "latch", &["/lock", "b"]);
    env.await_nodes(2);
    let mut raw = env.raw();
    let number = |node: &&String| sequence(node);
    let theirs = env.nodes().iter().max_by_key(number).expect("two").clone();
    raw.delete(&format!("{}/{theirs}", env.path()), -1).expect("there");
    raw.close();
    settle();
    assert_eq!(java.ask("b", &["leads"]), "false", "two leaders");
    ours.close(CloseMode::NotifyLeader).expect("led");
    await_answer(&java, "b", "leads", "true");
    java.ask("b", &["close"]);
    env.await_nodes(0);
}

#[test]
#[ignore = "needs other client libraries; use scripts/test"]
fn killed_latch_of_either_hands_over_to_the_other() {
    if play(|client| {
        let (latch, _) = latch(client, "victim");
        latch.wait_elected(6 * patience()).expect("elected in time");
        latch
    }) {
        return;
    }
    let env = TestEnv::new();
    let mut doomed = Curator::start_alone(&env.chroot.connect_string());
    doomed.make("a", "latch", &["/lock", "a"]);
    await_answer(&doomed, "a", "leads", "true");
    let name = test_name!("killed_latch_of_either_hands_over_to_the_other");
    let mut victim = Victim::start(name, &env.chroot.connect_string());
    env.await_nodes(2);
    let java = curator(&env);
    java.make("b", "latch", &["/lock", "b"]);
    env.await_nodes(3);
    let (ours, _told) = latch(&env.client(), "rust");
    env.await_nodes(4);
    doomed.kill();
    await_answer(&java, "b", "leader", "victim");
    settle();
    assert_eq!(java.ask("b", &["leads"]), "false", "two leaders");
    victim.kill();
    await_answer(&java, "b", "leads", "true");
    settle();
    assert!(!ours.has_leadership(), "two leaders");
    java.ask("b", &["close"]);
    ours.wait_elected(patience()).expect("next");
}

/// A `LeaderSelector` stands with the nodes of an `InterProcessMutex`: beside our locks.
#[test]
#[ignore = "needs other client libraries; use scripts/test"]
fn selector_takes_its_turns_with_our_locks_and_queues_again() {
    if play(|client| {
        lock(client).name_style(NameStyle::Curator).identifier("victim").acquire().expect("in time")
    }) {
        return;
    }
    let env = TestEnv::new();
    let mut java = Curator::start_alone(&env.chroot.connect_string());
    let ours = lock(&env.client()).name_style(NameStyle::Curator).identifier("rust");
    java.make("s", "selector", &["/lock", "java"]);
    await_answer(&java, "s", "leads", "true");
    for _ in 0..3 {
        let own = ours.clone();
        let waiting = thread::spawn(move || own.acquire().expect("elected in time"));
        await_answer(&java, "s", "participants", "java leads,rust");
        settle();
        assert!(!waiting.is_finished(), "two leaders");
        java.ask("s", &["stop"]);
        let held = waiting.join().expect("no panic");
        // It queues again, behind this crate.
        await_answer(&java, "s", "participants", "rust leads,java");
        assert_eq!(java.ask("s", &["leader"]), "rust");
        settle();
        assert_eq!(java.ask("s", &["leads"]), "false", "two leaders");
        held.release().expect("held");
        await_answer(&java, "s", "leads", "true");
    }
    // kill -9 of either.
    let name = test_name!("selector_takes_its_turns_with_our_locks_and_queues_again");
    let mut victim = Victim::start(name, &env.chroot.connect_string());
    env.await_nodes(2);
    java.ask("s", &["stop"]);
    await_answer(&java, "s", "participants", "victim leads,java");
    victim.kill();
    await_answer(&java, "s", "leads", "true");
    java.kill();
    ours.acquire().expect("given back in time").release().expect("held");
    env.await_nodes(0);
}
