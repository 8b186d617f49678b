//! `zookeeper-blocking-api FILE`: prints the public API in a JSON file of rustdoc, one item per line.
//!
//! Each line stands for itself, so a line that disappears is a break, and a new line is usually none.

use std::collections::{HashMap, HashSet};
use std::error::Error;

fn main() -> Result<(), Box<dyn Error>> {
    let file = std::env::args().nth(1).ok_or("usage: zookeeper-blocking-api FILE")?;
    let api = public_api::Builder::from_rustdoc_json(file).omit_blanket_impls(true).build()?;
    let lines = Vec::from_iter(api.items().map(|item| (item, shorten_paths(&item.to_string()))));
    let impls: HashMap<_, _> = lines
        .iter()
        .filter(|(_, line)| line.starts_with("impl"))
        .map(|(item, line)| (item.id(), line.as_str()))
        .collect();
    // The members of a type appear once for each of its public paths.
    let mut printed = HashSet::new();
    for (item, line) in &lines {
        let parent = item.parent_id().and_then(|id| impls.get(&id).copied());
        if let Some(line) = listed(line, parent)
            && printed.insert(line.clone())
        {
            println!("{line}");
        }
    }
    Ok(())
}

/// Returns what the listing has for an item, which may be a member of the impl `parent`.
fn listed(line: &str, parent: Option<&str>) -> Option<String> {
    let is_of_trait = |header: &str| header.contains(" for ");
    let is_listed = match parent {
        _ if line.starts_with("impl") => {
            is_of_trait(line) && !UNLISTED_IMPLS.iter().any(|part| line.contains(part))
        }
        // The trait decides the signatures of its methods, but not its associated types.
        Some(parent) if is_of_trait(parent) => !line.contains("fn "),
        // The bounds of an impl apply to each of its methods.
        Some(parent) if parent.contains(": ") => return Some(format!("{line} in {parent}")),
        _ => !line.starts_with("pub mod guide"),
    };
    if is_listed { Some(line.to_owned()) } else { None }
}

/// Negative impls promise nothing. Of the traits that the compiler implements, only `Send` and `Sync`
/// are listed, and cargo-semver-checks guards the other stable ones.
const UNLISTED_IMPLS: [&str; 5] =
    [" !", "Freeze for", "StructuralPartialEq for", "Unpin for", "UnwindSafe for"];

fn shorten_paths(line: &str) -> String {
    let is_in_path = |c: char| c.is_alphanumeric() || c == '_' || c == ':';
    line.split_inclusive(|c| !is_in_path(c)).map(shorten_path).collect()
}

/// Leaves out this crate's name, and the private modules of other crates, which change between their
/// releases.
fn shorten_path(path: &str) -> String {
    const WELL_KNOWN: &str = "boxed clone cmp convert default iter marker ops option string vec";
    match Vec::from_iter(path.split("::"))[..] {
        ["zookeeper_blocking", ref rest @ ..] if !rest.is_empty() => rest.join("::"),
        ["alloc" | "core" | "std", module, .., name] => {
            let is_well_known = WELL_KNOWN.split(' ').any(|it| it == module);
            if is_well_known { name.to_owned() } else { format!("{module}::{name}") }
        }
        [name_of_crate, _, .., name] => format!("{name_of_crate}::{name}"),
        _ => path.to_owned(),
    }
}
