//! The binary formats of values. Dates and timestamps count from 2000, and the digits of `numeric`
//! have the base 10,000.
use crate::{
    error::{codes, unsupported},
    message::{Reader, utf8},
};
use bytes::BufMut;
use query::{Error, Interval, Result, SqlState, Type, Value, Zone};
use std::ops::Range;

const EPOCH_DAYS: i32 = 10_957;
const DAY_MICROS: i64 = 86_400_000_000;
const EPOCH_MICROS: i64 = EPOCH_DAYS as i64 * DAY_MICROS;
/// From 4714 BC to the year 5874897.
const DATES: Range<i32> = -2_451_545..2_145_031_949;
const TIMESTAMPS: Range<i64> = DATES.start as i64 * DAY_MICROS..i64::MAX - EPOCH_MICROS;
const NEGATIVE: u16 = 0x4000;
const JSONB_VERSION: u8 = 1;
/// How many groups of four zeros a `numeric` may leave out. A few bytes could otherwise stand for a
/// huge number.
const MAX_IMPLIED_GROUPS: i32 = 100;

/// Appends the length and the bytes of a value.
pub(crate) fn write(value: &Value, kind: Type, out: &mut Vec<u8>) {
    out.put_i32(-1);
    let start = out.len();
    match (value, kind) {
        (Value::Null, _) => return,
        (Value::Bool(value), _) => out.push((*value).into()),
        (Value::Int(number), Type::Int2) => out.put_i16(*number as i16),
        (Value::Int(number), Type::Int8) => out.put_i64(*number),
        (Value::Int(number), _) => out.put_i32(*number as i32),
        (Value::Object(oid, _), _) => out.put_u32(*oid),
        (Value::Float(number), Type::Float4) => out.put_f32(*number as f32),
        (Value::Float(number), _) => out.put_f64(*number),
        (Value::Numeric(number), _) => write_numeric(&number.to_plain_string(), out),
        (Value::Text(_), Type::Uuid) => {
            out.put_u128(u128::from_str_radix(&value.as_str().replace('-', ""), 16).unwrap_or(0));
        }
        (Value::Text(_), Type::Char) => out.push(value.as_str().bytes().next().unwrap_or(0)),
        (Value::Text(_), _) => out.put_slice(value.as_str().as_bytes()),
        (Value::Bytes(bytes), _) => out.put_slice(bytes),
        (Value::Date(infinite @ (i32::MIN | i32::MAX)), _) => out.put_i32(*infinite),
        (Value::Date(days), _) => out.put_i32(days.saturating_sub(EPOCH_DAYS)),
        (Value::Time(micros) | Value::Timestamp(micros @ (i64::MIN | i64::MAX)), _) => {
            out.put_i64(*micros);
        }
        (Value::Timestamp(micros), _) => out.put_i64(micros.saturating_sub(EPOCH_MICROS)),
        (Value::Interval(interval), _) => {
            out.put_i64(interval.micros);
            out.put_i32(interval.days);
            out.put_i32(interval.months);
        }
        (Value::Jsonb(json), _) => {
            out.push(JSONB_VERSION);
            out.put_slice(json.to_string().as_bytes());
        }
        (Value::Array(items), _) => write_array(items, kind, out),
        (Value::Record(fields), _) => {
            out.put_u32(fields.len() as u32);
            for field in fields.iter() {
                out.put_u32(field.kind.oid());
                write(&field.value, field.kind, out);
            }
        }
    }

    let length = (out.len() - start) as u32;
    out[start - 4..start].copy_from_slice(&length.to_be_bytes());
}

fn lower_bound(kind: Type) -> i32 {
    matches!(kind, Type::Array(_)).into()
}

fn write_array(items: &[Value], kind: Type, out: &mut Vec<u8>) {
    let element = kind.element().unwrap_or(Type::Text);
    out.put_i32((!items.is_empty()).into());
    out.put_i32(items.iter().any(Value::is_null).into());
    out.put_u32(element.oid());
    if !items.is_empty() {
        out.put_u32(items.len() as u32);
        out.put_i32(lower_bound(kind));
    }
    items.iter().for_each(|item| write(item, element, out));
}

fn write_numeric(text: &str, out: &mut Vec<u8>) {
    let digits = text.trim_start_matches('-');
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    let number = |digits: &[u8]| {
        digits
            .iter()
            .fold(0, |sum, digit| sum * 10 + u16::from(digit - b'0'))
    };
    let mut groups: Vec<u16> = whole.as_bytes().rchunks(4).rev().map(number).collect();
    let whole_groups = groups.len() as i32;
    groups.extend(
        fraction
            .as_bytes()
            .chunks(4)
            .map(|it| number(it) * 10_u16.pow(4 - it.len() as u32)),
    );
    while groups.pop_if(|group| *group == 0).is_some() {}

    let zeros = groups.iter().take_while(|group| **group == 0).count();
    out.put_u16((groups.len() - zeros) as u16);
    out.put_i16(if groups.is_empty() {
        0
    } else {
        (whole_groups - 1 - zeros as i32) as i16
    });
    out.put_u16(if text.starts_with('-') { NEGATIVE } else { 0 });
    out.put_u16(fraction.len() as u16);
    groups[zeros..].iter().for_each(|group| out.put_u16(*group));
}

