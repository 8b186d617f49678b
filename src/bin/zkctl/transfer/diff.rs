//! Prints the plan of a mirror as the difference of its two sides.

use super::listing::{Listing, ListingStyle};
use super::plan::Plan;
use super::report::SkipReport;
use super::selection::{Selection, SelectionArgs};
use super::side::Side;
use super::step::{Goal, Step};
use crate::context::Context;
use crate::failure::Failure;
use crate::output::counted;

/// Fails with [`Failure::No`] if a mirror of `first` would change `second`.
pub(crate) fn diff(
    context: &Context,
    first: &dyn Side,
    second: &dyn Side,
    selection: SelectionArgs,
    values: bool,
) -> Result<(), Failure> {
    let selection = Selection::new(context, selection, true, first, second)?;
    first.completeness().note_mark(context)?;
    second.completeness().note_mark(context)?;
    let mut listing = Listing::new(context, first.root(), ListingStyle::Diff { values });
    let mut report = SkipReport::new(context);
    let mut spared = 0;
    for step in Plan::new(context, first, second, &selection, Goal::Mirror)? {
        let step = step?;
        report.add(&step)?;
        listing.add(&step)?;
        if let Step::Spare(_) = step {
            spared += 1;
        }
    }
    report.end(first.root(), second.root())?;
    selection.note_unmatched(context)?;
    if spared > 0 {
        let root = second.root();
        let parents = counted(spared, "parent");
        context.note(format_args!("{root}: only here, {parents} of what is left out"))?;
    }
    if listing.is_empty() { Ok(()) } else { Err(Failure::No) }
}
