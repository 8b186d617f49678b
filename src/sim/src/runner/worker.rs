//! A worker is a second copy of the program, which forks once for each seed.
//!
//! A seed needs fresh statics, and leaves threads behind. The test's own process cannot be forked
//! for that, because other tests run in it. So the program is started again with only this test,
//! and stops at the same call. Its standard input is a socket to the runner.

use std::ffi::OsString;
use std::io::{self, BufRead, BufReader, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use std::{env, panic, thread};

use super::{Scenario, self_test, watchdog};
use crate::kernel::{self, Kernel};
use crate::outcome::{Job, Outcome, record};
use crate::sim::{Sim, check_invariants};
use crate::{ending, sys, threads};

/// Makes a program a worker. Its value is the number of the run, among those of its test.
const WORKER: &str = "ZK_SIM_WORKER";
/// How long a worker may take to reach its run.
const START_TIMEOUT: Duration = Duration::from_secs(600);
/// The exit code of a forked process that has got no job.
const NO_JOB: i32 = 97;

pub(super) fn run_to_serve() -> Option<u32> {
    env::var(WORKER).ok()?.parse().ok()
}

/// Returns the name of the running test, which is also that of its thread.
pub(super) fn test_name() -> Option<String> {
    thread::current().name().filter(|name| *name != "main").map(str::to_owned)
}

/// How to start a worker.
pub(super) struct Launch {
    args: Vec<OsString>,
    run: u32,
}

impl Launch {
    pub(super) fn new(run: u32) -> io::Result<Self> {
        let args = match test_name() {
            Some(test) => {
                [&test, "--exact", "--nocapture", "--include-ignored"].map(OsString::from).into()
            }
            None if thread::current().name().is_some() => env::args_os().skip(1).collect(),
            None => {
                return Err(io::Error::other("it must start on the thread of a test, or in main"));
            }
        };
        Ok(Self { args, run })
    }

    pub(super) fn start(&self) -> io::Result<Worker> {
        let (near, far) = UnixStream::pair()?;
        // Not by its path, where the next build may have put another program.
        let mut command = Command::new("/proc/self/exe");
        command.args(&self.args).env(WORKER, self.run.to_string());
        command.stdin(OwnedFd::from(far)).stdout(Stdio::null());
        sys::prepare_worker(&mut command);
        let mut worker = Worker { child: command.spawn()?, socket: BufReader::new(near) };
        drop(command);
        worker.socket.get_ref().set_read_timeout(Some(START_TIMEOUT))?;
        if worker.socket.read_line(&mut String::new()).unwrap_or(0) == 0 {
            let why = "a second run of the program did not reach this call; it must be made on \
                       the thread of a test or in main, and in the same order each time";
            return Err(io::Error::other(why));
        }
        // From here on, the watchdog sets the limits.
        worker.socket.get_ref().set_read_timeout(None)?;
        Ok(worker)
    }
}

pub(super) struct Worker {
    child: Child,
    socket: BufReader<UnixStream>,
}

impl Worker {
    pub(super) fn run(&mut self, job: &Job) -> io::Result<Outcome> {
        let sent = self.socket.get_mut().write_all(job.encode().as_bytes());
        sent.and_then(|()| Outcome::read(&mut self.socket)).map_err(|error| {
            io::Error::new(error.kind(), format!("the process for seed {}: {error}", job.seed))
        })
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        let _ = (self.child.kill(), self.child.wait());
    }
}

/// Runs the jobs of the runner, and exits.
pub(super) fn serve(scenarios: &[Scenario<'_>]) -> ! {
    let Ok(socket) = io::stdin().as_fd().try_clone_to_owned() else { sys::exit(1) };
    let mut runner = ending::RUNNER.get_or_init(|| socket.into());
    let prepared = sys::reserve_heap().and_then(|()| runner.write_all(b"ready\n"));
    if let Err(error) = prepared {
        let _ = runner
            .write_all(format!("ready\n{}", record(&["error", &error.to_string()])).as_bytes());
        // The runner reads that after it has sent a job.
        let _ = io::copy(&mut runner, &mut io::sink());
        sys::exit(1);
    }
    if log::set_logger(&Events).is_ok() {
        log::set_max_level(log::LevelFilter::Debug);
    }
    loop {
        let line = match sys::in_child(|| run_job(runner, scenarios)) {
            Ok(status) if status.code() == Some(NO_JOB) => sys::exit(0),
            Ok(status) => record(&["ended", &status.to_string()]),
            Err(error) => record(&["error", &format!("cannot fork: {error}")]),
        };
        // A crash may have left half a line.
        if runner.write_all(format!("\n{line}").as_bytes()).is_err() {
            sys::exit(0);
        }
    }
}

/// Reads a job and runs it. Returns only if there is none.
fn run_job(runner: &UnixStream, scenarios: &[Scenario<'_>]) -> i32 {
    let mut line = String::new();
    let _ = BufReader::new(runner).read_line(&mut line);
    let Some(job) = Job::decode(&line) else { return NO_JOB };
    let self_test: &(dyn Fn(Sim) + Sync) = &self_test::scenario;
    let scenario = scenarios.get(job.scenario).map_or(self_test, |(_, scenario)| *scenario);

    panic::set_hook(Box::new(|panic| {
        let place = panic.location().map(|at| format!("{}:{}", at.file(), at.line()));
        let text = panic.payload().downcast_ref::<String>().map(String::as_str);
        let text = text.or_else(|| panic.payload().downcast_ref::<&str>().copied());
        ending::fail(&format!("panic at {}", place.unwrap_or_default()), text.unwrap_or(""), false)
    }));
    sys::stay_on_one_core();
    thread::scope(|scope| {
        // A new thread has new thread-locals, such as the keys of its hash maps.
        let started = thread::Builder::new().stack_size(8 << 20).spawn_scoped(scope, || {
            threads::enter();
            kernel::install(Kernel::new(job));
            scenario(Sim(()));
            check_invariants();
            ending::succeed()
        });
        match started {
            Ok(_) => watchdog::watch(),
            Err(error) => ending::fail("start", &error.to_string(), false),
        }
    })
}

/// Keeps log records as events.
struct Events;

impl log::Log for Events {
    fn enabled(&self, _: &log::Metadata<'_>) -> bool {
        threads::is_simulated()
    }

    fn log(&self, record: &log::Record<'_>) {
        if threads::is_simulated() {
            let text = record.args().to_string();
            kernel::with(|kernel| kernel.log(text, record.level() >= log::Level::Debug));
        }
    }

    fn flush(&self) {}
}
