//! Reads the records of any format as rows of named cells.

use crate::{
    Options, Result, Source,
    rejection::{Reason, Rejection},
    source::check_encoding,
    time_unit::{TimeUnit, convert_nested},
};
use file_io::format::{
    Bookmark, Fault, Input, Item, ReadFormat, Reader, csv, excerpt, json::to_text,
};
use schema::{
    data::{Data, Schema, Text, Value},
    infer::Cell,
    json::{self, Dialect, Token},
};
use std::sync::Arc;

const TOTAL_WORDS: [&str; 12] = [
    "total",
    "totals",
    "grand total",
    "subtotal",
    "sum",
    "summe",
    "gesamt",
    "gesamtergebnis",
    "totale",
    "totaal",
    "total general",
    "合计",
];

pub(crate) struct Row {
    pub line: u64,
    pub fields: Vec<(Text, Content)>,
}

/// Owns the text of a [`Cell`].
pub(crate) enum Content {
    Null,
    Text(Text),
    String(Text),
    Json(Text),
}

impl Content {
    pub(crate) fn cell(&self) -> Option<Cell<'_>> {
        match self {
            Self::Null => None,
            Self::Text(text) => Some(Cell::Text(text)),
            Self::String(text) => Some(Cell::String(text)),
            Self::Json(text) => Some(Cell::Json(text)),
        }
    }
}

impl Row {
    /// Whether it begins as the sum of a spreadsheet does, which would count all other rows twice.
    pub(crate) fn looks_like_total(&self) -> bool {
        let Some(Cell::Text(first)) = self.fields.iter().find_map(|(_, it)| it.cell()) else {
            return false;
        };
        let first = first.trim().trim_end_matches(':');
        self.fields.len() > 1
            && (first.ends_with(" Total")
                || TOTAL_WORDS
                    .iter()
                    .any(|word| word.eq_ignore_ascii_case(first)))
    }

    /// Whether its first cell is empty or mentions a total, which alone proves nothing.
    pub(crate) fn may_be_total(&self) -> bool {
        let is_total = |word: &str| TOTAL_WORDS.iter().any(|it| it.eq_ignore_ascii_case(word));
        let first = self.fields.first().and_then(|(_, content)| content.cell());
        first.is_none_or(|cell| cell.text().split(' ').any(is_total))
    }

    fn repeats_header(&self) -> bool {
        let is_name = |(name, content): &(Text, Content)| match content {
            Content::Text(text) => text.trim_start_matches('\u{feff}').trim() == name.as_str(),
            _ => false,
        };
        self.fields.len() > 1 && self.fields.iter().all(is_name)
    }
}

pub(crate) struct Rows<'a> {
    pub options: &'a Options,
    input: Input,
    format: ReadFormat,
    reader: Box<dyn Reader>,
    /// The records so far, with the rejected ones.
    pub count: u64,
    /// The schema of Avro, ORC or Parquet, once a record is read.
    pub declared: Option<Arc<Schema>>,
}

impl<'a> Rows<'a> {
    pub(crate) fn open(source: &Source, options: &'a Options) -> Result<Self> {
        let input = source.input(options)?;
        let format = source.format(&input, options)?;
        let tolerance = csv::Tolerance {
            refuses_doubtful_title: true,
            pads_short_rows: options.pads_short_rows == Some(true),
        };
        let reader = match &format {
            ReadFormat::Csv(settings) => csv::open(input.clone(), settings.clone(), tolerance)?,
            other => other.open(input.clone())?,
        };

        Ok(Self {
            reader,
            options,
            input,
            format,
            count: 0,
            declared: None,
        })
    }

    pub(crate) fn separator(&self) -> Option<&[u8]> {
        self.reader.separator()
    }

    pub(crate) fn bookmark(&self) -> Option<Bookmark> {
        self.reader.bookmark()
    }

    /// Passes the records that an earlier reader has read.
    pub(crate) fn skip(&mut self, count: u64, bookmark: Option<Bookmark>) -> Result<()> {
        self.count = self.reader.skip(count, bookmark);
        while self.count < count && self.next_row()?.is_some() {}
        Ok(())
    }

    /// Returns what the reader has detected, without the settings that only connectors have.
    pub(crate) fn notes(&self) -> Vec<String> {
        let shorten = |note: String| match note.rsplit_once(" (") {
            Some((fact, setting)) if !setting.contains("--") => fact.to_owned(),
            _ => note,
        };
        self.input.take_notes().into_iter().map(shorten).collect()
    }

