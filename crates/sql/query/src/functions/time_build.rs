//! Builds dates, times and intervals from numbers.
use super::{
    Call, Entries,
    adapter::{Parameter, strict},
};
use crate::{
    Interval, Result, Value, Zone,
    data::calendar::{self, DAY, Date, HOUR, MINUTE, SECOND, out_of_range},
    error::fail,
};

pub(super) const FUNCTIONS: Entries = &[
    ("to_timestamp(float8) timestamptz", strict!(from_epoch)),
    ("make_date(int4, int4, int4) date", strict!(make_date)),
    ("make_time(int4, int4, float8) time", strict!(make_time)),
    (
        "make_timestamp(int4, int4, int4, int4, int4, float8) timestamp",
        strict!(make_timestamp),
    ),
    (
        "make_timestamptz(int4, int4, int4, int4, int4, float8, text?) timestamptz",
        strict!(make_timestamptz),
    ),
    (
        "make_interval(int4?, int4?, int4?, int4?, int4?, int4?, float8?) interval",
        strict!(make_interval),
    ),
];

/// More seconds do not fit into 64 bits as microseconds.
const MAX_SECONDS: f64 = 9.2e12;

/// Three consecutive arguments that give a date.
#[derive(Clone, Copy)]
struct DateFields {
    year: i64,
    month: i64,
    day: i64,
}

impl<'a> Parameter<'a> for DateFields {
    const ARGUMENT_COUNT: usize = 3;

    fn read(call: &'a Call<'a>, index: usize) -> Self {
        Self {
            year: call[index].as_int(),
            month: call[index + 1].as_int(),
            day: call[index + 2].as_int(),
        }
    }
}

impl DateFields {
    fn to_days(self) -> Result<i64> {
        let Self { year, month, day } = self;

        // SQL writes 1 BC as -1, and the calendar as 0.
        let year = match year {
            0 => return Err(out_of_range("year 0")),
            ..0 => year + 1,
            1.. => year,
        };
        calendar::to_days(Date { year, month, day })
    }
}

fn from_epoch(seconds: f64) -> Result<Value> {
    if seconds.is_infinite() {
        // The cast saturates, and the extremes are the infinite timestamps.
        return Ok(Value::Timestamp(seconds as i64));
    }

    // PostgreSQL rounds relative to its own epoch.
    let epoch_days = calendar::month_start(2000, 1);
    let since_epoch = seconds - (epoch_days * DAY / SECOND) as f64;
    calendar::timestamp(epoch_days, to_micros(since_epoch)?).map(Value::Timestamp)
}

fn make_date(date: DateFields) -> Result<Value> {
    calendar::date(date.to_days()?)
}

fn make_time(hours: i64, minutes: i64, seconds: f64) -> Result<Value> {
    time_of_day(hours, minutes, seconds).map(Value::Time)
}

fn make_timestamp(date: DateFields, hours: i64, minutes: i64, seconds: f64) -> Result<Value> {
    let days = date.to_days()?;
    let time = time_of_day(hours, minutes, seconds)?;
    calendar::timestamp(days, time).map(Value::Timestamp)
}

fn make_timestamptz(
    call: &Call<'_>,
    date: DateFields,
    hours: i64,
    minutes: i64,
    seconds: f64,
    zone: Option<&str>,
) -> Result<Value> {
    let local = make_timestamp(date, hours, minutes, seconds)?.as_int();

    let instant = match zone {
        None => call.zone().to_instant(local),
        Some(zone) if zone.starts_with(char::is_numeric) => fail!(
            INVALID_PARAMETER_VALUE,
            "the numeric time zone \"{zone}\" needs a sign"
        ),
        // As in a literal, and unlike in `AT TIME ZONE`, a positive offset is east of UTC. So the
        // conversion is reversed.
        Some(zone) if zone.starts_with(['+', '-']) => Zone::in_query(zone)?.to_local(local),
        Some(zone) => Zone::in_query(zone)?.to_instant(local),
    };
    Ok(Value::Timestamp(instant))
}

fn make_interval(
    years: Option<i64>,
    months: Option<i64>,
    weeks: Option<i64>,
    days: Option<i64>,
    hours: Option<i64>,
    minutes: Option<i64>,
    seconds: Option<f64>,
) -> Result<Interval> {
    let or_zero = |field: Option<i64>| i128::from(field.unwrap_or(0));

    let months = 12 * or_zero(years) + or_zero(months);
    let days = 7 * or_zero(weeks) + or_zero(days);
    let minutes = 60 * or_zero(hours) + or_zero(minutes);
    let micros = minutes * i128::from(MINUTE) + i128::from(to_micros(seconds.unwrap_or(0.0))?);

    Interval::from_parts([months, days, micros])
}

/// Returns the microseconds since midnight. A leap second and 24:00:00 are allowed.
fn time_of_day(hours: i64, minutes: i64, seconds: f64) -> Result<i64> {
    let micros = to_micros(seconds)?;
    let is_valid =
        (0..=24).contains(&hours) && (0..60).contains(&minutes) && (0..=MINUTE).contains(&micros);

    is_valid
        .then(|| hours * HOUR + minutes * MINUTE + micros)
        .filter(|time| *time <= DAY)
        .ok_or_else(|| out_of_range("time field value"))
}

fn to_micros(seconds: f64) -> Result<i64> {
    if seconds.abs() < MAX_SECONDS {
        Ok((seconds * 1e6).round_ties_even() as i64)
    } else {
        Err(out_of_range("number of seconds"))
    }
}
