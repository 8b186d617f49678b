//! A line up to the cursor, with the quotes of bash and of `zkctl shell`.

/// The words of a line whose last word is not finished.
#[derive(Default)]
pub(crate) struct PartialLine {
    /// The finished words, without their quotes.
    pub(crate) before: Vec<String>,
    /// The last word so far, without its quotes.
    pub(crate) word: String,
    /// The offset at which the last word starts in the line.
    pub(crate) start: usize,
    /// The quote that is still open.
    pub(crate) quote: Option<char>,
    /// Whether the line ends with an unfinished backslash escape.
    is_escaping: bool,
    /// Whether bash would expand a part of the last word.
    pub(super) expands: bool,
}

impl PartialLine {
    pub(crate) fn new(line: &str) -> Self {
        let mut typed = Self::default();
        for (at, ch) in line.char_indices() {
            match (typed.quote, ch) {
                _ if std::mem::take(&mut typed.is_escaping) => {
                    if typed.quote.is_some() && !ESCAPED_IN_QUOTES.contains(ch) {
                        typed.word.push('\\');
                    }
                    typed.word.push(ch);
                }
                (Some(quote), _) if ch == quote => typed.quote = None,
                (None | Some('"'), '\\') => typed.is_escaping = true,
                (None, '\'' | '"') => typed.quote = Some(ch),
                (None, ' ' | '\t' | '\n') => {
                    if at > typed.start {
                        typed.before.push(std::mem::take(&mut typed.word));
                    }
                    typed.start = at + 1;
                    typed.expands = false;
                }
                (quote, _) => {
                    typed.expands |= quote != Some('\'') && "$`!".contains(ch);
                    typed.word.push(ch);
                }
            }
        }
        typed
    }

    /// Extends `end`, the typed end of the line, so that the last word becomes `candidate`. An open
    /// quote stays open. Returns `None` if `candidate` does not begin with the last word.
    pub(crate) fn complete(&self, end: &str, candidate: &str) -> Option<String> {
        let mut text = if self.is_escaping { end.strip_suffix('\\')? } else { end }.to_owned();
        for ch in candidate.strip_prefix(&self.word)?.chars() {
            match (self.quote, ch) {
                // A backslash escapes these characters only outside quotes.
                (Some(quote @ '\''), '\'') | (Some(quote @ '"'), '!') => {
                    text.extend([quote, '\\', ch, quote]);
                }
                (Some('"'), _) if ESCAPED_IN_QUOTES.contains(ch) => text.extend(['\\', ch]),
                (None, _) if ch.is_ascii() && !is_plain(ch) => text.extend(['\\', ch]),
                _ => text.push(ch),
            }
        }
        Some(text)
    }
}

/// Whether a character needs no quoting in any shell.
pub(super) fn is_plain(ch: char) -> bool {
    ch.is_alphanumeric() || "/_-.+:=@".contains(ch)
}

/// The characters that need a backslash in double quotes.
const ESCAPED_IN_QUOTES: &str = "$`\"\\";

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::PartialLine;
    use crate::script;

    #[test]
    fn last_word_may_be_unfinished() {
        let typed = PartialLine::new(r#"get  '' a\ b "c\d\" e"#);
        assert_eq!(typed.before, ["get", "", "a b"]);
        assert_eq!((typed.word.as_str(), typed.start, typed.quote), (r#"c\d" e"#, 13, Some('"')));
        assert_eq!(PartialLine::new(r"a\").complete(r"a\", "a b").unwrap(), r"a\ b");
        assert_eq!(PartialLine::new("a").complete("a", "b"), None);
    }

    proptest! {
        #[test]
        fn completed_word_is_read_as_the_name(
            command in "get|set|create",
            quote in "['\"]?",
            name in r#"[a1 '"\\#$`!;*{}\[\]:é\u{a0}-]{1,12}"#,
        ) {
            let start = format!("{quote}/");
            let path = format!("/{name}");
            let typed = PartialLine::new(&format!("{command} {start}"));
            let word = typed.complete(&start, &path).unwrap();
            let line = format!("{command} {word}{quote}");
            prop_assert_eq!(script::words(&line).ok(), Some(vec![command, path]), "{}", line);
        }
    }
}
