//! InsertField: adds fields with a fixed value, or with the record's topic, partition, offset or
//! timestamp.

use super::{Part, PerSchema, REPLACE_NULL, put, replace_null, take_map, take_struct};
use crate::{
    Error, Result,
    config_def::{Config, ConfigDef, keys},
    connector::Transformation,
    payload::Parts,
    record::Record,
};
use schema::data::{Schema, Text, Value};
use std::sync::Arc;

const PURPOSE: &str = "field insertion";

/// What a field can be filled with, in the order in which the fields are added.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Source {
    Topic,
    Partition,
    Offset,
    Timestamp,
    Static,
}

const SOURCES: [(&str, Source, &str); 5] = [
    (
        "topic.field",
        Source::Topic,
        "Name of the field for the record's topic.",
    ),
    (
        "partition.field",
        Source::Partition,
        "Name of the field for the record's partition.",
    ),
    (
        "offset.field",
        Source::Offset,
        "Name of the field for the record's offset. Only sink connectors have it.",
    ),
    (
        "timestamp.field",
        Source::Timestamp,
        "Name of the field for the record's timestamp.",
    ),
    (
        "static.field",
        Source::Static,
        "Name of the field for the string in `static.value`.",
    ),
];

pub(super) fn definition() -> ConfigDef {
    let mut definition = ConfigDef::new();
    for (key, _, documentation) in SOURCES {
        let documentation = format!(
            "{documentation} With `!` at its end the field is required, else (or with `?`) it is \
             optional."
        );
        definition = definition.define(keys::optional(key, &documentation));
    }
    definition
        .define(keys::optional(
            "static.value",
            "The string for the field in `static.field`.",
        ))
        .define(replace_null())
}

pub(super) struct Insert {
    part: Part,
    fields: Vec<InsertedField>,
    static_value: Value,
    defaults: bool,
    schemas: PerSchema<Arc<Schema>>,
}

struct InsertedField {
    name: Text,
    schema: Arc<Schema>,
    source: Source,
}

impl InsertedField {
    fn new(source: Source, name: &str) -> Self {
        let (name, optional) = match name.strip_suffix('!') {
            Some(name) => (name, false),
            None => (name.strip_suffix('?').unwrap_or(name), true),
        };
        let schema = match source {
            Source::Topic | Source::Static => Schema::string(),
            Source::Partition => Schema::int32(),
            Source::Offset => Schema::int64(),
            Source::Timestamp => Schema::timestamp(),
        };
        Self {
            name: name.into(),
            schema: schema.with_optional(optional).into(),
            source,
        }
    }
}

impl Insert {
    pub(super) fn new(config: &Config, part: Part) -> Result<Self> {
        let named = |(key, source, _)| {
            config
                .optional_string(key)
                .map(|name| InsertedField::new(source, name))
        };
        let fields: Vec<_> = SOURCES.into_iter().filter_map(named).collect();
        if fields.is_empty() {
            return Err(Error::new("No field insertion configured"));
        }

        let static_value = config.optional_string("static.value");
        if let (Some(field), None) = (config.optional_string("static.field"), static_value) {
            return Err(Error::new(format!(
                "Invalid value null for configuration static.value: No value specified for \
                 static field: {field}"
            )));
        }

        let static_value = static_value.into();
        let defaults = config.boolean(REPLACE_NULL);
        Ok(Self {
            part,
            fields,
            static_value,
            defaults,
            schemas: PerSchema::default(),
        })
    }

    /// The value of a field; null if the record has none.
    fn value(&self, source: Source, facts: &RecordMetadata) -> Result<Value> {
        Ok(match source {
            Source::Topic => Value::String(facts.topic.clone()),
            Source::Partition => facts.partition.into(),
            Source::Offset => facts.offset.map(Value::Int64).ok_or_else(|| {
                let found = "org.apache.kafka.connect.source.SourceRecord";
                Error::new(format!(
                    "Only SinkRecord supported for [{PURPOSE}], found: {found}"
                ))
            })?,
            Source::Timestamp => facts.timestamp.map_or(Value::Null, Value::Timestamp),
            Source::Static => self.static_value.clone(),
        })
    }
}

/// What a record says about itself.
struct RecordMetadata {
    topic: Text,
    partition: Option<i32>,
    offset: Option<i64>,
    timestamp: Option<i64>,
}

impl Transformation for Insert {
    fn looks_at(&self) -> Parts {
        self.part.alone()
    }

    fn apply(&mut self, mut record: Record) -> Result<Option<Record>> {
        let facts = RecordMetadata {
            topic: (&*record.topic).into(),
            partition: record.partition,
            offset: record.offset,
            timestamp: record.timestamp,
        };
        let data = self.part.of(&mut record);
        if data.value.is_null() {
            return Ok(Some(record));
        }

        let Some(schema) = data.schema.clone() else {
            let mut entries = take_map(data, PURPOSE)?;
            for field in &self.fields {
                match self.value(field.source, &facts)? {
                    Value::Null => {}
                    // Without a schema, nothing tells a timestamp from a number, and Kafka writes
                    // the number.
                    Value::Timestamp(millis) => put(&mut entries, &field.name, millis.into()),
                    value => put(&mut entries, &field.name, value),
                }
            }
            data.value = Value::Map(entries.into());
            return Ok(Some(record));
        };

        let mut values = take_struct(data, schema.fields(), self.defaults, PURPOSE)?;
        values.reserve_exact(self.fields.len());
        for field in &self.fields {
            values.push(self.value(field.source, &facts)?);
        }

        let updated = self.schemas.get(&schema, || {
            let old = Schema::structure().fields(schema.fields().into_iter().flatten());
            let all = self.fields.iter().fold(old, |all, field| {
                all.field(&*field.name, Arc::clone(&field.schema))
            });
            Ok(all.build_like(&schema)?.into())
        })?;
        data.schema = Some(Arc::clone(updated));
        data.value = Value::Struct(values.into());
        Ok(Some(record))
    }
}
