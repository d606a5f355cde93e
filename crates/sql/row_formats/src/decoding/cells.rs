//! Turns what a record has for a column into its value, with the column's rules.
use super::{
    avro::TimeShape,
    field_names::Field,
    shortcuts,
    typed::are_alike,
    values::{
        Conventions, DAY_MICROS, epoch_timestamp, is_in_capitals, misfit, parse_text, value_of,
    },
};
use crate::{
    findings::SharedFindings,
    record_parts::RawJson,
    source::{
        RecordFormat, TimeRules, TimestampUnit, TopicSource,
        reader_schema::{ReaderColumn, ReaderContent, with_structs},
    },
};
use query::{Column, Result, Type, Value, Zone};
use schema::json::Json;
use std::sync::Arc;

/// The fields of a key or a value in any format, by the indexes of their columns.
pub(super) trait RecordFields {
    /// Whether the record's schema or its JSON has a field, which may be null.
    fn has_field(&self, column: usize) -> bool;

    /// Whether the record itself has something other than null.
    fn has_value(&self, column: usize) -> bool;

    fn cell(&self, column: usize, cells: &Cells) -> Result<Value>;
}

/// The members of a JSON object.
pub(super) struct JsonFields<'a, 't> {
    pub fields: &'a [Field<'t>],
    pub conventions: Conventions,
}

impl RecordFields for JsonFields<'_, '_> {
    fn has_field(&self, column: usize) -> bool {
        self.fields[column].is_present()
    }

    fn has_value(&self, column: usize) -> bool {
        self.fields[column].value != RawJson::Null
    }

    #[inline]
    fn cell(&self, column: usize, cells: &Cells) -> Result<Value> {
        let field = &self.fields[column];
        let value = match &field.document {
            Some(document) if cells.kind(column) == Type::Jsonb => {
                cells.converted_cell(column, Value::Jsonb(document.clone()))?
            }
            _ => cells.json_cell(column, field.value, self.conventions)?,
        };

        Ok(match &value {
            Value::Jsonb(json) if let Some(content) = cells.content(column) => {
                Value::Jsonb(with_structs(json, Some(content)))
            }
            Value::Jsonb(json) if cells.warns_of_capitals => {
                if json.entries().any(|(key, _)| is_in_capitals(key)) {
                    cells.findings.note_unresolved(&cells.columns[column].name);
                }
                value
            }
            _ => value,
        })
    }
}

pub(super) struct Cells {
    /// The declared ones.
    pub columns: Vec<Column>,
    /// What the reader's schema says about each column.
    pub reader: Vec<Option<ReaderColumn>>,
    pub timestamp_unit: Option<TimestampUnit>,
    pub findings: Arc<SharedFindings>,
    /// Whether nobody has declared the types, so that none of them may change a value.
    pub has_inferred_types: bool,
    times: TimeRules,
    is_required: Vec<bool>,
    /// Connect's converter and ksqlDB write times as numbers, whose unit only their JSON Schema has.
    connect_times: Vec<Option<TimeShape>>,
    /// Nobody has declared the source that reads the rows of a view.
    warns_of_rounding: bool,
    /// JSON Schema's records are read without their schemas, so only their keys show that a reader's
    /// schema would find more of them.
    warns_of_capitals: bool,
}

impl Cells {
    pub(super) fn new(source: &TopicSource) -> Self {
        let declared = &source.description.columns;
        let reader_of = |name: &String| source.reader_schema.as_ref()?.columns.get(name).cloned();
        let time_of = |name: &String| TimeShape::of_connect(reader_of(name)?.field.types.first()?);
        Self {
            connect_times: declared.iter().map(|it| time_of(&it.name)).collect(),
            columns: declared.iter().map(|it| it.column()).collect(),
            reader: declared.iter().map(|it| reader_of(&it.name)).collect(),
            timestamp_unit: source.timestamp_unit,
            findings: Arc::default(),
            has_inferred_types: false,
            times: source.times.clone(),
            is_required: declared.iter().map(|it| it.rules.is_required).collect(),
            warns_of_rounding: source.format != RecordFormat::TableRows,
            warns_of_capitals: source.format == RecordFormat::JsonSchema
                && source.can_have_reader_schema()
                && source.reader_schema.is_none(),
        }
    }

