//! Pure: converts the fields of Avro and Protobuf that have the types of their columns.
//!
//! Invariant: as in `shortcuts`, a conversion gives what `values` would give for the field's JSON,
//! or else nothing. So only a column of a foreign type, or an error, needs that text.
use super::{
    avro::{Shape, integer_of},
    values::epoch_micros,
};
use crate::source::TimestampUnit;
use query::{Type, Value};
use schema::{
    RawField,
    data::{Decimal, Value as Datum},
    infer::UNDECLARED_SCALE,
};
use sql_values::data::{messages::MAX_DECIMAL_SIZE, numeric::trim};

#[inline]
pub(super) fn convert(
    raw: RawField<'_>,
    shape: &Shape,
    kind: Type,
    unit: Option<TimestampUnit>,
) -> Option<Value> {
    Some(match (raw, shape, kind) {
        (RawField::Null, ..) => Value::Null,
        (_, Shape::Promoted(_), _) => return None,
        (RawField::Integer(number) | RawField::QuotedInteger(number), Shape::Scalar, _) => {
            integer(number, kind, unit)?
        }
        (RawField::Integer(number), Shape::Time(time), _) if are_alike(time.kind, kind) => {
            time.value(number)?
        }
        (RawField::String(text), _, Type::Text | Type::Varchar) if has_no_zero(text) => {
            Value::text(text)
        }
        (RawField::Boolean(truth), _, Type::Bool) => Value::Bool(truth),
        (RawField::Float64(number), _, Type::Float8)
            if !number.is_subnormal() && !number.is_nan() =>
        {
            Value::Float(number)
        }
        (RawField::Float32(number), _, Type::Float4) if number.is_normal() => {
            Value::Float(number.into())
        }
        (RawField::Bytes(bytes), Shape::Scalar, Type::Bytea) => Value::Bytes(bytes.into()),
        (RawField::Bytes(bytes), &Shape::Decimal { scale }, Type::Numeric)
            if is_usual_decimal(bytes, scale) =>
        {
            let number = Decimal::from_signed_bytes(bytes, scale);
            match scale {
                UNDECLARED_SCALE => Value::numeric(trim(&number)),
                _ => Value::numeric(number),
            }
        }
        _ => return None,
    })
}

/// Converts a nested value of Avro to `jsonb` or to an array.
pub(super) fn convert_nested(
    value: &Datum,
    shape: &Shape,
    kind: Type,
    unit: Option<TimestampUnit>,
) -> Option<Value> {
    let raw = match (value, shape, kind) {
        (Datum::Null, ..) => RawField::Null,
        (_, Shape::Promoted(promotion), _) => {
            let (shape, value) = promotion.apply(value);
            return convert_nested(&value, shape, kind, unit);
        }
        (_, _, Type::Jsonb) => {
            let json = shape.json(value)?;
            json.check_limits().ok()?;
            return Some(Value::Jsonb(json));
        }
        (Datum::Array(items), Shape::List(shape), Type::Array(element)) => {
            let items = items
                .iter()
                .map(|it| convert_nested(it, shape, *element, unit));
            return Some(Value::Array(items.collect::<Option<_>>()?));
        }
        (Datum::String(text), ..) => RawField::String(text),
        (Datum::Boolean(truth), ..) => RawField::Boolean(*truth),
        (Datum::Float64(number), ..) => RawField::Float64(*number),
        _ => RawField::Integer(integer_of(value)?),
    };
    convert(raw, shape, kind, unit)
}

#[inline]
fn integer(number: i64, kind: Type, unit: Option<TimestampUnit>) -> Option<Value> {
    Some(match kind {
        Type::Int8 => Value::Int(number),
        Type::Int4 => Value::Int(i32::try_from(number).ok()?.into()),
        Type::Int2 => Value::Int(i16::try_from(number).ok()?.into()),
        Type::Numeric => Value::numeric(number.into()),
        Type::Float8 => Value::Float(number as f64),
        Type::Timestamp | Type::TimestampTz => Value::Timestamp(epoch_micros(number, unit?)?),
        _ => return None,
    })
}

/// A timestamp without a zone is in UTC, so both kinds have the same microseconds.
#[inline]
pub(super) fn are_alike(own: Type, wanted: Type) -> bool {
    let is_timestamp = |kind| matches!(kind, Type::Timestamp | Type::TimestampTz);
    own == wanted || (is_timestamp(own) && is_timestamp(wanted))
}

#[inline]
fn has_no_zero(text: &str) -> bool {
    !text.as_bytes().contains(&0)
}

#[inline]
fn is_usual_decimal(bytes: &[u8], scale: i32) -> bool {
    bytes.len() <= MAX_DECIMAL_SIZE && usize::try_from(scale).is_ok_and(|it| it <= MAX_DECIMAL_SIZE)
}
