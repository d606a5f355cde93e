//! CSV as people save it. A row that does not fit the header is a bad record, and is never cut.
//! It is padded only on request.

mod detect;
mod layout;
mod options;
mod preamble;
mod split;
mod write;

pub use options::{Columns, Empty, Options, SettingNames, Tolerance};
pub use split::Dialect;
pub(super) use write::CsvWriter;

use super::{
    Bookmark, Fault, Input, Item, Reader,
    text::{MAX_RECORD_SIZE, TextInput, count_lines, first_line},
    typed,
};
use layout::Layout;
use preamble::Form;
use schema::data::{Data, Kind, Schema, Text, Value};
use split::{Cell, Split};
use std::{borrow::Cow, sync::Arc};

/// After a stray quote, the text behind its line is read again. This bounds how much of that one
/// file may cause.
const MAX_REREAD_BYTES: usize = 16 * MAX_RECORD_SIZE;
const ESCAPE_NOTE: &str = r"\t, \n, \r and \\ stay as they are; set format.escape to a backslash if they are escapes, or else to an empty text";
const TRIMMING_NOTE: &str = "blanks around values are removed, unless they are within quotes";

/// Opens a file, and reads its header.
pub fn open(
    input: Input,
    options: Arc<Options>,
    tolerance: Tolerance,
) -> Result<Box<dyn Reader>, Fault> {
    Ok(Box::new(CsvReader::open(input, options, tolerance)?))
}

struct CsvReader {
    text: TextInput,
    options: Arc<Options>,
    tolerance: Tolerance,
    form: Form,
    /// Whether the current row has needed the second dialect.
    uses_fallback: bool,
    /// `None` in a file without rows.
    layout: Option<Layout>,
    cells: Vec<Cell>,
    reread_bytes: usize,
    /// Where the last record began.
    line: u64,
    /// What is noted at the first cell with quotes.
    quoting_note: Option<String>,
    /// What is noted at the first sequence such as `\t`.
    escape_note: Option<&'static str>,
    /// What is noted at the first value with blanks around it.
    trimming_note: Option<&'static str>,
}

/// The next row: its length without and with the line break.
struct Row {
    length: usize,
    total: usize,
    is_malformed: bool,
}

impl CsvReader {
    fn open(input: Input, options: Arc<Options>, tolerance: Tolerance) -> Result<Self, Fault> {
        let mut text = TextInput::open(input, Some(options.charset))?;
        let form = preamble::pass(&mut text, &options, tolerance)?;
        let quoting_note = (options.detects_quoting && form.fallback.is_some()).then(|| {
            format!(
                "quotes around values are removed (an empty {} keeps them)",
                options.names.quote
            )
        });
        let escape_note = options.notes_escapes.then_some(ESCAPE_NOTE);
        let trimming_note = options.notes_trimming.then_some(TRIMMING_NOTE);
        let mut reader = Self {
            text,
            options,
            tolerance,
            form,
            uses_fallback: false,
            layout: None,
            cells: Vec::new(),
            reread_bytes: 0,
            line: 0,
            quoting_note,
            escape_note,
            trimming_note,
        };
        reader.read_layout()?;
        Ok(reader)
    }

    fn read_layout(&mut self) -> Result<(), Fault> {
        let Some(row) = self.next_row()? else {
            return Ok(());
        };
        let line = self.text.lines + 1;
        let invalid = |reason: &str| Fault::Invalid(format!("line {line}: {reason}"));
        let mut first = vec![String::new(); self.cells.len()];

        if self.options.has_header {
            if row.is_malformed {
                return Err(invalid(
                    "the header has a quote that is not closed, or text behind one",
                ));
            }

            let text = self
                .text
                .text_of(row.length)
                .map_err(|problem| invalid(&problem.to_string()))?;
            if text.contains('\0') && self.dialect().separator != [0] {
                return Err(invalid(
                    "the header has zero bytes, so the file is damaged or in another character set",
                ));
            }

            first = self
                .cells
                .iter()
                .map(|cell| self.dialect().text(text, cell).trim().to_owned())
                .collect();
            self.pass(&row);
        }

        let layout = Layout::new(&self.options, first, self.form.min_width)
            .map_err(|reason| invalid(&reason))?;
        if !layout.ignored.is_empty() {
            self.text.input.note(&format!(
                "value.schema lacks the columns {}, which are left out",
                super::excerpt(&layout.ignored.join(", "))
            ));
        }

        self.layout = Some(layout);
        Ok(())
    }

    fn dialect(&self) -> &Dialect {
        self.form
            .fallback
            .as_ref()
            .filter(|_| self.uses_fallback)
            .unwrap_or(&self.form.dialect)
    }

    /// Finds the next row that is neither empty nor a comment, and leaves it in the window.
    fn next_row(&mut self) -> Result<Option<Row>, Fault> {
        while let Some(row) = self.split()? {
            if !self.is_skipped(&self.text.rest()[..row.length]) {
                return Ok(Some(row));
            }
            self.text.consume(row.total, 1);
        }
        Ok(None)
    }

