//! `CopyValue` and `KafkaMetadataTransform` add fields to the value.

use super::{Appender, REPLACE_NULL, child_of, replace_null};
use crate::{
    Error, Result,
    config_def::{Config, Key, keys},
    connector::Transformation,
    payload::Parts,
    record::Record,
};
use schema::data::{Data, Schema, Text, Value};
use std::sync::Arc;

pub(super) fn copy_keys() -> Vec<Key> {
    vec![
        keys::required("source.field", "The field that is copied."),
        keys::required("target.field", "The name of the copy."),
        replace_null(),
    ]
}

pub(super) struct CopyValue {
    source: Text,
    target: Text,
    appender: Appender,
}

impl CopyValue {
    pub(super) fn new(config: &Config) -> Self {
        Self {
            source: config.string("source.field").into(),
            target: config.string("target.field").into(),
            appender: Appender::new(config.boolean(REPLACE_NULL)),
        }
    }
}

impl Transformation for CopyValue {
    fn looks_at(&self) -> Parts {
        Parts::VALUE
    }

    fn named_fields(&self) -> Vec<(&'static str, &str)> {
        vec![("source.field", self.source.as_str())]
    }

    fn apply(&mut self, mut record: Record) -> Result<Option<Record>> {
        let data = &mut record.value;
        let mut copy = match data.get(&self.source) {
            Some(field) => field.to_data(),
            None if data.value.is_null() => return Ok(Some(record)),
            None if data.schema.is_none() => Data::null(),
            None => {
                return Err(Error::new(format!(
                    "the value has no field {}; correct source.field",
                    self.source
                )));
            }
        };

        if self.appender.replaces_null && copy.value.is_null() {
            copy.value = copy
                .schema
                .as_deref()
                .and_then(Schema::default)
                .cloned()
                .unwrap_or_default();
        }

        self.appender
            .append(data, vec![(self.target.clone(), copy)])?;
        Ok(Some(record))
    }
}

pub(super) fn metadata_keys() -> Vec<Key> {
    vec![
        keys::text(
            "field_name",
            "_kafka_metadata",
            "The prefix of the new fields, or the name of their struct.",
        ),
        keys::flag("nested", false, "Whether the new fields are in a struct."),
        keys::optional(
            "external_field",
            "A further field with a fixed string, as `NAME,VALUE`.",
        ),
        replace_null(),
    ]
}

pub(super) struct Metadata {
    /// The name of the struct, if the fields are nested.
    parent: Option<Text>,
    schema: Arc<Schema>,
    constant: Option<Value>,
    appender: Appender,
}

impl Metadata {
    pub(super) fn new(config: &Config) -> Result<Self> {
        let external = config.non_empty_string("external_field").map(|text| {
            text.split_once(',')
                .ok_or_else(|| Error::new(format!("external_field is {text}; write NAME,VALUE")))
        });
        let (external, constant) = external.transpose()?.unzip();
        let name = config.string("field_name");
        let is_nested = config.boolean("nested");
        let fields = [
            ("topic", Schema::string()),
            ("partition", Schema::int32()),
            ("offset", Schema::int64()),
            ("timestamp", Schema::int64().optional()),
        ];
        let mut all = Schema::structure();

        for (field, schema) in fields
            .into_iter()
            .chain(external.map(|field| (field, Schema::string())))
        {
            all = all.field(
                if is_nested {
                    field.to_owned()
                } else {
                    format!("{name}_{field}")
                },
                schema,
            );
        }

        Ok(Self {
            parent: is_nested.then(|| name.into()),
            schema: all.build()?.into(),
            constant: constant.map(Value::string),
            appender: Appender::new(config.boolean(REPLACE_NULL)),
        })
    }
}

impl Transformation for Metadata {
    fn looks_at(&self) -> Parts {
        Parts::VALUE
    }

    fn apply(&mut self, mut record: Record) -> Result<Option<Record>> {
        if record.value.value.is_null() {
            return Ok(Some(record));
        }
        let offset = record
            .offset
            .ok_or_else(|| Error::new("KafkaMetadataTransform works only in a sink connector"))?;
        let mut values = vec![
            Value::string(&*record.topic),
            record.partition.into(),
            offset.into(),
            record.timestamp.into(),
        ];
        values.extend(self.constant.clone());

        let added = match &self.parent {
            Some(name) => vec![(name.clone(), child_of(&record.value, &self.schema, values))],
            None => {
                let fields = self.schema.fields().into_iter().flatten().zip(values);
                fields
                    .map(|(field, value)| {
                        (field.name.clone(), Data::new(field.schema.clone(), value))
                    })
                    .collect()
            }
        };
        self.appender.append(&mut record.value, added)?;
        Ok(Some(record))
    }
}
