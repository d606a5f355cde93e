//! Pure: a value as databases know it.
//!
//! Drivers read and write [`Cell`]s. [`to_value`] makes the value of a record of one, and [`fit()`]
//! goes the other way.
mod fit;
mod read;
#[cfg(test)]
mod tests;

pub(crate) use super::zone::Zone;
pub(crate) use fit::{array_text, fit, fit_epoch, items, keep_digits};
use java::calendar::date_from_days;
use jiff::{civil, fmt::temporal::Pieces};
pub(crate) use read::{Granularity, to_value};
use schema::data::{Blob, Decimal, Text};
use std::{fmt, fmt::Write};

/// A value in a row or in a parameter. The greatest and the least day, time or instant are
/// PostgreSQL's `infinity` and `-infinity`.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Cell {
    Null,
    Boolean(bool),
    Integer(i64),
    Float(f64),
    Decimal(Decimal),
    Text(Text),
    Bytes(Blob),
    /// Days since 1970-01-01.
    Date(i32),
    /// Microseconds since midnight.
    Time(i64),
    /// Microseconds since 1970-01-01 00:00 on the clock of `db.timezone`.
    Local(i64),
    /// Microseconds since 1970-01-01 00:00 in UTC.
    Instant(i64),
}

pub(crate) const SECOND: i64 = 1_000_000;
pub(crate) const DAY: i64 = 86_400 * SECOND;

/// What PostgreSQL's JDBC driver has for `infinity` and `-infinity`, in milliseconds.
const FOREVER: i64 = 9_223_372_036_825_200_000;
const NEVER: i64 = -9_223_372_036_832_400_000;

impl Cell {
    /// The instant that a time or date means.
    ///
    /// SQLite has them as texts, as milliseconds, or as days since the year -4713.
    pub(crate) fn instant(&self, zone: &Zone) -> Option<i64> {
        match self {
            Self::Instant(at) => Some(*at),
            Self::Local(at) => zone.to_instant(*at),
            Self::Date(days) => zone.to_instant(i64::from(*days).saturating_mul(DAY)),
            Self::Integer(millis) => millis.checked_mul(1000),
            #[expect(clippy::cast_possible_truncation, reason = "a time in this era fits")]
            Self::Float(days) => Some(((days - 2_440_587.5) * 86_400_000.0).round() as i64 * 1000),
            Self::Text(text) => parse_time(text)?.instant(zone),
            _ => None,
        }
    }

    /// The time of a day in microseconds since midnight.
    fn time(&self) -> Option<i64> {
        match self {
            Self::Time(micros) => Some(*micros),
            Self::Integer(millis) => millis.checked_mul(1000),
            Self::Text(text) => match parse_time(&format!("1970-01-01 {}", &**text))? {
                Self::Local(at) => Some(at),
                _ => None,
            },
            _ => None,
        }
    }

    /// Whether it is a day without a time.
    pub(crate) fn is_day(&self) -> bool {
        matches!(self, Self::Date(_))
            || matches!(self, Self::Text(text) if text.len() == "2026-12-23".len())
    }

    /// An instant in the form that a column has for its times, of which `self` is one.
    pub(crate) fn alike(&self, instant: i64, zone: &Zone) -> Self {
        match self {
            Self::Local(_) => Self::Local(zone.to_local(instant)),
            Self::Date(_) => {
                i32::try_from(zone.to_local(instant).div_euclid(DAY)).map_or(Self::Null, Self::Date)
            }
            Self::Integer(_) => Self::Integer(instant.div_euclid(1000)),
            Self::Text(_) if self.is_day() => {
                Self::Text(Self::Date(0).alike(instant, zone).to_string().into())
            }
            Self::Text(sample) => {
                let zoned = sample.ends_with('Z');
                let at = if zoned {
                    instant
                } else {
                    zone.to_local(instant)
                };
                let mut text = Self::Local(at.div_euclid(SECOND) * SECOND).to_string();
                if sample.contains('T') {
                    text = text.replace(' ', "T");
                }

                if let Some((_, fraction)) = sample.split_once('.') {
                    let digits = fraction
                        .bytes()
                        .take_while(u8::is_ascii_digit)
                        .count()
                        .min(6);
                    let micros = format!("{:06}", at.rem_euclid(SECOND));
                    text = format!("{text}.{}", &micros[..digits]);
                }
                Self::Text(format!("{text}{}", if zoned { "Z" } else { "" }).into())
            }
            _ => Self::Instant(instant),
        }
    }
}