    /// Returns the next row or the reason why it is rejected, and `None` at the end.
    pub(crate) fn next_row(&mut self) -> Result<Option<Result<Row, Rejection>>> {
        let item = match self.reader.next() {
            Err(Fault::Incomplete(_)) if self.options.follows => None,
            item => item?,
        };
        let Some(item) = item else { return Ok(None) };

        self.count += 1;
        let line = self.reader.line().unwrap_or(self.count);
        Ok(Some(match item {
            Item::Record(data) => self
                .row(&data, line)
                .map_err(|reason| Rejection::Row(line, reason)),
            Item::Bad { reason, bytes } => {
                if self.separator().is_some() {
                    check_encoding(&[&bytes[..], b"\n"].concat(), line, self.options)?;
                }
                Err(Rejection::Malformed {
                    reason,
                    excerpt: excerpt(&String::from_utf8_lossy(&bytes)),
                })
            }
        }))
    }

    /// Returns the fields of a record with a schema, with dates and times as text.
    fn declared_members(&mut self, data: &Data) -> Result<Vec<(Text, Content)>, Reason> {
        if self.declared.is_none() {
            self.declared = self
                .reader
                .annotated_schema()
                .or_else(|| data.schema.clone());
        }

        let json = to_text(data.schema.as_deref(), &data.value).map_err(Reason::NoJson)?;
        let mut fields = members(&json)?;
        for (name, content) in &mut fields {
            let Some(field) = self
                .declared
                .as_ref()
                .and_then(|it| it.field(name.as_str()))
            else {
                continue;
            };

            if let Some(unit) = TimeUnit::of(&field.schema, self.options)
                && let Some(time) = unit.convert(content)
            {
                *content = time;
            } else if self.options.table.is_some()
                && let Content::Json(json) = &*content
                && let Some(nested) = convert_nested(&field.schema, json, self.options)
            {
                *content = Content::Json(nested.get().into());
            }
        }
        Ok(fields)
    }

    fn row(&mut self, data: &Data, line: u64) -> Result<Row, Reason> {
        let text = data.value.as_str().unwrap_or_default();
        let mut fields = match self.format {
            ReadFormat::Csv(_) => data
                .view()
                .fields()
                .map(|(name, cell)| match cell.value {
                    Value::String(text) => (name.clone(), Content::Text(text.clone())),
                    _ => (name.clone(), Content::Null),
                })
                .collect(),
            ReadFormat::Lines(_) => vec![("line".into(), Content::String(text.into()))],
            ReadFormat::Json(_) => members(text)?,
            ReadFormat::Avro | ReadFormat::Orc(_) | ReadFormat::Parquet(_) => {
                self.declared_members(data)?
            }
        };

        for null in &self.options.null_texts {
            for (_, content) in &mut fields {
                if content
                    .cell()
                    .is_some_and(|cell| cell.text().trim() == null)
                {
                    *content = Content::Null;
                }
            }
        }

        let row = Row { line, fields };
        if row.repeats_header() {
            Err(Reason::RepeatedHeader)
        } else if self.options.keeps_totals == Some(false)
            && (row.looks_like_total() || self.options.total_line == Some(line))
        {
            Err(Reason::Total)
        } else {
            Ok(row)
        }
    }
}

fn members(json: &str) -> Result<Vec<(Text, Content)>, Reason> {
    if !json.starts_with('{') {
        return Err(Reason::NoObject(excerpt(json)));
    }
    read_members(json).map_err(|error| Reason::NoJson(error.to_string()))
}

fn read_members(json: &str) -> Result<Vec<(Text, Content)>, json::Error> {
    let mut reader = json::Reader::from_text(json, &Dialect::CONNECT);
    let mut fields = Vec::new();
    let mut is_first = true;
    reader.token()?;

    while let Some(name) = reader.key(&mut is_first)? {
        let value = json[reader.skip()?].trim();
        let content = match json::Reader::from_text(value, &Dialect::CONNECT).token()? {
            Token::Null => Content::Null,
            Token::String(text) => Content::String(text.into()),
            _ => Content::Json(value.into()),
        };
        fields.push((name.into(), content));
    }
    Ok(fields)
}
