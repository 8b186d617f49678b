//! Patterns of paths, for a `Glob`.

use crate::path;

/// A pattern such as `/svc/*/addr`, split at its slashes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct GlobPattern {
    segments: Vec<Segment>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Segment {
    /// One name: `*` stands for any characters in it, `?` for one.
    Name(String),
    /// `**`: any number of names, including none.
    AnyNames,
}

impl GlobPattern {
    pub(crate) fn parse(text: &str) -> Result<Self, &'static str> {
        path::validate(text)?;
        let segment = |name: &str| match name {
            "**" => Ok(Segment::AnyNames),
            name if name.contains("**") => Err("** stands for whole names, alone between slashes"),
            name => Ok(Segment::Name(name.to_owned())),
        };
        let segments = names(text).map(segment).collect::<Result<_, _>>()?;
        Ok(Self { segments })
    }

    /// Returns the part of the pattern before its first wildcard. All matches are at or below it.
    pub(crate) fn root(&self) -> String {
        let fixed = self.segments.iter().map_while(|segment| match segment {
            Segment::Name(name) if !name.contains(['*', '?']) => Some(name.as_str()),
            _ => None,
        });
        fixed.fold(String::from("/"), |root, name| path::join(&root, name))
    }

    pub(crate) fn matches(&self, path: &str) -> bool {
        self.matched_prefixes(path).last() == Some(&true)
    }

    /// Whether paths below `path` may match.
    pub(crate) fn may_match_below(&self, path: &str) -> bool {
        self.matched_prefixes(path).iter().rev().skip(1).any(|reached| *reached)
    }

    /// Whether `path`, or paths below it, may match.
    pub(crate) fn is_relevant(&self, path: &str) -> bool {
        self.matched_prefixes(path).contains(&true)
    }

    /// Returns which prefixes of the pattern match `path`: index 3 is `true` if the first three
    /// segments do. The last index stands for the whole pattern.
    fn matched_prefixes(&self, path: &str) -> Vec<bool> {
        let mut reached = vec![false; self.segments.len() + 1];
        if let Some(start) = reached.first_mut() {
            *start = true;
        }
        self.extend_over_double_stars(&mut reached);
        for name in names(path) {
            let mut next = vec![false; reached.len()];
            for (at, segment) in self.segments.iter().enumerate() {
                if !reached.get(at).is_some_and(|reached| *reached) {
                    continue;
                }
                let to = match segment {
                    Segment::AnyNames => at,
                    Segment::Name(pattern) if name_matches(pattern, name) => at + 1,
                    Segment::Name(_) => continue,
                };
                if let Some(next) = next.get_mut(to) {
                    *next = true;
                }
            }
            self.extend_over_double_stars(&mut next);
            reached = next;
        }
        reached
    }

    /// Extends each matched prefix over a following `**`, which may match no name at all.
    fn extend_over_double_stars(&self, reached: &mut [bool]) {
        let mut before = false;
        for (at, reached) in reached.iter_mut().enumerate() {
            *reached |= before;
            before = *reached && self.segments.get(at) == Some(&Segment::AnyNames);
        }
    }
}

fn names(path: &str) -> impl Iterator<Item = &str> {
    path.split('/').filter(|name| !name.is_empty())
}

