//! The arithmetic of dates, times and intervals, and their constructors.
use super::{
    Body::{CalledOnNull, Strict},
    Call, Entries,
};
use crate::{
    Interval, Result, Type, Value, Zone,
    data::{
        calendar::{self, DAY, Date, HOUR, MINUTE, SECOND, is_infinite, out_of_range},
        numeric,
    },
    error::fail,
};

pub(super) const FUNCTIONS: Entries = &[
    (
        "now current_timestamp transaction_timestamp() timestamptz",
        Strict(|c| now(c, c.expr.kind)),
    ),
    (
        "current_date() date; localtimestamp() timestamp; localtime() time",
        Strict(|c| now(c, c.expr.kind)),
    ),
    ("+(date, int4) date", Strict(|c| add_days(&c[0], c.int(1)))),
    ("+(int4, date) date", Strict(|c| add_days(&c[1], c.int(0)))),
    ("-(date, int4) date", Strict(|c| add_days(&c[0], -c.int(1)))),
    (
        "-(date, date) int4",
        Strict(|c| difference(c).map(Value::Int)),
    ),
    (
        "+(T, interval) T for time timestamp timestamptz interval",
        Strict(|c| add(c, 0, c[1].as_interval())),
    ),
    (
        "+(interval, T) T for time timestamp timestamptz",
        Strict(|c| add(c, 1, c[0].as_interval())),
    ),
    (
        "-(T, interval) T for time timestamp timestamptz interval",
        Strict(subtract),
    ),
    (
        "+(date, T) timestamp for interval time",
        Strict(|c| add(c, 0, c[1].as_interval())),
    ),
    (
        "+(T, date) timestamp for interval time",
        Strict(|c| add(c, 1, c[0].as_interval())),
    ),
    ("-(date, interval) timestamp", Strict(subtract)),
    (
        "-(time, time) interval",
        Strict(|c| interval([0, 0, difference(c)?.into()])),
    ),
    (
        "-(T, T) interval for timestamp timestamptz",
        Strict(|c| interval(carry([0, 0, difference(c)?.into()], 1, DAY))),
    ),
    (
        "-(interval) interval",
        Strict(|c| c[0].as_interval().negated().map(Value::Interval)),
    ),
    (
        "*(interval, float8) interval",
        Strict(|c| multiply(&c[0], c.float(1))),
    ),
    (
        "*(float8, interval) interval",
        Strict(|c| multiply(&c[1], c.float(0))),
    ),
    (
        "/(interval, float8) interval",
        Strict(|c| divide(&c[0], c.float(1))),
    ),
    (
        "overlaps(T, T, T, T) bool; overlaps(T, interval, T, interval) bool; overlaps(T, T, T, interval) bool; \
         overlaps(T, interval, T, T) bool for time timestamp timestamptz",
        CalledOnNull(overlaps),
    ),
    ("age(T, T?) interval for timestamp timestamptz", Strict(age)),
    (
        "justify_hours(interval) interval",
        Strict(|c| interval(carry(c[0].as_interval().parts(), 1, DAY))),
    ),
    (
        "justify_days(interval) interval",
        Strict(|c| interval(carry(c[0].as_interval().parts(), 0, 30))),
    ),
    (
        "justify_interval(interval) interval",
        Strict(|c| {
            interval(carry(
                carry([0, 0, c[0].as_interval().span()], 1, DAY),
                0,
                30,
            ))
        }),
    ),
    (
        "isfinite(T) bool for date timestamp timestamptz interval",
        Strict(|c| Ok((!is_infinite(&c[0])).into())),
    ),
    (
        "timezone(T, timestamptz) timestamp for text interval",
        Strict(|c| Ok(Value::Timestamp(zone(&c[0])?.to_local(c.int(1))))),
    ),
    (
        "timezone(T, timestamp) timestamptz for text interval",
        Strict(|c| Ok(Value::Timestamp(zone(&c[0])?.to_instant(c.int(1))))),
    ),
    ("to_timestamp(float8) timestamptz", Strict(from_epoch)),
    (
        "make_date(int4, int4, int4) date",
        Strict(|c| calendar::date(make_days(c)?)),
    ),
    (
        "make_time(int4, int4, float8) time",
        Strict(|c| make_time(c).map(Value::Time)),
    ),
    (
        "make_timestamp(int4, int4, int4, int4, int4, float8) timestamp",
        Strict(|c| make_timestamp(c, &Zone::utc())),
    ),
    (
        "make_timestamptz(int4, int4, int4, int4, int4, float8, text?) timestamptz",
        Strict(|c| make_timestamp(c, c.zone())),
    ),
    (
        "make_interval(int4?, int4?, int4?, int4?, int4?, int4?, float8?) interval",
        Strict(make_interval),
    ),
];

