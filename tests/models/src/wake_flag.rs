//! The model of `io::handoff::wake_flag`: no wake-up of the IO thread is lost.

use loom::sync::Arc;
use loom::sync::atomic::{AtomicUsize, Ordering};
use loom::thread;

use crate::Model;
use crate::io::handoff::wake_flag::WakeFlag;

pub(crate) const MODELS: &[Model] = &[
    ("no request is left in the queue of a sleeping IO thread, one caller", 4, || all_are_taken(1)),
    ("no request is left in the queue of a sleeping IO thread, two callers", 3, || {
        all_are_taken(2)
    }),
];

/// Each caller queues two commands. The queue is a relaxed counter, so only the flag's fences order
/// its accesses.
fn all_are_taken(callers: usize) {
    let wake_flag = Arc::new(WakeFlag::new());
    let queue = Arc::new(AtomicUsize::new(0));
    let io = thread::current();
    let callers: Vec<_> = (0..callers)
        .map(|_| {
            let wake_flag = wake_flag.clone();
            let queue = queue.clone();
            let io = io.clone();
            thread::spawn(move || {
                for _ in 0..2 {
                    queue.fetch_add(1, Ordering::Relaxed);
                    // Like the poll's waker, an unpark before the sleep ends the sleep at once.
                    wake_flag.wake(|| io.unpark());
                }
            })
        })
        .collect();
    let mut taken = 0;
    while taken < 2 * callers.len() {
        if wake_flag.may_sleep(|| queue.load(Ordering::Relaxed) == taken) {
            thread::park();
        }
        wake_flag.mark_awake();
        taken = queue.load(Ordering::Relaxed);
    }
    for caller in callers {
        caller.join().unwrap();
    }
}
