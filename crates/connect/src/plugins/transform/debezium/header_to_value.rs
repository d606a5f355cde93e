//! HeaderToValue: moves or copies headers into fields of the value.

use super::super::{PerSchema, put};
use crate::{
    Error, Result,
    config_def::{Config, ConfigDef, Key, Policy, Type},
    connector::Transformation,
    record::Record,
};
use schema::data::{Data, Schema, Text, Value};
use std::sync::Arc;

pub(super) fn definition() -> ConfigDef {
    let keys = [
        Key::new("headers", Type::List)
            .non_empty()
            .doc("The headers. One that a record lacks adds no field."),
        Key::new("fields", Type::List)
            .non_empty()
            .doc("A field for each. `after.NAME` is a field of the struct `after`."),
        Key::new("operation", Type::String)
            .one_of(&["move", "copy"])
            .doc("`move` removes the headers, and `copy` keeps them."),
    ];
    keys.into_iter()
        .fold(ConfigDef::new(), ConfigDef::define)
        .with_policy(Policy::new())
}

struct Target {
    header: String,
    path: Vec<Text>,
    /// The header's schema for which `schemas` holds.
    field: Option<Arc<Schema>>,
    schemas: PerSchema<Arc<Schema>>,
}

pub(super) struct HeaderToValue {
    targets: Vec<Target>,
    moves: bool,
}

impl HeaderToValue {
    pub(super) fn new(config: &Config) -> Result<Self> {
        let headers = config.list("headers");
        let fields = config.list("fields");
        if headers.len() != fields.len() {
            return Err(Error::new(format!(
                "`fields` has {} names for {} headers",
                fields.len(),
                headers.len()
            )));
        }

        let target = |(header, field): (&String, &String)| Target {
            header: header.clone(),
            path: field.split('.').map(Text::from).collect(),
            field: None,
            schemas: PerSchema::default(),
        };
        Ok(Self {
            targets: headers.iter().zip(fields).map(target).collect(),
            moves: config.string("operation") == "move",
        })
    }
}

/// Returns a struct's schema with a field at the end of the path. Structs on the way are added if
/// they are missing.
fn with_field(schema: &Schema, path: &[Text], field: &Arc<Schema>) -> Result<Arc<Schema>> {
    let [name, rest @ ..] = path else {
        return Ok(Arc::clone(field));
    };
    let no_struct = || {
        Error::new(format!(
            "the field `{name}` cannot be added to a {}",
            schema.kind().name()
        ))
    };
    let fields = schema.fields().ok_or_else(no_struct)?;
    let empty = Schema::structure().build()?.optional();
    let mut builder = Schema::structure();

    for old in fields {
        let own = if old.name == *name {
            with_field(&old.schema, rest, field)?
        } else {
            Arc::clone(&old.schema)
        };
        builder = builder.field(old.name.clone(), own);
    }

    if schema.field(name).is_none() {
        builder = builder.field(name.clone(), with_field(&empty, rest, field)?);
    }
    Ok(builder
        .build_like(schema)?
        .with_optional(schema.is_optional())
        .into())
}

/// `schema` has the field already. A struct that is null stays so, as `after` of a delete does.
fn set(value: &mut Value, schema: Option<&Schema>, path: &[Text], new: Value) {
    let [name, rest @ ..] = path else {
        return *value = new;
    };
    match (value, schema.and_then(|schema| schema.field(name))) {
        (Value::Struct(values), Some(field)) => {
            if values.len() <= field.index {
                *values = std::mem::take(values)
                    .into_iter()
                    .chain([Value::Struct([].into())])
                    .collect();
            }
            set(&mut values[field.index], Some(&field.schema), rest, new);
        }
        (Value::Map(entries), _) => {
            let mut all = std::mem::take(entries).into_vec();
            let old = all.iter_mut().find(|(key, _)| key.as_str() == Some(name));
            let mut inner =
                old.map_or_else(|| Value::Map([].into()), |(_, old)| std::mem::take(old));
            set(&mut inner, None, rest, new);
            put(&mut all, name, inner);
            *entries = all.into();
        }
        _ => {}
    }
}

impl Transformation for HeaderToValue {
    fn apply(&mut self, mut record: Record) -> Result<Option<Record>> {
        match record.value.value {
            Value::Null => return Ok(Some(record)),
            Value::Struct(_) | Value::Map(_) => {}
            _ => {
                return Err(Error::new(format!(
                    "headers cannot be added to a {}",
                    record.value.value.java_class()
                )));
            }
        }

        for target in &mut self.targets {
            let Some(Data {
                schema: field,
                value,
            }) = record.header(&target.header).cloned()
            else {
                continue;
            };

            if let Some(schema) = &mut record.value.schema {
                let field = field.unwrap_or_else(|| Schema::string().optional().into());
                if target.field.as_ref() != Some(&field) {
                    (target.field, target.schemas) =
                        (Some(Arc::clone(&field)), PerSchema::default());
                }
                *schema = Arc::clone(
                    target
                        .schemas
                        .get(schema, || with_field(schema, &target.path, &field))?,
                );
            }

            set(
                &mut record.value.value,
                record.value.schema.as_deref(),
                &target.path,
                value,
            );
        }

        if self.moves {
            record.headers.retain(|header| {
                self.targets
                    .iter()
                    .all(|target| target.header != *header.key)
            });
        }
        Ok(Some(record))
    }
}
