//! The settings that come from environment variables, because Apache's API has no place for them.

use std::env;

use zookeeper_blocking::Phrase;

/// Whether reads are merged.
pub(crate) fn merges_reads() -> bool {
    env::var_os("ZOO_MERGE_READS").is_none_or(|value| value != "0")
}

/// Whether a server's certificate must have the name by which the program connects.
pub(crate) fn verifies_host_names() -> bool {
    env::var_os("ZOO_VERIFY_HOSTNAME").is_none_or(|value| value != "0")
}

/// Returns the servers' `jute.maxbuffer`, or 0 if the variable is missing or empty.
pub(crate) fn server_max_buffer() -> Result<usize, String> {
    let value = env::var_os(MAX_BUFFER).unwrap_or_default();
    let value = value.to_string_lossy();
    // Java reads the property as decimal or as hexadecimal, and its default is written so.
    let bytes = match value.trim() {
        "" => Ok(0),
        text => text
            .strip_prefix("0x")
            .map_or_else(|| text.parse(), |hex| usize::from_str_radix(hex, 16)),
    };
    bytes.map_err(|_| format!("{MAX_BUFFER} must be a number of bytes, not {value:?}"))
}

/// If the message advises a setting of the Rust library, returns it with the variable in that
/// setting's place.
pub(crate) fn with_variable_name(message: &str) -> Option<String> {
    let advice = [
        (format!("Raise {}", Phrase::MaxRequest), "Raise ZOO_JUTE_MAXBUFFER"),
        (format!("see {}", Phrase::CaOnly), "set ZOO_VERIFY_HOSTNAME=0"),
    ];
    let (setting, variable) = advice.iter().find(|(setting, _)| message.contains(setting))?;
    Some(message.replace(setting, variable))
}

const MAX_BUFFER: &str = "ZOO_JUTE_MAXBUFFER";
