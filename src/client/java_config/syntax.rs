//! The format of Java's properties files.

use std::{fmt, iter};

use zeroize::Zeroizing;

use crate::security::tls::text::{INVALID, NOT_TEXT};

/// One key and its value from a Java properties file.
///
/// `Debug` shows only the line number, since the property may be secret.
#[non_exhaustive]
pub struct JavaProperty {
    /// The number of its first line, from 1.
    pub line: usize,
    /// The key.
    pub name: String,
    /// The value, without white space around it, which ZooKeeper removes too.
    pub value: String,
}

impl fmt::Debug for JavaProperty {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("JavaProperty").field("line", &self.line).finish_non_exhaustive()
    }
}

/// Parses a Java properties file, such as zoo.cfg: lines of `key=value`, `key: value` or
/// `key value`, with comments, escapes and continued lines.
///
/// Returns the settings in their order. If a name occurs several times, Java uses the last value.
pub(super) fn properties(text: &str) -> impl Iterator<Item = Result<JavaProperty, String>> {
    let mut lines = (1..).zip(text.lines().map(str::trim_start));
    iter::from_fn(move || {
        let (number, mut part) =
            lines.find(|(_, line)| !line.is_empty() && !line.starts_with(['#', '!']))?;
        let mut parts = Vec::new();
        while let Some(start) = strip_continuation(part) {
            parts.push(start);
            part = lines.next().unwrap_or_default().1;
        }
        parts.push(part);
        let line = Zeroizing::new(parts.concat());
        let (name, value) = split_key_value(&line);
        let invalid = |why: &str| format!("line {number}: {why}");
        Some(match unescape(name).zip(unescape(value)) {
            _ if line.contains(INVALID) => Err(invalid(NOT_TEXT)),
            Some((name, value)) => Ok(JavaProperty {
                line: number,
                name: name.to_string(),
                value: value.trim().into(),
            }),
            None => Err(invalid("`\\u` is not followed by the code of a character")),
        })
    })
}

/// If the line ends with an odd number of backslashes, it continues on the next line. Returns it
/// without the last backslash then, and `None` otherwise.
fn strip_continuation(line: &str) -> Option<&str> {
    let backslashes = line.bytes().rev().take_while(|b| *b == b'\\').count();
    if backslashes % 2 == 1 { line.strip_suffix('\\') } else { None }
}

/// Splits at the first separator that is not escaped.
fn split_key_value(line: &str) -> (&str, &str) {
    let mut escaped = false;
    let end = line.find(|c: char| {
        let ends = !escaped && (matches!(c, '=' | ':') || c.is_whitespace());
        escaped = c == '\\' && !escaped;
        ends
    });
    let (key, rest) = line.split_at(end.unwrap_or(line.len()));
    let rest = rest.trim_start();
    (key, rest.strip_prefix(['=', ':']).unwrap_or(rest).trim_start())
}

/// Resolves escapes. `\u` is followed by a UTF-16 code unit, which may be half of a surrogate pair.
fn unescape(text: &str) -> Option<Zeroizing<String>> {
    let mut units = Zeroizing::new(Vec::with_capacity(text.len()));
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        let c = match c {
            '\\' => match chars.next() {
                Some('n') => '\n',
                Some('t') => '\t',
                Some('r') => '\r',
                Some('f') => '\u{c}',
                Some('u') => {
                    let digits: String = chars.by_ref().take(4).collect();
                    units.push(u16::from_str_radix(&digits, 16).ok()?);
                    continue;
                }
                Some(other) => other,
                None => break,
            },
            c => c,
        };
        units.extend_from_slice(c.encode_utf16(&mut [0; 2]));
    }
    // Allocated once, because a reallocation would leave a copy of a secret.
    let mut out = Zeroizing::new(String::with_capacity(3 * units.len()));
    for decoded in char::decode_utf16(units.iter().copied()) {
        out.push(decoded.ok()?);
    }
    Some(out)
}
