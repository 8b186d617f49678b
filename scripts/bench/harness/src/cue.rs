//! Synchronises a measured process with the one that measures it, by words on standard output and
//! lines on standard input.

use std::io::{self, BufRead, Write};
use std::time::{SystemTime, UNIX_EPOCH};

use crate::Result;

/// Reports progress.
pub fn say(word: &str) -> Result<()> {
    let mut out = io::stdout().lock();
    writeln!(out, "{word}")?;
    Ok(out.flush()?)
}

/// Reports an event with its time, since the reader may be late.
pub fn stamp(word: &str) -> Result<()> {
    say(&format!("{word} {}", now()))
}

/// Nanoseconds of the wall clock, which two processes share.
pub fn now() -> u128 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_nanos())
}

/// Waits for the signal to continue. Returns false at the end of the input.
pub fn go() -> Result<bool> {
    let mut line = String::new();
    Ok(io::stdin().lock().read_line(&mut line)? > 0)
}

/// Waits for the end of the input. Until then, this process is being measured.
pub fn wait_end() -> Result<()> {
    while go()? {}
    Ok(())
}
