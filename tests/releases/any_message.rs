//! Stands in for `snapbox` in the last release's `tests/cli`, so that they accept any message of zkctl.
//!
//! Those tests compare what a terminal shows, where stdout and stderr are mixed. The manual promises
//! the exit codes and stdout, but lets the messages on stderr change.

use std::fmt::Display;

pub use snapbox::Data;
use snapbox::assert::Result;

/// Like [`snapbox::Assert`], but accepts a command whose output differs only in its messages.
#[derive(Debug, Default)]
pub struct Assert(snapbox::Assert);

impl Assert {
    pub fn new() -> Self {
        Self::default()
    }

    pub fn normalize_paths(self, is_on: bool) -> Self {
        Self(self.0.normalize_paths(is_on))
    }

    #[track_caller]
    pub fn eq(&self, actual: impl Display, expected: impl Display) {
        let actual = actual.to_string();
        let expected = expected.to_string();
        if !self.accepts(&actual, &expected) {
            self.0.eq(actual, expected);
        }
    }

    pub fn try_eq(&self, name: Option<&dyn Display>, actual: Data, expected: Data) -> Result<()> {
        if self.accepts(&actual.to_string(), &expected.to_string()) {
            return Ok(());
        }
        self.0.try_eq(name, actual, expected)
    }

    /// Compares each command by itself, because a wildcard can stand for the start of a message, which
    /// then has to match as it is.
    fn accepts(&self, actual: &str, expected: &str) -> bool {
        let matches = |actual: &str, expected: &str| {
            self.0.try_eq(None, Data::text(actual), Data::text(expected)).is_ok()
        };
        let commands = |text: &str| Vec::from_iter(text.split("\n$ ").map(|it| format!("{it}\n")));
        let actual = commands(actual);
        let expected = commands(expected);
        actual.len() == expected.len()
            && actual.iter().zip(&expected).all(|(actual, expected)| {
                matches(actual, expected)
                    || matches(&without_messages(actual), &without_messages(expected))
            })
    }
}

/// Like [`snapbox::assert_data_eq`].
#[macro_export]
macro_rules! assert_data_eq {
    ($actual:expr, $expected:expr) => {
        $crate::Assert::new().eq($actual, $expected)
    };
}

/// A message of zkctl can follow output that has no final newline. The other two starts are clap's.
fn without_messages(text: &str) -> String {
    let output = text.lines().filter_map(|line| match line.split_once("zkctl: ") {
        _ if line.starts_with("error: ") || line.starts_with("  tip: ") => None,
        Some(("", _)) => None,
        Some((output, _)) => Some(output),
        None => Some(line),
    });
    output.flat_map(|line| [line, "\n"]).collect()
}

#[cfg(test)]
mod tests {
    use super::Assert;

    const EXPECTED: &str = "\
$ zkctl get /a /b
one
zkctl: /b: no such node
[3]
$ zkctl rm /a/
[..]a name is empty
[2]
";

    fn accepts(old: &str, new: &str) -> bool {
        let actual = EXPECTED.replace("[..]", "zkctl: /a/: ");
        assert!(actual.contains(old));
        Assert::new().accepts(&actual.replace(old, new), EXPECTED)
    }

    #[test]
    fn message_may_change_appear_and_disappear() {
        assert!(accepts("no such node", "it is missing"));
        assert!(accepts("one\n", "zkctl: a note\nonezkctl: another\n"));
        assert!(accepts("zkctl: /b: no such node\n", ""));
    }

    #[test]
    fn exit_code_must_stay() {
        assert!(!accepts("[3]", "[1]"));
        assert!(!accepts("[3]\n", ""));
        assert!(!accepts("[2]\n", ""));
    }

    #[test]
    fn stdout_must_stay() {
        for new in ["two\n", "", "one\n\n", "one\ntwo\n", "twozkctl: a note\n"] {
            assert!(!accepts("one\n", new), "{new}");
        }
    }
}
