//! What zkCli.sh accepts, so that its scripts only need the program's name replaced: the options
//! before its command, such as `-server host:2181`, its paths, and its lines.

mod line;

use std::ffi::OsString;

pub(crate) use line::Line;

use crate::connection::secrets::without_password;
use crate::failure::Failure;

/// The help that maps zkCli.sh's commands to zkctl's.
pub(crate) const TABLE: &str = "\
The commands and options of zkCli.sh work in this shell. Most work on zkctl's command line too. \
The exceptions are those that only affect later lines: addauth, connect, close, quit, history, \
redo, printwatches and removewatches. For whole scripts, see `zkctl zkcli --help`. This table \
shows zkctl's own name for each command:

  zkCli.sh                        zkctl
  addauth SCHEME CREDENTIALS      --auth-file FILE
  addWatch PATH                   watch PATH
  config -c                       config --connect-string
  create -t MS PATH               create --ttl TIME PATH
  delete PATH                     rm PATH
  deleteall PATH                  rm -r PATH
  delquota PATH                   quota rm PATH
  delquota -n PATH                quota set PATH -n -1
  get -b PATH, get -x PATH        get --base64 PATH, get --hex PATH
  getAcl PATH                     acl get PATH
  getAllChildrenNumber PATH       du PATH
  getEphemerals                   owner PATH
  listquota PATH                  quota get PATH
  ls -R PATH                      ls -R PATH, tree PATH, find PATH
  reconfig -add SERVER            reconfig --add SERVER
  setAcl -R PATH ACL              acl set -R PATH ACL
  setquota -n COUNT PATH          quota set PATH -n COUNT
  stat -w PATH, get -w PATH       wait PATH --changed

addWatch prints changes while the next lines run. The option -w has no effect. Only `zkctl zkcli` \
accepts -v -1.

delete and deleteall reject a path with an empty name, as in /app/$EMPTY. They also reject an \
absolute path with . or .. in it. deleteall also rejects the root of the servers, and a \
relative path if the current node is the root.";

/// Says what to do instead of a command of zkCli.sh that is unknown where it was used.
pub(crate) fn tip(command: &str) -> Option<String> {
    Some(match command {
        "rmr" => "zkCli.sh has dropped rmr, and zkctl lacks it too: use deleteall".into(),
        "ls2" => "zkCli.sh has dropped ls2, and zkctl lacks it too: use ls -s".into(),
        "addauth" => {
            "addauth is a line of `zkctl shell` or `zkctl batch`; elsewhere, authenticate with \
                      --auth-file or $ZKCTL_AUTH"
                .into()
        }
        "connect" | "close" | "quit" | "history" | "redo" | "printwatches" | "removewatches" => {
            format!("{command} is only a line of `zkctl shell` or `zkctl batch`")
        }
        _ => return None,
    })
}

/// Refuses the paths that zkCli.sh refuses, although zkctl's own commands would normalize them. An
/// empty name usually comes from a variable without a value.
pub(crate) fn check_path(path: &str) -> Result<(), Failure> {
    let why = match path.strip_prefix('/') {
        None => "must begin with /",
        Some("") => return Ok(()),
        Some(names) if names.ends_with('/') => "must not end with /",
        Some(names) => match names.split('/').find(|name| matches!(*name, "" | "." | "..")) {
            Some("") => "must not have an empty name",
            Some(_) => "must not have . or .. as a name",
            None => return Ok(()),
        },
    };
    let shown = if path.starts_with('/') { path.to_owned() } else { without_password(path) };
    Err(Failure::usage(format!("{}: the path {why}, as in zkCli.sh", shown.escape_debug())))
}

/// The options of `get`, `ls` and `stat` that ask zkCli.sh for a watch. They have no effect.
#[derive(clap::Args, Clone, Debug)]
#[command(about = None, long_about = None)]
pub(crate) struct WatchArgs {
    #[arg(short, hide = true)]
    watch: bool,

    // As in ZooKeeper 3.4: get PATH true
    #[arg(hide = true, value_name = "WATCH", value_parser = old_watch)]
    old_watch: Option<bool>,
}

fn old_watch(word: &str) -> Result<bool, &'static str> {
    match word {
        "true" | "watch" => Ok(true),
        "false" => Ok(false),
        _ => Err("the command takes one path"),
    }
}

/// Returns the arguments with zkCli.sh's options replaced by zkctl's options.
pub(crate) fn translate(
    definition: &clap::Command,
    args: impl IntoIterator<Item = OsString>,
) -> Vec<OsString> {
    let mut args = without_kafka_option(args.into_iter().collect()).into_iter();
    let mut translated: Vec<OsString> = args.by_ref().take(1).collect();
    while let Some(arg) = args.next() {
        let (option, has_value) = match arg.to_str() {
            Some("-server") => ("--connect", true),
            // The value is in milliseconds.
            Some("-timeout") => {
                let mut value = args.next().unwrap_or_default();
                value.push("ms");
                translated.extend(["--session-timeout".into(), value]);
                continue;
            }
            Some("-r") => ("--read-only", false),
            Some("-client-configuration" | "--client-configuration") => {
                ("--client-configuration", true)
            }
            Some("--no-writes") => ("--no-writes", false),
            // zkctl always waits for the connection.
            Some("-waitforconnection") => continue,
            Some(option) if option.starts_with('-') && option != "--" => {
                (option, is_followed_by_value(definition, option))
            }
            // The command: the rest is left unchanged.
            _ => {
                translated.push(arg);
                translated.extend(args);
                return long_options(translated);
            }
        };
        translated.push(option.into());
        if has_value {
            translated.extend(args.next());
        }
    }
    translated
}

