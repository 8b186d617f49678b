//! Pretty-printing of JSON and XML.

use quick_xml::events::Event;
use serde::de::IgnoredAny;

/// Indents a JSON object, a JSON array or XML. Returns `None` for other text, and if the result
/// exceeds [`MAX_DEPTH`] or [`MAX_BYTES`].
pub(crate) fn pretty(text: &str) -> Option<String> {
    match text.trim_start().chars().next()? {
        '{' | '[' => json(text),
        '<' => xml(text),
        _ => None,
    }
}

/// The maximum nesting depth. The total indentation grows quadratically with the depth.
const MAX_DEPTH: usize = 128;

/// The maximum size of the result.
const MAX_BYTES: usize = 16 << 20;

/// Changes nothing but the white space between the values, so that numbers keep all their digits.
fn json(text: &str) -> Option<String> {
    serde_json::from_str::<IgnoredAny>(text).ok()?;
    let mut pretty = Printer::default();
    let mut rest = text.trim_start();
    while let Some(first) = rest.chars().next() {
        let token = match first {
            '"' => string_len(rest),
            '{' | '[' | '}' | ']' | ',' | ':' => 1,
            _ => rest
                .find(|ch: char| ch.is_whitespace() || "{}[],:".contains(ch))
                .unwrap_or(rest.len()),
        };
        let (token, after) = rest.split_at(token);
        rest = after.trim_start();
        match first {
            '{' | '[' if rest.starts_with(['}', ']']) => {
                pretty.text.push_str(token);
                // The empty object or array ends on the same line.
                pretty.text.push_str(rest.get(..1).unwrap_or_default());
                rest = rest.get(1..).unwrap_or_default().trim_start();
            }
            '{' | '[' => {
                pretty.text.push_str(token);
                pretty.depth += 1;
                pretty.new_line()?;
            }
            '}' | ']' => {
                pretty.depth = pretty.depth.saturating_sub(1);
                pretty.new_line()?;
                pretty.text.push_str(token);
            }
            ',' => {
                pretty.text.push_str(token);
                pretty.new_line()?;
            }
            ':' => pretty.text.push_str(": "),
            _ => pretty.text.push_str(token),
        }
    }
    Some(pretty.text)
}

/// The length of a string with its quotes.
fn string_len(text: &str) -> usize {
    let mut is_escaped = false;
    for (at, byte) in text.bytes().enumerate().skip(1) {
        match byte {
            _ if is_escaped => is_escaped = false,
            b'\\' => is_escaped = true,
            b'"' => return at + 1,
            _ => {}
        }
    }
    text.len()
}

/// Puts each element on its own line. An element that contains only text stays on one line.
fn xml(text: &str) -> Option<String> {
    let mut pretty = Printer::default();
    let mut reader = quick_xml::Reader::from_str(text);
    reader.config_mut().allow_dangling_amp = true;
    // Whether nothing but text has come since the last start tag.
    let mut is_text = false;
    // Where the text begins that is not printed yet.
    let mut start = 0;
    loop {
        let end = reader.buffer_position() as usize;
        let event = reader.read_event().ok()?;
        if matches!(event, Event::Text(_) | Event::GeneralRef(_) | Event::CData(_)) {
            continue;
        }
        let content = text.get(start..end)?.trim();
        if !is_text && !content.is_empty() {
            pretty.new_line()?;
        }
        pretty.text.push_str(content);
        match event {
            Event::Eof => return (pretty.depth == 0).then_some(pretty.text),
            Event::End(_) => pretty.depth = pretty.depth.checked_sub(1)?,
            _ => is_text = false,
        }
        if !is_text {
            pretty.new_line()?;
        }
        is_text = matches!(event, Event::Start(_));
        pretty.depth += usize::from(is_text);
        start = reader.buffer_position() as usize;
        pretty.text.push_str(text.get(end..start)?);
    }
}

#[derive(Default)]
struct Printer {
    text: String,
    depth: usize,
}

impl Printer {
    /// Starts an indented line. Returns `None` if a limit is exceeded.
    fn new_line(&mut self) -> Option<()> {
        if !self.text.is_empty() {
            self.text.push('\n');
        }
        self.text.push_str(&"  ".repeat(self.depth));
        if self.depth > MAX_DEPTH || self.text.len() > MAX_BYTES {
            return None;
        }
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use super::pretty;

    #[test]
    fn json_keeps_its_values_as_they_are() {
        let text = r#" {"a b":[1.0, 123456789012345678901,{}],"c":"x\" , y", "d":[ ]} "#;
        let expected = r#"{
  "a b": [
    1.0,
    123456789012345678901,
    {}
  ],
  "c": "x\" , y",
  "d": []
}"#;
        assert_eq!(pretty(text).as_deref(), Some(expected));
        assert_eq!(pretty(r#"{"a":}"#), None);
    }

    #[test]
    fn xml_has_its_elements_on_lines() {
        let text = r#"<?xml version="1.0"?><a x="1"><b>text</b><!-- > --><c/>
            more<d><e></e></d></a>"#;
        let expected = r#"<?xml version="1.0"?>
<a x="1">
  <b>text</b>
  <!-- > -->
  <c/>
  more
  <d>
    <e></e>
  </d>
</a>"#;
        assert_eq!(pretty(text).as_deref(), Some(expected));
        for wrong in ["<a>", "<a></b>", "<a", "</a>", "<>", "< 5"] {
            assert_eq!(pretty(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn nesting_and_size_are_limited() {
        for (open, inner, close) in [("[", "1", "]"), ("<a>", "<b/>", "</a>")] {
            let nested = |depth: usize| open.repeat(depth) + inner + &close.repeat(depth);
            assert!(pretty(&nested(128)).is_some());
            assert_eq!(pretty(&nested(129)), None);
        }
        let wide = "[".repeat(128) + &"1,".repeat(70_000) + "1" + &"]".repeat(128);
        assert!(pretty(&wide).is_none());
    }

    #[test]
    fn other_texts_stay_as_they_are() {
        for text in ["", "plain", "\"a string\"", "12"] {
            assert_eq!(pretty(text), None);
        }
    }
}
