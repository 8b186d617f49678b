//! The main loop of a worker process, which forks once for each job.

use std::io::{self, BufRead, BufReader, Write};
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;
use std::{panic, thread};

use super::{Scenario, self_test, watchdog};
use crate::kernel::{self, Kernel};
use crate::outcome::{Job, encode_record};
use crate::sim::{Sim, check_invariants};
use crate::{ending, logger, sys, temp_dir, thread_mode};

/// The exit code of a forked process that has received no job.
const NO_JOB_EXIT_CODE: i32 = 97;

/// Runs the jobs of the runner, and exits.
pub(super) fn serve(scenarios: &[Scenario<'_>]) -> ! {
    let Ok(socket) = io::stdin().as_fd().try_clone_to_owned() else { sys::exit(1) };
    let mut runner = ending::RUNNER_SOCKET.get_or_init(|| socket.into());
    let prepared = sys::reserve_heap()
        .and_then(|()| sys::empty_standard_input())
        .and_then(|()| runner.write_all(b"ready\n"));
    if let Err(error) = prepared {
        let _ = runner.write_all(
            format!("ready\n{}", encode_record(&["error", &error.to_string()])).as_bytes(),
        );
        // Stay alive, because the runner reads the error only after it has sent a job.
        let _ = io::copy(&mut runner, &mut io::sink());
        sys::exit(1);
    }
    logger::install();
    temp_dir::choose_path();
    loop {
        let line = match sys::run_in_child(|| run_job(runner, scenarios)) {
            Ok(status) if status.code() == Some(NO_JOB_EXIT_CODE) => sys::exit(0),
            Ok(status) => encode_record(&["ended", &status.to_string()]),
            Err(error) => encode_record(&["error", &format!("cannot fork: {error}")]),
        };
        let line = match temp_dir::remove() {
            Ok(()) => line,
            Err(why) => encode_record(&["error", &why]),
        };
        // A crash may have left half a line.
        if runner.write_all(format!("\n{line}").as_bytes()).is_err() {
            sys::exit(0);
        }
    }
}

/// Reads a job and runs it. Returns only if there is no job.
fn run_job(runner: &UnixStream, scenarios: &[Scenario<'_>]) -> i32 {
    let mut line = String::new();
    let _ = BufReader::new(runner).read_line(&mut line);
    let Some(job) = Job::decode(&line) else { return NO_JOB_EXIT_CODE };
    let self_test: &(dyn Fn(Sim) + Sync) = &self_test::scenario;
    let scenario = scenarios.get(job.scenario).map_or(self_test, |(_, scenario)| *scenario);

    panic::set_hook(Box::new(|panic| {
        let location = panic.location().map(|at| format!("{}:{}", at.file(), at.line()));
        let text = panic.payload().downcast_ref::<String>().map(String::as_str);
        let text = text.or_else(|| panic.payload().downcast_ref::<&str>().copied());
        let text = text.unwrap_or("");
        ending::fail(
            &format!("panic at {}", location.unwrap_or_default()),
            &format!("{text}{}", logger::advice_on_panic(text)),
            false,
        )
    }));
    sys::stay_on_one_core();
    thread::scope(|scope| {
        // A new thread has new thread-locals, such as the keys of its hash maps.
        let started = thread::Builder::new().stack_size(8 << 20).spawn_scoped(scope, || {
            thread_mode::enter();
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
