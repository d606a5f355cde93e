//! Reads a topic that has no source, with the decoder of sources.
//!
//! Its columns are only inferred. So it checks none that is not wanted.
use super::{RegistryOutage, SourceDecoder};
use crate::{
    decoding::{
        cells::RecordFields,
        kafka_keys,
        part_reader::{Document, PartReader},
        values::{Conventions, misfit, value_of},
    },
    errors::system_error,
    record_parts::{self, json_string, printable},
    source::{
        RecordFormat,
        undeclared::{Place, RowRule, UndeclaredTopic},
    },
};
use bytes::Bytes;
use query::{Column, Error, Result, Type, Value};
use schema::{json::Json, registry::Registry};
use std::{borrow::Cow, sync::Arc};
use streams::InputRecord;

/// What has become of a record.
pub enum TopicRecord {
    /// The wanted columns are in the row. Those with a misfit are NULL.
    Row(Vec<Misfit>),
    /// It is a tombstone, or its value is empty.
    NoRow,
    /// Its value has another format, or a wanted column cannot hold its field.
    Unfit(Error),
}

/// What a row lacks of its record.
pub struct Misfit {
    /// The same for many records.
    pub what: String,
    /// Where the record is, and what is wrong with it.
    pub place: String,
}

enum Flaw {
    /// The whole value cannot be read.
    Value(Error),
    /// This column of the table cannot hold its value.
    Column(usize, Error),
    NewField(String),
    /// `jsonb` cannot hold this object or array.
    Document(String),
}

pub struct UndeclaredDecoder {
    decoder: SourceDecoder,
    rows: RowRule,
    /// All columns of the topic's table.
    columns: Vec<Column>,
    /// The wanted columns that are fields, each with its index in the decoder's source.
    fields: Vec<(usize, usize)>,
    /// The other wanted columns.
    parts: Vec<(usize, Place)>,
    /// Whether the reader wants all columns, and so would miss a field that the sample lacks.
    reports_new_fields: bool,
}

impl UndeclaredDecoder {
    /// Returns a decoder for the `wanted` ones among the `columns` of the topic's table.
    pub fn new(
        topic: &UndeclaredTopic,
        (columns, wanted): (&[Column], &[usize]),
        registry: Option<&Arc<dyn Registry>>,
        outage: Arc<dyn RegistryOutage>,
    ) -> Result<Self> {
        let mut fields = Vec::new();
        let mut parts = Vec::new();
        for &column in wanted {
            match topic.places[column] {
                Place::Field(index) => fields.push((column, index)),
                place => parts.push((column, place)),
            }
        }

        let mut decoder = SourceDecoder::new(&topic.fields, registry, outage)?.reading(&[]);
        decoder.cells.has_inferred_types = true;

        let wants_all = (0..columns.len()).all(|it| columns[it].is_hidden || wanted.contains(&it));
        Ok(Self {
            decoder,
            rows: topic.rows,
            columns: columns.to_vec(),
            fields,
            parts,
            reports_new_fields: wants_all && topic.rows == RowRule::AllRecords,
        })
    }

    /// Writes the wanted columns into a row that has a place for each column of the table. Fails
    /// only for an outage of the schema registry, on which it blocks.
    #[inline]
    pub fn decode(
        &self,
        partition: i32,
        record: &InputRecord,
        row: &mut [Value],
    ) -> Result<TopicRecord> {
        let framed = self.decoder.with_schema_ids(record);
        let mut flaws = Vec::new();
        let has_value = self.read_value(framed.value.as_ref(), row, &mut flaws);
        if !has_value && flaws.is_empty() && self.rows == RowRule::ReadableValues {
            return Ok(TopicRecord::NoRow);
        }

        for &(column, place) in &self.parts {
            row[column] = match place {
                Place::Key => {
                    let key = self.key(framed.key.as_ref(), self.columns[column].kind);
                    key.unwrap_or_else(|error| {
                        let error = misfit(format!("its key does not fit: {error}"));
                        flaws.push(Flaw::Column(column, error));
                        Value::Null
                    })
                }
                Place::Value => self.whole_value(framed.value.as_ref(), &mut flaws),
                Place::Time => record_parts::time(record),
                Place::Partition => Value::Int(partition.into()),
                Place::Offset => Value::Int(record.offset),
                Place::Headers => record_parts::headers(&record.headers),
                Place::IsDeleted => Value::Bool(record.value.is_none()),
                Place::Field(_) => unreachable!("a field is no other part"),
            };
        }

        if flaws.is_empty() {
            return Ok(TopicRecord::Row(Vec::new()));
        }
        self.judge(flaws, partition, record)
    }

    /// Fills the wanted fields, with NULL unless it returns `true`.
    #[inline]
    fn read_value(&self, bytes: Option<&Bytes>, row: &mut [Value], flaws: &mut Vec<Flaw>) -> bool {
        let has_columns = !self.decoder.cells.columns.is_empty();
        let is_needed = !self.fields.is_empty() || self.rows == RowRule::ReadableValues;
        let read = match bytes {
            Some(bytes) if has_columns && is_needed => self.read_fields(bytes, row, flaws),
            _ => Ok(bytes.is_some()),
        };

        let has_value = read.unwrap_or_else(|error| {
            flaws.push(Flaw::Value(error));
            false
        });
        if !has_value {
            for &(column, _) in &self.fields {
                row[column] = Value::Null;
            }
        }
        has_value
    }

