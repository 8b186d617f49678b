//! Completes the paths of nodes that exist, for shells and for `zkctl shell`.

use std::ffi::{OsStr, OsString};
use std::time::Duration;

use clap::{Command, FromArgMatches};
use clap_complete::{ArgValueCompleter, CompletionCandidate};
use zookeeper_blocking::{Client, op, path};

use crate::args::Args;
use crate::connection::ConnectionArgs;
use crate::context::absolute_path;

/// Returns the commands for a shell's completion request. The line to complete also selects the
/// servers.
pub(crate) fn definition() -> Command {
    let words = std::env::args_os().skip_while(|word| word != "--").skip(1);
    let words = joined(words.collect());
    // A word that has begun with their name still gets the options of all commands.
    let definition =
        Args::definition().mut_args(|arg| if arg.is_global_set() { arg.hide(true) } else { arg });
    with_nodes(definition, move |typed| {
        // The options may be incomplete too.
        let matches = Args::definition().ignore_errors(true).try_get_matches_from(&words);
        let connection = matches.and_then(|matches| ConnectionArgs::from_arg_matches(&matches));
        let client = connect(connection.unwrap_or_default());
        client.map(|client| nodes(&client, "/", typed)).unwrap_or_default()
    })
}

/// Makes all path arguments complete with what `nodes` returns for the typed prefix.
pub(crate) fn with_nodes(
    command: Command,
    nodes: impl Fn(&str) -> Vec<String> + Send + Sync + 'static,
) -> Command {
    let candidates = move |typed: &OsStr| {
        let paths = typed.to_str().map(&nodes).unwrap_or_default();
        paths.into_iter().map(CompletionCandidate::new).collect()
    };
    add_completer(command, &ArgValueCompleter::new(candidates))
}

fn add_completer(command: Command, completer: &ArgValueCompleter) -> Command {
    command
        .mut_args(|arg| match arg.get_id().as_str() {
            "path" | "paths" | "from" | "to" => arg.add(completer.clone()),
            _ => arg,
        })
        .mut_subcommands(|command| add_completer(command, completer))
}

/// The nodes whose paths begin like this, sorted. Those that have children end with a slash, so
/// that the next name can follow.
pub(crate) fn nodes(client: &Client, directory: &str, typed: &str) -> Vec<String> {
    let (parent, beginning) = typed.rfind('/').map_or(("", typed), |at| typed.split_at(at + 1));
    let whole = absolute_path(directory, parent);
    let mut names = client.get_children(&whole).unwrap_or_default();
    names.retain(|name| name.starts_with(beginning));
    names.sort_unstable();
    let mut paths: Vec<String> = names.iter().map(|name| format!("{parent}{name}")).collect();
    if names.len() <= MAX_WITH_SLASH {
        let read = names.iter().map(|name| op::Exists::new(path::join(&whole, name)));
        for (path, stat) in paths.iter_mut().zip(client.submit_all(read).into_iter().flatten()) {
            if stat.is_ok_and(|stat| stat.is_some_and(|stat| stat.num_children > 0)) {
                path.push('/');
            }
        }
    }
    paths
}

/// Returns `None` if no server answers soon, because the user is waiting at a prompt.
fn connect(mut connection: ConnectionArgs) -> Option<Client> {
    // Before the profile, whose timeout is meant for commands.
    connection.timeout.get_or_insert(CONNECT_TIMEOUT);
    let connection = connection.with_profile().ok()?;
    connection.builder(connection.servers()).ok()?.connect().ok()
}

/// Shells split words at colons and equals signs too: `localhost`, `:`, `2181`.
fn joined(words: Vec<OsString>) -> Vec<OsString> {
    let mut joined: Vec<OsString> = Vec::new();
    let mut is_open = false;
    for word in words {
        let is_sign = word == ":" || word == "=";
        match joined.last_mut() {
            Some(last) if is_sign || is_open => last.push(&word),
            _ => joined.push(word),
        }
        is_open = is_sign;
    }
    joined
}

/// How long to wait for a server, unless `--timeout` or its variable says otherwise.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// The most candidates that are checked for children, with one request each.
const MAX_WITH_SLASH: usize = 1_000;

#[cfg(test)]
mod tests {
    use super::joined;

    #[test]
    fn words_that_a_shell_has_split_are_joined() {
        let words = ["zkctl", "--connect", "=", "a", ":", "1", "get", "/a"];
        assert_eq!(joined(words.map(Into::into).into()), ["zkctl", "--connect=a:1", "get", "/a"]);
    }
}
