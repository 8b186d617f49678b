//! What a program sees of the simulated threads, clocks, sockets and processes.

#![cfg(all(target_os = "linux", target_env = "gnu"))]

use std::collections::HashSet;
use std::io::{ErrorKind, IoSlice, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream, ToSocketAddrs, UdpSocket};
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::SeqCst};
use std::sync::{Arc, Barrier, Condvar, Mutex, mpsc};
use std::thread::{self, sleep};
use std::time::{Duration, Instant, SystemTime};

use zookeeper_blocking::recipes::Lock;
use zookeeper_blocking::testing::{Direction, Ensemble, Operation, Trigger};
use zookeeper_blocking::{Applied, CreateMode};
use zookeeper_sim::{Fault, Process, Sim, check};

const SECOND: Duration = Duration::from_secs(1);

#[track_caller]
fn assert_about(time: Duration, seconds: f64) {
    let late = time.as_secs_f64() - seconds;
    assert!((-0.15..0.25).contains(&late), "{time:?} is not about {seconds} s");
}

/// Starts a process that sends back what it gets.
fn echo(sim: Sim) -> (Process, SocketAddr) {
    let address = SocketAddr::from(([127, 0, 0, 1], 7));
    let process = sim.process("echo", move || serve_echo(address));
    sleep(SECOND);
    (process, address)
}

fn serve_echo(address: SocketAddr) {
    for stream in TcpListener::bind(address).unwrap().incoming() {
        let mut stream = stream.unwrap();
        thread::spawn(move || std::io::copy(&mut stream.try_clone()?, &mut stream));
    }
}

fn exchange(stream: &mut TcpStream) -> std::io::Result<()> {
    stream.write_all(b"?")?;
    stream.read_exact(&mut [0])
}

/// Starts a process that counts the seconds, in two threads.
fn ticker(sim: Sim) -> (Process, &'static AtomicU32) {
    let ticks = &*Box::leak(Box::new(AtomicU32::new(0)));
    let tick = move || {
        loop {
            sleep(SECOND);
            ticks.fetch_add(1, SeqCst);
        }
    };
    let process = sim.process("ticker", move || {
        thread::spawn(tick);
        tick()
    });
    (process, ticks)
}

#[test]
fn waits_of_std_take_virtual_time() {
    check(20, |sim| {
        let began = Instant::now();
        let (sender, receiver) = mpsc::channel();
        let child = thread::spawn(move || {
            sleep(100 * SECOND);
            sender.send(()).unwrap();
            sleep(100 * SECOND);
            7
        });
        assert!(receiver.recv_timeout(40 * SECOND).is_err());
        assert_about(began.elapsed(), 40.0);
        receiver.recv().unwrap();
        assert_about(sim.now(), 100.0);
        assert_eq!(child.join().unwrap(), 7);
        // The channel may have left a wake-up.
        thread::park_timeout(Duration::ZERO);
        thread::park_timeout(50 * SECOND);
        let mutex = Mutex::new(());
        let condvar = Condvar::new();
        assert!(condvar.wait_timeout(mutex.lock().unwrap(), SECOND).unwrap().1.timed_out());
        assert_about(began.elapsed(), 251.0);
    });
}

#[test]
fn seeds_give_each_order_of_threads_and_of_a_hash_set() {
    check(200, |sim| {
        let order = Mutex::new(String::new());
        let barrier = Barrier::new(3);
        thread::scope(|scope| {
            for name in ['a', 'b', 'c'] {
                let order = &order;
                let barrier = &barrier;
                scope.spawn(move || (barrier.wait(), order.lock().unwrap().push(name)));
            }
        });
        for wanted in ["abc", "acb", "bac", "bca", "cab", "cba"] {
            sim.sometimes(wanted, *order.lock().unwrap() == wanted);
        }
        let first = HashSet::from([1, 2]).into_iter().next();
        sim.sometimes("1 is first", first == Some(1));
        sim.sometimes("2 is first", first == Some(2));
    });
}

#[test]
fn destructors_of_thread_locals_are_simulated() {
    struct Slow;
    impl Drop for Slow {
        fn drop(&mut self) {
            sleep(500 * SECOND);
        }
    }
    thread_local!(static SLOW: Slow = const { Slow });
    check(5, |sim| {
        thread::spawn(|| SLOW.with(|_| ())).join().unwrap();
        assert_about(sim.now(), 500.0);
    });
}

