//! Prints the steps of a plan as lines, for `diff` and for dry runs.

use std::collections::HashSet;
use std::rc::Rc;

use serde::Serialize;

use super::record::place;
use super::spool::Spool;
use super::step::{SkipReason, Step, Update};
use crate::context::Context;
use crate::failure::Failure;
use crate::nodes::acl::AclList;
use crate::output::{AnsiColor, shortened};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ListingStyle {
    /// `+` is created, and `-` is deleted.
    DryRun,
    /// `-` is only in the source, and `+` only in the target. With `values`, what differs follows
    /// in the lines below.
    Diff { values: bool },
}

pub(super) struct Listing<'a> {
    context: &'a Context,
    root: &'a str,
    style: ListingStyle,
    /// A surplus subtree is printed with the parents first, once it is known which of them stay.
    surplus: Spool,
    /// How many of the surplus nodes wait for `Delete` or `Spare`.
    undecided: usize,
    spared: HashSet<String>,
    is_empty: bool,
}

#[derive(Serialize)]
struct Difference {
    path: String,
    change: &'static str,
    /// What differs, if both subtrees have the node.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    fields: Vec<&'static str>,
}

#[derive(Clone, Copy)]
enum Sign {
    Added,
    Removed,
    Changed,
}

impl<'a> Listing<'a> {
    pub(super) fn new(context: &'a Context, root: &'a str, style: ListingStyle) -> Self {
        Self {
            context,
            root,
            style,
            surplus: Spool::default(),
            undecided: 0,
            spared: HashSet::new(),
            is_empty: true,
        }
    }

    pub(super) fn add(&mut self, step: &Step) -> Result<(), Failure> {
        let is_diff = self.style != ListingStyle::DryRun;
        match step {
            Step::Create(_) | Step::Skip { reason: SkipReason::Occupied, .. } if is_diff => {
                self.print(Sign::Removed, step.path(), Vec::new(), "")
            }
            Step::Skip { path, reason: SkipReason::Outdated, .. } if is_diff => {
                self.print(Sign::Changed, path, vec!["data"], " (data)")
            }
            Step::Create(new) => self.print(Sign::Added, &new.path, Vec::new(), ""),
            Step::Update(update) if update.changed.any() => self.print_update(update),
            Step::Surplus(path) => {
                self.undecided += 1;
                self.surplus.push(path)
            }
            Step::Delete(_) => self.count_decision(),
            Step::Spare { has_data: true, .. } if is_diff => self.count_decision(),
            Step::Spare { path, .. } => {
                self.spared.insert(path.clone());
                self.count_decision()
            }
            Step::Update(_) | Step::Skip { .. } => Ok(()),
        }
    }

    /// Whether no line was printed.
    pub(super) fn is_empty(&self) -> bool {
        self.is_empty
    }

    fn count_decision(&mut self) -> Result<(), Failure> {
        self.undecided = self.undecided.saturating_sub(1);
        if self.undecided > 0 {
            return Ok(());
        }
        let sign = if self.style == ListingStyle::DryRun { Sign::Removed } else { Sign::Added };
        for line in Rc::new(std::mem::take(&mut self.surplus)).lines() {
            let (_, path) = line?;
            if !self.spared.remove(&path) {
                self.print(sign, &path, Vec::new(), "")?;
            }
        }
        Ok(())
    }

    fn print_update(&mut self, Update { old, new, changed, .. }: &Update) -> Result<(), Failure> {
        let mut details = String::new();
        if self.style == (ListingStyle::Diff { values: true }) {
            let mut add = |first, second| details += &format!("\n    - {first}\n    + {second}");
            if changed.data {
                add(shortened(new.bytes()), shortened(old.bytes()));
            }
            if changed.acl {
                add(AclList::text(&new.acl), AclList::text(&old.acl));
            }
        } else {
            details = format!(" ({})", changed.names().join(", "));
        }
        self.print(Sign::Changed, &new.path, changed.names(), &details)
    }

    fn print(
        &mut self,
        sign: Sign,
        path: &str,
        fields: Vec<&'static str>,
        details: &str,
    ) -> Result<(), Failure> {
        let (symbol, color, change) = match sign {
            Sign::Added => ('+', AnsiColor::Green, "added"),
            Sign::Removed => ('-', AnsiColor::Red, "removed"),
            Sign::Changed => ('~', AnsiColor::Yellow, "changed"),
        };
        self.is_empty = false;
        let path = place(self.root, path);
        let text = self.context.output.paint(color, format_args!("{symbol} {path}")) + details;
        self.context.output.record(&Difference { path, change, fields }, text)
    }
}
