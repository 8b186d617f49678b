//! The topics of `zkctl help TOPIC`, which zkctl(1) also contains.

use clap::{Arg, ArgAction, Command};

/// A page of the help that belongs to no single command.
struct Topic {
    /// Must differ from the name of every command, because `zkctl help NAME` serves both.
    name: &'static str,
    /// Wrapped at 80 columns.
    text: &'static str,
}

macro_rules! topics {
    ($($name:literal),*) => {
        &[$(Topic { name: $name, text: include_str!(concat!($name, ".txt")) }),*]
    };
}

const TOPICS: &[Topic] = topics![
    "arguments",
    "environment",
    "profiles",
    "exit-codes",
    "signals",
    "jobs",
    "copying",
    "snapshots",
    "export-format"
];

/// The topic that is generated from the definitions of the global options.
const OPTIONS: &str = "options";

/// The topic that is generated from the definitions of [`RARE_JOB_OPTIONS`].
const JOB_OPTIONS: &str = "job-options";

/// The ids of the options that the help of `lock`, `elect` and the like leaves to [`JOB_OPTIONS`].
pub(super) const RARE_JOB_OPTIONS: [&str; 5] =
    ["conflict_exit_code", "quiet", "data", "verbose", "on_suspend"];

/// The topics, for `zkctl --help`. A test checks that it names each.
pub(super) const LIST: &str = "\
More help: `zkctl help COMMAND`, or `zkctl help TOPIC` with one of these:
  options      all options, such as TLS   arguments      times, sizes and paths
  environment  environment variables      profiles       named ensembles
  exit-codes   and when to retry          signals        Ctrl-C, SIGTERM, nohup
  jobs         commands under a lock      job-options    their rarer options
  copying      cp, mirror and mv          export-format  the lines of an export
  snapshots    reading a busy subtree";

/// Returns the help on a topic, in the form in which clap returns the help of a command, or `None`
/// if there is no such topic.
pub(crate) fn help(name: &str, zkctl: &Command) -> Option<clap::Error> {
    let flag = Arg::new("help").long("help").action(ArgAction::Help).hide(true);
    let page = Command::new("zkctl").max_term_width(100).disable_help_flag(true).arg(flag);
    let page = match name {
        OPTIONS => {
            let global = zkctl.get_arguments().filter(|arg| arg.is_global_set());
            page.args(global).help_template("{all-args}")
        }
        JOB_OPTIONS => {
            let of_lock = zkctl.find_subcommand("lock")?.get_arguments();
            page.args(of_lock.filter(|arg| RARE_JOB_OPTIONS.contains(&arg.get_id().as_str())))
                .help_template(
                    "Further options of lock and elect. queue take and barrier enter have all but \
                     --data and --verbose.\n\n{options}",
                )
        }
        _ => page.override_help(TOPICS.iter().find(|topic| topic.name == name)?.text),
    };
    page.try_get_matches_from(["zkctl", "--help"]).err()
}

/// Adds `help` to the commands, for completions. zkctl itself handles that word outside of clap.
pub(crate) fn with_help_command(zkctl: Command) -> Command {
    let commands = zkctl.get_subcommands().filter(|it| !it.is_hide_set()).map(Command::get_name);
    let names = Vec::from_iter(names().map(String::from).chain(commands.map(String::from)));
    let help = Command::new("help").about("Print the help on a command or a topic");
    zkctl.subcommand(help.arg(Arg::new("topic").value_parser(names)))
}

fn names() -> impl Iterator<Item = &'static str> {
    TOPICS.iter().map(|topic| topic.name).chain([OPTIONS, JOB_OPTIONS])
}

/// Returns all topics for zkctl(1), except the options, which the manual pages list anyway.
pub(crate) fn for_manual_page() -> String {
    let section = |Topic { name, text }: &Topic| format!("{}\n\n{text}", name.to_uppercase());
    Vec::from_iter(TOPICS.iter().map(section)).join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_topic_is_listed_and_hides_no_command() {
        let zkctl = crate::args::Args::definition();
        for name in names() {
            assert!(LIST.contains(&format!("  {name} ")), "the help does not list {name}");
            assert!(zkctl.find_subcommand(name).is_none(), "{name} is a command");
        }
    }

    #[test]
    fn topics_fit_in_80_columns() {
        for line in TOPICS.iter().map(|topic| topic.text).chain([LIST]).flat_map(str::lines) {
            assert!(line.len() <= 80, "{line}");
        }
    }
}
