//! Pure: PostgreSQL's types, and the binary form of their values.

use super::super::Row;
use crate::database::{
    cell::{Cell, DAY, SECOND},
    column::Kind,
};
use base::hex::uuid;
use bytes::Bytes;
use schema::data::{Blob, Decimal, Text};
use std::{collections::HashMap, ops::Range, sync::Arc};

pub(super) const BOOL: u32 = 16;
pub(super) const BYTEA: u32 = 17;
const CHAR: u32 = 18;
const NAME: u32 = 19;
pub(super) const INT8: u32 = 20;
pub(super) const INT2: u32 = 21;
pub(super) const INT4: u32 = 23;
pub(super) const TEXT: u32 = 25;
const OID: u32 = 26;
pub(super) const JSON: u32 = 114;
const XML: u32 = 142;
pub(super) const FLOAT4: u32 = 700;
pub(super) const FLOAT8: u32 = 701;
const UNKNOWN: u32 = 705;
const MONEY: u32 = 790;
pub(super) const BPCHAR: u32 = 1042;
pub(super) const VARCHAR: u32 = 1043;
pub(super) const DATE: u32 = 1082;
pub(super) const TIME: u32 = 1083;
pub(super) const TIMESTAMP: u32 = 1114;
pub(super) const TIMESTAMPTZ: u32 = 1184;
pub(super) const TIMETZ: u32 = 1266;
const BIT: u32 = 1560;
pub(super) const NUMERIC: u32 = 1700;
pub(super) const UUID: u32 = 2950;
pub(super) const JSONB: u32 = 3802;

/// The other types that a connection has met. The server describes a domain by its base type.
#[derive(Default)]
pub(super) struct Types(HashMap<u32, Kind>);

impl Types {
    /// Returns the query for those of these types that are unknown, if there are any.
    pub(super) fn lookup(&self, ids: impl Iterator<Item = u32>) -> Option<String> {
        let unknown = ids.filter(|id| built_in(*id, -1).is_none() && !self.0.contains_key(id));
        let unknown: Vec<String> = unknown.map(|id| id.to_string()).collect();
        let sql = "SELECT t.oid, t.typname, t.typtype = 'e' OR t.typname = 'citext', t.typcategory = \
             'A', COALESCE(NULLIF(e.typbasetype, 0), t.typelem) FROM pg_catalog.pg_type t LEFT \
             JOIN pg_catalog.pg_type e ON e.oid = t.typelem";
        (!unknown.is_empty()).then(|| format!("{sql} WHERE t.oid IN ({})", unknown.join(",")))
    }

    /// Takes the response to [`Types::lookup`].
    pub(super) fn learn(&mut self, rows: Vec<Row>) {
        for row in rows {
            let [
                Cell::Integer(id),
                name,
                Cell::Boolean(is_text),
                Cell::Boolean(is_array),
                Cell::Integer(element),
            ] = &row[..]
            else {
                continue;
            };

            let element = u32::try_from(*element).ok().and_then(|id| built_in(id, -1));
            let kind = match element {
                _ if *is_text => Kind::String,
                Some(element) if *is_array => Kind::Array(Box::new(element)),
                _ => Kind::Other(name.to_string()),
            };
            self.0.extend(u32::try_from(*id).map(|id| (id, kind)));
        }
    }

    pub(super) fn kind(&self, id: u32, modifier: i32) -> Kind {
        built_in(id, modifier)
            .or_else(|| self.0.get(&id).cloned())
            .unwrap_or_else(|| Kind::Other(format!("type {id}")))
    }
}

/// Whether [`decode`] knows the binary form of a type. It takes any other value for a text.
pub(super) fn is_binary(id: u32) -> bool {
    built_in(id, -1).is_some()
}

