//! Prints results on standard output: a table for people, and four formats for programs.
//!
//! A command makes [`Row`]s or a [`Document`], and this module prints them in every format. Tables
//! have aligned columns, and no cell is cut. Headings are bold on a terminal, unless `NO_COLOR` is
//! set.
mod yaml;

use crate::failure::Failure;
use clap::{Args, ValueEnum};
use comfy_table::{Cell, CellAlignment, Table, presets};
use host::console;
use serde::Serialize;
use std::{
    env,
    fmt::Write as _,
    fs::File,
    io::{self, BufWriter, IsTerminal, Write},
};
use terminal::{json, visible};
use tokio::sync::watch;

/// The value of `--output`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    #[default]
    Table,
    Json,
    Yaml,
    // One JSON object per line.
    Ndjson,
    // Only names, one per line.
    Name,
}

#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct OutputArguments {
    /// Output format. `ndjson` prints one JSON object per line, and `name` only names.
    #[arg(
        short = 'o',
        long = "output",
        value_name = "FORMAT",
        value_enum,
        default_value_t
    )]
    pub(crate) format: Format,
}

// The output of a command whose table has further columns for people. A script may count the
// columns of a piped table.
#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct WideArguments {
    /// Also in a pipe, show the further columns that a terminal gets: sizes, counts, lags or
    /// owners. JSON and YAML always have them.
    #[arg(long)]
    wide: bool,
}

impl WideArguments {
    /// Whether the values of wide columns are shown.
    pub(crate) fn is_wide(self, format: Format) -> bool {
        match format {
            Format::Table => self.wide || io::stdout().is_terminal(),
            Format::Name => false,
            Format::Json | Format::Yaml | Format::Ndjson => true,
        }
    }
}

/// One item of a list.
pub(crate) trait Row: Serialize + 'static {
    const COLUMNS: &'static [Column<Self>];
    /// The columns behind those in a wide table.
    const WIDE_COLUMNS: &'static [Column<Self>] = &[];

    /// What `-o name` prints.
    fn name(&self) -> String;
}

/// The full description of one thing.
pub(crate) trait Document: Serialize {
    fn name(&self) -> String;

    /// Returns what the table format shows, from top to bottom.
    fn sections(&self) -> Vec<Section>;
}

/// A column of a table: its heading, and the function that makes its cells.
pub(crate) struct Column<T: ?Sized> {
    heading: &'static str,
    alignment: CellAlignment,
    cell: fn(&T) -> String,
}

impl<T: ?Sized> Column<T> {
    pub(crate) const fn text(heading: &'static str, cell: fn(&T) -> String) -> Self {
        Self {
            heading,
            alignment: CellAlignment::Left,
            cell,
        }
    }

    pub(crate) const fn number(heading: &'static str, cell: fn(&T) -> String) -> Self {
        Self {
            heading,
            alignment: CellAlignment::Right,
            cell,
        }
    }
}

