//! The patterns of `--exclude`: names and paths with wildcards, as in `.gitignore`.

use std::cell::Cell;
use std::collections::HashMap;
use std::str::FromStr;

use super::glob::Glob;

/// A name at any depth, or a path from the root of a subtree. Only `**` matches a slash.
#[derive(Clone, Debug)]
pub(crate) struct Pattern {
    text: String,
    /// Never empty, and the last segment is a name.
    segments: Vec<Segment>,
}

#[derive(Clone, Debug)]
enum Segment {
    /// Any number of names, also none.
    AnyDepth,
    Name {
        text: String,
        glob: Glob,
    },
}

impl FromStr for Pattern {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text.len() > MAX_LEN {
            return Err(format!("a pattern may have at most {MAX_LEN} bytes"));
        }
        let mut names: Vec<&str> =
            text.split('/').filter(|name| !matches!(*name, "" | ".")).collect();
        match names.last_mut() {
            None => return Err("the pattern has no name in it".into()),
            // What is below a match is left out too, so `a/**` needs to match only the children.
            Some(last) if *last == "**" => *last = "*",
            Some(_) => {}
        }
        if !text.trim_end_matches('/').contains('/') {
            names.insert(0, "**");
        }
        let segment = |name: &str| match name {
            "**" => Ok(Segment::AnyDepth),
            name => name.parse().map(|glob| Segment::Name { text: name.to_owned(), glob }),
        };
        let segments = names.into_iter().map(segment).collect::<Result<_, _>>()?;
        Ok(Self { text: text.to_owned(), segments })
    }
}

impl Pattern {
    pub(crate) fn text(&self) -> &str {
        &self.text
    }

    /// Whether the pattern matches this path below its root, such as `/a/b`, or a node above it.
    pub(crate) fn matches(&self, path: &str) -> bool {
        if let [Segment::AnyDepth, Segment::Name { glob, .. }] = self.segments.as_slice() {
            return names(path).any(|name| glob.matches(name));
        }
        // Most paths differ before the first `**`, which needs no list of positions.
        let mut rest = names(path);
        for segment in &self.segments {
            let Segment::Name { glob, .. } = segment else { break };
            if !rest.next().is_some_and(|name| glob.matches(name)) {
                return false;
            }
        }
        let mut positions = self.start();
        names(path).any(|name| {
            positions = self.advance(&positions, name);
            positions.contains(&self.segments.len())
        })
    }

    /// Returns the patterns that match the same nodes below `path`, with that node as their root.
    pub(crate) fn below(&self, path: &str) -> Vec<Self> {
        let positions = names(path).fold(self.start(), |from, name| self.advance(&from, name));
        // The pattern that begins at a `**` includes the pattern that begins after it.
        let follows_any_depth = |position: usize| {
            matches!(self.segments.get(..position), Some([.., Segment::AnyDepth]))
        };
        let positions = positions.into_iter().filter(|position| !follows_any_depth(*position));
        positions.filter_map(|position| self.suffix(position)).collect()
    }

    /// Returns the pattern that matches the same nodes, if its root is at `path` below another root.
    pub(crate) fn above(&self, path: &str) -> Self {
        let literal = |name: &str| Segment::Name {
            text: name
                .replace('\\', r"\\")
                .replace('[', "[[]")
                .replace('*', "[*]")
                .replace('?', "[?]"),
            glob: Glob::Literal(name.to_owned()),
        };
        Self::from_segments(names(path).map(literal).chain(self.segments.iter().cloned()).collect())
    }

    /// A pattern that begins with a slash may also be the whole path of a node. Returns what it
    /// then means in subtrees with these roots.
    pub(crate) fn as_whole_path(&self, roots: &[&str]) -> Vec<Self> {
        if !self.text.starts_with('/') {
            return Vec::new();
        }
        let roots = roots.iter().filter(|root| root.starts_with('/') && **root != "/");
        roots.flat_map(|root| self.below(root)).collect()
    }

    fn suffix(&self, position: usize) -> Option<Self> {
        if position == 0 && !self.text.starts_with('/') {
            return Some(self.clone());
        }
        let segments = self.segments.get(position..).filter(|rest| !rest.is_empty())?;
        Some(Self::from_segments(segments.to_vec()))
    }