fn now(call: &Call<'_>, kind: Type) -> Result<Value> {
    call.session.cast(
        &Value::Timestamp(call.session.options.now_micros),
        Type::TimestampTz,
        kind,
        -1,
    )
}

fn interval(parts: [i128; 3]) -> Result<Value> {
    Interval::from_parts(parts).map(Value::Interval)
}

/// Moves whole units from the part after `larger` into it, and gives both one sign.
fn carry(mut parts: [i128; 3], larger: usize, unit: i64) -> [i128; 3] {
    let unit = i128::from(unit);
    let total = parts[larger] * unit + parts[larger + 1];
    (parts[larger], parts[larger + 1]) = (total / unit, total % unit);
    parts
}

fn add_days(date: &Value, days: i64) -> Result<Value> {
    if is_infinite(date) {
        Ok(date.clone())
    } else {
        calendar::date(date.as_int() + days)
    }
}

fn difference(call: &Call<'_>) -> Result<i64> {
    call.int(0)
        .checked_sub(call.int(1))
        .filter(|_| !call.iter().any(is_infinite))
        .ok_or_else(|| out_of_range("difference"))
}

fn add(call: &Call<'_>, index: usize, interval: Interval) -> Result<Value> {
    match &call[index] {
        Value::Interval(other) => other.plus(interval).map(Value::Interval),
        Value::Time(micros) => Ok(Value::Time(
            (micros + interval.micros % DAY).rem_euclid(DAY),
        )),
        Value::Date(days) => interval
            .add_to(calendar::midnight((*days).into())?, &Zone::utc())
            .map(Value::Timestamp),
        value => interval
            .add_to(value.as_int(), &call.zone_of(index))
            .map(Value::Timestamp),
    }
}

fn subtract(call: &Call<'_>) -> Result<Value> {
    add(call, 0, call[1].as_interval().negated()?)
}

fn multiply(interval: &Value, factor: f64) -> Result<Value> {
    interval
        .as_interval()
        .scaled(&|part| part * factor)
        .map(Value::Interval)
}

pub(super) fn divide(interval: &Value, divisor: f64) -> Result<Value> {
    if divisor == 0.0 {
        return Err(numeric::division_by_zero());
    }
    interval
        .as_interval()
        .scaled(&|part| part / divisor)
        .map(Value::Interval)
}

/// A period has its start but not its end, unless the two are equal.
fn overlaps(call: &Call<'_>) -> Result<Value> {
    // NULL sorts last, so a period with one known time starts at it.
    let period = |index: usize| -> Result<_> {
        let (start, end) = match (&call[index], &call[index + 1]) {
            (Value::Null, Value::Interval(_)) => (Value::Null, Value::Null),
            (start, Value::Interval(length)) => (start.clone(), add(call, index, *length)?),
            (start, end) => (start.clone(), end.clone()),
        };
        Ok(if start <= end {
            (start, end)
        } else {
            (end, start)
        })
    };

    let left = period(0)?;
    let right = period(2)?;
    let (first, second) = if left <= right {
        (left, right)
    } else {
        (right, left)
    };
    let starts_inside = first.0 < second.0 && second.0 < first.1;
    let is_known = !first.1.is_null() && (starts_inside || !second.1.is_null());
    Ok(is_known
        .then_some(starts_inside || first.0 == second.0)
        .into())
}

