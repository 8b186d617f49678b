//! A small JSON reader and writer for the records of Kazoo and Curator: one object, of which only
//! the strings are used.

use std::fmt::Write as _;

/// The value of a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Value<'t> {
    Text(String),
    /// A number, `true`, `null`, a list, an object: as it is written.
    Other(&'t str),
}

/// Reads an object and nothing else.
pub(crate) fn object(text: &str) -> Option<Vec<(String, Value<'_>)>> {
    let mut reader = Reader { text, is_strict: false };
    let mut members = Vec::new();
    reader.expect("{")?;
    if !reader.skip("}") {
        loop {
            reader.space();
            let name = reader.text()?;
            reader.expect(":")?;
            members.push((name, reader.value()?));
            if !reader.skip(",") {
                break;
            }
        }
        reader.expect("}")?;
    }
    reader.space();
    reader.text.is_empty().then_some(members)
}

/// Whether this is a value of any kind, and nothing else.
pub(crate) fn is_value(text: &str) -> bool {
    let mut reader = Reader { text, is_strict: true };
    let passed = reader.pass(DEPTH).is_some();
    reader.space();
    passed && reader.text.is_empty()
}

/// Writes a text as Python's `json.dumps` does: all of it ASCII.
pub(crate) fn write_text(text: &str, to: &mut String) {
    to.push('"');
    for c in text.chars() {
        match c {
            '"' => to.push_str("\\\""),
            '\\' => to.push_str("\\\\"),
            '\n' => to.push_str("\\n"),
            '\r' => to.push_str("\\r"),
            '\t' => to.push_str("\\t"),
            '\u{8}' => to.push_str("\\b"),
            '\u{c}' => to.push_str("\\f"),
            ' '..='~' => to.push(c),
            _ => {
                for unit in c.encode_utf16(&mut [0; 2]) {
                    // To a String, which takes everything.
                    let _ = write!(to, "\\u{unit:04x}");
                }
            }
        }
    }
    to.push('"');
}

/// What is left to read.
struct Reader<'t> {
    text: &'t str,
    /// Whether words that JSON does not have are refused. Others write some: Python has `NaN`.
    is_strict: bool,
}

impl<'t> Reader<'t> {
    fn space(&mut self) {
        self.text = self.text.trim_start_matches([' ', '\t', '\n', '\r']);
    }

    /// Whether `token` came next; then it is read.
    fn skip(&mut self, token: &str) -> bool {
        self.space();
        let rest = self.text.strip_prefix(token);
        self.text = rest.unwrap_or(self.text);
        rest.is_some()
    }

    fn expect(&mut self, token: &str) -> Option<()> {
        self.skip(token).then_some(())
    }

    fn value(&mut self) -> Option<Value<'t>> {
        self.space();
        if self.text.starts_with('"') {
            return self.text().map(Value::Text);
        }
        let start = self.text;
        self.pass(DEPTH)?;
        let read = start.len().checked_sub(self.text.len())?;
        start.get(..read).map(Value::Other)
    }

    /// Passes over a value of any kind.
    fn pass(&mut self, depth: usize) -> Option<()> {
        self.space();
        let depth = depth.checked_sub(1)?;
        if self.text.starts_with('"') {
            return self.text().map(drop);
        }
        for (open, close, named) in [("[", "]", false), ("{", "}", true)] {
            if !self.skip(open) {
                continue;
            }
            if self.skip(close) {
                return Some(());
            }
            loop {
                if named {
                    self.space();
                    self.text()?;
                    self.expect(":")?;
                }
                self.pass(depth)?;
                if !self.skip(",") {
                    return self.expect(close);
                }
            }
        }
        let is_part = |c: char| c.is_ascii_alphanumeric() || matches!(c, '+' | '-' | '.');
        let rest = self.text.trim_start_matches(is_part);
        let word = self.text.strip_suffix(rest)?;
        let read = if self.is_strict { is_literal(word) } else { !word.is_empty() };
        self.text = rest;
        read.then_some(())
    }

    fn text(&mut self) -> Option<String> {
        let mut chars = self.text.strip_prefix('"')?.chars();
        let mut units = Vec::new();
        loop {
            let unit = match chars.next()? {
                '"' => break,
                '\\' => match chars.next()? {
                    'n' => u16::from(b'\n'),
                    'r' => u16::from(b'\r'),
                    't' => u16::from(b'\t'),
                    'b' => 8,
                    'f' => 12,
                    'u' => {
                        let (digits, rest) = chars.as_str().split_at_checked(4)?;
                        let all = digits.bytes().all(|b| b.is_ascii_hexdigit());
                        chars = rest.chars();
                        u16::from_str_radix(digits, 16).ok().filter(|_| all)?
                    }
                    c @ ('"' | '\\' | '/') => c as u16,
                    _ => return None,
                },
                c if c < ' ' => return None,
                c => {
                    units.extend_from_slice(c.encode_utf16(&mut [0; 2]));
                    continue;
                }
            };
            units.push(unit);
        }
        self.text = chars.as_str();
        String::from_utf16(&units).ok()
    }
}

/// Whether this is a number, `true`, `false` or `null`. Source: RFC 8259, sections 3 and 6.
fn is_literal(word: &str) -> bool {
    let number = word.strip_prefix('-').unwrap_or(word);
    let (number, exponent) = number.split_once(['e', 'E']).unwrap_or((number, "0"));
    let exponent = exponent.strip_prefix(['+', '-']).unwrap_or(exponent);
    let (whole, fraction) = number.split_once('.').unwrap_or((number, "0"));
    let is_digits = |part: &str| !part.is_empty() && part.bytes().all(|b| b.is_ascii_digit());
    let is_padded = whole.len() > 1 && whole.starts_with('0');
    let is_number = [whole, fraction, exponent].into_iter().all(is_digits) && !is_padded;
    is_number || matches!(word, "true" | "false" | "null")
}

/// How deep lists and objects may be within each other; the stack has an end.
const DEPTH: usize = 32;
