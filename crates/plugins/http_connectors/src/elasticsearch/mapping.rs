//! Pure: the mapping for a schema, and values in the form that this mapping expects.

use connect_api::Result;
use connector_support::service::json::{self, Json};
use schema::data::{Kind, Logical, Schema, Value, View};
use serde_json::json;

const MILLIS_PER_DAY: i64 = 86_400_000;

/// How values with a schema are written.
#[derive(Clone, Copy)]
pub(super) struct Mapping {
    /// Whether a map with string keys is an object.
    pub compact_maps: bool,
}

impl Mapping {
    pub(super) fn of(self, schema: &Schema) -> serde_json::Value {
        let kind = match (schema.logical(), schema.kind()) {
            (Some(Logical::Decimal { .. }), _) | (_, Kind::Float64) => "double",
            (Some(_), _) => "date",
            (_, Kind::Boolean) => "boolean",
            (_, Kind::Int8) => "byte",
            (_, Kind::Int16) => "short",
            (_, Kind::Int32) => "integer",
            (_, Kind::Int64) => "long",
            (_, Kind::Float32) => "float",
            (_, Kind::Bytes) => "binary",
            (_, Kind::String) => {
                return json!({"type": "text", "fields": {"keyword": {"type": "keyword", "ignore_above": 256}}});
            }
            (_, Kind::Array(elements)) => return self.of(elements),
            (_, Kind::Map(keys, _)) if self.is_object(keys) => "object",
            (_, Kind::Map(keys, values)) => {
                return json!({"properties": {"key": self.of(keys), "value": self.of(values)}});
            }
            (_, Kind::Struct(fields)) => {
                let fields = fields
                    .iter()
                    .map(|field| (field.name.to_string(), self.of(&field.schema)));
                return json!({"properties": fields.collect::<serde_json::Map<_, _>>()});
            }
        };
        json!({"type": kind})
    }

    fn is_object(self, keys: &Schema) -> bool {
        self.compact_maps && matches!(keys.kind(), Kind::String)
    }

    pub(super) fn write(self, out: &mut Json<'_>, view: View<'_>) -> Result<()> {
        match (view.value, view.schema.map(|schema| schema.kind())) {
            (Value::Map(entries), Some(Kind::Map(keys, values))) if !self.is_object(keys) => out
                .array(entries.iter(), |out, (key, value)| {
                    let entry = [
                        (
                            "key",
                            View {
                                schema: Some(keys),
                                value: key,
                            },
                        ),
                        (
                            "value",
                            View {
                                schema: Some(values),
                                value,
                            },
                        ),
                    ];
                    out.object(entry, |out, (name, part)| {
                        out.key(name);
                        self.write(out, part)
                    })
                }),
            (Value::Struct(_) | Value::Map(_), _) => out.object(
                json::members(view).unwrap_or_default(),
                |out, (name, member)| {
                    out.key(&name);
                    self.write(out, member)
                },
            ),
            (Value::Array(_), _) => out.array(json::elements(view), |out, element| {
                self.write(out, element)
            }),
            // A field of the type `date` reads every number as milliseconds.
            (Value::Date(days), _) => {
                out.scalar(&Value::Int64(i64::from(*days) * MILLIS_PER_DAY));
                Ok(())
            }
            (scalar, _) => {
                out.scalar(scalar);
                Ok(())
            }
        }
    }
}
