//! A lasting mistake causes one warning when it begins, and one line when it ends.

use std::sync::Mutex;
use std::thread;
use std::time::Duration;

use log::Level;
use zookeeper_blocking::recipes::discovery::ServiceInstance;
use zookeeper_blocking::recipes::membership::PartitionState;
use zookeeper_blocking::recipes::queue::Item;
use zookeeper_blocking::recipes::value::{Codec, from_text};
use zookeeper_blocking::recipes::{
    Cache, Configuration, Discovery, Election, Lease, Lock, LockingQueue, Modeled, Partitioner,
    Party, Queue, Semaphore, Shards,
};
use zookeeper_blocking::testing::{Fault, Operation, Trigger};
use zookeeper_blocking::{Acl, Client, Code, Permissions, Result, Version, op};
use zookeeper_sim::Sim;

use super::env::{HOUR, TestEnv, ms};
use crate::shards_ledger::{Ledger, shards};
use crate::support::wire;

/// Each seed runs in a process of its own.
static LINES: Lines = Lines(Mutex::new(Vec::new()));

struct Lines(Mutex<Vec<(Level, String)>>);

impl log::Log for Lines {
    fn enabled(&self, _: &log::Metadata<'_>) -> bool {
        true
    }

    fn log(&self, record: &log::Record<'_>) {
        // The event thread logs the problems of clean-ups.
        let targets = ["zookeeper_blocking::recipes", "zookeeper_blocking::io::event_thread"];
        if targets.iter().any(|target| record.target().starts_with(target)) {
            self.0.lock().unwrap().push((record.level(), record.args().to_string()));
        }
    }

    fn flush(&self) {}
}

#[track_caller]
fn in_virtual_time(test: impl Fn(Sim) + Sync) {
    // Another test of this file may have been first.
    let _ = log::set_logger(&LINES);
    log::set_max_level(log::LevelFilter::Info);
    crate::in_virtual_time(test);
}

fn start(sim: Sim) -> (TestEnv, Client) {
    let env = TestEnv::new(sim);
    let client = env.client();
    (env, client)
}

/// Returns the new lines, after a time that has many retries.
fn lines() -> Vec<(Level, String)> {
    thread::sleep(Duration::from_secs(150));
    std::mem::take(&mut LINES.0.lock().unwrap())
}

#[track_caller]
fn assert_one_line(level: Level, words: &str) {
    let lines = lines();
    assert!(matches!(&lines[..], [line] if line.0 == level && line.1.contains(words)), "{lines:?}");
    assert!(!lines[0].1.contains(SECRET), "{lines:?}");
}

#[track_caller]
fn assert_warned(words: &str) {
    assert_one_line(Level::Warn, words);
}

#[track_caller]
fn assert_resolved(path: &str) {
    assert_one_line(Level::Info, &format!("{path}: resolved"));
}

const SECRET: &str = "hunter2";

fn put(client: &Client, path: &str, data: &str) {
    let node = Modeled::new(client, path, Codec::text()).expect("legal");
    node.put(&data.to_owned()).expect("written");
}

fn permit(client: &Client, path: &str, permissions: Permissions) {
    client.set_acl(path, [Acl::world(permissions)], Version::Any).expect("set");
}

fn quoting_parser(data: &[u8]) -> Result<u32, String> {
    from_text(data).map_err(|_| String::from_utf8_lossy(data).into())
}

#[test]
fn setting_that_is_mistyped_deleted_or_unreadable_is_logged_without_its_data() {
    in_virtual_time(|sim| {
        let (_env, client) = start(sim);
        let open = || Configuration::open_with_default(&client, "/limit", 1, quoting_parser);
        let running = open().expect("open");
        assert_eq!(lines(), [], "a setting with a default needs no node");
        put(&client, "/limit", "7");
        assert_eq!(lines(), []);

        put(&client, "/limit", SECRET);
        assert_warned("/limit: the setting cannot be parsed (the last good value is used)");
        put(&client, "/limit", "8,");
        drop(open());
        assert_warned("/limit: the setting cannot be parsed (the default is used)");
        client.delete("/limit", Version::Any).expect("deleted");
        assert_warned("/limit: the setting was deleted");
        put(&client, "/limit", "8");
        assert_resolved("/limit");

        permit(&client, "/limit", Permissions::ADMIN | Permissions::WRITE);
        put(&client, "/limit", "9");
        assert_warned("/limit: the copy gets no updates");
        permit(&client, "/limit", Permissions::ALL);
        assert_resolved("/limit");
        assert_eq!(*running.get(), 9);
        client.close().expect("closed");
        assert_eq!(lines(), []);
    });
}

