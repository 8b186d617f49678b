//! Refuses options and ACLs in the place of data. Other data may begin with a hyphen.

use std::ffi::OsStr;

use clap::{Arg, ArgMatches, Command};

use super::{Origin, warn};
use crate::connection::connect_string::has_port;
use crate::nodes::acl::AclList;

/// Passes data that `--` or `--literal` marks as data.
pub(super) fn check(
    command: &Command,
    matches: &ArgMatches,
    words: &[impl AsRef<OsStr>],
    origin: Origin,
) -> Result<(), String> {
    let takes_data = command.get_positionals().any(|arg| arg.get_id() == "data");
    if !takes_data || matches!(matches.try_get_one("literal"), Ok(Some(true))) {
        return Ok(());
    }
    let Ok(Some(data)) = matches.try_get_one::<String>("data") else { return Ok(()) };
    let mut unmarked = words.iter().map(AsRef::as_ref).take_while(|word| *word != "--");
    if !unmarked.any(|word| word == data.as_str()) {
        return Ok(());
    }
    const TO_STORE: &str = "to store it, put -- before it";
    let takes_acl = command.get_positionals().any(|arg| arg.get_id() == "acl");
    let has_acl = takes_acl && matches.contains_id("acl");
    if takes_acl && !has_acl && is_acl(data) {
        if origin != Origin::ZkCliArguments {
            return Err(format!("the data is an ACL; write `create PATH '' ACL`, or {TO_STORE}"));
        }
        warn("the ACL is stored as data, as by zkCli.sh; write `create PATH '' ACL`");
    }
    if !data.starts_with('-') {
        return Ok(());
    }
    if data.strip_prefix("--acl=").is_some_and(is_acl) || (has_acl && data == "--acl") {
        return Err(format!("--acl is not an option; write `create PATH DATA ACL`, or {TO_STORE}"));
    }
    if let Some((letter, value)) = attached_value(command, data) {
        return Err(format!(
            "the data looks like an option; write -{letter} {value}, or {TO_STORE}"
        ));
    }
    let visible = command.get_arguments().filter(|arg| !arg.is_hide_set());
    match visible.filter_map(Arg::get_long).find(|option| is_typo(data, option)) {
        None => Ok(()),
        Some(option) => Err(format!("the data looks like a misspelt --{option}; {TO_STORE}")),
    }
}

fn is_acl(text: &str) -> bool {
    const SCHEMES: [&str; 6] = ["auth", "digest", "ip", "sasl", "world", "x509"];
    text.split_once(':').is_some_and(|(scheme, _)| SCHEMES.contains(&scheme))
        && text.parse::<AclList>().is_ok()
}

/// Returns the option and its value, if a word is short options that end with a valid value, as
/// `-sv3` is.
fn attached_value<'a>(command: &Command, word: &'a str) -> Option<(char, &'a str)> {
    let mut letters = word.strip_prefix('-')?.chars();
    loop {
        let letter = letters.next()?;
        let option = command.get_arguments().find(|arg| arg.get_short() == Some(letter))?;
        if !option.get_action().takes_values() {
            continue;
        }
        let value = letters.as_str().trim_start_matches('=');
        // Any text is a valid name of a server.
        let is_valid = if option.get_id() == "connect" {
            has_port(value)
        } else {
            let alone = Arg::new("value").value_parser(option.get_value_parser().clone());
            Command::new("").arg(alone).try_get_matches_from(["", "--", value]).is_ok()
        };
        return is_valid.then_some((letter, value));
    }
}

/// Whether a word is close to a long option. Ordinary words are close to short names, as `--start`
/// is to `--stat`, so a short name must match exactly.
fn is_typo(word: &str, option: &str) -> bool {
    let name = match word.strip_prefix("--") {
        Some(name) => name,
        // Java's options have one hyphen, as `-version` has, and they are data.
        None if option.contains('-') => word.strip_prefix('-').unwrap_or(word),
        None => return false,
    };
    if name.contains(char::is_whitespace) {
        return false;
    }
    let name = name.split_once('=').map_or(name, |(name, _)| name);
    let edits = match option.len() {
        ..5 => 0,
        5..9 => 1,
        9.. => 2,
    };
    // The data may be long, and the distance takes time for each character.
    name.len() <= option.len() + edits
        && strsim::osa_distance(&name.to_ascii_lowercase(), option) <= edits
}
