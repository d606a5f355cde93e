//! Keys whose bytes compare as their values do.
//!
//! Equal values of one type have the same key, also 1.0 and 1.00, so a key cannot be read back. No
//! key is a prefix of another. So keys can be concatenated, and inverting their bits reverses their
//! order. This is a stored format, and it decides the partition of a row.
use super::{
    Value,
    json::{JsonView, Part},
    numeric,
};
use core::fmt::NumBuffer;
use schema::data::Decimal;

/// Ends a list or a string. It sorts before any further element.
const END: u8 = 0;
const NULL_FIRST: u8 = 1;
/// Begins the key of each value but NULL, in both directions.
pub const NOT_NULL: u8 = 2;
const NULL_LAST: u8 = 3;

/// How one key is sorted. The default is ascending, with NULL last.
#[derive(Clone, Copy, Debug, Default, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct Direction {
    /// Whether larger values come first.
    pub is_descending: bool,
    /// Whether NULL comes before all values.
    pub nulls_first: bool,
}

/// Appends the key of some values, in ascending order with NULL last.
pub fn encode_key(values: &[Value], out: &mut Vec<u8>) {
    for value in values {
        write_key(value, Direction::default(), out);
    }
}

/// Returns one representative for all numbers that equal this one. Other values are unchanged.
pub fn canonical_number(value: &Value) -> Value {
    match value {
        Value::Numeric(number) => Value::numeric(numeric::trim(number)),
        // The sum turns -0 into 0.
        Value::Float(number) => Value::Float(number + 0.0),
        _ => value.clone(),
    }
}

/// Inverts all bits, which reverses the order of keys.
pub fn invert_key(key: &mut [u8]) {
    for byte in key {
        *byte = !*byte;
    }
}

/// Appends the key of one value.
pub fn write_key(value: &Value, direction: Direction, out: &mut Vec<u8>) {
    if value.is_null() {
        return out.push(if direction.nulls_first {
            NULL_FIRST
        } else {
            NULL_LAST
        });
    }

    out.push(NOT_NULL);
    let start = out.len();
    match value {
        Value::Float(number) => write_float(*number, out),
        Value::Numeric(number) => write_decimal(number, out),
        Value::Text(_) | Value::Bytes(_) => write_string(value.as_bytes(), out),
        Value::Interval(interval) => out.extend((interval.span() ^ i128::MIN).to_be_bytes()),
        // PostgreSQL sorts the empty array before all other documents.
        Value::Jsonb(json) if json.is_empty_array() => out.push(END),
        Value::Jsonb(json) => write_json(json.part(), out),
        Value::Array(items) => {
            encode_key(items, out);
            out.push(END);
        }
        Value::Record(fields) => {
            for field in fields.iter() {
                write_key(&field.value, Direction::default(), out);
            }
            out.push(END);
        }
        _ => write_integer(value.as_int(), out),
    }

    if direction.is_descending {
        invert_key(&mut out[start..]);
    }
}

/// Writes one byte for the sign and the length, and then the significant bytes.
fn write_integer(number: i64, out: &mut Vec<u8>) {
    let magnitude = if number < 0 { !number } else { number };
    let skipped = magnitude.leading_zeros() as u8 / 8;
    let length = 8 - skipped;
    out.push(if number < 0 {
        0x7f - length
    } else {
        0x80 + length
    });
    out.extend_from_slice(&number.to_be_bytes()[usize::from(skipped)..]);
}

fn write_float(number: f64, out: &mut Vec<u8>) {
    const SIGN: u64 = 1 << 63;
    let bits = if number.is_nan() {
        u64::MAX
    } else if number < 0.0 {
        !number.to_bits()
    } else {
        number.to_bits() | SIGN
    };
    out.extend(bits.to_be_bytes());
}

/// Writes the sign, the position of the point, and the digits without trailing zeros.
fn write_decimal(number: &Decimal, out: &mut Vec<u8>) {
    if number.is_zero() {
        return write_integer(0, out);
    }

    let mut small = NumBuffer::new();
    let large;
    let digits = if let Some(digits) = number.unscaled_i128() {
        digits.unsigned_abs().format_into(&mut small)
    } else {
        large = number.unscaled().magnitude().to_string();
        &large
    };
    write_integer(if number.is_negative() { -1 } else { 1 }, out);

    let start = out.len();
    write_integer(digits.len() as i64 - i64::from(number.scale()), out);
    out.extend_from_slice(digits.trim_end_matches('0').as_bytes());
    out.push(END);
    if number.is_negative() {
        invert_key(&mut out[start..]);
    }
}

fn write_string(bytes: &[u8], out: &mut Vec<u8>) {
    const ESCAPE: u8 = 1;
    let mut rest = bytes;
    while let Some(position) = rest.iter().position(|byte| *byte <= ESCAPE) {
        out.extend_from_slice(&rest[..position]);
        out.extend([ESCAPE, rest[position]]);
        rest = &rest[position + 1..];
    }
    out.extend_from_slice(rest);
    out.push(END);
}

fn write_json(json: Part<'_>, out: &mut Vec<u8>) {
    out.push(json.kind() as u8 + 1);
    match json.view() {
        JsonView::Null => {}
        JsonView::String(text) => write_string(text.as_bytes(), out),
        JsonView::Number(number) => write_decimal(&number.decimal(), out),
        JsonView::Bool(truth) => out.push(u8::from(truth)),
        JsonView::Array => {
            write_integer(json.members().len() as i64, out);
            json.members().for_each(|item| write_json(item, out));
        }
        JsonView::Object => {
            write_integer(json.members().len() as i64, out);
            for member in json.members() {
                write_string(member.key().as_bytes(), out);
                write_json(member, out);
            }
        }
    }
}
