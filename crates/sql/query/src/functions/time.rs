//! The arithmetic of dates, times and intervals.
use super::{
    Call, Entries,
    adapter::{Typed, called_on_null, strict},
};
use crate::{
    Interval, Result, Type, Value, Zone,
    data::{
        NO_MODIFIER,
        calendar::{self, DAY, Date, is_infinite, out_of_range},
        numeric,
    },
    error::fail,
};

/// The length of a month when an interval is justified.
const MONTH_DAYS: i64 = 30;

pub(super) const FUNCTIONS: Entries = &[
    (
        "now current_timestamp transaction_timestamp() timestamptz",
        strict!(now),
    ),
    (
        "current_date() date; localtimestamp() timestamp; localtime() time",
        strict!(now),
    ),
    ("+(date, int4) date", strict!(date_plus_days)),
    ("+(int4, date) date", strict!(days_plus_date)),
    ("-(date, int4) date", strict!(date_minus_days)),
    ("-(date, date) int4", strict!(difference)),
    (
        "+(T, interval) T for time timestamp timestamptz interval",
        strict!(plus_interval),
    ),
    (
        "+(interval, T) T for time timestamp timestamptz",
        strict!(interval_plus),
    ),
    (
        "-(T, interval) T for time timestamp timestamptz interval",
        strict!(minus_interval),
    ),
    (
        "+(date, T) timestamp for interval time",
        strict!(plus_interval),
    ),
    (
        "+(T, date) timestamp for interval time",
        strict!(interval_plus),
    ),
    ("-(date, interval) timestamp", strict!(minus_interval)),
    ("-(time, time) interval", strict!(time_difference)),
    (
        "-(T, T) interval for timestamp timestamptz",
        strict!(timestamp_difference),
    ),
    ("-(interval) interval", strict!(Interval::negated)),
    (
        "*(interval, float8) interval",
        strict!(interval_times_factor),
    ),
    (
        "*(float8, interval) interval",
        strict!(factor_times_interval),
    ),
    ("/(interval, float8) interval", strict!(divide_interval)),
    (
        "overlaps(T, T, T, T) bool; overlaps(T, interval, T, interval) bool; \
         overlaps(T, T, T, interval) bool; overlaps(T, interval, T, T) bool \
         for time timestamp timestamptz",
        called_on_null!(overlaps),
    ),
    (
        "age(T, T?) interval for timestamp timestamptz",
        strict!(age),
    ),
    ("justify_hours(interval) interval", strict!(justify_hours)),
    ("justify_days(interval) interval", strict!(justify_days)),
    (
        "justify_interval(interval) interval",
        strict!(justify_interval),
    ),
    (
        "isfinite(T) bool for date timestamp timestamptz interval",
        strict!(is_finite),
    ),
    (
        "timezone(T, timestamptz) timestamp for text interval",
        strict!(to_local_time),
    ),
    (
        "timezone(T, timestamp) timestamptz for text interval",
        strict!(to_instant),
    ),
];

fn now(call: &Call<'_>) -> Result<Value> {
    now_as(call, call.result_kind())
}

fn now_as(call: &Call<'_>, kind: Type) -> Result<Value> {
    let now = Value::Timestamp(call.session.options.now_micros);
    call.session
        .cast(&now, Type::TimestampTz, kind, NO_MODIFIER)
}

fn date_plus_days(date: &Value, days: i64) -> Result<Value> {
    if is_infinite(date) {
        return Ok(date.clone());
    }
    calendar::date(date.as_int() + days)
}

fn days_plus_date(days: i64, date: &Value) -> Result<Value> {
    date_plus_days(date, days)
}

fn date_minus_days(date: &Value, days: i64) -> Result<Value> {
    date_plus_days(date, -days)
}

/// Returns the days between two dates, or the microseconds between two times or timestamps.
fn difference(end: &Value, start: &Value) -> Result<i64> {
    match end.as_int().checked_sub(start.as_int()) {
        Some(difference) if is_finite(end) && is_finite(start) => Ok(difference),
        _ => Err(out_of_range("difference")),
    }
}

fn time_difference(end: &Value, start: &Value) -> Result<Interval> {
    Interval::from_parts([0, 0, difference(end, start)?.into()])
}

fn timestamp_difference(end: &Value, start: &Value) -> Result<Interval> {
    let (days, micros) = carry(0, difference(end, start)?.into(), DAY);
    Interval::from_parts([0, days, micros])
}

fn plus_interval(call: &Call<'_>, start: Typed<'_>, interval: Interval) -> Result<Value> {
    match start.value {
        Value::Interval(other) => other.plus(interval).map(Value::Interval),
        Value::Time(micros) => {
            let wrapped = (micros + interval.micros % DAY).rem_euclid(DAY);
            Ok(Value::Time(wrapped))
        }
        Value::Date(days) => {
            let midnight = calendar::midnight((*days).into())?;
            interval
                .add_to(midnight, &Zone::utc())
                .map(Value::Timestamp)
        }
        timestamp => interval
            .add_to(timestamp.as_int(), &call.zone_for(start.kind))
            .map(Value::Timestamp),
    }
}

fn interval_plus(call: &Call<'_>, interval: Interval, start: Typed<'_>) -> Result<Value> {
    plus_interval(call, start, interval)
}

