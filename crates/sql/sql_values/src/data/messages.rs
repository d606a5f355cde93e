//! Pure: reads the decimals, dates and times that Avro and Protobuf have in several parts.
use crate::Type;
use base64::{Engine, prelude::BASE64_STANDARD};
use schema::{data::Decimal, json::Json};

/// Limits the bytes and the scale of a decimal, because printing takes quadratic time.
pub const MAX_DECIMAL_SIZE: usize = 1000;

/// Reads a decimal from its unscaled bytes. Returns `None` if it is too long.
pub fn decimal(bytes: &[u8], scale: i32) -> Option<Decimal> {
    let fits = (1..=MAX_DECIMAL_SIZE).contains(&bytes.len())
        && scale.unsigned_abs() as usize <= MAX_DECIMAL_SIZE;
    fits.then(|| Decimal::from_signed_bytes(bytes, scale))
}

/// Returns PostgreSQL's text of a message that Confluent's serializers write for a decimal, a
/// date or a time.
pub fn message_text(message: &Json<'_>, kind: Type) -> Option<String> {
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
