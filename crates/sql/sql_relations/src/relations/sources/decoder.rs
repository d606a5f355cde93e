//! Says what a record of a source means for its rows.
use super::{
    avro,
    field_names::{Field, FieldNames},
    layout::{Layout, Target},
    shortcuts,
    values::{Conventions, epoch_timestamp, misfit, parse_text, value_of},
};
use crate::relations::record_parts::{self, RawJson, json_string, printable};
use bytes::Bytes;
use parking_lot::Mutex;
use query::{Column, Error, Result, Type, Value, algebra::RowEvaluator};
use schema::{
    RecordDecoder, SchemaId,
    registry::{self, Registry},
};
use sql_catalog::{
    catalog::{
        errors::system_error,
        source::{Envelope, RecordFormat, RecordPart, TopicSource},
    },
    sources::expressions::evaluator,
};
use sql_plan::{
    catalogue::{Format, FormatInfo},
    envelope::Envelope as WithSchema,
};
use sql_runtime::{
    cluster::brokers::NOT_READY,
    runtime::{outage::RegistryWait, source_findings::SharedFindings},
};
use sql_topology::format::{json::Json, schema_codec};
use std::{borrow::Cow, sync::Arc};
use streams::InputRecord;
use table::{RowCodec, Versions};

/// The fields of a source with so many columns need no allocation.
const FIELDS_ON_STACK: usize = 16;

/// What one record changes.
pub struct SourceChange {
    /// The key as a table's topic would have it, if the source has one and it can be read.
    pub key: Option<Bytes>,
    /// The values of that key.
    pub key_values: Vec<Value>,
    /// The wanted columns, or `None` for a deletion or a record before the source's start. A bad
    /// record also deletes the row of its key, because that is out of date, and compaction will
    /// remove it.
    pub row: Result<Option<Vec<Value>>>,
}

pub struct SourceDecoder {
    source: TopicSource,
    /// The declared ones.
    columns: Vec<Column>,
    key: Vec<usize>,
    keys: RowCodec,
    key_names: FieldNames,
    value_names: FieldNames,
    layout: Layout,
    /// Those that no thread uses just now. Each keeps its compiled regular expressions.
    evaluators: Mutex<Vec<RowEvaluator>>,
    findings: Arc<SharedFindings>,
    /// Set if the key or the value needs the registry.
    codecs: Option<RegistryCodecs>,
    wait: Arc<RegistryWait>,
}

struct RegistryCodecs {
    avro: schema::Codec,
    /// Unlike Connect's types, its JSON has all digits of unsigned numbers and of times.
    protobuf: RecordDecoder,
}

impl SourceDecoder {
    /// Returns a decoder of all declared columns.
    pub(crate) fn new(
        source: &TopicSource,
        registry: Option<&Arc<dyn Registry>>,
        wait: &Arc<RegistryWait>,
    ) -> Result<Self> {
        let mut codecs = None;
        if source.format.is_registered() || source.key_format.is_registered() {
            let missing = || {
                Error::new(
                    NOT_READY,
                    "this format needs the setting ksql.schema.registry.url",
                )
            };
            let registry = wait.around(registry.ok_or_else(missing)?);
            codecs = Some(RegistryCodecs {
                avro: schema_codec(
                    &FormatInfo::plain(Format::Avro),
                    registry::Format::Avro,
                    &registry,
                    false,
                ),
                protobuf: RecordDecoder::new(registry),
            });
        }

        let description = &source.description;
        let columns = Vec::from_iter(description.columns.iter().map(|it| it.column()));
        Ok(Self {
            source: source.clone(),
            key_names: FieldNames::new(&columns, source.key_format),
            value_names: FieldNames::new(&columns, source.format),
            layout: Layout::new(source, &Vec::from_iter(0..columns.len())),
            evaluators: Mutex::default(),
            findings: Arc::default(),
            columns,
            key: description.key_positions(),
            keys: RowCodec::new(&Versions::new(description.clone())),
            codecs,
            wait: Arc::clone(wait),
        })
    }

    /// Makes its rows have exactly these columns, which may be hidden ones.
    pub fn reading(mut self, columns: &[usize]) -> Self {
        self.layout = Layout::new(&self.source, columns);
        self
    }

