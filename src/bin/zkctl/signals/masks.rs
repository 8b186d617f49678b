//! Finds out which signals a process ignores, and which wait for it.

use std::fs;
use std::process::Command;

use signal_hook::consts::{SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2};

/// Returns the signals that the caller has not chosen to ignore, as `nohup` does. Without a handler,
/// a signal stays ignored in child processes too.
pub(super) fn handled_signals(mut ignored: u128) -> impl Iterator<Item = i32> {
    // A shell ignores this pair for each `&` in a script, and scripts stop zkctl with `kill -INT`.
    let background = mask(SIGINT) | mask(SIGQUIT);
    if ignored & background == background {
        ignored &= !background;
    }
    let all = [SIGINT, SIGTERM, SIGHUP, SIGQUIT, SIGUSR1, SIGUSR2];
    all.into_iter().filter(move |signal| ignored & mask(*signal) == 0)
}

/// Returns the mask of the ignored signals. Asking `sigaction` would need unsafe code.
pub(super) fn ignored_signals() -> u128 {
    if let Some(ignored) = mask_in_proc("self", "SigIgn:") {
        return ignored;
    }
    // Without /proc, a child shows whether it has inherited the protection of `nohup`.
    let probe = Command::new("/bin/sh").args(["-c", "kill -HUP $$"]).env_clear().status();
    if probe.is_ok_and(|status| status.success()) { mask(SIGHUP) } else { 0 }
}

/// Whether one of the signals waits for a process that blocks it. Only /proc can tell.
pub(crate) fn is_any_pending(pid: i32, signals: &[i32]) -> bool {
    let pending = mask_in_proc(&pid.to_string(), "ShdPnd:").unwrap_or(0);
    signals.iter().any(|signal| pending & mask(*signal) != 0)
}

/// Whether a process ignores SIGHUP, as after `nohup`. Only /proc can tell.
pub(crate) fn ignores_hangup(pid: i32) -> bool {
    mask_in_proc(&pid.to_string(), "SigIgn:").is_some_and(|ignored| ignored & mask(SIGHUP) != 0)
}

fn mask_in_proc(process: &str, field: &str) -> Option<u128> {
    let status = fs::read_to_string(format!("/proc/{process}/status")).ok()?;
    let digits = status.lines().find_map(|line| line.strip_prefix(field))?;
    u128::from_str_radix(digits.trim(), 16).ok()
}

pub(super) fn mask(signal: i32) -> u128 {
    1 << (signal - 1)
}
