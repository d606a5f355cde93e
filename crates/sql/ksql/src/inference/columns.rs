//! Pure: infers the format and the type of keys or values from a sample.
//!
//! The type holds every sampled value. Where values disagree, it is STRING, which holds any JSON.
//! Statements on the bare name of a topic rely on these types, so they stay as they are.
use ksql_plan::{
    catalogue::Format,
    envelope::{ANY_DECIMAL, Envelope, payload_type},
    inferred::{MAX_DEPTH, MAX_FIELDS, column_name},
    text::{Field, SqlType},
};
use ksql_topology::format::{json::Json, may_mean_payload};
use schema::infer::{self, Numbers};

/// Digits before the point, with room for sums.
const WHOLE_DIGITS: u32 = 36;
const MAX_SCALE: u32 = 38;

pub(super) fn infer(sample: &[&[u8]]) -> (Format, SqlType) {
    let mut plain = infer::Shape::Unknown;
    let declared = sample.iter().try_fold(Shape::Null, |shape, bytes| {
        Some(shape.merge(Shape::of_record(bytes, &mut plain)?))
    });
    let shape = declared.map(|shape| shape.merge(Shape::of_inferred(&plain)));

    if let Some(kind) = shape
        .filter(|_| !sample.is_empty())
        .map(|shape| shape.sql_type(0))
    {
        if !may_mean_payload(&kind) && sample.iter().all(|bytes| Envelope::parse(bytes).is_some()) {
            return (
                Format::Json,
                SqlType::Struct(
                    vec![Field {
                        name: "PAYLOAD".to_owned(),
                        kind,
                    }]
                    .into(),
                ),
            );
        }
        if !matches!(kind, SqlType::String | SqlType::Map(..)) {
            return (Format::Json, kind);
        }
    }

    let is_text = |bytes: &&[u8]| str::from_utf8(bytes).is_ok_and(|text| !text.contains('\0'));
    let are_integers = |size| {
        sample
            .iter()
            .all(|bytes| bytes.len() == size && matches!(bytes[0], 0 | 0xff))
    };
    let kind = if sample.iter().all(is_text) {
        SqlType::String
    } else if are_integers(4) {
        SqlType::Integer
    } else if are_integers(8) {
        SqlType::Bigint
    } else {
        SqlType::Bytes
    };
    (Format::Kafka, kind)
}

/// What the types in Connect's envelopes have in common with those of plain JSON.
#[derive(Default)]
enum Shape {
    #[default]
    Null,
    Scalar(SqlType),
    Array(Box<Shape>),
    Object(Vec<(String, Shape)>),
}

impl Shape {
    /// Returns `None` unless the bytes are a JSON object, null or blank. Plain JSON goes to `plain`.
    fn of_record(bytes: &[u8], plain: &mut infer::Shape) -> Option<Self> {
        if bytes.trim_ascii().is_empty() {
            return Some(Self::Null);
        }
        let Some(envelope) = Envelope::parse(bytes) else {
            let json = str::from_utf8(bytes)
                .ok()?
                .trim_start_matches('\u{feff}')
                .trim();
            let is_row = json.starts_with('{') || json == "null";
            return (is_row && plain.absorb(json).is_ok()).then_some(Self::Null);
        };
        let payload = envelope.payload().ok()?;
        let payload = Json::parse(&payload).ok()?;
        Some(payload_type(&envelope).map_or_else(
            || Self::of_json(&payload),
            |kind| Self::of_type(&kind, &payload),
        ))
    }

    /// The value only tells what its type leaves open.
    fn of_type(kind: &SqlType, value: &Json<'_>) -> Self {
        match kind {
            SqlType::Array(kind) => {
                let items = if let Json::Array(items) = value {
                    &items[..]
                } else {
                    &[]
                };
                let shapes = items.iter().map(|item| Self::of_type(kind, item));
                Self::Array(Box::new(
                    shapes.fold(Self::of_type(kind, &Json::Null), Self::merge),
                ))
            }
            SqlType::Struct(fields) => {
                let shape = |field: &Field| {
                    Self::of_type(&field.kind, value.get(&field.name).unwrap_or(&Json::Null))
                };
                Self::object(
                    Vec::new(),
                    fields
                        .iter()
                        .map(|field| (field.name.clone(), shape(field)))
                        .collect(),
                )
            }
            _ if *kind == ANY_DECIMAL => Self::of_json(value),
            other => Self::Scalar(other.clone()),
        }
    }

    fn of_json(json: &Json<'_>) -> Self {
        let mut shape = infer::Shape::Unknown;
        match shape.absorb(&json.to_string()) {
            Ok(()) => Self::of_inferred(&shape),
            Err(_) => Self::Scalar(SqlType::String),
        }
    }

    fn of_inferred(shape: &infer::Shape) -> Self {
        match shape {
            infer::Shape::Unknown => Self::Null,
            infer::Shape::Boolean => Self::Scalar(SqlType::Boolean),
            infer::Shape::Number(numbers) => Self::Scalar(number_type(*numbers)),
            infer::Shape::Array(items) => Self::Array(Box::new(Self::of_inferred(items))),
            infer::Shape::Object(members) => {
                let fields = members
                    .iter()
                    .map(|(name, shape)| (name.to_string(), Self::of_inferred(shape)));
                Self::object(Vec::new(), fields.collect())
            }
            _ => Self::Scalar(SqlType::String),
        }
    }

