//! The transformations that come with Apache's Iceberg sink. The suite `iceberg-long` compares them
//! with its classes.

mod events;
mod fields;
mod json_to_map;

use super::{
    PerSchema, REPLACE_NULL, boxed, put, replace_null, take_map, take_struct, with_common_policy,
};
use crate::{
    Result,
    config_def::{Config, ConfigDef, Key},
    connector::Transformation,
};
use connect_api::plugin::Plugin;
use schema::data::{Data, Schema, Text, Value};
use std::sync::Arc;

type Constructor = fn(&Config) -> Result<Box<dyn Transformation>>;

pub(super) fn all() -> [Plugin<dyn Transformation>; 5] {
    let plugin = |name: &str, keys: Vec<Key>, create: Constructor| {
        let class = format!("org.apache.iceberg.connect.transforms.{name}");
        Plugin::new(class, with_common_policy(ConfigDef::of(keys)), create)
    };
    [
        plugin("CopyValue", fields::copy_keys(), |config| {
            boxed(fields::CopyValue::new(config))
        }),
        plugin("DebeziumTransform", events::keys(), |config| {
            boxed(events::Debezium::new(config))
        }),
        plugin("DmsTransform", Vec::new(), |_| boxed(events::Dms)),
        plugin("JsonToMapTransform", json_to_map::keys(), |config| {
            boxed(json_to_map::JsonToMap::new(config))
        }),
        plugin(
            "KafkaMetadataTransform",
            fields::metadata_keys(),
            |config| boxed(fields::Metadata::new(config)?),
        ),
    ]
}

/// Adds fields to structs and maps.
struct Appender {
    replaces_null: bool,
    schemas: PerSchema<Arc<Schema>>,
}

impl Appender {
    fn new(replaces_null: bool) -> Self {
        Self {
            replaces_null,
            schemas: PerSchema::default(),
        }
    }

    /// The schemas of `added` must be the same in all calls with the same schema of `data`.
    fn append(&mut self, data: &mut Data, added: Vec<(Text, Data)>) -> Result<()> {
        const PURPOSE: &str = "adding fields";
        let Some(schema) = data.schema.take() else {
            let mut entries = take_map(data, PURPOSE)?;
            added
                .into_iter()
                .for_each(|(name, field)| put(&mut entries, &name, field.value));
            data.value = Value::Map(entries.into());
            return Ok(());
        };

        let mut values = take_struct(data, schema.fields(), self.replaces_null, PURPOSE)?;
        let extended = self.schemas.get(&schema, || {
            let mut all = Schema::structure().fields(schema.fields().into_iter().flatten());
            for (name, field) in &added {
                all = all.field(
                    name.clone(),
                    field
                        .schema
                        .clone()
                        .expect("a field for a struct has a schema"),
                );
            }
            Ok(all.build_like(&schema)?.into())
        })?;
        values.extend(added.into_iter().map(|(_, field)| field.value));
        *data = Data::new(Arc::clone(extended), Value::Struct(values.into()));
        Ok(())
    }
}

/// Returns a struct if `parent` has a schema, and otherwise a map without the nulls.
fn child_of(parent: &Data, schema: &Arc<Schema>, values: Vec<Value>) -> Data {
    if parent.schema.is_some() {
        return Data::new(Arc::clone(schema), Value::Struct(values.into()));
    }
    let names = schema
        .fields()
        .into_iter()
        .flatten()
        .map(|field| Value::String(field.name.clone()));
    Data::schemaless(Value::map(
        names.zip(values).filter(|(_, value)| !value.is_null()),
    ))
}