    fn is_skipped(&self, row: &[u8]) -> bool {
        let cells = self.cells.len();
        let input = &self.text.input;
        if row
            .first()
            .is_some_and(|first| Some(*first) == self.options.comment)
        {
            return true;
        } else if self
            .form
            .commented_width
            .is_some_and(|width| width != cells)
            && detect::looks_like_comment(row, cells)
        {
            input.note(
                "comments with # are skipped (an empty format.comment makes them bad records)",
            );
            return true;
        } else if !row
            .iter()
            .all(|byte| byte.is_ascii_whitespace() || self.form.dialect.separator.contains(byte))
        {
            return false;
        }

        let is_record = self
            .layout
            .as_ref()
            .map_or(!self.options.has_header && cells > 1, |it| {
                it.targets.len() <= cells
            });
        if is_record && self.options.skips_empty_rows {
            input.note("rows without any value are skipped (csv.skip.empty.rows)");
        }
        !is_record || self.options.skips_empty_rows
    }

    fn split(&mut self) -> Result<Option<Row>, Fault> {
        loop {
            let rest = self.text.rest();
            let is_final = self.text.is_final();
            let mut split = match rest.first() {
                None => Split::NeedsMore,
                Some(first) if Some(*first) == self.options.comment => Split::Malformed(0),
                Some(_) => self.form.dialect.split(rest, is_final, &mut self.cells),
            };
            self.uses_fallback = false;

            if let (Split::Malformed(1..), Some(fallback)) = (split, &self.form.fallback)
                && (fallback.quote.is_some()
                    || first_line(rest, is_final)
                        .is_some_and(|(end, _)| !detect::has_escaped_quote(&rest[..end])))
            {
                self.text.input.note(&match fallback.quote {
                    Some(_) => format!(
                        "a backslash escapes quotes in rows that are malformed otherwise ({})",
                        self.options.names.escape
                    ),
                    None => format!(
                        "quotes are plain text in rows where some enclose no value ({})",
                        self.options.names.quote
                    ),
                });
                (split, self.uses_fallback) =
                    (fallback.split(rest, is_final, &mut self.cells), true);
            }

            let searched = match split {
                Split::Row(length, total) => {
                    return Ok(Some(Row {
                        length,
                        total,
                        is_malformed: false,
                    }));
                }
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
                return Ok(Some(Row {
                    length,
                    total,
                    is_malformed: true,
                }));
            }

            if !self.text.extend()? {
                return Ok(None);
            }
        }
    }

    fn pass(&mut self, row: &Row) {
        let has_quotes = self.cells.iter().any(|cell| cell.is_quoted);
        if let Some(note) = self.quoting_note.take_if(|_| has_quotes) {
            self.text.input.note(&note);
        }

        if let Some(note) = self
            .escape_note
            .take_if(|_| detect::has_escape(&self.text.rest()[..row.length]))
        {
            self.text.input.note(note);
        }

        let is_padded = |cell: &Cell| cell.is_padded(&self.text.rest()[..row.length]);
        if let Some(note) = self
            .trimming_note
            .take_if(|_| !row.is_malformed && self.cells.iter().any(is_padded))
        {
            self.text.input.note(note);
        }

        let lines = if has_quotes {
            count_lines(&self.text.rest()[..row.length])
        } else {
            0
        };
        self.text.consume(row.total, lines + 1);
    }

    fn record(&self, row: &Row, layout: &Layout) -> Result<Data, String> {
        if row.is_malformed {
            return Err(format!(
                "a quote is not closed, or text follows it; double each quote within a value, or set {} to the backslash if the file has \\\" as Spark writes it",
                self.options.names.escape
            ));
        }

        let text = self
            .text
            .text_of(row.length)
            .map_err(|problem| problem.to_string())?;
        let dialect = self.dialect();
        let expected = layout.targets.len();
        let is_padded = self.tolerance.pads_short_rows && self.cells.len() < expected;
        if !is_padded
            && !self
                .cells
                .get(expected..)
                .is_some_and(|more| more.iter().all(|cell| dialect.text(text, cell).is_empty()))
        {
            return Err(format!(
                "the row has {} columns, but {expected} are expected; check the quotes, {} and {}",
                self.cells.len(),
                self.options.names.separator,
                self.options.names.skipped_lines
            ));
        }

        let fields = layout.schema.fields().expect("a layout has a struct");
        let mut values = layout.blank.clone();
        for (cell, target) in self.cells.iter().zip(&layout.targets) {
            let Some(field) = target.map(|index| &fields[index]) else {
                continue;
            };
            values[field.index] = match self.value(&field.schema, dialect.text(text, cell), cell) {
                Err(_) if self.options.nulls_wrong_types => Value::Null,
                Err(reason) if dialect.text(text, cell) == "\\N" => {
                    return Err(format!(
                        "the column {} {reason}; if that is Hive's null, set csv.null.text",
                        field.name
                    ));
                }
                value => value.map_err(|reason| format!("the column {} {reason}", field.name))?,
            };
        }
        Ok(Data::new(layout.schema.clone(), Value::Struct(values)))
    }

    fn value(&self, schema: &Schema, text: Cow<'_, str>, cell: &Cell) -> Result<Value, String> {
        match &self.options.empty[usize::from(cell.is_quoted)] {
            _ if !cell.is_quoted && self.options.null_text.as_deref() == Some(&text) => {
                typed::absent(schema)
            }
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
        let (Some(row), Some(layout)) = (self.next_row()?, &self.layout) else {
            return Ok(None);
        };
        self.line = self.text.lines + 1;
        let item = self
            .record(&row, layout)
            .map_or_else(|reason| self.text.bad(row.length, &reason), Item::Record);
        self.text.is_unterminated = row.length == row.total;
        self.pass(&row);
        Ok(Some(item))
    }

    fn line(&self) -> Option<u64> {
        Some(self.line)
    }

    fn separator(&self) -> Option<&[u8]> {
        Some(&self.form.dialect.separator)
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
