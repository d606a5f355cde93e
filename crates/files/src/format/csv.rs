//! CSV as people save it. A row that does not fit the header is a bad record, and is never cut or padded.

mod layout;
mod split;
mod write;

pub(crate) use split::Dialect;
pub(super) use write::CsvWriter;

use super::{
    Bookmark, Fault, Input, Item, Reader,
    text::{Charset, MAX_RECORD_SIZE, NOT_UTF8, TextInput, count_lines, first_line},
    typed::{self, Dates},
};
use layout::Layout;
use schema::data::{Data, Kind, Schema, Text, Value};
use split::{Cell, Split};
use std::{borrow::Cow, sync::Arc};

/// After a stray quote, the text behind its line is read again. This bounds how much of that one file may cause.
const MAX_REREAD_BYTES: usize = 16 * MAX_RECORD_SIZE;

pub(crate) struct Options {
    pub(crate) charset: Charset,
    pub(crate) dialect: Dialect,
    pub(crate) detects_separator: bool,
    /// Whether `\"` is tried as an escaped quote in a row that is malformed otherwise.
    pub(crate) tries_backslash: bool,
    /// Without any, a title above the header is detected.
    pub(crate) skipped_lines: usize,
    pub(crate) has_header: bool,
    /// Lines that begin with it are skipped.
    pub(crate) comment: Option<u8>,
    /// Whether a line that begins with `#` is skipped if it does not fit the header.
    pub(crate) tolerates_comments: bool,
    pub(crate) columns: Columns,
    /// What an empty cell means, without and with quotes.
    pub(crate) empty: [Empty; 2],
    /// Whether a cell that does not have the type of its column is null.
    pub(crate) nulls_wrong_types: bool,
    pub(crate) dates: Dates,
}

impl Default for Options {
    fn default() -> Self {
        let dialect = Dialect {
            separator: vec![b','],
            quote: Some(b'"'),
            escape: None,
            trims_start: false,
            trims_end: false,
            keeps_carriage_returns: false,
        };
        let numbered = |number| format!("column_{number}");
        Self {
            charset: Charset::Utf8,
            dialect,
            detects_separator: true,
            tries_backslash: false,
            skipped_lines: 0,
            has_header: true,
            comment: None,
            tolerates_comments: false,
            columns: Columns::Found {
                names: Vec::new(),
                types: Vec::new(),
                schema_name: None,
                numbered,
                is_optional: true,
            },
            empty: [Empty::Null, Empty::Text(String::new())],
            nulls_wrong_types: false,
            dates: Dates::default(),
        }
    }
}

pub(crate) enum Columns {
    /// Columns fill the fields of their names. Without a header they have the order of the fields.
    Declared { schema: Arc<Schema>, ignores_case: bool },
    /// Each column is a field. `names` replace those of the header, and without `types` all are strings.
    Found {
        names: Vec<String>,
        types: Vec<Schema>,
        schema_name: Option<String>,
        numbered: fn(usize) -> String,
        is_optional: bool,
    },
}

#[derive(Clone)]
pub(crate) enum Empty {
    Null,
    Text(String),
}

pub(super) struct CsvReader {
    text: TextInput,
    options: Arc<Options>,
    dialect: Dialect,
    /// The dialect for a second attempt, and whether the current row needed it.
    fallback: Option<Dialect>,
    uses_fallback: bool,
    /// `None` in a file without rows.
    layout: Option<Layout>,
    cells: Vec<Cell>,
    reread_bytes: usize,
    has_logged_skip: bool,
}

/// The next row: its length without and with the line break.
struct Row {
    length: usize,
    total: usize,
    is_malformed: bool,
}

