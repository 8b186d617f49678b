//! The CPU time and the memory that the IO thread uses, measured from outside.

use std::fs;
use std::hint::black_box;
use std::sync::Mutex;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;
use std::time::Duration;

use zookeeper_blocking::SessionState::Disconnected;
use zookeeper_blocking::{Client, Error, Version, WhenFull, op as ops};

use crate::fixtures::{States, hurried, soon, yes, yes_server};
use crate::support::process;
use crate::support::process::test_name;
use crate::support::proxy::Proxy;
use crate::support::scripted::Scripted;
use crate::support::wait::eventually;
use crate::support::wire::op;

/// How often the threads `name` of this process did what `what` counts in their status.
fn switches(name: &str, what: &str) -> u64 {
    let tasks = fs::read_dir("/proc/self/task").expect("Linux").flatten();
    let statuses = tasks.filter_map(|task| fs::read_to_string(task.path().join("status")).ok());
    let own = format!("Name:\t{name}\n");
    let lines = statuses.filter(|status| status.starts_with(&own)).map(|status| {
        let line = status.lines().find_map(|line| line.strip_prefix(what)).expect("a line");
        line.trim().parse::<u64>().expect("a number")
    });
    lines.sum()
}

fn wait_until_the_io_thread_sleeps() {
    eventually("the IO thread sleeps", soon(), || {
        let tasks = fs::read_dir("/proc/self/task").expect("Linux").flatten();
        let mut stats = tasks.filter_map(|task| fs::read_to_string(task.path().join("stat")).ok());
        stats.any(|stat| stat.contains("(zk-io) S"))
    });
}

/// Gave the CPU up although there was work; went to sleep.
const INTERRUPTED: &str = "nonvoluntary_ctxt_switches:";
const SLEPT: &str = "voluntary_ctxt_switches:";

fn resident_mib() -> usize {
    let status = fs::read_to_string("/proc/self/status").expect("Linux");
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).expect("a line");
    line.trim().trim_end_matches(" kB").parse::<usize>().expect("a number") / 1024
}

/// A client whose only server went away for good.
fn disconnected(
    server: &Scripted,
    change: fn(zookeeper_blocking::ClientBuilder) -> zookeeper_blocking::ClientBuilder,
) -> Client {
    let (builder, mut states) = States::of(change(hurried(&server.connect_string())));
    let client = builder.connect().expect("connects");
    client.sync("/").expect_err("cut");
    states.wait_for(Disconnected);
    client
}

fn server_that_goes_away() -> Scripted {
    Scripted::start(|number, peer| {
        if number == 0 {
            peer.handshake();
            peer.expect(op::SYNC);
        }
        peer.close();
    })
}

#[test]
#[cfg(target_os = "linux")]
fn beside_busy_threads_the_io_thread_keeps_the_cpu() {
    process::alone(test_name!("beside_busy_threads_the_io_thread_keeps_the_cpu"), || {
        let server = yes_server();
        let client = hurried(&server.connect_string()).connect().expect("connects");
        let cpus = thread::available_parallelism().expect("a number").get();
        for _ in 0..2 * cpus {
            thread::spawn(|| {
                loop {
                    black_box(0);
                }
            });
        }
        // A thread that yields does so at least once a call, in every sample. Other programs
        // interrupt it too, but not all the time.
        let of_500_calls = || {
            let before = switches("zk-io", INTERRUPTED);
            for _ in 0..500 {
                client.get_data("/a").expect("answered");
            }
            switches("zk-io", INTERRUPTED) - before
        };
        eventually("fewer than 250 switches in 500 calls", 6 * soon(), || of_500_calls() < 250);
    });
}

#[test]
#[cfg(target_os = "linux")]
fn calls_that_timed_out_hold_neither_memory_nor_room() {
    process::alone(test_name!("calls_that_timed_out_hold_neither_memory_nor_room"), || {
        let server = server_that_goes_away();
        let client = disconnected(&server, |b| b.max_in_flight(100).when_full(WhenFull::Fail));
        let quick = client.with_timeout(Duration::from_millis(2));
        let data = vec![7; 1_000_000];
        let before = resident_mib();
        for _ in 0..300 {
            eventually("the places are freed", soon(), || client.in_flight() < 50);
            let error = quick.set_data("/a", &data, Version::Any).expect_err("nobody there");
            assert!(matches!(error, Error::Timeout { sent: false, .. }), "{error}");
        }
        let grown = resident_mib().saturating_sub(before);
        assert!(grown < 150, "{grown} MiB are held by calls that nobody waits for");
    });
}

