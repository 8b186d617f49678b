//! Writes the page, the plot and the README's figures of a run, and decides whether they are
//! published.

mod comparison;
mod page;
mod plot;
mod tables;

use std::fs;
use std::path::Path;

use zk_bench::Result;

use crate::place::HOME;
use crate::record::{self, Run};
use crate::rows::{self, grouped};

/// A run is not published if other processes kept more CPUs busy than this, on average.
pub const MAX_OTHER_CPUS: f64 = 0.1;

const BEGIN: &str = "<!-- figures: begin -->\n";
const END: &str = "<!-- figures: end -->";

/// Writes the report beside the file of figures, and into the repository if nothing objects.
pub fn write(file: &Path) -> Result<()> {
    let run = Run::parse(&fs::read_to_string(file)?);
    let directory = file.parent().ok_or("the file has no directory")?;
    save(&directory.join("tables.md"), &tables::all(&run))?;
    let has_row = |cell: &rows::Cell| run.records.iter().any(|r| r.cell == cell.to_string());
    if rows::published().iter().all(has_row) {
        save_results(&run, directory)?;
        save(&directory.join("README-figures.md"), &page::readme(&run))?;
    }

    let objections = objections(&run);
    if !objections.is_empty() {
        eprintln!("RESULTS.md, RESULTS.svg and README.md are NOT changed by this run:");
        objections.iter().for_each(|reason| eprintln!("  - {reason}"));
        return Ok(());
    }
    let home = Path::new(HOME).canonicalize()?;
    save_results(&run, &home)?;
    let readme = home.join("../../README.md").canonicalize()?;
    save(&readme, &replace_figures(&fs::read_to_string(&readme)?, &page::readme(&run))?)
}

/// Returns the reasons against publishing a run.
fn objections(run: &Run) -> Vec<String> {
    let recorded = run.facts.iter().filter(|(name, _)| name == record::OBJECTION);
    let mut reasons: Vec<String> = recorded.map(|(_, reason)| reason.clone()).collect();
    reasons.dedup();
    match run.fact(record::OTHER_CPUS).and_then(|cpus| cpus.parse::<f64>().ok()) {
        None => reasons.push("it did not finish".to_owned()),
        Some(cpus) if cpus > MAX_OTHER_CPUS => {
            reasons
                .push(format!("other work kept {cpus} CPUs busy; the limit is {MAX_OTHER_CPUS}"));
        }
        Some(_) => {}
    }
    reasons
}

fn replace_figures(readme: &str, figures: &str) -> Result<String> {
    let missing = "README.md lacks the markers of the figures";
    let (before, rest) = readme.split_once(BEGIN).ok_or(missing)?;
    let (_, after) = rest.split_once(END).ok_or(missing)?;
    Ok(format!("{before}{BEGIN}{figures}{END}{after}"))
}

fn save_results(run: &Run, directory: &Path) -> Result<()> {
    save(&directory.join("RESULTS.md"), &page::results(run))?;
    save(&directory.join("RESULTS.svg"), &plot::draw(run))
}

pub fn save(file: &Path, text: &str) -> Result<()> {
    fs::write(file, text)?;
    eprintln!("wrote {}", file.display());
    Ok(())
}

/// Returns a table in Markdown, with all columns but the first aligned to the right.
pub fn table(head: &[&str], rows: impl IntoIterator<Item = Vec<String>>) -> String {
    let lines: String = rows.into_iter().map(|row| format!("| {} |\n", row.join(" | "))).collect();
    format!("| {} |\n|---|{}\n{lines}", head.join(" | "), "--:|".repeat(head.len() - 1))
}

/// Rounds to two significant digits, since the rounds of a run agree in no more.
fn rounded(value: f64) -> String {
    if value < 0.995 {
        return format!("{value:.2}");
    }
    if value < 9.95 {
        return format!("{value:.1}");
    }
    let unit = 10_f64.powf(value.log10().floor() - 1.0).max(1.0);
    grouped(((value / unit).round() * unit) as usize)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_finished_run_on_a_quiet_machine_without_objections_is_published() {
        let reasons = |text: String| objections(&Run::parse(&text));
        let load = |cpus| format!("# {}: {cpus}\n", record::OTHER_CPUS);
        assert_eq!(reasons(load(0.02)), [""; 0]);
        assert_eq!(reasons(load(0.5)), ["other work kept 0.5 CPUs busy; the limit is 0.1"]);
        assert_eq!(reasons(String::new()), ["it did not finish"]);
        assert_eq!(reasons(format!("# {}: dirty\n{}", record::OBJECTION, load(0.0))), ["dirty"]);
    }

    #[test]
    fn only_the_text_between_the_markers_is_replaced() {
        let readme = |figures| format!("before\n{BEGIN}{figures}{END}\nafter\n");
        assert_eq!(replace_figures(&readme("old\n"), "new\n").unwrap(), readme("new\n"));
        assert!(replace_figures(&format!("{END}\n{BEGIN}"), "new\n").is_err());
    }

    #[test]
    fn figures_have_two_significant_digits() {
        let shown = [0.456, 0.999, 4.56, 9.97, 45.6, 456.0, 61_480.0, 99_600.0].map(rounded);
        assert_eq!(shown, ["0.46", "1.0", "4.6", "10", "46", "460", "61,000", "100,000"]);
    }
}
