//! A value together with its schema, owned and borrowed.

use super::{Error, Kind, Schema, Text, Value};
use std::sync::Arc;

/// A value and its schema. Schemaless data, such as plain JSON, has none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Data {
    /// The schema, or `None` for schemaless data.
    pub schema: Option<Arc<Schema>>,
    /// The value.
    pub value: Value,
}

/// A value inside [`Data`], with its schema.
#[derive(Clone, Copy, Debug)]
pub struct View<'a> {
    /// The schema, or `None` for schemaless data.
    pub schema: Option<&'a Arc<Schema>>,
    /// The value.
    pub value: &'a Value,
}

impl Data {
    /// Returns null without a schema: the value of a tombstone.
    pub fn null() -> Self {
        Self::default()
    }

    /// Returns a value with its schema. It does not check that they match; [`Schema::validate`]
    /// does.
    pub fn new(schema: impl Into<Arc<Schema>>, value: impl Into<Value>) -> Self {
        Self {
            schema: Some(schema.into()),
            value: value.into(),
        }
    }

    /// Returns a value without a schema.
    pub fn schemaless(value: impl Into<Value>) -> Self {
        Self {
            schema: None,
            value: value.into(),
        }
    }

    /// Builds a struct from named values. Fields that are not named get their default, or null if
    /// they are optional.
    pub fn structure<N: AsRef<str>>(
        schema: impl Into<Arc<Schema>>,
        values: impl IntoIterator<Item = (N, Value)>,
    ) -> Result<Self, Error> {
        let schema = schema.into();
        let fields = schema.fields().ok_or_else(|| Error::WrongType {
            schema: String::new(),
            expected: schema.kind().name(),
            found: "org.apache.kafka.connect.data.Struct",
            place: "value".to_owned(),
        })?;
        let mut row: Box<[Value]> = fields
            .iter()
            .map(|field| field.schema.default().cloned().unwrap_or_default())
            .collect();

        for (name, value) in values {
            let name = name.as_ref();
            let field = fields
                .named(name)
                .ok_or_else(|| Error::UnknownField(name.to_owned()))?;
            row[field.index] = value;
        }

        for (field, value) in fields.iter().zip(&row) {
            field.schema.validate_field(&field.name, value)?;
        }
        Ok(Self {
            value: Value::Struct(row),
            schema: Some(schema),
        })
    }

    /// Borrows the value and its schema.
    pub fn view(&self) -> View<'_> {
        View {
            schema: self.schema.as_ref(),
            value: &self.value,
        }
    }

    /// The field of a struct, or the entry of a map, with this name.
    pub fn get(&self, name: &str) -> Option<View<'_>> {
        self.view().get(name)
    }
}

impl<'a> View<'a> {
    /// The field of a struct, or the entry of a map, with this name.
    pub fn get(self, name: &str) -> Option<View<'a>> {
        match (self.schema.map(|schema| schema.kind()), self.value) {
            (Some(Kind::Struct(fields)), Value::Struct(values)) => {
                let field = fields.named(name)?;
                Some(View {
                    schema: Some(&field.schema),
                    value: values.get(field.index)?,
                })
            }
            (kind, map) => {
                let schema = match kind {
                    Some(Kind::Map(_, values)) => Some(values),
                    _ => None,
                };
                Some(View {
                    schema,
                    value: map.entry(name)?,
                })
            }
        }
    }

    /// The names and values of a struct's fields, in their order. Empty for anything else.
    pub fn fields(self) -> impl Iterator<Item = (&'a Text, View<'a>)> {
        let fields = self
            .schema
            .and_then(|schema| schema.fields())
            .map_or(&[][..], |fields| fields);
        let values = self.value.as_struct().unwrap_or_default();
        fields.iter().zip(values).map(|(field, value)| {
            (
                &field.name,
                View {
                    schema: Some(&field.schema),
                    value,
                },
            )
        })
    }

    /// Clones the value, and shares the schema.
    pub fn to_data(self) -> Data {
        Data {
            schema: self.schema.cloned(),
            value: self.value.clone(),
        }
    }
}