#[test]
#[cfg(target_os = "linux")]
fn io_thread_sleeps_between_calls() {
    process::alone(test_name!("io_thread_sleeps_between_calls"), || {
        let server = yes_server();
        let client = hurried(&server.connect_string()).connect().expect("connects");
        for _ in 0..30 {
            client.get_data("/a").expect("answered");
            wait_until_the_io_thread_sleeps();
        }
    });
}

#[test]
#[cfg(target_os = "linux")]
fn callers_that_wait_for_a_connection_sleep() {
    process::alone(test_name!("callers_that_wait_for_a_connection_sleep"), || {
        let server = server_that_goes_away();
        let client = disconnected(&server, |builder| builder);
        for _ in 0..100 {
            let client = client.clone();
            let caller = thread::Builder::new().name("caller".into());
            caller.spawn(move || drop(client.get_data("/a"))).expect("a thread");
        }
        // Each wakes up a few times at first. Callers that poll would do so in every second.
        eventually("100 callers wake fewer than 200 times in a second", soon(), || {
            let before = switches("caller", SLEPT);
            thread::sleep(Duration::from_secs(1));
            switches("caller", SLEPT) - before < 200
        });
        // They wait for their deadline, and the process need not.
        client.close_timeout(Duration::ZERO).expect_err("no server");
    });
}

#[test]
#[cfg(target_os = "linux")]
fn subscriptions_that_were_dropped_are_forgotten() {
    process::alone(test_name!("subscriptions_that_were_dropped_are_forgotten"), || {
        let server = yes_server();
        let client = hurried(&server.connect_string()).connect().expect("connects");
        let subscribe = || drop(client.subscribe().expect("taken"));
        (0..1_000).for_each(|_| subscribe());
        let before = resident_mib();
        (0..40_000).for_each(|_| subscribe());
        let grown = resident_mib().saturating_sub(before);
        assert!(grown < 10, "40,000 dropped subscriptions hold {grown} MiB");
    });
}

#[test]
#[cfg(target_os = "linux")]
fn a_callback_whose_deadline_is_far_costs_no_wake_up_of_its_own() {
    process::alone(
        test_name!("a_callback_whose_deadline_is_far_costs_no_wake_up_of_its_own"),
        || {
            let server = yes_server();
            let client = hurried(&server.connect_string()).connect().expect("connects");
            let mut wake_ups = 0;
            for _ in 0..30 {
                let (sender, called) = channel();
                let done = move |_| sender.send(()).expect("the test waits");
                client.submit_with(ops::GetData::new("/a"), done).expect("queued");
                called.recv().expect("called");
                wait_until_the_io_thread_sleeps();
                let before = switches("zk-io", SLEPT);
                // Longer than callbacks may be late.
                thread::sleep(Duration::from_millis(70));
                wake_ups += switches("zk-io", SLEPT) - before;
            }
            // A heartbeat may fall into one of the pauses.
            assert!(wake_ups < 15, "{wake_ups} wake-ups after 30 callbacks");
        },
    );
}

#[test]
fn bytes_that_wait_to_be_sent_are_bounded() {
    let server = yes_server();
    let proxy = Proxy::start(server.address());
    let builder = hurried(&proxy.connect_string()).max_unsent_bytes(1_000_000);
    let (builder, mut states) = States::of(builder.when_full(WhenFull::Fail));
    let client = builder.connect().expect("connects");
    proxy.refuse();
    proxy.cut();
    states.wait_for(Disconnected);
    let set = || ops::SetData::new("/a", vec![7; 300_000]);
    let waiting: Vec<_> = (0..4).map(|_| client.submit(set()).expect("below the bound")).collect();
    let error = client.submit(set()).expect_err("above it");
    assert!(matches!(error, Error::Busy { limit: 1_000_000, bytes: true, .. }), "{error}");
    proxy.accept();
    for pending in waiting {
        pending.wait().expect("answered");
    }
    // Each of the many frees its memory.
    for _ in 0..20 {
        client.submit(set()).expect("there is room").wait().expect("answered");
    }
}

