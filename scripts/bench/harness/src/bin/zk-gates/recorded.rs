//! A count, its line in `recorded.txt`, and its comparison with the recorded count.

use std::fmt;

use crate::Result;

/// The only kind of gate that has a margin.
pub const INSTRUCTIONS: &str = "instructions";

/// The share by which another compiler or libc may move a count of instructions.
const MARGIN: f64 = 0.05;

/// The count of one gate.
#[derive(Debug, PartialEq)]
pub struct Figure {
    pub name: String,
    /// Per call, rounded to hundredths.
    pub value: f64,
}

impl Figure {
    pub fn new(kind: &str, subject: &str, count: u64, calls: u64) -> Self {
        let value = (count as f64 * 100.0 / calls as f64).round() / 100.0;
        Self { name: format!("{kind}/{subject}"), value }
    }

    /// A lower count fails too. Otherwise a broken counter would pass, and a gain could be lost
    /// again unnoticed.
    pub fn passes(&self, recorded: f64) -> bool {
        let margin = if self.name.starts_with(INSTRUCTIONS) { MARGIN } else { 0.0 };
        (self.value - recorded).abs() <= recorded * margin
    }
}

impl fmt::Display for Figure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:28} {:9.2}", self.name, self.value)
    }
}

/// Parses the text of `recorded.txt`.
pub fn parse(text: &str) -> Result<Vec<Figure>> {
    let figure = |line: &str| {
        let (name, value) = line.split_once(' ').ok_or_else(|| format!("no count in: {line}"))?;
        Ok(Figure { name: name.to_owned(), value: value.trim().parse()? })
    };
    text.lines().filter(|line| !line.starts_with('#')).map(figure).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn instructions_may_differ_by_the_margin() {
        let passes = |count| Figure::new(INSTRUCTIONS, "cut", count, 1).passes(200.0);
        assert_eq!([0, 189, 190, 210, 211].map(passes), [false, false, true, true, false]);
    }

    #[test]
    fn other_counts_must_be_equal_to_a_hundredth() {
        let passes = |count| Figure::new("allocations", "get", count, 1_000).passes(1.03);
        assert_eq!([1_024, 1_026, 1_034, 1_036].map(passes), [false, true, true, false]);
    }

    #[test]
    fn a_recorded_figure_is_read_as_it_was_counted() {
        for count in 0..2_000 {
            let figure = Figure::new("allocations", "get", count, 310);
            assert_eq!(parse(&format!("# A comment\n{figure}\n")).unwrap(), [figure]);
        }
    }
}
