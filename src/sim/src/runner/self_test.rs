//! Checks that `std` still calls the functions that are replaced. A new release of Rust, or an
//! unusual way of linking, could change that, and seeds would then silently mean nothing.

use std::collections::HashSet;
use std::io::{self, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::fd::AsRawFd;
use std::sync::{Condvar, Mutex};
use std::thread;
use std::time::{Duration, Instant, UNIX_EPOCH};

use super::worker::WorkerProcess;
use crate::kernel::{self, FIRST_PID, clock::WALL_START, fd::FIRST_FD};
use crate::mutex::locked;
use crate::outcome::Job;
use crate::sim::Sim;

const MINUTE: Duration = Duration::from_secs(60);

pub(super) fn scenario(sim: Sim) {
    let is_about = |time: Duration, wanted| (wanted..wanted + MINUTE / 60).contains(&time);
    let wall = UNIX_EPOCH.elapsed().unwrap_or_default();
    sim.assert("SystemTime", is_about(wall, Duration::from_nanos(WALL_START)));

    let began = Instant::now();
    thread::sleep(MINUTE);
    sim.assert("thread::sleep", is_about(sim.now(), MINUTE));
    sim.assert("Instant", is_about(began.elapsed(), MINUTE));
    drop(Condvar::new().wait_timeout(locked(&Mutex::new(())), MINUTE));
    sim.assert("Condvar", is_about(sim.now(), 2 * MINUTE));
    let spawned = thread::spawn(crate::thread_mode::is_simulated).join();
    sim.assert("thread::spawn", spawned.is_ok_and(|is_simulated| is_simulated));
    sim.assert("process::id", std::process::id() >= FIRST_PID as u32);
    sim.assert("TcpStream", echo());

    // The runner checks that this hash order is the same in both runs.
    let order = HashSet::<u8>::from_iter(0..64).into_iter().collect::<Vec<_>>();
    kernel::with(|kernel| kernel.outcome.reached.insert(format!("{order:?}"), true));
}

fn echo() -> io::Result<()> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    if listener.as_raw_fd() < FIRST_FD {
        return Err(io::Error::other("the socket is real"));
    }
    TcpStream::connect_timeout(&listener.local_addr()?, MINUTE)?.write_all(b"!")?;
    listener.accept()?.0.read_exact(&mut [0])
}

/// Runs the self-test twice, and compares the runs. `scenario` is the self-test's index.
pub(super) fn run_twice(worker: &mut WorkerProcess, scenario: usize) -> io::Result<()> {
    let job = Job { scenario, ..Job::default() };
    let first = worker.run(&job)?;
    let second = worker.run(&job)?;
    let (check, why) = match first.failure {
        Some(failure) => failure,
        None if first.reached != second.reached => ("HashSet".into(), "its order differs".into()),
        None if first.digest != second.digest => ("the schedule".into(), "it differs".into()),
        None => return Ok(()),
    };
    Err(io::Error::other(format!(
        "the self-test has failed, so this build of the standard library bypasses the simulation: \
         {check}: {why}"
    )))
}
