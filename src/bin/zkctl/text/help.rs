//! The parts of the help that belong to no command.

use clap::{Arg, Command};

/// The heading of the options that all commands share, in the manual page of each command.
pub(crate) const GLOBAL: &str = "Options of all commands";

const GLOBAL_OPTIONS_HINT: &str =
    "For the options of all commands, such as -z and --json, see `zkctl --help`.";

/// Replaces the global options in the help of each command with one line. Manual pages and
/// completions need the definition with all options.
pub(crate) fn with_brief_commands(zkctl: Command) -> Command {
    let global = zkctl.get_arguments().filter(|arg| arg.is_global_set());
    let hidden: Vec<Arg> = global.map(|arg| arg.clone().hide(true)).collect();
    // A command that has its own copy of a global option does not inherit it.
    zkctl.mut_subcommands(|command| with_global_options_hint(command.args(&hidden)))
}

/// Puts [`GLOBAL_OPTIONS_HINT`] directly below the options of a command and of its subcommands.
fn with_global_options_hint(mut command: Command) -> Command {
    if let Some(rest) = command.get_after_long_help() {
        let text = format!("{GLOBAL_OPTIONS_HINT}\n\n{rest}");
        command = command.after_long_help(text);
    }
    let rest = command.get_after_help().map(|rest| format!("\n\n{rest}")).unwrap_or_default();
    command
        .after_help(format!("{GLOBAL_OPTIONS_HINT}{rest}"))
        .mut_subcommands(with_global_options_hint)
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

pub(crate) const EXIT_CODES: &str = "\
Exit codes: 0 success; 1 the answer is no (exists, diff, lock -n ...); 2 wrong arguments;
3 no such node; 4 node exists; 5 node has children; 6 version differs; 7 not allowed;
8 no connection; 9 session expired; 10 the server cannot do this; 11 quota exceeded;
124 lock lost; 125 zkctl failed.

These commands exit with 125 instead of 3 to 11: lock, elect, barrier enter, party join,
service register, and queue take with a command.

After 8 or 9, a write may have been applied. So repeat a command only if it is safe to run twice.
If the second run exits with 3, 4 or 6, the first run may have caused that.";

pub(crate) const SETTINGS: &str = "\
A time is written as 500ms, 10s, 1h30m, 7d or 2w. A plain number is in seconds. Only for --ttl is a
whole number in milliseconds. A size is in bytes, or has the unit K, M or G; 1K is 1024 bytes.

A command that changes a node refuses a path with an empty name, such as /tenants/$UNSET. But
lock, elect, barrier enter, party, service and bench drop the empty name. So do the commands that
you type in `zkctl shell`, except delete and deleteall.

Environment:
  ZKCTL_CONNECT   the servers, as for --connect (also ZOOKEEPER_SERVERS, ZK_HOST, ZKHOSTS)
  ZKCTL_AUTH      credentials, written as in the file of --auth-file. The variable is ignored if you
                  pass --auth-file. It is also ignored if you name a profile that has an auth_file
                  for these servers
  ZKCTL_CA_PASSWORD, ZKCTL_CERT_PASSWORD, ZKCTL_KEY_PASSWORD
                  the passwords for --ca, --cert and --key. If an option or the profile names a
                  password file, the first line of that file is used instead
  ZKCTL_NO_WRITES as --no-writes, unless it is empty, 0, false, no or off
  ZKCTL_PROFILE, ZKCTL_TIMEOUT, ZKCTL_MAX_BUFFER, ZKCTL_JAAS, ZKCTL_LOG
                  as --profile, --timeout, --max-buffer, --jaas and --log. An empty value is an
                  error

Profiles are defined in zkctl/config.toml in $XDG_CONFIG_HOME or ~/.config. ZKCTL_CONNECT overrides
the servers of the default profile. The settings of a profile are named like the options:
  default = \"staging\"
  [profile.staging]
  connect = \"zk1.staging:2181,zk2.staging:2181\"
  [profile.production]
  connect = \"zks://zk1.example:2281/app\"
  auth_file = \"~/.zk-production\"
  max_buffer = \"10M\"
  no_writes = true

A profile's credentials are sent only to the hosts and ports in its `connect`, or to other names for
the same addresses. zkctl sends them only if every address of every server in use belongs to the
profile. All loopback addresses count as one address. A profile without `connect` sends its
credentials to the servers with which zkctl starts.

A profile's no_writes applies as soon as one address in use belongs to the profile. It does so even
if you have not selected that profile. To write to those servers, select a second profile that has
no_writes = false.

A relative path in a profile is looked up in the directory of config.toml, and then in the working
directory. A file with settings may be up to 16 MiB in size.

After SIGINT, SIGTERM, SIGHUP, SIGQUIT, SIGUSR1 or SIGUSR2, zkctl closes its session. It then exits
with 128 plus the signal's number. This does not apply while zkctl runs a command or an editor. A
second signal ends zkctl at once, if it comes at least a second after the first. After Ctrl-C on
Linux, zkctl dies of SIGINT instead of exiting with 130, so that a bash script stops too. In `zkctl
shell`, Ctrl-C ends only the current command.

If a signal is ignored when zkctl starts, as under nohup, it stays ignored. The commands that zkctl
runs ignore it too. There are exceptions. On systems without /proc, only SIGHUP stays ignored. If
both SIGINT and SIGQUIT are ignored, as after & in a script, they still end zkctl. On systems with
/proc, an ignored SIGCHLD is reset to its default. On those systems, SIGHUP is reset too for a
command whose stdin is not a terminal, because no hang-up reaches such a command. Commands always
start with the default action for SIGPIPE.

The reader of stdout may exit early, as `head` does. A command that only prints then ends at its
next output, with the exit code 0. diff, status, 4lw and dry runs keep their usual exit code. queue
take, create -e, serve, party join and service register need a reader, so they exit with 141. batch
-k, shell and zkcli continue. A batch without -k stops: see `zkctl batch --help`.";
