//! Pure: the shapes of an Avro schema. Connect's model would lose the names of a union's branches.
use super::{
    row_mapping::Mismatch,
    shape::{Branch, Digits, Field, Scalar, Shape, ShapeId, Shapes},
};
use schema::{ParsedSchema, registry::Format};
use serde_json::Value as Json;
use std::collections::HashMap;

pub(super) fn shapes(schema: &ParsedSchema) -> Result<Shapes, Mismatch> {
    // This text is valid, has the types of all references in it, and defines each before its use.
    let text = schema.resolved_text().unwrap_or_default();
    let json = serde_json::from_str(&text)
        .map_err(|error| Mismatch::Unusable(schema::Error::Schema(error.to_string())))?;

    let mut reader = Reader {
        shapes: Shapes::new(Format::Avro),
        named: HashMap::new(),
    };
    reader.shapes.root = reader.read(&json, "").shape;
    Ok(reader.shapes)
}

struct Reader {
    shapes: Shapes,
    /// Records, enums and fixed types, by their full names.
    named: HashMap<String, ShapeId>,
}

impl Reader {
    fn read(&mut self, json: &Json, namespace: &str) -> Branch {
        let keyword = json.as_str().or(json["type"].as_str()).unwrap_or("union");
        let shape = match keyword {
            "null" => Shape::Null,
            "array" => Shape::Array(self.read(&json["items"], namespace).shape),
            "map" => Shape::Map(self.read(&json["values"], namespace).shape),
            "union" if json.is_array() => {
                Shape::Union(items(json).map(|it| self.read(it, namespace)).collect())
            }
            "record" | "error" | "enum" | "fixed" if json.is_object() => {
                return self.define(keyword, json, namespace);
            }
            _ => match scalar(keyword, json) {
                Some(scalar) => Shape::Scalar(scalar),
                None => return self.defined(keyword, namespace),
            },
        };

        Branch {
            name: keyword.to_owned(),
            shape: self.shapes.add(shape),
        }
    }

    fn define(&mut self, keyword: &str, json: &Json, outer: &str) -> Branch {
        let namespace = json["namespace"].as_str().unwrap_or(outer);
        let name = full_name(json["name"].as_str().unwrap_or_default(), namespace);
        let namespace = name.rsplit_once('.').map_or("", |(namespace, _)| namespace);

        // Its own fields may use the name.
        let id = self.shapes.add(Shape::Any);
        self.named.insert(name.clone(), id);

        let shape = match keyword {
            "enum" => {
                let symbols = items(&json["symbols"]).filter_map(Json::as_str);
                Shape::Scalar(Scalar::Enum(symbols.map(str::to_owned).collect()))
            }
            "fixed" => Shape::Scalar(bytes(json)),
            _ => Shape::Record(
                items(&json["fields"])
                    .map(|it| self.field(it, namespace))
                    .collect(),
            ),
        };
        self.shapes.replace(id, shape);
        Branch { name, shape: id }
    }

    fn defined(&mut self, name: &str, namespace: &str) -> Branch {
        for name in [full_name(name, namespace), name.to_owned()] {
            if let Some(&shape) = self.named.get(&name) {
                let is_being_defined = matches!(self.shapes[shape], Shape::Any);
                let shape = if is_being_defined {
                    self.shapes.add(Shape::Recursive(shape))
                } else {
                    shape
                };
                return Branch { name, shape };
            }
        }
        Branch {
            name: name.to_owned(),
            shape: self.shapes.add(Shape::Any),
        }
    }

    fn field(&mut self, json: &Json, namespace: &str) -> Field {
        let shape = self.read(&json["type"], namespace).shape;
        let is_nullable = match &self.shapes[shape] {
            Shape::Union(branches) => branches.iter().any(|it| it.name == "null"),
            shape => matches!(shape, Shape::Null),
        };

        Field {
            name: json["name"].as_str().unwrap_or_default().to_owned(),
            shape,
            is_required: !is_nullable && json.get("default").is_none(),
            omits_null: false,
        }
    }
}

fn scalar(keyword: &str, json: &Json) -> Option<Scalar> {
    const MILLI: i128 = 1_000_000;
    const MICRO: i128 = 1000;

    let of_debezium = || {
        json["connect.name"]
            .as_str()?
            .strip_prefix("io.debezium.time.")
    };
    let logical = json["logicalType"].as_str().or_else(of_debezium);
    let logical = logical.unwrap_or_default().trim_start_matches("local-");

    Some(match (keyword, logical) {
        ("int", "date" | "Date") => Scalar::Date,
        ("int", "time-millis" | "Time") => Scalar::Time(MILLI),
        ("long", "time-micros" | "MicroTime") => Scalar::Time(MICRO),
        ("long", "NanoTime") => Scalar::Time(1),
        ("long", "timestamp-millis" | "Timestamp") => Scalar::Timestamp(MILLI),
        ("long", "timestamp-micros" | "MicroTimestamp") => Scalar::Timestamp(MICRO),
        ("long", "timestamp-nanos" | "NanoTimestamp") => Scalar::Timestamp(1),
        ("boolean", _) => Scalar::Boolean,
        ("int", _) => Scalar::INT,
        ("long", _) => Scalar::LONG,
        ("float", _) => Scalar::Float,
        ("double", _) => Scalar::Double,
        ("string", _) => Scalar::Text,
        ("bytes", _) => bytes(json),
        _ => return None,
    })
}

fn bytes(json: &Json) -> Scalar {
    match json["precision"].as_u64() {
        Some(precision) if json["logicalType"] == "decimal" => Scalar::Decimal(Some(Digits {
            precision: Some(precision as usize),
            scale: json["scale"].as_i64().unwrap_or(0) as i32,
        })),
        _ => Scalar::Bytes,
    }
}

fn items(json: &Json) -> impl Iterator<Item = &Json> {
    json.as_array().into_iter().flatten()
}

fn full_name(name: &str, namespace: &str) -> String {
    if name.contains('.') || namespace.is_empty() {
        name.to_owned()
    } else {
        format!("{namespace}.{name}")
    }
}