fn built_in(id: u32, modifier: i32) -> Option<Kind> {
    Some(match id {
        BOOL => Kind::Boolean,
        INT2 => Kind::Int16,
        INT4 => Kind::Int32,
        INT8 | OID => Kind::Int64,
        FLOAT4 => Kind::Float32,
        FLOAT8 | MONEY => Kind::Float64,
        // The scale has 11 bits and a sign.
        NUMERIC if modifier >= 4 => Kind::Numeric {
            precision: ((modifier - 4) >> 16) & 0xffff,
            scale: (((modifier - 4) & 0x7ff) ^ 1024) - 1024,
        },
        NUMERIC => Kind::Numeric {
            precision: 0,
            scale: 0,
        },
        TEXT | VARCHAR | BPCHAR | NAME | CHAR | XML | UUID | UNKNOWN => Kind::String,
        JSON | JSONB => Kind::Json,
        BYTEA => Kind::Bytes,
        DATE => Kind::Date,
        TIME => Kind::Time,
        TIMETZ => Kind::ZonedTime,
        TIMESTAMP => Kind::Timestamp { zoned: false },
        TIMESTAMPTZ => Kind::Timestamp { zoned: true },
        BIT if modifier == 1 => Kind::Boolean,
        BIT if modifier <= 8 => Kind::Int8,
        BIT => Kind::Bytes,
        _ => return None,
    })
}

/// Microseconds and days from 1970 to 2000, where PostgreSQL begins.
pub(super) const EPOCH_DAYS: i32 = 10_957;
pub(super) const EPOCH: i64 = EPOCH_DAYS as i64 * DAY;

/// Makes a cell of microseconds since 1970. The least and the greatest number are infinities.
fn since_1970(micros: i64, cell: fn(i64) -> Cell) -> Cell {
    match micros {
        i64::MIN | i64::MAX => cell(micros),
        // PostgreSQL's last years do not fit. As a text, such a time is refused.
        _ => micros
            .checked_add(EPOCH)
            .map_or_else(|| Cell::Text("after the year 294246".into()), cell),
    }
}

/// Reads the value in a part of a message. Texts and bytes share its memory.
pub(super) fn decode(id: u32, message: &Arc<Bytes>, range: Range<usize>) -> Option<Cell> {
    let raw = &message[range.clone()];
    let text =
        |skipped: usize| Text::shared(message, range.start + skipped..range.end).map(Cell::Text);
    let long = |raw: &[u8]| Some(i64::from_be_bytes(raw.get(..8)?.try_into().ok()?));
    Some(match id {
        BOOL => Cell::Boolean(raw.first()? != &0),
        INT2 => Cell::Integer(i16::from_be_bytes(raw.try_into().ok()?).into()),
        INT4 => Cell::Integer(i32::from_be_bytes(raw.try_into().ok()?).into()),
        INT8 => Cell::Integer(long(raw)?),
        OID => Cell::Integer(u32::from_be_bytes(raw.try_into().ok()?).into()),
        FLOAT4 => Cell::Float(f32::from_be_bytes(raw.try_into().ok()?).into()),
        FLOAT8 => Cell::Float(f64::from_be_bytes(raw.try_into().ok()?)),
        MONEY => Cell::Decimal(Decimal::new(long(raw)?.into(), 2)),
        NUMERIC => numeric(raw)?,
        UUID => Cell::Text(uuid(u128::from_be_bytes(raw.try_into().ok()?)).into()),
        JSONB => raw.first().and_then(|_version| text(1))?,
        BYTEA => Cell::Bytes(Blob::shared(message, range)),
        DATE => Cell::Date(match i32::from_be_bytes(raw.try_into().ok()?) {
            i32::MIN => i32::MIN,
            days => days.saturating_add(EPOCH_DAYS),
        }),
        TIME => Cell::Time(long(raw)?),
        // The time on the clock, and then how many seconds that is behind UTC.
        TIMETZ => {
            let behind = i64::from(i32::from_be_bytes(raw.get(8..)?.try_into().ok()?));
            Cell::Time(long(raw)?.checked_add(behind * SECOND)?.rem_euclid(DAY))
        }
        TIMESTAMP => since_1970(long(raw)?, Cell::Local),
        TIMESTAMPTZ => since_1970(long(raw)?, Cell::Instant),
        // Their length in bits, and then the bits from the left.
        BIT => match (
            i32::from_be_bytes(raw.get(..4)?.try_into().ok()?),
            raw.get(4..)?,
        ) {
            (bits @ 1..=8, [byte, ..]) => Cell::Integer((byte >> (8 - bits)).cast_signed().into()),
            (_, bytes) => Cell::Bytes(bytes.into()),
        },
        _ => text(0).unwrap_or_else(|| Cell::Bytes(raw.into())),
    })
}

