//! Completes the paths of nodes that exist, for shells and for `zkctl shell`.

mod shells;
mod typed;

use std::ffi::{OsStr, OsString};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use clap::{Arg, Command, FromArgMatches};
use clap_complete::engine::ValueCompleter;
use clap_complete::{ArgValueCompleter, CompleteEnv, CompletionCandidate, PathCompleter};
use zookeeper_blocking::{Client, op, path};

pub(crate) use shells::{SHELLS, candidates};
pub(crate) use typed::PartialLine;

use crate::args::Args;
use crate::connection::ConnectionArgs;
use crate::script::mistakes::{Origin, is_lenient};
use crate::text::escape::is_control;
use crate::text::help::topics;
use crate::text::path_argument::absolute_path;

/// Answers a shell's request for completions and ends the process. Returns if there is no request.
pub(crate) fn answer() {
    // $COMPLETE may be another program's variable, as after `make COMPLETE=1`.
    let value = std::env::var_os("COMPLETE").unwrap_or_default();
    let shell = Path::new(&value).file_stem().unwrap_or_default();
    if SHELLS.completer(&shell.to_string_lossy()).is_some() {
        CompleteEnv::with_factory(definition).shells(SHELLS).complete();
    }
}

/// Returns the commands for a shell's completion request. The line to complete also selects the
/// servers.
fn definition() -> Command {
    let words = std::env::args_os().skip_while(|word| word != "--").skip(1);
    let words = rejoin_words(words.collect());
    // Hidden options are still offered once the user has typed the start of their name.
    let definition =
        Args::definition().mut_args(|arg| if arg.is_global_set() { arg.hide(true) } else { arg });
    with_nodes(topics::with_help_command(definition), Origin::Script, move |typed| {
        // The options may be incomplete too.
        let words = words.iter().map(|word| PartialLine::new(word).word);
        let matches = Args::definition().ignore_errors(true).try_get_matches_from(words);
        let connection = matches.and_then(|matches| ConnectionArgs::from_arg_matches(&matches));
        let client = connect(connection.unwrap_or_default());
        client.map(|client| nodes(&client, "/", typed)).unwrap_or_default()
    })
}

/// Adds completers: path arguments complete with what `nodes` returns for the typed prefix, and
/// file arguments complete with file names.
pub(crate) fn with_nodes(
    command: Command,
    origin: Origin,
    nodes: impl Fn(&str) -> Vec<String> + Send + Sync + 'static,
) -> Command {
    add_completers(command, origin, &(Arc::new(nodes) as Arc<NodeLister>))
}

/// Returns the candidates for a typed prefix.
type NodeLister = dyn Fn(&str) -> Vec<String> + Send + Sync;

fn add_completers(command: Command, origin: Origin, nodes: &Arc<NodeLister>) -> Command {
    // With both forms of a parent, Tab stops before the slash that such a command would refuse.
    let refuses_slash = origin != Origin::Typed
        && command.get_name() != "create"
        && !command.get_arguments().any(is_lenient);
    let paths: Arc<NodeLister> = {
        let nodes = Arc::clone(nodes);
        Arc::new(move |typed| {
            let forms = |path: String| {
                [path.strip_suffix('/').filter(|_| refuses_slash).map(Into::into), Some(path)]
            };
            nodes(typed).into_iter().flat_map(forms).flatten().collect()
        })
    };
    let add = |arg: Arg| {
        let complete: fn(&NodeLister, &str) -> Vec<String> = match arg.get_id().as_str() {
            "path" | "paths" | "target" => |nodes, typed| nodes(typed),
            "from" | "to" => locations,
            "file" => |_, typed| files(typed),
            "data" | "items" if arg.is_positional() => |_, typed| files_after_at(typed),
            _ => return arg,
        };
        let nodes = Arc::clone(&paths);
        arg.add(ArgValueCompleter::new(move |typed: &OsStr| {
            let found = typed.to_str().map(|typed| complete(&*nodes, typed)).unwrap_or_default();
            let found = found.into_iter().filter(|text| !text.contains(is_control));
            found.map(CompletionCandidate::new).collect()
        }))
    };
    command.mut_args(add).mut_subcommands(|command| add_completers(command, origin, nodes))
}

