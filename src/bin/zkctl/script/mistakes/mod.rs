//! Refuses arguments that are valid, but almost surely not what the user meant. Every command line
//! and every line of a script passes through [`check_words`].

mod data;
mod paths;

use std::ffi::OsStr;

use clap::error::ErrorKind;
use clap::{ArgMatches, Command};

pub(crate) use paths::{check_prefix, is_lenient, with_checked_paths};

use crate::text::escape::Stderr;

/// Where the words of a command come from.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Origin {
    /// The command line, or a line of a script. A shell may have expanded variables in them.
    Script,
    /// A command line with zkCli.sh's `-server`.
    ZkCliArguments,
    ZkCliScript,
    /// A line that was typed or pasted into the shell.
    Typed,
}

/// Refuses the words that clap accepts, but that have two readings. `matches` must be the result of
/// `command` for `words`.
pub(crate) fn check_words(
    mut command: &Command,
    mut matches: &ArgMatches,
    words: &[impl AsRef<OsStr>],
    origin: Origin,
) -> Result<(), clap::Error> {
    while let Some((name, inner)) = matches.subcommand() {
        let Some(subcommand) = command.find_subcommand(name) else { return Ok(()) };
        command = subcommand;
        matches = inner;
    }
    check_job(command, matches, words)
        .and_then(|()| paths::check(command, matches, origin))
        .and_then(|()| check_delete(command, matches, origin))
        .and_then(|()| data::check(command, matches, words, origin))
        .map_err(|why| clap::Error::raw(ErrorKind::ValueValidation, why + "\n"))
}

/// Refuses `--` without a command behind it. It comes from a variable without a value, and would do
/// what the command does without a job, such as printing and deleting an item.
fn check_job(
    command: &Command,
    matches: &ArgMatches,
    words: &[impl AsRef<OsStr>],
) -> Result<(), String> {
    let takes_job =
        command.get_positionals().any(|arg| arg.get_id() == "command" && arg.is_last_set());
    let has = |id| matches.try_contains_id(id).unwrap_or(false);
    let ends_with_dashes = words.last().is_some_and(|word| word.as_ref() == "--");
    if takes_job && ends_with_dashes && !has("command") && !has("shell") {
        return Err("no command follows --; to run none, leave out the --".into());
    }
    Ok(())
}

/// zkCli.sh's `delete` takes one path, which a version may follow, and ignores further words.
fn check_delete(command: &Command, matches: &ArgMatches, origin: Origin) -> Result<(), String> {
    let Ok(Some(paths)) = matches.try_get_many::<String>("paths") else { return Ok(()) };
    let mut further = paths.skip(1).peekable();
    if command.get_name() != "delete" {
        return Ok(());
    }
    if !matches.contains_id("version") && !matches.get_flag("recursive") {
        further.next_if(|word| word.parse::<i32>().is_ok());
    }
    match (further.next(), origin) {
        (None, _) => {}
        (_, Origin::ZkCliArguments) => warn("ignoring the words behind the path, as zkCli.sh does"),
        _ => return Err("delete takes one path; `rm A B` deletes several nodes".into()),
    }
    Ok(())
}

fn warn(message: &str) {
    Stderr::print(format_args!("zkctl: {message}\n"));
}
