//! Reads an undeclared topic for a materialized view of release 0.5.0 or earlier.
//!
//! Such a view has stored the columns of an inferred stream, and its state rests on the values that
//! this reader gives. All other readers of topics use the decoder of sources.

use super::tables::{Part, SourceField, SourceTable};
use ksql_plan::{
    catalogue::Format,
    postgres::KsqlValue,
    text::{Error, Field, SqlType},
};
use ksql_topology::format::{Codec, Topic, format_of, json::Json};
use query::{SqlState, Type, Value, Zone};
use row_formats::record_parts::{self, RawJson, document, json_string, printable};
use schema::{
    RecordDecoder, SchemaId,
    data::{Decimal, Value as Datum},
    infer::{Texts, without_padding},
    registry::Registry,
};
use std::{borrow::Cow, cell::LazyCell, collections::BTreeSet, sync::Arc};
use streams::InputRecord;

/// A column cannot hold what its record has, and is NULL.
struct Misfit;

pub(super) struct PartReader {
    table: Arc<SourceTable>,
    keys: Codec,
    values: Codec,
    key_fields: Vec<Field>,
    value_fields: Vec<Field>,
    /// Set if values have registered schemas.
    decoder: Option<RecordDecoder>,
    /// The names of all columns, if a query wants them all and so would miss any other field.
    known_names: Option<BTreeSet<String>>,
    /// The wanted columns that may lack members after the scanner.
    open_columns: Vec<usize>,
    zone: Zone,
}

impl PartReader {
    pub(super) fn new(
        table: &Arc<SourceTable>,
        wanted: &[usize],
        registry: Option<Arc<dyn Registry>>,
    ) -> Result<Self, Error> {
        let source = &table.source;
        let formats = &source.formats;
        let topic = |is_key| Topic {
            registry: registry.as_ref(),
            name: &source.topic,
            is_key,
        };
        let columns = &table.table.columns;
        let is_registered = format_of(formats.value_format.format).is_some();
        let wants_all = (0..columns.len()).all(|index| {
            columns[index].is_hidden || wanted.contains(&index) && !table.fields[index].is_scanned
        });

        Ok(Self {
            keys: Codec::for_topic(
                &formats.key_format,
                &formats.key_features,
                source.schema.key_fields(),
                topic(true),
            )?,
            values: Codec::for_topic(
                &formats.value_format,
                &formats.value_features,
                source.schema.fields(),
                topic(false),
            )?,
            key_fields: source.schema.key_fields(),
            value_fields: source.schema.fields(),
            decoder: registry
                .filter(|_| is_registered)
                .map(|it| RecordDecoder::new(it).with_dates()),
            known_names: (wants_all && !is_registered)
                .then(|| columns.iter().map(|it| it.name.clone()).collect()),
            table: Arc::clone(table),
            open_columns: wanted
                .iter()
                .copied()
                .filter(|it| table.fields[*it].may_lack_members())
                .collect(),
            zone: Zone::utc(),
        })
    }

    /// Fills some columns of a row, and returns whether all of the record has fitted.
    pub(super) fn read(
        &self,
        (partition, record): (i32, &InputRecord),
        columns: &[usize],
        row: &mut [Value],
    ) -> bool {
        let has_key_schema = format_of(self.table.source.formats.key_format.format).is_some();
        let framed = record
            .clone()
            .with_schema_ids_in_front(has_key_schema, self.decoder.is_some());
        let bytes = framed.value.as_deref();
        let text = LazyCell::new(|| self.text_of(bytes?));
        let members = LazyCell::new(|| members_of(text.as_deref()?));
        let decoded = LazyCell::new(|| self.values.read(bytes));
        let mut fits = true;

        for &column in columns {
            let kind = self.table.table.columns[column].kind;
            let value = match &self.table.fields[column].part {
                Some(Part::Member(_) | Part::Decoded(..) | Part::Value) if bytes.is_none() => {
                    Ok(Value::Null)
                }
                Some(Part::Member(name)) => match &*members {
                    // The scanner ignores case, so NULL would hide a value of this column.
                    Some(members)
                        if self.table.fields[column].is_scanned
                            && has_other_spelling(members, name) =>
                    {
                        Err(Misfit)
                    }
                    Some(members) => self.member(members, name, kind),
                    _ => Err(Misfit),
                },
                Some(Part::Decoded(index, default)) => match &*decoded {
                    Ok(values) => {
                        let value = values
                            .as_ref()
                            .map(|all| &all[*index])
                            .filter(|it| !it.is_null());
                        Ok(converted(
                            value.unwrap_or(default),
                            &self.value_fields[*index].kind,
                            kind,
                        ))
                    }
                    Err(_) => Err(Misfit),
                },
                Some(Part::Key(index)) => self.key(framed.key.as_deref(), *index),
                Some(Part::Value) => {
                    let parsed = text
                        .as_deref()
                        .and_then(|text| query::Json::parse(text).ok());
                    let is_nested =
                        |text| matches!(Json::parse(text), Ok(Json::Object(_) | Json::Array(_)));
                    if parsed.is_none() && text.as_deref().is_some_and(is_nested) {
                        fits = false;
                    }

                    let raw = text.as_deref().map(str::as_bytes).or(bytes);
                    Ok(Value::Jsonb(
                        parsed.unwrap_or_else(|| json_string(raw.unwrap_or_default())),
                    ))
                }
                Some(Part::Headers) => Ok(record_parts::headers(&record.headers)),
                Some(Part::Time) => Ok(record_parts::time(record)),
                Some(Part::Partition) => Ok(Value::Int(partition.into())),
                Some(Part::Offset) => Ok(Value::Int(record.offset)),
                Some(Part::IsDeleted) => Ok(Value::Bool(bytes.is_none())),
                None => Err(Misfit),
            };

            fits &= value.is_ok();
            row[column] = value.unwrap_or(Value::Null);
        }

        if let Some(known) = &self.known_names
            && let Some(members) = &*members
        {
            fits &= members.iter().all(|(name, _)| known.contains(&**name));
        }
        fits
    }

