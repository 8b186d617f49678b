//! Partitioners shared with Kazoo 2.11.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};

use zookeeper_blocking::Client;
use zookeeper_blocking::recipes::{Partitioner, membership::Partition, membership::PartitionState};

use crate::fixtures::clients::patience;
use crate::fixtures::locks::{TestEnv, ms};
use crate::fixtures::nodes::{await_children, children};
use crate::interop::kazoo::Kazoo;
use crate::interop::victim::{Victim, play};
use crate::support::wait::eventually;

/// In Python's order: by code point, so "10" is before "9".
const ITEMS: [&str; 8] = ["10", "9", "A", "_", "a", "aa", "b", "\u{fc}"];

fn kazoo(env: &TestEnv) -> Kazoo {
    Kazoo::start(&env.chroot.connect_string())
}

/// A Kazoo member that waits the given time for the party to settle.
fn join_kazoo(python: &Kazoo, name: &str) {
    // In another order than it is to be shared in.
    let items = ["b", "a", "\u{fc}", "9", "aa", "10", "A", "_"];
    let words: Vec<_> = ["/set", name, "0.1"].into_iter().chain(items).collect();
    python.make(name, "partitioner", &words);
}

fn partitioner(client: &Client, name: &str) -> Partitioner<&'static str> {
    Partitioner::new(client, "/set", name, ITEMS).expect("legal").settle(ms(100))
}

fn share(partition: &Partition<&'static str>) -> String {
    partition.items().copied().collect::<Vec<_>>().join(",")
}

/// Returns the expected share of each member: with N members, every Nth item from its position on.
fn slices(members: &[&str]) -> BTreeMap<String, String> {
    let mut sorted = members.to_vec();
    sorted.sort_unstable();
    let slice = |at: usize| ITEMS.iter().skip(at).step_by(sorted.len()).copied();
    let slices = sorted.iter().enumerate();
    slices.map(|(at, name)| ((*name).to_owned(), slice(at).collect::<Vec<_>>().join(","))).collect()
}

#[track_caller]
fn await_word(python: &Kazoo, verb: &str, name: &str, wanted: &str) {
    eventually(&format!("{name}: {verb} {wanted}"), patience(), || {
        python.ask(&[verb, name]) == wanted
    });
}

#[test]
#[ignore = "needs other client libraries; use scripts/test"]
fn shares_of_both_are_slices_and_each_waits_until_the_other_gave_up_its_own() {
    let env = TestEnv::new();
    let python = kazoo(&env);
    let client = env.client();
    join_kazoo(&python, "m");
    await_word(&python, "share", "m", &ITEMS.join(","));
    // This crate's member joins. Kazoo must release its share, and until then the new member waits.
    let ours = partitioner(&client, "a-b").join().expect("joined");
    await_word(&python, "state", "m", "RELEASE");
    assert!(ours.try_acquire().expect("answered").is_none());
    thread::scope(|scope| {
        let waiting = scope.spawn(|| ours.acquire_timeout(patience()).expect("given up in time"));
        thread::sleep(ms(300));
        assert!(!waiting.is_finished(), "two owners");
        python.ask(&["release_set", "m"]);
        let wanted = slices(&["m", "a-b"]);
        let partition = waiting.join().expect("no panic");
        assert_eq!(share(&partition), wanted["a-b"]);
        await_word(&python, "share", "m", &wanted["m"]);
        // Each item has one lock, and this crate holds the locks of its share.
        for item in ITEMS {
            let nodes = children(&env, &format!("/set/locks/{item}"));
            assert_eq!(nodes.len(), 1, "{item}: {nodes:?}");
        }
        // A second Kazoo member joins. Both earlier members must release, and now Kazoo waits for
        // this crate.
        join_kazoo(&python, "z");
        let change = partition.wait_change(&PartitionState::Acquired, patience());
        assert_eq!(change, Some(PartitionState::Release));
        await_word(&python, "state", "m", "RELEASE");
        python.ask(&["release_set", "m"]);
        thread::sleep(ms(500));
        let theirs = ["m", "z"].map(|name| python.ask(&["share", name]));
        // Each of them is due a part of this crate's share.
        assert_eq!(theirs, ["none", "none"], "beside {}", share(&partition));
        partition.release().expect("held");
        let wanted = slices(&["m", "a-b", "z"]);
        let partition = ours.acquire_timeout(patience()).expect("given up in time");
        assert_eq!(share(&partition), wanted["a-b"]);
        for name in ["m", "z"] {
            await_word(&python, "share", name, &wanted[name]);
        }
        // Kazoo's members leave, and this crate's gets their items.
        python.ask(&["finish", "m"]);
        let change = partition.wait_change(&PartitionState::Acquired, patience());
        assert_eq!(change, Some(PartitionState::Release));
        python.ask(&["finish", "z"]);
        partition.release().expect("held");
        let partition = ours.acquire_timeout(patience()).expect("given up in time");
        assert_eq!(share(&partition), ITEMS.join(","));
    });
}

