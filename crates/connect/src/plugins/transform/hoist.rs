//! HoistField: wraps the whole key or value into a struct or map with one field.

use super::{Part, PerSchema};
use crate::{
    Result,
    config_def::{Config, ConfigDef, Key, Type},
    connector::Transformation,
    payload::Parts,
    record::Record,
};
use schema::data::{Schema, Text, Value};
use std::{mem, sync::Arc};

pub(super) fn definition() -> ConfigDef {
    ConfigDef::new().define(
        Key::new("field", Type::String).doc("Name of the field that gets the whole key or value."),
    )
}

pub(super) struct Hoist {
    part: Part,
    field: Text,
    schemas: PerSchema<Arc<Schema>>,
}

impl Hoist {
    pub(super) fn new(config: &Config, part: Part) -> Result<Self> {
        Ok(Self {
            part,
            field: config.string("field").into(),
            schemas: PerSchema::default(),
        })
    }
}

impl Transformation for Hoist {
    fn looks_at(&self) -> Parts {
        self.part.alone()
    }

    fn apply(&mut self, mut record: Record) -> Result<Option<Record>> {
        let data = self.part.of(&mut record);
        let value = mem::take(&mut data.value);
        data.value = match &mut data.schema {
            None => Value::Map([(Value::String(self.field.clone()), value)].into()),
            Some(schema) => {
                let wrapped = self.schemas.get(schema, || {
                    Ok(Schema::structure()
                        .field(self.field.clone(), Arc::clone(schema))
                        .build()?
                        .into())
                })?;
                *schema = Arc::clone(wrapped);
                Value::Struct([value].into())
            }
        };
        Ok(Some(record))
    }
}
