//! Lines of commands, as `batch`, `txn` and `shell` read them.

pub(crate) mod mistakes;
pub(crate) mod words;
pub(crate) mod zkcli;

use std::marker::PhantomData;

use clap::error::{ContextKind, ContextValue, ErrorKind};

use mistakes::{Origin, check_words, with_checked_paths};
use words::split;

use crate::connection::secrets::without_secrets;
use crate::failure::Failure;
use crate::text::{help, tips};

/// The end of the help of the commands that read such lines.
pub(crate) const SYNTAX: &str = "\
Quotes, backslashes and comments work as in a Unix shell, but there are no variables and no \
$'...'. JSON needs no quotes, and neither does a word such as it's.

zkctl rejects a line whose data would silently lose characters, as #ff0000 and C:\\data would, and \
it rejects <FILE as data. Put such data in single quotes, or write @FILE for the content of a \
file. A line has only one command, so rm rejects an unquoted ; && || | or > between its paths.

A script is in UTF-8, or in UTF-16 with a byte order mark, and may have any kind of line end. A \
line may have up to 128 MiB and 100,000 words.";

/// Splits a line as a shell does.
pub(crate) fn words(line: &str) -> Result<Vec<String>, Failure> {
    Ok(split(line)?)
}

/// Parses many lines with one definition, because building it takes far longer than parsing a line.
pub(crate) struct Parser<T> {
    definition: clap::Command,
    origin: Origin,
    line: PhantomData<T>,
}

impl<T: clap::Parser> Parser<T> {
    pub(crate) fn new(origin: Origin) -> Self {
        Self { definition: with_checked_paths(T::command()), origin, line: PhantomData }
    }

    /// Returns the command, or the help that the words ask for.
    pub(crate) fn parse(&mut self, words: Vec<String>) -> Result<T, clap::Error> {
        let words = zkcli::long_options(words);
        if let [command, topic] = words.as_slice()
            && command == "help"
            && let Some(help) = help::topics::help(topic, &self.definition)
        {
            return Err(help);
        }
        let matches = self.definition.try_get_matches_from_mut(&words);
        let mut matches = matches
            .map_err(|error| tips::with_redirection_tip(without_secrets(error, &words), &words))?;
        check_words(&self.definition, &matches, &words, self.origin)?;
        T::from_arg_matches_mut(&mut matches)
    }
}

/// Returns the cause in one line, without the usage that follows it.
pub(crate) fn failure(error: &clap::Error) -> Failure {
    let tip = tips::tip(error).map(|tip| format!("; {tip}")).unwrap_or_default();
    if let Some(name) = unknown_command(error) {
        // The cause may be invisible, such as the colour codes of a copied line.
        let unknown = || format!("unrecognized subcommand '{}'{tip}", name.escape_debug());
        let failure = Failure::usage(zkcli::tip(name).unwrap_or_else(unknown));
        // It may have been meant as `connect` or `cd`, unless it is an old command of zkCli.sh.
        return if matches!(name, "rmr" | "ls2") { failure } else { failure.ending_script() };
    }
    let message = error.to_string();
    let cause: Vec<_> =
        message.lines().take_while(|line| !line.is_empty()).map(str::trim).collect();
    let cause = cause.join(" ") + &tip;
    Failure::usage(cause.strip_prefix("error: ").unwrap_or(&cause))
}

/// Returns the name of the unknown command, if that is the error.
pub(crate) fn unknown_command(error: &clap::Error) -> Option<&str> {
    match (error.kind(), error.get(ContextKind::InvalidSubcommand)?) {
        (ErrorKind::InvalidSubcommand, ContextValue::String(name)) => Some(name),
        _ => None,
    }
}