#[test]
fn defaults_for_lack_of_a_server_are_logged_up_to_a_limit() {
    in_virtual_time(|sim| {
        let (env, _) = start(sim);
        let proxy = env.proxy();
        proxy.refuse();
        let client = env.through(&proxy).start().expect("legal");
        let open =
            |n| Configuration::<u32>::open_with_default(&client, &format!("/{n}"), 1, from_text);
        for _ in 0..25 {
            drop(open(0));
            thread::sleep(ms(500));
        }
        assert_eq!(lines().len(), 20, "a problem that keeps coming back");
        thread::sleep(ms(600_000));
        let _settings: Vec<_> = (0..30).map(open).collect();
        let warnings = lines();
        assert_eq!(warnings.len(), 20);
        assert!(warnings[0].1.contains("/0: the default is used for lack of a server"));
        assert!(warnings[19].1.contains("not logged, not even later"), "{warnings:?}");
        proxy.accept();
        assert_eq!(lines().iter().filter(|line| line.1.contains("resolved")).count(), 20);
    });
}

#[test]
fn bad_data_that_calls_meet_is_logged_once_for_all_handles() {
    in_virtual_time(|sim| {
        let (_env, client) = start(sim);
        let check = |node: &str, data: &str, words: &str, call: &dyn Fn() -> bool| {
            put(&client, node, data);
            assert!(call() && call(), "{words}");
            assert_warned(words);
            client.delete_recursive("/a").expect("deleted");
            put(&client, "/a", "1");
            call();
            assert_resolved("/a");
        };
        check("/a", SECRET, "the data is not a value", &|| {
            let codec = Codec::new(|_| Ok(Vec::new()), quoting_parser);
            Modeled::new(&client, "/a", codec).unwrap().get().is_err()
        });
        check("/a", SECRET, "the maximum is no number", &|| {
            Semaphore::new(&client, "/a", 1).unwrap().follow_max().acquire().is_ok()
        });
        check("/a/qn-0000000000", SECRET, "items of another kind", &|| {
            Queue::new(&client, "/a").unwrap().try_take().unwrap().is_none()
        });
        check("/a/lease_holder", r#"{"version": 2}"#, "unknown version", &|| {
            Lease::new(&client, "/a", HOUR).unwrap().try_acquire().unwrap().is_none()
        });
    });
}