    /// Returns what it has noticed in the records so far.
    pub fn findings(&self) -> &Arc<SharedFindings> {
        &self.findings
    }

    pub fn source(&self) -> &TopicSource {
        &self.source
    }

    /// Returns the [`SourceChange::key`] of a row.
    pub fn key_of(&self, row: &[Value]) -> Result<Bytes> {
        Ok(self.keys.tombstone(&self.keys.key_of(row))?.key)
    }

    /// Returns the record key for the values of a primary key.
    pub fn encode_key(&self, key: &[Value]) -> Result<Bytes> {
        Ok(self.keys.tombstone(key)?.key)
    }

    /// Fails only for an outage of the schema registry, on which it blocks.
    pub fn decode(&self, partition: i32, record: &InputRecord) -> Result<SourceChange> {
        let record = self.with_schema_ids(record);

        let mut change = if self.source.is_keyed() {
            self.keyed_change(partition, &record)
                .unwrap_or_else(|error| SourceChange {
                    key: None,
                    key_values: Vec::new(),
                    row: Err(misfit(format!("its key does not fit: {error}"))),
                })
        } else {
            SourceChange {
                key: None,
                key_values: Vec::new(),
                row: self.appended_row(partition, &record),
            }
        };

        if let Err(error) = &mut change.row {
            if let Some(failure) = self.wait.failure() {
                return Err(system_error(format!(
                    "the schema registry has failed: {failure}"
                )));
            }
            *error = misfit(format!(
                "offset {} of {}-{partition}: {error}",
                record.offset, self.source.topic
            ));
        }
        Ok(change)
    }

    /// Checks a record that is yet to be written, and returns the key that it needs.
    pub(super) fn key_for(&self, record: &InputRecord) -> Result<Option<Bytes>> {
        let row = self
            .row(0, record, &[])?
            .ok_or_else(|| misfit("null is no row"))?;
        self.source
            .is_keyed()
            .then(|| self.key_of(&row))
            .transpose()
    }

    /// Returns the columns for which a record's value has a field, or `None` if it has no fields.
    pub(super) fn present_columns(
        &self,
        record: &InputRecord,
        on_unknown: impl FnMut(&str),
    ) -> Option<Vec<usize>> {
        let record = self.with_schema_ids(record);
        let bytes = record
            .value
            .as_ref()
            .filter(|_| self.source.format != RecordFormat::Text)?;
        let (text, _) = self.text_of(bytes, self.source.format).ok()?;

        let mut fields = vec![Field::default(); self.columns.len()];
        let has_row = self.find_fields(&text, &mut fields, on_unknown).ok()?;
        has_row.then(|| {
            (0..fields.len())
                .filter(|it| fields[*it].is_present())
                .collect()
        })
    }

