//! Reads the text forms of values.
use super::{Interval, Json, Type, Value, Zone, cast, encode_hex, numeric, time_input};
use crate::{
    Result,
    error::{error, fail},
};
use std::num::IntErrorKind;

/// An element takes many times more memory than its text.
pub(super) const MAX_ELEMENTS: usize = 1_000_000;

impl Value {
    /// Reads a value from its text form.
    ///
    /// `regclass` and similar types give the OID or the name, which only a catalog can resolve.
    pub fn parse(text: &str, kind: Type, zone: &Zone) -> Result<Self> {
        let invalid = || {
            error!(
                INVALID_TEXT_REPRESENTATION,
                "invalid input syntax for type {kind}: \"{text}\""
            )
        };
        let out_of_range = || {
            error!(
                NUMERIC_VALUE_OUT_OF_RANGE,
                "value \"{text}\" is out of range for type {kind}"
            )
        };
        let trimmed = text.trim_ascii();
        Ok(match kind {
            Type::Bool => Self::Bool(boolean(&trimmed.to_ascii_lowercase()).ok_or_else(invalid)?),
            Type::Int2 | Type::Int4 | Type::Int8 | Type::Oid | Type::Xid => {
                match trimmed.parse::<i64>() {
                    Ok(number) => cast::integer(Some(number), kind).map_err(|_| out_of_range())?,
                    Err(error)
                        if matches!(
                            error.kind(),
                            IntErrorKind::PosOverflow | IntErrorKind::NegOverflow
                        ) =>
                    {
                        return Err(out_of_range());
                    }
                    Err(_) => return Err(invalid()),
                }
            }
            Type::Float4 | Type::Float8 => {
                let number = if kind == Type::Float4 {
                    trimmed.parse::<f32>().map(f64::from)
                } else {
                    trimmed.parse()
                };
                let number = number.map_err(|_| invalid())?;
                let mut mantissa = trimmed
                    .bytes()
                    .take_while(|byte| !byte.is_ascii_alphabetic());
                if (number == 0.0 || number.is_infinite())
                    && mantissa.any(|byte| matches!(byte, b'1'..=b'9'))
                {
                    return Err(out_of_range());
                }
                Self::Float(number)
            }
            Type::Numeric => Self::numeric(numeric::parse(text)?),
            Type::Char
                if let [b'\\', _, _, _] = text.as_bytes()
                    && let Ok(code) = u8::from_str_radix(&text[1..], 8) =>
            {
                if code.is_ascii() {
                    String::from(char::from(code)).replace('\0', "").into()
                } else {
                    Self::text(text)
                }
            }
            Type::Char => Self::text(&text[..text.ceil_char_boundary(1)]),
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
                array(&format!("{{{}}}", trimmed.replace(' ', ",")), element, zone)?
            }
            Type::Array(element) => array(trimmed, *element, zone)?,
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

fn boolean(word: &str) -> Option<bool> {
    let starts = |words: [&str; 4]| words.iter().any(|known| known.starts_with(word));
    let is_true = starts(["true", "yes", "on", "1"]);
    (is_true != starts(["false", "no", "off", "0"])).then_some(is_true)
}

pub(crate) fn decode_hex(text: &str) -> Result<Vec<u8>> {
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

fn uuid(text: &str) -> Option<String> {
    let text = text
        .strip_prefix('{')
        .and_then(|rest| rest.strip_suffix('}'))
        .unwrap_or(text);
    let hex = encode_hex(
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

fn array(text: &str, element: Type, zone: &Zone) -> Result<Value> {
    let malformed = || {
        error!(
            INVALID_TEXT_REPRESENTATION,
            "malformed array literal: \"{text}\""
        )
    };
    let inner = text
        .strip_prefix('{')
        .and_then(|rest| rest.strip_suffix('}'))
        .map(str::trim_ascii_start);

    if inner.map_or(text.contains("]={"), |inner| inner.starts_with('{')) {
        fail!(
            FEATURE_NOT_SUPPORTED,
            "arrays with several dimensions or with bounds are not supported"
        );
    }

    let mut rest = inner.ok_or_else(malformed)?;
    let mut items = Vec::new();
    while !rest.is_empty() {
        if items.len() == MAX_ELEMENTS {
            fail!(
                PROGRAM_LIMIT_EXCEEDED,
                "an array literal has more than {MAX_ELEMENTS} elements"
            );
        }

        if !items.is_empty() {
            rest = rest
                .strip_prefix(',')
                .ok_or_else(malformed)?
                .trim_ascii_start();
        }

        let (item, length) = array_element(rest).ok_or_else(malformed)?;
        let is_null = rest[..length].trim_ascii().eq_ignore_ascii_case("null");
        items.push(if is_null {
            Value::Null
        } else {
            Value::parse(&item, element, zone)?
        });
        rest = rest[length..].trim_ascii_start();
    }
    Ok(Value::array(items))
}

/// Returns the first element, and the length of its text.
fn array_element(text: &str) -> Option<(String, usize)> {
    let is_quoted = text.starts_with('"');
    let mut item = String::new();
    let mut characters = text.char_indices().skip(is_quoted.into());
    let mut escaped_end = 0;
    let length = loop {
        match (characters.next(), is_quoted) {
            (Some((_, '\\')), _) => {
                item.push(characters.next()?.1);
                escaped_end = item.len();
            }
            (Some((index, '"')), true) => return Some((item, index + 1)),
            (None, true) | (Some((_, '"' | '{' | '}')), false) => return None,
            (Some((index, ',')), false) => break index,
            (None, false) => break text.len(),
            (Some((_, next)), _) => item.push(next),
        }
    };
    item.truncate(item.trim_ascii_end().len().max(escaped_end));
    (length > 0).then_some((item, length))
}