fn minus_interval(call: &Call<'_>, start: Typed<'_>, interval: Interval) -> Result<Value> {
    plus_interval(call, start, interval.negated()?)
}

fn interval_times_factor(interval: Interval, factor: f64) -> Result<Interval> {
    interval.scaled(&|part| part * factor)
}

fn factor_times_interval(factor: f64, interval: Interval) -> Result<Interval> {
    interval_times_factor(interval, factor)
}

pub(super) fn divide_interval(interval: Interval, divisor: f64) -> Result<Interval> {
    if divisor == 0.0 {
        return Err(numeric::division_by_zero());
    }
    interval.scaled(&|part| part / divisor)
}

/// One side of `OVERLAPS`. It includes its start but not its end, unless the two are equal.
#[derive(PartialEq, PartialOrd)]
struct Period {
    start: Value,
    end: Value,
}

impl Period {
    fn new(call: &Call<'_>, start: Typed<'_>, end_or_length: &Value) -> Result<Self> {
        let mut end = match end_or_length {
            Value::Interval(_) if start.value.is_null() => Value::Null,
            Value::Interval(length) => plus_interval(call, start, *length)?,
            end => end.clone(),
        };
        let mut start = start.value.clone();

        // NULL sorts last, so a period with one known time starts at it.
        if start > end {
            std::mem::swap(&mut start, &mut end);
        }
        Ok(Self { start, end })
    }
}

/// Returns NULL if the answer depends on a time that is NULL.
fn overlaps(
    call: &Call<'_>,
    left_start: Typed<'_>,
    left_end: &Value,
    right_start: Typed<'_>,
    right_end: &Value,
) -> Result<Option<bool>> {
    let mut first = Period::new(call, left_start, left_end)?;
    let mut second = Period::new(call, right_start, right_end)?;
    if first > second {
        std::mem::swap(&mut first, &mut second);
    }

    let starts_inside = first.start < second.start && second.start < first.end;
    let is_known = !first.end.is_null() && (starts_inside || !second.end.is_null());
    Ok(is_known.then_some(starts_inside || first.start == second.start))
}

/// Computes `age(end, start)`, or `age(start)` up to today's midnight.
fn age(call: &Call<'_>, first: Typed<'_>, second: Option<i64>) -> Result<Interval> {
    if call.iter().any(is_infinite) {
        return Err(out_of_range("timestamp"));
    }

    let zone = call.zone_for(first.kind);
    let first = zone.to_local(first.value.as_int());
    let (end, start) = match second {
        Some(second) => (first, zone.to_local(second)),
        None => (now_as(call, Type::Date)?.as_int() * DAY, first),
    };

    let parts = if end < start {
        subtract_fields(start, end).map(|part| -part)
    } else {
        subtract_fields(end, start)
    };
    Interval::from_parts(parts.map(i128::from))
}

/// Subtracts two local times field by field, and returns months, days and microseconds.
fn subtract_fields(later: i64, earlier: i64) -> [i64; 3] {
    let (later_days, later_time) = calendar::split(later);
    let (earlier_days, earlier_time) = calendar::split(earlier);
    let later = Date::from_days(later_days);
    let earlier = Date::from_days(earlier_days);

    let (day_carry, micros) = calendar::split(later_time - earlier_time);
    let mut days = later.day - earlier.day + day_carry;
    let mut months = 12 * (later.year - earlier.year) + later.month - earlier.month;

    // A borrowed month has the length of the earlier date's month.
    if days < 0 {
        months -= 1;
        days += calendar::month_length(earlier.year, earlier.month);
    }
    [months, days, micros]
}

fn justify_hours(interval: Interval) -> Result<Interval> {
    let [months, days, micros] = interval.parts();
    let (days, micros) = carry(days, micros, DAY);
    Interval::from_parts([months, days, micros])
}

fn justify_days(interval: Interval) -> Result<Interval> {
    let [months, days, micros] = interval.parts();
    let (months, days) = carry(months, days, MONTH_DAYS);
    Interval::from_parts([months, days, micros])
}

fn justify_interval(interval: Interval) -> Result<Interval> {
    let (days, micros) = carry(0, interval.span(), DAY);
    let (months, days) = carry(0, days, MONTH_DAYS);
    Interval::from_parts([months, days, micros])
}

/// Moves whole large units out of the small ones, and gives both the same sign.
fn carry(large: i128, small: i128, small_per_large: i64) -> (i128, i128) {
    let ratio = i128::from(small_per_large);
    let total = large * ratio + small;
    (total / ratio, total % ratio)
}

fn is_finite(value: &Value) -> bool {
    !is_infinite(value)
}

fn to_local_time(zone: &Value, instant: i64) -> Result<Value> {
    Ok(Value::Timestamp(parse_zone(zone)?.to_local(instant)))
}

fn to_instant(zone: &Value, local: i64) -> Result<Value> {
    Ok(Value::Timestamp(parse_zone(zone)?.to_instant(local)))
}

/// Returns the time zone that a name or an interval stands for.
fn parse_zone(value: &Value) -> Result<Zone> {
    match value {
        Value::Interval(Interval {
            months: 0,
            days: 0,
            micros,
        }) => Zone::fixed(*micros),
        Value::Interval(interval) => fail!(
            INVALID_PARAMETER_VALUE,
            "interval time zone \"{interval}\" must not include months or days"
        ),
        name => Zone::in_query(name.as_str()),
    }
}
