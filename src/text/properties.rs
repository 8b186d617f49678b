//! The format of Java's properties files.

use std::{fmt, iter};

use super::{TextError, invalid};

/// A setting in a Java properties file. `Debug` shows only its line, since it may be secret.
#[non_exhaustive]
pub struct Property {
    /// The number of its first line, from 1.
    pub line: usize,
    /// The key.
    pub name: String,
    /// The value, without white space around it, which ZooKeeper removes too.
    pub value: String,
}

impl fmt::Debug for Property {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Property").field("line", &self.line).finish_non_exhaustive()
    }
}

/// Parses a Java properties file, such as zoo.cfg: lines of `key=value`, `key: value` or
/// `key value`, with comments, escapes and continued lines.
///
/// Returns the settings in their order. Of those with equal names, Java takes the last.
pub fn properties(text: &str) -> impl Iterator<Item = Result<Property, TextError>> {
    let mut lines = (1..).zip(text.lines().map(str::trim_start));
    iter::from_fn(move || {
        let (number, mut part) =
            lines.find(|(_, line)| !line.is_empty() && !line.starts_with(['#', '!']))?;
        let mut line = String::new();
        while let Some(start) = part.strip_suffix('\\').filter(|_| ends_with_backslash(part)) {
            line.push_str(start);
            part = lines.next().unwrap_or_default().1;
        }
        line.push_str(part);
        let (name, value) = split(&line);
        Some(match unescape(name).zip(unescape(value)) {
            Some((name, value)) => Ok(Property { line: number, name, value: value.trim().into() }),
            None => Err(invalid(number, "`\\u` is not followed by the code of a character")),
        })
    })
}

/// Whether the line continues: an odd number of backslashes ends it.
fn ends_with_backslash(line: &str) -> bool {
    line.bytes().rev().take_while(|b| *b == b'\\').count() % 2 == 1
}

/// Splits at the first separator that is not escaped.
fn split(line: &str) -> (&str, &str) {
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

fn unescape(text: &str) -> Option<String> {
    let mut out = String::new();
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        match c {
            '\\' => match chars.next() {
                Some('n') => out.push('\n'),
                Some('t') => out.push('\t'),
                Some('r') => out.push('\r'),
                Some('f') => out.push('\u{c}'),
                Some('u') => {
                    let digits: String = chars.by_ref().take(4).collect();
                    out.push(u32::from_str_radix(&digits, 16).ok().and_then(char::from_u32)?);
                }
                Some(other) => out.push(other),
                None => {}
            },
            c => out.push(c),
        }
    }
    Some(out)
}