#[test]
fn memory_keeps_its_contents_and_alignment() {
    #[repr(align(4096))]
    struct Page(u8);
    check(2, |_| {
        let mut growing = Vec::new();
        for number in 0..100_000_u32 {
            growing.push(number);
        }
        assert!(growing.into_iter().eq(0..100_000));
        drop(std::hint::black_box(vec![0xff_u8; 5_000]));
        assert!(std::hint::black_box(vec![0_u8; 5_000]).iter().all(|byte| *byte == 0));
        let page = std::hint::black_box(Box::new(Page(1)));
        assert_eq!((&raw const *page as usize % 4096, page.0), (0, 1));
        assert!(std::hint::black_box(&mut Vec::<u8>::new()).try_reserve(1 << 40).is_err());
    });
}

#[test]
fn heap_bytes_follow_the_allocations_of_one_start() {
    static SHARED: Mutex<Vec<u8>> = Mutex::new(Vec::new());
    check(5, |sim| {
        let idle = sim.process("idle", || sleep(100 * SECOND));
        let process = sim.process("owner", || {
            for capacity in [1_000, 1_001, 70_000, 5_000] {
                sleep(SECOND);
                let mut shared = SHARED.lock().unwrap();
                shared.reserve_exact(capacity);
                shared.shrink_to(capacity);
            }
            sleep(100 * SECOND);
        });
        sleep(SECOND / 2);
        let base = process.heap_bytes();
        let idle_base = idle.heap_bytes();
        for capacity in [1_000, 1_001, 70_000, 5_000] {
            sleep(SECOND);
            assert_eq!(process.heap_bytes(), base + capacity);
        }
        *SHARED.lock().unwrap() = Vec::new();
        assert_eq!(process.heap_bytes(), base);

        process.restart();
        sleep(SECOND * 3 / 2);
        assert_eq!(process.heap_bytes(), base + 1_000);
        process.restart();
        sleep(SECOND / 2);
        *SHARED.lock().unwrap() = Vec::new();
        assert_eq!(process.heap_bytes(), base);
        assert_eq!(idle.heap_bytes(), idle_base);
    });
}

#[test]
fn heap_bytes_leave_out_ended_threads_and_the_records_of_the_simulator() {
    check(5, |sim| {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let process = sim.process("busy", move || {
            let work = move || {
                log::info!("a record at {:?}", sim.now());
                println!("a line");
                sim.sometimes(&format!("{:?}", sim.now()), true);
                assert!(sim.fault("Own", "a fault"));
                TcpStream::connect(address).unwrap().write_all(&[0; 1_000]).unwrap();
            };
            let own = sim.current_process().unwrap();
            let mut sizes = [0; 50];
            for size in &mut sizes {
                thread::Builder::new().name("work".into()).spawn(work).unwrap().join().unwrap();
                *size = own.heap_bytes();
            }
            assert_eq!(sizes[1..], [sizes[1]; 49]);
        });
        sim.eventually("it ends", 60 * SECOND, || process.has_ended());
    });
}

#[test]
fn stream_keeps_its_bytes_and_makes_the_sender_wait() {
    check(5, |sim| {
        let (_, address) = echo(sim);
        let mut stream = TcpStream::connect(("localhost", address.port())).unwrap();
        assert_eq!(stream.peer_addr().unwrap(), address);
        let sent: Vec<u8> = (0..1_000_000_u32).map(|n| (n % 251) as u8).collect();
        let mut sender = stream.try_clone().unwrap();
        let mut received = Vec::new();
        thread::scope(|scope| {
            let sending = scope.spawn(|| {
                let parts = [IoSlice::new(&sent[..3]), IoSlice::new(&sent[3..10])];
                assert_eq!(sender.write_vectored(&parts).unwrap(), 10);
                sender.write_all(&sent[10..]).unwrap();
                sender.shutdown(Shutdown::Write).unwrap();
            });
            sleep(100 * SECOND);
            assert!(!sending.is_finished());
            stream.read_to_end(&mut received).unwrap();
        });
        assert!(received == sent);
    });
}

#[test]
fn nothing_reaches_the_real_network() {
    // A real port. The second copy of this test, which runs the seed, binds one too.
    let real = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = real.local_addr().unwrap();
    check(1, |_| {
        assert_eq!(TcpStream::connect(address).unwrap_err().kind(), ErrorKind::ConnectionRefused);
        assert!(UdpSocket::bind("127.0.0.1:0").is_err());
        // The real resolver finds this name in /etc/hosts.
        assert!(("LOCALHOST", 1).to_socket_addrs().is_err());
        let _first = TcpListener::bind(address).unwrap();
        assert_eq!(TcpListener::bind(address).unwrap_err().kind(), ErrorKind::AddrInUse);
    });
}

