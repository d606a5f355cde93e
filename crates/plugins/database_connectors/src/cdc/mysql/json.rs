//! Pure: writes MySQL's binary JSON as text.
//!
//! Source: the description of the format in MySQL's `json_binary.h`.

use super::{Input, values};
use base64::{Engine, engine::general_purpose::STANDARD};
use serde_json::Value as Json;
use std::fmt::Write;

/// MySQL's own limit.
const MAX_DEPTH: u32 = 101;
const LITERAL: u8 = 4;

pub(super) fn write(binary: &[u8], out: &mut String) -> Option<()> {
    let Some((kind, data)) = binary.split_first() else {
        return write!(out, "null").ok();
    };
    // Several offsets could point to one value.
    let max_length = out.len() + 8 * binary.len() + 64;
    Writer { out, max_length }.value(*kind, data, 0)
}

struct Writer<'a> {
    out: &'a mut String,
    max_length: usize,
}

impl Writer<'_> {
    fn value(&mut self, kind: u8, data: &[u8], depth: u32) -> Option<()> {
        let mut input = Input(data);
        let json = match kind {
            _ if depth > MAX_DEPTH || self.out.len() > self.max_length => return None,
            0..=3 => return self.container(kind, data, depth),
            LITERAL => [Json::Null, true.into(), false.into()]
                .into_iter()
                .nth(input.byte()?.into())?,
            5 => values::signed(input.little(2)?, 2).into(),
            6 => input.little(2)?.into(),
            7 => values::signed(input.little(4)?, 4).into(),
            8 => input.little(4)?.into(),
            9 => input.little(8)?.cast_signed().into(),
            10 => input.little(8)?.into(),
            11 => f64::from_bits(input.little(8)?).into(),
            12 => str::from_utf8(variable(&mut input)?).ok()?.into(),
            15 => return self.opaque(input.byte()?, variable(&mut input)?),
            _ => return None,
        };
        write!(self.out, "{json}").ok()
    }

    fn container(&mut self, kind: u8, data: &[u8], depth: u32) -> Option<()> {
        let is_object = kind < 2;
        let width = if kind & 1 == 0 { 2 } else { 4 };
        let mut entries = Input(data);
        let count = entries.size(width)?;
        let _size = entries.size(width)?;
        let mut keys = Input(entries.take(if is_object {
            count.checked_mul(width + 2)?
        } else {
            0
        })?);
        self.out.push(if is_object { '{' } else { '[' });

        for index in 0..count {
            if index > 0 {
                self.out.push(',');
            }
            if is_object {
                let key = data.get(keys.size(width)?..)?.get(..keys.size(2)?)?;
                write!(self.out, "{}:", Json::from(str::from_utf8(key).ok()?)).ok()?;
            }

            let kind = entries.byte()?;
            let entry = entries.take(width)?;
            let is_inline = matches!(kind, LITERAL | 5 | 6) || width == 4 && matches!(kind, 7 | 8);
            self.value(
                kind,
                if is_inline {
                    entry
                } else {
                    data.get(Input(entry).size(width)?..)?
                },
                depth + 1,
            )?;
        }

        self.out.push(if is_object { '}' } else { ']' });
        Some(())
    }

    /// Writes a value of one of SQL's types.
    fn opaque(&mut self, column_type: u8, data: &[u8]) -> Option<()> {
        let mut input = Input(data);
        if column_type == 246 {
            return values::decimal(input.byte()?, input.byte()?, &mut input, self.out);
        }

        self.out.push('"');
        if matches!(column_type, 7 | 10..=12) {
            let packed = input.little(8)?.cast_signed();
            match column_type {
                10 => values::date_of_packed(packed.unsigned_abs() >> 41, self.out),
                11 => values::time_of_packed(packed, self.out),
                _ => values::datetime_of_packed(packed.unsigned_abs(), self.out),
            }
        } else {
            write!(
                self.out,
                "base64:type{column_type}:{}",
                STANDARD.encode(data)
            )
            .ok()?;
        }

        self.out.push('"');
        Some(())
    }
}

/// Reads bytes that follow their number, which has seven bits in each of its bytes.
fn variable<'a>(input: &mut Input<'a>) -> Option<&'a [u8]> {
    let mut length = 0_u64;
    for shift in [0, 7, 14, 21, 28] {
        let byte = input.byte()?;
        length |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return input.take(length.try_into().ok()?);
        }
    }
    None
}
