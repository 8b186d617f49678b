//! Which nodes, and which of their fields, a transfer is about.

use std::cell::Cell;
use std::iter;
use std::str::FromStr;

use clap::Args;
use zookeeper_blocking::{Acl, path};

use super::record::is_below;
use super::{Entries, Entry, Scope, Source, Why, place};
use crate::context::Context;
use crate::failure::Failure;
use crate::glob::Glob;
use crate::output::counted;

#[derive(Args, Debug, Default)]
pub(crate) struct SelectionArgs {
    /// Leave out these nodes and all below them: a name such as 'lock-*' at any depth, or a path
    /// such as 'web/tmp' from the root of the subtree, or a whole path. One pattern each time; may
    /// be repeated
    #[arg(long, value_name = "PATTERN")]
    exclude: Vec<Exclude>,

    /// Leave the ACLs out, which is faster. Everybody may do everything with new copies, and
    /// existing nodes keep their ACLs
    #[arg(long)]
    no_acl: bool,
}

/// A pattern of `--exclude`. Its wildcards never match a slash.
#[derive(Clone, Debug)]
pub(crate) struct Exclude {
    pub(super) text: String,
    names: Vec<Glob>,
    /// Whether it is a path, and not a name at any depth.
    is_path: bool,
}

impl FromStr for Exclude {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let names = text.split('/').filter(|name| !matches!(*name, "" | "."));
        let names: Vec<Glob> = names.map(str::parse).collect::<Result<_, _>>()?;
        if names.is_empty() {
            return Err("the pattern has no name in it".into());
        }
        Ok(Self { text: text.into(), names, is_path: text.trim_end_matches('/').contains('/') })
    }
}

impl Exclude {
    /// `below` is a path below the `roots` of both sides, so that they leave out the same nodes.
    fn matches(&self, roots: &[String], below: &str) -> bool {
        if !self.is_path {
            return self.names.iter().all(|glob| glob.matches(path::name(below)));
        }
        let matches = |path: &str| {
            let mut names = path.split('/').skip(1);
            self.names.iter().all(|glob| names.next().is_some_and(|name| glob.matches(name)))
                && names.next().is_none()
        };
        let is_whole = self.text.starts_with('/');
        matches(below) || (is_whole && roots.iter().any(|root| matches(&place(root, below))))
    }
}

/// What is read of both sides.
pub(crate) struct Selection {
    pub(crate) scope: Scope,
    excludes: Vec<Exclude>,
    roots: Vec<String>,
    /// Whether the root of the source has children that the scope leaves out.
    has_left_children: Cell<bool>,
}

impl Selection {
    pub(crate) fn new(args: SelectionArgs, recursive: bool) -> Self {
        Self {
            scope: Scope { recursive, acl: !args.no_acl },
            excludes: args.exclude,
            roots: Vec::new(),
            has_left_children: Cell::new(false),
        }
    }

    /// Narrows the selection to what a source has.
    pub(crate) fn with_source(mut self, source: &dyn Source) -> Self {
        self.excludes.extend_from_slice(source.excludes());
        self.with_side(source.root(), source.has_acls())
    }

    pub(super) fn with_side(mut self, root: &str, has_acls: bool) -> Self {
        self.roots.push(root.to_owned());
        self.scope.acl &= has_acls;
        self
    }

    /// The patterns as they were typed.
    pub(crate) fn excludes(&self) -> Vec<String> {
        self.excludes.iter().map(|exclude| exclude.text.clone()).collect()
    }

    pub(super) fn has_left_children(&self) -> bool {
        self.has_left_children.get()
    }

    /// Reads a source without its ephemeral nodes, and reports what is left out.
    pub(crate) fn read<'a>(
        &'a self,
        context: &'a Context,
        source: &dyn Source,
    ) -> Result<Entries<'a>, Failure> {
        let entries = self.apply(source.read(context, self.scope)?).inspect(|entry| {
            if let (Ok(Entry::Node(root)), false) = (entry, self.scope.recursive) {
                self.has_left_children.set(root.has_children);
            }
        });
        Ok(without_ephemeral(told(context, source.root(), Box::new(entries))))
    }

    /// Leaves out what is not selected.
    pub(super) fn apply<'a>(&'a self, entries: Entries<'a>) -> Entries<'a> {
        let mut excluded: Option<String> = None;
        let most = if self.scope.recursive { usize::MAX } else { 1 };
        Box::new(entries.take(most).filter_map(move |entry| {
            let Ok(mut entry) = entry else { return Some(entry) };
            let path = entry.path();
            if excluded.as_ref().is_some_and(|excluded| is_below(path, excluded)) {
                return None;
            }
            let matches = |exclude: &Exclude| exclude.matches(&self.roots, path);
            if !path.is_empty() && self.excludes.iter().any(matches) {
                excluded = Some(path.to_owned());
                return Some(Ok(Entry::LeftOut { path: path.to_owned(), why: Why::Excluded }));
            }
            if let Entry::Node(record) = &mut entry {
                if !self.scope.acl && std::mem::take(&mut record.has_acl) {
                    record.acl = vec![Acl::open()];
                }
                if !self.scope.recursive {
                    record.counter = 0;
                }
            }
            Some(Ok(entry))
        }))
    }
}

/// Reports each node that cannot be read, and at the end how many ephemeral ones there were.
pub(super) fn told<'a>(context: &'a Context, root: &str, mut entries: Entries<'a>) -> Entries<'a> {
    let (root, mut ephemeral) = (root.to_owned(), 0);
    let mut next = move || {
        let entry = entries.next().transpose()?;
        match &entry {
            Some(Entry::LeftOut { why: Why::Unreadable(failure), .. }) => {
                context.report(failure)?
            }
            Some(Entry::LeftOut { why: Why::Ephemeral, .. }) => ephemeral += 1,
            None if ephemeral > 0 => {
                let count = counted(std::mem::take(&mut ephemeral), "ephemeral node");
                context.note(format_args!("{root}: {count} left out"))?;
            }
            _ => {}
        }
        Ok(entry)
    };
    Box::new(iter::from_fn(move || next().transpose()))
}

/// An ephemeral node of a source is like none: a persistent one of the same name is not its copy.
pub(super) fn without_ephemeral(entries: Entries<'_>) -> Entries<'_> {
    Box::new(
        entries.filter(|entry| !matches!(entry, Ok(Entry::LeftOut { why: Why::Ephemeral, .. }))),
    )
}

#[cfg(test)]
mod tests {
    use super::Exclude;

    #[test]
    fn patterns_are_names_or_paths() {
        let roots = ["/app".to_owned(), "/copy".to_owned()];
        for (pattern, path, expected) in [
            ("tmp", "/a/tmp", true),
            ("tmp/", "/a/tmp", true),
            ("t*", "/a/tmp", true),
            ("tmp", "/a/tmp2", false),
            ("a/tmp", "/a/tmp", true),
            ("a/tmp", "/b/a/tmp", false),
            ("*/tmp", "/b/a/tmp", false),
            ("./tmp", "/a/tmp", false),
            ("/tmp", "/tmp", true),
            ("/app/tmp", "/tmp", true),
            ("/copy/tmp", "/tmp", true),
            ("app/tmp", "/tmp", false),
        ] {
            let exclude: Exclude = pattern.parse().expect("a pattern");
            assert_eq!(exclude.matches(&roots, path), expected, "{pattern} {path}");
        }
        for wrong in ["", "/", ".", "a/[b"] {
            assert!(wrong.parse::<Exclude>().is_err(), "{wrong}");
        }
    }
}
