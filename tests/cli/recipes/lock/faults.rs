//! `lock` while processes are killed or stopped, servers are killed, and connections are dead for
//! longer than the session timeout. Two commands never run under one lock at the same time, unless
//! zkctl itself is stopped and cannot stop its command. In that case the store checks the fencing
//! tokens, and refuses the writes of the older command.
//!
//! Each round has one fault, and takes as long as a session needs to expire. `ZK_TEST_ROUNDS` says
//! how many there are; by default one for each fault.

use std::fs;
use std::os::unix::process::ExitStatusExt;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;
use std::{env, thread};

use crate::support::process::{pause, signal};
use crate::support::proxy::Proxy;
use crate::support::server::{Ensemble, Ward, temporary_directory};
use crate::support::wait::{eventually, eventually_some};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    /// The client receives nothing from the servers any more.
    DeadConnections,
    KilledCommand,
    KilledServer,
    KilledZkctl,
    /// The client cannot connect any more.
    NoConnections,
    StoppedZkctl,
}

const FAULTS: [Fault; 6] = [
    Fault::DeadConnections,
    Fault::KilledCommand,
    Fault::KilledServer,
    Fault::KilledZkctl,
    Fault::NoConnections,
    Fault::StoppedZkctl,
];

#[test]
fn two_commands_never_run_under_one_lock_whatever_fails() {
    let rounds = env::var("ZK_TEST_ROUNDS").ok();
    let rounds =
        rounds.map_or(FAULTS.len(), |text| text.parse().expect("ZK_TEST_ROUNDS: a number"));
    let servers = Servers { ensemble: Ensemble::start(3), one_down: Mutex::default() };
    let next = AtomicUsize::new(0);
    let run = || {
        while let Some(number) = Some(next.fetch_add(1, Ordering::Relaxed)).filter(|n| *n < rounds)
        {
            servers.round(number, FAULTS[number % FAULTS.len()]);
        }
    };
    // Most of the time a round waits for the end of a session.
    thread::scope(|scope| (0..FAULTS.len()).for_each(|_| drop(scope.spawn(run))));
}

struct Servers {
    ensemble: Ensemble,
    /// Locked while a server is down: without two of three there is no progress.
    one_down: Mutex<()>,
}

impl Servers {
    fn round(&self, number: usize, fault: Fault) {
        let round = format!("round {number}, {fault:?}");
        let servers = self.ensemble.connect_string();
        let lock = Lock::new(format!("/fire-{number}"));
        let proxies = self.ensemble.nodes().iter().map(|node| Proxy::start(node.address()));
        let proxies: Vec<Proxy> = proxies.collect();
        let ways: Vec<String> = proxies.iter().map(Proxy::connect_string).collect();
        let mut first = lock.run(&ways.join(","));
        lock.wait_started(1);
        let mut second = lock.run(&servers);
        lock.wait_in_line(2, &servers);

        match fault {
            Fault::DeadConnections => proxies.iter().for_each(Proxy::black_hole),
            Fault::KilledCommand => lock.kill_first_command(),
            Fault::KilledServer => {
                self.restart_one(number);
                signal(first.id(), "TERM");
            }
            Fault::KilledZkctl => signal(first.id(), "KILL"),
            Fault::NoConnections => {
                for proxy in &proxies {
                    proxy.refuse();
                    proxy.cut();
                }
            }
            Fault::StoppedZkctl if first.try_wait().expect("our own child").is_none() => {
                pause(first.id());
            }
            Fault::StoppedZkctl => {}
        }
        lock.wait_started(2);

        let tokens = lock.lines("started");
        let (older, newer) = (&tokens[0], &tokens[1]);
        if fault == Fault::StoppedZkctl {
            eventually(&format!("{round}: the older command is refused"), Duration::ZERO, || {
                lock.lines("refused").contains(older) || !lock.first_command_runs()
            });
            signal(first.id(), "CONT");
        } else {
            assert_eq!(lock.lines("two at once"), [""; 0], "{round}");
        }
        assert!(!lock.lines("refused").contains(newer), "{round}: the newer command is refused");
        let expected = match fault {
            Fault::DeadConnections | Fault::NoConnections | Fault::StoppedZkctl => 124,
            Fault::KilledCommand => 128 + 9,
            Fault::KilledServer => 128 + 15,
            // Not an exit code: there is none after a signal.
            Fault::KilledZkctl => -9,
        };
        let ends = [(&mut first, expected), (&mut second, 128 + 15)];
        for (zkctl, expected) in ends {
            if expected == 128 + 15 {
                signal(zkctl.id(), "TERM");
            }
            let code = exit_code(zkctl);
            // On a machine that is too busy a lock may be lost without a fault. Everything else
            // holds even then.
            assert!([expected, 124].contains(&code), "{round}: exit code {code}, not {expected}");
        }
    }

