//! Shortens a text that is too wide, and marks the cut. Without the mark, a part of a number would
//! look like another number.

use ratatui::text::{Line, Span};

/// Stands for what is not shown. It is one column wide.
pub(super) const MARK: &str = "…";

/// Cuts off the end of a line that has more than `width` columns.
pub(super) fn keep_start(mut line: Line<'_>, width: usize) -> Line<'_> {
    if line.width() <= width {
        return line;
    }
    let mut left = width.saturating_sub(1);
    for span in std::mem::take(&mut line.spans) {
        if span.width() > left {
            let text = &*span.content;
            let starts = text.char_indices().filter_map(|(end, _)| text.get(..end));
            let fitting = starts.take(left + 1).take_while(|start| columns(start) <= left);
            let start = fitting.last().unwrap_or_default();
            line.push_span(Span::styled(format!("{start}{MARK}"), span.style));
            break;
        }
        left -= span.width();
        line.push_span(span);
    }
    line
}

/// Cuts off the start of a text that has more than `width` columns. This suits paths and names,
/// which differ at their ends.
pub(super) fn keep_end(text: &str, width: usize) -> String {
    if columns(text) <= width {
        return text.to_owned();
    }
    let ends = text.char_indices().rev().filter_map(|(start, _)| text.get(start..));
    let fitting = ends.take(width).take_while(|end| columns(end) < width);
    format!("{MARK}{}", fitting.last().unwrap_or_default())
}

pub(super) fn columns(text: &str) -> usize {
    Span::raw(text).width()
}

#[cfg(test)]
mod tests {
    use ratatui::text::Line;

    use super::{MARK, columns, keep_end, keep_start};

    #[test]
    fn text_fits_any_width_and_has_a_mark_unless_it_is_whole() {
        let line = Line::from_iter(["ab", "日本e\u{301}", "", "cd"]);
        let whole = line.to_string();
        for width in 1..12 {
            let start = keep_start(line.clone(), width).to_string();
            let end = keep_end(&whole, width);
            assert!(columns(&start) <= width && columns(&end) <= width, "{start} {end}");
            if width < line.width() {
                assert!(whole.starts_with(start.strip_suffix(MARK).unwrap()));
                assert!(whole.ends_with(end.strip_prefix(MARK).unwrap()));
            } else {
                assert_eq!([&start, &end], [&whole; 2]);
            }
        }
    }
}
