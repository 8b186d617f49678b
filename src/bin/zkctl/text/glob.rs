//! Patterns for one name, as in a shell and in `.gitignore`.

use std::str::FromStr;

use regex::Regex;

/// `*` stands for any characters, `?` for one, `[a-c]` for one of these, and `[!a-c]` or `[^a-c]`
/// for any other. A backslash makes the next character literal, unless that is a letter or a digit.
#[derive(Clone, Debug)]
pub(crate) enum Glob {
    Literal(String),
    Wildcards(Regex),
}

impl Glob {
    pub(crate) fn matches(&self, name: &str) -> bool {
        match self {
            Self::Literal(literal) => literal == name,
            Self::Wildcards(regex) => regex.is_match(name),
        }
    }
}

impl FromStr for Glob {
    type Err = String;

    fn from_str(pattern: &str) -> Result<Self, String> {
        if !pattern.contains(['*', '?', '[', '\\']) {
            return Ok(Self::Literal(pattern.to_owned()));
        }
        let mut regex = String::from("(?s)^");
        let mut rest = pattern;
        while let Some(ch) = take_char(&mut rest) {
            match ch {
                '*' => regex.push_str(".*"),
                '?' => regex.push('.'),
                '[' => push_set(&mut regex, &mut rest)?,
                ch => push_literal(&mut regex, ch, &mut rest),
            }
        }
        regex.push('$');
        let regex = Regex::new(&regex).map_err(|_| "the pattern has an error between [ and ]")?;
        Ok(Self::Wildcards(regex))
    }
}

/// Translates a set. `rest` begins after its `[`.
fn push_set(regex: &mut String, rest: &mut &str) -> Result<(), String> {
    regex.push('[');
    if let Some(after) = rest.strip_prefix(['!', '^']) {
        regex.push('^');
        *rest = after;
    }
    let start = regex.len();
    loop {
        if let Some(class) = take_class(rest) {
            regex.push_str(class);
            continue;
        }
        let is_first = regex.len() == start;
        match take_char(rest).ok_or("a [ has no ]")? {
            ']' if !is_first => break,
            '-' if !is_first && !rest.starts_with([']', '-']) => regex.push('-'),
            ch => push_literal(regex, ch, rest),
        }
    }
    regex.push(']');
    Ok(())
}

/// Takes a class such as `[:digit:]`, which a regular expression writes in the same way.
fn take_class<'a>(rest: &mut &'a str) -> Option<&'a str> {
    let (name, _) = rest.strip_prefix("[:")?.split_once(":]")?;
    if !CLASSES.contains(&name) {
        return None;
    }
    let (class, after) = rest.split_at_checked(name.len() + "[::]".len())?;
    *rest = after;
    Some(class)
}

/// Translates a character, or the character that a backslash makes literal.
fn push_literal(regex: &mut String, mut ch: char, rest: &mut &str) {
    if ch == '\\' && rest.starts_with(|next: char| !next.is_alphanumeric()) {
        ch = take_char(rest).unwrap_or(ch);
    }
    regex.push_str(&regex::escape(ch.encode_utf8(&mut [0; 4])));
}

fn take_char(rest: &mut &str) -> Option<char> {
    let mut chars = rest.chars();
    let ch = chars.next()?;
    *rest = chars.as_str();
    Some(ch)
}

const CLASSES: [&str; 12] = [
    "alnum", "alpha", "blank", "cntrl", "digit", "graph", "lower", "print", "punct", "space",
    "upper", "xdigit",
];

#[cfg(test)]
mod tests {
    use super::Glob;

    #[test]
    fn patterns_match_whole_names() {
        for (pattern, name, expected) in [
            ("*.json", "a.json", true),
            ("*.json", "a.json5", false),
            ("*.json", "ajson", false),
            ("n-?", "n-1", true),
            ("n-?", "n-", false),
            ("[a-c]x", "bx", true),
            ("[!a-c]x", "bx", false),
            ("[!a-c]x", "dx", true),
            ("[^a]*", "ab", false),
            ("[^a]*", "ba", true),
            ("[]a]", "]", true),
            ("[a-]", "-", true),
            ("[[:digit:]x]", "7", true),
            ("[[:digit:]x]", "d", false),
            ("[[]x]", "[x]", true),
            (r"\*", "*", true),
            (r"\*", "a", false),
            (r"back\slash", r"back\slash", true),
            ("a+b", "a+b", true),
            ("*", "", true),
        ] {
            let glob: Glob = pattern.parse().expect("a pattern");
            assert_eq!(glob.matches(name), expected, "{pattern} {name}");
        }
    }

    #[test]
    fn patterns_without_an_end_are_refused() {
        assert!("[a".parse::<Glob>().is_err());
        assert!("[]".parse::<Glob>().is_err());
    }
}
