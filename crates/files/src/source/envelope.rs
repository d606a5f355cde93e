//! What the SpoolDir sources add to the value of a record.

use super::spooldir_schema;
use connect_api::{
    Result,
    config_def::Config,
    record::{Header, Record},
};
use file_io::{
    settings::refusal,
    store::{Entry, Location},
};
use schema::data::{Data, Schema, Value};
use std::sync::Arc;

/// The key, the timestamp and the headers of a record.
pub(super) struct Envelope {
    key: Option<Arc<Schema>>,
    time: Time,
    is_recursive: bool,
}

enum Time {
    Processing,
    File,
    Field(String),
}

/// The place of `file.offset` among the headers.
const OFFSET_HEADER: usize = 5;

impl Envelope {
    pub(super) fn new(config: &Config, has_key_settings: bool) -> Result<Self> {
        let time = match (
            config.lowercase("timestamp.mode").as_str(),
            config.non_empty_string("timestamp.field"),
        ) {
            ("field", Some(field)) => Time::Field(field.to_owned()),
            ("field", None) => {
                return Err(refusal(
                    "timestamp.field",
                    "is needed for timestamp.mode=FIELD",
                ));
            }
            ("file_time", _) => Time::File,
            _ => Time::Processing,
        };

        let key = if has_key_settings {
            Some(Self::key_schema(config)?)
        } else {
            None
        };
        let key = key.filter(|key| key.fields().is_some_and(|fields| !fields.is_empty()));
        Ok(Self {
            key,
            time,
            is_recursive: config.boolean("input.path.walk.recursively"),
        })
    }

    fn key_schema(config: &Config) -> Result<Arc<Schema>> {
        let value = spooldir_schema::from_setting(config, "value.schema")?;
        let field = |name: &str| {
            value
                .as_ref()
                .map(|value| value.field(name).map(|field| field.schema.clone()))
        };
        let mut generated = Schema::structure();

        for name in config.list("schema.generation.key.fields") {
            generated = generated.field(
                name,
                field(name)
                    .flatten()
                    .unwrap_or_else(|| Schema::string().optional().into()),
            );
        }

        let generated = generated
            .build()?
            .with_name(config.string("schema.generation.key.name"));
        let key = spooldir_schema::from_setting(config, "key.schema")?
            .unwrap_or_else(|| generated.into());
        match key
            .fields()
            .into_iter()
            .flatten()
            .find(|it| field(&it.name) == Some(None))
        {
            Some(missing) => Err(refusal(
                "value.schema",
                format!("lacks the field {} of the key", missing.name),
            )),
            None => Ok(key),
        }
    }

    pub(super) fn headers(&self, root: &Location, entry: &Entry) -> Vec<Header> {
        let name = entry.name();
        let parent = entry.path.rsplit('/').nth(1).unwrap_or_default();
        let string = |text: &str| Data::new(Schema::string(), text);
        let mut headers = vec![
            ("file.name", string(name)),
            (
                "file.name.without.extension",
                string(name.rsplit_once('.').map_or(name, |(stem, _)| stem)),
            ),
            ("file.path", string(&entry.path)),
            ("file.parent.dir.name", string(parent)),
            (
                "file.length",
                Data::new(Schema::int64(), entry.size.cast_signed()),
            ),
            ("file.offset", Data::new(Schema::int64(), 0_i64)),
            (
                "file.last.modified",
                Data::new(Schema::timestamp(), Value::Timestamp(entry.modified_ms)),
            ),
        ];

        let folder = root
            .relative(&entry.path)
            .and_then(|path| path.rsplit_once('/'))
            .filter(|_| self.is_recursive);
        headers.extend(folder.map(|(folder, _)| ("file.relative.path", string(folder))));
        headers
            .into_iter()
            .map(|(key, value)| Header {
                key: key.into(),
                value,
            })
            .collect()
    }

    /// Completes the record with this number in its file. It has the headers of that file.
    pub(super) fn fill(
        &self,
        record: &mut Record,
        entry: &Entry,
        number: u64,
    ) -> Result<(), String> {
        let field = |name: &str| {
            record
                .value
                .get(name)
                .map(|it| it.value)
                .ok_or_else(|| format!("there is no field {name}"))
        };
        record.timestamp = match &self.time {
            Time::Processing => None,
            Time::File => Some(entry.modified_ms),
            Time::Field(name) => match field(name)? {
                Value::Timestamp(millis @ 0..) => Some(*millis),
                _ => return Err(format!("the field {name} is no Timestamp since 1970")),
            },
        };

        if let Some(schema) = &self.key {
            let values = schema
                .fields()
                .into_iter()
                .flatten()
                .map(|it| field(&it.name).cloned());
            let key = Value::Struct(values.collect::<Result<_, _>>()?);
            schema
                .validate(&key)
                .map_err(|error| format!("the key does not fit key.schema: {error}"))?;
            record.key = Data::new(schema.clone(), key);
        }

        record.headers[OFFSET_HEADER].value.value = Value::Int64(number.cast_signed());
        Ok(())
    }
}
