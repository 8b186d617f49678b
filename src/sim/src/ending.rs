//! How a seed ends: its process reports the outcome, and exits.

use std::backtrace::Backtrace;
use std::env::current_dir;
use std::io::Write;
use std::os::unix::net::UnixStream;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::SeqCst};
use std::sync::{Mutex, OnceLock};

use crate::kernel::clock::{NEVER, seconds};
use crate::kernel::scheduler::{Stuck, ThreadId, Wait};
use crate::kernel::{self, Kernel};
use crate::outcome::Outcome;
use crate::{sys, threads};

/// The check that fails if a thread blocks outside the simulation.
pub(crate) const NOT_SIMULATED: &str = "a call that is not simulated";

/// The connection to the runner.
pub(crate) static RUNNER: OnceLock<UnixStream> = OnceLock::new();

/// Once it is set, a thread that gets the turn only writes [`PLACE`] and opens [`DESCRIBED`].
static IS_ENDING: AtomicBool = AtomicBool::new(false);
static PLACE: Mutex<String> = Mutex::new(String::new());
static DESCRIBED: AtomicU32 = AtomicU32::new(0);

pub(crate) fn is_ending() -> bool {
    IS_ENDING.load(SeqCst)
}

pub(crate) fn succeed() -> ! {
    threads::leave();
    report(None, String::new())
}

pub(crate) fn stuck(why: Stuck) -> ! {
    let (check, message) = match why {
        Stuck::Deadlock => ("deadlock", "all threads wait, and none has a timeout"),
        Stuck::TimeLimit => ("time limit", "the scenario has not ended; see Sim::set_time_limit"),
        Stuck::BusyLoop => ("busy loop", "a thread makes call after call, and never waits"),
    };
    fail(check, message, true)
}

/// Ends the seed with a failure. Only the thread that has the turn may ask `with_threads`.
pub(crate) fn fail(check: &str, message: &str, with_threads: bool) -> ! {
    threads::leave();
    IS_ENDING.store(true, SeqCst);
    let known = kernel::try_with(|kernel| {
        let (time, thread) = (seconds(kernel.now), kernel.thread_name(kernel.running));
        let at = format!("at {}, in {thread}: {message}", time.trim_start());
        let waiting =
            if with_threads && kernel.job.events > 0 { kernel.live.clone() } else { vec![] };
        (at, kernel.last_events(), waiting)
    });
    let (message, events, waiting) =
        known.unwrap_or_else(|| (message.into(), String::new(), vec![]));
    let mut details = if events.is_empty() { events } else { format!("last events:\n{events}") };
    if !waiting.is_empty() {
        details += "threads:\n";
        details.extend(waiting.into_iter().map(describe));
    }
    report(Some((check.into(), message)), details)
}

fn report(failure: Option<(String, String)>, details: String) -> ! {
    let take = |kernel: &mut Kernel| (std::mem::take(&mut kernel.outcome), kernel.now);
    let (outcome, nanos) = kernel::try_with(take).unwrap_or_default();
    let text = Outcome { nanos, failure, details, ..outcome }.encode();
    // If this fails, the runner has ended.
    let _ = RUNNER.get().map(|mut runner| runner.write_all(text.as_bytes()));
    sys::exit(0)
}

/// Returns a line that says what a thread waits for, and where.
fn describe(id: ThreadId) -> String {
    let (state, gate) = kernel::with(|kernel| {
        let thread = &kernel.threads[id];
        let what = match thread.wait {
            Wait::Turn => "can run".to_owned(),
            Wait::Sleep => "sleeps".to_owned(),
            Wait::Futex(_) => "waits for a lock, a channel or a wake-up".to_owned(),
            Wait::File(_) | Wait::AnyFile => "waits for a socket".to_owned(),
            Wait::Join(other) => format!("waits for the end of {}", kernel.thread_name(other)),
            Wait::Idle(_) | Wait::Messages(_) => "waits for the other threads".to_owned(),
        };
        let paused = kernel.processes[thread.process].is_paused(kernel.now);
        let until = match thread.until {
            _ if paused => ", and is paused".to_owned(),
            time if time == NEVER || time <= kernel.now => String::new(),
            time => format!(" until {}", seconds(time).trim_start()),
        };
        let state = format!("{} {what}{until}", kernel.thread_name(id));
        (state, Some(thread.gate).filter(|_| id != kernel.running))
    });
    let Some(gate) = gate else { return format!("  {state}\n{}", place()) };
    sys::open(gate);
    sys::pass(&DESCRIBED);
    format!("  {state}\n{}", PLACE.lock().map(|place| place.clone()).unwrap_or_default())
}

/// Does not return if the seed has failed, and the thread was woken only to say where it waits.
pub(crate) fn describe_if_asked() {
    if is_ending() {
        threads::leave();
        let _ = PLACE.lock().map(|mut text| *text = place());
        sys::open(&DESCRIBED);
        sys::pass(&AtomicU32::new(0));
    }
}

/// Returns the innermost and the outermost frames of this thread that are in the program's own
/// files, each with the function that it has called. Without debug information there are none.
fn place() -> String {
    const FOREIGN: [&str; 4] = ["/rustc/", "/registry/src/", "/sysdeps/", "nptl/"];
    let (trace, here) = (Backtrace::force_capture().to_string(), current_dir().unwrap_or_default());
    let lines: Vec<_> = trace.lines().map(str::trim).collect();
    let (mut frames, mut called) = (Vec::new(), String::new());
    for pair in lines.windows(2) {
        let (Some((_, function)), Some(file)) =
            (pair[0].split_once(": "), pair[1].strip_prefix("at "))
        else {
            continue;
        };
        let is_foreign = FOREIGN.iter().any(|part| file.contains(part));
        // A backtrace names files relative to the current directory, where it can.
        if !is_foreign && !here.join(file).starts_with(concat!(env!("CARGO_MANIFEST_DIR"), "/src"))
        {
            frames.push(format!("      {} calls {called}\n", file.trim_start_matches("./")));
        }
        called = last_name(function);
    }
    if frames.len() > 5 {
        frames.splice(2..frames.len() - 3, ["      ...\n".to_owned()]);
    }
    frames.concat()
}

/// Returns the name of a function without its path and its generic arguments.
fn last_name(function: &str) -> String {
    let mut depth = 0_usize;
    let is_outside = |c: &char| {
        let before = depth;
        depth = (depth + usize::from(*c == '<')).saturating_sub(usize::from(*c == '>'));
        before == 0 && depth == 0
    };
    let path: String = function.chars().filter(is_outside).collect();
    path.rsplit("::").find(|name| !name.is_empty()).unwrap_or_default().to_owned()
}
