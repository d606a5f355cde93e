//! From Kafka Connect's schemas to JSON Schema.
use super::{Decimals, ENUM, Encoder, NAMESPACE, ONE_OF, confluent_text};
use crate::{
    Mapping,
    data::{Kind, Logical, Schema},
    mapping::Defaults,
};
use serde_json::{Map, Value as Json, json};

/// Returns the text of a JSON Schema for values of a schema of Kafka Connect.
pub fn from_connect(schema: &Schema, decimals: Decimals) -> String {
    generate(schema, decimals, Mapping::default())
}

pub(crate) fn generate(schema: &Schema, decimals: Decimals, mapping: Mapping) -> String {
    let json = Generator { decimals, mapping }.schema(schema, None);
    if mapping.confluent_text {
        confluent_text::print(&json)
    } else {
        json.to_string()
    }
}

struct Generator {
    decimals: Decimals,
    mapping: Mapping,
}

impl Generator {
    /// `index` is the position of a field among others.
    fn schema(&self, schema: &Schema, index: Option<usize>) -> Json {
        let made = if schema.name() == Some(ONE_OF) {
            let fields = schema.fields().into_iter().flatten();
            let choices = fields.map(|field| {
                if self.mapping.confluent_text && field.schema.name() == Some(ONE_OF) {
                    return self.schema(
                        &Schema::clone(&field.schema).with_optional(false),
                        Some(field.index),
                    );
                }
                with_index(self.required(&field.schema), Some(field.index))
            });
            let absent = schema.is_optional().then(|| json!({ "type": "null" }));
            let choices: Vec<Json> = absent.into_iter().chain(choices).collect();
            json!({ "oneOf": choices })
        } else if schema.is_optional() && !schema.is_json() {
            json!({ "oneOf": [{ "type": "null" }, self.required(schema)] })
        } else {
            self.required(schema)
        };
        with_index(made, index)
    }

    /// The schema, as if it were not optional.
    fn required(&self, schema: &Schema) -> Json {
        if schema.is_json() {
            return json!({});
        }
        let typed = |name: &str, connect: &str| json!({ "type": name, "connect.type": connect });
        let is_numeric = self.decimals == Decimals::Numeric
            && matches!(schema.logical(), Some(Logical::Decimal { .. }));
        let mut made = match schema.kind() {
            Kind::Int8 => typed("integer", "int8"),
            Kind::Int16 => typed("integer", "int16"),
            Kind::Int32 => typed("integer", "int32"),
            Kind::Int64 => typed("integer", "int64"),
            Kind::Float32 => typed("number", "float32"),
            Kind::Float64 => typed("number", "float64"),
            Kind::Bytes => typed(if is_numeric { "number" } else { "string" }, "bytes"),
            Kind::Boolean => json!({ "type": "boolean" }),
            Kind::String if schema.parameter(ENUM).is_some() => {
                let prefix = format!("{ENUM}.");
                let symbols = schema
                    .parameters()
                    .iter()
                    .filter_map(|(name, _)| name.strip_prefix(&prefix));
                let symbol = |name: &str| {
                    if name == "<NULL>" {
                        Json::Null
                    } else {
                        name.into()
                    }
                };
                json!({ "enum": symbols.map(symbol).collect::<Vec<_>>() })
            }
            Kind::String => json!({ "type": "string" }),
            Kind::Array(items) => json!({ "type": "array", "items": self.schema(items, None) }),
            Kind::Map(keys, values) if is_string_key(keys) => {
                let values = self.schema(values, None);
                json!({ "type": "object", "connect.type": "map", "additionalProperties": values })
            }
            Kind::Map(keys, values) => {
                let entry = json!({ "key": self.schema(keys, Some(0)), "value": self.schema(values, Some(1)) });
                let items = json!({ "type": "object", "properties": entry });
                json!({ "type": "array", "connect.type": "map", "items": items })
            }
            Kind::Struct(fields) => {
                let field = |field: &crate::data::Field| {
                    (
                        field.name.to_string(),
                        self.schema(&field.schema, Some(field.index)),
                    )
                };
                let fields: Map<String, Json> = fields.iter().map(field).collect();
                let mut object = json!({ "type": "object", "properties": fields });
                if !self.mapping.additional_properties {
                    object["additionalProperties"] = false.into();
                }
                object
            }
        };
        self.annotate(schema, &mut made);
        made
    }

    /// Adds what brings the schema of Kafka Connect back.
    fn annotate(&self, schema: &Schema, made: &mut Json) {
        if let Some(name) = schema.name() {
            made["title"] = name.into();
        }
        if let Some(version) = schema.version() {
            made["connect.version"] = version.into();
        }
        if let Some(doc) = schema.doc() {
            made["description"] = doc.into();
        }

        let parameters = schema
            .parameters()
            .iter()
            .filter(|(name, _)| !name.starts_with(NAMESPACE));
        let parameters: Map<String, Json> = parameters
            .map(|(name, value)| (name.to_string(), value.as_str().into()))
            .collect();
        if !parameters.is_empty() {
            made["connect.parameters"] = parameters.into();
        }

        if let Some(default) = schema.default() {
            let mut text = Vec::new();
            let defaults = if self.mapping.confluent_text {
                self.mapping.defaults()
            } else {
                Defaults::Always
            };

            if (Encoder {
                decimals: self.decimals,
                defaults,
            })
            .encode(schema, default, &mut text)
            .is_ok()
            {
                made["default"] = if self.mapping.confluent_text {
                    String::from_utf8_lossy(&text).into()
                } else {
                    serde_json::from_slice(&text).unwrap_or_default()
                };
            }
        }
    }
}

fn with_index(mut json: Json, index: Option<usize>) -> Json {
    if let Some(index) = index {
        json["connect.index"] = index.into();
    }
    json
}

/// Whether maps with these keys are objects.
pub(super) fn is_string_key(keys: &Schema) -> bool {
    *keys.kind() == Kind::String && !keys.is_optional()
}