    #[inline]
    pub(super) fn kind(&self, column: usize) -> Type {
        self.columns[column].kind
    }

    /// Returns the type as which a text is read for a column of this type. Both kinds of timestamps
    /// have the same values in UTC, but only one of them heeds an offset.
    pub(super) fn text_kind(&self, kind: Type) -> Type {
        match kind {
            _ if !self.times.converts_offsets => kind,
            Type::Timestamp => Type::TimestampTz,
            Type::Array(Type::Timestamp) => Type::Array(&Type::TimestampTz),
            _ => kind,
        }
    }

    /// Whether a text for this type has times of day whose offsets must be heeded.
    pub(super) fn converts_times(&self, kind: Type) -> bool {
        self.times.converts_offsets && matches!(kind, Type::Time | Type::Array(Type::Time))
    }

    pub(super) fn content(&self, column: usize) -> Option<&ReaderContent> {
        self.reader[column].as_ref()?.field.content.as_ref()
    }

    #[inline]
    pub(super) fn json_cell(
        &self,
        index: usize,
        json: RawJson<'_>,
        conventions: Conventions,
    ) -> Result<Value> {
        let kind = self.kind(index);
        let is_quoted_document = conventions == Conventions::TableRows && kind == Type::Jsonb;
        if !conventions.is_debezium()
            && !is_quoted_document
            && let Some(value) = shortcuts::convert(json, kind)
        {
            return self.converted_cell(index, value);
        }

        let tree = json.to_tree();
        if let (Json::String(text), Type::Date) = (&tree, kind)
            && has_time_of_day(text)
        {
            self.admit_cut_time(index, text)?;
        }

        let value = self.connect_time(index, &tree).map(Ok);
        self.read_cell(
            index,
            value.unwrap_or_else(|| self.json_value(&tree, kind, conventions)),
        )
    }

    /// A declared `date` drops a time of day, as a declared scale rounds.
    #[cold]
    fn admit_cut_time(&self, index: usize, text: &str) -> Result<()> {
        let name = &self.columns[index].name;
        if self.has_inferred_types || self.times.inferred_dates.contains(name) {
            return Err(misfit(format!(
                "column \"{name}\": a date cannot hold the time of \"{text:.80}\""
            )));
        }

        self.findings.note_cut_date(name);
        Ok(())
    }

    fn connect_time(&self, index: usize, json: &Json<'_>) -> Option<Value> {
        let time = self.connect_times[index].filter(|it| are_alike(it.kind, self.kind(index)))?;
        match json {
            Json::Number(digits) => time.value(digits.parse().ok()?),
            _ => None,
        }
    }

    pub(super) fn text_cell(&self, index: usize, text: &str) -> Result<Value> {
        let kind = self.text_kind(self.kind(index));
        if self.converts_times(kind) {
            return self.read_cell(index, times_in_utc(text, kind));
        }

        let counted = self.counted_time(text, kind);
        self.read_cell(index, counted.unwrap_or_else(|| parse_text(text, kind)))
    }

    /// Like [`Self::read_cell`], for a value that has the column's type already.
    #[inline]
    pub(super) fn converted_cell(&self, index: usize, value: Value) -> Result<Value> {
        let lacks_value = value.is_null() && self.is_required[index];
        if self.columns[index].modifier < 0 && !lacks_value {
            return Ok(value);
        }
        self.read_cell(index, Ok(value))
    }

