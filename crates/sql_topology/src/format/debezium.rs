//! Reads Debezium's change events as the rows of a table.
use super::{Codec, Topic};
use crate::{
    catalogue::{ENVELOPE, FormatInfo},
    eval::RowError,
    text::{Error, Field, SqlType},
};
use schema::data::Value;
use std::sync::Arc;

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
    let Some(mut event) = events.read(Some(bytes))? else { return Ok(None) };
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

/// Refuses the values that Debezium's defaults make of long texts and of microseconds.
fn check(value: &Value) -> Result<(), RowError> {
    const UNAVAILABLE: &[u8] = b"__debezium_unavailable_value";
    const YEAR_10000_MS: u64 = 253_402_300_800_000;
    match value {
Value::Timestamp(time) if time.unsigned_abs() >= YEAR_10000_MS => Err(format!("{time} is no time in milliseconds; declare a BIGINT, or set time.precision.mode=connect").into()),
_ if value.as_bytes().or(value.as_str().map(str::as_bytes)) == Some(UNAVAILABLE) => Err("the event lacks a long value that has not changed; set REPLICA IDENTITY FULL on the source table".into()),
_ => Ok(()), }
}
