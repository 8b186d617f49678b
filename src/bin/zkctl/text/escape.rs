//! Keeps a terminal from interpreting control characters in names and data.
//!
//! All that zkctl prints to stdout or stderr passes [`write`]. A terminal gets control characters
//! as text, such as `\x1b`. Pipes and files get the bytes as they are.

use std::fmt::{Display, Write as _};
use std::io::{self, IsTerminal, Write};
use std::sync::LazyLock;

/// Writes untrusted bytes, and escapes them for a terminal.
pub(crate) fn write(to: &mut impl Write, is_terminal: bool, bytes: &[u8]) -> io::Result<()> {
    if !is_terminal {
        return to.write_all(bytes);
    }
    let own_escape = format!("\\x1b{}", *OWN_ESCAPE_TAG);
    to.write_all(escaped(bytes).replace(&own_escape, "\x1b").as_bytes())
}

/// Colours a text with an ANSI code, in the form that [`write`] lets through.
pub(crate) fn colored(is_terminal: bool, code: u8, text: impl Display) -> String {
    let tag = if is_terminal { OWN_ESCAPE_TAG.as_str() } else { "" };
    format!("\x1b{tag}[{code}m{text}\x1b{tag}[0m")
}

/// Distinguishes zkctl's own escape sequences from escape sequences in data. The tag is random and
/// never printed.
static OWN_ESCAPE_TAG: LazyLock<String> = LazyLock::new(|| format!("{:032x}", fastrand::u128(..)));

/// Returns the text with escapes for all control characters, except tabs and line ends, and for
/// bytes that are not UTF-8. JSON stays valid, and keeps its meaning.
pub(crate) fn escaped(bytes: &[u8]) -> String {
    let mut shown = String::with_capacity(bytes.len());
    // Writing to a String cannot fail.
    for chunk in bytes.utf8_chunks() {
        let mut chars = chunk.valid().chars();
        while let Some(ch) = chars.next() {
            let _ = match ch {
                '\t' | '\n' => shown.write_char(ch),
                '\r' if chars.as_str().starts_with('\n') => shown.write_char(ch),
                // A lone CR would let the following text overwrite the line.
                '\r' => shown.write_str("\\r"),
                ..' ' => write!(shown, "\\x{:02x}", u32::from(ch)),
                _ if is_control(ch) => write!(shown, "\\u{:04x}", u32::from(ch)),
                _ => shown.write_char(ch),
            };
        }
        for byte in chunk.invalid() {
            let _ = write!(shown, "\\x{byte:02x}");
        }
    }
    shown
}

/// Whether a terminal interprets a character: a control character, or a character that changes the
/// text direction.
pub(crate) fn is_control(ch: char) -> bool {
    ch.is_control() || matches!(ch, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Standard error, for messages, questions and the log.
pub(crate) struct Stderr;

impl Stderr {
    /// Prints a text, and adds no newline. Ignores errors, because there is nowhere to report them.
    pub(crate) fn print(text: impl Display) {
        let _ = Self.write_all(text.to_string().as_bytes());
    }
}

impl Write for Stderr {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        write(&mut io::stderr(), io::stderr().is_terminal(), bytes).map(|()| bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        io::stderr().flush()
    }
}

#[cfg(test)]
mod tests {
    use super::{colored, escaped, write};

    #[test]
    fn only_tabs_and_line_ends_stay() {
        assert_eq!(escaped("ä\tb\r\nc\n".as_bytes()), "ä\tb\r\nc\n");
        assert_eq!(escaped(b"a\rb\x1b[2J\0\xff\r"), r"a\rb\x1b[2J\x00\xff\r");
        assert_eq!(escaped("\x7f\u{9b}\u{202e}".as_bytes()), r"\u007f\u009b\u202e");
    }

    #[test]
    fn json_keeps_its_meaning() {
        let text: String = ('\0'..'\u{2100}').collect();
        let shown = escaped(&serde_json::to_vec(&text).unwrap());
        assert_eq!(serde_json::from_str::<String>(&shown).unwrap(), text);
    }

    #[test]
    fn own_colours_pass_and_those_of_data_do_not() {
        let mut shown = Vec::new();
        write(&mut shown, true, colored(true, 31, "\x1b[32m").as_bytes()).unwrap();
        assert_eq!(shown, b"\x1b[31m\\x1b[32m\x1b[0m");
    }
}
