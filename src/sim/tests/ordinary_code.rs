//! Code that was not written for the simulator: process ids, `exit`, standard input and files.

#![cfg(all(target_os = "linux", target_env = "gnu"))]

use std::collections::BTreeSet;
use std::io::{self, Read};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::{self, Command};
use std::sync::atomic::{AtomicU32, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use std::thread::{self, sleep};
use std::time::{Duration, Instant};
use std::{fs, str};

use zookeeper_blocking::{recipes::Lock, testing::Ensemble};
use zookeeper_sim::{Fault, Runner, Sim, check};

const SECOND: Duration = Duration::from_secs(1);

#[test]
fn each_start_of_each_seed_has_its_own_process_id() {
    let scenario = |sim: Sim| {
        let report_id = move || sim.sometimes(&process::id().to_string(), true);
        let main = move || {
            report_id();
            assert_eq!(thread::spawn(process::id).join().unwrap(), process::id());
        };
        report_id();
        let first = sim.process("a", main);
        sim.process("b", main);
        sleep(SECOND);
        first.restart();
        sleep(SECOND);
    };
    let ids = |jobs| {
        let report = Runner::new(0..10).jobs(jobs).run(&[("ids", &scenario)]).unwrap();
        assert!(report.failures.is_empty(), "{report:?}");
        report.reached.into_keys().map(|(_, id)| id).collect::<BTreeSet<_>>()
    };
    let once = ids(1);
    assert_eq!(once.len(), 40);
    assert_eq!(ids(3), once);
}

#[test]
fn client_of_one_process_works_in_another() {
    check(5, |sim| {
        let zk = sim.ensemble(Ensemble::builder());
        let shared = Arc::new(Mutex::new(None));
        let slot = shared.clone();
        let owner = sim.process("owner", move || {
            let client = zk.client().unwrap();
            let guard = Lock::new(&client, "/lock").unwrap().acquire().unwrap();
            *slot.lock().unwrap() = Some((client, guard));
        });
        sim.eventually("it has the lock", 10 * SECOND, || owner.has_ended());
        let (client, guard) = shared.lock().unwrap().take().unwrap();
        assert!(guard.is_held());
        let user = sim.process("user", move || assert!(client.exists("/lock").unwrap().is_some()));
        sim.eventually("it has read", 10 * SECOND, || user.has_ended());
    });
}

/// `std` calls libc's `exit` only once in a real process, so this exits several times.
#[test]
fn exit_ends_only_its_process_each_time() {
    static TICKS: AtomicU32 = AtomicU32::new(0);
    struct NeverDropped;
    impl Drop for NeverDropped {
        fn drop(&mut self) {
            panic!("a destructor has run");
        }
    }
    check(20, |sim| {
        let bystander = sim.process("bystander", || sleep(100 * SECOND));
        let service = sim.process("service", || {
            let _listener = TcpListener::bind("127.0.0.1:7").unwrap();
            let _value = NeverDropped;
            thread::spawn(|| {
                sleep(SECOND * 5 / 2);
                process::exit(3)
            });
            loop {
                sleep(SECOND);
                TICKS.fetch_add(1, SeqCst);
            }
        });
        for start in 1..=3 {
            sleep(SECOND);
            assert!(!service.has_exited() && !service.is_killed());
            let mut stream = TcpStream::connect("127.0.0.1:7").unwrap();
            sleep(10 * SECOND);
            assert!(service.has_exited() && service.is_killed() && !service.has_ended());
            assert_eq!((service.starts(), TICKS.load(SeqCst)), (start, 2 * start));
            assert_eq!(stream.read(&mut [0]).unwrap_or(0), 0);
            assert!(!bystander.is_killed());
            sim.heal();
        }
        service.kill();
        assert!(!service.has_exited());
    });
}

#[test]
fn exits_that_race_with_each_other_and_with_kills_leave_no_shared_lock_taken() {
    static SHARED: Mutex<Option<Instant>> = Mutex::new(None);
    check(60, |sim| {
        let work = move || {
            for _ in 0..sim.random(1..=3) {
                // Each reading of the clock may preempt the holder.
                let mut held = SHARED.lock().unwrap();
                (0..10).for_each(|_| *held = Some(Instant::now()));
            }
            process::exit(0)
        };
        let main = move || {
            thread::spawn(work);
            thread::spawn(work);
        };
        let services = ["a", "b"].map(|name| sim.process(name, main));
        for _ in 0..10 {
            sleep(sim.duration(Duration::ZERO..=Duration::from_micros(200)));
            sim.choose(&services).restart();
        }
        sim.chaos(SECOND, &[Fault::Pause, Fault::Kill]);
        sim.eventually("both exit", 10 * SECOND, || services.iter().all(|it| it.has_exited()));
        drop(SHARED.lock());
    });
}

#[test]
fn exit_of_the_scenario_fails_also_after_a_process_has_exited() {
    let scenario = |sim: Sim| {
        sim.process("service", || process::exit(7));
        sleep(SECOND);
        process::exit(0)
    };
    let failure = Runner::new(0..1).run(&[("exits", &scenario)]).unwrap().failures.remove(0);
    assert_eq!(failure.check, "exit");
    assert!(failure.message.contains("in scenario"), "{failure}");
    assert!(failure.details.contains("service calls exit(7)"), "{failure}");
}

#[test]
fn standard_input_is_empty() {
    check(2, |sim| {
        let read = || assert_eq!(io::stdin().read_line(&mut String::new()).unwrap(), 0);
        let readers = ["a", "b"].map(|name| sim.process(name, read));
        sim.eventually("both end", SECOND, || readers.iter().all(|it| it.has_ended()));
    });
}

#[test]
fn folder_of_a_seed_is_private_repeatable_and_removed() {
    let scenario = |sim: Sim| {
        let folder = sim.temp_dir();
        assert_eq!(fs::read_dir(folder).unwrap().count(), 0);
        sim.sometimes(&format!("path {}", folder.display()), true);
        sim.sometimes(&format!("real {}", folder.canonicalize().unwrap().display()), true);
        let own = sim.random(0..=u64::MAX).to_string();
        let written = own.clone();
        sim.process("writer", move || {
            fs::create_dir_all(sim.temp_dir().join("state")).unwrap();
            fs::write(sim.temp_dir().join("state/file"), &written).unwrap();
        });
        sleep(SECOND);
        let output = Command::new("cat").arg(folder.join("state/file")).output().unwrap();
        assert_eq!(str::from_utf8(&output.stdout).unwrap(), own);
    };
    let report = Runner::new(0..12).jobs(3).replay_one_in(1).run(&[("a", &scenario)]).unwrap();
    assert!(report.failures.is_empty(), "{report:?}");
    let named = |kind| report.reached.keys().filter_map(move |(_, it)| it.strip_prefix(kind));
    assert_eq!(named("path ").count(), 1);
    assert_ne!(named("real ").count(), 0);
    assert!(named("real ").all(|path| !Path::new(path).parent().unwrap().exists()));
}

#[test]
fn folder_is_removed_after_a_failure_and_after_a_crash() {
    let scenario = |sim: Sim| {
        // A seed that finds the file of an earlier seed fails another check.
        fs::File::create_new(sim.temp_dir().join("file")).unwrap();
        if sim.chance(0.5) {
            Command::new("sh").args(["-c", "kill -9 $PPID"]).status().unwrap();
        }
        sim.fail("on purpose", "")
    };
    let report = Runner::new(0..20).jobs(1).max_failures(20).run(&[("a", &scenario)]).unwrap();
    let checks: BTreeSet<_> = report.failures.iter().map(|it| it.check.as_str()).collect();
    assert_eq!(checks, BTreeSet::from(["crash", "on purpose"]));
}