/// Starts a process that serves `echo`, and sets the flag while it holds a lock.
fn echo_under_lock(sim: Sim, zk: &'static Ensemble) -> (Process, SocketAddr, &'static AtomicBool) {
    let address = SocketAddr::from(([127, 0, 0, 1], 7));
    let is_held = &*Box::leak(Box::new(AtomicBool::new(false)));
    let process = sim.process("holder", move || {
        thread::spawn(move || serve_echo(address));
        let lock = Lock::new(&zk.client().unwrap(), "/lock").unwrap();
        loop {
            let guard = lock.acquire_timeout(Duration::MAX).unwrap();
            is_held.store(true, SeqCst);
            guard.wait_lost(Duration::MAX);
            is_held.store(false, SeqCst);
        }
    });
    sim.eventually("it holds the lock", 5 * SECOND, || is_held.load(SeqCst));
    (process, address, is_held)
}

#[test]
fn process_that_is_cut_off_from_zookeeper_loses_its_session_and_still_serves() {
    check(10, |sim| {
        let zk = sim.ensemble(Ensemble::builder().members(3));
        let (holder, address, is_held) = echo_under_lock(sim, zk);
        let ends_by_itself = sim.chance(0.5);
        holder.partition_from_zookeeper(if ends_by_itself { 40 * SECOND } else { Duration::MAX });
        let began = sim.now();
        for _ in 0..30 {
            exchange(&mut TcpStream::connect(address).unwrap()).unwrap();
            sleep(SECOND);
        }
        assert!(sim.now() - began < 36 * SECOND && !is_held.load(SeqCst));
        assert!(zk.sessions().is_empty());
        if !ends_by_itself {
            sim.heal();
        }
        sim.eventually("it holds the lock again", 30 * SECOND, || is_held.load(SeqCst));
    });
}

#[test]
fn usual_chaos_cuts_a_process_off_from_zookeeper_alone() {
    assert!(Fault::USUAL.contains(&Fault::PartitionFromZooKeeper));
    check(20, |sim| {
        let (_, address, is_held) = echo_under_lock(sim, sim.ensemble(Ensemble::builder()));
        thread::spawn(move || {
            loop {
                let began = sim.now();
                exchange(&mut TcpStream::connect(address).unwrap()).unwrap();
                assert!(sim.now() - began < SECOND);
                sim.sometimes("it serves without its lock", !is_held.load(SeqCst));
                sleep(2 * SECOND);
            }
        });
        sim.chaos(100 * SECOND, &[Fault::PartitionFromZooKeeper]);
    });
}

#[test]
fn network_faults_hold_delay_and_break() {
    check(10, |sim| {
        let (server, address) = echo(sim);
        let mut stream = TcpStream::connect(address).unwrap();
        let time = |stream: &mut TcpStream| {
            let began = sim.now();
            exchange(stream).unwrap();
            sim.now() - began
        };
        server.partition(10 * SECOND);
        let refused = TcpStream::connect_timeout(&address, 4 * SECOND).unwrap_err();
        assert_eq!(refused.kind(), ErrorKind::TimedOut);
        assert_about(time(&mut stream), 6.0);

        server.delay(Direction::ToClient, 2 * SECOND, Duration::MAX);
        assert_about(time(&mut stream), 2.0);
        sim.heal();
        assert_about(time(&mut stream), 0.0);

        server.stall(20 * SECOND);
        stream.set_read_timeout(Some(5 * SECOND)).unwrap();
        assert_eq!(stream.read_timeout().unwrap(), Some(5 * SECOND));
        assert_eq!(exchange(&mut stream).unwrap_err().kind(), ErrorKind::WouldBlock);
        let mut second = TcpStream::connect(address).unwrap();
        assert_about(time(&mut second), 0.0);

        server.cut();
        assert_eq!(exchange(&mut second).unwrap_err().kind(), ErrorKind::ConnectionReset);
    });
}

#[test]
fn killed_process_stops_and_loses_its_sockets() {
    check(20, |sim| {
        let (server, address) = echo(sim);
        let (ticker, ticks) = ticker(sim);
        let mut stream = TcpStream::connect(address).unwrap();
        exchange(&mut stream).unwrap();
        sleep(SECOND * 3 / 2);
        server.kill();
        ticker.kill();
        assert!(exchange(&mut stream).is_err() && TcpStream::connect(address).is_err());
        sleep(10 * SECOND);
        assert_eq!((ticks.load(SeqCst), ticker.is_killed()), (2, true));

        sim.heal();
        sleep(SECOND * 3 / 2);
        assert_eq!((ticks.load(SeqCst), ticker.is_killed(), ticker.starts()), (4, false, 2));
        exchange(&mut TcpStream::connect(address).unwrap()).unwrap();
    });
}

#[test]
fn process_can_be_killed_before_it_runs_and_while_it_spins() {
    check(10, |sim| {
        let unborn = sim.atomically(|| {
            let process = sim.process("never", || panic!("it has run"));
            process.kill();
            process
        });
        let spinner = sim.process("spinner", || {
            loop {
                let began = Instant::now();
                while began.elapsed() < Duration::from_millis(20) {}
                sleep(Duration::from_millis(1));
            }
        });
        sleep(Duration::from_millis(10));
        spinner.kill();
        sleep(SECOND);
        assert!(unborn.is_killed() && spinner.is_killed());
    });
}

