//! The tables of `--describe`, with the column widths of Kafka's tools.
use crate::render::width;
use std::io::{self, Write};

pub(crate) struct Table {
    pub columns: &'static [Column],
    pub rows: Vec<Vec<String>>,
}

/// A heading with its width.
pub(crate) enum Column {
    Fixed(&'static str, usize),
    /// It is as wide as its cells, and at least so wide.
    Growing(&'static str, usize),
    /// Only `--verbose` shows it.
    Verbose(&'static str, usize),
}

use Column::{Fixed, Growing, Verbose};

impl Table {
    /// Prints an empty line and the table.
    pub(crate) fn print(&self, out: &mut impl Write, is_verbose: bool) -> io::Result<()> {
        writeln!(out)?;
        self.print_lines(out, is_verbose)
    }

    pub(crate) fn print_lines(&self, out: &mut impl Write, is_verbose: bool) -> io::Result<()> {
        let mut lines = vec![Vec::new(); self.rows.len() + 1];
        for (index, column) in self.columns.iter().enumerate() {
            let cells = self.rows.iter().map(|row| row[index].as_str());
            let (heading, width) = match *column {
                Verbose(..) if !is_verbose => continue,
                Fixed(heading, width) | Verbose(heading, width) => (heading, width),
                Growing(heading, minimum) => (heading, width(minimum, cells.clone())),
            };
            for (line, cell) in lines.iter_mut().zip([heading].into_iter().chain(cells)) {
                line.push(format!("{cell:width$}"));
            }
        }
        lines
            .iter()
            .try_for_each(|line| writeln!(out, "{}", line.join(" ")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_have_kafkas_widths() {
        let columns = &[
            Growing("A", 2),
            Fixed("B", 3),
            Verbose("C", 2),
            Fixed("D", 0),
        ];
        let table = Table {
            columns,
            rows: vec![["long", "longer", "c", "d"].map(String::from).to_vec()],
        };

        for (is_verbose, expected) in [
            (false, "\nA    B   D\nlong longer d\n"),
            (true, "\nA    B   C  D\nlong longer c  d\n"),
        ] {
            let mut out = Vec::new();
            table.print(&mut out, is_verbose).unwrap();
            assert_eq!(String::from_utf8(out).unwrap(), expected);
        }
    }
}
