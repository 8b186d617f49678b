//! Refuses paths that a variable without a value has changed, and paths that mean something else.

use std::any::TypeId;
use std::path::Path;

use clap::builder::{NonEmptyStringValueParser, TypedValueParser};
use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Command};

use super::Origin;
use crate::context::Context;
use crate::failure::Failure;
use crate::nodes::walk::MAX_DEPTH;
use crate::text::path_argument::LenientPath;
use crate::transfer::Location;

/// Refuses empty paths: they come from variables without a value, and would mean the root. Refuses
/// the locations of `cp` too, which would be relative paths on the current servers.
pub(crate) fn with_checked_paths(command: Command) -> Command {
    let plain = |text: String| Location::check_plain_path(&text).map(|()| text);
    command
        .mut_args(|arg| match arg.get_id().as_str() {
            "path" | "paths" | "target" if arg.is_positional() => {
                let checked = NonEmptyStringValueParser::new().try_map(plain);
                if is_lenient(&arg) {
                    arg.value_parser(checked.map(LenientPath))
                } else {
                    arg.value_parser(checked)
                }
            }
            _ => arg,
        })
        .mut_subcommands(with_checked_paths)
}

/// Whether an argument takes `/a/` and `/a//b` for `/a` and `/a/b`.
pub(crate) fn is_lenient(arg: &Arg) -> bool {
    arg.get_value_parser().type_id() == TypeId::of::<LenientPath>()
}

/// Checks the paths of a command that changes something, before its first write.
pub(super) fn check(command: &Command, matches: &ArgMatches, origin: Origin) -> Result<(), String> {
    let name = command.get_name();
    let has = |id| matches.try_contains_id(id).unwrap_or(false);
    let only_reads = name == "counter" && !has("summand") && !has("set");
    if only_reads {
        return Ok(());
    }
    // A person sees what was typed. The others have zkCli.sh's own rules, which are stricter.
    let is_strict = !matches!(origin, Origin::Typed | Origin::ZkCliScript)
        && !matches!(name, "delete" | "deleteall");
    if has("older") && is_strict && matches.value_source("path") == Some(ValueSource::DefaultValue)
    {
        return Err("--older needs a path; write / or . if you mean all nodes".into());
    }
    let is_set = |id| matches!(matches.try_get_one(id), Ok(Some(true)));
    let checks_prefix = matches!(name, "create" | "import") || (name == "set" && is_set("create"));
    let ids =
        command.get_arguments().filter(|arg| !is_lenient(arg)).map(|arg| arg.get_id().as_str());
    for id in ids.filter(|id| ["path", "paths", "target", "from", "to"].contains(id)) {
        for text in matches.get_raw(id).into_iter().flatten() {
            let text = &*text.to_string_lossy();
            if text.matches('/').count() > MAX_DEPTH {
                return Err(format!("a path may have at most {MAX_DEPTH} names"));
            }
            match id {
                _ if !is_strict => {}
                "from" | "to" => check_location(text, id == "to", name != "mv")?,
                // `check_prefix` refuses it, also without the empty name, and knows the node.
                _ if checks_prefix && wrong_prefix(text).is_some() => {}
                // The number is the last name.
                _ if is_set("sequential") && text.ends_with('/') => check_parent(text)?,
                _ if has_empty_name(text) => {
                    return Err(empty_name(text, &without_empty_names(text)));
                }
                _ => {}
            }
        }
    }
    Ok(())
}

/// Checks a path whose final slash is meant.
fn check_parent(text: &str) -> Result<(), String> {
    if !text.contains("//") {
        return Ok(());
    }
    let parent = without_empty_names(text);
    Err(empty_name(text, &format!("{}/", parent.trim_end_matches('/'))))
}

fn check_location(text: &str, is_target: bool, takes_directory: bool) -> Result<(), String> {
    let location = text.parse::<Location>()?;
    let is_unclear = matches!(location, Location::Unclear(_));
    let Some(path) = location.node_path() else {
        if is_target && text.ends_with("//") {
            let meant = text.trim_end_matches('/');
            return Err(format!(
                "{text}: the last name is empty; write {meant}/ if you mean that directory"
            ));
        }
        return Ok(());
    };
    if !has_empty_name(&path) {
        return Ok(());
    }
    let meant = match text.strip_suffix(&path) {
        // As `./backup`, it would be refused again.
        _ if is_unclear => "its absolute path".to_owned(),
        Some(servers) => format!("{servers}{}", without_empty_names(&path)),
        None => without_empty_names(text),
    };
    let why = empty_name(text, &meant);
    let may_be_local = !text.contains(':') && (!text.starts_with('/') || Path::new(text).is_dir());
    if !path.ends_with('/') || path.contains("//") {
        Err(why)
    } else if takes_directory && may_be_local {
        Err(format!("{why}, or @{text} for a local directory"))
    } else if is_target && !is_unclear {
        // For `cp` and Solr, that slash means "into".
        Err(format!("{why}, or {text}NAME for a node in it"))
    } else {
        Err(why)
    }
}

fn has_empty_name(path: &str) -> bool {
    path != "/" && (path.ends_with('/') || path.contains("//"))
}

fn without_empty_names(path: &str) -> String {
    let names: Vec<&str> = path.split('/').filter(|name| !name.is_empty()).collect();
    let root = if path.starts_with('/') { "/" } else { "" };
    format!("{root}{}", names.join("/"))
}

fn empty_name(text: &str, meant: &str) -> String {
    format!(
        "{text}: a name in the path is empty, as from a variable without a value; write {meant} if you mean that node"
    )
}

/// Refuses a path to be created that looks like a local file, or has Solr's prefix.
pub(crate) fn check_prefix(context: &Context, path: &str) -> Result<(), Failure> {
    let Some(why) = wrong_prefix(path) else { return Ok(()) };
    Err(Failure::usage(format!(
        "{path}: {why}; write {} for a node with this name",
        context.path(path)
    )))
}

fn wrong_prefix(path: &str) -> Option<&'static str> {
    if path.starts_with('@') {
        Some("only cp and mirror write to an @DIRECTORY/")
    } else if path.starts_with("zk:") {
        Some("a path needs no zk: before it")
    } else {
        None
    }
}