#[derive(Debug)]
pub(crate) enum Section {
    /// Names and values, one pair per line.
    Fields(Vec<(&'static str, String)>),
    Grid(Grid),
}

/// A table before it is drawn.
#[derive(Debug)]
pub(crate) struct Grid {
    headings: Vec<(&'static str, CellAlignment)>,
    rows: Vec<Vec<String>>,
}

impl Grid {
    pub(crate) fn of<'a, T: Row>(rows: impl IntoIterator<Item = &'a T>) -> Self {
        Self::with_columns(rows, &[])
    }

    pub(crate) fn wide<T: Row>(rows: &[T]) -> Self {
        Self::with_columns(rows, T::WIDE_COLUMNS)
    }

    fn with_columns<'a, T: Row>(rows: impl IntoIterator<Item = &'a T>, more: &[Column<T>]) -> Self {
        let columns = T::COLUMNS.iter().chain(more);
        let cells = |row: &T| columns.clone().map(|column| (column.cell)(row)).collect();
        Self {
            headings: columns
                .clone()
                .map(|column| (column.heading, column.alignment))
                .collect(),
            rows: rows.into_iter().map(cells).collect(),
        }
    }

    /// Adds a last column of text, with one cell for each row.
    pub(crate) fn add_column(
        &mut self,
        heading: &'static str,
        cells: impl Iterator<Item = String>,
    ) {
        self.headings.push((heading, CellAlignment::Left));
        for (row, cell) in self.rows.iter_mut().zip(cells) {
            row.push(cell);
        }
    }

    /// Returns lines without trailing spaces. The first is the heading.
    pub(crate) fn draw(&self, colour: bool) -> String {
        let mut table = Table::new();
        table.load_style(presets::NOTHING);
        table.set_content_arrangement(comfy_table::ContentArrangement::Disabled);
        let cell = |text: &str, alignment| Cell::new(text).set_alignment(alignment);
        table.set_header(
            self.headings
                .iter()
                .map(|(heading, alignment)| cell(heading, *alignment)),
        );

        for row in &self.rows {
            table.add_row(
                self.headings
                    .iter()
                    .zip(row)
                    .map(|((_, alignment), text)| cell(&visible(text), *alignment)),
            );
        }

        for column in table.column_iter_mut() {
            column.set_padding((0, 2));
        }
        let mut lines: Vec<String> = table
            .lines()
            .map(|line| line.trim_end().to_owned())
            .collect();
        if let Some(heading) = lines.first_mut().filter(|_| colour) {
            *heading = bold(heading);
        }
        lines.join("\n")
    }
}

fn bold(text: &str) -> String {
    format!("\u{1b}[1m{text}\u{1b}[0m")
}

pub(crate) fn list<T: Row>(format: Format, rows: &[T]) -> Result<(), Failure> {
    print(&render_list(format, rows, is_colourful(&io::stdout()))?)
}

pub(crate) fn wide_list<T: Row>(
    format: Format,
    rows: &[T],
    wide: WideArguments,
) -> Result<(), Failure> {
    if format == Format::Table && wide.is_wide(format) {
        return print(&(Grid::wide(rows).draw(is_colourful(&io::stdout())) + "\n"));
    }
    list(format, rows)
}

fn render_list<T: Row>(format: Format, rows: &[T], colour: bool) -> Result<String, Failure> {
    Ok(match format {
        Format::Table => Grid::of(rows).draw(colour) + "\n",
        Format::Name => rows.iter().map(|row| name_line(&row.name())).collect(),
        Format::Ndjson => lines(rows)?,
        Format::Json => pretty(&value(rows)?)?,
        Format::Yaml => yaml::render(&value(rows)?),
    })
}

pub(crate) fn describe<T: Document>(format: Format, document: &T) -> Result<(), Failure> {
    describe_all(format, std::slice::from_ref(document))
}

/// Prints one document as an object, and several as a list.
pub(crate) fn describe_all<T: Document>(format: Format, documents: &[T]) -> Result<(), Failure> {
    print(&render_documents(
        format,
        documents,
        is_colourful(&io::stdout()),
    )?)
}

fn render_documents<T: Document>(
    format: Format,
    documents: &[T],
    colour: bool,
) -> Result<String, Failure> {
    let single = match documents {
        [one] => Some(one),
        _ => None,
    };
    Ok(match (format, single) {
        (Format::Table, _) => {
            let sections = documents.iter().flat_map(|document| document.sections());
            sections
                .map(|section| draw(&section, colour))
                .collect::<Vec<_>>()
                .join("\n")
        }
        (Format::Name, _) => documents
            .iter()
            .map(|document| name_line(&document.name()))
            .collect(),
        (Format::Ndjson, _) => lines(documents)?,
        (Format::Json, Some(one)) => pretty(&value(one)?)?,
        (Format::Json, None) => pretty(&value(documents)?)?,
        (Format::Yaml, Some(one)) => yaml::render(&value(one)?),
        (Format::Yaml, None) => yaml::render(&value(documents)?),
    })
}

/// A list that is printed while its rows arrive, so that it may be larger than the memory.
pub(crate) struct Stream<T> {
    format: Format,
    colour: bool,
    out: BufWriter<File>,
    waiting: Vec<T>,
    shown: usize,
}

impl<T: Row> Stream<T> {
    /// Rows that are printed together, with aligned columns.
    const ROWS_AT_ONCE: usize = 1000;

    pub(crate) fn new(format: Format) -> Result<Self, Failure> {
        let colour = is_colourful(&io::stdout());
        Ok(Self {
            format,
            colour,
            out: stdout()?,
            waiting: Vec::new(),
            shown: 0,
        })
    }

    pub(crate) fn push(&mut self, row: T) -> Result<(), Failure> {
        self.waiting.push(row);
        if self.waiting.len() == Self::ROWS_AT_ONCE {
            self.show()
        } else {
            Ok(())
        }
    }

    pub(crate) fn finish(mut self) -> Result<(), Failure> {
        if !self.waiting.is_empty() || self.shown == 0 {
            self.show()?;
        }
        if self.format == Format::Json {
            self.out.write_all(b"]\n")?;
        }
        self.out.flush()?;
        Ok(())
    }

