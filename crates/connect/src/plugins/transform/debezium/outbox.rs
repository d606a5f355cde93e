//! EventRouter: makes a record for an application's own topic of each new row in an outbox table.

use super::{Renaming, is_envelope, json_payload::Expansion, take_field};
use crate::{
    Error, Result,
    config_def::{
        Config, ConfigDef, Policy,
        keys::{choice, flag, list, text},
    },
    connector::Transformation,
    record::{Header, Record},
};
use schema::data::{Data, Schema, Value, View};

const PLACEMENT: &str = "table.fields.additional.placement";

pub(super) fn definition() -> ConfigDef {
    let keys = [
        text(
            "table.field.event.id",
            "id",
            "The column that becomes the header `id`.",
        ),
        text(
            "table.field.event.key",
            "aggregateid",
            "The column that becomes the key.",
        ),
        text(
            "table.field.event.payload",
            "payload",
            "The column that becomes the value.",
        ),
        text(
            "table.field.event.timestamp",
            "",
            "The column that becomes the timestamp. Empty for the time of the event.",
        ),
        text(
            "table.field.event.schema.version",
            "",
            "The column with the version of the envelope's schema.",
        ),
        list(
            "table.fields.additional.placement",
            "",
            "More columns, each as `COLUMN:PLACE` or `COLUMN:PLACE:NAME`. The place is `header`, \
             `partition`, or `envelope` for a struct around the payload.",
        ),
        choice(
            "table.field.additional.missing",
            &["error", "ignore"],
            "What a missing one of those columns is: `error` or `ignore`.",
        ),
        text(
            "route.by.field",
            "aggregatetype",
            "The column that chooses the topic.",
        ),
        text(
            "route.topic.regex",
            "(?<routedByValue>.*)",
            "Regular expression for the value of that column.",
        ),
        text(
            "route.topic.replacement",
            "outbox.event.${routedByValue}",
            "The topic.",
        ),
        flag(
            "route.tombstone.on.empty.payload",
            false,
            "Makes a tombstone of a null or empty payload.",
        ),
        flag(
            "table.expand.json.payload",
            false,
            "Makes a struct of a payload that is a JSON object.",
        ),
        choice(
            "table.json.payload.null.behavior",
            &["ignore", "optional_bytes"],
            "Leaves a null in it out (`ignore`), or keeps it as `optional_bytes`.",
        ),
        choice(
            "table.json.payload.empty.array.behavior",
            &["ignore", "optional_string"],
            "Leaves an empty array in it out (`ignore`), or keeps it as one of `optional_string`.",
        ),
        choice(
            "table.op.invalid.behavior",
            &["warn", "error", "fatal"],
            "An update is dropped and logged (`warn`, `error`), or is `fatal`.",
        ),
    ];

    let policy = Policy::new()
        .without_effect(
            ["table.field.event.type"],
            "add the column with `table.fields.additional.placement`",
        )
        .without_effect(["tracing.*"], "the worker has no OpenTelemetry")
        .refuse(
            ["table.field.event.payload.id"],
            "its name is now `table.field.event.key`",
        )
        .refuse(
            ["debezium.op.invalid.behavior"],
            "its name is now `table.op.invalid.behavior`",
        )
        .refuse_unless(
            "field.name.adjustment.mode",
            &["none"],
            "the names in a payload stay as they are; remove it",
        );
    keys.into_iter()
        .fold(ConfigDef::new(), ConfigDef::define)
        .with_policy(policy)
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Place {
    Header,
    Envelope,
    Partition,
}

pub(super) struct EventRouter {
    config: Config,
    /// Each column with its place and its name there.
    additions: Vec<(String, Place, String)>,
    topics: Renaming,
    expansion: Option<Expansion>,
}

impl EventRouter {
    pub(super) fn new(config: &Config) -> Result<Self> {
        let addition = |entry: &String| {
            let mut parts = entry.split(':').map(str::trim);
            let column = parts.next().unwrap_or_default();
            let place = match parts.next().map(str::to_ascii_lowercase).as_deref() {
                Some("header") => Place::Header,
                Some("envelope") => Place::Envelope,
                Some("partition") => Place::Partition,
                _ => {
                    return Err(Error::new(format!(
                        "{PLACEMENT} has `{entry}`; write it as in type:header:eventType"
                    )));
                }
            };
            Ok((
                column.to_owned(),
                place,
                parts.next().unwrap_or(column).to_owned(),
            ))
        };

        let keeps = |key| !config.string(key).eq_ignore_ascii_case("ignore");
        Ok(Self {
            additions: config
                .list(PLACEMENT)
                .iter()
                .map(addition)
                .collect::<Result<_>>()?,
            topics: Renaming::new(
                config.string("route.topic.regex"),
                config.string("route.topic.replacement"),
            )?,
            expansion: config
                .boolean("table.expand.json.payload")
                .then(|| Expansion {
                    keeps_null: keeps("table.json.payload.null.behavior"),
                    keeps_empty_arrays: keeps("table.json.payload.empty.array.behavior"),
                }),
            config: config.clone(),
        })
    }

    /// Returns the column that a setting names.
    fn column<'a>(&self, row: &'a Data, key: &str) -> Result<View<'a>> {
        column(row, self.config.string(key), key)
    }

    fn timestamp(&self, row: &Data) -> Result<Option<i64>> {
        const KEY: &str = "table.field.event.timestamp";
        if self.config.string(KEY).is_empty() {
            return Ok(None);
        }

        let time = self.column(row, KEY)?;
        match (time.value, time.schema.and_then(|schema| schema.name())) {
            (Value::Null, _) => Ok(None),
            (Value::Timestamp(millis), _)
            | (Value::Int64(millis), Some("io.debezium.time.Timestamp")) => Ok(Some(*millis)),
            (Value::Int64(micros), Some("io.debezium.time.MicroTimestamp")) => {
                Ok(Some(micros / 1000))
            }
            (Value::Int64(nanos), Some("io.debezium.time.NanoTimestamp")) => {
                Ok(Some(nanos / 1_000_000))
            }
            _ => Err(Error::new(format!(
                "{KEY} names a column with `{time}`, which is no timestamp without a zone"
            ))),
        }
    }

    fn payload(&self, row: &Data) -> Result<Data> {
        const KEY: &str = "table.field.event.payload";
        let payload = self.column(row, KEY)?;
        let Some((expansion, json)) = self.expansion.as_ref().zip(payload.value.as_str()) else {
            return Ok(payload.to_data());
        };
        Ok(expansion
            .expand(self.config.string(KEY), json)
            .unwrap_or_else(|reason| {
                tracing::warn!("the payload of an outbox event stays a text: {reason}");
                payload.to_data()
            }))
    }

    /// Wraps the payload and other columns into a struct.
    fn envelope(&self, row: &Data, route: &str, fields: Vec<(&str, Data)>) -> Result<Data> {
        const VERSION: &str = "table.field.event.schema.version";
        let Some(schema) = &row.schema else {
            return Ok(Data::schemaless(Value::map(
                fields.into_iter().map(|(name, data)| (name, data.value)),
            )));
        };

        let name = match schema.name().and_then(|name| name.rsplit_once('.')) {
            Some((table, last)) => format!("{table}.{route}.{last}"),
            None => route.to_owned(),
        };
        let version = if self.config.string(VERSION).is_empty() {
            None
        } else {
            integer(self.column(row, VERSION)?)?
        };
        let mut builder = Schema::structure();
        let mut values = Vec::new();

        for (name, Data { schema, value }) in fields {
            builder = builder.field(
                name,
                schema.unwrap_or_else(|| Schema::string().optional().into()),
            );
            values.push(value);
        }

        Ok(Data::new(
            builder.build()?.with_name(name).with_version(version),
            Value::Struct(values.into()),
        ))
    }

    fn refuse_update(&self, record: &Record) -> Result<()> {
        let message = format!(
            "the outbox row {} of {} was updated, and outbox rows must not change",
            record.key, record.topic
        );
        match self
            .config
            .string("table.op.invalid.behavior")
            .to_ascii_lowercase()
            .as_str()
        {
            "warn" => tracing::warn!("{message}"),
            "error" => tracing::error!("{message}"),
            _ => return Err(Error::new(message)),
        }
        Ok(())
    }
}

