//! The range and the text of dates and times. The year 0 is 1 BC.
use crate::{
    Error, Result, Value,
    error::{error, fail},
};
use core::fmt::NumBuffer;
use std::iter;

pub use crate::shared::calendar::{CYCLE_DAYS, Date, iso_week, month_length, month_start, weekday};

/// A second in microseconds.
pub const SECOND: i64 = 1_000_000;
/// A minute in microseconds.
pub const MINUTE: i64 = 60 * SECOND;
/// An hour in microseconds.
pub const HOUR: i64 = 60 * MINUTE;
/// A day in microseconds.
pub const DAY: i64 = 24 * HOUR;
/// The Julian day of 1970-01-01. Day 0 is the earliest date.
pub const JULIAN_EPOCH: i64 = 2_440_588;

/// The English names of the months.
pub const MONTHS: [&str; 12] = [
    "January",
    "February",
    "March",
    "April",
    "May",
    "June",
    "July",
    "August",
    "September",
    "October",
    "November",
    "December",
];
/// The English names of the days of the week.
pub const WEEKDAYS: [&str; 7] = [
    "Monday",
    "Tuesday",
    "Wednesday",
    "Thursday",
    "Friday",
    "Saturday",
    "Sunday",
];

/// Returns the days since 1970, if the date exists.
pub fn to_days(date: Date) -> Result<i64> {
    let Date { year, month, day } = date;
    if year.abs() > 6_000_000
        || !(1..=12).contains(&month)
        || !(1..=month_length(year, month)).contains(&day)
    {
        fail!(
            DATETIME_FIELD_OVERFLOW,
            "date field value out of range: {year}-{month:02}-{day:02}"
        );
    }
    Ok(month_start(year, month) + day - 1)
}

/// Splits a timestamp into days and the time of day.
#[inline]
pub fn split(micros: i64) -> (i64, i64) {
    (micros.div_euclid(DAY), micros.rem_euclid(DAY))
}

/// Returns the timestamp that is `micros` after the start of a day.
pub fn timestamp(days: i64, micros: i64) -> Result<i64> {
    let sum = days
        .checked_mul(DAY)
        .and_then(|start| start.checked_add(micros));
    sum.filter(|sum| (-JULIAN_EPOCH * DAY..i64::MAX - 8 * DAY).contains(sum))
        .ok_or_else(|| out_of_range("timestamp"))
}

/// Returns the date that is `days` after 1970-01-01, if it is within PostgreSQL's range.
pub fn date(days: i64) -> Result<Value> {
    if (-JULIAN_EPOCH..month_start(5_874_898, 1)).contains(&days) {
        Ok(Value::Date(days as i32))
    } else {
        Err(out_of_range("date"))
    }
}

/// Returns the timestamp at which a date starts.
pub fn midnight(days: i64) -> Result<i64> {
    match days as i32 {
        i32::MIN => Ok(i64::MIN),
        i32::MAX => Ok(i64::MAX),
        _ => timestamp(days, 0),
    }
}

/// Whether a date or a timestamp is one of the infinities.
pub fn is_infinite(value: &Value) -> bool {
    matches!(
        value,
        Value::Date(i32::MIN | i32::MAX) | Value::Timestamp(i64::MIN | i64::MAX)
    )
}

/// Returns the error for a value that a type of dates or times cannot hold.
pub fn out_of_range(kind: &str) -> Error {
    error!(DATETIME_FIELD_OVERFLOW, "{kind} out of range")
}

/// Appends a date. `write_time` appends what goes between it and the era.
pub(crate) fn write_date(days: i64, out: &mut String, write_time: impl FnOnce(&mut String)) {
    let Date { year, month, day } = Date::from_days(days);
    write_padded(if year > 0 { year } else { 1 - year }, 4, out);
    out.push('-');
    write_padded(month, 2, out);
    out.push('-');
    write_padded(day, 2, out);

    write_time(out);
    if year <= 0 {
        out.push_str(" BC");
    }
}

/// Formats a time of day or a duration, without its sign.
pub fn format_time(micros: i64) -> String {
    let mut text = String::new();
    write_time(micros, &mut text);
    text
}

/// Appends [`format_time`].
pub(crate) fn write_time(micros: i64, out: &mut String) {
    write_padded(micros / HOUR, 2, out);
    out.push(':');
    write_padded(micros / MINUTE % 60, 2, out);
    out.push(':');
    write_padded(micros / SECOND % 60, 2, out);

    if micros % SECOND != 0 {
        out.push('.');
        write_padded(micros % SECOND, 6, out);
        out.truncate(out.trim_end_matches('0').len());
    }
}

/// Formats an offset from UTC, without minutes and seconds that are zero.
pub fn format_offset(micros: i64) -> String {
    let mut text = String::new();
    write_offset(micros, &mut text);
    text
}

/// Appends [`format_offset`].
pub(crate) fn write_offset(micros: i64, out: &mut String) {
    out.push(if micros < 0 { '-' } else { '+' });
    write_time(micros, out);
    out.truncate(out.trim_end_matches(":00").len());
}

/// Appends a number without its sign, with at least `width` digits.
fn write_padded(number: i64, width: usize, out: &mut String) {
    let mut buffer = NumBuffer::new();
    let digits = number.unsigned_abs().format_into(&mut buffer);
    out.extend(iter::repeat_n('0', width.saturating_sub(digits.len())));
    out.push_str(digits);
}

/// Places a year of two digits between 1970 and 2069.
pub fn full_year(year: i64) -> i64 {
    match year {
        ..70 => 2000 + year,
        70..100 => 1900 + year,
        _ => year,
    }
}