    fn show(&mut self) -> Result<(), Failure> {
        let text = match self.format {
            Format::Table => {
                let drawn = Grid::of(&self.waiting).draw(self.colour && self.shown == 0) + "\n";
                // Only the first part has the heading.
                match self.shown {
                    0 => drawn,
                    _ => drawn
                        .split_once('\n')
                        .map_or_else(String::new, |(_, rows)| rows.to_owned()),
                }
            }
            Format::Json => {
                let mut text = String::new();
                for (nth, row) in self.waiting.iter().enumerate() {
                    text += if self.shown + nth == 0 { "[\n" } else { ",\n" };
                    text += pretty(&value(row)?)?.trim_end();
                }
                if self.waiting.is_empty() {
                    "[".to_owned()
                } else {
                    text
                }
            }
            format => render_list(format, &self.waiting, false)?,
        };
        self.out.write_all(text.as_bytes())?;
        self.shown += self.waiting.len();
        self.waiting.clear();
        Ok(())
    }
}

/// Returns the name on one line. A terminal gets control characters as escapes. A pipe gets them as
/// they are, so that other commands find the name; only a newline stays escaped, because it would
/// make two names of one.
fn name_line(name: &str) -> String {
    let name = if io::stdout().is_terminal() {
        visible(name).into_owned()
    } else {
        name.replace('\n', "\\n")
    };
    name + "\n"
}

fn draw(section: &Section, colour: bool) -> String {
    match section {
        Section::Grid(grid) => grid.draw(colour) + "\n",
        Section::Fields(fields) => {
            let width = fields
                .iter()
                .map(|(name, _)| name.len())
                .max()
                .unwrap_or_default();
            let mut text = String::new();
            for (name, value) in fields {
                let _ = writeln!(
                    text,
                    "{}",
                    format!("{name:width$}  {}", visible(value)).trim_end()
                );
            }
            text
        }
    }
}

fn lines<T: Serialize>(items: &[T]) -> Result<String, Failure> {
    let mut text = String::new();
    for item in items {
        text += &json(&serde_json::to_string(item).map_err(unprintable)?);
        text.push('\n');
    }
    Ok(text)
}

/// Takes a value, so that the formatter is compiled once and not for every type of row.
fn pretty(item: &serde_json::Value) -> Result<String, Failure> {
    let text = serde_json::to_string_pretty(item).map_err(unprintable)? + "\n";
    Ok(json(&text).into_owned())
}

fn value<T: Serialize + ?Sized>(item: &T) -> Result<serde_json::Value, Failure> {
    serde_json::to_value(item).map_err(unprintable)
}

fn unprintable(error: serde_json::Error) -> Failure {
    Failure::from(io::Error::from(error))
}

/// Whether to print colours: only on a terminal that understands them, and unless the user does not
/// want them.
pub(crate) fn is_colourful(stream: &impl IsTerminal) -> bool {
    stream.is_terminal() && !is_colour_unwanted()
}

/// Whether the user (no-color.org) or the terminal does not want colours.
pub(crate) fn is_colour_unwanted() -> bool {
    let is_set = |name| env::var_os(name).is_some_and(|value| !value.is_empty());
    is_set("NO_COLOR") || env::var_os("TERM").is_some_and(|term| term == "dumb")
}

/// Returns the width in columns if standard output is a terminal.
pub(crate) fn width() -> Option<usize> {
    console::size()
        .map(|(columns, _)| columns)
        .filter(|columns| *columns > 0)
}

const BUFFER: usize = 256 << 10;

/// Returns standard output with a large buffer, instead of Rust's line buffering. The caller must
/// flush it.
pub(crate) fn stdout() -> io::Result<BufWriter<File>> {
    Ok(BufWriter::with_capacity(BUFFER, console::stdout()?))
}

/// The program that reads standard output at the other end of a pipe or a socket.
#[derive(Debug)]
pub(crate) struct Reader(watch::Receiver<bool>);

impl Reader {
    /// Starts a thread that waits until the reader is gone. The thread ends with the process.
    pub(crate) fn watch() -> Self {
        let (gone, receiver) = watch::channel(false);
        console::on_stdout_closed(Box::new(move || _ = gone.send(true)));
        Self(receiver)
    }

    /// Waits until nobody reads any more. A command that has nothing to write would not notice
    /// otherwise.
    pub(crate) async fn gone(&mut self) {
        if self.0.wait_for(|gone| *gone).await.is_err() {
            // Standard output is a file or a terminal, which has no reader to wait for.
            std::future::pending::<()>().await;
        }
    }
}

/// Prints one line that says what a command did.
pub(crate) fn say(line: &str) -> Result<(), Failure> {
    Ok(print_line(&visible(line))?)
}

pub(crate) fn print_line(line: &str) -> io::Result<()> {
    let mut out = stdout()?;
    writeln!(out, "{line}")?;
    out.flush()
}

pub(crate) fn print(text: &str) -> Result<(), Failure> {
    let mut out = stdout()?;
    out.write_all(text.as_bytes())?;
    out.flush()?;
    Ok(())
}

/// Returns the items with commas between them, for one cell.
pub(crate) fn joined<T: ToString>(items: impl IntoIterator<Item = T>) -> String {
    items
        .into_iter()
        .map(|item| item.to_string())
        .collect::<Vec<_>>()
        .join(",")
}

/// Returns `-` if the value is not known.
pub(crate) fn or_dash<T: ToString>(value: Option<T>) -> String {
    value.map_or_else(|| "-".to_owned(), |value| value.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Clone, Copy, Serialize)]
    struct Topic {
        topic: &'static str,
        partitions: u32,
        note: Option<&'static str>,
    }