impl fmt::Display for Cell {
    /// The text that SQL reads. An instant ends with `+00`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Null => f.write_str("NULL"),
            Self::Boolean(value) => write!(f, "{value}"),
            Self::Integer(value) => write!(f, "{value}"),
            Self::Float(value) if value.is_infinite() => f.write_str(if *value < 0.0 {
                "-Infinity"
            } else {
                "Infinity"
            }),
            Self::Float(value) => write!(f, "{value:?}"),
            Self::Decimal(value) => f.write_str(&plain(value)),
            Self::Text(text) => f.write_str(text),
            Self::Bytes(bytes) => {
                f.write_str("\\x")?;
                bytes.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
            }
            Self::Local(i64::MAX) | Self::Instant(i64::MAX) | Self::Date(i32::MAX) => {
                f.write_str("infinity")
            }
            Self::Local(i64::MIN) | Self::Instant(i64::MIN) | Self::Date(i32::MIN) => {
                f.write_str("-infinity")
            }
            Self::Date(days) => {
                let end = date(f, i64::from(*days))?;
                f.write_str(end)
            }
            Self::Time(micros) => time(f, *micros),
            Self::Local(micros) | Self::Instant(micros) => {
                let end = date(f, micros.div_euclid(DAY))?;
                f.write_char(' ')?;
                time(f, micros.rem_euclid(DAY))?;
                f.write_str(if matches!(self, Self::Instant(_)) {
                    "+00"
                } else {
                    ""
                })?;
                f.write_str(end)
            }
        }
    }
}

/// Without the zeros that a column without a declared scale adds.
fn plain(value: &Decimal) -> String {
    let text = value.to_plain_string();
    if value.scale() < UNDECLARED_SCALE {
        return text;
    }
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}

/// The scale that Confluent's connector gives to numbers whose column declares none.
pub(crate) const UNDECLARED_SCALE: i32 = 127;

/// Writes a day, and returns what follows after the time: PostgreSQL counts years before the first
/// one with `BC`.
fn date(f: &mut impl Write, days: i64) -> Result<&'static str, fmt::Error> {
    let (year, month, day) = date_from_days(days);
    let (year, end) = if year > 0 {
        (year, "")
    } else {
        (1 - year, " BC")
    };
    write!(f, "{year:04}-{month:02}-{day:02}")?;
    Ok(end)
}

fn time(f: &mut impl Write, micros: i64) -> fmt::Result {
    f.write_str(if micros < 0 { "-" } else { "" })?;
    let seconds = (micros / SECOND).abs();
    let rest = (micros % SECOND).abs();
    write!(
        f,
        "{:02}:{:02}:{:02}",
        seconds / 3600,
        seconds / 60 % 60,
        seconds % 60
    )?;
    if rest == 0 {
        Ok(())
    } else {
        write!(f, ".{rest:06}")
    }
}

/// Reads `2026-12-23 10:00:00.5`, with `T`, a zone or without a time too.
pub(crate) fn parse_time(text: &str) -> Option<Cell> {
    let pieces = Pieces::parse(text).ok()?;
    let shown = pieces.date().to_datetime(pieces.time().unwrap_or_default());
    let micros = i64::try_from(
        shown
            .duration_since(civil::date(1970, 1, 1).into())
            .as_nanos()
            .div_euclid(1000),
    )
    .ok()?;
    Some(match pieces.to_numeric_offset() {
        Some(offset) => Cell::Instant(micros - i64::from(offset.seconds()) * SECOND),
        None => Cell::Local(micros),
    })
}

/// A value that a column or a field cannot hold.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the value `{value}` does not fit the type {kind}")]
pub(crate) struct TypeMismatch {
    value: String,
    kind: String,
}

impl TypeMismatch {
    pub(crate) fn new(value: &impl fmt::Display, kind: &str) -> Self {
        let text = value.to_string();
        let mut value: String = text.chars().take(100).collect();
        if value.len() < text.len() {
            value.push('…');
        }
        Self {
            value,
            kind: kind.to_owned(),
        }
    }
}
