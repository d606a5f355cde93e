//! Pure: infers the types of keys and values that have no registered schema.
use super::{KeyContent, KeyShape};
use crate::{record_parts::document, source::RecordFormat};
use query::{Column, Type};
use schema::{
    infer::{Numbers, Shape, Texts},
    json::envelope::{ConnectSchema, Envelope},
};
use sql_values::data::MODIFIER_OFFSET;

/// What some values have in common.
pub(super) struct JsonSurvey {
    /// Of the values that are JSON objects. Others do not count.
    shape: Shape,
    objects: usize,
    others: usize,
    is_all_text: bool,
}

impl JsonSurvey {
    pub(super) fn new(values: &[&[u8]]) -> Self {
        let mut survey = Self {
            shape: Shape::Unknown,
            objects: 0,
            others: 0,
            is_all_text: values.iter().copied().all(is_text),
        };

        for bytes in values {
            match document(bytes).as_deref().map(str::trim) {
                Some("" | "null") => {}
                Some(json) if json.starts_with('{') && survey.shape.absorb(json).is_ok() => {
                    survey.objects += 1;
                }
                _ => survey.others += 1,
            }
        }
        survey
    }

    /// Whether the values are lines of text, of which fewer than half are JSON objects.
    pub(super) fn is_text(&self) -> bool {
        self.is_all_text && self.objects < self.others
    }

    pub(super) fn columns(&self) -> Vec<Column> {
        let members = self.members();
        members
            .map(|(name, shape)| Column::new(name, type_of(shape)))
            .collect()
    }

    /// Returns the same columns with the narrowest types that hold the sampled values.
    pub(super) fn narrow_columns(&self) -> Vec<Column> {
        let column = |(name, shape): (&str, &Shape)| {
            let (kind, modifier) = narrow_type(shape);
            Column {
                modifier,
                ..Column::new(name, kind)
            }
        };
        self.members().map(column).collect()
    }

    fn members(&self) -> impl Iterator<Item = (&str, &Shape)> {
        let members = self.shape.members().iter();
        members
            .map(|(name, shape)| (name.as_str(), shape))
            .filter(|(name, _)| !name.is_empty() && !name.contains(char::is_control))
    }
}

/// An integer is `numeric` too, because `10` may be followed by `10.5`.
fn type_of(shape: &Shape) -> Type {
    match shape {
        Shape::Boolean => Type::Bool,
        Shape::Number(numbers) if are_measurements(*numbers) => Type::Float8,
        Shape::Number(_) => Type::Numeric,
        Shape::String(Texts::Dates) => Type::Date,
        Shape::String(Texts::Timestamps) => Type::TimestampTz,
        Shape::String(_) => Type::Text,
        _ => Type::Jsonb,
    }
}

/// Whether a program has printed doubles, of which one does not fit the `decimal(38, 20)` that lakes
/// and Avro get for a `numeric`. Their sinks would reject such records.
fn are_measurements(numbers: Numbers) -> bool {
    const WHOLE_DIGITS: i32 = 18;
    const SCALE: i32 = 20;

    let is_too_long = numbers.whole_digits > WHOLE_DIGITS || numbers.scale > SCALE;
    numbers.are_doubles && numbers.has_floats && is_too_long
}

/// Returns a type with its modifier. Values that disagree are text.
fn narrow_type(shape: &Shape) -> (Type, i32) {
    match shape {
        Shape::Boolean => (Type::Bool, -1),
        Shape::Number(numbers) => narrow_number_type(*numbers),
        Shape::Object(members) if !members.is_empty() => (Type::Jsonb, -1),
        Shape::Array(items) => match narrow_type(items) {
            (Type::Jsonb | Type::Array(_), _) => (Type::Jsonb, -1),
            (element, modifier) => (element.array().unwrap_or(Type::Jsonb), modifier),
        },
        _ => (Type::Text, -1),
    }
}