#[test]
fn many_bad_records_are_one_warning() {
    in_virtual_time(|sim| {
        let (_env, client) = start(sim);
        client.ensure_path("/s/web/empty").expect("created");
        let record = format!(r#"{{"host":"{SECRET}","port":80,"name":"b"}}"#);
        let creates = (0..50).map(|n| op::Create::new(format!("/s/web/{n}")).data(&*record));
        assert!(client.write_many(creates).iter().all(Result::is_ok));
        let discovery = Discovery::new(&client, "/s").expect("legal");
        let cache = discovery.open_cache("web").expect("read");
        let counts: [&dyn Fn() -> usize; 2] =
            [&|| discovery.instances("web").unwrap().len(), &|| cache.instances().len()];
        for count in counts {
            assert_eq!(count() + count(), 0);
            assert_warned("/s/web: discovery skips records (50 now, such as 0)");
        }
        client.delete_recursive("/s/web").expect("deleted");
        for count in counts {
            count();
            assert_resolved("/s/web");
        }
    });
}

#[test]
fn many_unreadable_nodes_are_one_warning_of_a_cache_or_a_consumer() {
    in_virtual_time(|sim| {
        let (_env, client) = start(sim);
        client.ensure_path("/q").expect("created");
        let queue = Queue::new(&client, "/q").expect("legal");
        let private = queue.clone().acl([Acl::world(Permissions::ADMIN)]);
        let names = private.put_many([SECRET; 5]).expect("put");
        let _cache = Cache::open(&client, "/q").expect("read");
        assert_warned("/q: unreadable nodes are left out");
        let _consumer = queue.consumer(|_| Result::<()>::Ok(())).start().expect("started");
        assert_warned("/q: unreadable nodes are left out");
        queue.put("good").expect("put");
        queue.put(Item::new("urgent").priority(1)).expect("put");
        assert_eq!(lines(), []);
        assert!(
            client
                .write_many(names.iter().map(|name| op::Delete::new(format!("/q/{name}"))))
                .iter()
                .all(Result::is_ok)
        );
        assert_resolved("/q");
        queue.put("good").expect("put");
        assert_resolved("/q");
    });
}

#[test]
fn refused_member_and_latch_warn_once_although_they_keep_trying() {
    in_virtual_time(|sim| {
        let (_env, client) = start(sim);
        let election = Election::new(&client, "/leader").expect("legal");
        let _leader = election.campaign().expect("elected");
        permit(&client, "/leader", Permissions::ADMIN | Permissions::READ);
        let _latch = election.latch(|_| {}).expect("started");
        assert_warned("/leader: the recipe cannot run");
        permit(&client, "/leader", Permissions::ALL);
        assert_resolved("/leader");

        client.ensure_path("/party").expect("created");
        permit(&client, "/party", Permissions::ADMIN);
        let member = Party::new(&client, "/party").expect("legal").start().expect("started");
        assert_warned("the recipe cannot run");
        permit(&client, "/party", Permissions::ALL);
        assert_resolved(member.path());
    });
}

#[test]
fn registration_whose_id_stays_taken_is_logged() {
    in_virtual_time(|sim| {
        let (env, client) = start(sim);
        let instance = ServiceInstance::new("web").id("a");
        let first = Discovery::new(&client, "/s").unwrap().register(&instance).expect("free");
        let _second = Discovery::new(&env.client(), "/s").unwrap().start_registration(&instance);
        assert_warned("/s/web/a: another session has had the name for long");
        drop(first);
        assert_resolved("/s/web/a");
    });
}

/// Works on a share of the items until the client is closed. A timeout of zero polls.
fn work(client: &Client, name: &str, items: &[u32], timeout: Duration) {
    let partitioner = Partitioner::new(client, "/topics", name, items.to_vec()).expect("legal");
    let member = partitioner.join().expect("joined");
    thread::spawn(move || {
        loop {
            let acquired = if timeout.is_zero() {
                member.try_acquire()
            } else {
                member.acquire_timeout(timeout).map(Some)
            };
            match acquired {
                Ok(Some(partition)) => _ = partition.wait_change(&PartitionState::Acquired, HOUR),
                Err(error) if error.is_terminal() => return,
                _ => thread::sleep(ms(5_000)),
            }
        }
    });
}

#[test]
fn partitioner_logs_a_long_wait_for_an_item_or_a_namesake_however_it_waits() {
    in_virtual_time(|sim| {
        let (env, client) = start(sim);
        for timeout in [Duration::MAX, ms(10_000), Duration::ZERO] {
            let old = Partitioner::new(&client, "/topics", "b", [1, 2]).expect("legal");
            let member = old.join().expect("joined");
            let share = member.acquire().expect("alone");
            let new = env.client();
            work(&new, "a", &[0, 1, 2], timeout);
            assert_warned("/topics: the member has waited long for an item (/topics/locks/2)");
            drop((share, member));
            assert_resolved("/topics");

            let namesake = Partitioner::new(&client, "/topics", "a", [1]).expect("legal").join();
            assert_warned("/topics: another session has had the name for long (a)");
            drop(namesake);
            assert_resolved("/topics");
            new.close().expect("closed");
        }
    });
}

#[test]
fn shards_log_each_lasting_problem_of_a_member_once() {
    in_virtual_time(|sim| {
        let (_env, client) = start(sim);
        let ledger = Ledger::with_last_step(Duration::from_secs(200));
        let _ann = ledger.join_as("ann", shards(&client, "ann").children_of("/tenants"));
        client.ensure_path("/tenants/acme").expect("new");
        assert_eq!(lines(), []);

        permit(&client, "/tenants", Permissions::ADMIN);
        assert_warned("/shards: the recipe cannot run (get_children /tenants");
        permit(&client, "/tenants", Permissions::ALL);
        assert_resolved("/shards");

        for (node, offer, words) in [
            ("/shards/members/bob@1-1", SECRET, "unreadable nodes are left out"),
            ("/shards/members/ann@1-1", "items", "another session has had the name for long (ann)"),
        ] {
            put(&client, node, offer);
            assert_warned(words);
            client.delete(node, Version::Any).expect("there");
            assert_resolved("/shards");
        }

        client.delete("/tenants/acme", Version::Any).expect("there");
        assert_warned("/shards: the work on an item does not stop (acme)");
        assert_resolved("/shards");

        let failing = Shards::new(&client, "/other", "ann").expect("legal").items(["acme"]);
        let _member = failing.join(|_, _| Err("no database")).expect("joined");
        assert_warned("/other: the work on acme failed: no database");
    });
}

#[test]
fn deployment_with_fixed_names_logs_nothing_even_if_processes_crash() {
    in_virtual_time(|sim| {
        let (env, client) = start(sim);
        put(&client, "/limit", "7");
        let servers = env.zk;
        let deploy = |name: &'static str| {
            sim.process(name, move || {
                let builder = Client::builder(&servers.connect_string());
                let client = builder.session_timeout(ms(40_000)).start().expect("legal");
                let _limit =
                    Configuration::<u32>::open_with_default(&client, "/limit", 1, from_text);
                let discovery = Discovery::new(&client, "/s").expect("legal");
                let _own = discovery.start_registration(&ServiceInstance::new("web").id(name));
                let peers = discovery.start_cache("web").expect("started");
                let _latch = Election::new(&client, "/leader").expect("legal").latch(|_| {});
                work(&client, name, &[1, 2, 3, 4], Duration::MAX);
                let _member = Ledger::default().join(&client, name, 4);
                loop {
                    peers.instances();
                    thread::sleep(ms(5_000));
                }
            })
        };
        let names = ["a", "b", "c"];
        for (old, name) in names.map(deploy).into_iter().zip(names) {
            thread::sleep(ms(25_000));
            old.kill();
            deploy(name);
        }
        assert_eq!(lines(), []);
        assert_eq!(client.get_children("/s/web").expect("listed").len(), 3);
    });
}