#[test]
fn killed_process_leaves_no_shared_lock_taken() {
    check(60, |sim| {
        let shared = Arc::new(Mutex::new(Instant::now()));
        for name in ["a", "b", "c"] {
            let shared = shared.clone();
            sim.process(name, move || {
                loop {
                    // Each reading of the clock may preempt the holder.
                    let mut held = shared.lock().unwrap();
                    (0..20).for_each(|_| *held = Instant::now());
                    drop(held);
                    sleep(Duration::from_millis(20));
                }
            });
        }
        sim.chaos(3 * SECOND, &[Fault::Kill, Fault::Pause]);
        drop(shared.lock());
    });
}

#[test]
fn paused_process_does_nothing_while_its_clock_runs() {
    check(10, |sim| {
        let (process, ticks) = ticker(sim);
        sleep(SECOND / 2);
        let before = process.inspect(Instant::now);
        process.pause(30 * SECOND);
        sleep(29 * SECOND);
        assert_eq!(ticks.load(SeqCst), 0);
        assert_about(process.inspect(|| before.elapsed()), 29.0);
        assert_about(process.time_paused(), 29.0);
        sleep(SECOND * 3 / 2);
        assert_eq!(ticks.load(SeqCst), 2);

        process.pause(Duration::MAX);
        sleep(5 * SECOND);
        sim.heal();
        sleep(5 * SECOND);
        assert_about(process.time_paused(), 35.0);
    });
}

#[test]
fn each_process_has_its_own_clocks() {
    check(10, |sim| {
        let (process, ticks) = ticker(sim);
        sleep(SECOND / 2);
        process.set_clock_rate(0.1);
        let began = Instant::now();
        sleep(20 * SECOND);
        assert_eq!(ticks.load(SeqCst), 4);
        assert_about(process.inspect(|| began.elapsed()), 2.0);

        process.step_wall_clock(118_000);
        let ahead = process.inspect(SystemTime::now).duration_since(SystemTime::now());
        assert_about(ahead.unwrap(), 100.0);
        assert_about(process.inspect(|| began.elapsed()), 2.0);
    });
}

#[test]
fn fault_after_a_message_hits_that_request() {
    check(20, |sim| {
        let zk = sim.ensemble(Ensemble::builder());
        let outcomes = Arc::new(Mutex::new(Vec::new()));
        let process = sim.process("writer", {
            let outcomes = outcomes.clone();
            move || {
                let client = zk.client().unwrap();
                for path in ["/lost", "/applied"] {
                    sleep(10 * SECOND);
                    let error = client.create(path, "", CreateMode::Persistent).unwrap_err();
                    outcomes.lock().unwrap().push(error.applied());
                }
            }
        });
        for fault in [Process::cut, Process::lose_replies] {
            sleep(5 * SECOND);
            fault(sim.wait_for_messages(1, 10 * SECOND).unwrap());
            // Or the next connection could overtake the request, and the server would close the old.
            process.hold(Direction::ToClient, SECOND);
        }
        sim.eventually("it ends", 10 * SECOND, || process.has_ended());
        assert_eq!(*outcomes.lock().unwrap(), [Applied::Unknown; 2]);
        sim.eventually("it arrives", SECOND, || zk.node("/applied").is_some());
        assert!(zk.node("/lost").is_none());
    });
}

#[test]
fn proxies_of_the_ensemble_work() {
    check(5, |sim| {
        let zk = sim.ensemble(Ensemble::builder());
        let proxy = zk.proxy().unwrap();
        let fault = zookeeper_blocking::testing::Fault::LoseReply;
        proxy.once(Trigger::new(Operation::Create, "/a"), fault);
        assert!(proxy.client().unwrap().create("/a", "", CreateMode::Persistent).is_err());
        assert!(zk.node("/a").is_some());
    });
}

#[test]
fn durations_stay_in_their_range_and_reach_both_ends() {
    check(3, |sim| {
        for (least, most) in [(0, 0), (0, 1), (0, 60_000), (7, 7), (3, 5_000), (1, u64::MAX >> 24)]
        {
            let range = Duration::from_millis(least)..=Duration::from_millis(most);
            for _ in 0..500 {
                let time = sim.duration(range.clone());
                assert!(range.contains(&time), "{time:?} is not in {range:?}");
                sim.sometimes("short", most == 60_000 && time < Duration::from_millis(2));
                sim.sometimes("long", most == 60_000 && time > 40 * SECOND);
            }
        }
    });
}