    fn with_schema_ids<'r>(&self, record: &'r InputRecord) -> Cow<'r, InputRecord> {
        if self.codecs.is_none() {
            return Cow::Borrowed(record);
        }
        Cow::Owned(record.clone().with_schema_ids_in_front(
            self.source.key_format.is_registered(),
            self.source.format.is_registered(),
        ))
    }

    fn appended_row(&self, partition: i32, record: &InputRecord) -> Result<Option<Vec<Value>>> {
        if let Some(start) = &self.source.start
            && record.offset < start.offset(partition)
        {
            return Ok(None);
        }

        match self.row(partition, record, &[])? {
            None => Err(misfit(
                "it is a deletion, and the source has no PRIMARY KEY",
            )),
            row => Ok(row),
        }
    }

    /// Fails if the key cannot be read.
    fn keyed_change(&self, partition: i32, record: &InputRecord) -> Result<SourceChange> {
        let bytes = record.key.as_ref().ok_or_else(|| misfit("there is none"))?;
        let key = self.key_values(bytes)?;
        Ok(SourceChange {
            key: Some(self.keys.tombstone(&key)?.key),
            row: self.row(partition, record, &key),
            key_values: key,
        })
    }

    fn key_values(&self, bytes: &Bytes) -> Result<Vec<Value>> {
        let (text, conventions) = self.text_of(bytes, self.source.key_format)?;
        if self.source.key_format == RecordFormat::Text {
            return Ok(vec![self.text_cell(self.key[0], &text)?]);
        }

        let mut fields = vec![Field::default(); self.columns.len()];
        let mut members = 0;
        let scanned = RawJson::scan(&text, |name, value| {
            members += 1;
            self.key_names.assign(&name, value, &mut fields);
        });
        let whole = scanned.map_err(|_| {
            misfit(format!(
                "'{text:.80}' is no JSON; declare key_format = 'text'"
            ))
        })?;
        if !matches!(whole, RawJson::Object(_)) {
            members = 1;
            fields[self.key[0]].value = whole;
        }

        // With fewer columns than fields, different keys would overwrite each other.
        if members != self.key.len() {
            return Err(misfit(format!(
                "{text:.80} has other fields than the PRIMARY KEY"
            )));
        }
        let cell = |column: &usize| self.json_cell(*column, fields[*column].value, conventions);
        self.key.iter().map(cell).collect()
    }

    /// Returns `None` for a deletion. What `key` has need not be in the value.
    fn row(
        &self,
        partition: i32,
        record: &InputRecord,
        key: &[Value],
    ) -> Result<Option<Vec<Value>>> {
        let Some(bytes) = &record.value else {
            return Ok(None);
        };
        let (text, conventions) = self.text_of(bytes, self.source.format)?;

        let mut row = Vec::from_iter((0..self.layout.width).map(|_| Value::Null));
        if self.source.format == RecordFormat::Text {
            self.read_text(&text, key, &mut row)?;
        } else if !self.read_json(&text, conventions, key, &mut row)? {
            return Ok(None);
        }

        for &(part, position) in &self.layout.parts {
            row[position] = match part {
                RecordPart::Time => record_parts::time(record),
                RecordPart::Partition => Value::Int(partition.into()),
                RecordPart::Offset => Value::Int(record.offset),
                RecordPart::Key => record.key.as_deref().map(printable).into(),
                RecordPart::Headers => record_parts::headers(&record.headers),
                RecordPart::Value => {
                    let parsed = query::Json::parse(&text);
                    Value::Jsonb(parsed.unwrap_or_else(|_| json_string(text.as_bytes())))
                }
            };
        }

        if !self.layout.generated.is_empty() {
            self.generate(key, &mut row)?;
            row.truncate(self.layout.wanted);
        }
        Ok(Some(row))
    }

    fn read_text(&self, text: &str, key: &[Value], row: &mut [Value]) -> Result<()> {
        for target in &self.layout.fields {
            let value = match target.in_key(key) {
                Some(value) => value.clone(),
                None => self.text_cell(target.column, text)?,
            };
            target.put(value, row);
        }
        Ok(())
    }

    /// Returns `false` for a deletion.
    fn read_json(
        &self,
        text: &str,
        conventions: Conventions,
        key: &[Value],
        row: &mut [Value],
    ) -> Result<bool> {
        let mut on_stack = [Field::default(); FIELDS_ON_STACK];
        let mut on_heap;
        let fields = if self.columns.len() <= FIELDS_ON_STACK {
            &mut on_stack[..]
        } else {
            on_heap = vec![Field::default(); self.columns.len()];
            &mut on_heap[..]
        };

        let on_unknown = |name: &str| {
            if self.source.warns_of_new_fields {
                self.findings.note_new_field(name);
            }
        };
        if !self.find_fields(text, fields, on_unknown)? {
            return Ok(false);
        }

        for target in &self.layout.fields {
            let json = fields[target.column].value;
            let value = match target.in_key(key) {
                Some(in_key) => self.key_cell(target.column, in_key, json, conventions),
                None if self.may_skip(target, json, conventions) => continue,
                None => self.json_cell(target.column, json, conventions)?,
            };
            target.put(value, row);
        }
        Ok(true)
    }

    /// Returns `false` for a deletion.
    #[inline]
    fn find_fields<'t>(
        &self,
        text: &'t str,
        fields: &mut [Field<'t>],
        on_unknown: impl FnMut(&str),
    ) -> Result<bool> {
        let object = match self.source.envelope {
            Envelope::Debezium => row_after(text)?,
            Envelope::Append | Envelope::Upsert => text,
        };
        match self.value_names.fill(object, fields, on_unknown)? {
            RawJson::Object(_) => Ok(true),
            RawJson::Null => Ok(false),
            _ => Err(misfit(format!("{text:.80} is no object"))),
        }
    }

    #[inline]
    fn may_skip(&self, target: &Target, json: RawJson<'_>, conventions: Conventions) -> bool {
        let column = &self.columns[target.column];
        target.position.is_none()
            && column.modifier < 0
            && !conventions.is_debezium()
            && shortcuts::surely_fits(json, column.kind)
    }

    /// Computes all generated columns, because a record is bad if one of them fails.
    fn generate(&self, key: &[Value], row: &mut Vec<Value>) -> Result<()> {
        let idle = self.evaluators.lock().pop();
        let mut evaluator = idle.unwrap_or_else(|| evaluator(0));

        for (target, expression) in &self.layout.generated {
            let value = match target.in_key(key) {
                Some(value) => value.clone(),
                None => self.cell(target.column, evaluator.value(expression, row))?,
            };
            target.put(value, row);
        }

        self.evaluators.lock().push(evaluator);
        Ok(())
    }

    /// Returns a column of the primary key. If the record's value disagrees, its key wins.
    fn key_cell(
        &self,
        index: usize,
        in_key: &Value,
        json: RawJson<'_>,
        conventions: Conventions,
    ) -> Value {
        let column = &self.columns[index];
        if json != RawJson::Null {
            let written = self.json_cell(index, json, conventions);
            match written.ok().filter(|it| it == in_key) {
                // Equal keys have equal bytes, so only the value may tell 1.50 from 1.5.
                Some(written) if column.kind == Type::Numeric => return written,
                Some(_) => {}
                None => self.findings.note_key_conflict(&column.name),
            }
        }
        in_key.clone()
    }

    #[inline]
    fn json_cell(
        &self,
        index: usize,
        json: RawJson<'_>,
        conventions: Conventions,
    ) -> Result<Value> {
        let column = &self.columns[index];
        let is_quoted_document =
            conventions == Conventions::TableRows && column.kind == Type::Jsonb;
        if !conventions.is_debezium()
            && !is_quoted_document
            && let Some(value) = shortcuts::convert(json, column.kind)
        {
            let is_final = column.modifier < 0 && !value.is_null();
            return if is_final {
                Ok(value)
            } else {
                self.read_cell(index, Ok(value))
            };
        }
        self.read_cell(
            index,
            self.json_value(&json.to_tree(), column.kind, conventions),
        )
    }

    fn text_cell(&self, index: usize, text: &str) -> Result<Value> {
        self.read_cell(index, self.text_value(text, self.columns[index].kind))
    }

    fn json_value(&self, json: &Json<'_>, kind: Type, conventions: Conventions) -> Result<Value> {
        let counted = match json {
            Json::Number(digits) => self.counted_time(digits, kind),
            // Protobuf writes its long numbers as strings.
            Json::String(text) => self.counted_time(text, kind),
            _ => None,
        };
        counted.unwrap_or_else(|| value_of(json, kind, conventions))
    }

    fn text_value(&self, text: &str, kind: Type) -> Result<Value> {
        self.counted_time(text, kind)
            .unwrap_or_else(|| parse_text(text, kind))
    }

    /// Returns `None` unless the source's `timestamp_unit` applies.
    fn counted_time(&self, text: &str, kind: Type) -> Option<Result<Value>> {
        match kind {
            Type::Timestamp | Type::TimestampTz => {
                epoch_timestamp(text, self.source.timestamp_unit?)
            }
            _ => None,
        }
    }

    /// Like [`Self::cell`], for a value that a record has. It notes if the modifier rounds that.
    fn read_cell(&self, index: usize, value: Result<Value>) -> Result<Value> {
        let column = &self.columns[index];
        // Nobody has declared the source that reads the rows of a view.
        if !may_round(column) || self.source.format == RecordFormat::TableRows {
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
    fn cell(&self, index: usize, value: Result<Value>) -> Result<Value> {
        let column = &self.columns[index];
        let is_required = self.source.description.columns[index].rules.is_required;
        match value.and_then(|it| it.fitted(column.kind, column.modifier)) {
            Ok(Value::Null) if is_required => Err(misfit(format!(
                "column \"{}\" must not be null",
                column.name
            ))),
            Ok(value) => Ok(value),
            Err(error) => Err(misfit(format!("column \"{}\": {error}", column.name))),
        }
    }

    /// Whether the columns are the two fields into which Connect wraps a row.
    fn declares_wrapper(&self) -> bool {
        let is_declared = |name| self.columns.iter().any(|it| it.name == name);
        self.columns.len() == 2 && is_declared("schema") && is_declared("payload")
    }

    /// Returns a key or a value as plain JSON, or as it is in the format text.
    fn text_of<'b>(
        &self,
        bytes: &'b Bytes,
        format: RecordFormat,
    ) -> Result<(Cow<'b, str>, Conventions)> {
        let (text, has_schema) = match (format, &self.codecs) {
            (RecordFormat::Avro, Some(codecs)) => {
                let data = codecs.avro.decode(bytes).map_err(misfit)?;
                let schema = data.schema.ok_or_else(|| misfit("it has no schema"))?;
                let mut json = String::new();
                avro::write(&mut json, &data.value, &schema)?;
                (json.into(), true)
            }
            (RecordFormat::Protobuf, Some(codecs)) => {
                let mut json = String::new();
                let schema = codecs
                    .protobuf
                    .to_json(bytes, None, &mut json)
                    .map_err(misfit)?;
                if schema.is_none_or(|it| it.format != registry::Format::Protobuf) {
                    return Err(misfit("it names no schema of Protobuf"));
                }
                return Ok((json.into(), Conventions::Protobuf));
            }
            (RecordFormat::JsonSchema, _) if let Some((_, json)) = SchemaId::split(bytes) => {
                (str::from_utf8(json).map_err(misfit)?.into(), false)
            }
            (RecordFormat::Json, _)
                if WithSchema::may_be(bytes)
                    && let Some(both) = WithSchema::parse(bytes)
                    && !self.declares_wrapper() =>
            {
                (both.payload().map_err(misfit)?.into(), both.has_schema())
            }
            _ => (str::from_utf8(bytes).map_err(misfit)?.into(), false),
        };

        let conventions = match self.source.envelope {
            _ if format == RecordFormat::TableRows => Conventions::TableRows,
            Envelope::Debezium if has_schema => Conventions::Debezium,
            Envelope::Debezium => Conventions::DebeziumWithoutSchema,
            Envelope::Append | Envelope::Upsert => Conventions::Plain,
        };
        Ok((text, conventions))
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

/// Returns the row after one of Debezium's events, which is null for a deletion.
fn row_after(event: &str) -> Result<&str> {
    let mut operation = RawJson::Null;
    let mut after = RawJson::Null;
    let scanned = RawJson::scan(event, |name, value| match &*name {
        "op" => operation = value,
        "after" => after = value,
        _ => {}
    });
    if scanned.map_err(|error| misfit(format!("it is no JSON: {error}")))? == RawJson::Null {
        return Ok(event);
    }

    let Json::String(operation) = operation.to_tree() else {
        return Err(misfit(
            "it is no event of Debezium, because it has no field op",
        ));
    };
    match (&*operation, after) {
        ("d", _) => Ok("null"),
        ("c" | "r" | "u", RawJson::Object(row)) => Ok(row),
        _ => Err(misfit(format!(
            "the event '{operation:.20}' has no row in its field after"
        ))),
    }
}

/// The records of a source that have no row because they are bad.
#[derive(Clone, Default, serde::Serialize, serde::Deserialize)]
pub struct BadRecords {
    pub count: u64,
    /// Where the first one is, and what is wrong with it.
    pub first: String,
}

impl BadRecords {
    pub fn add(&mut self, error: &Error) {
        if self.count == 0 {
            self.first = error.to_string();
        }
        self.count += 1;
    }

    pub fn merge(&mut self, later: &Self) {
        if self.count == 0 {
            self.first.clone_from(&later.first);
        }
        self.count += later.count;
    }
}