    /// Returns `false` for a value that is blank or `null`.
    #[inline]
    fn read_fields(&self, bytes: &Bytes, row: &mut [Value], flaws: &mut Vec<Flaw>) -> Result<bool> {
        let decoder = &self.decoder;
        let format = decoder.source.format;
        let (text, conventions) = match decoder.value_reader.open(bytes, &decoder.cells)? {
            Document::Record(schema) => {
                return schema.scan(bytes, |fields| {
                    self.fill(|index| fields.cell(index, &decoder.cells), row, flaws);
                    Ok(true)
                });
            }
            Document::Text(text, _) if format == RecordFormat::Text => {
                self.fill(|index| decoder.cells.text_cell(index, &text), row, flaws);
                return Ok(true);
            }
            Document::Text(text, _) if text.trim_ascii_start().is_empty() => return Ok(false),
            Document::Text(text, conventions) => (text, conventions),
        };

        let mut new_field = None;
        let note_unknown = |name: &str| {
            if self.reports_new_fields && format == RecordFormat::Json {
                new_field.get_or_insert_with(|| format!("{name:.80}"));
            }
        };
        let found = decoder.scan_json(&text, conventions, note_unknown, |fields| {
            self.fill(|index| fields.cell(index, &decoder.cells), row, flaws);
            Ok(())
        });

        let has_row =
            found.map_err(|_| misfit(format!("the value is no JSON object: {text:.80}")))?;
        flaws.extend(new_field.map(Flaw::NewField));
        Ok(has_row)
    }

    #[inline]
    fn fill(
        &self,
        cell: impl Fn(usize) -> Result<Value>,
        row: &mut [Value],
        flaws: &mut Vec<Flaw>,
    ) {
        for &(column, index) in &self.fields {
            row[column] = match cell(index) {
                Ok(value) => value,
                Err(error) => {
                    flaws.push(Flaw::Column(column, error));
                    Value::Null
                }
            };
        }
    }

    fn text_of<'a>(
        &'a self,
        reader: &'a PartReader,
        bytes: &'a Bytes,
    ) -> Result<(Cow<'a, str>, Conventions)> {
        Ok(match reader.open(bytes, &self.decoder.cells)? {
            Document::Text(text, conventions) => (text, conventions),
            Document::Record(schema) => (schema.text(bytes)?.into(), schema.conventions()),
        })
    }

    fn key(&self, bytes: Option<&Bytes>, kind: Type) -> Result<Value> {
        let Some(bytes) = bytes else {
            return Ok(Value::Null);
        };

        match self.decoder.source.key_format {
            RecordFormat::Text if kind == Type::Text => Ok(printable(bytes).into()),
            RecordFormat::Text | RecordFormat::Kafka => kafka_keys::value_of(bytes, kind),
            _ => {
                let (text, conventions) = self.text_of(&self.decoder.key_reader, bytes)?;
                let json = Json::parse(&text).unwrap_or(Json::String(Cow::Borrowed(&text)));
                value_of(&json, kind, conventions)
            }
        }
    }

    /// Returns `rowvalue`, which is a string if the value is no JSON.
    fn whole_value(&self, bytes: Option<&Bytes>, flaws: &mut Vec<Flaw>) -> Value {
        let Some(bytes) = bytes else {
            return Value::Null;
        };
        let decoder = &self.decoder;
        let text = match self.text_of(&decoder.value_reader, bytes) {
            Ok((text, _)) => text,
            // A record of another format loses nothing as a string, unlike one without its schema.
            Err(error) => {
                if decoder.outage.failure().is_some() {
                    flaws.push(Flaw::Value(error));
                }
                return Value::Jsonb(json_string(bytes));
            }
        };

        Value::Jsonb(query::Json::parse(&text).unwrap_or_else(|_| {
            if matches!(Json::parse(&text), Ok(Json::Object(_) | Json::Array(_))) {
                flaws.push(Flaw::Document(format!("{text:.80}")));
            }
            json_string(text.as_bytes())
        }))
    }

    /// Decides what the flaws of a record mean for its row.
    #[cold]
    fn judge(&self, flaws: Vec<Flaw>, partition: i32, record: &InputRecord) -> Result<TopicRecord> {
        if let Some(failure) = self.decoder.outage.failure() {
            return Err(system_error(format!(
                "the schema registry has failed: {failure}"
            )));
        }

        let topic = &self.decoder.source.topic;
        let at =
            |detail: &str| format!("offset {} of {topic}-{partition}: {detail}", record.offset);
        let is_strict = self.rows == RowRule::ReadableValues;
        let mut misfits = Vec::new();
        for flaw in flaws {
            let (what, detail) = match flaw {
                Flaw::Value(error) | Flaw::Column(_, error) if is_strict => {
                    return Ok(TopicRecord::Unfit(misfit(at(error.message()))));
                }
                Flaw::Value(error) => (
                    "the value cannot be read, so its columns are NULL".to_owned(),
                    error.to_string(),
                ),
                Flaw::Column(column, error) => {
                    let Column { name, kind, .. } = &self.columns[column];
                    let what = format!("{name} is no {kind} as in the sample, so it is NULL");
                    (what, error.to_string())
                }
                Flaw::NewField(name) => (
                    "a field is only in rowvalue, because the sample lacks it".to_owned(),
                    name,
                ),
                Flaw::Document(text) => (
                    "jsonb cannot hold the value, so rowvalue is a string".to_owned(),
                    text,
                ),
            };
            let place = at(&detail);
            misfits.push(Misfit { what, place });
        }
        Ok(TopicRecord::Row(misfits))
    }
}
