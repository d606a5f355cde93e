//! Pure: converts a number, a text or a time for a field. Each conversion is exact, or gives `None`.
use super::shape::{Digits, Scalar};
use base64::{Engine, prelude::BASE64_STANDARD};
use query::{Json, JsonView, Type, Value, Zone};
use schema::{
    data::Decimal,
    json::{Dialect, Writer},
    registry::Format,
};
use std::{fmt::Display, ops::RangeInclusive};

const SECOND_NANOS: i128 = 1_000_000_000;
const DAY_NANOS: i128 = 86_400 * SECOND_NANOS;
/// The years 1 to 9999, in days since 1970. Protobuf has no others, nor have many readers of Avro.
const DAYS: RangeInclusive<i128> = -719_162..=2_932_896;

/// A longer string is no number of Protobuf's JSON, and would take long to parse.
const MAX_NUMBER_BYTES: usize = 100;

/// Returns the JSON that the encoder of the format takes for a value.
pub(super) fn convert(scalar: &Scalar, format: Format, json: &Json) -> Option<String> {
    let is_protobuf = format == Format::Protobuf;
    Some(match (scalar, json.view()) {
        (Scalar::Boolean, JsonView::Bool(truth)) => truth.to_string(),
        (Scalar::Text, JsonView::String(text)) => string_text(text),
        (Scalar::Enum(symbols), JsonView::String(text))
            if symbols.iter().any(|it| **it == *text) =>
        {
            string_text(text)
        }
        (Scalar::OpenEnum, JsonView::String(name)) if name.parse::<i32>().is_err() => {
            string_text(name)
        }
        (Scalar::OpenEnum, _) => convert(&Scalar::INT, format, json)?,
        (Scalar::Bytes, JsonView::String(text)) => {
            let bytes = bytes_of(text)?;
            let text = match format {
                Format::Avro => bytes.into_iter().map(char::from).collect(),
                Format::Json | Format::Protobuf => BASE64_STANDARD.encode(bytes),
            };
            string_text(&text)
        }

        (Scalar::Float | Scalar::Double, JsonView::String(text))
            if matches!(text, "NaN" | "Infinity" | "-Infinity") =>
        {
            string_text(text)
        }
        (Scalar::Integer(range), _) => {
            let whole = integer_of(&number_of(json)?)?;
            range.contains(&whole).then(|| whole.to_string())?
        }
        (Scalar::Float, _) => float_text::<f32>(&number_of(json)?)?,
        (Scalar::Double, _) => float_text::<f64>(&number_of(json)?)?,
        (Scalar::Number, _) => number_of(json)?.to_plain_string(),

        // A source may leave these messages as they are.
        (
            Scalar::Decimal(_) | Scalar::Date | Scalar::Time(_) | Scalar::Timestamp(_),
            JsonView::Object,
        ) if is_protobuf => Value::Jsonb(json.clone()).to_text(Type::Jsonb, &Zone::utc()),
        (Scalar::Decimal(digits), _) => decimal_text(&number_of(json)?, *digits, format)?,

        (Scalar::Date | Scalar::Time(_) | Scalar::Timestamp(_), JsonView::Number(count))
            if !is_protobuf =>
        {
            integer_of(&count.decimal())?.to_string()
        }
        (Scalar::Date, JsonView::String(text)) => date_text(text, format)?,
        (Scalar::Time(unit), JsonView::String(text)) => {
            let nanos = nanos_of(text, Type::Time).filter(|it| *it < DAY_NANOS)?;
            if is_protobuf {
                time_message(nanos)
            } else {
                count_of(nanos, *unit)?
            }
        }
        (Scalar::Timestamp(unit), JsonView::String(text)) => {
            let nanos = nanos_of(text, Type::TimestampTz)
                .filter(|it| DAYS.contains(&it.div_euclid(DAY_NANOS)))?;
            if is_protobuf {
                timestamp_message(nanos)
            } else {
                count_of(nanos, *unit)?
            }
        }
        _ => return None,
    })
}

fn string_text(text: &str) -> String {
    let mut json = String::with_capacity(text.len() + 2);
    Writer::new(&mut json, &Dialect::STANDARD).string(text);
    json
}

/// `to_jsonb` writes bytes in hexadecimal, and a source in Base64.
fn bytes_of(text: &str) -> Option<Vec<u8>> {
    if text.starts_with("\\x") {
        let parsed = Value::parse(text, Type::Bytea, &Zone::utc()).ok()?;
        return Some(parsed.as_bytes().to_vec());
    }
    BASE64_STANDARD.decode(text).ok()
}

