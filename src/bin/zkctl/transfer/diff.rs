//! Prints the plan of a mirror as the difference of its two sides.

use zookeeper_blocking::Acl;

use super::listing::{Listing, ListingStyle};
use super::plan::Plan;
use super::record::{Origin, same_entries};
use super::report::SkipReport;
use super::selection::{Selection, SelectionArgs};
use super::side::Side;
use super::step::{Goal, Step, Update};
use crate::context::Context;
use crate::failure::Failure;
use crate::output::counted;

/// Fails with [`Failure::No`] if the sides differ.
pub(crate) fn diff(
    context: &Context,
    first: &dyn Side,
    second: &dyn Side,
    selection: SelectionArgs,
    values: bool,
) -> Result<(), Failure> {
    let selection = Selection::new(selection, true, first, second)?;
    selection.note_excluded_roots(context)?;
    for side in [first, second] {
        side.completeness().note_mark(context)?;
        side.nodes_in_doubt().note(context, side.root())?;
    }
    let mut listing = Listing::new(context, first.root(), ListingStyle::Diff { values });
    let mut report = SkipReport::new(context, false);
    let mut spared = 0;
    let mut unstated = UnstatedAcls::default();
    for step in Plan::new(context, first, second, &selection, Goal::Mirror)? {
        let mut step = step?;
        if let Step::Update(update) = &mut step
            && selection.scope.acl
            && first.is_directory()
        {
            unstated.compare(update);
        }
        report.add(&step)?;
        listing.add(&step)?;
        // Only differences are printed, so the verdict is known.
        if context.output.has_reader_left() {
            return Err(Failure::No);
        }
        if let Step::Spare { has_data: false, .. } = step {
            spared += 1;
        }
    }
    report.end(first, second.root())?;
    selection.note_unmatched(context)?;
    if spared > 0 {
        let root = second.root();
        let parents = counted(spared, "parent");
        context.note(format_args!("{root}: only here, {parents} of what is left out"))?;
    }
    if unstated.not_compared > 0 {
        let root = first.root();
        let acls = counted(unstated.not_compared, "ACL");
        context.note(format_args!("{root}: {acls} not compared, since there is no zknode.acl"))?;
    }
    if listing.is_empty() { Ok(()) } else { Err(Failure::No) }
}

/// A directory without `zknode.acl` is a copy of open nodes, or has only the data of a protected
/// subtree. The root of the other side tells which.
#[derive(Default)]
struct UnstatedAcls {
    is_root_open: bool,
    not_compared: usize,
}

impl UnstatedAcls {
    fn compare(&mut self, Update { old, new, changed, .. }: &mut Update) {
        let is_open = same_entries(&old.acl, &[Acl::open()]);
        if old.path.is_empty() {
            self.is_root_open = is_open;
        }
        if is_open || new.acl_origin != Origin::Unknown {
            return;
        }
        if self.is_root_open {
            new.acl = vec![Acl::open()];
            changed.acl = true;
        } else {
            self.not_compared += 1;
        }
    }
}
