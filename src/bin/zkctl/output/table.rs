//! Tables with aligned columns.

use std::fmt::Display;

use serde::Serialize;

use super::Output;
use crate::failure::Failure;

/// A record that has a line in a table.
pub(crate) trait Row<const N: usize>: Serialize {
    fn cells(&self) -> [String; N];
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
        let rows: Vec<_> = records.iter().map(|record| (record, record.cells())).collect();
        let mut widths = headings.map(|heading| heading.trim_start().len());
        for (_, cells) in &rows {
            for (width, cell) in widths.iter_mut().zip(cells) {
                *width = cell.chars().count().max(*width);
            }
        }
        let line = |cells: [&str; N]| {
            let mut line = String::new();
            for ((cell, heading), width) in cells.into_iter().zip(headings).zip(widths) {
                let is_number = heading.starts_with(' ');
                if is_number {
                    line += &format!("{cell:>width$}  ");
                } else {
                    line += &format!("{cell:<width$}  ");
                }
            }
            line.truncate(line.trim_end().len());
            line
        };
        if self.is_text() {
            self.bytes(format!("{}\n", line(headings.map(str::trim_start))).as_bytes())?;
        }
        for (record, cells) in rows {
            self.record(record, line(cells.each_ref().map(String::as_str)))?;
        }
        Ok(())
    }
}

/// Formats an optional value for a cell, with `-` for `None`.
pub(crate) fn or_dash(value: Option<impl Display>) -> String {
    value.map_or_else(|| "-".into(), |value| value.to_string())
}
