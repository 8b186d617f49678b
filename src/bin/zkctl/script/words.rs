//! Splits a line as a shell does, except where that would silently change the data.

use serde::de::IgnoredAny;

use super::MAX_WORDS;
use crate::failure::Failure;

/// Why a line is not split. No message quotes the line, which may have a password.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Refusal {
    #[error("a quote has no end")]
    OpenQuote,
    #[error("a backslash at the end does not continue a line")]
    Continued,
    #[error("a backslash before a letter or digit would be lost; put the word in single quotes")]
    Backslash,
    #[error("the data would lose its quotes; put all of it in quotes of the other kind")]
    Quotes,
    #[error("the data would be a comment; put it in quotes, or a space after the # of a comment")]
    Comment,
    #[error("the line has more than {MAX_WORDS} words")]
    TooMany,
}

impl From<Refusal> for Failure {
    fn from(refusal: Refusal) -> Self {
        Self::usage(refusal.to_string())
    }
}

const SPACES: [char; 3] = [' ', '\t', '\n'];

/// Returns the words of a line, without its comment.
pub(crate) fn split(line: &str) -> Result<Vec<String>, Refusal> {
    let (mut words, mut rest) = (Vec::new(), line);
    let mut place = Place::default();
    // Given up after the first miss, since each try may read the rest of the line.
    let mut tries_json = true;
    loop {
        rest = rest.trim_start_matches(SPACES);
        match rest.strip_prefix('#') {
            Some(comment) if place.lacks_data() && is_data(comment) => {
                return Err(Refusal::Comment);
            }
            None if !rest.is_empty() => {}
            _ => return Ok(words),
        }
        if words.len() == MAX_WORDS {
            return Err(Refusal::TooMany);
        }
        let mut json = None;
        if tries_json && place.takes_data() && rest.starts_with(['{', '[']) {
            json = leading_json(rest);
            tries_json = json.is_some();
        }
        let word;
        (word, rest) = match json {
            Some((json, rest)) => (json.to_owned(), rest),
            None => leading_word(rest, &place)?,
        };
        place.pass(&word);
        words.push(word);
    }
}

/// What the words so far say about the next one.
#[derive(Default)]
struct Place {
    command: Option<String>,
    /// How many words after the command are neither options nor their values.
    arguments: usize,
    is_value: bool,
    is_after_dashes: bool,
}

impl Place {
    fn pass(&mut self, word: &str) {
        let is_option = !self.is_after_dashes
            && word.strip_prefix('-').is_some_and(|name| {
                name.starts_with(|first: char| first == '-' || first.is_ascii_alphabetic())
            });
        if std::mem::take(&mut self.is_value) {
            return;
        }
        if is_option {
            self.is_after_dashes = word == "--";
            self.is_value = matches!(word, "--ttl" | "--version" | "--format" | "--color")
                || (!word.starts_with("--") && word.ends_with(['t', 'v']));
        } else if self.command.is_none() {
            self.command = Some(word.to_owned());
        } else {
            self.arguments += 1;
        }
    }

    fn takes_data(&self) -> bool {
        matches!(self.command.as_deref(), Some("create" | "set" | "queue"))
    }

    fn lacks_data(&self) -> bool {
        matches!(self.command.as_deref(), Some("create" | "set")) && self.arguments == 1
    }

    /// Whether the word belongs to another program's command line, which zkctl does not check.
    fn is_foreign(&self) -> bool {
        self.is_after_dashes && !self.takes_data()
    }
}

/// Whether the text after a `#` reads as data: one word, and then at most options, an ACL or a
/// comment.
fn is_data(comment: &str) -> bool {
    let mut words = comment.split(SPACES);
    let is_argument = |word: &str| word.starts_with(['-', '#']) || word.matches(':').count() > 1;
    words.next().is_some_and(|first| !first.is_empty())
        && words.find(|word| !word.is_empty()).is_none_or(is_argument)
}

/// Splits off a JSON value that has quotes to lose.
fn leading_json(text: &str) -> Option<(&str, &str)> {
    let mut values = serde_json::Deserializer::from_str(text).into_iter::<IgnoredAny>();
    values.next()?.ok()?;
    let (json, rest) = text.split_at_checked(values.byte_offset())?;
    (json.contains('"') && (rest.is_empty() || rest.starts_with(SPACES))).then_some((json, rest))
}

