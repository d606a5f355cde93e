//! Pure: prints a nested value of SQL's events as its `jsonb` again, for a table that has a string
//! column for it.

use super::{debezium_name, members, part};
use base64::{Engine, prelude::BASE64_STANDARD};
use connect_api::table_sink::{DOCUMENT, INSTANT_MICROS, LOCAL_MICROS};
use schema::data::{Value, View};
use sql_values::{Json, Type, Value as SqlValue, Zone};

/// Returns `None` for any other value.
pub(super) fn text(view: View<'_>) -> Option<String> {
    (view.schema?.name()? == DOCUMENT).then(|| json(view).to_string())
}

fn json(view: View<'_>) -> Json {
    let printed = |value: SqlValue, kind| value.to_text(kind, &Zone::utc());
    let string = |text: String| Json::string(&text);

    match (view.value, debezium_name(view)) {
        (Value::Null, _) => Json::null(),
        (Value::Boolean(truth), _) => Json::boolean(*truth),
        (Value::String(text), _) => Json::string(text),
        (Value::Bytes(bytes), _) => string(BASE64_STANDARD.encode(bytes.as_slice())),
        (Value::Date(days), _) => string(printed(SqlValue::Date(*days), Type::Date)),
        (Value::Int64(micros), INSTANT_MICROS) => {
            string(printed(SqlValue::Timestamp(*micros), Type::TimestampTz))
        }
        (Value::Int64(micros), LOCAL_MICROS) => {
            string(printed(SqlValue::Timestamp(*micros), Type::Timestamp))
        }
        // NaN and the infinities are no numbers of JSON.
        (Value::Float64(number), _) => {
            let text = printed(SqlValue::Float(*number), Type::Float8);
            Json::parse(&text).unwrap_or_else(|_| string(text))
        }
        (Value::Array(items), _) => Json::array(items.iter().map(|it| json(part(view, 0, it)))),
        (Value::Struct(_) | Value::Map(_), _) => {
            let entries =
                members(view).map(|(name, member)| (name.as_str().to_owned(), json(member)));
            Json::object(entries)
        }
        (number, _) => number
            .to_decimal()
            .map_or_else(Json::null, |it| Json::number(&it)),
    }
}
