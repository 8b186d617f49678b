//! Times and sizes, as options and profiles write them.

use std::str::FromStr;
use std::time::Duration;

use jiff::{SignedDuration, Span, SpanRelativeTo};

/// A TTL: as [`duration`], but a plain number is in milliseconds, as for zkCli.sh.
pub(crate) fn ttl(text: &str) -> Result<Duration, String> {
    if let Ok(milliseconds) = text.parse() {
        return Ok(Duration::from_millis(milliseconds));
    }
    if text.parse::<f64>().is_ok_and(|number| number >= 0.0) {
        return Err("a plain number is in whole milliseconds; add a unit, as in 0.5s".into());
    }
    check_comma(text).and_then(|()| exact_duration(text))
}

/// A century. A longer time means the same, and may overflow when it is added to the present time.
const MAX_DURATION: Duration = Duration::from_secs(100 * 365 * 24 * 3600);

const EXPECTED_TIME: &str = "expected a time such as 500ms, 10s, 1m30s or 1d12h";
const NEGATIVE_TIME: &str = "a time cannot be negative";

/// Reads `10s`, `1m 30s`, `7d`, or a number of seconds.
pub(crate) fn duration(text: &str) -> Result<Duration, String> {
    check_comma(text).and_then(|()| duration_with_any_comma(text))
}

/// For stored profiles, in which each comma after a digit is a decimal mark.
pub(crate) fn duration_with_any_comma(text: &str) -> Result<Duration, String> {
    exact_duration(text).map(|time| time.min(MAX_DURATION))
}

/// Refuses `60,000ms`, which is a minute for some people, and 60 ms for others.
pub(crate) fn check_comma(text: &str) -> Result<(), String> {
    let is_digit = |ch: char| ch.is_ascii_digit();
    let is_separator = |(before, after): (&str, &str)| {
        before.ends_with(is_digit) && after.len() - after.trim_start_matches(is_digit).len() == 3
    };
    if text.split(',').zip(text.split(',').skip(1)).any(is_separator) {
        return Err(
            "a comma before three digits has two readings; leave it out, or write a point".into()
        );
    }
    Ok(())
}

fn exact_duration(text: &str) -> Result<Duration, String> {
    if let Ok(seconds) = text.parse::<f64>() {
        let why = if seconds < 0.0 { NEGATIVE_TIME } else { EXPECTED_TIME };
        return Duration::try_from_secs_f64(seconds).map_err(|_| why.into());
    }
    // Only a span has days and weeks, but it has a smaller range.
    let time = text
        .parse::<SignedDuration>()
        .or_else(|_| text.parse::<Span>()?.to_duration(SpanRelativeTo::days_are_24_hours()))
        .map_err(|_| EXPECTED_TIME)?;
    Duration::try_from(time).map_err(|_| NEGATIVE_TIME.into())
}

/// Reads a value of `jute.maxbuffer`: `10485760`, `0xfffff` as in Apache's documentation, or `10M`.
pub(crate) fn buffer_size(text: &str) -> Result<usize, String> {
    // The length of a frame is an `i32`.
    let sizes = 1 << 10..=i32::MAX as usize;
    let size = size(&text.trim().to_ascii_lowercase()).filter(|size| sizes.contains(size));
    size.ok_or_else(|| "expected a size from 1K to below 2G, such as 10M or 10485760".into())
}

/// Reads a number of bytes, which may have a unit: `100` or `10K`.
pub(crate) fn bytes<T: FromStr + TryFrom<usize>>(text: &str) -> Result<T, String> {
    let with_unit = || size(&text.trim().to_ascii_lowercase())?.try_into().ok();
    let why = "expected a size such as 100, 10K or 1M, within the option's range";
    text.parse().ok().or_else(with_unit).ok_or_else(|| why.into())
}

fn size(text: &str) -> Option<usize> {
    if let Some(hex) = text.strip_prefix("0x") {
        return usize::from_str_radix(hex, 16).ok();
    }
    let unit = text.trim_start_matches(|ch: char| ch.is_ascii_digit());
    let factor = match unit.trim_start() {
        "" => 1,
        "k" | "kb" | "kib" => 1 << 10,
        "m" | "mb" | "mib" => 1 << 20,
        "g" | "gb" | "gib" => 1 << 30,
        _ => return None,
    };
    text.strip_suffix(unit)?.parse::<usize>().ok()?.checked_mul(factor)
}

#[cfg(test)]
mod tests {
    #[test]
    fn longest_time_can_be_added_to_the_present_time() {
        let time = super::duration("1e19").unwrap();
        assert!(std::time::Instant::now().checked_add(time).is_some());
    }

    #[test]
    fn day_has_24_hours_and_a_month_has_no_length() {
        assert_eq!(super::duration("1w 2d 3h").unwrap().as_secs(), (9 * 24 + 3) * 3600);
        assert_eq!(super::ttl("1d").unwrap().as_secs(), 24 * 3600);
        for text in ["1mo", "1y", "-1d"] {
            assert!(super::duration(text).is_err(), "{text}");
        }
    }

    use super::buffer_size;

    #[test]
    fn buffer_size_is_decimal_hexadecimal_or_has_a_unit() {
        for text in ["10485760", "0xA00000", "10M", "10 MiB", "10240kb "] {
            assert_eq!(buffer_size(text), Ok(10 << 20), "{text}");
        }
        for text in ["", "M", "10", "-1", "2G", "1.5M", "10,485,760", "0x", "99999999999999G"] {
            assert!(buffer_size(text).is_err(), "{text}");
        }
    }
}
