//! Refuses paths that a variable without a value has changed, and paths that mean something else.

use clap::builder::{NonEmptyStringValueParser, TypedValueParser};
use clap::parser::ValueSource;
use clap::{ArgMatches, Command};

use super::Origin;
use crate::context::Context;
use crate::failure::Failure;
use crate::transfer::Location;
use crate::walk::MAX_DEPTH;

/// Refuses empty paths: they come from variables without a value, and would mean the root. Refuses
/// the locations of `cp` too, which would be relative paths on the current servers.
pub(crate) fn with_checked_paths(command: Command) -> Command {
    let plain = |text: String| Location::check_plain_path(&text).map(|()| text);
    command
        .mut_args(|arg| match arg.get_id().as_str() {
            "path" | "paths" if arg.is_positional() => {
                arg.value_parser(NonEmptyStringValueParser::new().try_map(plain))
            }
            _ => arg,
        })
        .mut_subcommands(with_checked_paths)
}

/// Whether a command takes `/a/` and `/a//b` for `/a` and `/a/b`. Any command that is not named here
/// refuses them.
pub(crate) fn takes_empty_names(parent: &str, name: &str) -> bool {
    // A refusal would stop working jobs, and these write only nodes of their own.
    const COORDINATING: [&str; 6] = ["barrier", "bench", "elect", "lock", "party", "service"];
    const READING: [&str; 22] = [
        "addWatch",
        "check",
        "diff",
        "du",
        "env",
        "exists",
        "export",
        "find",
        "get",
        "getAcl",
        "getAllChildrenNumber",
        "getEphemerals",
        "grep",
        "listquota",
        "ls",
        "owner",
        "removewatches",
        "stat",
        "sync",
        "tree",
        "wait",
        "watch",
    ];
    COORDINATING.contains(&parent)
        || COORDINATING.contains(&name)
        || READING.contains(&name)
        || name == "ui"
}

/// Checks the paths of a command that changes something, before its first write.
pub(super) fn check(
    [parent, name]: [&str; 2],
    matches: &ArgMatches,
    origin: Origin,
) -> Result<(), String> {
    let has = |id| matches.try_contains_id(id).unwrap_or(false);
    let only_reads = name == "counter" && !has("summand") && !has("set");
    // What `find --older` prints is usually deleted next.
    let selects_old_nodes = has("older");
    if (takes_empty_names(parent, name) && !selects_old_nodes) || only_reads {
        return Ok(());
    }
    // A person sees what was typed. The others have zkCli.sh's own rules, which are stricter.
    let is_strict = !matches!(origin, Origin::Typed | Origin::ZkCliScript)
        && !matches!(name, "delete" | "deleteall");
    if selects_old_nodes
        && is_strict
        && matches.value_source("path") == Some(ValueSource::DefaultValue)
    {
        return Err("--older needs a path; write / or . if you mean all nodes".into());
    }
    let is_sequential = matches!(matches.try_get_one("sequential"), Ok(Some(true)));
    for id in ["path", "paths", "from", "to"] {
        for text in matches.try_get_raw(id).into_iter().flatten().flatten() {
            let text = &*text.to_string_lossy();
            if text.matches('/').count() > MAX_DEPTH {
                return Err(format!("a path may have at most {MAX_DEPTH} names"));
            }
            match id {
                _ if !is_strict => {}
                "from" | "to" => check_location(text, id == "to")?,
                // The number is the last name.
                _ if is_sequential && text.ends_with('/') => {
                    check_names(text, &format!("{text}0"))?
                }
                _ => check_names(text, text)?,
            }
        }
    }
    Ok(())
}

fn check_location(text: &str, is_target: bool) -> Result<(), String> {
    let Some(path) = text.parse::<Location>()?.node_path() else {
        if is_target && text.ends_with("//") {
            let meant = text.trim_end_matches('/');
            return Err(format!(
                "{text}: the last name is empty; write {meant}/ if you mean that directory"
            ));
        }
        return Ok(());
    };
    check_names(text, &path).map_err(|why| match path.ends_with('/') {
        true if !text.contains(':') && !text.starts_with('/') => {
            format!("{why}, or @{text} for a local directory")
        }
        // For `cp` and Solr, that slash means "into".
        true if is_target => format!("{why}, or {text}NAME for a node in it"),
        _ => why,
    })
}

/// `path` is the end of `text`.
fn check_names(text: &str, path: &str) -> Result<(), String> {
    if path == "/" || !(path.ends_with('/') || path.contains("//")) {
        return Ok(());
    }
    let (start, path) = text.strip_suffix(path).map_or(("", text), |start| (start, path));
    let names: Vec<&str> = path.split('/').filter(|name| !name.is_empty()).collect();
    let root = if path.starts_with('/') { "/" } else { "" };
    Err(format!(
        "{text}: a name in the path is empty, as from a variable without a value; write {start}{root}{} if you mean that node",
        names.join("/")
    ))
}

/// Refuses a path to be created that looks like a local file, or has Solr's prefix.
pub(crate) fn check_prefix(context: &Context, path: &str) -> Result<(), Failure> {
    let why = if path.starts_with('@') {
        "only cp and mirror write to an @DIRECTORY/"
    } else if path.starts_with("zk:") {
        "a path needs no zk: before it"
    } else {
        return Ok(());
    };
    Err(Failure::usage(format!(
        "{path}: {why}; write {} for a node with this name",
        context.path(path)
    )))
}
