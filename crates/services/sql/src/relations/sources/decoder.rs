//! Says what a record of a source means for its rows.
use super::{
    avro,
    values::{Conventions, epoch_timestamp, member, misfit, parse_text, value_of},
};
use crate::{
    catalog::source::{Envelope, RecordFormat, TopicSource},
    catalogue::{Format, FormatInfo},
    cluster::brokers::{NOT_READY, system_error},
    format::{json::Json, schema_codec},
    runtime::outage::RegistryWait,
};
use bytes::Bytes;
use query::{Column, Error, Result, Type, Value};
use schema::{
    RecordDecoder,
    registry::{self, Registry},
};
use sql_plan::envelope::Envelope as WithSchema;
use std::{borrow::Cow, sync::Arc};
use streams::InputRecord;
use table::{RowCodec, Versions};

/// What one record changes.
pub(crate) struct SourceChange {
    /// The key as a table's topic would have it, if the source has one and it can be read.
    pub key: Option<Bytes>,
    /// The values of that key.
    pub key_values: Vec<Value>,
    /// All columns, or `None` for a deletion. A bad record also deletes the row of its key, because
    /// that is out of date, and compaction will remove it.
    pub row: Result<Option<Vec<Value>>>,
}

pub(crate) struct SourceDecoder {
    source: TopicSource,
    /// The declared ones.
    columns: Vec<Column>,
    key: Vec<usize>,
    keys: RowCodec,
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
        Ok(Self {
            source: source.clone(),
            columns: description.columns.iter().map(|it| it.column()).collect(),
            key: description.key_positions(),
            keys: RowCodec::new(&Versions::new(description.clone())),
            codecs,
            wait: Arc::clone(wait),
        })
    }

    pub(crate) fn source(&self) -> &TopicSource {
        &self.source
    }

    /// Returns the [`SourceChange::key`] of a row.
    pub(crate) fn key_of(&self, row: &[Value]) -> Result<Bytes> {
        Ok(self.keys.tombstone(&self.keys.key_of(row))?.key)
    }

    /// Fails only for an outage of the schema registry, on which it blocks.
    pub(crate) fn decode(&self, partition: i32, record: &InputRecord) -> Result<SourceChange> {
        let record = record.clone().with_schema_ids_in_front(
            self.source.key_format.is_registered(),
            self.source.format.is_registered(),
        );

        let mut change = if self.source.is_keyed() {
            self.keyed_change(&record)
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

    /// Checks the value of a record that is yet to be written, and returns the key that it needs.
    pub(super) fn key_for(&self, value: &Bytes) -> Result<Option<Bytes>> {
        let row = self
            .row(Some(value), &[])?
            .ok_or_else(|| misfit("null is no row"))?;
        if self.key.is_empty() {
            return Ok(None);
        }

        let key = Vec::from_iter(self.key.iter().map(|it| row[*it].clone()));
        Ok(Some(self.keys.tombstone(&key)?.key))
    }

    fn appended_row(&self, partition: i32, record: &InputRecord) -> Result<Option<Vec<Value>>> {
        let mut row = self
            .row(record.value.as_ref(), &[])?
            .ok_or_else(|| misfit("it is a deletion, and the source has no PRIMARY KEY"))?;

        let time = (record.timestamp >= 0)
            .then(|| Value::Timestamp(record.timestamp.saturating_mul(1000)));
        row.extend([
            time.unwrap_or_default(),
            Value::Int(partition.into()),
            Value::Int(record.offset),
        ]);
        Ok(Some(row))
    }

    /// Fails if the key cannot be read.
    fn keyed_change(&self, record: &InputRecord) -> Result<SourceChange> {
        let bytes = record.key.as_ref().ok_or_else(|| misfit("there is none"))?;
        let key = self.key_values(bytes)?;
        Ok(SourceChange {
            key: Some(self.keys.tombstone(&key)?.key),
            row: self.row(record.value.as_ref(), &key),
            key_values: key,
        })
    }

    fn key_values(&self, bytes: &Bytes) -> Result<Vec<Value>> {
        let (text, conventions) = self.text_of(bytes, self.source.key_format)?;
        if self.source.key_format == RecordFormat::Text {
            return Ok(vec![
                self.cell(self.key[0], |it| self.text_value(&text, it.kind))?,
            ]);
        }

        let json = Json::parse(&text).map_err(|_| {
            misfit(format!(
                "'{text:.80}' is no JSON; declare key_format = 'text'"
            ))
        })?;

        // With fewer columns than fields, different keys would overwrite each other.
        let fields = if let Json::Object(members) = &json {
            members.len()
        } else {
            1
        };
        if fields != self.key.len() {
            return Err(misfit(format!(
                "{text:.80} has other fields than the PRIMARY KEY"
            )));
        }

        let read = |column: &Column| match &json {
            Json::Object(_) => self.field(&json, column, conventions),
            only => self.json_value(only, column.kind, conventions),
        };
        self.key.iter().map(|it| self.cell(*it, read)).collect()
    }

    /// Returns `None` for a deletion. What `key` has need not be in the value.
    fn row(&self, value: Option<&Bytes>, key: &[Value]) -> Result<Option<Vec<Value>>> {
        let Some(bytes) = value else {
            return Ok(None);
        };
        let (text, conventions) = self.text_of(bytes, self.source.format)?;
        if self.source.format == RecordFormat::Text {
            return self
                .cells(key, |it| self.text_value(&text, it.kind))
                .map(Some);
        }

        let json = Json::parse(&text).map_err(|error| misfit(format!("it is no JSON: {error}")))?;
        let object = match self.source.envelope {
            Envelope::Debezium if json != Json::Null => row_after(&json)?,
            _ => &json,
        };
        match object {
            Json::Null => Ok(None),
            Json::Object(_) => self
                .cells(key, |it| self.field(object, it, conventions))
                .map(Some),
            _ => Err(misfit(format!("{text:.80} is no object"))),
        }
    }

    fn field(&self, object: &Json<'_>, column: &Column, conventions: Conventions) -> Result<Value> {
        let spelled = |name: &str| {
            let is_twin =
                |it: &Column| it.name != column.name && it.name.eq_ignore_ascii_case(name);
            member(object, name).filter(|_| !self.columns.iter().any(is_twin))
        };

        let mut found = object.get(&column.name).or_else(|| spelled(&column.name));
        if found.is_none() && conventions == Conventions::Protobuf {
            found = spelled(&column.name.replace('_', ""));
        }
        found.map_or(Ok(Value::Null), |json| {
            self.json_value(json, column.kind, conventions)
        })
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

    fn cells(&self, key: &[Value], read: impl Fn(&Column) -> Result<Value>) -> Result<Vec<Value>> {
        let cell = |index: usize| match self.key.iter().zip(key).find(|(it, _)| **it == index) {
            // Equal keys have equal bytes, so only the value may tell 1.50 from 1.5.
            Some((_, value))
                if self.columns[index].kind == Type::Numeric
                    && self.source.format != RecordFormat::Text =>
            {
                let written = self.cell(index, &read).ok().filter(|it| it == value);
                Ok(written.unwrap_or_else(|| value.clone()))
            }
            Some((_, value)) => Ok(value.clone()),
            None => self.cell(index, &read),
        };
        (0..self.columns.len()).map(cell).collect()
    }

    fn cell(&self, index: usize, read: impl Fn(&Column) -> Result<Value>) -> Result<Value> {
        let column = &self.columns[index];
        let is_required = self.source.description.columns[index].rules.is_required;
        match read(column).and_then(|it| it.fitted(column.kind, column.modifier)) {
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
            (RecordFormat::Json, _)
                if let Some(both) = WithSchema::parse(bytes)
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

/// Returns the row after one of Debezium's events, which is null for a deletion.
fn row_after<'j>(event: &'j Json<'j>) -> Result<&'j Json<'j>> {
    let Some(Json::String(operation)) = event.get("op") else {
        return Err(misfit(
            "it is no event of Debezium, because it has no field op",
        ));
    };
    match (&**operation, event.get("after")) {
        ("d", _) => Ok(&Json::Null),
        ("c" | "r" | "u", Some(row @ Json::Object(_))) => Ok(row),
        _ => Err(misfit(format!(
            "the event '{operation:.20}' has no row in its field after"
        ))),
    }
}

/// The records of a source that have no row because they are bad.
#[derive(Clone, Default, serde::Serialize, serde::Deserialize)]
pub(crate) struct BadRecords {
    pub count: u64,
    /// Where the first one is, and what is wrong with it.
    pub first: String,
}

impl BadRecords {
    pub(crate) fn add(&mut self, error: &Error) {
        if self.count == 0 {
            self.first = error.to_string();
        }
        self.count += 1;
    }
}
