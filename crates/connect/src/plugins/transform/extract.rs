//! ExtractField: puts one field in place of the whole key or value.

use super::{Part, REPLACE_NULL, check_parents, field_syntax, path_syntax, replace_null};
use crate::{
    Error, Result,
    config_def::{Config, ConfigDef, Key, Type},
    connector::Transformation,
    payload::Parts,
    record::Record,
};
use schema::data::{Data, FieldPath, Value};

pub(super) fn definition() -> ConfigDef {
    ConfigDef::of(vec![
        Key::new("field", Type::String).doc("Name of the field, or the path to it."),
        replace_null(),
        field_syntax(),
    ])
}

pub(super) struct Extract {
    part: Part,
    text: String,
    path: FieldPath,
    defaults: bool,
}

impl Extract {
    pub(super) fn new(config: &Config, part: Part) -> Result<Self> {
        let text = config.string("field").to_owned();
        Ok(Self {
            part,
            path: FieldPath::parse(&text, path_syntax(config))?,
            text,
            defaults: config.boolean(REPLACE_NULL),
        })
    }
}

impl Transformation for Extract {
    fn looks_at(&self) -> Parts {
        self.part.alone()
    }

    fn named_fields(&self) -> Vec<(&'static str, &str)> {
        self.path
            .steps()
            .first()
            .map(|field| ("field", field.as_str()))
            .into_iter()
            .collect()
    }

    fn apply(&mut self, mut record: Record) -> Result<Option<Record>> {
        let data = self.part.of(&mut record);
        check(data)?;
        if data.schema.is_none() {
            check_parents(&self.path, data.view())?;
        }

        let found = self.path.in_value(data.view());
        let found = if self.defaults {
            found.map(|found| found.or_default())
        } else {
            found
        };
        let value = found.map(|found| found.value.clone()).unwrap_or_default();
        let schema = match &data.schema {
            None => None,
            Some(schema) => {
                let field = self.path.in_schema(schema);
                let field =
                    field.ok_or_else(|| Error::new(format!("Unknown field: {}", self.text)))?;
                Some(field.schema.clone())
            }
        };
        *data = Data { schema, value };
        Ok(Some(record))
    }
}

/// Only maps without a schema and structs with one have fields.
fn check(data: &Data) -> Result<()> {
    let (good, needed) = match (&data.schema, &data.value) {
        (_, Value::Null) => return Ok(()),
        (None, value) => (
            matches!(value, Value::Map(_)),
            "Only Map objects supported in absence of schema",
        ),
        (Some(_), value) => (
            matches!(value, Value::Struct(_)),
            "Only Struct objects supported",
        ),
    };

    let found = data.value.java_class();
    if good {
        Ok(())
    } else {
        Err(Error::new(format!(
            "{needed} for [field extraction], found: {found}"
        )))
    }
}
