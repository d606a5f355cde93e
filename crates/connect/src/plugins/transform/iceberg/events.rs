//! `DebeziumTransform` and `DmsTransform` replace a change event by its row, and describe the
//! change in the field `_cdc`.

use super::{Appender, PerSchema, REPLACE_NULL, child_of, replace_null};
use crate::{
    Error, Result,
    config_def::{Config, Key, keys},
    connector::Transformation,
    payload::Parts,
    record::{Header, Record},
};
use schema::data::{Data, Schema, Value, View};
use std::sync::Arc;

const FIELD: &str = "_cdc";
/// The Iceberg sink finds the event's `source` here.
const SOURCE_HEADER: &str = "__debezium.source";

pub(super) fn keys() -> Vec<Key> {
    let doc = "The value of `_cdc.target`. `{db}` is the schema, if the database has schemas.";
    vec![
        keys::text("cdc.target.pattern", "{db}.{table}", doc),
        replace_null(),
    ]
}

pub(super) struct Debezium {
    pattern: String,
    /// The schema of `_cdc`, for the last schema of a key.
    schema: Arc<Schema>,
    key_schema: Option<Arc<Schema>>,
    appender: Appender,
}

impl Debezium {
    pub(super) fn new(config: &Config) -> Self {
        Self {
            pattern: config
                .non_empty_string("cdc.target.pattern")
                .unwrap_or("{db}.{table}")
                .to_owned(),
            schema: change_schema(None),
            key_schema: None,
            appender: Appender::new(config.boolean(REPLACE_NULL)),
        }
    }

    /// Returns the key, if `_cdc` can hold it beside this row.
    fn follow_key(&mut self, key: &Data, row: &Data) -> Option<Value> {
        // For a map, the schema only supplies the names.
        let schema = match &row.schema {
            Some(_) => key.schema.clone(),
            None => key.value.as_map().map(|_| {
                self.key_schema
                    .clone()
                    .unwrap_or_else(|| Schema::string().into())
            }),
        };
        if schema != self.key_schema {
            (self.schema, self.appender.schemas) =
                (change_schema(schema.clone()), PerSchema::default());
            self.key_schema = schema;
        }
        self.key_schema.is_some().then(|| key.value.clone())
    }
}

impl Transformation for Debezium {
    fn looks_at(&self) -> Parts {
        Parts {
            headers: false,
            ..Parts::ALL
        }
    }

    fn apply(&mut self, mut record: Record) -> Result<Option<Record>> {
        let event = record.value.view();
        if event.value.is_null() {
            return Ok(Some(record));
        }

        let (operation, mut row) = match text(event, "op")? {
            "d" => ("D", field(event, "before")?.to_data()),
            "u" => ("U", field(event, "after")?.to_data()),
            "t" if event.schema.is_none() => ("T", Data::schemaless(Value::Map(Box::default()))),
            "t" => (
                "T",
                Data::new(Schema::structure().build()?, Value::Struct(Box::default())),
            ),
            _ => ("I", field(event, "after")?.to_data()),
        };

        let source = field(event, "source")?;
        let database = text(source, "schema").or_else(|_| text(source, "db"))?;
        let table =
            text(source, "table").or_else(|error| text(source, "collection").or(Err(error)))?;
        let time = field(event, "ts_ms")?.value;
        let mut values = vec![
            Value::string(operation),
            time.as_i64()
                .filter(|_| row.schema.is_some())
                .map_or_else(|| time.clone(), Value::Timestamp),
            record.offset.into(),
            format!("{database}.{table}").into(),
            self.pattern
                .replace("{db}", database)
                .replace("{table}", table)
                .into(),
        ];
        values.extend(self.follow_key(&record.key, &row));

        let change = child_of(&row, &self.schema, values);
        self.appender
            .append(&mut row, vec![(FIELD.into(), change)])?;
        if record.offset.is_some() {
            record.headers.push(Header {
                key: SOURCE_HEADER.into(),
                value: source.to_data(),
            });
        }

        Ok(Some(Record {
            value: row,
            ..record
        }))
    }
}

fn change_schema(key: Option<Arc<Schema>>) -> Arc<Schema> {
    let fixed = Schema::structure()
        .field("op", Schema::string())
        .field("ts", Schema::timestamp())
        .field("offset", Schema::int64().optional())
        .field("source", Schema::string())
        .field("target", Schema::string());
    key.into_iter()
        .fold(fixed, |all, key| all.field("key", key))
        .build()
        .expect("the names differ")
        .into()
}

/// For the events of AWS's Database Migration Service.
pub(super) struct Dms;

impl Transformation for Dms {
    fn looks_at(&self) -> Parts {
        Parts::VALUE
    }

    fn apply(&mut self, record: Record) -> Result<Option<Record>> {
        let event = record.value.view();
        if event.value.is_null() {
            return Ok(Some(record));
        }

        if event.schema.is_some() {
            return Err(Error::new(
                "DmsTransform needs plain JSON; use JsonConverter with schemas.enable=false",
            ));
        }

        let metadata = field(event, "metadata")?;
        if let operation @ ("truncate-table" | "drop-table") = text(metadata, "operation")? {
            return Err(Error::new(format!(
                "the event {operation} cannot become a row; empty the table with a query engine, \
                 and skip the record"
            )));
        }

        // A control record has no row.
        let Ok(mut row) = field(event, "data").map(View::to_data) else {
            return Ok(None);
        };

        let operation = match text(metadata, "operation")? {
            "update" => "U",
            "delete" => "D",
            _ => "I",
        };
        let change = Value::map([
            ("op", Value::string(operation)),
            (
                "ts",
                metadata
                    .value
                    .entry("timestamp")
                    .cloned()
                    .unwrap_or_default(),
            ),
            (
                "source",
                format!(
                    "{}.{}",
                    text(metadata, "schema-name")?,
                    text(metadata, "table-name")?
                )
                .into(),
            ),
        ]);
        Appender::new(false).append(&mut row, vec![(FIELD.into(), Data::schemaless(change))])?;
        Ok(Some(Record {
            value: row,
            ..record
        }))
    }
}

fn field<'a>(parent: View<'a>, name: &str) -> Result<View<'a>> {
    parent
        .get(name)
        .filter(|field| !field.value.is_null())
        .ok_or_else(|| missing(name))
}

fn text<'a>(parent: View<'a>, name: &str) -> Result<&'a str> {
    field(parent, name)?
        .value
        .as_str()
        .ok_or_else(|| missing(name))
}

fn missing(name: &str) -> Error {
    Error::new(format!(
        "the change event has no `{name}`; check the converter, or leave such records out with a \
         predicate"
    ))
}