fn narrow_number_type(numbers: Numbers) -> (Type, i32) {
    /// Digits before the point, with room for sums.
    const WHOLE_DIGITS: i32 = 36;
    const MAX_SCALE: i32 = 38;

    let scale = numbers.scale.abs();
    if numbers.are_longs {
        (Type::Int8, -1)
    } else if numbers.has_floats {
        (Type::Float8, -1)
    } else if numbers.whole_digits.abs() > WHOLE_DIGITS || scale > MAX_SCALE {
        (Type::Text, -1)
    } else {
        let packed = ((WHOLE_DIGITS + scale) << 16) | scale;
        (Type::Numeric, packed + MODIFIER_OFFSET)
    }
}

pub(super) fn key_shape(keys: &[&[u8]]) -> KeyShape {
    let are_integers = |size| {
        keys.iter()
            .all(|bytes| bytes.len() == size && matches!(bytes[0], 0 | 0xff))
    };

    let (format, content) = if keys.is_empty() {
        (RecordFormat::Text, KeyContent::Unknown)
    } else if let Some(content) = json_key(keys) {
        (RecordFormat::Json, content)
    } else if keys.iter().copied().all(is_text) {
        (RecordFormat::Text, KeyContent::Bare(Type::Text))
    } else if are_integers(4) {
        (RecordFormat::Kafka, KeyContent::Bare(Type::Int4))
    } else if are_integers(8) {
        (RecordFormat::Kafka, KeyContent::Bare(Type::Int8))
    } else {
        (RecordFormat::Text, KeyContent::Bare(Type::Bytea))
    };
    KeyShape { format, content }
}

/// Returns `None` unless all keys are JSON objects, or have Connect's envelope.
fn json_key(keys: &[&[u8]]) -> Option<KeyContent> {
    let envelopes: Option<Vec<_>> = keys.iter().map(|it| Envelope::parse(it)).collect();
    let schema = envelopes
        .as_ref()
        .and_then(|all| Some(all.last()?.schema()));

    let survey = JsonSurvey::new(keys);
    let mut fields = survey.narrow_columns();

    // The decoder takes a key that is a string as that, even if it has JSON in it.
    let is_string = schema.is_some_and(|it| it.type_name() == Some("string"));
    if is_string || survey.others > 0 || fields.is_empty() {
        let schema = schema.filter(|it| it.type_name().is_some())?;
        return Some(KeyContent::Bare(
            declared_type(schema).unwrap_or(Type::Numeric),
        ));
    }

    // A statement names them without quotes.
    for column in &mut fields {
        let mut declared = schema.into_iter().flat_map(ConnectSchema::fields);
        let own = declared.find(|it| it.field_name() == Some(column.name.as_str()));
        let kind = own.and_then(declared_type).unwrap_or(column.kind);
        *column = Column::new(&column.name.to_lowercase(), kind);
    }
    Some(KeyContent::Fields(fields))
}

/// Returns the type of a scalar in Connect's envelope, unless it is a decimal.
fn declared_type(schema: ConnectSchema<'_>) -> Option<Type> {
    Some(match (schema.type_name()?, schema.logical_type()) {
        (_, Some("Decimal" | "VariableScaleDecimal")) => return None,
        ("int32", Some("Date")) => Type::Date,
        ("int32", Some("Time")) => Type::Time,
        ("int64", Some("Timestamp")) => Type::TimestampTz,
        _ if schema.is_time() => Type::Text,
        ("boolean", _) => Type::Bool,
        ("int8" | "int16" | "int32", _) => Type::Int4,
        ("int64", _) => Type::Int8,
        ("float" | "double", _) => Type::Float8,
        ("string" | "bytes", _) => Type::Text,
        _ => Type::Jsonb,
    })
}

fn is_text(bytes: &[u8]) -> bool {
    str::from_utf8(bytes).is_ok_and(|text| !text.contains('\0'))
}