#[test]
#[cfg(target_os = "linux")]
fn answers_that_came_before_a_reset_are_read() {
    process::alone(test_name!("answers_that_came_before_a_reset_are_read"), || {
        let (taken, is_taken) = channel();
        let (go_on, may_go_on) = channel();
        log::set_boxed_logger(Box::new(Pause(Mutex::new((taken, may_go_on)))))
            .expect("the only one");
        log::set_max_level(log::LevelFilter::Trace);
        let (answer, may_answer) = channel::<()>();
        let (arrived, has_arrived) = channel();
        let script = Mutex::new((arrived, may_answer));
        let server = Scripted::start(move |number, peer| {
            // The client may reconnect before the test has ended.
            if number > 0 {
                return;
            }
            peer.handshake();
            let set = peer.expect(op::SET_DATA);
            let script = script.lock().expect("one connection");
            peer.await_unread();
            script.0.send(()).expect("the test waits");
            script.1.recv().expect("the test goes on");
            let (zxid, _, body) = yes(&set);
            peer.reply(&set, zxid, &body);
            // With an unread request behind the first.
            peer.reset();
        });
        let client = hurried(&server.connect_string()).connect().expect("connects");
        let set = client.submit(ops::SetData::new("/a", "x")).expect("queued");
        let _unread = client.submit(ops::GetData::new("/a")).expect("queued");
        // Both, or the IO thread would still hold the second one when it is held up.
        has_arrived.recv().expect("the script goes on");
        let _late = client.submit(ops::GetAcl::new("/a")).expect("queued");
        is_taken.recv().expect("the IO thread takes it");
        answer.send(()).expect("the script waits");
        let port = format!(":{:04X} ", server.address().port());
        eventually("no connection is established any more", Duration::from_secs(5), || {
            let all = fs::read_to_string("/proc/self/net/tcp").expect("Linux");
            !all.lines().any(|line| line.contains(&port) && line.contains(" 01 "))
        });
        // Now the IO thread writes, and only then looks what there is to read.
        go_on.send(()).expect("the IO thread waits");
        set.wait().expect("answered before the reset");
    });
}

/// Holds up the IO thread when it takes a `get_acl`.
struct Pause(Mutex<(Sender<()>, Receiver<()>)>);

impl log::Log for Pause {
    fn enabled(&self, _: &log::Metadata<'_>) -> bool {
        true
    }

    fn log(&self, record: &log::Record<'_>) {
        if record.args().to_string().contains(": GetAcl, ") {
            let pause = self.0.lock().expect("no panic");
            pause.0.send(()).expect("the test waits");
            pause.1.recv().expect("the test goes on");
        }
    }

    fn flush(&self) {}
}

#[test]
fn a_full_socket_is_written_to_again_once_the_server_reads() {
    let (go_on, receiver) = channel::<()>();
    let receiver = Mutex::new(receiver);
    let server = Scripted::start(move |_, peer| {
        peer.handshake();
        receiver.lock().expect("one connection").recv().expect("the test goes on");
        peer.serve(yes);
    });
    let client = hurried(&server.connect_string()).connect().expect("connects");
    // More than the buffers of both sockets hold.
    let set = || ops::SetData::new("/a", vec![7; 1_000_000]);
    let pending: Vec<_> = (0..30).map(|_| client.submit(set()).expect("queued")).collect();
    thread::sleep(Duration::from_millis(200));
    go_on.send(()).expect("the script waits");
    for pending in pending {
        pending.wait().expect("answered");
    }
}

#[test]
fn small_requests_that_fill_the_socket_are_sent_once_and_in_order() {
    // Each is written alone. So one of them finds a socket that accepts nothing at all.
    const COUNT: usize = 1_200;
    let (go_on, receiver) = channel::<()>();
    let receiver = Mutex::new(receiver);
    let server = Scripted::start(move |_, peer| {
        peer.handshake();
        receiver.lock().expect("one connection").recv().expect("the test goes on");
        peer.serve(yes);
    });
    let builder = hurried(&server.connect_string()).max_in_flight(2 * COUNT);
    let client = builder.connect().expect("connects");
    let mut pending = Vec::new();
    for n in 0..COUNT {
        let set = ops::SetData::new(format!("/{n}"), vec![7; 10_000]);
        pending.push(client.submit(set).expect("queued"));
        thread::sleep(Duration::from_micros(100));
    }
    go_on.send(()).expect("the script waits");
    for pending in pending {
        pending.wait().expect("answered");
    }
    assert_eq!(server.connections(), 1);
    let paths: Vec<_> = server.received_of(op::SET_DATA).iter().map(|set| set.path()).collect();
    assert!(paths.iter().enumerate().all(|(n, path)| *path == format!("/{n}")), "{paths:?}");
}