/// Completes a location of `cp` and similar commands. Prefers absolute paths, because other words
/// can mean servers, a profile or a file.
fn locations(nodes: &NodeLister, typed: &str) -> Vec<String> {
    match typed.chars().next() {
        None => nodes("/"),
        Some('@') => files_after_at(typed),
        _ => {
            let mut paths = nodes(typed);
            paths.retain(|path| path.starts_with('/') || !path.contains(':'));
            paths
        }
    }
}

fn files_after_at(typed: &str) -> Vec<String> {
    let files = typed.strip_prefix('@').map(files).unwrap_or_default();
    files.iter().map(|file| format!("@{file}")).collect()
}

fn files(typed: &str) -> Vec<String> {
    let found = PathCompleter::file().complete(typed.as_ref());
    let found = found.iter().filter(|file| !file.is_hide_set());
    found.filter_map(|file| file.get_value().to_str()).map(str::to_owned).collect()
}

/// Returns the sorted paths that begin with `typed`. The path of a node with children ends with a
/// slash, so that the next name can follow.
pub(crate) fn nodes(client: &Client, directory: &str, typed: &str) -> Vec<String> {
    let (parent, prefix) = typed.rfind('/').map_or(("", typed), |at| typed.split_at(at + 1));
    let parent_path = absolute_path(directory, parent);
    let mut names = client.get_children(&parent_path).unwrap_or_default();
    names.retain(|name| name.starts_with(prefix));
    names.sort_unstable();
    let path = |name: &String| {
        // The bare name would be read as an option or a file.
        if parent.is_empty() && name.starts_with(['-', '@']) {
            path::join(&parent_path, name)
        } else {
            format!("{parent}{name}")
        }
    };
    let mut paths: Vec<String> = names.iter().map(path).collect();
    if names.len() <= MAX_CHILD_CHECKS {
        let read = names.iter().map(|name| op::Exists::new(path::join(&parent_path, name)));
        for (path, stat) in paths.iter_mut().zip(client.submit_all(read).into_iter().flatten()) {
            if stat.is_ok_and(|stat| stat.is_some_and(|stat| stat.num_children > 0)) {
                path.push('/');
            }
        }
    }
    paths.retain(|path| path.starts_with(typed));
    paths
}

/// Returns `None` if no server answers soon, because the user is waiting at a prompt.
fn connect(mut connection: ConnectionArgs) -> Option<Client> {
    // Set the timeout before the profile is read: the profile's timeout is meant for commands.
    connection.timeout.get_or_insert(CONNECT_TIMEOUT);
    let connection = connection.with_profile().ok()?;
    connection.builder(connection.servers()).ok()?.connect().ok()
}

/// Joins the words that a shell has split at colons and equals signs: `localhost`, `:`, `2181`.
fn rejoin_words(words: Vec<OsString>) -> Vec<String> {
    let mut joined: Vec<String> = Vec::new();
    let mut follows_separator = false;
    for word in words {
        let word = word.to_string_lossy().into_owned();
        let is_separator = word == ":" || word == "=";
        match joined.last_mut() {
            Some(last) if is_separator || follows_separator => last.push_str(&word),
            _ => joined.push(word),
        }
        follows_separator = is_separator;
    }
    joined
}

/// How long to wait for a server, unless `--timeout` or its variable says otherwise.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// The maximum number of candidates that are checked for children, with one request each.
const MAX_CHILD_CHECKS: usize = 1_000;

#[cfg(test)]
mod tests {
    use super::rejoin_words;

    #[test]
    fn words_that_a_shell_has_split_are_joined() {
        let words = ["zkctl", "--connect", "=", "a", ":", "1", "get", "/a"];
        assert_eq!(
            rejoin_words(words.map(Into::into).into()),
            ["zkctl", "--connect=a:1", "get", "/a"]
        );
    }
}
