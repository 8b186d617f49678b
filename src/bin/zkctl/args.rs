//! The options that all commands share.

use std::ffi::OsString;

use clap::builder::NonEmptyStringValueParser;
use clap::{CommandFactory, FromArgMatches, Parser};

use crate::command::{self, Command};
use crate::connection::ConnectionArgs;
use crate::output::OutputArgs;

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

/// The heading of the options that all commands share, in the help of each command.
pub(crate) const GLOBAL: &str = "Options of all commands";

const EXIT_CODES: &str = "\
Exit codes: 0 success; 1 no (exists, diff, lock -n ...); 2 wrong arguments; 3 no such node;
4 node exists; 5 node has children; 6 version differs; 7 not allowed; 8 no connection;
9 session expired; 10 the server cannot do this; 11 quota; 124 lock lost; 125 zkctl failed.";

const SETTINGS: &str = "\
Environment:
  ZKCTL_CONNECT   the servers, as for --connect (also ZOOKEEPER_SERVERS, ZK_HOST, ZKHOSTS)
  ZKCTL_AUTH      credentials, as in the file of --auth-file
  ZKCTL_PROFILE, ZKCTL_TIMEOUT, ZKCTL_JAAS, ZKCTL_LOG   as --profile, --timeout, --jaas, --log

Profiles are in ~/.config/zkctl/config.toml. Their settings are named like the options:
  default = \"staging\"
  [profile.staging]
  connect = \"zk1.staging:2181,zk2.staging:2181\"
  [profile.production]
  connect = \"zks://zk1.example:2281/app\"
  auth_file = \"/home/me/.zk-production\"";

impl Args {
    /// Reads the arguments, or prints the help or an error and ends the process.
    pub(crate) fn read(args: impl IntoIterator<Item = OsString>) -> Self {
        let matches = Self::definition().get_matches_from(args);
        Self::from_arg_matches(&matches).unwrap_or_else(|error| error.exit())
    }

    /// All options and commands. `-h` leaves out the options of all commands, which are many; `--help` has
    /// them.
    pub(crate) fn definition() -> clap::Command {
        without_empty_paths(Self::command()).mut_args(|arg| {
            let is_global = arg.get_help_heading() == Some(GLOBAL);
            arg.hide_short_help(is_global)
        })
    }

    pub(crate) fn start_log(&self) {
        if let Some(level) = self.log {
            env_logger::Builder::new().filter_level(level).init();
        }
    }
}

/// Refuses empty paths: they come from variables without a value, and would mean the root.
pub(crate) fn without_empty_paths(command: clap::Command) -> clap::Command {
    command
        .mut_args(|arg| match arg.get_id().as_str() {
            "path" | "paths" if arg.is_positional() => {
                arg.value_parser(NonEmptyStringValueParser::new())
            }
            _ => arg,
        })
        .mut_subcommands(without_empty_paths)
}

#[cfg(test)]
mod tests {
    #[test]
    fn arguments_have_no_conflicts() {
        super::Args::definition().debug_assert();
    }
}
