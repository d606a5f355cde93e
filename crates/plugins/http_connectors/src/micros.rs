//! Pure: the timestamps in microseconds that the sinks of SQL hand to a connector.

use connect_api::{
    Result,
    table_sink::{INSTANT_MICROS, LOCAL_MICROS},
};
use connector_support::service::json;
use schema::data::{Schema, Value, View};

pub(crate) fn is_timestamp(schema: &Schema) -> bool {
    matches!(schema.name(), Some(INSTANT_MICROS | LOCAL_MICROS))
}

/// Returns the microseconds since 1970 of such a timestamp, and `None` for any other value.
pub(crate) fn of(view: View<'_>) -> Option<i64> {
    view.value
        .as_i64()
        .filter(|_| view.schema.is_some_and(|it| is_timestamp(it)))
}

/// Returns ISO 8601 in UTC, with six places. It fails outside the years 1 to 9999.
pub(crate) fn iso_text(micros: i64) -> Result<String> {
    let millis = Value::Timestamp(micros.div_euclid(1000));
    let text = json::iso_text(&millis)?.unwrap_or_default();
    let start = text.trim_end_matches('Z');
    Ok(format!("{start}{:03}Z", micros.rem_euclid(1000)))
}
