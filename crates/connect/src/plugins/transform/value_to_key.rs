//! ValueToKey: makes the key out of fields of the value.

use super::{
    PerSchema, REPLACE_NULL, check_parents, field_syntax, names, path_syntax, replace_null,
};
use crate::{
    Error, Result,
    config_def::{Config, ConfigDef, Importance, Key, Type},
    connector::Transformation,
    payload::Parts,
    record::Record,
};
use schema::data::{Data, Field, FieldPath, Schema, Text, Value};
use std::sync::Arc;

pub(super) fn definition() -> ConfigDef {
    ConfigDef::of(vec![
        Key::new("fields", Type::List)
            .non_empty()
            .importance(Importance::High)
            .doc("Names of the value's fields that the key gets."),
        replace_null(),
        field_syntax(),
    ])
}

pub(super) struct ValueToKey {
    /// The names of the key's fields, and their paths in the value.
    fields: Vec<(Text, FieldPath)>,
    defaults: bool,
    schemas: PerSchema<KeyLayout>,
}

/// How the key is made from values of one schema.
struct KeyLayout {
    schema: Arc<Schema>,
    /// For each field of the key, the fields of the value that lead to it.
    sources: Vec<Vec<Field>>,
}

impl ValueToKey {
    pub(super) fn new(config: &Config) -> Result<Self> {
        let with_path =
            |name: Text| FieldPath::parse(&name, path_syntax(config)).map(|path| (name, path));
        Ok(Self {
            fields: names(config, "fields")
                .into_iter()
                .map(with_path)
                .collect::<Result<_, _>>()?,
            defaults: config.boolean(REPLACE_NULL),
            schemas: PerSchema::default(),
        })
    }
}

impl Transformation for ValueToKey {
    fn looks_at(&self) -> Parts {
        Parts::VALUE
    }

    fn named_fields(&self) -> Vec<(&'static str, &str)> {
        self.fields
            .iter()
            .filter_map(|(_, path)| Some(("fields", path.steps().first()?.as_str())))
            .collect()
    }

    fn apply(&mut self, mut record: Record) -> Result<Option<Record>> {
        record.key = match (&record.value.schema, &record.value.value) {
            (None, Value::Map(_)) => {
                let entry = |(name, path): &(Text, FieldPath)| {
                    check_parents(path, record.value.view())?;
                    let value = path
                        .in_value(record.value.view())
                        .map(|found| found.value.clone());
                    Ok((Value::String(name.clone()), value.unwrap_or_default()))
                };
                Data::schemaless(Value::Map(
                    self.fields.iter().map(entry).collect::<Result<_>>()?,
                ))
            }
            (Some(schema), value @ Value::Struct(_)) => {
                let layout = self
                    .schemas
                    .get(schema, || key_layout(schema, &self.fields))?;
                let values = layout
                    .sources
                    .iter()
                    .map(|steps| follow(value, steps, self.defaults));
                Data::new(
                    Arc::clone(&layout.schema),
                    Value::Struct(values.collect::<Result<_>>()?),
                )
            }
            (schema, value) => {
                let needed = match schema {
                    None => "Only Map objects supported in absence of schema",
                    Some(_) => "Only Struct objects supported",
                };
                let found = value.java_class();
                return Err(Error::new(format!(
                    "{needed} for [copying fields from value to key], found: {found}"
                )));
            }
        };
        Ok(Some(record))
    }
}

fn key_layout(schema: &Schema, fields: &[(Text, FieldPath)]) -> Result<KeyLayout> {
    let mut key = Schema::structure();
    let mut sources = Vec::new();
    for (name, path) in fields {
        let mut parent = schema;
        let mut steps = Vec::new();
        for step in path.steps() {
            let field = parent
                .field(step)
                .ok_or_else(|| Error::new(format!("Field does not exist: {name}")))?;
            steps.push(field.clone());
            parent = &field.schema;
        }
        key = key.field(name.clone(), parent.clone());
        sources.push(steps);
    }

    Ok(KeyLayout {
        schema: key.build()?.into(),
        sources,
    })
}

/// Returns the value at the end of the steps. It is null if a struct on the way is null.
fn follow<'a>(mut value: &'a Value, steps: &'a [Field], defaults: bool) -> Result<Value> {
    for field in steps {
        let Some(inner) = value.as_struct().and_then(|values| values.get(field.index)) else {
            // Otherwise the key would not be a value of its schema.
            steps
                .last()
                .map_or(Ok(()), |last| last.schema.validate(&Value::Null))?;
            return Ok(Value::Null);
        };
        value = field
            .schema
            .default()
            .filter(|_| defaults && inner.is_null())
            .unwrap_or(inner);
    }
    Ok(value.clone())
}
