//! The data of a lease's node: Kazoo's JSON, and its times.
//!
//! ```text
//! {"version": 1, "holder": "worker 7", "end": "2026-11-26T13:00:00"}
//! ```
//!
//! The record is written as Python's `json.dumps` writes it. As in Kazoo, the reader accepts the
//! JSON members in any order, and ignores unknown members. Times are UTC, in whole seconds.
//!
//! Source: Kazoo 2.11 `recipe/lease.py`.

use std::time::{Duration, UNIX_EPOCH};

use crate::recipes::common::json::{self, Value};

/// Who has a lease, and until when.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct LeaseRecord {
    pub(super) holder: String,
    /// Seconds since the Unix epoch.
    pub(super) end: i64,
}

/// Why the data is not a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RecordError {
    /// The record has a newer format version, and must not be changed.
    UnknownVersion,
    Unreadable,
}

impl LeaseRecord {
    pub(super) fn encode(&self) -> String {
        let mut text = format!("{{\"version\": {FORMAT_VERSION}, \"holder\": ");
        json::write_text(&self.holder, &mut text);
        let end = Duration::from_secs(self.end.clamp(0, LAST_SECOND).unsigned_abs());
        let end = humantime::format_rfc3339_seconds(UNIX_EPOCH + end).to_string();
        text.extend([", \"end\": \"", end.trim_end_matches('Z'), "\"}"]);
        text
    }

    pub(super) fn decode(data: &[u8]) -> Result<Self, RecordError> {
        let text = std::str::from_utf8(data).map_err(|_| RecordError::Unreadable)?;
        let members = json::parse_object(text).ok_or(RecordError::Unreadable)?;
        // If two members have the same name, the last counts, as in Python.
        let find = |name| members.iter().rev().find(|(known, _)| known == name).map(|(_, it)| it);
        match find("version") {
            // In Python, `1.0` and `true` equal 1.
            Some(Value::Other(FORMAT_VERSION | "1.0" | "true")) => {}
            Some(_) => return Err(RecordError::UnknownVersion),
            None => return Err(RecordError::Unreadable),
        }
        let holder = match find("holder").ok_or(RecordError::Unreadable)? {
            Value::Text(holder) => holder.clone(),
            // Kazoo accepts any identifier, such as a process id. There, 7 differs from "7".
            Value::Other(source) => format!("{source} (JSON)"),
        };
        let Some(Value::Text(end)) = find("end") else { return Err(RecordError::Unreadable) };
        let end = parse_time(end).ok_or(RecordError::Unreadable)?;
        Ok(Self { holder, end })
    }
}

const FORMAT_VERSION: &str = "1";

/// The end of the year 9999.
const LAST_SECOND: i64 = 253_402_300_799;

/// Converts a text like `2026-11-26T13:00:00` to seconds since the epoch.
fn parse_time(text: &str) -> Option<i64> {
    let time = humantime::parse_rfc3339(&format!("{text}Z")).ok()?;
    time.duration_since(UNIX_EPOCH).ok()?.as_secs().try_into().ok()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn record(holder: &str, end: i64) -> LeaseRecord {
        LeaseRecord { holder: holder.into(), end }
    }

    #[test]
    fn record_is_written_as_kazoo_writes_it() {
        // `json.dumps` of Python 3.11 gave these.
        for (holder, end, text) in [
            ("h", 1_704_067_200, r#"{"version": 1, "holder": "h", "end": "2024-01-01T00:00:00"}"#),
            (
                "caf\u{e9} \"\\\n\u{7f}\u{1f600}",
                951_827_696,
                r#"{"version": 1, "holder": "caf\u00e9 \"\\\n\u007f\ud83d\ude00", "end": "2000-02-29T12:34:56"}"#,
            ),
        ] {
            assert_eq!(record(holder, end).encode(), text);
            assert_eq!(LeaseRecord::decode(text.as_bytes()), Ok(record(holder, end)));
        }
    }

    #[test]
    fn record_is_read_in_any_order_and_with_anything_beside() {
        for text in [
            r#"{"end":"2024-01-01T00:00:00","holder":"h","version":1}"#,
            " {\n\"more\": [1, {\"a\": [null, true]}, \"]}\"], \"version\" : 1 ,\"holder\":\"\\u0068\", \"end\": \"2024-01-01T00:00:00\"} ",
            r#"{"version": 2, "version": 1, "holder": "h", "end": "2024-01-01T00:00:00"}"#,
        ] {
            assert_eq!(
                LeaseRecord::decode(text.as_bytes()),
                Ok(record("h", 1_704_067_200)),
                "{text}"
            );
        }
    }

    #[test]
    fn record_of_another_version_is_foreign_whatever_else_it_says() {
        for text in [r#"{"version": 2}"#, r#"{"version": "1", "holder": 3}"#, r#"{"version":null}"#]
        {
            assert_eq!(
                LeaseRecord::decode(text.as_bytes()),
                Err(RecordError::UnknownVersion),
                "{text}"
            );
        }
    }

    #[test]
    fn junk_is_unreadable() {
        for text in [
            "",
            "{}",
            "null",
            r#"{"version": 1}"#,
            r#"{"version": 1, "holder": "h", "end": "2023-02-29T00:00:00"}"#,
            r#"{"version": 1, "holder": "h", "end": "2024-01-01 00:00:00"}"#,
            r#"{"version": 1, "holder": "h", "end": "2024-01-01T24:00:00"}"#,
            r#"{"version": 1, "holder": "h", "end": 1704067200}"#,
            r#"{"version": 1, "holder": "h", "end": "2024-01-01T00:00:00"} x"#,
        ] {
            assert_eq!(
                LeaseRecord::decode(text.as_bytes()),
                Err(RecordError::Unreadable),
                "{text}"
            );
        }
    }

    proptest! {
        #[test]
        fn what_is_written_is_read_again(holder: String, end in 0_i64..253_402_300_800) {
            let record = LeaseRecord { holder, end };
            let text = record.encode();
            prop_assert!(text.is_ascii());
            prop_assert_eq!(LeaseRecord::decode(text.as_bytes()), Ok(record));
        }

        #[test]
        fn nothing_panics(data: Vec<u8>, text: String) {
            let _ = LeaseRecord::decode(&data);
            let _ = LeaseRecord::decode(text.as_bytes());
        }
    }
}
