//! Turns a line of a script for zkCli.sh into the words of the same command of zkctl.
//!
//! The rules follow `ZooKeeperMain` and the classes in `org.apache.zookeeper.cli`, 3.8 and 3.9.

use super::{check_path, tip};
use crate::connection::secrets::without_password;
use crate::failure::Failure;
use crate::script::words::{MAX_WORDS, SplitError};

/// A line in the words of zkctl.
#[derive(Debug, Default)]
pub(crate) struct Line {
    /// Empty if the line does nothing.
    pub(crate) words: Vec<String>,
    /// How many words at the end zkCli.sh ignores.
    pub(crate) ignored: usize,
}

/// The options and arguments of a command of zkCli.sh.
struct Syntax {
    /// The letters of the options without a value.
    flags: &'static str,
    /// The letters of the options with a value.
    value_options: &'static str,
    arguments: usize,
    /// The options that make zkctl's command behave like zkCli.sh's.
    implied_options: &'static [&'static str],
}

/// Returns the syntax of a command whose first argument, if it has any, is a path.
fn syntax(command: &str) -> Option<Syntax> {
    let (flags, value_options, arguments, implied_options): (_, _, _, &[&str]) = match command {
        "create" => ("sec", "t", 3, &["--literal", "--zkcli"]),
        "set" => ("sb", "v", 2, &["--literal"]),
        "get" => ("swbx", "", 1, &["--newline"]),
        "ls" => ("swR", "", 1, &["--zkcli"]),
        "stat" => ("w", "", 1, &[]),
        "delete" => ("", "v", 1, &[]),
        "deleteall" => ("", "b", 1, &[]),
        "getAcl" => ("s", "", 1, &[]),
        "setAcl" => ("sR", "v", 2, &[]),
        "setquota" => ("", "nbNB", 1, &[]),
        "delquota" => ("nbNB", "", 1, &[]),
        "addWatch" => ("", "m", 1, &[]),
        "removewatches" => ("cdpral", "", 1, &[]),
        "listquota" | "sync" | "getEphemerals" | "getAllChildrenNumber" => ("", "", 1, &[]),
        "config" => ("cws", "", 0, &[]),
        "whoami" | "version" | "history" | "close" | "quit" | "exit" => ("", "", 0, &[]),
        _ => return None,
    };
    Some(Syntax { flags, value_options, arguments, implied_options })
}

impl Line {
    pub(crate) fn read(text: &str) -> Result<Self, Failure> {
        let typed: Vec<&str> = split(text).take(MAX_WORDS + 1).collect();
        if typed.len() > MAX_WORDS {
            return Err(SplitError::TooMany.into());
        }
        // zkCli.sh has no comments, but it goes on after a command that it does not know.
        let Some((&command, rest)) = typed.split_first().filter(|(word, _)| !word.starts_with('#'))
        else {
            return Ok(Self::default());
        };
        let Some(syntax) = syntax(command) else { return Self::without_path(command, rest) };
        let mut words = vec![command.to_owned()];
        words.extend(syntax.implied_options.iter().map(|&option| option.to_owned()));
        let arguments = syntax.take_options(rest, &mut words)?;
        let path = if syntax.arguments > 0 { arguments.first() } else { None };
        if let Some(path) = path {
            let is_sequential = command == "create" && words.iter().any(|word| word == "-s");
            // The server appends a number, so the last name may be empty.
            check_path(&format!("{path}{}", if is_sequential { "0" } else { "" }))?;
        }
        Ok(Self::with_arguments(words, &arguments, syntax.arguments))
    }

    fn without_path(command: &str, rest: &[&str]) -> Result<Self, Failure> {
        let mut words = vec![command.to_owned()];
        match command {
            "addauth" => Ok(Self::with_arguments(words, rest, 2)),
            "connect" | "redo" | "printwatches" | "help" => {
                Ok(Self::with_arguments(words, rest, 1))
            }
            "reconfig" => {
                words.extend(rest.iter().map(|&word| word.to_owned()));
                Ok(Self { words, ignored: 0 })
            }
            // Refuse zkctl's own commands too: a stray `rm -rf /tmp` does nothing in zkCli.sh.
            _ => Err(Failure::usage(tip(command).unwrap_or_else(|| {
                let command = without_password(command).escape_debug().to_string();
                format!("zkCli.sh has no command '{command}'; `zkctl batch` runs those of zkctl")
            }))),
        }
    }

    fn with_arguments(mut words: Vec<String>, arguments: &[&str], max_arguments: usize) -> Self {
        let used = arguments.iter().take(max_arguments);
        if used.clone().any(|argument| argument.starts_with('-')) {
            words.push("--".into());
        }
        words.extend(used.map(|&argument| argument.to_owned()));
        Self { words, ignored: arguments.len().saturating_sub(max_arguments) }
    }
}

impl Syntax {
    /// Adds the options to `words`, and returns the arguments. Options may stand anywhere before
    /// `--`.
    fn take_options<'a>(
        &self,
        typed: &[&'a str],
        words: &mut Vec<String>,
    ) -> Result<Vec<&'a str>, Failure> {
        let mut typed = typed.iter().copied();
        let mut arguments = Vec::new();
        while let Some(word) = typed.next() {
            let mut letters = match word.strip_prefix('-') {
                Some("-") => break,
                Some(letters) if !letters.is_empty() => letters.chars(),
                _ => {
                    arguments.push(word);
                    continue;
                }
            };
            while let Some(letter) = letters.next() {
                let option = if self.flags.contains(letter) {
                    format!("-{letter}")
                } else if self.value_options.contains(letter) {
                    let value = match letters.as_str() {
                        "" => typed.next().unwrap_or_default(),
                        joined => joined.strip_prefix('=').unwrap_or(joined),
                    };
                    letters = "".chars();
                    format!("-{letter}={value}")
                } else {
                    return Err(Failure::usage(format!(
                        "zkCli.sh has no option -{} here; put -- before data that begins with -",
                        letter.escape_debug()
                    )));
                };
                // Version -1 is any version.
                if option != "-v=-1" && !words.contains(&option) {
                    words.push(option);
                }
            }
        }
        arguments.extend(typed);
        Ok(arguments)
    }
}

/// The spaces of Java's regular expressions.
const SPACES: [char; 6] = [' ', '\t', '\n', '\x0b', '\x0c', '\r'];

/// Splits a line into words. A quote counts only at the start of a word, and the word ends with the
/// matching quote. An unmatched quote is dropped. Backslashes and `#` are plain text.
fn split(mut rest: &str) -> impl Iterator<Item = &str> {
    std::iter::from_fn(move || {
        loop {
            rest = rest.trim_start_matches(SPACES);
            let first = rest.chars().next()?;
            let word;
            if let Some(opened) = rest.strip_prefix(['"', '\'']) {
                rest = opened;
                let Some(parts) = opened.split_once(first) else { continue };
                (word, rest) = parts;
            } else {
                (word, rest) = rest.split_once(SPACES).unwrap_or((rest, ""));
            }
            return Some(word);
        }
    })
}