/// A member of this crate that follows the party until it is stopped, and its share.
struct Ours {
    over: Arc<AtomicBool>,
    has: Arc<Mutex<String>>,
    thread: JoinHandle<()>,
}

impl Ours {
    fn join(client: Client, name: &str) -> Self {
        let (over, has) = (Arc::<AtomicBool>::default(), Arc::<Mutex<String>>::default());
        let member = partitioner(&client, name).join().expect("joined");
        let (is_over, had) = (over.clone(), has.clone());
        let thread = thread::spawn(move || {
            while !is_over.load(Ordering::SeqCst) {
                let Ok(partition) = member.acquire_timeout(ms(500)) else { continue };
                *had.lock().expect("no panic") = share(&partition);
                while !is_over.load(Ordering::SeqCst)
                    && partition.wait_change(&PartitionState::Acquired, ms(50)).is_none()
                {
                }
                "none".clone_into(&mut had.lock().expect("no panic"));
                partition.release().expect("held");
            }
            member.leave().expect("was there");
        });
        Self { over, has, thread }
    }

    fn leave(self) {
        self.over.store(true, Ordering::SeqCst);
        self.thread.join().expect("no panic");
    }
}

#[test]
#[ignore = "needs other client libraries; use scripts/test"]
fn members_of_both_come_and_go_and_the_shares_are_slices_each_time() {
    if play(|client| {
        let member = partitioner(client, "victim").join().expect("joined");
        // Holds what it got, and does not give it up.
        let partition = member.acquire_timeout(patience()).expect("free");
        (partition, member)
    }) {
        return;
    }
    let env = TestEnv::new();
    let (python, mut doomed) = (kazoo(&env), kazoo(&env));
    let mut ours: BTreeMap<&str, Ours> = BTreeMap::new();
    let shares = |ours: &BTreeMap<&str, Ours>, theirs: &[(&Kazoo, &str)]| {
        let has = |it: &Ours| it.has.lock().expect("no panic").clone();
        let ours = ours.iter().map(|(name, it)| ((*name).to_owned(), has(it)));
        let theirs = theirs.iter().map(|(at, name)| ((*name).to_owned(), at.ask(&["share", name])));
        ours.chain(theirs).collect::<BTreeMap<_, _>>()
    };
    let await_slices = |ours: &BTreeMap<&str, Ours>, theirs: &[(&Kazoo, &str)]| {
        let names: Vec<_> = ours.keys().copied().chain(theirs.iter().map(|it| it.1)).collect();
        let wanted = slices(&names);
        eventually(&format!("{wanted:?}"), patience() * 3, || shares(ours, theirs) == wanted);
    };
    let join = |at: &Kazoo, name: &str| {
        join_kazoo(at, name);
        at.begin(&["serve", name])
    };
    let _m = join(&python, "m");
    await_slices(&ours, &[(&python, "m")]);
    ours.insert("d", Ours::join(env.client(), "d"));
    await_slices(&ours, &[(&python, "m")]);
    let _x = join(&doomed, "x");
    await_slices(&ours, &[(&python, "m"), (&doomed, "x")]);
    ours.insert("p", Ours::join(env.client(), "p"));
    let _q = join(&python, "q");
    // Five, of eight items.
    await_slices(&ours, &[(&python, "m"), (&python, "q"), (&doomed, "x")]);
    // One of each leaves.
    python.ask(&["finish", "q"]);
    ours.remove("d").expect("joined").leave();
    await_slices(&ours, &[(&python, "m"), (&doomed, "x")]);
    // Kazoo's is killed.
    doomed.kill();
    await_slices(&ours, &[(&python, "m")]);
    // This crate's member is killed, and never releases its share.
    let name = "interop::kazoo_partitions::\
                members_of_both_come_and_go_and_the_shares_are_slices_each_time";
    let mut victim = Victim::start(name, &env.chroot.connect_string());
    await_children(&env, "/set/party", 3);
    let wanted = slices(&["m", "p", "victim"]);
    eventually("the two have their thirds", patience() * 3, || {
        let now = shares(&ours, &[(&python, "m")]);
        now["m"] == wanted["m"] && now["p"] == wanted["p"]
    });
    for item in wanted["victim"].split(',') {
        await_children(&env, &format!("/set/locks/{item}"), 1);
    }
    victim.kill();
    await_slices(&ours, &[(&python, "m")]);
    python.ask(&["finish", "m"]);
    await_slices(&ours, &[]);
    ours.remove("p").expect("joined").leave();
    for item in ITEMS {
        await_children(&env, &format!("/set/locks/{item}"), 0);
    }
    await_children(&env, "/set/party", 0);
}
