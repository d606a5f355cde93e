//! Fields, differences and intervals of times, in UTC. A BIGINT counts milliseconds since 1970.
use super::Call;
use crate::{
    eval::RowError,
    shared::calendar::{Date, iso_week, month_length, month_start, weekday},
    text::{self, Expression, Interval},
};
use schema::data::Value;

type Result<T = Value> = std::result::Result<T, RowError>;

pub(crate) const DAY_MS: i64 = 86_400_000;
pub(crate) const OUT_OF_RANGE: &str = "date out of range";
/// The first Monday of 1970.
const MONDAY_MS: i64 = 4 * DAY_MS;
/// Dates with a larger year, before or after the year 0, are out of range.
const MAX_YEAR: i64 = 9999;
const UNITS: &str = "YEAR, QUARTER, MONTH, WEEK, DAY, HOUR, MINUTE, SECOND or MILLISECOND";

fn unit(name: &str) -> Result<Interval> {
    Ok(Interval::unit(name)
        .ok_or_else(|| format!("'{name}' is not a unit of time; use {UNITS}"))?
        .1)
}

fn field(name: &str) -> Result<&'static str> {
    let unknown = || {
        format!("'{name}' is not a field of a time; use EPOCH, DOY, DOW, ISODOW, ISOYEAR, {UNITS}")
    };
    Ok(Interval::field(name).ok_or_else(unknown)?)
}

/// Rejects a misspelled unit before any row is read.
pub(crate) fn check_unit(call: &text::Call) -> Result<()> {
    match (call.name.as_str(), call.arguments.first()) {
        ("DATE_PART", Some(Expression::String(name))) => field(name).map(drop),
        ("DATE_TRUNC" | "TIMESTAMPDIFF", Some(Expression::String(name))) => unit(name).map(drop),
        _ => Ok(()),
    }
}

fn milliseconds(time: &Value) -> Result<i64> {
    match time {
        Value::Timestamp(at) | Value::Int64(at) => Ok(*at),
        Value::Date(days) => Ok(i64::from(*days) * DAY_MS),
        Value::Time(at) => Ok(i64::from(*at)),
        _ => Err("expected a time".into()),
    }
}

/// Returns a value of the same type as `model`.
fn like(model: &Value, at: i64) -> Result {
    let narrow = |number: i64| i32::try_from(number).map_err(|_| OUT_OF_RANGE);
    Ok(match model {
        Value::Int64(_) => Value::Int64(at),
        Value::Date(_) => Value::Date(narrow(at.div_euclid(DAY_MS))?),
        Value::Time(_) => Value::Time(narrow(at.rem_euclid(DAY_MS))?),
        _ => Value::Timestamp(at),
    })
}

fn date(at: i64) -> Result<Date> {
    let date = Date::from_days(at.div_euclid(DAY_MS));
    check_year(date.year).map(|()| date)
}

fn check_year(year: i64) -> Result<()> {
    if year.abs() <= MAX_YEAR {
        Ok(())
    } else {
        Err(OUT_OF_RANGE.into())
    }
}

/// Counts from January of the year 0.
fn month_number(at: i64) -> Result<i64> {
    date(at).map(Date::month_number)
}

/// Returns the start of a day of a month, or of its last day if it is shorter.
fn day_of_month(month_number: i64, day: i64) -> Result<i64> {
    let year = month_number.div_euclid(12);
    let month = month_number.rem_euclid(12) + 1;
    check_year(year)?;
    Ok((month_start(year, month) + day.min(month_length(year, month)) - 1) * DAY_MS)
}

fn add_months(at: i64, months: i64) -> Result<i64> {
    Ok(
        day_of_month(month_number(at)?.saturating_add(months), date(at)?.day)?
            + at.rem_euclid(DAY_MS),
    )
}

pub(crate) fn add(time: &Value, interval: Interval) -> Result {
    let at = milliseconds(time)?;
    match interval {
        Interval::Milliseconds(length) => like(time, at.checked_add(length).ok_or(OUT_OF_RANGE)?),
        Interval::Months(months) => like(time, add_months(at, months)?),
    }
}

pub(super) fn part(call: &mut Call<'_>) -> Result {
    let at = milliseconds(&call.values[1])?;
    Ok(Value::Int64(match field(call.text(0)?)? {
        "EPOCH" => at.div_euclid(1000),
        "HOUR" => at.rem_euclid(DAY_MS) / 3_600_000,
        "MINUTE" => at.rem_euclid(3_600_000) / 60_000,
        "SECOND" => at.rem_euclid(60_000) / 1000,
        "MILLISECOND" => at.rem_euclid(60_000),
        name if matches!(call.values[1], Value::Time(_)) => {
            return Err(format!("a TIME has no {name}").into());
        }
        name => date_field(name, date(at)?, at.div_euclid(DAY_MS)),
    }))
}

fn date_field(name: &str, date: Date, days: i64) -> i64 {
    match name {
        "YEAR" => date.year,
        "QUARTER" => (date.month + 2) / 3,
        "MONTH" => date.month,
        "WEEK" => iso_week(days).1,
        "ISOYEAR" => iso_week(days).0,
        "DOY" => days - month_start(date.year, 1) + 1,
        "DOW" => (weekday(days) + 1) % 7,
        "ISODOW" => weekday(days) + 1,
        _ => date.day,
    }
}

pub(super) fn truncate(call: &mut Call<'_>) -> Result {
    let at = milliseconds(&call.values[1])?;
    let start = match unit(call.text(0)?)? {
        Interval::Milliseconds(length) => {
            at.saturating_sub(at.saturating_sub(MONDAY_MS).rem_euclid(length))
        }
        Interval::Months(months) => day_of_month(month_number(at)?.div_euclid(months) * months, 1)?,
    };
    like(&call.values[1], start)
}

pub(super) fn difference(call: &mut Call<'_>) -> Result {
    let from = milliseconds(&call.values[1])?;
    let to = milliseconds(&call.values[2])?;
    Ok(Value::Int64(match unit(call.text(0)?)? {
        Interval::Milliseconds(length) => to.checked_sub(from).ok_or(OUT_OF_RANGE)? / length,
        Interval::Months(length) => {
            let earlier = from.min(to);
            let later = from.max(to);
            let months = month_number(later)? - month_number(earlier)?;
            let whole = months - i64::from(add_months(earlier, months)? > later);
            (to - from).signum() * (whole / length)
        }
    }))
}
