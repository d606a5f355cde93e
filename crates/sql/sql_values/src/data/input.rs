//! Reads the text forms of values.
use super::{Interval, Json, Type, Value, Zone, array_input, cast, numeric, time_input};
use crate::{
    Error, Result,
    error::{error, fail},
};
use std::num::IntErrorKind;

/// Maximum number of elements in one literal. An element takes many times more memory than its
/// text.
pub(super) const MAX_ELEMENTS: usize = 1_000_000;

impl Value {
    /// Reads a value from its text form.
    ///
    /// `regclass` and similar types give the OID or the name, which only a catalog can resolve.
    pub fn parse(text: &str, kind: Type, zone: &Zone) -> Result<Self> {
        let invalid = || invalid_syntax(text, kind);
        let trimmed = text.trim_ascii();

        Ok(match kind {
            Type::Bool => Self::Bool(boolean(&trimmed.to_ascii_lowercase()).ok_or_else(invalid)?),
            Type::Int2 | Type::Int4 | Type::Int8 | Type::Oid | Type::Xid => integer(text, kind)?,
            Type::Float4 | Type::Float8 => Self::Float(float(text, kind)?),
            Type::Numeric => Self::numeric(numeric::parse(text)?),
            Type::Char => single_character(text),
            Type::Bytea => Self::Bytes(match text.strip_prefix("\\x") {
                Some(digits) => decode_hex(digits)?.into(),
                None => unescape_bytes(text.as_bytes()).ok_or_else(invalid)?.into(),
            }),
            Type::Date | Type::Time | Type::Timestamp | Type::TimestampTz => {
                time_input::parse(text, kind, zone)?
            }
            Type::Interval => Self::Interval(Interval::parse(text, "second")?),
            Type::Json => Json::parse(text).map(|_| Self::text(text))?,
            Type::Jsonb => Self::Jsonb(Json::parse(text)?),
            Type::Uuid => uuid(text).ok_or_else(invalid)?.into(),
            Type::Int2Vector | Type::OidVector => {
                let element = if kind == Type::OidVector {
                    Type::Oid
                } else {
                    Type::Int2
                };
                array_input::parse(&format!("{{{}}}", trimmed.replace(' ', ",")), element, zone)?
            }
            Type::Array(element) => array_input::parse(trimmed, *element, zone)?,
            Type::Record => {
                fail!(
                    FEATURE_NOT_SUPPORTED,
                    "input of anonymous composite types is not implemented"
                )
            }
            _ if kind.is_object() => text
                .parse::<u32>()
                .map_or_else(|_| Self::text(text), |oid| Self::Int(oid.into())),
            _ => Self::text(text),
        })
    }
}

fn invalid_syntax(text: &str, kind: Type) -> Error {
    error!(
        INVALID_TEXT_REPRESENTATION,
        "invalid input syntax for type {kind}: \"{text}\""
    )
}

fn out_of_range(text: &str, kind: Type) -> Error {
    error!(
        NUMERIC_VALUE_OUT_OF_RANGE,
        "value \"{text}\" is out of range for type {kind}"
    )
}

fn integer(text: &str, kind: Type) -> Result<Value> {
    match text.trim_ascii().parse::<i64>() {
        Ok(number) => cast::integer(Some(number), kind).map_err(|_| out_of_range(text, kind)),
        Err(error) => match error.kind() {
            IntErrorKind::PosOverflow | IntErrorKind::NegOverflow => Err(out_of_range(text, kind)),
            _ => Err(invalid_syntax(text, kind)),
        },
    }
}

fn float(text: &str, kind: Type) -> Result<f64> {
    let trimmed = text.trim_ascii();
    let parsed = match kind {
        Type::Float4 => trimmed.parse::<f32>().map(f64::from),
        _ => trimmed.parse::<f64>(),
    };
    let number = parsed.map_err(|_| invalid_syntax(text, kind))?;

    // Rust silently rounds to zero or infinity. A digit other than 0 shows that it has.
    let mut mantissa = trimmed
        .bytes()
        .take_while(|byte| !byte.is_ascii_alphabetic());
    if (number == 0.0 || number.is_infinite()) && mantissa.any(|byte| matches!(byte, b'1'..=b'9')) {
        return Err(out_of_range(text, kind));
    }
    Ok(number)
}

/// Reads a `"char"`: an octal escape such as `\101`, or else the first character.
fn single_character(text: &str) -> Value {
    if let [b'\\', _, _, _] = text.as_bytes()
        && let Ok(code) = u8::from_str_radix(&text[1..], 8)
    {
        return match code {
            0 => Value::text(""),
            1..128 => String::from(char::from(code)).into(),
            128.. => Value::text(text),
        };
    }

    Value::text(&text[..text.ceil_char_boundary(1)])
}

/// Reads any prefix of a boolean word, unless it is ambiguous, as `o` is.
fn boolean(word: &str) -> Option<bool> {
    let starts = |words: [&str; 4]| words.iter().any(|known| known.starts_with(word));
    let is_true = starts(["true", "yes", "on", "1"]);
    (is_true != starts(["false", "no", "off", "0"])).then_some(is_true)
}

/// Reads pairs of hexadecimal digits, and skips white space.
pub fn decode_hex(text: &str) -> Result<Vec<u8>> {
    let mut digits = text
        .chars()
        .filter(|next| !next.is_ascii_whitespace())
        .map(|digit| digit.to_digit(16));
    let mut bytes = Vec::new();
    while let Some(high) = digits.next() {
        let Some((high, low)) = high.zip(digits.next().flatten()) else {
            fail!(
                INVALID_PARAMETER_VALUE,
                "invalid hexadecimal data: \"{text}\""
            )
        };
        bytes.push((high * 16 + low) as u8);
    }
    Ok(bytes)
}

/// Reads the escape format of `bytea`, in which a backslash begins three octal digits.
fn unescape_bytes(mut rest: &[u8]) -> Option<Vec<u8>> {
    let mut bytes = Vec::new();
    loop {
        let (byte, length) = match rest {
            [] => return Some(bytes),
            [b'\\', b'\\', ..] => (b'\\', 2),
            [b'\\', octal @ ..] => (
                u8::from_str_radix(str::from_utf8(octal.get(..3)?).ok()?, 8).ok()?,
                4,
            ),
            [byte, ..] => (*byte, 1),
        };
        bytes.push(byte);
        rest = &rest[length..];
    }
}

/// Returns a UUID in its canonical form. Braces and hyphens are optional in the input.
fn uuid(text: &str) -> Option<String> {
    let text = text
        .strip_prefix('{')
        .and_then(|rest| rest.strip_suffix('}'))
        .unwrap_or(text);
    let hex = base::hex::to_hex(
        &decode_hex(&text.replace('-', ""))
            .ok()
            .filter(|bytes| bytes.len() == 16)?,
    );
    Some(
        [
            &hex[..8],
            &hex[8..12],
            &hex[12..16],
            &hex[16..20],
            &hex[20..],
        ]
        .join("-"),
    )
}