#[test]
fn short_waits_of_two_memberships_and_a_failed_open_log_nothing() {
    in_virtual_time(|sim| {
        let (_env, client) = start(sim);
        let _guard = Lock::new(&client, "/topics/locks/1").expect("legal").acquire().expect("free");
        let partitioner = Partitioner::new(&client, "/topics", "a", [1]).expect("legal");
        for _ in 0..2 {
            assert!(partitioner.join().expect("joined").try_acquire().expect("read").is_none());
            assert_eq!(lines(), []);
        }
        client.close().expect("closed");
        assert!(Configuration::<u32>::open_with_default(&client, "/limit", 1, from_text).is_err());
        assert_eq!(lines(), []);
    });
}

#[test]
fn late_search_that_may_not_list_the_parent_ends_with_one_warning() {
    in_virtual_time(|sim| {
        let (env, client) = start(sim);
        client.ensure_path("/lock").expect("new");
        let proxy = env.proxy();
        let lock = env.lock_through(&proxy);
        proxy.drop_request(wire::op::CREATE2);
        lock.acquire().expect("free").release().expect("held");
        permit(&client, "/lock", Permissions::ADMIN);
        proxy.reset_counts();
        assert_warned("no further attempt: get_children /lock");
        assert_eq!(proxy.counts().to_server.ops[&wire::op::GET_CHILDREN], 1);
    });
}

#[test]
fn stop_that_counts_as_a_delivery_is_logged_with_its_cause() {
    for (code, cause) in
        [(Code::NoAuth, "CREATE and DELETE"), (Code::QuotaExceeded, "quota is full")]
    {
        in_virtual_time(|sim| {
            let env = TestEnv::new(sim);
            let network = env.zk.proxy().expect("a port");
            let client = network.client().expect("serves");
            let jobs = LockingQueue::new(&client, "/jobs").expect("legal");
            jobs.put("job").expect("put");
            let consumer = jobs.consumer(|item| -> Result<()> {
                item.wait_stop(HOUR);
                Ok(())
            });
            let dead = LockingQueue::new(&client, "/dead").expect("legal");
            let consumer = consumer.dead_letter_queue(&dead, 5).start().expect("a thread");
            assert_eq!(lines(), []);
            network
                .once(Trigger::new(Operation::Transaction, "/jobs/entries/*"), Fault::Refuse(code));
            consumer.close().expect("ended");
            assert_warned(cause);
        });
    }
}

#[test]
fn failing_job_that_cannot_become_a_dead_letter_is_logged_once() {
    in_virtual_time(|sim| {
        let (_env, client) = start(sim);
        let [jobs, dead] =
            ["/jobs", "/dead"].map(|it| LockingQueue::new(&client, it).expect("legal"));
        let consumer = jobs.consumer(|_| Err("bad")).dead_letter_queue(&dead, 1).on_error(|_| {});
        let _consumer = consumer.start().expect("a thread");
        jobs.put("counted").expect("put");
        assert_eq!(lines(), []);
        jobs.acl([Acl::read_open()]).put("not writable").expect("put");
        assert_warned("cannot become a dead letter");
        assert_eq!(dead.count().expect("answered"), 1);
    });
}