/// Protobuf's JSON has its long numbers as strings.
fn number_of(json: &Json) -> Option<Decimal> {
    let is_plain = |text: &str| {
        text.bytes()
            .all(|it| it.is_ascii_digit() || b"-.".contains(&it))
    };
    match json.view() {
        JsonView::Number(number) => Some(number.decimal()),
        JsonView::String(text) if text.len() <= MAX_NUMBER_BYTES && is_plain(text) => {
            text.parse().ok()
        }
        _ => None,
    }
}

fn integer_of(number: &Decimal) -> Option<i128> {
    number.with_scale(0)?.unscaled_i128()
}

/// A float holds a number if it prints as that number, as 0.1 does. It also holds the digits that
/// it has as a double, and the integer that it is.
fn float_text<F>(number: &Decimal) -> Option<String>
where
    F: std::str::FromStr + Display + Into<f64> + Copy,
{
    let float: F = number.to_plain_string().parse().ok()?;
    let double: f64 = float.into();
    let is_number = |text: &str| {
        let printed = text.parse::<Decimal>();
        printed.is_ok_and(|it| it.compare(number).is_eq())
    };

    let shortest = float.to_string();
    let is_exact = is_number(&shortest)
        || is_number(&double.to_string())
        || (double.fract() == 0.0 && is_number(&format!("{double:.0}")))
        // Java prints at least two digits, so its smallest double is 4.9E-324.
        || is_number(&format!("{double:.1e}"));
    is_exact.then_some(shortest)
}

fn decimal_text(number: &Decimal, digits: Option<Digits>, format: Format) -> Option<String> {
    let scaled = number.with_scale(digits.map_or(number.scale().max(0), |it| it.scale))?;
    let precision = digits
        .and_then(|it| it.precision)
        .unwrap_or(scaled.precision());
    if scaled.precision() > precision {
        return None;
    }

    Some(match format {
        Format::Protobuf => format!(
            r#"{{"value":"{}","precision":{precision},"scale":{}}}"#,
            BASE64_STANDARD.encode(scaled.to_signed_bytes()),
            scaled.scale()
        ),
        Format::Avro | Format::Json => scaled.to_plain_string(),
    })
}

fn date_text(text: &str, format: Format) -> Option<String> {
    // PostgreSQL's input would also take a timestamp, and cut its time off.
    let [year, month, day] = Vec::from_iter(text.split('-'))[..] else {
        return None;
    };
    let [year, month, day] = [year, month, day].map(|it| it.parse::<u16>().ok());
    let (year, month, day) = (year?, month?, day?);
    let Value::Date(days) = Value::parse(text, Type::Date, &Zone::utc()).ok()? else {
        return None;
    };

    DAYS.contains(&days.into()).then(|| match format {
        Format::Protobuf => format!(r#"{{"year":{year},"month":{month},"day":{day}}}"#),
        Format::Avro | Format::Json => days.to_string(),
    })
}

/// Returns the nanoseconds since midnight or since 1970. A timestamp without a zone is in UTC.
fn nanos_of(text: &str, kind: Type) -> Option<i128> {
    // PostgreSQL's input would also take words such as `now`, and round to microseconds.
    if !text.starts_with(|it: char| it.is_ascii_digit()) {
        return None;
    }
    let (before, after) = text.split_once('.').unwrap_or((text, ""));
    let zone = after.trim_start_matches(|it: char| it.is_ascii_digit());
    let fraction = after[..after.len() - zone.len()].trim_end_matches('0');
    if fraction.len() > 9 {
        return None;
    }

    let nanos: i128 = format!("{fraction:0<9}").parse().ok()?;
    match Value::parse(&[before, zone].concat(), kind, &Zone::utc()).ok()? {
        Value::Time(micros) | Value::Timestamp(micros) => Some(i128::from(micros) * 1000 + nanos),
        _ => None,
    }
}

fn count_of(nanos: i128, unit_nanos: i128) -> Option<String> {
    (nanos % unit_nanos == 0).then(|| (nanos / unit_nanos).to_string())
}

fn time_message(nanos: i128) -> String {
    let seconds = nanos / SECOND_NANOS;
    format!(
        r#"{{"hours":{},"minutes":{},"seconds":{},"nanos":{}}}"#,
        seconds / 3600,
        seconds / 60 % 60,
        seconds % 60,
        nanos % SECOND_NANOS
    )
}

fn timestamp_message(nanos: i128) -> String {
    format!(
        r#"{{"seconds":{},"nanos":{}}}"#,
        nanos.div_euclid(SECOND_NANOS),
        nanos.rem_euclid(SECOND_NANOS)
    )
}
