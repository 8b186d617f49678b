//! A small JSON reader and writer for the records of Kazoo and Curator. A record is one object. Its
//! strings are decoded, and all other values are kept as source text.
//!
//! The first release has stored payloads unchecked, such as `NaN`. `serde_json` refuses those records.

use std::fmt::Write as _;

/// The value of one member of a JSON object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Value<'t> {
    Text(String),
    /// The source text of any other value: a number, `true`, `null`, a list or an object.
    Other(&'t str),
}

impl Value<'_> {
    /// Returns the text of a string or a literal, or `None` for a list or an object.
    pub(crate) fn scalar(&self) -> Option<&str> {
        match self {
            Self::Text(text) => Some(text),
            Self::Other(source) if source.starts_with(['[', '{']) => None,
            Self::Other(literal) => Some(literal),
        }
    }
}

/// Parses a text that consists of one object, and returns its members.
pub(crate) fn parse_object(text: &str) -> Option<Vec<(String, Value<'_>)>> {
    let (members, rest) = parse_first_object(text)?;
    if rest.is_empty() { Some(members) } else { None }
}

/// Parses the object at the start of a text. Returns its members, and the rest of the text.
pub(crate) fn parse_first_object(text: &str) -> Option<(Vec<(String, Value<'_>)>, &str)> {
    let mut reader = JsonReader { rest: text, is_strict: false };
    let mut members = Vec::new();
    reader.expect("{")?;
    if !reader.consume("}") {
        loop {
            reader.skip_space();
            let name = reader.read_string()?;
            reader.expect(":")?;
            members.push((name, reader.read_value()?));
            if !reader.consume(",") {
                break;
            }
        }
        reader.expect("}")?;
    }
    reader.skip_space();
    Some((members, reader.rest))
}

/// Whether the text consists of exactly one valid JSON value.
pub(crate) fn is_value(text: &str) -> bool {
    let mut reader = JsonReader { rest: text, is_strict: true };
    let is_valid = reader.skip_value().is_some();
    reader.skip_space();
    is_valid && reader.rest.is_empty()
}

/// Writes a JSON string as Python's `json.dumps` does, with all non-ASCII characters escaped.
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
                    // Writing to a `String` cannot fail.
                    let _ = write!(to, "\\u{unit:04x}");
                }
            }
        }
    }
    to.push('"');
}

/// A cursor over the text that is left to read.
struct JsonReader<'t> {
    rest: &'t str,
    /// Whether to reject literals that are not valid JSON, such as the `NaN` that Python writes.
    is_strict: bool,
}

impl<'t> JsonReader<'t> {
    fn skip_space(&mut self) {
        self.rest = self.rest.trim_start_matches([' ', '\t', '\n', '\r']);
    }

    /// Consumes `token` if it comes next, and returns whether it did.
    fn consume(&mut self, token: &str) -> bool {
        self.skip_space();
        let rest = self.rest.strip_prefix(token);
        self.rest = rest.unwrap_or(self.rest);
        rest.is_some()
    }

    fn expect(&mut self, token: &str) -> Option<()> {
        if self.consume(token) { Some(()) } else { None }
    }

    fn read_value(&mut self) -> Option<Value<'t>> {
        self.skip_space();
        if self.rest.starts_with('"') {
            return self.read_string().map(Value::Text);
        }
        let start = self.rest;
        self.skip_value()?;
        let read = start.len().checked_sub(self.rest.len())?;
        start.get(..read).map(Value::Other)
    }

    /// Skips a value of any kind. It does not recurse, so that no nesting can exhaust the stack.
    fn skip_value(&mut self) -> Option<()> {
        let mut closing_tokens = Vec::new();
        loop {
            if closing_tokens.last() == Some(&"}") {
                self.skip_space();
                self.read_string()?;
                self.expect(":")?;
            }
            match [("[", "]"), ("{", "}")].into_iter().find(|(open, _)| self.consume(open)) {
                Some((_, close)) if self.consume(close) => {}
                Some((_, close)) => {
                    closing_tokens.push(close);
                    continue;
                }
                None => self.skip_scalar()?,
            }
            // A value has ended, and perhaps the lists and objects around it.
            while !closing_tokens.is_empty() && !self.consume(",") {
                self.expect(closing_tokens.pop()?)?;
            }
            if closing_tokens.is_empty() {
                return Some(());
            }
        }
    }

    fn skip_scalar(&mut self) -> Option<()> {
        if self.rest.starts_with('"') {
            return self.read_string().map(drop);
        }
        let is_part = |c: char| c.is_ascii_alphanumeric() || matches!(c, '+' | '-' | '.');
        let rest = self.rest.trim_start_matches(is_part);
        let word = self.rest.strip_suffix(rest)?;
        let is_valid = if self.is_strict { is_literal(word) } else { !word.is_empty() };
        self.rest = rest;
        if is_valid { Some(()) } else { None }
    }

    fn read_string(&mut self) -> Option<String> {
        let mut chars = self.rest.strip_prefix('"')?.chars();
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
                        if !digits.bytes().all(|b| b.is_ascii_hexdigit()) {
                            return None;
                        }
                        chars = rest.chars();
                        u16::from_str_radix(digits, 16).ok()?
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
        self.rest = chars.as_str();
        // Java and Python accept half of a surrogate pair.
        if self.is_strict {
            String::from_utf16(&units).ok()
        } else {
            Some(String::from_utf16_lossy(&units))
        }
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
