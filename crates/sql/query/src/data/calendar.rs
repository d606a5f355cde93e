//! The Gregorian calendar, and the text of dates and times. The year 0 is 1 BC.
use crate::{
    Error, Result, Value,
    error::{error, fail},
};

pub(crate) const SECOND: i64 = 1_000_000;
pub(crate) const MINUTE: i64 = 60 * SECOND;
pub(crate) const HOUR: i64 = 60 * MINUTE;
pub(crate) const DAY: i64 = 24 * HOUR;
/// The Julian day of 1970-01-01. Day 0 is the earliest date.
pub(crate) const JULIAN_EPOCH: i64 = 2_440_588;
/// The calendar repeats after 400 years.
pub(crate) const CYCLE_DAYS: i64 = 146_097;
/// The days from 0000-03-01 to 1970-01-01. In a year that starts in March, the leap day is the
/// last.
const MARCH_EPOCH: i64 = 719_468;

pub(crate) const MONTHS: [&str; 12] = [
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
pub(crate) const WEEKDAYS: [&str; 7] = [
    "Monday",
    "Tuesday",
    "Wednesday",
    "Thursday",
    "Friday",
    "Saturday",
    "Sunday",
];

/// A date by its fields.
#[derive(Clone, Copy)]
pub(crate) struct Date {
    pub year: i64,
    pub month: i64,
    pub day: i64,
}

impl Date {
    pub(crate) fn from_days(days: i64) -> Self {
        // Until the last step, years begin in March and everything counts from 0.
        let cycle = (days + MARCH_EPOCH).div_euclid(CYCLE_DAYS);
        let day_of_cycle = (days + MARCH_EPOCH).rem_euclid(CYCLE_DAYS);

        // There is a leap day every 4 years, but not every 100, but again every 400.
        let leap_days =
            day_of_cycle / 1460 - day_of_cycle / 36_524 + day_of_cycle / (CYCLE_DAYS - 1);
        let year = (day_of_cycle - leap_days) / 365;
        let day_of_year = day_of_cycle - (365 * year + year / 4 - year / 100);

        // From March on, the lengths of months repeat every 5 months, which have 153 days.
        let month = (5 * day_of_year + 2) / 153;
        let day = day_of_year - (153 * month + 2) / 5;

        let is_january_or_february = month >= 10;
        Self {
            year: cycle * 400 + year + i64::from(is_january_or_february),
            month: (month + 2) % 12 + 1,
            day: day + 1,
        }
    }

    /// Returns the days since 1970, if the date exists.
    pub(crate) fn to_days(self) -> Result<i64> {
        let Self { year, month, day } = self;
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
}

/// The first day of a month. Months outside of 1 to 12 are in other years.
pub(crate) fn month_start(year: i64, month: i64) -> i64 {
    // As in `Date::from_days`, the year begins in March.
    let year = year + (month - 3).div_euclid(12);
    let month = (month - 3).rem_euclid(12);

    let leap_days = year.div_euclid(4) - year.div_euclid(100) + year.div_euclid(400);
    let day_of_year = (153 * month + 2) / 5;
    365 * year + leap_days + day_of_year - MARCH_EPOCH
}

pub(crate) fn month_length(year: i64, month: i64) -> i64 {
    month_start(year, month + 1) - month_start(year, month)
}

/// The days since Monday.
pub(crate) fn weekday(days: i64) -> i64 {
    // 1970-01-01 was a Thursday.
    (days + 3).rem_euclid(7)
}

/// The year and the week of ISO 8601.
pub(crate) fn iso_week(days: i64) -> (i64, i64) {
    // A week belongs to the year of its Thursday.
    let thursday = days - weekday(days) + 3;
    let year = Date::from_days(thursday).year;
    (year, (thursday - month_start(year, 1)) / 7 + 1)
}

/// Splits a timestamp into days and the time of day.
pub(crate) fn split(micros: i64) -> (i64, i64) {
    (micros.div_euclid(DAY), micros.rem_euclid(DAY))
}

/// Returns the timestamp that is `micros` after the start of a day.
pub(crate) fn timestamp(days: i64, micros: i64) -> Result<i64> {
    let sum = days
        .checked_mul(DAY)
        .and_then(|start| start.checked_add(micros));
    sum.filter(|sum| (-JULIAN_EPOCH * DAY..i64::MAX - 8 * DAY).contains(sum))
        .ok_or_else(|| out_of_range("timestamp"))
}

/// Returns the date that is `days` after 1970-01-01, if it is within PostgreSQL's range.
pub(crate) fn date(days: i64) -> Result<Value> {
    if (-JULIAN_EPOCH..month_start(5_874_898, 1)).contains(&days) {
        Ok(Value::Date(days as i32))
    } else {
        Err(out_of_range("date"))
    }
}

/// Returns the timestamp at which a date starts.
pub(crate) fn midnight(days: i64) -> Result<i64> {
    match days as i32 {
        i32::MIN => Ok(i64::MIN),
        i32::MAX => Ok(i64::MAX),
        _ => timestamp(days, 0),
    }
}

pub(crate) fn is_infinite(value: &Value) -> bool {
    matches!(
        value,
        Value::Date(i32::MIN | i32::MAX) | Value::Timestamp(i64::MIN | i64::MAX)
    )
}

pub(crate) fn out_of_range(kind: &str) -> Error {
    error!(DATETIME_FIELD_OVERFLOW, "{kind} out of range")
}

/// Formats a date. `time` goes between it and the era.
pub(crate) fn format_date(days: i64, time: &str) -> String {
    let Date { year, month, day } = Date::from_days(days);
    let (year, era) = if year > 0 {
        (year, "")
    } else {
        (1 - year, " BC")
    };
    format!("{year:04}-{month:02}-{day:02}{time}{era}")
}

/// Formats a time of day or a duration, without its sign.
pub(crate) fn format_time(micros: i64) -> String {
    let hours = (micros / HOUR).abs();
    let minutes = (micros / MINUTE % 60).abs();
    let seconds = (micros / SECOND % 60).abs();
    let fraction = (micros % SECOND).abs();

    let mut text = format!("{hours:02}:{minutes:02}:{seconds:02}.{fraction:06}");
    text.truncate(text.trim_end_matches('0').trim_end_matches('.').len());
    text
}

/// Formats an offset from UTC, without minutes and seconds that are zero.
pub(crate) fn format_offset(micros: i64) -> String {
    let sign = if micros < 0 { "-" } else { "+" };
    [sign, format_time(micros).trim_end_matches(":00")].concat()
}

/// Places a year of two digits between 1970 and 2069.
pub(crate) fn full_year(year: i64) -> i64 {
    match year {
        ..70 => 2000 + year,
        70..100 => 1900 + year,
        _ => year,
    }
}
