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
        (Some(Value::Struct(row)), Some("c" | "r" | "u")) => Ok(Some(row.into())),
        (_, Some("t")) => Err("the source table was truncated, which deletes no rows here".into()),
        (_, Some(op)) => {
            Err(format!("the change event with op '{op}' has no row in its field `after`").into())
        }
        (_, None) => Err("this is no change event of Debezium: it has no field `op`".into()),
    }
}
