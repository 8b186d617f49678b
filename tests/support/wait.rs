//! Waiting until a condition is true, instead of sleeping.

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

/// Waits until `condition` holds. Panics with `what` after `timeout` (scaled), but not before 20 s:
/// a busy machine may need that long, and only a failing test waits for all of it.
#[track_caller]
pub fn eventually(what: &str, timeout: Duration, mut condition: impl FnMut() -> bool) {
    eventually_some(what, timeout, || condition().then_some(()));
}

/// Waits until `find` returns a value, as [`eventually`] waits.
#[track_caller]
pub fn eventually_some<T>(what: &str, timeout: Duration, find: impl FnMut() -> Option<T>) -> T {
    within(what, scaled(timeout.max(Duration::from_secs(20))), find)
}

/// Waits until `find` returns a value; panics with its name when `timeout` has passed, exactly.
#[track_caller]
pub fn within<T>(what: &str, timeout: Duration, mut find: impl FnMut() -> Option<T>) -> T {
    let start = Instant::now();
    // Most conditions hold within a millisecond or not for a long time.
    let mut pause = Duration::from_micros(200);
    loop {
        if let Some(found) = find() {
            return found;
        }
        assert!(start.elapsed() < timeout, "not so after {timeout:?}: {what}");
        thread::sleep(pause);
        pause = (pause * 2).min(Duration::from_millis(20));
    }
}

/// `time` multiplied by `ZK_TEST_TIMING`, for machines slower than the one where it was chosen.
/// Defaults to 1.
pub fn scaled(time: Duration) -> Duration {
    if IS_SCALING_DISABLED.load(Ordering::Relaxed) {
        return time;
    }
    let factor = std::env::var("ZK_TEST_TIMING").ok();
    let factor = factor.map_or(1.0, |text| {
        let factor = text.parse::<f64>().ok();
        factor.filter(|f| *f > 0.0).expect("ZK_TEST_TIMING: a number above 0")
    });
    time.mul_f64(factor)
}

/// Makes this process ignore `ZK_TEST_TIMING`. A slow machine does not affect virtual time.
pub fn disable_scaling() {
    IS_SCALING_DISABLED.store(true, Ordering::Relaxed);
}

static IS_SCALING_DISABLED: AtomicBool = AtomicBool::new(false);

/// Sets the flag that ends a test's other threads, also if the test panics. Without it,
/// `thread::scope` would wait for those threads for ever, and never report the panic.
#[derive(Debug)]
pub struct OverWhenDropped<'a>(pub &'a AtomicBool);

impl Drop for OverWhenDropped<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::SeqCst);
    }
}