/// Reads a parameter.
pub(crate) fn read(bytes: &[u8], kind: Type) -> Result<Value> {
    let mut reader = Reader(bytes);
    let parse = |text: &str| Value::parse(text, kind, &Zone::utc());
    let out_of_range = || {
        Err(Error::new(
            SqlState::DATETIME_FIELD_OVERFLOW,
            format!("{kind} out of range"),
        ))
    };
    let value = match kind {
        Type::Bool => Value::Bool(reader.array()? != [0]),
        Type::Int2 => Value::Int(reader.u16()?.cast_signed().into()),
        Type::Int4 => Value::Int(reader.i32()?.into()),
        Type::Int8 => Value::Int(reader.i64()?),
        Type::Oid
        | Type::Xid
        | Type::RegClass
        | Type::RegType
        | Type::RegProc
        | Type::RegNamespace
        | Type::RegRole => Value::Int(reader.i32()?.cast_unsigned().into()),
        Type::Float4 => Value::Float(f32::from_be_bytes(reader.array()?).into()),
        Type::Float8 => Value::Float(f64::from_be_bytes(reader.array()?)),
        Type::Numeric => parse(&read_numeric(&mut reader)?)?,
        Type::Bytea => Value::Bytes(reader.rest().into()),
        Type::Date => match reader.i32()? {
            infinite @ (i32::MIN | i32::MAX) => Value::Date(infinite),
            days if DATES.contains(&days) => Value::Date(days + EPOCH_DAYS),
            _ => return out_of_range(),
        },
        Type::Time => match reader.i64()? {
            micros @ 0..=DAY_MICROS => Value::Time(micros),
            _ => return out_of_range(),
        },
        Type::Timestamp | Type::TimestampTz => match reader.i64()? {
            infinite @ (i64::MIN | i64::MAX) => Value::Timestamp(infinite),
            micros if TIMESTAMPS.contains(&micros) => Value::Timestamp(micros + EPOCH_MICROS),
            _ => return out_of_range(),
        },
        Type::Interval => Value::Interval(Interval {
            micros: reader.i64()?,
            days: reader.i32()?,
            months: reader.i32()?,
        }),
        Type::Uuid => parse(&format!("{:032x}", u128::from_be_bytes(reader.array()?)))?,
        Type::Jsonb => match reader.rest() {
            [JSONB_VERSION, text @ ..] => parse(utf8(text)?)?,
            _ => return Err(invalid(kind)),
        },
        Type::Array(_) | Type::Int2Vector | Type::OidVector => read_array(&mut reader, kind)?,
        Type::Record => return Err(unsupported("a parameter of the type record")),
        Type::Char if bytes == [0] => return parse(""),
        _ => parse(utf8(reader.rest())?)?,
    };
    reader.end().map(|()| value).map_err(|_| invalid(kind))
}

fn invalid(kind: Type) -> Error {
    Error::new(
        codes::INVALID_BINARY_REPRESENTATION,
        format!("incorrect binary data format for type {kind}"),
    )
}

fn read_array(reader: &mut Reader<'_>, kind: Type) -> Result<Value> {
    let element = kind.element().unwrap_or(Type::Text);
    let dimensions = reader.i32()?;
    let _has_nulls = reader.i32()?;
    let oid = reader.i32()?.cast_unsigned();
    if oid != element.oid() {
        let message =
            format!("the elements of a parameter of the type {kind} have the type OID {oid}");
        return Err(Error::new(SqlState::DATATYPE_MISMATCH, message));
    }

    let (length, first) = match dimensions {
        0 => (0, 0),
        1 => (reader.i32()?.cast_unsigned(), reader.i32()?),
        _ => return Err(unsupported("an array of several dimensions")),
    };
    if length > 0 && first != lower_bound(kind) {
        return Err(unsupported(&format!(
            "an array with the lower bound {first}"
        )));
    }

    let items = (0..length).map(|_| {
        reader
            .value()?
            .map_or(Ok(Value::Null), |bytes| read(bytes, element))
    });
    items.collect::<Result<Vec<_>>>().map(Value::array)
}

fn read_numeric(reader: &mut Reader<'_>) -> Result<String> {
    let count = reader.u16()?;
    let weight = i32::from(reader.u16()?.cast_signed());
    let sign = reader.u16()?;
    let scale = reader.u16()?;
    let groups = (0..count)
        .map(|_| reader.u16())
        .collect::<Result<Vec<_>>>()?;
    let mut text = String::from(match sign {
        _ if groups.iter().any(|group| *group > 9999) => return Err(invalid(Type::Numeric)),
        0 => "",
        NEGATIVE => "-",
        0xc000 | 0xd000 | 0xf000 => return Err(unsupported("a numeric that is NaN or infinite")),
        _ => return Err(invalid(Type::Numeric)),
    });

    let fraction_groups = i32::from(scale.div_ceil(4));
    if weight.max(0) + fraction_groups > i32::from(count) + MAX_IMPLIED_GROUPS {
        let error = Error::new(
            SqlState::NUMERIC_VALUE_OUT_OF_RANGE,
            "a binary numeric has too many zeros",
        );
        return Err(error.with_hint("Send it as text."));
    }

    for power in (-fraction_groups..=weight.max(0)).rev() {
        let group = usize::try_from(weight - power)
            .ok()
            .and_then(|index| groups.get(index));
        text += &format!(
            "{}{:04}",
            if power == -1 { "." } else { "" },
            group.unwrap_or(&0)
        );
    }

    text.truncate(text.len() - usize::from(scale.wrapping_neg() % 4));
    Ok(text)
}