/// Subtracts field by field. A borrowed month has the length of the earlier date's month.
fn age(call: &Call<'_>) -> Result<Value> {
    if call.iter().any(is_infinite) {
        return Err(out_of_range("timestamp"));
    }
    let local = |index| call.zone_of(0).to_local(call.int(index));
    let (end, start) = if call.len() == 2 {
        (local(0), local(1))
    } else {
        (now(call, Type::Date)?.as_int() * DAY, local(0))
    };
    let [(later, later_time), (earlier, earlier_time)] = [end.max(start), end.min(start)]
        .map(calendar::split)
        .map(|(days, time)| (Date::from_days(days), time));
    let (borrowed, micros) = calendar::split(later_time - earlier_time);
    let days = later.day - earlier.day + borrowed;
    let month = calendar::month_length(earlier.year, earlier.month);
    let months = 12 * (later.year - earlier.year) + later.month - earlier.month;
    let parts = if days < 0 {
        [months - 1, days + month, micros]
    } else {
        [months, days, micros]
    };
    interval(parts.map(|part| i128::from(if end < start { -part } else { part })))
}

fn zone(value: &Value) -> Result<Zone> {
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

fn micros(seconds: f64) -> Result<i64> {
    if seconds.abs() < 9.2e12 {
        Ok((seconds * 1e6).round_ties_even() as i64)
    } else {
        Err(out_of_range("number of seconds"))
    }
}

fn from_epoch(call: &Call<'_>) -> Result<Value> {
    if call.float(0).is_infinite() {
        return Ok(Value::Timestamp(call.float(0) as i64));
    }
    // PostgreSQL rounds relative to its own epoch.
    let epoch = calendar::month_start(2000, 1);
    calendar::timestamp(
        epoch,
        micros(call.float(0) - (epoch * DAY / SECOND) as f64)?,
    )
    .map(Value::Timestamp)
}

fn make_days(call: &Call<'_>) -> Result<i64> {
    match call.int(0) {
        0 => Err(out_of_range("year 0")),
        year => Date {
            year: year + i64::from(year < 0),
            month: call.int(1),
            day: call.int(2),
        }
        .to_days(),
    }
}

fn make_time(fields: &[Value]) -> Result<i64> {
    let hours = fields[0].as_int();
    let minutes = fields[1].as_int();
    let micros = micros(fields[2].as_float())?;
    let is_valid =
        (0..=24).contains(&hours) && (0..60).contains(&minutes) && (0..=MINUTE).contains(&micros);
    is_valid
        .then(|| hours * HOUR + minutes * MINUTE + micros)
        .filter(|time| *time <= DAY)
        .ok_or_else(|| out_of_range("time field value"))
}

fn make_timestamp(call: &Call<'_>, default_zone: &Zone) -> Result<Value> {
    let local = calendar::timestamp(make_days(call)?, make_time(&call[3..])?)?;
    if call.text(6).starts_with(char::is_numeric) {
        fail!(
            INVALID_PARAMETER_VALUE,
            "the numeric time zone \"{}\" needs a sign",
            call.text(6)
        );
    }

    if call.text(6).starts_with(['+', '-']) {
        // As in a literal, and unlike in `AT TIME ZONE`, a positive offset is east of UTC.
        return Ok(Value::Timestamp(zone(&call[6])?.to_local(local)));
    }

    Ok(Value::Timestamp(
        call.get(6)
            .map(zone)
            .transpose()?
            .as_ref()
            .unwrap_or(default_zone)
            .to_instant(local),
    ))
}

fn make_interval(call: &Call<'_>) -> Result<Value> {
    let [years, months, weeks, days, hours, minutes] =
        [0, 1, 2, 3, 4, 5].map(|index| i128::from(call.int_or(index, 0)));
    let micros = i128::from(micros(call.get(6).map_or(0.0, Value::as_float))?);
    interval([
        12 * years + months,
        7 * weeks + days,
        (60 * hours + minutes) * i128::from(MINUTE) + micros,
    ])
}
