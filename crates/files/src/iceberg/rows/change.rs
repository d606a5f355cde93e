//! Tells what a record does to a table with upserts.

use super::lookup;
use crate::format::excerpt;
use connect_api::record::Record;
use schema::data::View;

#[derive(Clone, Copy)]
pub(crate) enum Change<'a> {
    Write(View<'a>),
    /// With the old row, or the record's key.
    Delete(View<'a>),
}

impl<'a> Change<'a> {
    /// Understands tombstones, Debezium's change events, and rows with their operation in `cdc_field`.
    pub(crate) fn of(record: &'a Record, cdc_field: Option<&str>) -> Result<Self, String> {
        let (key, value) = (record.key.view(), record.value.view());
        if value.value.is_null() {
            return Ok(Self::Delete(key));
        }
        let (field, before, after) = match (envelope(value), cdc_field) {
            (Some((before, after)), _) => ("op", if before.value.is_null() { key } else { before }, after),
            (None, Some(field)) => (field, value, value),
            (None, None) => return Ok(Self::Write(value)),
        };
        let operation = lookup(value, field).and_then(|it| it.value.as_str()).unwrap_or_default();
        let is_one_of = |words: &[&str]| words.iter().any(|word| word.eq_ignore_ascii_case(operation));
        if is_one_of(&["c", "u", "r", "i", "insert", "update"]) {
            Ok(Self::Write(after))
        } else if is_one_of(&["d", "delete"]) {
            Ok(Self::Delete(before))
        } else {
            Err(format!(
                "the operation in {field} is {}; the sink applies c, r, i, u and d, so filter the others out",
                excerpt(operation)
            ))
        }
    }
}

/// Returns the rows before and after, if the value is a change event of Debezium.
fn envelope(value: View<'_>) -> Option<(View<'_>, View<'_>)> {
    value.get("op")?;
    value.get("source")?.get("connector")?;
    value.get("before").zip(value.get("after"))
}