fn column<'a>(row: &'a Data, name: &str, key: &str) -> Result<View<'a>> {
    let missing = || {
        Error::new(format!(
            "the outbox table has no column `{name}`, which {key} names"
        ))
    };
    row.get(name).ok_or_else(missing)
}

fn integer(field: View<'_>) -> Result<Option<i32>> {
    let number = field
        .value
        .as_i64()
        .and_then(|number| i32::try_from(number).ok());
    let is_valid = number.is_some() || field.value.is_null();
    if is_valid {
        Ok(number)
    } else {
        Err(Error::new(format!(
            "`{field}` in the outbox table is not a 32-bit integer"
        )))
    }
}

impl Transformation for EventRouter {
    fn apply(&mut self, mut record: Record) -> Result<Option<Record>> {
        if !is_envelope(&record.value) {
            return Ok((!record.value.value.is_null()).then_some(record));
        }
        match record
            .value
            .get("op")
            .and_then(|operation| operation.value.as_str())
        {
            Some("c" | "r") => {}
            Some("u") => return self.refuse_update(&record).map(|()| None),
            _ => return Ok(None),
        }

        let row = take_field(&mut record.value, "after");
        let time = record
            .value
            .get("ts_ms")
            .and_then(|time| time.value.as_i64());
        (record.timestamp, record.partition) = (self.timestamp(&row)?.or(time), None);
        record.headers.push(Header {
            key: "id".into(),
            value: self.column(&row, "table.field.event.id")?.to_data(),
        });

        let mut beside = Vec::new();
        let may_be_missing = self
            .config
            .string("table.field.additional.missing")
            .eq_ignore_ascii_case("ignore");
        for (name, place, alias) in self
            .additions
            .iter()
            .filter(|it| !may_be_missing || row.get(&it.0).is_some())
        {
            let field = column(&row, name, PLACEMENT)?;
            match place {
                Place::Header => record.headers.push(Header {
                    key: alias.into(),
                    value: field.to_data(),
                }),
                Place::Envelope => beside.push((alias.as_str(), field.to_data())),
                Place::Partition => record.partition = integer(field)?,
            }
        }

        let route = self.column(&row, "route.by.field")?.value.as_str();
        let route = route.ok_or_else(|| {
            Error::new("the column in route.by.field has no text in this outbox row")
        })?;
        let payload = self.payload(&row)?;
        let is_empty = payload.value.is_null()
            || payload
                .value
                .as_str()
                .is_some_and(|text| text.trim().is_empty());
        record.value = if is_empty && self.config.boolean("route.tombstone.on.empty.payload") {
            Data::null()
        } else if self
            .additions
            .iter()
            .any(|(_, place, _)| *place == Place::Envelope)
        {
            beside.insert(0, ("payload", payload));
            self.envelope(&row, route, beside)?
        } else {
            payload
        };
        record.key = self.column(&row, "table.field.event.key")?.to_data();
        record.topic = self.topics.apply(route)?.as_deref().unwrap_or(route).into();
        Ok(Some(record))
    }
}
