//! How a simulated thread waits, and passes on its turn.
//!
//! Each is a real thread that sleeps at its own gate. The running one opens the next one's gate,
//! and then waits at its own.

use std::cell::Cell;
use std::sync::atomic::{AtomicI32, AtomicU32, AtomicU64, Ordering::Relaxed};

use crate::ending;
use crate::kernel::clock::{NEVER, Nanos};
use crate::kernel::scheduler::{ThreadId, Wait};
use crate::kernel::{self, Kernel, ProcessId};
use crate::sys;

thread_local! {
    /// The system's id of this thread, if it is simulated, and otherwise 0.
    static SYSTEM_ID: Cell<i32> = const { Cell::new(0) };
}

/// For the watchdog: the system's id of the thread that has the turn, and a count of its calls.
pub(crate) static RUNNING: AtomicI32 = AtomicI32::new(0);
pub(crate) static PROGRESS: AtomicU64 = AtomicU64::new(0);

#[inline]
pub(crate) fn is_simulated() -> bool {
    SYSTEM_ID.get() != 0
}

/// Makes this thread a simulated one. It must have the turn.
pub(crate) fn enter() {
    SYSTEM_ID.set(sys::thread_id());
    RUNNING.store(SYSTEM_ID.get(), Relaxed);
}

/// Gives this thread the real functions back.
pub(crate) fn leave() {
    SYSTEM_ID.set(0);
}

/// The first step of a new thread.
pub(crate) fn begin(gate: &AtomicU32) {
    await_turn(gate);
    enter();
}

/// The last step of a thread, after the destructors of its thread-locals.
pub(crate) fn end() {
    kernel::with(|kernel| {
        kernel.thread().has_ended = true;
        kernel.remove_thread(kernel.running);
        kernel.wake_all(Wait::Join(kernel.running));
        kernel.exiting = Some(SYSTEM_ID.get());
    });
    let next = choose_next();
    leave();
    sys::open(next);
}

/// Waits for another thread to end.
pub(crate) fn join(pthread: usize) {
    let find = |kernel: &mut Kernel| -> Option<ThreadId> {
        // The system gives the id of a joined thread to a later one.
        let id = kernel.threads.iter().rposition(|thread| thread.pthread == pthread)?;
        Some(id).filter(|id| !kernel.threads[*id].has_ended)
    };
    while let Some(id) = kernel::with(find) {
        wait(Wait::Join(id), NEVER);
    }
}

/// Waits until the true time is `until`, or until the thread is woken. Returns by which process.
pub(crate) fn wait(what: Wait, until: Nanos) -> Option<ProcessId> {
    let own = kernel::with(|kernel| {
        let (id, thread) = (kernel.running, kernel.thread());
        (thread.wait, thread.until, thread.woken_by) = (what, until, None);
        let gate = thread.gate;
        if thread.is_doomed {
            kernel.remove_thread(id);
        }
        gate
    });
    let next = choose_next();
    if !std::ptr::eq(own, next) {
        sys::open(next);
        await_turn(own);
        RUNNING.store(SYSTEM_ID.get(), Relaxed);
    }
    kernel::with(|kernel| {
        kernel.thread().wait = Wait::Turn;
        kernel.thread().woken_by
    })
}

/// Accounts for a call, and may let other threads run.
pub(crate) fn preempt() {
    PROGRESS.store(PROGRESS.load(Relaxed) + 1, Relaxed);
    match kernel::with(Kernel::count_call) {
        Ok(None) => {}
        Ok(Some(until)) => _ = wait(Wait::Turn, until),
        Err(stuck) => ending::stuck(stuck),
    }
}

/// Lets other threads run.
pub(crate) fn yield_now() {
    preempt();
    wait(Wait::Turn, kernel::with(|kernel| kernel.now + kernel.yield_cost()));
}

/// Does not return if the thread's process is being killed.
pub(crate) fn stop_if_doomed() {
    if kernel::with(|kernel| kernel.thread().is_doomed) {
        wait(Wait::Sleep, NEVER);
    }
}

/// Runs `act` at one instant, with the clock of `process`. It may still wait.
pub(crate) fn atomically<T>(process: Option<ProcessId>, act: impl FnOnce() -> T) -> T {
    let before = kernel::with(|kernel| {
        let thread = kernel.thread();
        let before = (thread.acts_for, thread.is_atomic);
        (thread.acts_for, thread.is_atomic) = (process.unwrap_or(before.0), true);
        before
    });
    let result = act();
    kernel::with(|kernel| (kernel.thread().acts_for, kernel.thread().is_atomic) = before);
    result
}

fn choose_next() -> &'static AtomicU32 {
    PROGRESS.store(PROGRESS.load(Relaxed) + 1, Relaxed);
    let next = kernel::with(|kernel| kernel.choose_next().map(|id| kernel.threads[id].gate));
    next.unwrap_or_else(|stuck| ending::stuck(stuck))
}

fn await_turn(gate: &AtomicU32) {
    sys::pass(gate);
    ending::describe_if_asked();
    // The next thread may get its stack, and that must not depend on timing.
    if let Some(exiting) = kernel::with(|kernel| kernel.exiting.take()) {
        sys::await_exit(exiting);
    }
}