    /// Gives the scanned columns of a row the nested members that their schema does not list.
    pub(super) fn add_unlisted_members(&self, record: (i32, &InputRecord), row: &mut [Value]) {
        if self.open_columns.is_empty() {
            return;
        }

        let mut written = vec![Value::Null; row.len()];
        self.read(record, &self.open_columns, &mut written);
        for &column in &self.open_columns {
            if let (Value::Jsonb(listed), Value::Jsonb(whole)) =
                (&mut row[column], &written[column])
            {
                *listed = listed.completed_by(whole);
            }
        }
    }

    /// Whether the topic has plain JSON, and this record an object of it.
    pub(super) fn has_object(&self, record: &InputRecord) -> bool {
        let text = record.value.as_deref().and_then(document);
        self.table.source.formats.value_format.format == Format::Json
            && text.is_some_and(|text| members_of(&text).is_some())
    }

    fn text_of<'a>(&self, bytes: &'a [u8]) -> Option<Cow<'a, str>> {
        let Some(decoder) = self
            .decoder
            .as_ref()
            .filter(|_| SchemaId::split(bytes).is_some())
        else {
            return document(bytes);
        };

        let mut json = String::new();
        decoder.to_json(bytes, None, &mut json).ok()??;
        Some(json.into())
    }

    fn member(
        &self,
        members: &[(Cow<'_, str>, RawJson<'_>)],
        name: &str,
        kind: Type,
    ) -> Result<Value, Misfit> {
        let Some((_, raw)) = members.iter().rev().find(|(known, _)| known == name) else {
            return Ok(Value::Null);
        };

        let json = &raw.to_tree();
        let parse = |text: &str| Value::parse(text, kind, &self.zone).ok();
        let value = match (json, kind) {
            (Json::Null, _) => Some(Value::Null),
            (Json::Boolean(truth), Type::Bool) => Some(Value::Bool(*truth)),
            (Json::Number(digits), Type::Numeric | Type::Int8) => parse(without_padding(digits)),
            (Json::String(text), Type::Text) => Some(text.replace('\0', "\u{fffd}").into()),
            (Json::String(text), Type::Date) if Texts::of(text) == Texts::Dates => parse(text),
            (Json::String(text), Type::TimestampTz) if Texts::of(text) != Texts::Any => parse(text),
            (_, Type::Jsonb) => parse(&json.to_string()),
            _ => None,
        };
        value.ok_or(Misfit)
    }

    fn key(&self, bytes: Option<&[u8]>, index: usize) -> Result<Value, Misfit> {
        let Some(field) = self.key_fields.get(index) else {
            return Ok(bytes.map(printable).into());
        };

        let values = self.keys.read(bytes).map_err(|_| Misfit)?;
        Ok(values.map_or(Value::Null, |mut all| {
            Value::from_sql(all.swap_remove(index), &field.kind)
        }))
    }
}

/// Takes a value that the scanner has read, and converts it to the type of its column.
#[inline]
pub(super) fn column_value(field: &SourceField, value: &mut Datum) -> query::Result<Value> {
    Ok(match std::mem::take(value) {
        Datum::String(text) if field.is_json => nested_json(&text)?,
        Datum::Int64(..0) if field.is_time => Value::Null,
        Datum::Int64(ms) if field.is_time => Value::Timestamp(ms.saturating_mul(1000)),
        value => Value::from_sql(value, &field.kind),
    })
}

/// Reads an object or an array. A string has lost its quotes, so other values cannot be told apart.
fn nested_json(text: &str) -> query::Result<Value> {
    if !text.starts_with(['{', '[']) {
        let message = format!("{text:.80} is no object or array, as the sampled values were");
        return Err(query::Error::new(SqlState::DATA_EXCEPTION, message)
            .with_hint("Declare the columns with CREATE SOURCE."));
    }
    let without_nul =
        |_| query::Json::parse(&text.replace(r"\\", r"\u005c").replace(r"\u0000", r"\ufffd"));
    query::Json::parse(text)
        .or_else(without_nul)
        .map(Value::Jsonb)
}

fn has_other_spelling(members: &[(Cow<'_, str>, RawJson<'_>)], name: &str) -> bool {
    members
        .iter()
        .any(|(known, _)| known != name && known.eq_ignore_ascii_case(name))
}

fn converted(value: &Datum, from: &SqlType, to: Type) -> Value {
    match (value, to) {
        (Datum::Int64(bits), Type::Numeric) => {
            Value::numeric(Decimal::new(bits.cast_unsigned().into(), 0))
        }
        (Datum::Int64(micros), Type::TimestampTz) => Value::Timestamp(*micros),
        _ => Value::from_sql(value.clone(), from),
    }
}

/// Returns `None` unless the text is a JSON object.
fn members_of(text: &str) -> Option<Vec<(Cow<'_, str>, RawJson<'_>)>> {
    let mut members = Vec::new();
    let whole = RawJson::scan(text, |name, value| members.push((name, value)));
    matches!(whole, Ok(RawJson::Object(_))).then_some(members)
}
