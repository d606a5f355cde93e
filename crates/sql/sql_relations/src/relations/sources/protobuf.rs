//! Pure: reads the messages that Confluent's serializers write for decimals, dates and times.
use super::decimals::decimal;
use base64::{Engine, prelude::BASE64_STANDARD};
use query::Type;
use sql_topology::format::json::Json;

/// Returns PostgreSQL's text of a message, if that is the usual one for the type.
pub(super) fn message_text(message: &Json<'_>, kind: Type) -> Option<String> {
    let number = |name: &str| match message.get(name)? {
        Json::Number(digits) => digits.parse::<i32>().ok(),
        _ => None,
    };

    Some(match (kind, message.get("value")) {
        (Type::Numeric, Some(Json::String(unscaled))) => {
            let bytes = BASE64_STANDARD.decode(&**unscaled).ok()?;
            decimal(&bytes, number("scale")?)?.to_plain_string()
        }
        (Type::Date, _) => format!(
            "{:04}-{:02}-{:02}",
            number("year")?,
            number("month")?,
            number("day")?
        ),
        (Type::Time, _) => format!(
            "{:02}:{:02}:{:02}.{:09}",
            number("hours")?,
            number("minutes")?,
            number("seconds")?,
            number("nanos")?
        ),
        _ => return None,
    })
}
