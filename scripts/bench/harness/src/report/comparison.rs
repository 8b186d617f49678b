//! The figures of each library in a row, and how this crate compares with the best other one.

use super::rounded;
use crate::peers::{LIBRARIES, Library, OTHER_LANGUAGES, OTHER_RUST, OURS};
use crate::record::{Run, Spread};
use crate::rows::Cell;

/// Returns a figure of the fastest variant of a library.
pub(super) fn figure(run: &Run, cell: &Cell, library: &Library, name: &str) -> Option<Spread> {
    let rate = |peer: &str| run.complete(cell, peer, "rate").map_or(0.0, |rate| rate.median);
    let measured = library.peers.iter().filter(|peer| run.complete(cell, peer, name).is_some());
    run.complete(cell, measured.max_by(|a, b| rate(a).total_cmp(&rate(b)))?, name)
}

/// Returns the rate of the fastest of these libraries.
pub(super) fn best(run: &Run, cell: &Cell, libraries: &[Library]) -> Option<Spread> {
    let rates = libraries.iter().filter_map(|library| figure(run, cell, library, "rate"));
    rates.max_by(|a, b| a.median.total_cmp(&b.median))
}

/// Returns the text for a figure that none of these libraries has.
pub(super) fn missing(cell: &Cell, libraries: &[Library]) -> String {
    let is_for = libraries.iter().flat_map(|library| library.peers).any(|peer| cell.is_for(peer));
    if is_for { "failed" } else { "–" }.to_owned()
}

/// Compares this crate's rate with the best of all other libraries.
pub(super) fn standing(run: &Run, cell: &Cell) -> String {
    let others = best(run, cell, &[OTHER_RUST, OTHER_LANGUAGES].concat());
    match (figure(run, cell, &OURS, "rate"), others) {
        (Some(ours), Some(other)) => {
            format!("{}× ({})", rounded(ours.median / other.median), verdict(ours, other))
        }
        _ => missing(cell, &LIBRARIES),
    }
}

/// The rule of [`verdict`], for the page.
pub(super) const VERDICT_RULE: &str = "\
Before rounding, \"behind\" is a ratio below 0.9, and \"ahead\" a ratio above 1.1 if this crate's median
  also exceeds the other client's best round. Everything else is \"level\".";

fn verdict(ours: Spread, other: Spread) -> &'static str {
    let ratio = ours.median / other.median;
    if ratio < 0.9 {
        "behind"
    } else if ratio > 1.1 && ours.median > other.max {
        "ahead"
    } else {
        "level"
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rows::MAIN;

    #[test]
    fn a_lead_within_the_noise_is_level() {
        let other = |max| Spread { median: 100.0, min: 90.0, max, count: 5 };
        let ours = |median| Spread { median, ..other(200.0) };
        assert_eq!(verdict(ours(85.0), other(101.0)), "behind");
        assert_eq!(verdict(ours(105.0), other(101.0)), "level");
        assert_eq!(verdict(ours(130.0), other(140.0)), "level");
        assert_eq!(verdict(ours(130.0), other(120.0)), "ahead");
    }

    #[test]
    fn the_fastest_variant_of_any_library_sets_the_standing() {
        let cell = &MAIN[0];
        let rates = [("ours", 50), ("kezhuw-mt", 40), ("kezhuw-ct", 100), ("java", 60)];
        let lines = rates.map(|(peer, rate)| format!("{cell}\t{peer}\t1\trate\t{rate}\n"));
        let run = Run::parse(&format!("# rounds: 1\n{}", lines.concat()));
        assert_eq!(standing(&run, cell), "0.50× (behind)");
    }
}