/// Splits off a word, and removes its quotes and backslashes.
fn leading_word<'a>(text: &'a str, place: &Place) -> Result<(String, &'a str), Refusal> {
    let (mut word, mut chars) = (String::new(), text.chars());
    let (mut brackets, mut has_quoted_item, mut is_after_letter) = (0_usize, false, false);
    while let Some(ch) = chars.next().filter(|ch| !SPACES.contains(ch)) {
        match ch {
            '\\' => match chars.next().ok_or(Refusal::Continued)? {
                ch if ch.is_alphanumeric() && !place.is_foreign() => {
                    return Err(Refusal::Backslash);
                }
                ch => word.push(ch),
            },
            '\'' => match chars.as_str().split_once('\'') {
                // An apostrophe.
                None if is_after_letter && !place.is_foreign() => word.push(ch),
                None => return Err(Refusal::OpenQuote),
                Some((quoted, rest)) => {
                    // Two of them.
                    let is_in_words = is_after_letter && rest.starts_with(char::is_alphanumeric);
                    if is_in_words && place.takes_data() {
                        return Err(Refusal::Quotes);
                    }
                    word.push_str(quoted);
                    chars = rest.chars();
                }
            },
            '"' => double_quoted(&mut chars, &mut word).ok_or(Refusal::OpenQuote)?,
            ch => word.push(ch),
        }
        match ch {
            '{' | '[' => brackets += 1,
            '}' | ']' => brackets = brackets.saturating_sub(1),
            '\'' | '"' => has_quoted_item |= brackets > 0,
            _ => {}
        }
        is_after_letter = ch.is_alphanumeric();
    }
    if has_quoted_item && place.takes_data() && serde_json::from_str::<IgnoredAny>(&word).is_err() {
        return Err(Refusal::Quotes);
    }
    Ok((word, chars.as_str()))
}

/// Adds the text up to the closing quote. Returns `None` if there is none.
fn double_quoted(chars: &mut std::str::Chars<'_>, word: &mut String) -> Option<()> {
    loop {
        match chars.next()? {
            '"' => return Some(()),
            '\\' => match chars.next()? {
                ch @ ('$' | '`' | '"' | '\\') => word.push(ch),
                ch => word.extend(['\\', ch]),
            },
            ch => word.push(ch),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::{Refusal, split};

    #[test]
    fn data_is_what_was_meant() {
        for (typed, data) in [
            (r#"{"a":"b\n"}"#, r#"{"a":"b\n"}"#),
            (r#"{ "a": ["it's", "b # c"] } # d"#, r#"{ "a": ["it's", "b # c"] }"#),
            (r#"{\"a\":1}"#, r#"{"a":1}"#),
            (r#"{'"a b"':1}"#, r#"{"a b":1}"#),
            ("it's", "it's"),
            (r"'it'\''s'", "it's"),
            (r#"key="a b""#, "key=a b"),
            (r#""C:\data""#, r"C:\data"),
            (r"a\ b\#", "a b#"),
            ("x #note", "x"),
            ("-5 #note", "-5"),
            ("a#b", "a#b"),
        ] {
            assert_eq!(split(&format!("set /a {typed}")).expect(typed), ["set", "/a", data]);
        }
    }

    #[test]
    fn lines_that_would_lose_characters_are_refused() {
        for (line, refusal) in [
            ("create /a #ff0000", Refusal::Comment),
            ("--json create -st 5 /a #1 world:anyone:r", Refusal::Comment),
            ("set -v 1 /a #1 # red", Refusal::Comment),
            (r"set /a C:\data", Refusal::Backslash),
            (r"grep \d+", Refusal::Backslash),
            (r#"set /a {"a":b}"#, Refusal::Quotes),
            (r#"queue put /q x={"a":1}"#, Refusal::Quotes),
            ("set /a {'a':1}", Refusal::Quotes),
            ("create /a it's # Bob's", Refusal::Quotes),
            (r"create /a \", Refusal::Continued),
            ("set /a 'b", Refusal::OpenQuote),
        ] {
            assert_eq!(split(line), Err(refusal), "{line}");
        }
        assert_eq!(split(&"a ".repeat(100_001)), Err(Refusal::TooMany));
    }

    #[test]
    fn comments_and_commands_of_other_programs_are_left_alone() {
        for line in ["create /a # b", "create /a #the top", "ls /a #b", r#"lock /l -- \ls [ "a" ]"#]
        {
            assert_eq!(split(line).ok(), shlex::split(line), "{line}");
        }
    }

    proptest! {
        #[test]
        fn words_are_those_of_a_shell_or_refused(
            line in r#"(set /a |lock /l -- |ls )[a1 \t'"\\#$é-]{0,12}"#,
        ) {
            if let (Ok(words), Some(expected)) = (split(&line), shlex::split(&line)) {
                prop_assert_eq!(words, expected);
            }
        }

        #[test]
        fn any_data_can_be_quoted(data in r#"[a1 '"\\#{}\[\]:é-]{0,12}"#) {
            let line = format!("set /a '{}'", data.replace('\'', r"'\''"));
            prop_assert_eq!(split(&line), Ok(vec!["set".into(), "/a".into(), data]));
        }
    }
}