/// Whether the word after this option of zkctl is its value.
fn is_followed_by_value(definition: &clap::Command, option: &str) -> bool {
    definition.get_arguments().filter(|arg| arg.get_action().takes_values()).any(|arg| {
        arg.get_long().is_some_and(|long| option == format!("--{long}"))
            || arg.get_short().is_some_and(|short| option == format!("-{short}"))
    })
}

/// Replaces the name that Kafka's zookeeper-shell.sh has for `--client-configuration`, wherever it
/// stands. It would otherwise be `-z` with a host named `k-tls-config-file`.
fn without_kafka_option(mut args: Vec<OsString>) -> Vec<OsString> {
    for arg in args.iter_mut().take_while(|arg| *arg != "--") {
        let rest = arg.to_str().and_then(|arg| arg.strip_prefix("-zk-tls-config-file"));
        if let Some(rest) = rest.filter(|rest| rest.is_empty() || rest.starts_with('=')) {
            *arg = format!("--client-configuration{rest}").into();
        }
    }
    args
}

/// Adds the second hyphen to long options: zkCli.sh has `reconfig -add`, and Unix has `find -name`.
pub(crate) fn long_options<W: PartialEq<str> + for<'a> From<&'a str>>(mut words: Vec<W>) -> Vec<W> {
    let is_before_dashes = |word: &&mut W| **word != *"--";
    let mut before_dashes = words.iter_mut().take_while(is_before_dashes);
    let options: &[&str] =
        match before_dashes.find(|word| **word == *"reconfig" || **word == *"find") {
            Some(command) if *command == *"find" => &["--name", "--regex", "--empty"],
            _ => &["--add", "--remove", "--members", "--file"],
        };
    for word in before_dashes {
        for long in options {
            if long.get(1..).is_some_and(|single| *word == *single) {
                *word = (*long).into();
            }
        }
    }
    words
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::{OsString, TABLE};

    fn translate(args: impl IntoIterator<Item = OsString>) -> Vec<OsString> {
        super::translate(&crate::args::Args::definition(), args)
    }

    #[test]
    fn table_names_commands_that_exist() {
        let args = crate::args::Args::command();
        let names: Vec<&str> = TABLE
            .lines()
            .skip_while(|line| !line.starts_with("  addauth"))
            .take_while(|line| !line.is_empty())
            .flat_map(|line| line.get(34..).unwrap_or_default().split(", "))
            .filter_map(|line| line.split(' ').next())
            .collect();
        assert!(names.len() > 10 && names.contains(&"quota"), "{names:?}");
        for name in names.into_iter().filter(|name| !name.starts_with("--")) {
            assert!(args.find_subcommand(name).is_some(), "there is no command {name:?}");
        }
    }

    #[test]
    fn long_options_of_reconfig_get_a_second_dash() {
        let args = ["zkctl", "reconfig", "-add", "5=a:1:2;3", "-s", "--", "-add"];
        let expected = ["zkctl", "reconfig", "--add", "5=a:1:2;3", "-s", "--", "-add"];
        assert_eq!(translate(args.map(Into::into)), expected);
        let other = ["zkctl", "create", "/a", "-add"];
        assert_eq!(translate(other.map(Into::into)), other);
    }

    #[test]
    fn options_before_the_command_are_translated_and_no_others() {
        let args = ["zkctl", "-server", "a:1", "-timeout", "500", "-r", "create", "-r", "-server"];
        let expected = [
            "zkctl",
            "--connect",
            "a:1",
            "--session-timeout",
            "500ms",
            "--read-only",
            "create",
            "-r",
            "-server",
        ];
        assert_eq!(translate(args.map(Into::into)), expected);
    }

    #[track_caller]
    fn assert_translated(line: &str, expected: &str) {
        assert_eq!(translate(line.split(' ').map(Into::into)), Vec::from_iter(expected.split(' ')));
    }

    #[test]
    fn options_of_zkcli_may_follow_options_of_zkctl() {
        for own in ["--timeout 20s", "--timeout=20s", "--json", "-0", "-z a", "-za", "--ca ls"] {
            assert_translated(
                &format!("zkctl {own} -server a:1 -waitforconnection -timeout 500 -r ls /"),
                &format!("zkctl {own} --connect a:1 --session-timeout 500ms --read-only ls /"),
            );
        }
    }

    #[test]
    fn values_of_options_and_words_after_the_command_are_not_translated() {
        let starts = ["--format", "--json -z", "--json rm", "--timeout=1s rm", "-z a rm", "-0 --"];
        for start in starts {
            for word in ["-server", "-timeout", "-r", "-waitforconnection"] {
                let line = format!("zkctl {start} {word} /a");
                assert_translated(&line, &line);
            }
        }
    }
}