impl CsvReader {
    pub(super) fn open(input: Input, options: Arc<Options>) -> Result<Self, Fault> {
        let (mut text, mut dialect) = (TextInput::open(input, options.charset)?, options.dialect.clone());
        for _ in 0..options.skipped_lines {
            let Some((_, total)) = text.line()? else { break };
            text.consume(total, 1);
        }
        // Excel names the separator in a first line of this form.
        if let (Some((5, total)), [b's', b'e', b'p', b'=', separator @ 0..0x80, ..]) =
            (text.line()?, text.rest())
        {
            dialect.separator = vec![*separator];
            text.consume(total, 1);
        } else if options.detects_separator {
            dialect.separator = vec![layout::separator(text.rest(), text.is_final(), &options)];
        }
        if options.has_header && options.skipped_lines == 0 {
            let rows = layout::sample(text.rest(), text.is_final(), &dialect, options.comment);
            if let titles @ 1.. = layout::title_rows(&rows) {
                tracing::info!(file = &*text.input.name, rows = titles, "skipping a title above the header");
                let start = rows[titles].start;
                text.consume(start, count_lines(&text.rest()[..start]));
            }
        }
        let fallback = options.tries_backslash.then(|| Dialect { escape: Some(b'\\'), ..dialect.clone() });
        let mut reader = Self {
            text,
            options,
            dialect,
            fallback,
            uses_fallback: false,
            layout: None,
            cells: Vec::new(),
            reread_bytes: 0,
            has_logged_skip: false,
        };
        reader.read_layout()?;
        Ok(reader)
    }

    fn read_layout(&mut self) -> Result<(), Fault> {
        let Some(row) = self.next_row()? else { return Ok(()) };
        let line = self.text.lines + 1;
        let invalid = |reason: &str| Fault::Invalid(format!("line {line}: {reason}"));
        let mut first = vec![String::new(); self.cells.len()];
        if self.options.has_header {
            if row.is_malformed {
                return Err(invalid("the header has a quote that is not closed, or text behind one"));
            }
            let text = str::from_utf8(&self.text.rest()[..row.length]).map_err(|_| invalid(NOT_UTF8))?;
            first = self.cells.iter().map(|cell| self.dialect().text(text, cell).trim().to_owned()).collect();
            self.pass(&row);
        }
        let layout = Layout::new(&self.options, first).map_err(|reason| invalid(&reason))?;
        if !layout.ignored.is_empty() {
            tracing::warn!(file = &*self.text.input.name, columns = ?layout.ignored, "leaving out columns that value.schema lacks");
        }
        self.layout = Some(layout);
        Ok(())
    }

    fn dialect(&self) -> &Dialect {
        self.fallback.as_ref().filter(|_| self.uses_fallback).unwrap_or(&self.dialect)
    }

    /// Finds the next row that is neither empty nor a comment, and leaves it in the window.
    fn next_row(&mut self) -> Result<Option<Row>, Fault> {
        while let Some(row) = self.split()? {
            let bytes = &self.text.rest()[..row.length];
            let is_separator =
                |byte: &u8| byte.is_ascii_whitespace() || self.dialect.separator.contains(byte);
            let has_other_width = |layout: &Layout| layout.targets.len() != self.cells.len();
            let is_comment = match bytes.first() {
                Some(first) if Some(*first) == self.options.comment => true,
                Some(b'#') if self.options.tolerates_comments => self
                    .layout
                    .as_ref()
                    .map_or(self.cells.len() == 1 && bytes.contains(&b' '), has_other_width),
                _ => false,
            };
            if !is_comment && !bytes.iter().all(is_separator) {
                return Ok(Some(row));
            }
            if !bytes.is_empty() && !std::mem::replace(&mut self.has_logged_skip, true) {
                let (file, line) = (&*self.text.input.name, self.text.lines + 1);
                tracing::info!(file, line, "skipping comments and rows without any value");
            }
            self.text.consume(row.total, 1);
        }
        Ok(None)
    }

