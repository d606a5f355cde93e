//! Converts dates, times and intervals from their ISO text. Days are those of the proleptic
//! Gregorian calendar.

use super::named;
use crate::database::cell::{DAY, SECOND};
use java::calendar::{date_from_days, days_from_date};
use schema::data::{Schema, Value};
use std::fmt::Write;

/// `time.precision.mode`
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum TimeMode {
    /// Milliseconds if the column has no more digits, otherwise microseconds.
    #[default]
    Adaptive,
    AdaptiveTimeMicroseconds,
    Connect,
    IsoText,
    Microseconds,
    Nanoseconds,
}

/// What PostgreSQL's JDBC driver has for `infinity` and `-infinity`, in milliseconds.
const FOREVER: i64 = 9_223_372_036_825_200_000;
const NEVER: i64 = -9_223_372_036_832_400_000;

impl TimeMode {
    pub(super) fn date_schema(self) -> Schema {
        match self {
            Self::Connect => Schema::date(),
            Self::IsoText => named(Schema::string(), "time.IsoDate"),
            _ => named(Schema::int32(), "time.Date"),
        }
    }

    pub(super) fn time_schema(self, digits: u8) -> Schema {
        match self {
            Self::Connect => Schema::time(),
            Self::IsoText => named(Schema::string(), "time.IsoTime"),
            Self::Nanoseconds => named(Schema::int64(), "time.NanoTime"),
            Self::Adaptive if digits <= 3 => named(Schema::int32(), "time.Time"),
            _ => named(Schema::int64(), "time.MicroTime"),
        }
    }

    pub(super) fn timestamp_schema(self, digits: u8) -> Schema {
        match self {
            Self::Connect => Schema::timestamp(),
            Self::IsoText => named(Schema::string(), "time.IsoTimestamp"),
            Self::Nanoseconds => named(Schema::int64(), "time.NanoTimestamp"),
            Self::Adaptive | Self::AdaptiveTimeMicroseconds if digits <= 3 => {
                named(Schema::int64(), "time.Timestamp")
            }
            _ => named(Schema::int64(), "time.MicroTimestamp"),
        }
    }

    pub(super) fn date(self, text: &str) -> Option<Value> {
        let days = match text {
            "infinity" | "-infinity" if self == Self::IsoText => return Some(Value::string(text)),
            "infinity" => i32::MAX,
            "-infinity" => i32::MIN,
            _ => i32::try_from(split_date(text)?.0).ok()?,
        };
        Some(match self {
            Self::Connect => Value::Date(days),
            Self::IsoText => iso(|out| write_date(out, days.into())),
            _ => Value::Int32(days),
        })
    }

    pub(super) fn time(self, text: &str, digits: u8) -> Option<Value> {
        let micros = duration(text)?;
        let of_a_day = (0..=DAY).contains(&micros).then_some(micros);
        Some(match self {
            Self::Connect => Value::Time(i32::try_from(of_a_day? / 1000).ok()?),
            Self::IsoText => of_a_day.map(|micros| iso(|out| write_time(out, micros, None)))?,
            Self::Nanoseconds => Value::Int64(micros.checked_mul(1000)?),
            Self::Adaptive if digits <= 3 => Value::Int32(i32::try_from(micros / 1000).ok()?),
            _ => Value::Int64(micros),
        })
    }

    pub(super) fn timestamp(self, text: &str, digits: u8) -> Option<Value> {
        let (micros, millis) = match text {
            "infinity" | "-infinity" if self == Self::IsoText => return Some(Value::string(text)),
            "infinity" => (i64::MAX, FOREVER),
            "-infinity" => (i64::MIN, NEVER),
            _ => instant(text).map(|micros| (micros, micros.div_euclid(1000)))?,
        };
        Some(match self {
            Self::Connect => Value::Timestamp(millis),
            Self::IsoText => iso(|out| write_instant(out, micros, None)),
            Self::Nanoseconds if matches!(micros, i64::MIN | i64::MAX) => Value::Int64(micros),
            Self::Nanoseconds => Value::Int64(micros.checked_mul(1000)?),
            Self::Adaptive | Self::AdaptiveTimeMicroseconds if digits <= 3 => Value::Int64(millis),
            _ => Value::Int64(micros),
        })
    }
}

/// Whether it is one of MySQL's dates with a zero for the month or the day.
pub(super) fn is_zero_date(text: &str) -> bool {
    text.get(4..8) == Some("-00-") || text.get(7..10) == Some("-00")
}

/// Reads a date or timestamp of an event, in UTC and of any year, as microseconds since 1970.
pub(crate) fn parse_iso_timestamp(text: &str) -> Option<i64> {
    match text {
        "infinity" => return Some(i64::MAX),
        "-infinity" => return Some(i64::MIN),
        _ => {}
    }
    let text = text.strip_suffix('Z')?.replace('T', " ");
    let (year, rest) = text.split_at(1 + text.get(1..)?.find('-')?);
    match year.parse::<i32>().ok()? {
        year @ ..=0 => instant(&format!("{:04}{rest} BC", 1 - i64::from(year))),
        year => instant(&format!("{year:04}{rest}")),
    }
}

pub(super) fn zoned_timestamp(text: &str, digits: u8) -> Option<String> {
    if text.ends_with("infinity") {
        return Some(text.to_owned());
    }
    let mut out = String::with_capacity(32);
    write_instant(&mut out, instant(text)?, Some(digits));
    Some(out + "Z")
}