/// A decimal comes as digits to the base of 10,000.
fn numeric(raw: &[u8]) -> Option<Cell> {
    let (pairs, _) = raw.as_chunks();
    let mut numbers = pairs.iter().map(|pair| i16::from_be_bytes(*pair));
    let (_, weight, sign, scale) = (
        numbers.next()?,
        numbers.next()?,
        numbers.next()?,
        numbers.next()?,
    );
    let negative = match sign.cast_unsigned() {
        0 => false,
        0x4000 => true,
        0xd000 => return Some(Cell::Text("Infinity".into())),
        0xf000 => return Some(Cell::Text("-Infinity".into())),
        _ => return Some(Cell::Text("NaN".into())),
    };

    let digits = numbers;
    let fraction = 4 * (i32::try_from(digits.len()).ok()? - 1 - i32::from(weight));
    let small = digits.clone().try_fold(0_i128, |sum, digit| {
        sum.checked_mul(10_000)?.checked_add(digit.into())
    });
    let number = match small {
        Some(value) => Decimal::new(if negative { -value } else { value }, fraction),
        None => {
            let digits: String = digits.map(|digit| format!("{digit:04}")).collect();
            format!("{}{digits}E{}", if negative { "-" } else { "" }, -fraction)
                .parse()
                .ok()?
        }
    };
    Some(Cell::Decimal(
        number.with_scale(scale.into()).unwrap_or(number),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decimals_keep_their_scale() {
        let check = |numbers: &[u16], expected: &str| {
            let raw: Vec<u8> = numbers
                .iter()
                .flat_map(|number| number.to_be_bytes())
                .collect();
            assert_eq!(
                numeric(&raw).map(|cell| cell.to_string()).as_deref(),
                Some(expected)
            );
        };
        check(&[0, 0, 0, 2], "0.00");
        check(&[2, 0, 0, 2, 12, 3400], "12.34");
        check(&[2, 0, 0x4000, 1, 12, 5000], "-12.5");
        check(&[1, 1, 0, 0, 3], "30000");
        check(&[1, 0xffff, 0, 4, 7], "0.0007");
        check(&[0, 0, 0xc000, 0], "NaN");

        let mut long = vec![12, 11, 0, 0];
        long.extend([9999; 12]);
        check(&long, &"9".repeat(48));
    }

    #[test]
    fn infinities_come_and_go() {
        let check = |id: u32, raw: &[u8], expected: &str| {
            let message = Arc::new(Bytes::copy_from_slice(raw));
            assert_eq!(
                decode(id, &message, 0..raw.len())
                    .map(|cell| cell.to_string())
                    .as_deref(),
                Some(expected)
            );
        };
        check(TIMESTAMP, &i64::MAX.to_be_bytes(), "infinity");
        check(TIMESTAMPTZ, &i64::MIN.to_be_bytes(), "-infinity");
        check(DATE, &i32::MAX.to_be_bytes(), "infinity");
        check(DATE, &i32::MIN.to_be_bytes(), "-infinity");
        check(TIMESTAMPTZ, &0_i64.to_be_bytes(), "2000-01-01 00:00:00+00");
    }

    #[test]
    fn declared_digits_are_read() {
        assert_eq!(
            Types::default().kind(NUMERIC, (10 << 16 | 2) + 4),
            Kind::Numeric {
                precision: 10,
                scale: 2
            }
        );
        assert_eq!(
            Types::default().kind(NUMERIC, (5 << 16 | (-3_i32 & 0x7ff)) + 4),
            Kind::Numeric {
                precision: 5,
                scale: -3
            }
        );
        assert_eq!(
            Types::default().kind(NUMERIC, -1),
            Kind::Numeric {
                precision: 0,
                scale: 0
            }
        );
    }
}
