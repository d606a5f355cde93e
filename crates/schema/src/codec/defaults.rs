//! Replaces null fields by their defaults, which a `.proto` file or an Avro schema without
//! Connect's properties does not have.
use crate::{
    NullDefaults,
    data::{Kind, Schema, Value},
    fit::is_oneof,
    protobuf::{ENUM, Nulls},
};

#[derive(Clone, Copy, Debug)]
pub(super) struct DefaultFiller(pub NullDefaults, pub Nulls);

impl DefaultFiller {
    /// Whether it changes any value of a schema.
    pub(super) fn affects(self, schema: &Schema) -> bool {
        match schema.kind() {
            Kind::Struct(fields) => fields
                .iter()
                .any(|it| self.default_of(&it.schema).is_some() || self.affects(&it.schema)),
            Kind::Array(inner) | Kind::Map(_, inner) => self.affects(inner),
            _ => false,
        }
    }

    /// Returns `None` if the value stays as it is, which costs no copy.
    pub(super) fn fill(self, schema: &Schema, value: &Value) -> Option<Value> {
        match (schema.kind(), value) {
            (Kind::Struct(fields), Value::Struct(values)) => {
                let fill = |index: usize, value: &Value| match value {
                    Value::Null => self
                        .default_of(&fields.get(index)?.schema)
                        .filter(|_| !is_oneof(schema))
                        .cloned(),
                    _ => self.fill(&fields.get(index)?.schema, value),
                };
                replaced(values, &fill).map(Value::Struct)
            }
            (Kind::Array(inner), Value::Array(values)) => {
                replaced(values, &|_, value| self.fill(inner, value)).map(Value::Array)
            }
            (Kind::Map(_, inner), Value::Map(entries)) => replaced(entries, &|_, (key, value)| {
                self.fill(inner, value).map(|value| (key.clone(), value))
            })
            .map(Value::Map),
            _ => None,
        }
    }

    fn default_of(self, field: &Schema) -> Option<&Value> {
        field.default().filter(|_| match self.0 {
            NullDefaults::Never => false,
            NullDefaults::UnlessNullable => !self.is_nullable(field),
            NullDefaults::Always => true,
        })
    }

    fn is_nullable(self, field: &Schema) -> bool {
        field.is_optional()
            && match field.kind() {
                Kind::Array(_) | Kind::Map(..) => false,
                Kind::Struct(_) => true,
                _ if field.parameter(ENUM).is_some() => self.1 == Nulls::Optional,
                _ => field.logical().is_some() || self.1 != Nulls::Default,
            }
    }
}

fn replaced<T: Clone>(items: &[T], replace: &dyn Fn(usize, &T) -> Option<T>) -> Option<Box<[T]>> {
    let mut copy: Option<Box<[T]>> = None;
    for (index, item) in items.iter().enumerate() {
        if let Some(new) = replace(index, item) {
            copy.get_or_insert_with(|| items.into())[index] = new;
        }
    }
    copy
}