pub(super) fn zoned_time(text: &str) -> Option<String> {
    let micros = time_in_utc(text)?;
    let mut out = String::new();
    write_time(
        &mut out,
        if text == "24:00:00+00" {
            DAY
        } else {
            micros.rem_euclid(DAY)
        },
        None,
    );
    Some(out + "Z")
}

/// Reads the interval style `postgres`. A month counts as a twelfth of 365.25 days.
pub(super) fn interval(text: &str, as_text: bool) -> Option<Value> {
    let mut years = 0_i32;
    let mut months = 0_i32;
    let mut days = 0_i32;
    let mut micros = 0;
    let mut words = text.split(' ');
    while let Some(word) = words.next() {
        if word.contains(':') {
            micros = duration(word)?;
            continue;
        }
        match words.next()?.trim_end_matches('s') {
            "year" => years = word.parse().ok()?,
            "mon" => months = word.parse().ok()?,
            "day" => days = word.parse().ok()?,
            _ => return None,
        }
    }

    if as_text {
        let hours = micros / (3600 * SECOND);
        let minutes = micros / (60 * SECOND) % 60;
        let seconds =
            schema::data::Decimal::new((micros % (60 * SECOND)).into(), 6).to_plain_string();
        let seconds = seconds.trim_end_matches('0').trim_end_matches('.');
        return Some(Value::string(format!(
            "P{years}Y{months}M{days}DT{hours}H{minutes}M{seconds}S"
        )));
    }

    let seconds =
        (i128::from(years) * 12 + i128::from(months)) * 2_629_800 + i128::from(days) * 86_400;
    i64::try_from(seconds * i128::from(SECOND) + i128::from(micros))
        .ok()
        .map(Value::Int64)
}

/// Returns the days since 1970, and the time that follows the date.
fn split_date(text: &str) -> Option<(i64, &str)> {
    let (text, is_bc) = text
        .strip_suffix(" BC")
        .map_or((text, false), |text| (text, true));
    let (date, time) = text.split_once(' ').unwrap_or((text, ""));
    let mut parts = date.split('-');
    let year = i64::from(parts.next()?.parse::<u32>().ok()?);
    let mut next = |max| {
        parts
            .next()?
            .parse::<i64>()
            .ok()
            .filter(|number| (1..=max).contains(number))
    };
    Some((
        days_from_date(if is_bc { 1 - year } else { year }, next(12)?, next(31)?),
        time,
    ))
}

/// Returns microseconds since 1970. A time without an offset counts as UTC.
fn instant(text: &str) -> Option<i64> {
    let (days, time) = split_date(text)?;
    days.checked_mul(DAY)?.checked_add(if time.is_empty() {
        0
    } else {
        time_in_utc(time)?
    })
}

fn time_in_utc(text: &str) -> Option<i64> {
    match text.bytes().position(|byte| matches!(byte, b'+' | b'-')) {
        Some(sign) => duration(&text[..sign])?.checked_sub(duration(&text[sign..])?),
        None => duration(text),
    }
}

/// Reads `[-]hours[:minutes[:seconds[.fraction]]]` as microseconds.
fn duration(text: &str) -> Option<i64> {
    let unsigned = text.trim_start_matches(['+', '-']);
    let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
    let mut micros = 0_i64;
    for (part, unit) in whole.split(':').zip([3600 * SECOND, 60 * SECOND, SECOND]) {
        micros = micros.checked_add(i64::from(part.parse::<u32>().ok()?).checked_mul(unit)?)?;
    }
    for (digit, unit) in fraction.chars().zip([100_000, 10_000, 1000, 100, 10, 1]) {
        micros = micros.checked_add(i64::from(digit.to_digit(10)?) * unit)?;
    }
    Some(if text.starts_with('-') {
        -micros
    } else {
        micros
    })
}

fn iso(write: impl FnOnce(&mut String)) -> Value {
    let mut out = String::with_capacity(32);
    write(&mut out);
    Value::string(out + "Z")
}

fn write_instant(out: &mut String, micros: i64, digits: Option<u8>) {
    write_date(out, micros.div_euclid(DAY));
    out.push('T');
    write_time(out, micros.rem_euclid(DAY), digits);
}

pub(crate) fn write_date(out: &mut String, days: i64) {
    let (year, month, day) = date_from_days(days);
    out.push_str(match year {
        ..0 => "-",
        10_000.. => "+",
        _ => "",
    });
    let _ = write!(out, "{:04}-{month:02}-{day:02}", year.abs());
}

/// Writes a duration that is not negative. Its fraction has `digits` digits, or else as few as it
/// needs.
pub(crate) fn write_time(out: &mut String, micros: i64, digits: Option<u8>) {
    let seconds = micros / SECOND;
    let fraction = micros % SECOND;
    let _ = write!(
        out,
        "{:02}:{:02}:{:02}.{fraction:06}",
        seconds / 3600,
        seconds / 60 % 60,
        seconds % 60
    );

    let end = match digits {
        Some(digits) => out.len() - 6_usize.saturating_sub(digits.into()),
        None => out.trim_end_matches('0').len(),
    };
    out.truncate(end);
    if out.ends_with('.') {
        out.pop();
    }
}