    impl Row for Topic {
        const COLUMNS: &'static [Column<Self>] = &[
            Column::text("TOPIC", |t| t.topic.to_owned()),
            Column::number("PARTITIONS", |t| t.partitions.to_string()),
            Column::text("NOTE", |t| or_dash(t.note)),
        ];

        fn name(&self) -> String {
            self.topic.to_owned()
        }
    }

    impl Document for Topic {
        fn name(&self) -> String {
            self.topic.to_owned()
        }

        fn sections(&self) -> Vec<Section> {
            vec![
                Section::Fields(vec![
                    ("topic", self.topic.to_owned()),
                    ("id", "x".to_owned()),
                ]),
                Section::Grid(Grid::of([self])),
            ]
        }
    }

    fn topics() -> [Topic; 2] {
        [
            Topic {
                topic: "a",
                partitions: 1,
                note: None,
            },
            Topic {
                topic: "longer",
                partitions: 12,
                note: Some("x\u{1b}[2J\ny"),
            },
        ]
    }

    #[test]
    fn a_list_has_five_formats() {
        for (format, expected) in [
            (
                Format::Table,
                "TOPIC   PARTITIONS  NOTE\na                1  -\nlonger          12  x\\u{1b}[2J\\ny\n",
            ),
            (Format::Name, "a\nlonger\n"),
            (
                Format::Ndjson,
                "{\"topic\":\"a\",\"partitions\":1,\"note\":null}\n\
                 {\"topic\":\"longer\",\"partitions\":12,\"note\":\"x\\u001b[2J\\ny\"}\n",
            ),
            (
                Format::Yaml,
                "- topic: a\n  partitions: 1\n  note: null\n\
                 - topic: longer\n  partitions: 12\n  note: \"x\\u001b[2J\\ny\"\n",
            ),
        ] {
            assert_eq!(
                render_list(format, &topics(), false).unwrap(),
                expected,
                "{format:?}"
            );
        }

        let json = render_list(Format::Json, &topics(), false).unwrap();
        assert!(
            json.starts_with("[\n  {\n    \"topic\": \"a\"") && json.ends_with("]\n"),
            "{json}"
        );
    }

    #[test]
    fn an_empty_list_is_a_heading_or_nothing() {
        for (format, expected) in [
            (Format::Table, "TOPIC  PARTITIONS  NOTE\n"),
            (Format::Name, ""),
            (Format::Ndjson, ""),
            (Format::Json, "[]\n"),
            (Format::Yaml, "[]\n"),
        ] {
            assert_eq!(
                render_list::<Topic>(format, &[], false).unwrap(),
                expected,
                "{format:?}"
            );
        }
    }

    #[test]
    fn a_description_is_shown_five_ways() {
        let one = &topics()[..1];
        for (format, expected) in [
            (
                Format::Table,
                "topic  a\nid     x\n\nTOPIC  PARTITIONS  NOTE\na               1  -\n",
            ),
            (Format::Name, "a\n"),
            (
                Format::Ndjson,
                "{\"topic\":\"a\",\"partitions\":1,\"note\":null}\n",
            ),
            (
                Format::Json,
                "{\n  \"topic\": \"a\",\n  \"partitions\": 1,\n  \"note\": null\n}\n",
            ),
            (Format::Yaml, "topic: a\npartitions: 1\nnote: null\n"),
        ] {
            assert_eq!(
                render_documents(format, one, false).unwrap(),
                expected,
                "{format:?}"
            );
        }

        assert!(
            render_documents(Format::Json, &topics(), false)
                .unwrap()
                .starts_with("[\n")
        );
    }

    #[test]
    fn wide_characters_keep_columns() {
        let topics = [
            Topic {
                topic: "日本",
                partitions: 1,
                note: None,
            },
            Topic {
                topic: "ünïc",
                ..topics()[0]
            },
        ];

        let drawn = Grid::of(&topics).draw(false);
        assert_eq!(
            drawn,
            "TOPIC  PARTITIONS  NOTE\n日本            1  -\nünïc            1  -"
        );
    }

    #[test]
    fn only_headings_have_colour() {
        let drawn = Grid::of(&topics()).draw(true);
        assert_eq!(drawn.matches('\u{1b}').count(), 2);
        assert!(drawn.starts_with("\u{1b}[1mTOPIC"), "{drawn}");
    }
}
