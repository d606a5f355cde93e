//! Pure: the mapping for a schema, and values in the form that this mapping expects.

use crate::micros;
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
        // A `date` is indexed in milliseconds, and a `date_nanos` refuses the years before 1970 and
        // after 2262. With both, every timestamp arrives.
        if micros::is_timestamp(schema) {
            let nanos = json!({"type": "date_nanos", "ignore_malformed": true});
            return json!({"type": "date", "fields": {"nanos": nanos}});
        }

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
        if let Some(micros) = micros::of(view) {
            return write_micros(out, micros);
        }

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
            (Value::Date(days), _) => write_time(out, i64::from(*days) * MILLIS_PER_DAY),
            (Value::Time(millis), _) => write_time(out, i64::from(*millis)),
            (Value::Timestamp(millis), _) => write_time(out, *millis),
            (scalar, _) => {
                out.scalar(scalar);
                Ok(())
            }
        }
    }
}

/// Returns the part of `wanted` that an index with the mapping `found` would guess from the first
/// value, or `None` if there is no such part.
pub(super) fn undeclared(
    wanted: &serde_json::Value,
    found: &serde_json::Value,
) -> Option<serde_json::Value> {
    if !guesses_new_fields(found) {
        return None;
    }

    let mut properties = serde_json::Map::new();
    for (name, field) in wanted["properties"].as_object()? {
        // Without `subobjects: false`, a dot in a name is a step into an object.
        let known = found["properties"].get(name).unwrap_or_else(|| {
            name.split('.')
                .fold(found, |parent, step| &parent["properties"][step])
        });
        let missing = if known.is_null() {
            Some(field.clone())
        } else {
            undeclared(field, known)
        };
        properties.extend(missing.map(|missing| (name.clone(), missing)));
    }
    if properties.is_empty() {
        return None;
    }

    let mut missing = json!({"properties": properties});
    // Without its type, the request would try to make a plain object of it.
    if found["type"] == "nested" {
        missing["type"] = "nested".into();
    }
    Some(missing)
}

/// Whether a mapping is that of an object whose owner has made no rule for new fields.
fn guesses_new_fields(mapping: &serde_json::Value) -> bool {
    let is_on = |name: &str| {
        let switch = &mapping[name];
        switch.is_null() || switch.as_bool() == Some(true) || switch.as_str() == Some("true")
    };
    let is_object = matches!(mapping["type"].as_str(), None | Some("object" | "nested"));
    let templates = mapping["dynamic_templates"].as_array();

    is_object && is_on("dynamic") && is_on("enabled") && templates.is_none_or(Vec::is_empty)
}

/// Writes milliseconds since 1970, or ISO 8601 if a field of the type `date` would read that number
/// as a year.
fn write_time(out: &mut Json<'_>, millis: i64) -> Result<()> {
    if matches!(millis, -999_999_999..=-1000 | 1000..=9999) {
        out.string(&json::iso_text(&Value::Timestamp(millis))?.unwrap_or_default());
    } else {
        out.scalar(&Value::Int64(millis));
    }
    Ok(())
}

/// Writes ISO 8601. A year that this cannot express needs a number, which has only milliseconds.
fn write_micros(out: &mut Json<'_>, micros: i64) -> Result<()> {
    match micros::iso_text(micros) {
        Ok(text) => out.string(&text),
        Err(_) if micros % 1000 == 0 => out.scalar(&Value::Int64(micros / 1000)),
        Err(error) => return Err(error),
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_fields_that_the_index_would_guess_are_declared() {
        let double = json!({"type": "double"});
        let wanted = json!({"properties": {"a.b": double, "c": {"properties": {"d": double}}}});
        let with_c = |c: serde_json::Value| json!({"properties": {"a": {"properties": {"b": {"type": "float"}}}, "c": c}});
        let nested = json!({"properties": {"c": {"type": "nested", "properties": {"d": double}}}});

        for (found, expected) in [
            (json!({}), Some(wanted.clone())),
            (json!({"dynamic": "strict"}), None),
            (json!({"dynamic_templates": [{}]}), None),
            (with_c(json!({"type": "nested"})), Some(nested)),
            (with_c(json!({"type": "flattened"})), None),
            (with_c(json!({"enabled": false})), None),
            (with_c(json!({"properties": {"d": double}})), None),
        ] {
            assert_eq!(undeclared(&wanted, &found), expected, "{found}");
        }
    }

    #[test]
    fn no_time_looks_like_a_year() {
        for (value, expected) in [
            (Value::Date(-7), r#""1969-12-25T00:00:00.000Z""#),
            (Value::Time(2000), r#""1970-01-01T00:00:02.000Z""#),
            (Value::Date(1), "86400000"),
            (Value::Timestamp(0), "0"),
        ] {
            let view = View {
                schema: None,
                value: &value,
            };
            let written = json::text(|out| Mapping { compact_maps: true }.write(out, view));
            assert_eq!(written.unwrap(), expected);
        }
    }
}
