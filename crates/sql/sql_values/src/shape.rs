//! Pure: what a schema of Avro or Protobuf declares about a column, beyond its type in SQL.
//!
//! On its way to a lake, the value of a struct is an array with one element for each member. That of a map
//! is an array in which keys and values alternate.
mod conversion;

pub use conversion::Misfit;

use crate::{
    Type, Value, Zone,
    data::json::{encode, list, quote},
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The shapes of some columns, by their positions.
pub type Shapes = BTreeMap<usize, Shape>;

/// The type that a value has in a lake. Each can be NULL.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Shape {
    /// A type without parts, other than `numeric`. A `jsonb` is its text.
    Scalar(Type),
    /// An exact number.
    Decimal {
        /// The maximum number of its digits.
        precision: i32,
        /// The number of those after the point.
        scale: i32,
    },
    /// A record or a message.
    Struct {
        /// There is at least one.
        members: Vec<Member>,
    },
    /// An array.
    List {
        /// The shape of its elements.
        items: Box<Shape>,
    },
    /// Its keys are text.
    Map {
        /// The shape of its values.
        values: Box<Shape>,
    },
}

/// A field of a struct.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// Its name in the schema, and in the target.
    pub name: String,
    /// Its key in the source's `jsonb`, if that is not its name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    key: Option<String>,
    /// Its type.
    #[serde(rename = "type")]
    pub shape: Shape,
}

impl Member {
    /// Returns one that a `jsonb` has under `key`.
    pub fn new(name: &str, key: &str, shape: Shape) -> Self {
        Self {
            name: name.to_owned(),
            key: (key != name).then(|| key.to_owned()),
            shape,
        }
    }

    /// Returns its key in the source's `jsonb`.
    pub fn key(&self) -> &str {
        self.key.as_deref().unwrap_or(&self.name)
    }
}

impl Shape {
    /// Gives a `jsonb`, a `numeric` or an array of those this shape. Nothing is dropped or rounded.
    pub fn convert(&self, value: &Value) -> Result<Value, Misfit> {
        conversion::of_column(value, self)
    }

    /// Returns a value of this shape as JSON.
    pub fn json(&self, value: &Value) -> String {
        let parts = value.items();
        match self {
            _ if value.is_null() => "null".to_owned(),
            Self::Scalar(kind) => encode(value, *kind, &Zone::utc()),
            Self::Decimal { .. } => encode(value, Type::Numeric, &Zone::utc()),
            Self::List { items } => {
                list(["[", ", ", "]"], &mut parts.iter().map(|it| items.json(it)))
            }
            Self::Struct { members } => {
                let entries = members.iter().zip(parts);
                object(
                    entries.map(|(member, part)| (member.name.as_str(), member.shape.json(part))),
                )
            }
            Self::Map { values } => {
                let entries = parts.as_chunks::<2>().0.iter();
                object(entries.map(|[key, part]| (key.as_str(), values.json(part))))
            }
        }
    }
}

fn object<'a>(entries: impl Iterator<Item = (&'a str, String)>) -> String {
    let mut members = entries.map(|(key, json)| format!("{}: {json}", quote(key)));
    list(["{", ", ", "}"], &mut members)
}