    /// Like [`Self::cell`], for a value that a record has. It notes if the modifier rounds that.
    pub(super) fn read_cell(&self, index: usize, value: Result<Value>) -> Result<Value> {
        let column = &self.columns[index];
        if !may_round(column) || !self.warns_of_rounding {
            return self.cell(index, value);
        }

        let written = value.as_ref().ok().cloned();
        let fitted = self.cell(index, value)?;
        if written.is_some_and(|it| it != fitted) {
            self.findings.note_rounded(&column.name);
        }
        Ok(fitted)
    }

    /// Applies a column's modifier and its `NOT NULL`, and names it in an error.
    pub(super) fn cell(&self, index: usize, value: Result<Value>) -> Result<Value> {
        let column = &self.columns[index];
        match value.and_then(|it| it.fitted(column.kind, column.modifier)) {
            Ok(Value::Null) if self.is_required[index] => Err(misfit(format!(
                "column \"{}\" must not be null",
                column.name
            ))),
            Ok(value) => Ok(value),
            Err(error) => Err(misfit(format!("column \"{}\": {error}", column.name))),
        }
    }

    fn json_value(&self, json: &Json<'_>, kind: Type, conventions: Conventions) -> Result<Value> {
        if self.converts_times(kind) {
            match (json, kind) {
                (Json::String(text), _) => return times_in_utc(text, kind),
                (Json::Array(items), Type::Array(Type::Time)) => {
                    let items = items
                        .iter()
                        .map(|it| self.json_value(it, Type::Time, conventions));
                    return Ok(Value::array(items.collect::<Result<_>>()?));
                }
                _ => {}
            }
        }

        let counted = match json {
            Json::Number(digits) => self.counted_time(digits, kind),
            // Protobuf writes its long numbers as strings.
            Json::String(text) => self.counted_time(text, kind),
            _ => None,
        };
        counted.unwrap_or_else(|| value_of(json, self.text_kind(kind), conventions))
    }

    /// Returns `None` unless the source's `timestamp_unit` applies.
    fn counted_time(&self, text: &str, kind: Type) -> Option<Result<Value>> {
        match kind {
            Type::Timestamp | Type::TimestampTz => epoch_timestamp(text, self.timestamp_unit?),
            _ => None,
        }
    }
}

/// Whether a column's type limits the decimal places of numbers or of seconds.
fn may_round(column: &Column) -> bool {
    column.modifier >= 0
        && matches!(
            column.kind.element().unwrap_or(column.kind),
            Type::Numeric | Type::Time | Type::Timestamp | Type::TimestampTz
        )
}

/// Reads a time of day, and converts one with an offset to UTC.
fn time_in_utc(text: &str) -> Result<Value> {
    let time = parse_text(text, Type::Time)?;
    if text
        .bytes()
        .all(|it| matches!(it, b'0'..=b'9' | b':' | b'.'))
    {
        return Ok(time);
    }

    // Only a timestamp heeds an offset, and it needs a date.
    let instant = parse_text(text, Type::TimestampTz)
        .or_else(|_| parse_text(&format!("2000-01-01 {text}"), Type::TimestampTz))?;
    Ok(match instant {
        Value::Timestamp(micros) => Value::Time(micros.rem_euclid(DAY_MICROS)),
        _ => time,
    })
}

/// Reads a `time` or a `time[]` from its text.
fn times_in_utc(text: &str, kind: Type) -> Result<Value> {
    if kind == Type::Time {
        return time_in_utc(text);
    }

    let texts = parse_text(text, Type::Array(&Type::Text))?;
    let Value::Array(items) = &texts else {
        return parse_text(text, kind);
    };
    let convert = |item: &Value| match item {
        Value::Null => Ok(Value::Null),
        _ => time_in_utc(&item.to_text(Type::Text, &Zone::utc())),
    };
    let times = items.iter().map(convert).collect::<Result<_>>()?;
    Ok(Value::array(times))
}

/// Whether a text has a date with another time than midnight.
fn has_time_of_day(text: &str) -> bool {
    text.len() > "2026-01-31".len()
        && matches!(
            parse_text(text, Type::Timestamp),
            Ok(Value::Timestamp(micros)) if micros % DAY_MICROS != 0
        )
}
