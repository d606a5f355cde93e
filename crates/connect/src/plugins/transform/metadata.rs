//! SetSchemaMetadata: gives the schema of the key or value another name or version.

use super::{Part, PerSchema, REPLACE_NULL, replace_null, take_struct};
use crate::{
    Error, Result,
    config_def::{Config, ConfigDef, Importance, Key, Type},
    connector::Transformation,
    payload::Parts,
    record::Record,
};
use schema::data::{Schema, Text, Value};
use std::sync::Arc;

pub(super) fn definition() -> ConfigDef {
    let key = |name, kind| Key::new(name, kind).optional().importance(Importance::High);
    ConfigDef::of(vec![
        key("schema.name", Type::String).doc("The new name of the schema."),
        key("schema.version", Type::Int).doc("The new version of the schema."),
        replace_null(),
    ])
}

pub(super) struct SetMetadata {
    part: Part,
    name: Option<Text>,
    version: Option<i32>,
    defaults: bool,
    schemas: PerSchema<Arc<Schema>>,
}

impl SetMetadata {
    pub(super) fn new(config: &Config, part: Part) -> Result<Self> {
        let name = config.optional_string("schema.name").map(Text::from);
        let version = config.optional_int("schema.version");
        let version =
            version.map(|version| i32::try_from(version).expect("the definition says INT"));
        if name.is_none() && version.is_none() {
            return Err(Error::new("Neither schema name nor version configured"));
        }
        Ok(Self {
            part,
            name,
            version,
            defaults: config.boolean(REPLACE_NULL),
            schemas: PerSchema::default(),
        })
    }
}

impl Transformation for SetMetadata {
    fn looks_at(&self) -> Parts {
        self.part.alone()
    }

    fn apply(&mut self, mut record: Record) -> Result<Option<Record>> {
        let data = self.part.of(&mut record);
        let Some(schema) = data.schema.clone() else {
            if data.value.is_null() {
                return Ok(Some(record));
            }
            return Err(Error::new("Schema required for [updating schema metadata]"));
        };

        if matches!(data.value, Value::Struct(_)) {
            data.value =
                Value::Struct(take_struct(data, schema.fields(), self.defaults, "")?.into());
        }

        let updated = self.schemas.get(&schema, || {
            let mut updated = (*schema).clone();
            if let Some(name) = &self.name {
                updated = updated.with_name(name.clone());
            }
            if let Some(version) = self.version {
                updated = updated.with_version(version);
            }
            Ok(updated.into())
        })?;
        data.schema = Some(Arc::clone(updated));
        Ok(Some(record))
    }
}
