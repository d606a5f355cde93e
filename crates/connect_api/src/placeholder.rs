//! Pure: recognises what a change event has in place of a large value that an update did not
//! change.

use schema::data::{Value, View};

/// The default of `unavailable.value.placeholder`.
pub const PLACEHOLDER: &str = "__debezium_unavailable_value";
const IN_BASE64: &str = "X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ==";
const IN_HEX: &str = "5f5f646562657a69756d5f756e617661696c61626c655f76616c7565";
/// Debezium derives it from the default placeholder.
pub const AS_UUID: &str = "b68a35a7-17ad-35b3-af2a-ae46edb4545a";

/// Returns a placeholder as the elements of an array of booleans.
pub fn bits(marker: &[u8]) -> impl Iterator<Item = Value> {
    marker.iter().flat_map(|byte| {
        (0..8)
            .rev()
            .map(move |bit| Value::Boolean(byte >> bit & 1 == 1))
    })
}

/// Whether a field of a row has the default placeholder, in any of its forms.
pub fn is_placeholder(field: View<'_>) -> bool {
    let is_column = || {
        field
            .schema
            .and_then(|it| it.name())
            .is_some_and(|name| name.starts_with("io.debezium.data."))
    };
    (!matches!(field.value, Value::Struct(_)) || is_column()) && has_marker(field.value)
}

fn has_marker(value: &Value) -> bool {
    let marker = PLACEHOLDER.as_bytes();
    let numbers = marker.iter().map(|byte| Some(f64::from(*byte)));
    let number = |item: &Value| match item {
        Value::Date(number) | Value::Time(number) => Some(f64::from(*number)),
        Value::Timestamp(millis) => Value::Int64(*millis).as_f64(),
        other => other.as_f64(),
    };

    match value {
        Value::String(text) => [PLACEHOLDER, IN_BASE64, IN_HEX, AS_UUID].contains(&text.as_str()),
        Value::Bytes(bytes) => bytes.as_slice() == marker,
        Value::Decimal(number) => {
            number.unscaled_i128().is_none() && number.to_signed_bytes() == marker
        }
        Value::Array(items) if items.len() == 1 => has_marker(&items[0]),
        Value::Array(items) => {
            items.iter().map(number).eq(numbers) || items.iter().cloned().eq(bits(marker))
        }
        Value::Map(entries) if entries.len() == 1 => has_marker(&entries[0].0),
        Value::Map(entries) => entries.iter().map(|(_, item)| number(item)).eq(numbers),
        Value::Struct(fields) => fields.iter().any(has_marker),
        _ => false,
    }
}
