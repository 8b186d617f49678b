//! `zknode.exclude`: the patterns that copies have left out, one in a line.

use std::path::Path;

use super::layout::{EXCLUDE, invalid, node_file};
use crate::failure::Failure;
use crate::files::text_file;
use crate::transfer::exclude::{Exclude, MAX_EXCLUDES};

/// Returns the patterns of this node.
pub(super) fn read(place: &Path) -> Result<Vec<Exclude>, Failure> {
    let Some(file) = node_file(place, EXCLUDE)? else { return Ok(Vec::new()) };
    let text = text_file::read(&file)?;
    check_count(&file, &text)?;
    let mut excludes = Vec::new();
    for (line, number) in text.lines().zip(1..) {
        // Spaces at either end may be a part of a name, or come from an editor. Both are excluded.
        let mut forms = vec![line.trim(), line];
        forms.dedup();
        for form in forms.into_iter().filter(|form| !form.is_empty()) {
            let meanings = Exclude::parse(form);
            excludes
                .extend(meanings.map_err(|why| invalid(&file, &format!("line {number}: {why}")))?);
        }
    }
    Ok(excludes)
}

/// Returns the text of this node's file with more patterns.
pub(super) fn extended(place: &Path, excludes: &[Exclude]) -> Result<String, Failure> {
    let mut text = match node_file(place, EXCLUDE)? {
        Some(file) => text_file::read(&file)?.to_string(),
        None => String::new(),
    };
    for line in excludes.iter().filter_map(Exclude::text) {
        text.extend([line, "\n"]);
    }
    check_count(&place.join(EXCLUDE), &text)?;
    Ok(text)
}

fn check_count(file: &Path, text: &str) -> Result<(), Failure> {
    if text.lines().filter(|line| !line.is_empty()).count() > MAX_EXCLUDES {
        return Err(invalid(file, &format!("there may be at most {MAX_EXCLUDES} patterns")));
    }
    Ok(())
}
