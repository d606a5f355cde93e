//! Pure: finds a schema for plain JSON.
//!
//! A record has the schema of the file's first record, widened by what it has beyond that. So no member is lost, and a record has the
//! same schema wherever reading began. A value that no schema fits, such as `[1, "a"]`, stays without one.

use schema::data::{Data, Kind, Schema, Text, Value};
use std::sync::Arc;

const MAX_FIELDS: usize = 2000;
/// A double holds all integers up to this one.
const MAX_EXACT_INTEGER: u64 = 1 << 53;

#[derive(Default)]
pub(super) struct Inference {
    first: Option<Shape>,
    /// Most records have the schema of the one before, and share it.
    last: Option<(Shape, Arc<Schema>)>,
}

impl Inference {
    pub(super) fn apply(&mut self, value: Value) -> Data {
        let widened = |mut shape: Shape| shape.widen(&value).map(|()| shape);
        let shape = self.first.clone().and_then(widened).or_else(|| widened(Shape::Unknown));
        self.first.get_or_insert_with(|| shape.clone().unwrap_or(Shape::Unknown));
        let typed = shape
            .map(|shape| self.schema(shape, None))
            .and_then(|schema| Some((conform(&schema, &value)?, schema)));
        typed.map_or_else(|| Data::schemaless(value), |(value, schema)| Data::new(schema, value))
    }

    /// Returns a struct that has an optional string for each member.
    pub(super) fn strings(&mut self, name: &str, members: &[(Value, Value)]) -> Result<Arc<Schema>, String> {
        let mut shape = self.first.clone().unwrap_or(Shape::Unknown);
        let names = Value::Map(members.iter().map(|(name, _)| (name.clone(), Value::Null)).collect());
        shape.widen(&names).ok_or_else(|| format!("the object has more than {MAX_FIELDS} members"))?;
        self.first.get_or_insert_with(|| shape.clone());
        Ok(self.schema(shape, Some(name)))
    }

    fn schema(&mut self, shape: Shape, name: Option<&str>) -> Arc<Schema> {
        self.last.take_if(|(last, _)| *last != shape);
        let build = || {
            let schema = name
                .into_iter()
                .fold(shape.schema().with_optional(shape == Shape::Unknown), Schema::with_name);
            (shape, schema.into())
        };
        self.last.get_or_insert_with(build).1.clone()
    }
}

#[derive(Clone, PartialEq)]
enum Shape {
    /// Only null was seen.
    Unknown,
    Boolean,
    Integer,
    Float,
    String,
    Array(Box<Shape>),
    Object(Vec<(Text, Shape)>),
}

impl Shape {
    /// Makes the shape fit a value too. `None` if no shape fits both.
    fn widen(&mut self, value: &Value) -> Option<()> {
        if *self == Self::Unknown {
            *self = match value {
                Value::Boolean(_) => Self::Boolean,
                Value::Int64(_) | Value::Float64(_) => Self::Integer,
                Value::String(_) => Self::String,
                Value::Array(_) => Self::Array(Box::new(Self::Unknown)),
                Value::Map(_) => Self::Object(Vec::new()),
                _ => Self::Unknown,
            };
        }
        match (&mut *self, value) {
            (_, Value::Null)
            | (Self::Boolean, Value::Boolean(_))
            | (Self::Integer | Self::Float, Value::Int64(_))
            | (Self::String, Value::String(_)) => {}
            (Self::Integer | Self::Float, Value::Float64(_)) => *self = Self::Float,
            (Self::Array(items), Value::Array(values)) => {
                values.iter().try_for_each(|value| items.widen(value))?;
            }
            (Self::Object(fields), Value::Map(members)) => {
                for (index, (name, value)) in members.iter().enumerate() {
                    let Value::String(name) = name else { return None };
                    let is_named = |index: &usize| fields.get(*index).is_some_and(|(known, _)| known == name);
                    let index =
                        [index].into_iter().chain(0..fields.len()).find(is_named).unwrap_or(fields.len());
                    if index == fields.len() && index < MAX_FIELDS {
                        fields.push((name.detached(), Self::Unknown));
                    }
                    fields.get_mut(index)?.1.widen(value)?;
                }
            }
            _ => return None,
        }
        Some(())
    }

    fn schema(&self) -> Schema {
        let schema = match self {
            Self::Boolean => Schema::boolean(),
            Self::Integer => Schema::int64(),
            Self::Float => Schema::float64(),
            Self::Unknown | Self::String => Schema::string(),
            Self::Array(items) => Schema::array(items.schema()),
            Self::Object(fields) => {
                let builder = fields.iter().fold(Schema::structure(), |builder, (name, shape)| {
                    builder.field(name.clone(), shape.schema())
                });
                builder.build().expect("a shape has each name once")
            }
        };
        schema.optional()
    }
}

/// Returns the value with the schema of its shape. `None` if an integer would lose digits.
fn conform(schema: &Schema, value: &Value) -> Option<Value> {
    Some(match (schema.kind(), value) {
        (Kind::Float64, Value::Int64(number)) => {
            (number.unsigned_abs() <= MAX_EXACT_INTEGER).then_some(Value::Float64(*number as f64))?
        }
        (Kind::Array(items), Value::Array(values)) => {
            Value::Array(values.iter().map(|value| conform(items, value)).collect::<Option<_>>()?)
        }
        (Kind::Struct(fields), Value::Map(members)) => {
            let mut values = vec![Value::Null; fields.len()];
            for (name, member) in members {
                let field = fields.named(name.as_str()?)?;
                values[field.index] = conform(&field.schema, member)?;
            }
            Value::Struct(values.into())
        }
        _ => value.clone(),
    })
}