    fn split(&mut self) -> Result<Option<Row>, Fault> {
        loop {
            let (rest, is_final) = (self.text.rest(), self.text.is_final());
            let mut split = match rest.first() {
                None => Split::NeedsMore,
                Some(first) if Some(*first) == self.options.comment => Split::Malformed(0),
                Some(_) => self.dialect.split(rest, is_final, &mut self.cells),
            };
            self.uses_fallback = false;
            if let (Split::Malformed(1..), Some(fallback)) = (split, &self.fallback) {
                (split, self.uses_fallback) = (fallback.split(rest, is_final, &mut self.cells), true);
            }
            let searched = match split {
                Split::Row(length, total) => return Ok(Some(Row { length, total, is_malformed: false })),
                Split::Malformed(searched) => Some(searched),
                Split::NeedsMore => Some(rest.len()).filter(|length| *length >= MAX_RECORD_SIZE),
            };
            if let Some((searched, (length, total))) =
                searched.and_then(|it| Some((it, first_line(rest, is_final)?)))
            {
                self.reread_bytes += searched.saturating_sub(total);
                if self.reread_bytes > MAX_REREAD_BYTES {
                    return Err(Fault::Invalid(format!(
                        "line {}: too many quotes are not closed",
                        self.text.lines + 1
                    )));
                }
                return Ok(Some(Row { length, total, is_malformed: true }));
            }
            if !self.text.extend()? {
                return Ok(None);
            }
        }
    }

    fn pass(&mut self, row: &Row) {
        let has_quotes = self.cells.iter().any(|cell| cell.is_quoted);
        let lines = if has_quotes { count_lines(&self.text.rest()[..row.length]) } else { 0 };
        self.text.consume(row.total, lines + 1);
    }

    fn record(&self, row: &Row, layout: &Layout) -> Result<Data, String> {
        if row.is_malformed {
            return Err(
                "a quote is not closed, or text follows it; double each quote within a value".to_owned()
            );
        }
        let text = str::from_utf8(&self.text.rest()[..row.length]).map_err(|_| NOT_UTF8)?;
        let (dialect, expected) = (self.dialect(), layout.targets.len());
        if !self
            .cells
            .get(expected..)
            .is_some_and(|more| more.iter().all(|cell| dialect.text(text, cell).is_empty()))
        {
            return Err(format!(
                "the row has {} columns, but {expected} are expected; check the separator, the quotes and the lines to skip",
                self.cells.len()
            ));
        }
        let (fields, mut values) =
            (layout.schema.fields().expect("a layout has a struct"), layout.blank.clone());
        for (cell, target) in self.cells.iter().zip(&layout.targets) {
            let Some(field) = target.map(|index| &fields[index]) else { continue };
            values[field.index] = match self.value(&field.schema, dialect.text(text, cell), cell) {
                Err(_) if self.options.nulls_wrong_types => Value::Null,
                value => value.map_err(|reason| format!("the column {} {reason}", field.name))?,
            };
        }
        Ok(Data::new(layout.schema.clone(), Value::Struct(values)))
    }

    fn value(&self, schema: &Schema, text: Cow<'_, str>, cell: &Cell) -> Result<Value, String> {
        match &self.options.empty[usize::from(cell.is_quoted)] {
            Empty::Null if text.is_empty() => typed::absent(schema),
            Empty::Text(replacement) if text.is_empty() => {
                typed::from_text(schema, replacement, &self.options.dates)
            }
            _ if matches!(schema.kind(), Kind::String) => {
                Ok(Value::String(Text::borrowed_from(&self.text.window, text)))
            }
            _ => typed::from_text(schema, &text, &self.options.dates),
        }
    }
}

impl Reader for CsvReader {
    fn next(&mut self) -> Result<Option<Item>, Fault> {
        let (Some(row), Some(layout)) = (self.next_row()?, &self.layout) else { return Ok(None) };
        let item =
            self.record(&row, layout).map_or_else(|reason| self.text.bad(row.length, &reason), Item::Record);
        self.text.is_unterminated = row.length == row.total;
        self.pass(&row);
        Ok(Some(item))
    }

    fn bookmark(&self) -> Option<Bookmark> {
        self.text.bookmark()
    }

    fn skip(&mut self, records: u64, bookmark: Option<Bookmark>) -> u64 {
        if self.text.seek(bookmark) { records } else { 0 }
    }

    fn is_unterminated(&self) -> bool {
        self.text.is_unterminated
    }
}
