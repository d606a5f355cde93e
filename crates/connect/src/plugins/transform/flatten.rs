//! Flatten: brings nested fields to the top. Their names have the names of their parents before
//! them.

use super::{Part, PerSchema, take_map, take_struct};
use crate::{
    Error, Result,
    config_def::{Config, ConfigDef, keys},
    connector::Transformation,
    payload::Parts,
    record::Record,
};
use schema::data::{Fields, Kind, Schema, StructBuilder, Text, Value};
use std::sync::Arc;

const PURPOSE: &str = "flattening";

pub(super) fn definition() -> ConfigDef {
    ConfigDef::new().define(keys::text(
        "delimiter",
        ".",
        "What stands between the names of a field and its parent.",
    ))
}

pub(super) struct Flatten {
    part: Part,
    delimiter: String,
    schemas: PerSchema<Arc<Schema>>,
}

impl Flatten {
    pub(super) fn new(config: &Config, part: Part) -> Result<Self> {
        Ok(Self {
            part,
            delimiter: config.string("delimiter").to_owned(),
            schemas: PerSchema::default(),
        })
    }
}

impl Transformation for Flatten {
    fn looks_at(&self) -> Parts {
        self.part.alone()
    }

    fn apply(&mut self, mut record: Record) -> Result<Option<Record>> {
        let data = self.part.of(&mut record);
        if data.value.is_null() {
            return Ok(Some(record));
        }

        let Some(schema) = data.schema.clone() else {
            let mut flat = Vec::new();
            flatten_map(take_map(data, PURPOSE)?, "", &self.delimiter, &mut flat)?;
            data.value = Value::Map(flat.into());
            return Ok(Some(record));
        };

        let values = take_struct(data, schema.fields(), false, PURPOSE)?;
        let fields = schema.fields().expect("a struct was taken");
        let updated = self.schemas.get(&schema, || {
            let delimiter = &self.delimiter;
            let flat = Parent {
                delimiter,
                prefix: "",
                optional: schema.is_optional(),
                default: schema.default(),
            };
            let builder = flat.add(fields, Schema::structure())?;
            Ok(builder.build_like(&schema)?.into())
        })?;

        let mut flat = Vec::with_capacity(updated.fields().map_or(0, |fields| fields.len()));
        flatten_struct(fields, Some(values), &mut flat);
        data.schema = Some(Arc::clone(updated));
        data.value = Value::Struct(flat.into());
        Ok(Some(record))
    }
}

fn full_name(prefix: &str, delimiter: &str, name: &str) -> Text {
    if prefix.is_empty() {
        name.into()
    } else {
        format!("{prefix}{delimiter}{name}").into()
    }
}

fn flatten_map(
    entries: Vec<(Value, Value)>,
    prefix: &str,
    delimiter: &str,
    flat: &mut Vec<(Value, Value)>,
) -> Result<()> {
    for (key, value) in entries {
        let name = match &key {
            Value::String(name) => full_name(prefix, delimiter, name),
            other => {
                return Err(Error::new(format!(
                    "a name in a map is not a text but {}",
                    other.java_class()
                )));
            }
        };

        match value {
            Value::Map(inner) => flatten_map(inner.into_vec(), &name, delimiter, flat)?,
            Value::Struct(_) => {
                return Err(Error::new(format!(
                    "Flatten transformation does not support class {} for record without schemas \
                     (for field {name}).",
                    value.java_class()
                )));
            }
            value => flat.push((Value::String(name), value)),
        }
    }
    Ok(())
}

/// Adds the values of the innermost fields. Those of a struct that is null are null.
fn flatten_struct(fields: &Fields, values: Option<Vec<Value>>, flat: &mut Vec<Value>) {
    let mut values = values.map(Vec::into_iter);
    for field in fields {
        let value = values.as_mut().and_then(Iterator::next);
        let value = match value {
            Some(Value::Null) if !field.schema.is_optional() => {
                field.schema.default().cloned().unwrap_or_default()
            }
            Some(value) => value,
            None => Value::Null,
        };
        match (field.schema.fields(), value) {
            (Some(inner), Value::Struct(values)) => {
                flatten_struct(inner, Some(values.into_vec()), flat);
            }
            (Some(inner), _) => flatten_struct(inner, None, flat),
            (None, value) => flat.push(value),
        }
    }
}

/// What a struct hands down to the schemas of its fields.
struct Parent<'a> {
    delimiter: &'a str,
    prefix: &'a str,
    /// Whether this struct or one around it is optional. Then all its fields are.
    optional: bool,
    /// The default of the struct, which has the defaults of its fields.
    default: Option<&'a Value>,
}

impl Parent<'_> {
    fn add(&self, fields: &Fields, mut all: StructBuilder) -> Result<StructBuilder> {
        for field in fields {
            let name = full_name(self.prefix, self.delimiter, &field.name);
            let schema = &field.schema;
            let optional = self.optional || schema.is_optional();
            let inherited = self
                .default
                .and_then(|default| default.as_struct()?.get(field.index));
            let default = schema
                .default()
                .or(inherited)
                .filter(|default| !default.is_null());
            all = match schema.kind() {
                Kind::Struct(inner) => Parent {
                    delimiter: self.delimiter,
                    prefix: &name,
                    optional,
                    default,
                }
                .add(inner, all)?,
                Kind::Map(..) => {
                    return Err(Error::new(format!(
                        "Flatten transformation does not support MAP for record with schemas \
                         (for field {name})."
                    )));
                }
                kind => {
                    let flat = schema.with_kind(kind.clone()).with_optional(optional);
                    let flat = match default {
                        Some(default) => flat.with_default(default.clone())?,
                        None => flat,
                    };
                    all.field(name, flat)
                }
            };
        }
        Ok(all)
    }
}
