//! The measured figures, one per line, in a file of tab-separated values. Lines that begin with `#`
//! are facts about the run: a name, a colon, and the value.

use std::fs::File;
use std::io::Write;
use std::path::Path;

use zk_bench::Result;

use crate::rows::Cell;

/// The names of the facts that the report reads.
pub const ROUNDS: &str = "rounds";
pub const ROUND_LENGTH: &str = "length of a round";
pub const MACHINE: &str = "machine";
pub const SERVER: &str = "servers";
pub const COMMIT: &str = "commit";
pub const OTHER_CPUS: &str = "CPUs that other work kept busy";
pub const FAILURE: &str = "failed measurement";
/// A reason against publishing the run.
pub const OBJECTION: &str = "not published";

/// Returns the name of the fact that has the ZooKeeper release of a server.
pub fn release_of(server: &str) -> String {
    format!("ZooKeeper of the server `{server}`")
}

/// The file, which is written during the run, so that an interrupted run keeps its figures.
pub struct Sink {
    file: File,
}

impl Sink {
    pub fn create(path: &Path) -> Result<Self> {
        Ok(Self { file: File::create(path)? })
    }

    pub fn fact(&mut self, name: &str, value: &str) -> Result<()> {
        Ok(writeln!(self.file, "# {name}: {}", value.replace('\n', " "))?)
    }

    pub fn figures(
        &mut self,
        cell: &Cell,
        peer: &str,
        round: usize,
        figures: &[(String, f64)],
    ) -> Result<()> {
        for (figure, value) in figures {
            writeln!(self.file, "{cell}\t{peer}\t{round}\t{figure}\t{value}")?;
        }
        Ok(())
    }
}

/// Reads the line that a driver printed, in which names and values alternate. Adds the calls per
/// second, and the CPU time and context switches per call.
pub fn parse_figures(line: &str) -> Result<Vec<(String, f64)>> {
    let words: Vec<&str> = line.split_whitespace().collect();
    let mut figures: Vec<(String, f64)> = vec![];
    for pair in words.chunks(2) {
        let [figure, value] = pair else { return Err(format!("no figures: {line}").into()) };
        figures.push(((*figure).to_owned(), value.parse()?));
    }
    for (quotient, dividend, divisor) in [
        ("rate", "calls", "seconds"),
        ("cpu_us_per_call", "cpu_us", "calls"),
        ("switches_per_call", "switches", "calls"),
    ] {
        let value = |name| figures.iter().find(|(figure, _)| figure == name).map(|found| found.1);
        if let Some((dividend, divisor)) = value(dividend).zip(value(divisor).filter(|v| *v > 0.0))
        {
            figures.push((quotient.to_owned(), dividend / divisor));
        }
    }
    Ok(figures)
}

/// A whole file.
pub struct Run {
    pub facts: Vec<(String, String)>,
    pub records: Vec<Record>,
}

/// One figure of one round.
pub struct Record {
    /// The cell, as text.
    pub cell: String,
    pub peer: String,
    pub figure: String,
    pub value: f64,
}

impl Run {
    pub fn parse(text: &str) -> Self {
        let fact = |line: &str| {
            let (name, value) = line.strip_prefix("# ")?.split_once(": ")?;
            Some((name.to_owned(), value.to_owned()))
        };
        let record = |line: &str| {
            let fields: Vec<&str> = line.split('\t').collect();
            let [cell, peer, _round, figure, value] = fields[..] else { return None };
            let value = value.parse().ok()?;
            Some(Record { cell: cell.into(), peer: peer.into(), figure: figure.into(), value })
        };
        Self {
            facts: text.lines().filter_map(fact).collect(),
            records: text.lines().filter_map(record).collect(),
        }
    }

    pub fn fact(&self, name: &str) -> Option<&str> {
        self.facts.iter().find(|(fact, _)| fact == name).map(|(_, value)| value.as_str())
    }

    /// Returns the spread of a figure over the rounds that have it.
    pub fn spread(&self, cell: &Cell, peer: &str, figure: &str) -> Option<Spread> {
        let cell = cell.to_string();
        let is_wanted = |r: &&Record| r.cell == cell && r.peer == peer && r.figure == figure;
        Spread::of(self.records.iter().filter(is_wanted).map(|record| record.value).collect())
    }

    /// Returns the spread of a figure only if every round has it.
    pub fn complete(&self, cell: &Cell, peer: &str, figure: &str) -> Option<Spread> {
        let rounds: usize = self.fact(ROUNDS)?.parse().ok()?;
        self.spread(cell, peer, figure).filter(|spread| spread.count >= rounds)
    }
}

/// The median, minimum and maximum of several values.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Spread {
    pub median: f64,
    pub min: f64,
    pub max: f64,
    pub count: usize,
}

impl Spread {
    pub fn of(mut values: Vec<f64>) -> Option<Self> {
        values.sort_by(f64::total_cmp);
        let min = *values.first()?;
        let count = values.len();
        let median = f64::midpoint(values[(count - 1) / 2], values[count / 2]);
        Some(Self { median, min, max: values[count - 1], count })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rows::CONNECT;

    fn median(values: &[f64]) -> Option<f64> {
        Spread::of(values.to_vec()).map(|spread| spread.median)
    }

    #[test]
    fn the_median_of_an_odd_count_is_the_middle_value() {
        assert_eq!(median(&[7.0]), Some(7.0));
        assert_eq!(median(&[90.0, 1.0, 4.0, 2.0, 3.0]), Some(3.0));
    }

    #[test]
    fn the_median_of_an_even_count_is_the_mean_of_the_middle_values() {
        assert_eq!(median(&[]), None);
        assert_eq!(median(&[4.0, 2.0]), Some(3.0));
        assert_eq!(median(&[90.0, 1.0, 5.0, 2.0]), Some(3.5));
    }

    #[test]
    fn a_figure_that_a_round_lacks_is_not_complete() {
        let one = format!("# rounds: 2\n{CONNECT}\tours\t1\trate\t10\n");
        assert_eq!(Run::parse(&one).complete(&CONNECT, "ours", "rate"), None);
        let both = Run::parse(&format!("{one}{CONNECT}\tours\t2\trate\t20\n"));
        let spread = Spread { median: 15.0, min: 10.0, max: 20.0, count: 2 };
        assert_eq!(both.complete(&CONNECT, "ours", "rate"), Some(spread));
    }
}