/// Whether `name` matches `pattern`, which may contain `*` and `?`. Backtracks to the last `*`
/// only, so the time is at most the product of both lengths.
fn name_matches(pattern: &str, name: &str) -> bool {
    let pattern: Vec<char> = pattern.chars().collect();
    let name: Vec<char> = name.chars().collect();
    let mut at = 0;
    let mut name_at = 0;
    let mut star: Option<(usize, usize)> = None;
    while let Some(char) = name.get(name_at) {
        match pattern.get(at) {
            Some('*') => {
                star = Some((at + 1, name_at));
                at += 1;
            }
            Some(one) if *one == '?' || one == char => {
                at += 1;
                name_at += 1;
            }
            _ => match star {
                // The star takes one more character.
                Some((after, from)) => {
                    star = Some((after, from + 1));
                    at = after;
                    name_at = from + 1;
                }
                None => return false,
            },
        }
    }
    pattern.iter().skip(at).all(|char| *char == '*')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(pattern: &str, root: &str, yes: &[&str], no: &[&str]) {
        let parsed = GlobPattern::parse(pattern).expect("a pattern");
        assert_eq!(parsed.root(), root, "{pattern}");
        for path in yes {
            assert!(parsed.matches(path), "{pattern} is to match {path}");
            let mut above = *path;
            while let Some(parent) = path::parent(above) {
                assert!(
                    parsed.may_match_below(parent),
                    "{pattern} is to lead from {parent} to {path}"
                );
                above = parent;
            }
        }
        for path in no {
            assert!(!parsed.matches(path), "{pattern} is not to match {path}");
        }
    }

    #[test]
    fn patterns_match_whole_paths() {
        check("/a/b", "/a/b", &["/a/b"], &["/", "/a", "/a/b/c", "/a/bc", "/b"]);
        check("/", "/", &["/"], &["/a"]);
        check("/*", "/", &["/a", "/zookeeper"], &["/", "/a/b"]);
        check(
            "/svc/*/addr",
            "/svc",
            &["/svc/a/addr", "/svc/*/addr"],
            &["/svc/addr", "/svc/a/b/addr", "/svc/a/addr/x", "/svc/a"],
        );
        check("/n-*", "/", &["/n-", "/n-1", "/n-1-2"], &["/n", "/m-1", "/n-1/a"]);
        check("/*-*.log", "/", &["/a-b.log", "/-.log", "/a-b-.log.log"], &["/a.log", "/a-b.logs"]);
        check("/a?c", "/", &["/abc", "/aéc"], &["/ac", "/abbc", "/a/c"]);
        check("/a*a*a", "/", &["/aaa", "/abaca", "/aaaaaa"], &["/aa", "/aba", "/aab"]);
    }

    #[test]
    fn two_stars_are_any_names() {
        check("/**", "/", &["/", "/a", "/a/b/c"], &[]);
        check("/a/**", "/a", &["/a", "/a/b", "/a/b/c"], &["/", "/b", "/ab"]);
        check("/**/x", "/", &["/x", "/a/x", "/a/x/x"], &["/", "/a", "/x/a"]);
        check(
            "/a/**/b/*",
            "/a",
            &["/a/b/c", "/a/x/b/c", "/a/b/b/b", "/a/x/y/b/c"],
            &["/a/b", "/a/c", "/a/b/c/d"],
        );
        check("/**/a/**", "/", &["/a", "/b/a", "/a/b", "/b/a/c/d"], &["/", "/b", "/b/c"]);
    }

    #[test]
    fn pattern_leads_only_where_something_may_match() {
        let pattern = GlobPattern::parse("/svc/*/addr").expect("a pattern");
        for path in ["/", "/svc", "/svc/a"] {
            assert!(pattern.may_match_below(path) && pattern.is_relevant(path), "{path}");
        }
        for path in ["/other", "/svc/a/addr", "/svc/a/port", "/svc/a/addr/x"] {
            assert!(!pattern.may_match_below(path), "{path}");
        }
        assert!(pattern.is_relevant("/svc/a/addr") && !pattern.is_relevant("/svc/a/port"));
        assert!(GlobPattern::parse("/a/**").expect("a pattern").may_match_below("/a/b/c"));
    }

    #[test]
    fn what_is_no_pattern_is_refused() {
        for text in ["", "a", "/a/", "/a//b", "/a**", "/**a/b", "/a/***", "/a/../b"] {
            assert!(GlobPattern::parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn many_stars_take_no_time() {
        let pattern = format!("/{}b", "*a".repeat(200));
        let name = format!("/{}", "a".repeat(2_000));
        assert!(!GlobPattern::parse(&pattern).expect("a pattern").matches(&name));
        let deep = format!("{}/b", "/**/a".repeat(50));
        let path = "/a".repeat(200);
        assert!(!GlobPattern::parse(&deep).expect("a pattern").matches(&path));
    }
}