    fn object(mut fields: Vec<(String, Self)>, more: Vec<(String, Self)>) -> Self {
        for (name, shape) in more {
            match fields.iter().position(|(known, _)| *known == name) {
                Some(index) => fields[index].1 = std::mem::take(&mut fields[index].1).merge(shape),
                None if fields.len() == MAX_FIELDS
                    || name.is_empty()
                    || name.contains(char::is_control) =>
                {
                    return Self::Scalar(SqlType::String);
                }
                None => fields.push((name, shape)),
            }
        }
        Self::Object(fields)
    }

    fn merge(self, other: Self) -> Self {
        match (self, other) {
            (Self::Null, shape) | (shape, Self::Null) => shape,
            (Self::Scalar(one), Self::Scalar(other)) => Self::Scalar(common_type(one, other)),
            (Self::Array(one), Self::Array(other)) => Self::Array(Box::new(one.merge(*other))),
            (Self::Object(one), Self::Object(other)) => Self::object(one, other),
            _ => Self::Scalar(SqlType::String),
        }
    }

    fn sql_type(&self, depth: usize) -> SqlType {
        match self {
            Self::Scalar(kind) => kind.clone(),
            Self::Array(item) if depth < MAX_DEPTH => SqlType::array(item.sql_type(depth + 1)),
            Self::Object(fields) if depth < MAX_DEPTH && !fields.is_empty() => {
                let field = |(name, shape): &(String, Self)| Field {
                    name: column_name(name, fields.iter().map(|(name, _)| name.as_str())),
                    kind: shape.sql_type(depth + 1),
                };
                SqlType::Struct(fields.iter().map(field).collect())
            }
            _ => SqlType::String,
        }
    }
}

fn number_type(numbers: Numbers) -> SqlType {
    let scale = numbers.scale.unsigned_abs();
    if numbers.are_longs {
        SqlType::Bigint
    } else if numbers.has_floats {
        SqlType::Double
    } else if numbers.whole_digits.unsigned_abs() > WHOLE_DIGITS || scale > MAX_SCALE {
        SqlType::String
    } else {
        SqlType::Decimal {
            precision: WHOLE_DIGITS + scale,
            scale,
        }
    }
}

fn common_type(one: SqlType, other: SqlType) -> SqlType {
    match (one, other) {
        (one, other) if one == other => one,
        (one, other) if !one.is_numeric() || !other.is_numeric() => SqlType::String,
        (SqlType::Double, _) | (_, SqlType::Double) => SqlType::Double,
        (
            SqlType::Decimal { precision, scale },
            SqlType::Decimal {
                precision: other_precision,
                scale: other_scale,
            },
        ) => {
            let whole = (precision - scale).max(other_precision - other_scale);
            let scale = scale.max(other_scale);
            SqlType::Decimal {
                precision: whole + scale,
                scale,
            }
        }
        (decimal @ SqlType::Decimal { .. }, _) | (_, decimal @ SqlType::Decimal { .. }) => decimal,
        _ => SqlType::Bigint,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_type_holds_all_values_of_the_sample() {
        for (sample, expected) in [
            (
                &[r#"{"a":1}"#, r#"{"a":1.50,"b":null}"#][..],
                "JSON STRUCT<`A` DECIMAL(38, 2), `B` STRING>",
            ),
            (
                &[r#"{"a":[]}"#, r#"{"a":[{"b":true}]}"#],
                "JSON STRUCT<`A` ARRAY<STRUCT<`B` BOOLEAN>>>",
            ),
            (
                &[r#"{"a":1}"#, r#"{"a":{"b":1}}"#],
                "JSON STRUCT<`A` STRING>",
            ),
            (&[r#"{"a":0.30000000000000004}"#], "JSON STRUCT<`A` DOUBLE>"),
            (
                &[r#"{"a":1,"A":2,"ROWTIME":3}"#],
                "JSON STRUCT<`a` BIGINT, `A` BIGINT, `rowtime` BIGINT>",
            ),
            (
                &[r#"{"schema":{"type":"int32"},"payload":1}"#],
                "JSON INTEGER",
            ),
            (
                &[r#"{"schema":{"type":"string"},"payload":"a line"}"#],
                "JSON STRUCT<`PAYLOAD` STRING>",
            ),
            (
                &[
                    r#"{"schema":{"type":"struct","name":"io.debezium.data.VariableScaleDecimal"},"payload":{"scale":3,"value":"BNI="}}"#,
                ],
                "JSON DECIMAL(39, 3)",
            ),
            (&["\u{feff}{\"a\":1}\r"], "JSON STRUCT<`A` BIGINT>"),
            (
                &[r#"{"first name":1}"#, "null"],
                "JSON STRUCT<`first name` BIGINT>",
            ),
            (&[r#"{"a":1}"#, "tea"], "KAFKA STRING"),
            (&["\0\0\0\x07"], "KAFKA INTEGER"),
            (&["\0\x07"], "KAFKA BYTES"),
        ] {
            let (format, kind) = infer(
                &sample
                    .iter()
                    .map(|text| text.as_bytes())
                    .collect::<Vec<_>>(),
            );
            assert_eq!(format!("{format} {kind}"), expected, "{sample:?}");
        }
    }
}
