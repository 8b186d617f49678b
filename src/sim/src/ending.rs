//! How a seed ends: its process reports the outcome, and exits.

use std::backtrace::Backtrace;
use std::env::current_dir;
use std::io::Write;
use std::os::unix::net::UnixStream;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::SeqCst};
use std::sync::{Mutex, OnceLock};

use crate::kernel::clock::{NEVER, seconds};
use crate::kernel::scheduler::{StuckReason, ThreadId, Wait};
use crate::kernel::{self, Kernel};
use crate::outcome::SeedOutcome;
use crate::{logger, sys, thread_mode};

/// The check that fails if a thread blocks outside the simulation.
pub(crate) const NOT_SIMULATED_CHECK: &str = "a call that is not simulated";

/// The connection to the runner.
pub(crate) static RUNNER_SOCKET: OnceLock<UnixStream> = OnceLock::new();

/// Set when the seed fails. From then on, a thread that is unparked only writes its backtrace to
/// [`BACKTRACE`], and signals [`BACKTRACE_READY`].
static IS_ENDING: AtomicBool = AtomicBool::new(false);
static BACKTRACE: Mutex<String> = Mutex::new(String::new());
static BACKTRACE_READY: AtomicU32 = AtomicU32::new(0);

pub(crate) fn is_ending() -> bool {
    IS_ENDING.load(SeqCst)
}

pub(crate) fn succeed() -> ! {
    thread_mode::leave();
    report_and_exit(None, String::new())
}

pub(crate) fn fail_as_stuck(why: StuckReason) -> ! {
    let (check, message) = match why {
        StuckReason::Deadlock => ("deadlock", "all threads wait, and none has a timeout"),
        StuckReason::TimeLimit => {
            ("time limit", "the scenario has not ended; see Sim::set_time_limit")
        }
        StuckReason::BusyLoop => ("busy loop", "a thread makes call after call, and never waits"),
    };
    fail(check, message, true)
}

/// Ends the seed with a failure. `with_threads` adds a thread dump; only the running thread may
/// pass `true`.
pub(crate) fn fail(check: &str, message: &str, with_threads: bool) -> ! {
    thread_mode::leave();
    IS_ENDING.store(true, SeqCst);
    let kernel_state = kernel::try_with(|kernel| {
        let time = seconds(kernel.now);
        let thread = kernel.thread_name(kernel.running_thread);
        let at = format!("at {}, in {thread}: {message}", time.trim_start());
        let waiting = if with_threads && kernel.job.max_events > 0 {
            kernel.live_threads.clone()
        } else {
            vec![]
        };
        (at, kernel.last_events(), waiting)
    });
    let (message, events, waiting) =
        kernel_state.unwrap_or_else(|| (message.into(), String::new(), vec![]));
    let mut details = if events.is_empty() { events } else { format!("last events:\n{events}") };
    details += logger::note_on_events();
    if !waiting.is_empty() {
        details += "threads:\n";
        details.extend(waiting.into_iter().map(describe_thread));
    }
    report_and_exit(Some((check.into(), message)), details)
}

fn report_and_exit(failure: Option<(String, String)>, details: String) -> ! {
    let take = |kernel: &mut Kernel| (std::mem::take(&mut kernel.outcome), kernel.now);
    let (outcome, virtual_nanos) = kernel::try_with(take).unwrap_or_default();
    let text = SeedOutcome { virtual_nanos, failure, details, ..outcome }.encode();
    if let Some(mut runner) = RUNNER_SOCKET.get() {
        // If this fails, the runner has ended.
        let _ = runner.write_all(text.as_bytes());
    }
    sys::exit(0)
}

/// Returns a line that says what a thread waits for, and where.
fn describe_thread(id: ThreadId) -> String {
    let (state, park_futex) = kernel::with(|kernel| {
        let thread = &kernel.threads[id];
        let what = match thread.wait {
            Wait::Runnable => "can run".to_owned(),
            Wait::Sleep => "sleeps".to_owned(),
            Wait::Futex(_) => "waits for a lock, a channel or a wake-up".to_owned(),
            Wait::File(_) | Wait::AnyFile => "waits for a socket".to_owned(),
            Wait::Join(other) => format!("waits for the end of {}", kernel.thread_name(other)),
            Wait::Idle(_) | Wait::Messages(_) => "waits for the other threads".to_owned(),
        };
        let paused = kernel.processes[thread.process].is_paused(kernel.now);
        let until = match thread.deadline {
            _ if paused => ", and is paused".to_owned(),
            time if time == NEVER || time <= kernel.now => String::new(),
            time => format!(" until {}", seconds(time).trim_start()),
        };
        let state = format!("{} {what}{until}", kernel.thread_name(id));
        let park_futex = if id == kernel.running_thread { None } else { Some(thread.park_futex) };
        (state, park_futex)
    });
    let Some(park_futex) = park_futex else { return format!("  {state}\n{}", short_backtrace()) };
    sys::unpark(park_futex);
    sys::park(&BACKTRACE_READY);
    format!("  {state}\n{}", BACKTRACE.lock().map(|text| text.clone()).unwrap_or_default())
}

/// If the seed has failed, reports this thread's backtrace and parks the thread forever.
pub(crate) fn dump_backtrace_if_ending() {
    if is_ending() {
        thread_mode::leave();
        if let Ok(mut text) = BACKTRACE.lock() {
            *text = short_backtrace();
        }
        sys::unpark(&BACKTRACE_READY);
        sys::park(&AtomicU32::new(0));
    }
}

/// Returns this thread's backtrace, reduced to the frames in the program's own files. Each line
/// names the function that the frame has called. A long list keeps only its innermost and outermost
/// frames. Without debug information, the result is empty.
fn short_backtrace() -> String {
    const LIBRARY_PATHS: [&str; 4] = ["/rustc/", "/registry/src/", "/sysdeps/", "nptl/"];
    let trace = Backtrace::force_capture().to_string();
    let working_dir = current_dir().unwrap_or_default();
    let lines: Vec<_> = trace.lines().map(str::trim).collect();
    let mut frames = Vec::new();
    let mut called = String::new();
    for pair in lines.windows(2) {
        let Some((_, function)) = pair[0].split_once(": ") else { continue };
        let Some(file) = pair[1].strip_prefix("at ") else { continue };
        let is_library = LIBRARY_PATHS.iter().any(|part| file.contains(part));
        // A backtrace names files relative to the current directory, where it can.
        if !is_library
            && !working_dir.join(file).starts_with(concat!(env!("CARGO_MANIFEST_DIR"), "/src"))
        {
            frames.push(format!("      {} calls {called}\n", file.trim_start_matches("./")));
        }
        called = short_name(function);
    }
    if frames.len() > 5 {
        frames.splice(2..frames.len() - 3, ["      ...\n".to_owned()]);
    }
    frames.concat()
}

/// Returns the name of a function without its path and its generic arguments.
fn short_name(function: &str) -> String {
    let mut depth = 0_usize;
    let is_outside = |c: &char| {
        let before = depth;
        depth = (depth + usize::from(*c == '<')).saturating_sub(usize::from(*c == '>'));
        before == 0 && depth == 0
    };
    let path: String = function.chars().filter(is_outside).collect();
    path.rsplit("::").find(|name| !name.is_empty()).unwrap_or_default().to_owned()
}
