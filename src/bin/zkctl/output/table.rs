//! Tables with aligned columns.

use std::fmt::Display;

use serde::Serialize;

use super::Output;
use crate::failure::Failure;

/// A record that has a line in a table.
pub(crate) trait Row<const N: usize>: Serialize {
    fn cells(&self) -> [String; N];
}

/// A table that is printed in parts. A column is as wide as its longest cell so far.
pub(crate) struct Table<'a, const N: usize> {
    output: &'a Output,
    headings: [&'a str; N],
    widths: [usize; N],
    has_begun: bool,
}

impl Output {
    /// Prints records below headings, in columns as wide as their longest cell; with `--json` or
    /// `--format`, only the records. A heading that starts with a space marks a column of numbers,
    /// which is right-aligned.
    pub(crate) fn table<const N: usize>(
        &self,
        headings: [&str; N],
        records: &[impl Row<N>],
    ) -> Result<(), Failure> {
        self.begin_table(headings).print(records)
    }

    /// Like [`table`](Self::table), for more records than should be in memory. Prints nothing yet.
    pub(crate) fn begin_table<'a, const N: usize>(
        &'a self,
        headings: [&'a str; N],
    ) -> Table<'a, N> {
        let widths = headings.map(|heading| heading.trim_start().len());
        Table { output: self, headings, widths, has_begun: false }
    }
}

impl<const N: usize> Table<'_, N> {
    pub(crate) fn print(&mut self, records: &[impl Row<N>]) -> Result<(), Failure> {
        let rows: Vec<_> = records.iter().map(|record| (record, record.cells())).collect();
        for (_, cells) in &rows {
            for (width, cell) in self.widths.iter_mut().zip(cells) {
                *width = cell.chars().count().max(*width);
            }
        }
        if self.output.is_text() && !self.has_begun {
            let headings = self.line(self.headings.map(str::trim_start));
            self.output.bytes(format!("{headings}\n").as_bytes())?;
        }
        self.has_begun = true;
        for (record, cells) in rows {
            self.output.record(record, self.line(cells.each_ref().map(String::as_str)))?;
        }
        Ok(())
    }

    fn line(&self, cells: [&str; N]) -> String {
        let mut line = String::new();
        for ((cell, heading), width) in cells.into_iter().zip(self.headings).zip(self.widths) {
            let is_number = heading.starts_with(' ');
            if is_number {
                line += &format!("{cell:>width$}  ");
            } else {
                line += &format!("{cell:<width$}  ");
            }
        }
        line.truncate(line.trim_end().len());
        line
    }
}

/// Formats an optional value for a cell, with `-` for `None`.
pub(crate) fn or_dash(value: Option<impl Display>) -> String {
    value.map_or_else(|| "-".into(), |value| value.to_string())
}
