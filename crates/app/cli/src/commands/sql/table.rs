//! Tables that fit the terminal: long cells continue in the next line.
use terminal::visible;
use unicode_width::{UnicodeWidthChar, UnicodeWidthStr};

/// Between two columns.
const COLUMN_GAP: usize = 2;
/// No column is made narrower.
const MIN_COLUMN_WIDTH: usize = 8;

/// The widths of columns.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Table {
    widths: Vec<usize>,
    /// In a pipe, a cell that is wider than its column stays whole.
    wraps: bool,
}

impl Table {
    /// Gives each column the room that its cells need, as far as there is enough. Wide columns give
    /// way first.
    ///
    /// `None` as the width of the terminal leaves every cell whole.
    pub(super) fn new(headings: &[String], rows: &[Vec<String>], terminal: Option<usize>) -> Self {
        let mut widths: Vec<usize> = headings
            .iter()
            .map(|heading| heading.width().max(1))
            .collect();
        for row in rows {
            for (width, cell) in widths.iter_mut().zip(row) {
                *width = cell
                    .lines()
                    .map(|line| visible(line).width())
                    .max()
                    .unwrap_or_default()
                    .max(*width);
            }
        }

        let gaps = COLUMN_GAP * widths.len().saturating_sub(1);
        while let Some(terminal) = terminal
            && widths.iter().sum::<usize>() + gaps > terminal
        {
            let Some(widest) = widths
                .iter_mut()
                .max()
                .filter(|width| **width > MIN_COLUMN_WIDTH)
            else {
                break;
            };
            *widest -= 1;
        }

        Self {
            widths,
            wraps: terminal.is_some(),
        }
    }

    /// Equal columns over the whole terminal, for rows that nobody has seen yet.
    pub(super) fn even(headings: &[String], terminal: usize) -> Self {
        let columns = headings.len().max(1);
        let width = terminal.saturating_sub(COLUMN_GAP * (columns - 1)) / columns;
        Self {
            widths: vec![width.max(MIN_COLUMN_WIDTH); columns],
            wraps: true,
        }
    }

    /// A row, with a line break at its end.
    pub(super) fn row(&self, cells: &[String]) -> String {
        let wrapped: Vec<Vec<String>> = self
            .widths
            .iter()
            .zip(cells)
            .map(|(width, cell)| {
                wrap(
                    cell,
                    if self.wraps {
                        (*width).max(MIN_COLUMN_WIDTH)
                    } else {
                        usize::MAX
                    },
                )
            })
            .collect();

        // A row of empty strings is a row, too.
        let height = wrapped.iter().map(Vec::len).fold(1, usize::max);
        let mut text = String::new();
        for index in 0..height {
            let mut line = String::new();
            for (width, lines) in self.widths.iter().zip(&wrapped) {
                let part = lines.get(index).map_or("", String::as_str);
                line.push_str(part);
                line.push_str(&" ".repeat(width.saturating_sub(part.width()) + COLUMN_GAP));
            }
            text.push_str(line.trim_end());
            text.push('\n');
        }
        text
    }
}

/// Cuts a text into lines of at most this width.
fn wrap(text: &str, width: usize) -> Vec<String> {
    let mut lines = Vec::new();
    for whole in text.lines() {
        let mut line = String::new();
        let mut used = 0;
        for character in visible(whole).chars() {
            let wide = character.width().unwrap_or_default();
            if used + wide > width && !line.is_empty() {
                lines.push(std::mem::take(&mut line));
                used = 0;
            }
            line.push(character);
            used += wide;
        }
        lines.push(line);
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(cells: &[&str]) -> Vec<String> {
        cells.iter().map(|cell| (*cell).to_owned()).collect()
    }

    #[test]
    fn columns_are_as_wide_as_their_cells() {
        let headings = texts(&["ID", "CITY"]);
        let row = texts(&["1", "Zürich"]);
        let table = Table::new(&headings, std::slice::from_ref(&row), None);
        assert_eq!(
            table.row(&headings) + &table.row(&row),
            "ID  CITY\n1   Zürich\n"
        );
    }

    #[test]
    fn long_cells_go_on_in_the_next_line() {
        let headings = texts(&["ID", "TEXT"]);
        let row = texts(&["1", "abcdefghijklmnop"]);
        let table = Table::new(&headings, std::slice::from_ref(&row), Some(14));
        assert_eq!(table.row(&row), "1   abcdefghij\n    klmnop\n");
        // Wide characters take two columns each.
        assert_eq!(wrap("東京都庁", 5), ["東京", "都庁"]);
    }

    #[test]
    fn a_later_and_longer_cell_is_not_split() {
        for (terminal, cell) in [(None, "1234567890123"), (Some(80), "null")] {
            let table = Table::new(&texts(&["N"]), &[texts(&["1"])], terminal);
            assert_eq!(table.row(&texts(&[cell])), format!("{cell}\n"));
        }
    }

    #[test]
    fn rows_to_come_share_the_terminal() {
        let headings = texts(&["A", "B", "C"]);
        assert_eq!(Table::even(&headings, 64).widths, [20; 3]);
        assert_eq!(Table::even(&headings, 10).widths, [MIN_COLUMN_WIDTH; 3]);
    }
}
