//! `zknode.acl`: the ACL of a directory's node, which its children inherit.
//!
//! A copy that changes this ACL must neither open nor touch the children that it does not copy.
//! So the file names each such child with the ACL that it keeps:
//!
//! ```text
//! world:anyone:cdrwa
//! "only-here": world:anyone:r
//! ```
//!
//! A backup of open nodes has a file with only the name `"."`: see [`OPEN_BACKUP`].

use std::collections::BTreeMap;
use std::path::Path;

use zookeeper_blocking::Acl;

use super::layout::{ACL, Directory, content_lines, invalid, node_file};
use crate::failure::Failure;
use crate::files::text_file;
use crate::nodes::acl::{AclList, check_acl};
use crate::transfer::privacy::{has_hash, hides_data};
use crate::transfer::record::same_entries;
use crate::transfer::side::Purpose;

/// The file of a backup of open nodes. It keeps a new copy of the directory, or of a part of it,
/// from inheriting an ACL, and otherwise counts as no file. A plain open ACL would also open
/// existing nodes, as when settings from a test system are deployed to protected nodes.
///
/// Because of the empty first line, earlier releases open no existing node either.
pub(super) const OPEN_BACKUP: &str = "
\".\": world:anyone:cdrwa
# These nodes were open, so a copy to a new path is open too. Existing nodes keep their ACLs.
";

/// The ACLs that hold in a directory. `None` means that no file states one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct DirectoryAcls {
    pub(super) own: Option<Vec<Acl>>,
    /// The children that do not inherit `own`, by their names. A child's own file comes first.
    pub(super) exceptions: BTreeMap<String, Vec<Acl>>,
}

impl DirectoryAcls {
    pub(super) fn new(own: Option<Vec<Acl>>) -> Self {
        Self { own, exceptions: BTreeMap::new() }
    }

    /// Reads the file of this node, if it has one that states ACLs.
    pub(super) fn read(place: &Path, purpose: Purpose) -> Result<Option<Self>, Failure> {
        let Some(file) = node_file(place, ACL)? else { return Ok(None) };
        let text = text_file::read(&file)?;
        let lines = |text| content_lines(text).map(|(_, line)| line);
        if lines(&text).eq(lines(OPEN_BACKUP)) {
            return Ok(None);
        }
        Self::parse(&text, purpose).map(Some).map_err(|why| invalid(&file, &why))
    }

    /// Returns what the root inherits from the directories around it.
    pub(super) fn above(directory: &Directory, purpose: Purpose) -> Result<Self, Failure> {
        for above in directory.files_above(ACL)? {
            if let Some(acls) = Self::read(&above.directory, purpose)? {
                let child = above.path_to_root.split('/').nth(1).unwrap_or_default();
                return Ok(Self::new(acls.of_child(child).map(<[Acl]>::to_vec)));
            }
        }
        Ok(Self::default())
    }

    /// Whether the root or a directory above it has any file, also [`OPEN_BACKUP`].
    pub(super) fn has_file_for_root(directory: &Directory) -> Result<bool, Failure> {
        Ok(node_file(&directory.path, ACL)?.is_some() || !directory.files_above(ACL)?.is_empty())
    }

    /// Whether [`OPEN_BACKUP`] is the only kind of file that applies to the root.
    pub(super) fn is_open_backup(directory: &Directory) -> bool {
        matches!(Self::has_file_for_root(directory), Ok(true))
            && matches!(Self::read(&directory.path, Purpose::Target), Ok(None))
            && Self::above(directory, Purpose::Target).is_ok_and(|acls| acls.own.is_none())
    }

    /// Returns the ACL of a child that has no file for it.
    pub(super) fn of_child(&self, name: &str) -> Option<&[Acl]> {
        match self.exceptions.get(name) {
            Some(acl) => Some(acl),
            None => self.own.as_deref(),
        }
    }

    /// Whether others must not read the data of the directory's node.
    pub(super) fn hides_data(&self) -> bool {
        self.own.as_deref().is_some_and(|acl| !acl.is_empty() && hides_data(acl))
    }

    pub(super) fn has_hash(&self) -> bool {
        self.own.iter().chain(self.exceptions.values()).any(|acl| has_hash(acl))
    }

    pub(super) fn to_text(&self) -> String {
        let open = [Acl::open()];
        let mut text = AclList::text(self.own.as_deref().unwrap_or(&open)) + "\n";
        for (name, acl) in &self.exceptions {
            text += &format!("{}: {}\n", serde_json::Value::from(&**name), AclList::text(acl));
        }
        text
    }

    fn parse(text: &str, purpose: Purpose) -> Result<Self, String> {
        let mut own = Vec::new();
        let mut entries = 0;
        let mut exceptions = BTreeMap::new();
        for (number, line) in content_lines(text) {
            match parse_line(line).map_err(|why| at_line(number, &why))? {
                (Some(name), acl) => _ = exceptions.insert(name, (number, acl)),
                (None, acl) => {
                    entries += acl.len();
                    own.push((number, acl));
                }
            }
            if entries > MAX_ENTRIES {
                return Err(format!("an ACL may have at most {MAX_ENTRIES} entries"));
            }
        }
        // For an open node of ClickHouse Keeper, earlier releases wrote an empty line.
        let is_empty_acl =
            text == "\n" || (text.starts_with("\n\"") && !exceptions.contains_key("."));
        if own.is_empty() && !is_empty_acl {
            return Err("the file has no ACL for its directory, such as world:anyone:r".into());
        }
        if purpose.checks_acls() {
            for (number, acl) in own.iter().chain(exceptions.values()) {
                check_acl(acl)
                    .map_err(|why| at_line(*number, &why) + "; --exact takes it as it is")?;
            }
        }
        let mut own: Vec<Acl> = own.into_iter().flat_map(|(_, acl)| acl).collect();
        if own.is_empty() && !purpose.checks_acls() {
            own.push(Acl::open());
        }
        let exceptions = exceptions.into_iter().map(|(name, (_, acl))| (name, acl)).collect();
        Ok(Self { own: Some(own), exceptions })
    }
}

/// More than fit into a request of the default size.
const MAX_ENTRIES: usize = 100_000;

/// Returns the name of the child, if the line is an exception, and the ACL.
fn parse_line(line: &str) -> Result<(Option<String>, Vec<Acl>), String> {
    let parse_acl = |text: &str| text.parse().map(AclList::into_entries);
    if !line.starts_with('"') {
        return Ok((None, parse_acl(line)?));
    }
    let (name, acl) = split_exception(line).ok_or(r#"expected "NAME": ACL"#)?;
    Ok((Some(name), parse_acl(acl)?))
}

fn at_line(number: usize, why: &str) -> String {
    format!("{why} (line {number})")
}

fn split_exception(line: &str) -> Option<(String, &str)> {
    let mut strings = serde_json::Deserializer::from_str(line).into_iter::<String>();
    let name = strings.next()?.ok()?;
    let acl = line.get(strings.byte_offset()..)?.trim_start().strip_prefix(':')?;
    Some((name, acl.trim_start()))
}

/// Whether two nodes get the same ACL. A node without a stated ACL is created open.
pub(super) fn same_acl(one: Option<&[Acl]>, other: Option<&[Acl]>) -> bool {
    match (one, other) {
        (None, None) => true,
        (Some(one), Some(other)) => same_entries(one, other),
        (Some(acl), None) | (None, Some(acl)) => same_entries(acl, &[Acl::open()]),
    }
}
