//! A worker is a second copy of the program, which forks once for each seed.
//!
//! A seed needs fresh statics, and leaves threads behind. The test's own process cannot be forked
//! for that, because other tests run in it. So the program is started again with only this test,
//! and stops at the same call. Until then, its standard input is a socket to the runner.

use std::ffi::OsString;
use std::io::{self, BufRead, BufReader, Write};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use std::{env, thread};

use crate::outcome::{Job, SeedOutcome};
use crate::sys;

/// The environment variable that makes a program a worker. Its value is the index of the run within
/// its test.
const WORKER_VARIABLE: &str = "ZK_SIM_WORKER";
/// How long a new worker may take to reach the call that it must serve.
const START_TIMEOUT: Duration = Duration::from_secs(600);

pub(super) fn run_to_serve() -> Option<u32> {
    env::var(WORKER_VARIABLE).ok()?.parse().ok()
}

/// Returns the name of the running test. The test harness names the thread after the test.
pub(super) fn test_name() -> Option<String> {
    thread::current().name().filter(|name| *name != "main").map(str::to_owned)
}

/// How to start a worker.
pub(super) struct WorkerLauncher {
    args: Vec<OsString>,
    run: u32,
}

impl WorkerLauncher {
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

    pub(super) fn start(&self) -> io::Result<WorkerProcess> {
        let (near, far) = UnixStream::pair()?;
        // Do not use the program's path, because a later build may have replaced the file.
        let mut command = Command::new("/proc/self/exe");
        command.args(&self.args).env(WORKER_VARIABLE, self.run.to_string());
        command.stdin(OwnedFd::from(far)).stdout(Stdio::null());
        sys::prepare_worker(&mut command);
        let mut worker = WorkerProcess { child: command.spawn()?, socket: BufReader::new(near) };
        drop(command);
        worker.socket.get_ref().set_read_timeout(Some(START_TIMEOUT))?;
        if worker.socket.read_line(&mut String::new()).unwrap_or(0) == 0 {
            let why = "a second run of the program did not reach this call; it must be made on \
                       the thread of a test or in main, and in the same order each time";
            return Err(io::Error::other(why));
        }
        // From here on, the watchdog ends a seed that hangs, so reads need no timeout.
        worker.socket.get_ref().set_read_timeout(None)?;
        Ok(worker)
    }
}

pub(super) struct WorkerProcess {
    child: Child,
    socket: BufReader<UnixStream>,
}

impl WorkerProcess {
    pub(super) fn run(&mut self, job: &Job) -> io::Result<SeedOutcome> {
        let sent = self.socket.get_mut().write_all(job.encode().as_bytes());
        sent.and_then(|()| SeedOutcome::read(&mut self.socket)).map_err(|error| {
            io::Error::new(error.kind(), format!("the process for seed {}: {error}", job.seed))
        })
    }
}

impl Drop for WorkerProcess {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
