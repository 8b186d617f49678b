//! The options that all commands share.

use std::ffi::OsString;

use clap::error::ErrorKind;
use clap::{ArgMatches, CommandFactory, FromArgMatches, Parser};

use crate::command::{self, Command};
use crate::connection::ConnectionArgs;
use crate::escape::Stderr;
use crate::help::{EXIT_CODES, GLOBAL, SETTINGS};
use crate::mistakes::{check_data, without_empty_paths};
use crate::output::OutputArgs;
use crate::{script, zkcli};

/// Apache ZooKeeper from the command line: data, locks, and the state of an ensemble
#[derive(Parser, Debug)]
#[command(
    name = "zkctl",
    version,
    help_template = command::HELP_TEMPLATE,
    after_help = EXIT_CODES,
    after_long_help = format!("{EXIT_CODES}\n\n{SETTINGS}"),
    disable_help_subcommand = true,
    max_term_width = 100
)]
pub(crate) struct Args {
    #[command(flatten)]
    pub(crate) connection: ConnectionArgs,

    #[command(flatten)]
    pub(crate) output: OutputArgs,

    /// Log what the client does, to stderr: error, warn, info, debug or trace
    #[arg(long, global = true, value_name = "LEVEL", env = "ZKCTL_LOG", hide_env = true, help_heading = GLOBAL)]
    log: Option<log::LevelFilter>,

    #[command(subcommand)]
    pub(crate) command: Command,
}

impl Args {
    /// Reads the arguments, or prints the help or an error and ends the process.
    pub(crate) fn read(args: &[OsString]) -> Self {
        Self::try_read(Self::definition(), args).unwrap_or_else(|error| exit(&error))
    }

    fn try_read(mut definition: clap::Command, args: &[OsString]) -> Result<Self, clap::Error> {
        let matches = definition.try_get_matches_from_mut(args);
        let matches = matches.or_else(|error| read_as_zkcli(&mut definition, args, error))?;
        check_data(&definition, &matches, args)?;
        let mut read = Self::from_arg_matches(&matches)?;
        read.connection.record_typed(&matches);
        Ok(read)
    }

    /// Returns the definition of all options and commands. `-h` omits the many global options;
    /// `--help` shows them.
    pub(crate) fn definition() -> clap::Command {
        without_empty_paths(Self::command()).mut_args(|arg| {
            let is_global = arg.get_help_heading() == Some(GLOBAL);
            arg.hide_short_help(is_global)
        })
    }

    pub(crate) fn start_log(&self) {
        if let Some(level) = self.log {
            let stderr = env_logger::Target::Pipe(Box::new(Stderr));
            env_logger::Builder::new().filter_level(level).target(stderr).init();
        }
    }
}

/// Reads a command line that has no command of zkctl as zkCli.sh would.
fn read_as_zkcli(
    definition: &mut clap::Command,
    args: &[OsString],
    error: clap::Error,
) -> Result<ArgMatches, clap::Error> {
    let mut args = args.to_vec();
    if error.kind() == ErrorKind::MissingSubcommand && args.len() > 1 {
        args.push("zkcli".into());
        return definition.try_get_matches_from_mut(args).map_err(|_| error);
    }
    let Some(name) = script::unknown_command(&error) else { return Err(error) };
    let Some(at) = args.iter().position(|arg| arg == name) else { return Err(error) };
    if !matches!(name, "help" | "version") {
        let tip = zkcli::tip(name).map(|tip| clap::Error::raw(error.kind(), tip + "\n"));
        return Err(tip.unwrap_or(error));
    }
    args.remove(at);
    args.push(format!("--{name}").into());
    definition.try_get_matches_from_mut(args)
}

/// Prints the help or the error. An error can quote any argument, so it is printed as other text is.
fn exit(error: &clap::Error) -> ! {
    if !error.use_stderr() {
        error.exit();
    }
    Stderr::print(error);
    std::process::exit(error.exit_code())
}

#[cfg(test)]
mod tests {
    #[test]
    fn arguments_have_no_conflicts() {
        super::Args::definition().debug_assert();
    }
}
