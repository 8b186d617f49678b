//! Tips for command lines in the spelling of other tools, such as etcdctl and Kafka's shell.

use clap::error::{ContextKind, ContextValue, ErrorKind};

/// Replaces clap's suggestions, which go by similar letters, if there is a tip for the error.
pub(crate) fn with_tip(mut error: clap::Error) -> clap::Error {
    if let Some(tip) = tip(&error) {
        error.remove(ContextKind::SuggestedSubcommand);
        if error.remove(ContextKind::SuggestedArg).is_some() {
            // The usage repeats the suggestion.
            error.remove(ContextKind::Usage);
        }
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    }
    error
}

/// Explains the surplus words of a line that has a pipe or a redirection.
pub(crate) fn with_redirection_tip(error: clap::Error, words: &[String]) -> clap::Error {
    const TIP: &str = "there are no pipes or redirections here; run zkctl from your system's shell";
    let redirects = words.iter().any(|word| word == "<" || word.starts_with(['|', '>']));
    match (error.kind(), error.get(ContextKind::InvalidArg)) {
        (kind @ ErrorKind::UnknownArgument, Some(word)) if redirects => {
            clap::Error::raw(kind, format!("unexpected argument '{word}' found; {TIP}\n"))
        }
        _ => error,
    }
}

pub(crate) fn tip(error: &clap::Error) -> Option<&'static str> {
    let text = |kind| error.get(kind).map(ToString::to_string).unwrap_or_default();
    match error.kind() {
        ErrorKind::InvalidSubcommand => for_command(&text(ContextKind::InvalidSubcommand)),
        ErrorKind::UnknownArgument => {
            for_argument(&text(ContextKind::InvalidArg), &text(ContextKind::Usage))
        }
        _ => None,
    }
}

fn for_command(name: &str) -> Option<&'static str> {
    let is_port = |text: &str| text.starts_with(|first: char| first.is_ascii_digit());
    Some(match name {
        "put" => "`zkctl set -c PATH DATA` writes a node, and creates it if it is missing",
        "cat" => "`zkctl get PATH` prints the data of a node",
        "del" => "`zkctl rm PATH` deletes a node",
        "mkdir" => "`zkctl create -p PATH` creates a node with its parents",
        "health" | "endpoint" => "`zkctl status` checks the servers",
        "ruok" | "mntr" | "srvr" => "4lw sends a four-letter word, as in `zkctl 4lw ruok`",
        "backup" | "restore" | "snapshot" => {
            "`zkctl export PATH >FILE` saves a subtree, and `zkctl import FILE` restores it"
        }
        _ if name.split(':').skip(1).any(is_port) => SERVERS,
        _ => return None,
    })
}

fn for_argument(argument: &str, usage: &str) -> Option<&'static str> {
    Some(match argument {
        "--server" | "--servers" | "--endpoints" | "--zookeeper" => SERVERS,
        _ if usage.contains(" export ") && (argument == "-o" || !argument.starts_with('-')) => {
            "export writes to stdout: `zkctl export PATH >FILE`"
        }
        "-o" | "--output" | "--write-out" => "--json prints JSON, and >FILE writes to a file",
        _ if usage.contains("-- <COMMAND>") && !argument.starts_with('-') => {
            "put -- before the command to run"
        }
        _ => return None,
    })
}

const SERVERS: &str = "-z names the servers, as in `zkctl -z HOST:PORT ls /`";
