//! How a seed fails, what the report says, and that it can be repeated.

#![cfg(all(target_os = "linux", target_env = "gnu"))]

use std::io::Read;
use std::os::unix::net::UnixStream;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Arc, Mutex, mpsc};
use std::thread::{self, sleep};
use std::time::{Duration, Instant};

use zookeeper_blocking::{Client, recipes::Election, testing::Ensemble};
use zookeeper_sim::{Failure, Fault, Runner, Sim, check};

const SECOND: Duration = Duration::from_secs(1);

fn failure(scenario: impl Fn(Sim) + Sync) -> Failure {
    let report = Runner::new(0..1).run(&[("test", &scenario)]).unwrap();
    report.failures.into_iter().next().expect("the seed has passed")
}

#[track_caller]
fn assert_has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "no {part:?} in:\n{text}");
    }
}

/// Runs an ignored test of this file as a user does, and returns what its failure prints.
fn output_of_failing(test: &str, variables: &[(&str, &str)]) -> String {
    let mut command = Command::new(std::env::current_exe().unwrap());
    let output = command.args([test, "--exact", "--ignored"]).envs(variables.to_vec()).output();
    let output = output.unwrap();
    assert!(!output.status.success());
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

#[test]
fn always_sees_a_state_that_lasts_a_microsecond() {
    static IS_BAD: AtomicBool = AtomicBool::new(false);
    let failure = failure(|sim| {
        sim.always("good", || if IS_BAD.load(SeqCst) { Err("it is bad") } else { Ok(()) });
        sleep(5 * SECOND);
        println!("printed");
        eprintln!("in {} pieces", std::hint::black_box(3));
        log::debug!("logged");
        sim.atomically(|| {
            IS_BAD.store(true, SeqCst);
            sleep(Duration::from_micros(1));
            IS_BAD.store(false, SeqCst);
        });
    });
    assert_eq!(failure.check, "good");
    assert_has(
        &failure.to_string(),
        &["at 5.0", "it is bad", "printed\n", "in 3 pieces\n", "logged"],
    );
}

#[test]
fn always_sees_what_the_passing_of_time_breaks() {
    let failure = failure(|sim| {
        let valid_until = Arc::new(Mutex::new(5 * SECOND));
        let seen = valid_until.clone();
        sim.always("valid", move || sim.now() < *seen.lock().unwrap());
        sim.atomically(|| {
            sleep(60 * SECOND);
            *valid_until.lock().unwrap() = 100 * SECOND;
        });
    });
    assert_eq!(failure.check, "valid");
}

#[test]
fn always_that_waits_for_a_lock_does_not_stop_the_others() {
    static LOCK: Mutex<()> = Mutex::new(());
    static IS_BAD: AtomicBool = AtomicBool::new(false);
    let failure = failure(|sim| {
        sim.always("waits", || LOCK.lock().is_ok());
        sim.always("good", || !IS_BAD.load(SeqCst));
        let _held = LOCK.lock();
        for is_bad in [false, true, false] {
            IS_BAD.store(is_bad, SeqCst);
            sleep(SECOND);
        }
    });
    assert_eq!(failure.check, "good");
}

#[test]
fn details_do_not_crowd_out_the_other_events() {
    let failure = failure(|sim| {
        println!("the cause");
        (1..=500).for_each(|number| log::debug!("detail {number}."));
        eprint!("half a line");
        sim.fail("test", "");
    });
    assert_has(&failure.details, &["the cause", "detail 491.", "half a line"]);
    assert!(!failure.details.contains("detail 490."));
}

#[test]
fn always_is_checked_at_the_end() {
    assert_eq!(failure(|sim| sim.always("never", || false)).check, "never");
}

#[test]
fn eventually_says_where_each_thread_waits() {
    let failure = failure(|sim| {
        let (_sender, receiver) = mpsc::channel::<()>();
        let receiver = Mutex::new(receiver);
        let process = sim.process("stuck", move || _ = receiver.lock().unwrap().recv());
        sim.eventually("it ends", 60 * SECOND, || process.has_ended());
    });
    assert_eq!(failure.check, "it ends");
    assert_has(&failure.to_string(), &["after 60s", "stuck waits for a lock", "tests/failures.rs"]);
}

#[test]
fn deadlock_is_reported_with_its_threads() {
    let failure = failure(|_| {
        let lock = Arc::new(Mutex::new(()));
        let _held = lock.lock();
        let other = lock.clone();
        let named = thread::Builder::new().name("second".into());
        named.spawn(move || drop(other.lock())).unwrap().join().unwrap();
    });
    assert_eq!(failure.check, "deadlock");
    let parts = ["scenario waits for the end of scenario/second", "calls lock", "calls join"];
    assert_has(&failure.details, &parts);
}

#[test]
fn time_limit_ends_a_seed() {
    let failure = failure(|sim| {
        sim.set_time_limit(90 * SECOND);
        loop {
            sleep(SECOND);
        }
    });
    assert_has(&failure.to_string(), &["\"time limit\" at 90.0"]);
}

#[test]
fn busy_loop_fails() {
    let failure = failure(|sim| {
        sim.atomically(|| {
            let began = Instant::now();
            while began.elapsed() < SECOND {}
        });
    });
    assert_eq!(failure.check, "busy loop");
}

#[test]
fn panic_of_any_thread_fails_even_if_it_is_caught() {
    let failure = failure(|sim| {
        sim.process("a", || _ = std::panic::catch_unwind(|| panic!("two\nlines \x01")));
        sleep(SECOND);
    });
    assert_has(&failure.to_string(), &["panic at src/sim/tests/failures.rs:", "in a: two\nlines"]);
}

#[test]
fn exit_fails() {
    assert_has(&failure(|_| std::process::exit(0)).message, &["exit(0)"]);
}

#[test]
fn crash_fails() {
    let kill = |_| {
        let mut shell = Command::new("sh");
        let _ = shell.args(["-c", "kill -9 $PPID"]).status();
    };
    assert_has(&failure(kill).to_string(), &["\"crash\"", "SIGKILL"]);
}

#[test]
fn blocking_call_outside_the_simulation_is_named() {
    let failure = failure(|sim| {
        sim.process("reader", || {
            let (mut near, _far) = UnixStream::pair().unwrap();
            let _ = near.read(&mut [0]);
        });
        sleep(SECOND);
    });
    assert_has(&failure.message, &["in reader: the thread blocks in"]);
    // Not each system shows the call.
    if std::fs::exists("/proc/self/syscall").unwrap() {
        assert_has(&failure.message, &["recv of socket:"]);
    }
}

#[test]
fn spinning_thread_is_named() {
    let failure = failure(|sim| {
        sim.process("spinner", || while !std::hint::black_box(false) {});
        sleep(SECOND);
    });
    assert_has(&failure.message, &["in spinner: the thread has computed"]);
}

#[test]
fn seed_that_does_not_repeat_fails() {
    let scenario = |_| {
        let mut bytes = [0; 4];
        std::fs::File::open("/dev/urandom").unwrap().read_exact(&mut bytes).unwrap();
        sleep(Duration::from_nanos(u32::from_ne_bytes(bytes).into()));
    };
    let report = Runner::new(0..1).replay_one_in(1).run(&[("test", &scenario)]).unwrap();
    assert_eq!(report.failures[0].check, "a seed repeats its run");
}

fn latches(sim: Sim) {
    let zk = sim.ensemble(Ensemble::builder().members(3));
    for name in ["a", "b", "c"] {
        sim.process(name, move || {
            let client = Client::builder(&zk.connect_string()).start().unwrap();
            let _latch = Election::new(&client, "/leader").unwrap().latch(|_| {});
            sleep(1_000 * SECOND);
        });
    }
    sim.chaos(20 * SECOND, Fault::USUAL);
}

#[test]
fn digest_depends_on_the_seeds_alone() {
    let run = |runner: Runner| runner.run(&[("latches", &latches)]).unwrap();
    let one = run(Runner::new(0..12).jobs(1));
    let three = run(Runner::new(0..12).jobs(3));
    assert_eq!(one.to_string(), three.to_string());
    assert!(one.seeds == 12 && one.faults > 0 && one.failures.is_empty(), "{one:?}");
    assert_ne!(one.digest, run(Runner::new(1..13).jobs(1)).digest);
}

#[test]
#[ignore = "fails; another test runs it"]
fn needs_two_of_many_faults() {
    // An earlier run of the same test, which the workers of the next one pass over.
    check(1, |sim| assert!(sim.fault("Needed", "")));
    check(100, |sim| {
        let is_armed = sim.chance(0.2);
        let happened: Vec<_> = (1..=40).filter(|n| sim.fault("Disk full", n)).collect();
        sim.assert("not both", !(is_armed && happened.contains(&7) && happened.contains(&30)));
    });
}

#[test]
fn failure_prints_a_command_that_repeats_it_with_only_the_needed_faults() {
    let test = "needs_two_of_many_faults";
    let output = output_of_failing(test, &[]);
    let command = output.split("to repeat it: ").nth(1).unwrap().lines().next().unwrap();
    assert_has(command, &["ZK_SIM_FAULTS=Disk-full.7,Disk-full.30 ZK_SIM_CHECK=2 cargo", test]);

    let variables: Vec<_> = command.split(' ').filter_map(|word| word.split_once('=')).collect();
    let failure =
        |output: &str| output.lines().find(|it| it.starts_with("seed ")).map(String::from);
    assert_eq!(failure(&output_of_failing(test, &variables)), Some(failure(&output).unwrap()));

    let refused = output_of_failing(test, &[("ZK_SIM_SEED", "12x")]);
    assert_has(&refused, &["ZK_SIM_SEED must be a number or FIRST..END, not \"12x\""]);
}

#[test]
fn report_says_if_shrinking_stopped_early() {
    let details = |count: usize| {
        let scenario = |sim: Sim| {
            let happened = (0..count).filter(|n| sim.fault("Needed", n)).count();
            sim.assert("not all", happened < count);
        };
        Runner::new(0..2).jobs(1).run(&[("a", &scenario)]).unwrap().failures.remove(0).details
    };
    assert_has(&details(300), &["Shrinking stopped early", "the last of 300 faults"]);
    assert!(details(1).starts_with("faults:"));
}

struct PrintingLogger;

impl log::Log for PrintingLogger {
    fn enabled(&self, _: &log::Metadata<'_>) -> bool {
        true
    }

    fn log(&self, record: &log::Record<'_>) {
        eprintln!("own logger: {}", record.args());
    }

    fn flush(&self) {}
}

#[test]
#[ignore = "fails, and installs a logger; another test runs it"]
fn installs_a_logger_first() {
    log::set_logger(&PrintingLogger).unwrap();
    log::set_max_level(log::LevelFilter::Info);
    check(1, |sim| {
        log::info!("a record");
        sim.fail("on purpose", "");
    });
}

#[test]
fn logger_of_the_program_gets_the_records_and_the_report_says_so() {
    let output = output_of_failing("installs_a_logger_first", &[]);
    assert_has(&output, &["own logger: a record", "The program has installed its own logger"]);
}

#[test]
fn process_that_tries_to_install_a_logger_keeps_its_records() {
    let failure = failure(|sim| {
        sim.process("a", || {
            let _ = log::set_logger(&PrintingLogger);
            log::info!("a record");
            log::set_logger(&PrintingLogger).unwrap();
        });
        sleep(SECOND);
    });
    assert_has(&failure.details, &["a record"]);
    assert_has(&failure.message, &["SetLoggerError", "try_init"]);
    assert!(!failure.details.contains("own logger"));
}

#[test]
#[should_panic(expected = "never true in 20 seeds: [\"seven\"]")]
fn sometimes_that_is_never_true_fails() {
    check(20, |sim| {
        let dice = sim.random(1..=6);
        sim.sometimes("even", dice % 2 == 0);
        sim.sometimes("seven", dice == 7);
    });
}

#[test]
fn invalid_settings_are_refused() {
    let error = |runner: Runner| runner.run(&[("a", &|_| {})]).unwrap_err().to_string();
    assert_has(&error(Runner::new(5..5)), &["at least one seed"]);
    assert_has(&error(Runner::new(0..1).jobs(0)), &["1 to 1024 jobs"]);
    assert_has(&error(Runner::new(0..1).only("b")), &["no scenario \"b\", only a"]);
    assert_has(&error(Runner::new(0..1).faults("Cut 1")), &["not the name of a fault"]);
}

#[test]
fn run_that_shows_nothing_is_an_error() {
    let error = |runner: Runner| runner.run(&[("a", &|_| {})]).unwrap_err().to_string();
    assert_has(&error(Runner::new(0..1).faults("Cut.1")), &["seed 0 has no fault Cut.1"]);
    assert_has(&error(Runner::new(0..1).stop_after(Duration::ZERO)), &["before the first seed"]);
}

#[test]
fn run_on_another_thread_is_refused() {
    let run = thread::spawn(|| Runner::new(0..1).run(&[("a", &|_| {})]));
    assert_has(&run.join().unwrap().unwrap_err().to_string(), &["thread of a test"]);
}
