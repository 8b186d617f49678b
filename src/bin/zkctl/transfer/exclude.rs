//! A pattern of `--exclude`, as an export or a directory stores it.
//!
//! In version 1 of both formats, `**` is the same as `*`, and `[^` and the backslash are literal.
//! So a pattern that has one of them is stored with the prefix `:(glob)`, as git writes it.

use crate::text::pattern::Pattern;

/// The most patterns that one node may have.
pub(crate) const MAX_EXCLUDES: usize = 10_000;
const GIT_SYNTAX: &str = ":(glob)";

#[derive(Clone, Debug)]
pub(crate) struct Exclude {
    pub(super) pattern: Pattern,
    /// `None` if nothing needs to be stored, as for the second meaning of a text.
    text: Option<String>,
    pub(super) reach: Reach,
}

/// Which of the matching nodes are left out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reach {
    All,
    /// Only the nodes that the pattern's own side lacks.
    Missing,
}

impl Exclude {
    pub(super) fn new(pattern: Pattern) -> Self {
        let typed = pattern.text();
        // No name has a control character, and no line can hold a line break.
        if typed.contains(char::is_control) {
            return Self { pattern, text: None, reach: Reach::All };
        }
        let mut text = with_visible_ends(typed);
        if from_version_1(typed) != typed || typed.starts_with(GIT_SYNTAX) {
            text.insert_str(0, GIT_SYNTAX);
        }
        Self { pattern, text: Some(text), reach: Reach::All }
    }

    /// Returns the meanings of a stored text. A person may have added it without the prefix, so its
    /// meaning in git protects the missing nodes too.
    pub(super) fn parse(text: &str) -> Result<Vec<Self>, String> {
        if text.contains(['\n', '\r']) {
            return Ok(Vec::new());
        }
        let stored = |pattern| Self { pattern, text: Some(text.to_owned()), reach: Reach::All };
        if let Some(pattern) = text.strip_prefix(GIT_SYNTAX) {
            return Ok(vec![stored(pattern.parse()?)]);
        }
        let translated = from_version_1(text);
        let mut meanings = vec![stored(translated.parse()?)];
        if translated != text {
            let in_git = |pattern| Self { pattern, text: None, reach: Reach::Missing };
            meanings.extend(text.parse().map(in_git));
        }
        Ok(meanings)
    }

    /// Returns the text to store.
    pub(super) fn text(&self) -> Option<&str> {
        self.text.as_deref()
    }

    /// Returns the same exclusion for a root that has this pattern's node at `path`.
    pub(super) fn above(&self, path: &str) -> Self {
        self.with_pattern(self.pattern.above(path))
    }

    fn with_pattern(&self, pattern: Pattern) -> Self {
        let mut exclude = Self { reach: self.reach, ..Self::new(pattern) };
        if self.text.is_none() {
            exclude.text = None;
        }
        exclude
    }

    /// Returns the patterns for a subtree at `path` below this pattern's node. `roots` are the
    /// whole paths of that subtree on both sides.
    pub(super) fn for_subtree(&self, path: &str, roots: &[&str]) -> Vec<Self> {
        let mut patterns = self.pattern.as_whole_path(roots);
        let mut excludes = Vec::new();
        if path.is_empty() {
            excludes.push(self.clone());
        } else {
            patterns.extend(self.pattern.below(path));
        }
        excludes.extend(patterns.into_iter().map(|pattern| self.with_pattern(pattern)));
        excludes
    }
}

/// Writes a space at either end as a set, so that a trimmed line means the same.
fn with_visible_ends(line: &str) -> String {
    let mut visible = String::new();
    for (at, ch) in line.char_indices() {
        let is_at_end = at == 0 || at + ch.len_utf8() == line.len();
        if !is_at_end || !ch.is_whitespace() {
            visible.push(ch);
            continue;
        }
        // A set needs no escape.
        if (visible.len() - visible.trim_end_matches('\\').len()) % 2 == 1 {
            visible.pop();
        }
        visible.extend(['[', ch, ']']);
    }
    visible
}

/// Returns the pattern that matches what a text matches in version 1.
fn from_version_1(text: &str) -> String {
    let mut pattern = String::new();
    let mut is_in_set = false;
    let mut previous = None;
    for ch in text.chars() {
        match (previous, ch) {
            (Some('*'), '*') if !is_in_set => continue,
            (_, '\\') => pattern.push('\\'),
            (Some('['), '^') | (_, '[') if is_in_set => pattern.push('\\'),
            (_, '[') => is_in_set = true,
            (_, ']') => is_in_set = false,
            _ => {}
        }
        pattern.push(ch);
        previous = Some(ch);
    }
    pattern
}

#[cfg(test)]
mod tests {
    use super::Exclude;

    #[test]
    fn stored_pattern_keeps_its_meaning() {
        for typed in ["a", "a/*", "**/a", "[^b]", r"\*", "[[:alpha:]]", ":(glob)a", "[]a]"] {
            let stored = Exclude::new(typed.parse().unwrap());
            let read = Exclude::parse(stored.text().unwrap()).unwrap();
            let read: Vec<&str> = read.iter().map(|exclude| exclude.pattern.text()).collect();
            assert_eq!(read, [typed]);
        }
    }

    #[test]
    fn text_without_the_prefix_means_what_it_means_in_version_1() {
        for (text, path, expected) in [
            ("**/a", "/b/a", [true, true]),
            ("**/a", "/c/b/a", [false, true]),
            ("[^a]*", "/ab", [true, false]),
            ("[^a]*", "/b", [false, true]),
            (r"a\*", r"/a\b", [true, false]),
        ] {
            let meanings = Exclude::parse(text).unwrap();
            let found: Vec<bool> = meanings.iter().map(|one| one.pattern.matches(path)).collect();
            assert_eq!(found, expected, "{text} {path}");
        }
    }
}
