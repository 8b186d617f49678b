//! The parts of the help that belong to no command.

pub(crate) mod topics;

use clap::{Arg, Command};

/// The heading of the options that all commands share, in the manual page of each command.
pub(crate) const GLOBAL: &str = "Options of all commands";

const GLOBAL_OPTIONS_HINT: &str =
    "For the options of all commands, such as -z and --json, see `zkctl --help`.";

const JOB_OPTIONS_HINT: &str =
    "For further options, such as -E and --on-suspend, see `zkctl help job-options`.";

/// The ids of the global options that `zkctl --help` shows. `zkctl help options` shows all.
const COMMON_OPTIONS: [&str; 8] = [
    "connect",
    "profile",
    "timeout",
    "session_timeout",
    "no_writes",
    "auth_file",
    "json",
    "format",
];

/// Returns the definition from which the help is printed: zkctl's own help has a summary of each
/// common option, and that of a command has one line for all global options. Manual pages and
/// completions need the full definition.
pub(crate) fn brief(zkctl: Command) -> Command {
    let global = zkctl.get_arguments().filter(|arg| arg.is_global_set());
    let hidden: Vec<Arg> = global.map(|arg| arg.clone().hide(true)).collect();
    let summary = |arg: Arg| {
        let is_common = COMMON_OPTIONS.contains(&arg.get_id().as_str());
        arg.hide(!is_common).long_help(None)
    };
    zkctl
        .mut_args(summary)
        .after_help(format!("{PROFILE_EXAMPLE}\n\n{EXIT_CODES}\n\n{}", topics::LIST))
        // A command that has its own copy of a global option does not inherit it.
        .mut_subcommands(|command| brief_command(command.args(&hidden)))
}

/// Hides the rare options of a command that runs a job, and says directly below the options where
/// the others are. Does the same for its subcommands.
fn brief_command(mut command: Command) -> Command {
    let mut hint = GLOBAL_OPTIONS_HINT.to_owned();
    if command.get_arguments().any(|arg| arg.get_id() == "on_suspend") {
        hint = format!("{JOB_OPTIONS_HINT}\n{hint}");
        command = command.mut_args(|arg| {
            let is_rare = topics::RARE_JOB_OPTIONS.contains(&arg.get_id().as_str());
            if is_rare { arg.hide(true) } else { arg }
        });
    }
    if let Some(rest) = command.get_after_long_help() {
        let text = format!("{hint}\n\n{rest}");
        command = command.after_long_help(text);
    }
    let rest = command.get_after_help().map(|rest| format!("\n\n{rest}")).unwrap_or_default();
    command.after_help(format!("{hint}{rest}")).mut_subcommands(brief_command)
}

/// The start of the template for `zkctl --help`.
pub(crate) const INTRODUCTION: &str = "\
{about}

Examples:
  zkctl -z zk1:2181 ls /                  list the top-level nodes of a server
  zkctl set -c /app/colour red            write a node, creating it if needed
  zkctl get /app/colour                   print the node's data
  zkctl export /app >app.jsonl            back up a subtree
  zkctl lock /locks/job -- ./job.sh       run one job at a time

{usage-heading} {usage}";

/// The error for an unknown profile refers to this.
const PROFILE_EXAMPLE: &str = "\
A profile in ~/.config/zkctl/config.toml looks like this:
  [profile.staging]
  connect = \"zk1.staging:2181,zk2.staging:2181\"";

const EXIT_CODES: &str = "\
Exit codes: 0 success; 1 the answer is no (exists, diff, lock -n ...); 2 wrong arguments;
3 no such node; 4 node exists; 5 node has children; 6 version differs; 7 not allowed;
8 no connection; 9 session expired; 10 the server cannot do this; 11 quota exceeded;
124 lock lost; 125 zkctl failed.";
