//! Times, as options and profiles write them.

use std::time::Duration;

/// A TTL: as [`duration`], but a plain number is in milliseconds, as for zkCli.sh.
pub(crate) fn ttl(text: &str) -> Result<Duration, String> {
    text.parse().map(Duration::from_millis).or_else(|_| duration(text))
}

/// Reads `10s`, `1m 30s`, or a number of seconds.
pub(crate) fn duration(text: &str) -> Result<Duration, String> {
    if let Ok(seconds) = text.parse::<f64>() {
        return Duration::try_from_secs_f64(seconds).map_err(|error| error.to_string());
    }
    let time: jiff::SignedDuration =
        text.parse().map_err(|_| "expected a time such as 500ms, 10s or 1m30s")?;
    Duration::try_from(time).map_err(|_| "a time cannot be negative".into())
}
