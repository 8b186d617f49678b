//! Tells the sides of a plan below which nodes they need not read.

use std::panic::RefUnwindSafe;
use std::sync::{Arc, Mutex, PoisonError};

use zookeeper_blocking::{Client, Walk};

use super::record::is_below;
use crate::text::pattern::PatternSet;

/// Takes a path below the root.
pub(crate) type PathTest = Arc<dyn Fn(&str) -> bool + Send + Sync + RefUnwindSafe>;

/// Shared by a plan and its readers. It only saves work: the plan drops what was read anyway.
#[derive(Clone, Default)]
pub(crate) struct Pruning {
    /// The patterns of the command line, which a reader can apply ahead of the plan.
    patterns: Arc<PatternSet>,
    /// The patterns that the target stores, and where it has something. There, an excluded node is
    /// still compared.
    stored: Option<(Arc<PatternSet>, PathTest)>,
    /// The path that the plan has skipped last, for any reason.
    skipped: Arc<Mutex<Option<String>>>,
}

impl Pruning {
    pub(super) fn new(patterns: PatternSet) -> Self {
        Self { patterns: patterns.into(), ..Self::default() }
    }

    pub(super) fn with_stored(self, patterns: PatternSet, may_have: PathTest) -> Self {
        Self { stored: Some((patterns.into(), may_have)), ..self }
    }

    pub(super) fn skip(&self, path: &str) {
        *self.skipped.lock().unwrap_or_else(PoisonError::into_inner) = Some(path.to_owned());
    }

    /// Returns a walk over the subtree at `root` that reads only what is needed.
    pub(super) fn walk(self, client: &Client, root: &str) -> Walk {
        let root_len = root.trim_end_matches('/').len();
        let is_pruned =
            move |path: &str| path.get(root_len..).is_some_and(|below| self.contains(below));
        client.walk(root).prune(is_pruned)
    }

    /// Whether no children are needed of the node at this path below the root.
    pub(super) fn contains(&self, path: &str) -> bool {
        let skipped = self.skipped.lock().unwrap_or_else(PoisonError::into_inner);
        skipped.as_ref().is_some_and(|skipped| path == skipped || is_below(path, skipped))
            || self.patterns.matches(path)
            || self
                .stored
                .as_ref()
                .is_some_and(|(patterns, may_have)| patterns.matches(path) && !may_have(path))
    }
}
