//! A text of any size in a pane: its rows, and how far it is scrolled.

use std::ops::Range;

use ratatui::style::Style;
use ratatui::text::Span;

/// Wraps its text once for each width, so that drawing costs only as much as is visible.
#[derive(Default)]
pub(super) struct Pager {
    text: String,
    rows: Vec<Range<usize>>,
    /// The width of the rows. `None` if the text is out of date.
    width: Option<usize>,
    /// The first row on the screen.
    first_row: usize,
    /// Whether the last page is shown, however the text and the pane change.
    is_at_end: bool,
    /// The height of the pane when it was last drawn.
    height: usize,
}

impl Pager {
    pub(super) fn has_text_for(&self, width: usize) -> bool {
        self.width == Some(width)
    }

    /// Marks the text as out of date, and keeps the scroll position.
    pub(super) fn invalidate(&mut self) {
        self.width = None;
    }

    /// Sets and wraps the text, which must have no control characters except line endings.
    pub(super) fn set_text(&mut self, text: String, width: usize) {
        self.rows.clear();
        let mut start = 0;
        for line in text.split_inclusive('\n') {
            self.wrap(line.trim_end_matches(['\r', '\n']), start, width.max(1));
            start += line.len();
        }
        self.text = text;
        self.width = Some(width);
    }

    /// Adds the rows of a line that begins at `start` in the text.
    fn wrap(&mut self, line: &str, mut start: usize, width: usize) {
        let mut end = start;
        let mut used_columns = 0;
        let mut add = |bytes: usize, columns: usize| {
            if used_columns > 0 && used_columns + columns > width {
                self.rows.push(start..end);
                start = end;
                used_columns = 0;
            }
            end += bytes;
            used_columns += columns;
        };
        if line.is_ascii() {
            line.as_bytes().chunks(width).for_each(|row| add(row.len(), row.len()));
        } else {
            for grapheme in Span::raw(line).styled_graphemes(Style::new()) {
                let symbol = grapheme.symbol;
                match Span::raw(symbol).width() {
                    columns if columns <= width => add(symbol.len(), columns),
                    // A grapheme can combine any number of characters, so split it if it is wider
                    // than the pane.
                    _ => symbol.chars().for_each(|ch| add(ch.len_utf8(), 2)),
                }
            }
        }
        self.rows.push(start..end);
    }

    pub(super) fn scroll(&mut self, rows: isize) {
        self.first_row = self.first_visible().saturating_add_signed(rows);
        self.is_at_end = false;
    }

    pub(super) fn go_to_start(&mut self) {
        self.first_row = 0;
        self.is_at_end = false;
    }

    pub(super) fn go_to_end(&mut self) {
        self.is_at_end = true;
    }

    fn first_visible(&self) -> usize {
        if self.is_at_end {
            self.rows.len().saturating_sub(self.height)
        } else {
            self.first_row.min(self.rows.len().saturating_sub(1))
        }
    }

    /// Whether more rows follow the last [`window`](Self::window).
    pub(super) fn has_more_rows(&self) -> bool {
        self.first_visible() + self.height < self.rows.len()
    }

    /// The rows on the screen.
    pub(super) fn window(&mut self, height: usize) -> Vec<&str> {
        self.height = height;
        let rows = self.rows.iter().skip(self.first_visible()).take(height);
        rows.filter_map(|row| self.text.get(row.clone())).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::Pager;

    fn pager(text: &str, width: usize) -> Pager {
        let mut pager = Pager::default();
        pager.set_text(text.into(), width);
        pager
    }

    #[test]
    fn lines_wrap_by_their_columns() {
        let mut pager = pager("abcdefg\r\n\n日本語e\u{301}x\n", 3);
        assert_eq!(pager.window(9), ["abc", "def", "g", "", "日", "本", "語e\u{301}", "x"]);
    }

    #[test]
    fn rows_have_the_whole_line_at_any_width() {
        let line = "a日❤\u{fe0f}".repeat(9) + &"\u{1100}".repeat(99);
        for width in 0..9 {
            assert_eq!(pager(&line, width).window(999).concat(), line);
        }
    }

    #[test]
    fn each_of_many_rows_can_be_reached() {
        let mut pager = pager(&("\n".repeat(70_000) + "a\nb\nc"), 9);
        pager.go_to_end();
        assert_eq!(pager.window(3), ["a", "b", "c"]);
        assert_eq!(pager.window(2), ["b", "c"], "the end stays in a smaller pane");
        pager.scroll(-1);
        assert_eq!(pager.window(2), ["a", "b"]);
        pager.scroll(99);
        assert_eq!(pager.window(2), ["c"]);
        pager.go_to_start();
        pager.scroll(70_000);
        assert_eq!(pager.window(1), ["a"]);
    }
}