    /// Kills a server, and returns when it serves again.
    fn restart_one(&self, number: usize) {
        let _one_down = self.one_down.lock().unwrap_or_else(PoisonError::into_inner);
        let nodes = self.ensemble.nodes();
        let node = &nodes[number / FAULTS.len() % nodes.len()];
        node.kill();
        thread::sleep(Duration::from_millis(500));
        node.launch();
        node.wait_ready();
    }
}

/// A lock, and a directory that stands for what it protects.
struct Lock {
    path: String,
    directory: PathBuf,
}

impl Lock {
    /// Each command says that it has started, whether another one still runs, and then writes to
    /// the store until it is stopped. The kernel releases what `flock` holds when the last of its
    /// processes has ended.
    const COMMAND: &'static str = r#"
        token=$ZKCTL_LOCK_TOKEN
        exec 8>> running
        flock -n 8 || echo $token >> 'two at once'
        echo $$ >> pids
        echo $token >> started
        while sleep .1; do
            (
                flock 9
                if [ $token -lt $(cat largest) ]; then echo $token >> refused; else echo $token > largest; fi
            ) 9>> store
        done
    "#;

    fn new(path: String) -> Self {
        let directory = temporary_directory();
        fs::write(directory.join("largest"), "0").expect("a new file");
        Self { path, directory }
    }

    fn zkctl(&self, servers: &str) -> Command {
        let mut zkctl = Command::new(env!("CARGO_BIN_EXE_zkctl"));
        zkctl.args(["-z", servers]).stderr(Stdio::null());
        zkctl
    }

    fn run(&self, servers: &str) -> Ward {
        let mut zkctl = self.zkctl(servers);
        zkctl.args(["lock", &self.path, "--", "bash", "-c", Self::COMMAND]);
        Ward::start(zkctl.current_dir(&self.directory).stdin(Stdio::null()))
    }

    fn lines(&self, file: &str) -> Vec<String> {
        let text = fs::read_to_string(self.directory.join(file)).unwrap_or_default();
        text.lines().map(str::to_owned).collect()
    }

    fn wait_started(&self, count: usize) {
        let what = format!("{count} commands have started under {}", self.path);
        eventually(&what, Duration::from_secs(60), || self.lines("started").len() >= count);
    }

    fn wait_in_line(&self, count: usize, servers: &str) {
        eventually(&format!("{count} stand in line"), Duration::ZERO, || {
            let list = self.zkctl(servers).args(["lock", "--list", &self.path]).output();
            let list = String::from_utf8(list.expect("zkctl").stdout).expect("text");
            list.lines().count() >= count || self.lines("started").len() >= count
        });
    }

    fn first_pid(&self) -> u32 {
        self.lines("pids")[0].parse().expect("a number")
    }

    fn kill_first_command(&self) {
        if self.first_command_runs() {
            signal(self.first_pid(), "KILL");
        }
    }

    fn first_command_runs(&self) -> bool {
        let stat = fs::read_to_string(format!("/proc/{}/stat", self.first_pid())).ok();
        stat.is_some_and(|stat| !stat.contains(") Z "))
    }
}

fn exit_code(zkctl: &mut Ward) -> i32 {
    let status = eventually_some("zkctl ends", Duration::from_secs(30), || {
        zkctl.try_wait().expect("our own child")
    });
    status.code().unwrap_or_else(|| -status.signal().expect("a signal or a code"))
}
