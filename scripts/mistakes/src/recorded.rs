//! The list of changes that no fast test notices, with reasons.
//!
//! One line names the change. The indented lines after it are its [`Reason`].

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

const HEAD: &str = "\
# Changes that no fast test notices (scripts/mistakes/run). Written by --record, which keeps the reasons.
# Below each change, indented, is one of these:
#   live: NAME...     the live tests, or modules of them, that notice it. The survey checks that they do
#   Not tested: ...   why it has no test, although it matters
#   any other text    why it is harmless
# Where there is nothing, a test is missing, or nobody has judged yet.
";

/// What the list says about a change.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Reason<'a> {
    /// Nothing.
    None,
    /// These live tests are said to notice it.
    Live(&'a str),
    NotTested,
    Harmless,
}

impl<'a> Reason<'a> {
    pub(crate) fn of(recorded: &'a BTreeMap<String, String>, change: &str) -> Self {
        let text = recorded.get(change).map_or("", |text| text.trim());
        match text.strip_prefix("live:") {
            Some(tests) => Self::Live(tests.trim()),
            None if text.is_empty() => Self::None,
            None if text.starts_with("Not tested:") => Self::NotTested,
            None => Self::Harmless,
        }
    }
}

/// Returns the names of the changes, with their reasons.
pub(crate) fn read(path: &Path) -> BTreeMap<String, String> {
    let text = fs::read_to_string(path).unwrap_or_default();
    let mut found = BTreeMap::new();
    let mut last = String::new();
    for line in text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        if line.starts_with(' ') {
            let reason: &mut String = found.entry(last.clone()).or_default();
            reason.push_str(line);
            reason.push('\n');
        } else {
            last = line.to_owned();
            found.insert(last.clone(), String::new());
        }
    }
    found
}

pub(crate) fn write(path: &Path, survivors: &BTreeMap<String, String>) {
    let mut text = HEAD.to_owned();
    for (name, reason) in survivors {
        text.push_str(&format!("{name}\n{reason}"));
    }
    fs::write(path, text).expect("a file of the project");
}
