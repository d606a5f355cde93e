//! Reads Debezium's change events as the rows of a table.
//!
//! JSON may have no schema that tells units and scales. A value that its column cannot take as it is then counts as
//! Debezium's default encoding: microseconds, or the unscaled digits of a decimal in base64.
use super::{Codec, Topic, exact, fields_with, first_json, from_json, json::Json, registered, time_of_day};
use crate::{
    catalogue::{ENVELOPE, Format, FormatInfo},
    eval::RowError,
    text::{Error, Field, SqlType},
};
use base64::{Engine, engine::general_purpose::STANDARD};
use schema::data::{Decimal, Value};
use std::sync::Arc;

const YEAR_10000_MS: u64 = 253_402_300_800_000;
/// Limits the bytes and the scale of a decimal, because rescaling takes quadratic time.
const MAX_DECIMAL_SIZE: usize = 1000;

/// Returns a codec that finds these columns in the field `after`.
pub(super) fn codec(info: &FormatInfo, columns: Vec<Field>, topic: Topic<'_>) -> Result<Codec, Error> {
    let mut info = info.clone();
    info.properties.remove(ENVELOPE);
    let fields = [("OP", SqlType::String), ("AFTER", SqlType::Struct(columns.clone().into()))];
    let events = Codec::for_topic(
        &info,
        &[],
        fields.map(|(name, kind)| Field { name: name.to_owned(), kind }).into(),
        topic,
    )?;
    Ok(Codec { format: info.format, columns, events: Some(Arc::new(events)), ..Codec::internal(Vec::new()) })
}

/// Returns the row after a change, and `None` for a deletion.
pub(super) fn read(events: &Codec, bytes: &[u8]) -> Result<Option<Vec<Value>>, RowError> {
    let as_declared = events.read(Some(bytes)).and_then(|event| event.map_or(Ok(None), row_of));
    as_declared.or_else(|error| {
        let json = plain_event(events, bytes).ok_or(error)?;
        row_of(decode_fields(&json, &events.columns)?)
    })
}

fn row_of(mut event: Vec<Value>) -> Result<Option<Vec<Value>>, RowError> {
    match (event.pop(), event[0].as_str()) {
        (_, Some("d")) => Ok(None),
        (Some(Value::Struct(row)), Some("c" | "r" | "u")) => {
            row.iter().try_for_each(check).map(|()| Some(row.into()))
        }
        (_, Some("t")) => Err("the source table was truncated, which deletes no rows here".into()),
        (_, Some(op)) => {
            Err(format!("the change event with op '{op}' has no row in its field `after`").into())
        }
        (_, None) => Err("this is no change event of Debezium: it has no field `op`".into()),
    }
}

/// Returns an event that is JSON without Connect's envelope.
fn plain_event<'a>(events: &Codec, bytes: &'a [u8]) -> Option<Json<'a>> {
    let bytes = match events.format {
        Format::Json => bytes,
        Format::JsonSr if events.registered.as_ref()?.is_plain_json => registered::without_id(bytes).ok()?,
        _ => return None,
    };
    first_json(str::from_utf8(bytes).ok()?).ok().filter(|json| json.get("op").is_some())
}

fn decode_fields(json: &Json<'_>, columns: &[Field]) -> Result<Vec<Value>, RowError> {
    let Json::Object(members) = json else { return Err(format!("{json} is not an object").into()) };
    fields_with(members, columns, decode)
}

fn decode(json: &Json<'_>, kind: &SqlType) -> Result<Value, RowError> {
    match (json, kind) {
        (Json::Object(_), SqlType::Struct(columns)) => {
            Ok(Value::Struct(decode_fields(json, columns)?.into()))
        }
        (Json::Array(items), SqlType::Array(kind)) => {
            Ok(Value::Array(items.iter().map(|item| decode(item, kind)).collect::<Result<_, _>>()?))
        }
        (Json::Number(digits), SqlType::Timestamp) => match digits.parse::<i64>() {
            Ok(micros) if (YEAR_10000_MS..YEAR_10000_MS * 1000).contains(&micros.unsigned_abs()) => {
                Ok(Value::Timestamp(micros.div_euclid(1000)))
            }
            _ => from_json(json, kind),
        },
        (Json::Number(digits), SqlType::Time) => from_json(json, kind).or_else(|error| {
            let millis = digits.parse::<u64>().ok().and_then(|micros| i32::try_from(micros / 1000).ok());
            time_of_day(millis.ok_or(error)?)
        }),
        (_, SqlType::Decimal { precision, scale }) => match base64_decimal(json, *scale) {
            Some(decimal) => exact(&decimal, *precision, *scale),
            None => from_json(json, kind),
        },
        _ => from_json(json, kind),
    }
}

fn base64_decimal(json: &Json<'_>, column_scale: u32) -> Option<Decimal> {
    let (text, scale) = match (json, json.get("value"), json.get("scale")) {
        // Some numbers, and the word Infinity, are valid base64 too.
        (Json::String(text), ..) if text.parse::<f64>().is_err() => (text, i32::try_from(column_scale).ok()?),
        (_, Some(Json::String(text)), Some(Json::Number(scale))) => (text, scale.parse::<i32>().ok()?),
        _ => return None,
    };
    decimal(&STANDARD.decode(&**text).ok()?, scale)
}

/// Returns the decimal with these unscaled digits, unless it is too large.
pub(super) fn decimal(bytes: &[u8], scale: i32) -> Option<Decimal> {
    let fits =
        (1..=MAX_DECIMAL_SIZE).contains(&bytes.len()) && scale.unsigned_abs() as usize <= MAX_DECIMAL_SIZE;
    fits.then(|| Decimal::from_signed_bytes(bytes, scale))
}

/// Refuses a time of an unknown unit, and the placeholder for a value in PostgreSQL's TOAST storage.
fn check(value: &Value) -> Result<(), RowError> {
    const NO_TIME: &str =
        "is no time before the year 10000; declare a BIGINT, or set time.precision.mode=connect";
    const NO_VALUE: &str =
        "the event lacks a long value that has not changed; set REPLICA IDENTITY FULL on the source table";
    match value {
        Value::Timestamp(time) if time.unsigned_abs() >= YEAR_10000_MS => {
            Err(format!("{time} {NO_TIME}").into())
        }
        _ if is_placeholder(value) => Err(NO_VALUE.into()),
        Value::Array(items) => items.iter().try_for_each(check),
        Value::Map(entries) => entries.iter().try_for_each(|(_, value)| check(value)),
        _ => Ok(()),
    }
}

fn is_placeholder(value: &Value) -> bool {
    const PLACEHOLDER: &[u8] = b"__debezium_unavailable_value";
    match value {
        // An array of integers gets one element for each byte.
        Value::Array(items) => {
            items.iter().map(Value::as_i64).eq(PLACEHOLDER.iter().map(|byte| Some(i64::from(*byte))))
        }
        _ => value.as_bytes().or(value.as_str().map(str::as_bytes)) == Some(PLACEHOLDER),
    }
}