    fn from_segments(segments: Vec<Segment>) -> Self {
        let mut text = String::from(".");
        for segment in &segments {
            text.push('/');
            text.push_str(match segment {
                Segment::AnyDepth => "**",
                Segment::Name { text, .. } => text,
            });
        }
        Self { text, segments }
    }

    /// Returns the positions of the segments that may match the first name.
    fn start(&self) -> Vec<usize> {
        let mut positions = Vec::new();
        self.add_position(&mut positions, 0);
        positions
    }

    /// Returns the positions of the segments that may match the name after `name`.
    fn advance(&self, positions: &[usize], name: &str) -> Vec<usize> {
        let mut next = Vec::new();
        for &position in positions {
            match self.segments.get(position) {
                Some(Segment::AnyDepth) => self.add_position(&mut next, position),
                Some(Segment::Name { glob, .. }) if glob.matches(name) => {
                    self.add_position(&mut next, position + 1);
                }
                _ => {}
            }
        }
        next
    }

    /// Keeps `positions` sorted and free of duplicates, if positions are added in their order.
    fn add_position(&self, positions: &mut Vec<usize>, mut position: usize) {
        while positions.last().is_none_or(|last| *last < position) {
            positions.push(position);
            if let Some(Segment::AnyDepth) = self.segments.get(position) {
                position += 1;
            }
        }
    }
}

fn names(path: &str) -> impl Iterator<Item = &str> {
    path.split('/').filter(|name| !name.is_empty())
}

/// Finds the patterns that match a path. Literal names and paths, of which there may be thousands, are
/// looked up, and only the others are tried.
#[derive(Clone, Default)]
pub(crate) struct PatternSet {
    /// The positions of the literal patterns, by their names, or by their paths with a slash in front.
    literal: HashMap<String, Vec<usize>>,
    others: Vec<(usize, Pattern)>,
}

impl<'a> FromIterator<&'a Pattern> for PatternSet {
    fn from_iter<I: IntoIterator<Item = &'a Pattern>>(patterns: I) -> Self {
        fn literal(segment: &Segment) -> Option<&str> {
            let Segment::Name { glob: Glob::Literal(name), .. } = segment else { return None };
            Some(name)
        }
        let mut set = Self::default();
        for (at, pattern) in patterns.into_iter().enumerate() {
            let key = match pattern.segments.as_slice() {
                [Segment::AnyDepth, name] => literal(name).map(str::to_owned),
                path => path.iter().map(|name| Some(format!("/{}", literal(name)?))).collect(),
            };
            match key {
                Some(key) => set.literal.entry(key).or_default().push(at),
                None => set.others.push((at, pattern.clone())),
            }
        }
        set
    }
}

impl PatternSet {
    /// Returns the positions of the patterns that match this path, such as `/a/b`, or a node above it.
    pub(crate) fn matching(&self, path: &str) -> impl Iterator<Item = usize> {
        let ends = path.match_indices('/').map(|(end, _)| end).chain([path.len()]);
        let keys = ends.filter_map(|end| path.get(..end)).chain(names(path));
        let keys = keys.take_while(|_| !self.literal.is_empty());
        let others = self.others.iter().filter(|(_, pattern)| pattern.matches(path));
        keys.filter_map(|key| self.literal.get(key))
            .flatten()
            .copied()
            .chain(others.map(|(at, _)| *at))
    }

    pub(crate) fn matches(&self, path: &str) -> bool {
        self.matching(path).next().is_some()
    }
}

/// The patterns of one command line, and which of them have matched a node.
pub(crate) struct Patterns {
    arguments: Vec<(Pattern, Cell<bool>)>,
    /// All meanings of the arguments, each with the position of its argument.
    meanings: Vec<(usize, Pattern)>,
    set: PatternSet,
}

