//! The measured figures, one per line, in a file of tab-separated values. Lines that begin with `#`
//! describe the run: a name, a colon, and the value.

use std::fs::File;
use std::io::Write;
use std::path::Path;

use zk_bench::Result;

use crate::compare::peers::Peer;
use crate::compare::rows::Cell;

/// One figure.
#[derive(Clone, Debug)]
pub struct Record {
    /// The cell, as text.
    pub cell: String,
    pub peer: String,
    pub round: usize,
    pub figure: String,
    pub value: f64,
}

impl Record {
    pub fn new(cell: &Cell, peer: &Peer, round: usize, figure: &str, value: f64) -> Self {
        let (cell, peer) = (cell.to_string(), peer.name.clone());
        Self { cell, peer, round, figure: figure.to_owned(), value }
    }

    fn parse(line: &str) -> Option<Self> {
        let mut fields = line.split('\t');
        let mut next = || fields.next().map(str::to_owned);
        Some(Self {
            cell: next()?,
            peer: next()?,
            round: next()?.parse().ok()?,
            figure: next()?,
            value: next()?.parse().ok()?,
        })
    }
}

/// The file, which is written during the run, so that an interrupted run keeps its figures.
pub struct Sink {
    file: File,
}

impl Sink {
    pub fn create(path: &Path) -> Result<Self> {
        Ok(Self { file: File::create(path)? })
    }

    pub fn facts(&mut self, facts: &[(String, String)]) -> Result<()> {
        for (name, value) in facts {
            writeln!(self.file, "# {name}: {value}")?;
        }
        Ok(())
    }

    pub fn put(&mut self, record: &Record) -> Result<()> {
        let Record { cell, peer, round, figure, value } = record;
        writeln!(self.file, "{cell}\t{peer}\t{round}\t{figure}\t{value}")?;
        Ok(())
    }

    /// Adds the line that a driver printed: names and values alternate.
    pub fn line(&mut self, cell: &Cell, peer: &Peer, round: usize, line: &str) -> Result<()> {
        let words: Vec<&str> = line.split_whitespace().collect();
        for pair in words.chunks(2) {
            let [figure, value] = pair else { return Err(format!("no figures: {line}").into()) };
            self.put(&Record::new(cell, peer, round, figure, value.parse()?))?;
        }
        Ok(())
    }
}

/// A whole file.
pub struct Run {
    pub facts: Vec<(String, String)>,
    records: Vec<Record>,
}

/// The median, minimum and maximum of the rounds.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Spread {
    pub median: f64,
    pub least: f64,
    pub most: f64,
}

impl Spread {
    pub fn of(mut values: Vec<f64>) -> Option<Self> {
        values.sort_by(f64::total_cmp);
        let (&least, &most) = (values.first()?, values.last()?);
        Some(Self { median: values[values.len() / 2], least, most })
    }
}

impl Run {
    pub fn read(path: &Path) -> Result<Self> {
        let text = std::fs::read_to_string(path)?;
        let fact = |line: &str| {
            let (name, value) = line.strip_prefix("# ")?.split_once(": ")?;
            Some((name.to_owned(), value.to_owned()))
        };
        let facts = text.lines().filter_map(fact).collect();
        let records = text.lines().filter_map(Record::parse).collect();
        Ok(Self { facts, records })
    }

    /// Returns the run without the clients whose names begin with `name`.
    pub fn without(&self, name: &str) -> Self {
        let facts = self.facts.iter().filter(|(fact, _)| !fact.starts_with(name));
        let records = self.records.iter().filter(|record| !record.peer.starts_with(name));
        Self { facts: facts.cloned().collect(), records: records.cloned().collect() }
    }

    /// Whether a client other than this crate's has a figure for the cell.
    pub fn has_others(&self, cell: &Cell) -> bool {
        let key = cell.to_string();
        self.records.iter().any(|record| record.cell == key && record.peer != "ours")
    }

    pub fn has(&self, cell: &Cell) -> bool {
        let key = cell.to_string();
        self.records.iter().any(|record| record.cell == key)
    }

    /// Returns a measured figure, or one derived from them: `rate` (calls per second), `cpu`
    /// (microseconds per call), `per_call_switches`.
    pub fn spread(&self, cell: &Cell, peer: &str, figure: &str) -> Option<Spread> {
        let of = |figure| self.values(cell, peer, figure);
        let values = match figure {
            "rate" => self.rates(cell, peer),
            "cpu" => quotients(&of("cpu_us"), &of("calls")),
            "per_call_switches" => quotients(&of("switches"), &of("calls")),
            _ => of(figure),
        };
        Spread::of(values.into_iter().map(|(_, value)| value).collect())
    }

    /// Divides two rates, each of a cell and a client, within each round. The speed of a shared
    /// machine changes from one round to the next.
    pub fn ratio(&self, over: (&Cell, &str), under: (&Cell, &str)) -> Option<Spread> {
        let ratios = quotients(&self.rates(over.0, over.1), &self.rates(under.0, under.1));
        Spread::of(ratios.into_iter().map(|(_, ratio)| ratio).collect())
    }

    fn rates(&self, cell: &Cell, peer: &str) -> Vec<(usize, f64)> {
        quotients(&self.values(cell, peer, "calls"), &self.values(cell, peer, "seconds"))
    }

    /// The median, which the tables show.
    pub fn median(&self, cell: &Cell, peer: &str, figure: &str) -> Option<f64> {
        self.spread(cell, peer, figure).map(|spread| spread.median)
    }

    /// Returns a measured figure of each round.
    pub fn values(&self, cell: &Cell, peer: &str, figure: &str) -> Vec<(usize, f64)> {
        let key = cell.to_string();
        let of =
            |record: &&Record| record.cell == key && record.peer == peer && record.figure == figure;
        self.records.iter().filter(of).map(|record| (record.round, record.value)).collect()
    }
}

/// Divides the values of the same rounds.
fn quotients(over: &[(usize, f64)], under: &[(usize, f64)]) -> Vec<(usize, f64)> {
    let of = |&(round, over): &(usize, f64)| {
        let &(_, under) = under.iter().find(|(other, _)| *other == round)?;
        (under > 0.0).then_some((round, over / under))
    };
    over.iter().filter_map(of).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ratio_is_the_median_of_those_of_the_rounds() {
        let cell = Cell { server: "real", work: "lock", n: 1, size: 0 };
        let calls = [("a", [10, 40, 90]), ("b", [5, 40, 30])];
        let rounds = calls.iter().flat_map(|(peer, all)| (1..).zip(all).map(move |it| (peer, it)));
        let lines = rounds.flat_map(|(peer, (round, calls))| {
            [("calls", *calls), ("seconds", 1)]
                .map(|(figure, value)| format!("{cell}\t{peer}\t{round}\t{figure}\t{value}"))
        });
        let run =
            Run { facts: vec![], records: lines.filter_map(|it| Record::parse(&it)).collect() };
        let wanted = Spread { median: 2.0, least: 1.0, most: 3.0 };
        assert_eq!(run.ratio((&cell, "a"), (&cell, "b")), Some(wanted));
    }
}
