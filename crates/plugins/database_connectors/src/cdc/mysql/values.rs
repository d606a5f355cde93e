//! Pure: writes the values of a row event as the text that a query returns for them.

use super::{
    super::{
        field::{write_date, write_time},
        table::{Raw, Row},
    },
    Input, json,
};
use crate::database::cell::SECOND;
use base::hex::uuid;
use bytes::BytesMut;
use std::{
    fmt::Write,
    net::{Ipv4Addr, Ipv6Addr},
};

/// How the log stores a column.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Encoding {
    Integer {
        bytes: usize,
        is_unsigned: bool,
    },
    Float,
    Double,
    Decimal {
        precision: u8,
        scale: u8,
    },
    Bits {
        bytes: usize,
    },
    Year,
    Date,
    /// These three have the number of digits in the fraction of a second.
    Time(u8),
    Datetime(u8),
    Timestamp(u8),
    /// `prefix` bytes have its length. A `BINARY` is filled with zeros up to `padded`.
    String {
        prefix: usize,
        charset: Charset,
        padded: usize,
    },
    Enum {
        bytes: usize,
        labels: Labels,
    },
    Set {
        bytes: usize,
        labels: Labels,
    },
    Json {
        prefix: usize,
    },
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Labels {
    pub(super) texts: Vec<String>,
    /// The character set, if only the server can decode it. Until then, the texts are hexadecimal
    /// digits.
    pub(super) undecoded: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Charset {
    Binary,
    Utf8,
    Latin1,
    Utf16,
    Utf32,
    /// MariaDB's types for which the log says `BINARY`.
    Uuid,
    Address,
    /// The server decodes it. This is the number of its collation.
    Other(usize),
}

impl Charset {
    pub(super) fn named(name: &str, collation: usize) -> Self {
        match name {
            "binary" | "" => Self::Binary,
            "utf8" | "utf8mb3" | "utf8mb4" | "ascii" => Self::Utf8,
            "latin1" => Self::Latin1,
            "ucs2" | "utf16" => Self::Utf16,
            "utf32" => Self::Utf32,
            _ => Self::Other(collation),
        }
    }

    /// Returns the text, or `None` if the bytes stay as they are.
    pub(super) fn decode(self, bytes: &[u8]) -> Option<String> {
        let decode = |charset: base::text::Charset| charset.decode_part(bytes).map(String::from);
        match self {
            // MySQL's `latin1` is Windows-1252.
            Self::Latin1 if !bytes.is_ascii() => decode(base::text::Charset::WINDOWS_1252),
            Self::Utf16 => decode(base::text::Charset::UTF_16BE),
            Self::Utf32 => bytes
                .as_chunks()
                .0
                .iter()
                .map(|four| char::from_u32(u32::from_be_bytes(*four)))
                .collect(),
            Self::Uuid => Some(uuid(u128::from_be_bytes(bytes.try_into().ok()?))),
            Self::Address => match <[u8; 4]>::try_from(bytes) {
                Ok(short) => Some(Ipv4Addr::from(short).to_string()),
                Err(_) => Some(Ipv6Addr::from(<[u8; 16]>::try_from(bytes).ok()?).to_string()),
            },
            _ => None,
        }
    }
}

/// Decodes rows. Their values share its buffer.
#[derive(Debug, Default)]
pub(super) struct RowDecoder {
    buffer: BytesMut,
    text: String,
}

impl RowDecoder {
    /// Reads a row that has all columns.
    pub(super) fn row(&mut self, encodings: &[Encoding], input: &mut Input<'_>) -> Option<Row> {
        let nulls = input.take(encodings.len().div_ceil(8))?;
        let mut row = Vec::with_capacity(encodings.len());
        for (index, encoding) in encodings.iter().enumerate() {
            if nulls[index / 8] >> (index % 8) & 1 == 1 {
                row.push(Raw::Null);
                continue;
            }
            if self.buffer.capacity() < 256 {
                self.buffer = BytesMut::with_capacity(16 << 10);
            }
            self.value(encoding, input)?;
            row.push(Raw::Text(self.buffer.split().freeze()));
        }
        Some(row)
    }

    fn value(&mut self, encoding: &Encoding, input: &mut Input<'_>) -> Option<()> {
        let Self { buffer, text } = self;
        text.clear();
        match encoding {
            Encoding::Bits { bytes } => buffer.extend_from_slice(input.take(*bytes)?),
            Encoding::String {
                prefix,
                charset,
                padded,
            } => {
                buffer.extend_from_slice(input.prefixed(*prefix)?);
                buffer.resize(buffer.len().max(*padded), 0);
                if let Some(decoded) = charset.decode(buffer) {
                    buffer.clear();
                    *text = decoded;
                }
            }
            other => write(other, input, text)?,
        }

        buffer.extend_from_slice(text.as_bytes());
        Some(())
    }
}

fn write(encoding: &Encoding, input: &mut Input<'_>, out: &mut String) -> Option<()> {
    match encoding {
        Encoding::Integer {
            bytes,
            is_unsigned: true,
        } => write!(out, "{}", input.little(*bytes)?).ok()?,
        Encoding::Integer { bytes, .. } => {
            write!(out, "{}", signed(input.little(*bytes)?, *bytes)).ok()?;
        }
        Encoding::Float => write!(
            out,
            "{:e}",
            f32::from_bits(input.little(4)?.try_into().ok()?)
        )
        .ok()?,
        Encoding::Double => write!(out, "{:e}", f64::from_bits(input.little(8)?)).ok()?,
        Encoding::Decimal { precision, scale } => decimal(*precision, *scale, input, out)?,
        Encoding::Year => {
            write!(
                out,
                "{:04}",
                input
                    .little(1)
                    .map(|year| if year == 0 { 0 } else { year + 1900 })?
            )
            .ok()?;
        }
        Encoding::Date => {
            let date = input.little(3)?;
            write!(
                out,
                "{:04}-{:02}-{:02}",
                date >> 9,
                date >> 5 & 15,
                date & 31
            )
            .ok()?;
        }
        Encoding::Time(digits) => {
            // The whole is a number with an offset, so the fraction of a negative time is negative,
            // too.
            let bytes = fraction_bytes(*digits);
            let time = input.big(3 + bytes)?.cast_signed() - (0x80_0000 << (8 * bytes));
            let whole = time.abs() >> (8 * bytes);
            let fraction = time.abs() & ((1 << (8 * bytes)) - 1);
            time_of_packed(
                time.signum() * ((whole << 24) + fraction * FRACTION_UNITS[bytes]),
                out,
            );
        }
        Encoding::Datetime(digits) => {
            let whole = input.big(5)? & 0x7f_ffff_ffff;
            datetime_of_packed(whole << 24 | fraction(*digits, input)?.unsigned_abs(), out);
        }
        Encoding::Timestamp(digits) => {
            match (input.big(4)?.cast_signed(), fraction(*digits, input)?) {
                (0, 0) => out.push_str("0000-00-00 00:00:00"),
                (seconds, micros) => {
                    write_date(out, seconds / 86_400);
                    out.push(' ');
                    write_time(out, seconds % 86_400 * SECOND + micros, Some(*digits));
                }
            }
        }
        Encoding::Enum { bytes, labels } => {
            if let Some(index) = input.size(*bytes)?.checked_sub(1) {
                out.push_str(labels.texts.get(index)?);
            }
        }
        Encoding::Set { bytes, labels } => {
            let bits = input.little(*bytes)?;
            let chosen = labels
                .texts
                .iter()
                .zip(0..64)
                .filter(|(_, bit)| bits >> bit & 1 == 1);
            out.push_str(
                &chosen
                    .map(|(label, _)| label.as_str())
                    .collect::<Vec<_>>()
                    .join(","),
            );
        }
        Encoding::Json { prefix } => json::write(input.prefixed(*prefix)?, out)?,
        Encoding::Bits { .. } | Encoding::String { .. } => return None,
    }
    Some(())
}

/// The microseconds that a fraction of so many bytes counts in.
const FRACTION_UNITS: [i64; 4] = [0, 10_000, 100, 1];

fn fraction_bytes(digits: u8) -> usize {
    digits.min(6).div_ceil(2).into()
}

fn fraction(digits: u8, input: &mut Input<'_>) -> Option<i64> {
    let bytes = fraction_bytes(digits);
    Some(input.big(bytes)?.cast_signed() * FRACTION_UNITS[bytes])
}

pub(super) fn signed(number: u64, bytes: usize) -> i64 {
    (number << (64 - 8 * bytes)).cast_signed() >> (64 - 8 * bytes)
}

pub(super) fn date_of_packed(date: u64, out: &mut String) {
    let _ = write!(
        out,
        "{:04}-{:02}-{:02}",
        (date >> 5) / 13,
        (date >> 5) % 13,
        date & 31
    );
}

/// Writes hours, minutes and seconds of 10, 6 and 6 bits, and microseconds of 24.
pub(super) fn time_of_packed(packed: i64, out: &mut String) {
    let sign = if packed < 0 { "-" } else { "" };
    let time = packed.unsigned_abs();
    let _ = write!(
        out,
        "{sign}{:02}:{:02}:{:02}.{:06}",
        time >> 36,
        time >> 30 & 63,
        time >> 24 & 63,
        time & 0xff_ffff
    );
}

pub(super) fn datetime_of_packed(packed: u64, out: &mut String) {
    date_of_packed(packed >> 41, out);
    out.push(' ');
    time_of_packed((packed & ((1 << 41) - 1)).cast_signed(), out);
}

/// Reads groups of nine digits in four bytes each, with a shorter group at both ends. A negative
/// number has all bits inverted.
pub(super) fn decimal(
    precision: u8,
    scale: u8,
    input: &mut Input<'_>,
    out: &mut String,
) -> Option<()> {
    const BYTES: [usize; 10] = [0, 1, 1, 2, 2, 3, 3, 4, 4, 4];
    let whole = usize::from(precision.checked_sub(scale)?);
    let scale = usize::from(scale);
    let is_negative = *input.0.first()? < 0x80;
    let mut is_first = true;
    let mut group = |digits: usize, out: &mut String| {
        if digits > 0 {
            let bits = 8 * BYTES[digits];
            let sign = u64::from(std::mem::take(&mut is_first)) << (bits - 1);
            let number =
                input.big(BYTES[digits])? ^ sign ^ if is_negative { (1 << bits) - 1 } else { 0 };
            write!(out, "{number:0digits$}").ok()?;
        }
        Some(())
    };
    out.push_str(if is_negative { "-" } else { "" });

    let start = out.len();
    out.push('0');
    [whole % 9]
        .into_iter()
        .chain(std::iter::repeat_n(9, whole / 9))
        .try_for_each(|digits| group(digits, out))?;

    let zeros = out[start..out.len() - 1]
        .bytes()
        .take_while(|digit| *digit == b'0')
        .count();
    out.drain(start..start + zeros);
    out.push_str(if scale > 0 { "." } else { "" });
    std::iter::repeat_n(9, scale / 9)
        .chain([scale % 9])
        .try_for_each(|digits| group(digits, out))
}