impl Patterns {
    /// `roots` are the paths of the subtrees, for patterns that are whole paths.
    pub(crate) fn new(patterns: Vec<Pattern>, roots: &[&str]) -> Self {
        let mut meanings = Vec::new();
        for (at, pattern) in patterns.iter().enumerate() {
            meanings.push((at, pattern.clone()));
            meanings.extend(pattern.as_whole_path(roots).into_iter().map(|whole| (at, whole)));
        }
        Self {
            arguments: patterns.into_iter().map(|pattern| (pattern, Cell::new(false))).collect(),
            set: meanings.iter().map(|(_, meaning)| meaning).collect(),
            meanings,
        }
    }

    /// Whether a pattern matches this path below the roots, such as `/a/b`, or a node above it.
    pub(crate) fn excludes(&self, path: &str) -> bool {
        let argument = |at: usize| self.arguments.get(self.meanings.get(at)?.0);
        let matching = self.set.matching(path).filter_map(argument);
        matching.map(|(_, has_matched)| has_matched.set(true)).count() > 0
    }

    /// Returns all meanings of the patterns, which match what [`excludes`](Self::excludes) does.
    pub(crate) fn meanings(&self) -> PatternSet {
        self.meanings.iter().map(|(_, meaning)| meaning).collect()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Pattern> {
        self.arguments.iter().map(|(pattern, _)| pattern)
    }

    /// Returns the texts of the patterns that have matched no path.
    pub(crate) fn unmatched(&self) -> Vec<&str> {
        let unmatched = self.arguments.iter().filter(|(_, has_matched)| !has_matched.get());
        unmatched.map(|(pattern, _)| pattern.text()).collect()
    }
}

const MAX_LEN: usize = 4096;

#[cfg(test)]
mod tests {
    use super::{Pattern, Patterns};

    #[test]
    fn patterns_are_names_or_paths() {
        for (pattern, path, expected) in [
            ("tmp", "/a/tmp", true),
            ("tmp", "/a/tmp/below", true),
            ("tmp/", "/a/tmp", true),
            ("t*", "/a/tmp", true),
            ("tmp", "/a/tmp2", false),
            ("*", "", false),
            ("a/tmp", "/a/tmp", true),
            ("a/tmp", "/b/a/tmp", false),
            ("*/tmp", "/b/a/tmp", false),
            ("./tmp", "/a/tmp", false),
            ("/tmp", "/tmp", true),
            ("/app/tmp", "/tmp", true),
            ("/copy/tmp", "/tmp", true),
            ("/*/tmp", "/tmp", true),
            ("/app", "/tmp", false),
            ("app/tmp", "/tmp", false),
            ("**/tmp", "/tmp", true),
            ("**/tmp", "/a/b/tmp", true),
            ("a/**/tmp", "/a/tmp", true),
            ("a/**/tmp", "/a/b/c/tmp", true),
            ("a/**/tmp", "/b/a/tmp", false),
            ("**/a/**/**/b", "/a/a/x/b", true),
            ("a/**", "/a", false),
            ("a/**", "/a/b/c", true),
            ("/app/**/tmp", "/a/b/tmp", true),
        ] {
            let patterns = Patterns::new(vec![pattern.parse().unwrap()], &["/app", "/copy"]);
            assert_eq!(patterns.excludes(path), expected, "{pattern} {path}");
            assert_eq!(patterns.unmatched().is_empty(), expected);
        }
        for wrong in ["", "/", ".", "a/[b", &"a".repeat(4097)] {
            assert!(wrong.parse::<Pattern>().is_err(), "{wrong}");
        }
    }

    #[test]
    fn pattern_matches_the_same_nodes_from_a_lower_root() {
        let paths = ["/a", "/b", "/a/a", "/a/b", "/b/a", "/b/b", "/a/b/a", "/b/a/b"];
        for text in ["a", "./a", "/a/b", "a/b", "*/a", "**/a/b", "a/**/b", "a/**", "**/a/**/a/b"] {
            let pattern: Pattern = text.parse().unwrap();
            for root in paths.into_iter().filter(|root| !pattern.matches(root)) {
                let lower = pattern.below(root);
                let lower: Vec<Pattern> =
                    lower.iter().map(|one| one.text.parse().unwrap()).collect();
                for path in paths {
                    let expected = pattern.matches(&format!("{root}{path}"));
                    let found = lower.iter().any(|lower| lower.matches(path));
                    assert_eq!(found, expected, "{text} {root} {path}");
                }
            }
        }
    }
}
