//! Takes dates and times apart, and rounds them down.
use super::{
    Call, Entries,
    adapter::{Typed, strict},
};
use crate::{
    Error, Interval, Result, Type, Value, Zone,
    data::{
        calendar::{self, DAY, Date, HOUR, MINUTE, SECOND, is_infinite, month_start, weekday},
        interval, numeric,
    },
    error::{error, fail},
};
use schema::data::Decimal;

pub(super) const FUNCTIONS: Entries = &[
    (
        "extract(text, T) numeric for date time timestamp timestamptz interval",
        strict!(extract),
    ),
    (
        "date_part(text, T) float8 for date time timestamp timestamptz interval",
        strict!(extract),
    ),
    (
        "date_trunc(text, T) T for timestamp timestamptz interval",
        strict!(date_trunc),
    ),
    (
        "date_trunc(text, timestamptz, text) timestamptz",
        strict!(date_trunc_in_zone),
    ),
    (
        "date_bin(interval, T, T) T for timestamp timestamptz",
        strict!(date_bin),
    ),
];

/// The fields that are not units of intervals.
const FIELDS: [&str; 9] = [
    "epoch",
    "dow",
    "isodow",
    "doy",
    "isoyear",
    "julian",
    "timezone",
    "timezone_hour",
    "timezone_minute",
];

fn unrecognized(unit: &str, kind: Type) -> Error {
    error!(
        INVALID_PARAMETER_VALUE,
        "unit \"{unit}\" not recognized for type {kind}"
    )
}

fn unsupported(unit: &str, kind: Type) -> Error {
    error!(
        FEATURE_NOT_SUPPORTED,
        "unit \"{unit}\" not supported for this {kind}"
    )
}

/// Returns the canonical name of a field, such as `minute` for `MINS`.
fn canonical_field(name: &str) -> Option<&'static str> {
    let field = FIELDS
        .into_iter()
        .find(|field| field.eq_ignore_ascii_case(name));
    field.or_else(|| interval::unit(name).map(|(unit, _)| unit))
}

/// Computes `extract`, which returns `numeric`, and `date_part`, which returns `float8`.
fn extract(call: &Call<'_>, name: &str, source: Typed<'_>) -> Result<Value> {
    let field = canonical_field(name).ok_or_else(|| unrecognized(name, source.kind))?;
    let number = source.value.as_int();
    let is_exact = call.result_kind() == Type::Numeric;

    let result = match (source.value, field) {
        (value, _) if is_infinite(value) => None,
        (Value::Interval(interval), _) => interval_field(*interval, field),
        (Value::Date(_), "epoch") => Some((number * (DAY / SECOND)).into()),
        (_, "epoch") => Some(Decimal::new(number.into(), 6)),
        // Only `date_part` takes a date for its midnight, and so has fields such as the hour.
        (Value::Date(_), _) => date_field(number, field)
            .map(Decimal::from)
            .or_else(|| time_field(0, field).filter(|_| !is_exact)),
        (Value::Time(_), _) => time_field(number, field),
        _ => {
            let has_zone = source.kind == Type::TimestampTz;
            let offset = has_zone.then(|| call.zone().offset(number));
            timestamp_field(number, offset, field)
        }
    };

    let result = result.ok_or_else(|| unsupported(name, source.kind))?;
    Ok(if is_exact {
        Value::numeric(result)
    } else {
        Value::Float(result.to_f64())
    })
}

/// Returns a field of a timestamp. `offset` is that of its time zone, if it has one.
fn timestamp_field(micros: i64, offset: Option<i64>, field: &str) -> Option<Decimal> {
    let (days, time) = calendar::split(micros.saturating_add(offset.unwrap_or(0)));
    Some(match field {
        "timezone" => (offset? / SECOND).into(),
        "timezone_hour" => (offset? / HOUR).into(),
        "timezone_minute" => (offset? / MINUTE % 60).into(),
        "julian" => numeric::add(
            &date_field(days, field)?.into(),
            &numeric::divide(&time.into(), &DAY.into()).ok()?,
        ),
        _ => time_field(time, field).or_else(|| date_field(days, field).map(Decimal::from))?,
    })
}

fn time_field(micros: i64, field: &str) -> Option<Decimal> {
    let (number, scale) = match field {
        "hour" => (micros / HOUR, 0),
        "minute" => (micros / MINUTE % 60, 0),
        "second" => (micros % MINUTE, 6),
        "millisecond" => (micros % MINUTE, 3),
        "microsecond" => (micros % MINUTE, 0),
        _ => return None,
    };
    Some(Decimal::new(number.into(), scale))
}

/// Returns a field of the date that is `days` after 1970-01-01.
pub(super) fn date_field(days: i64, field: &str) -> Option<i64> {
    let Date { year, month, day } = Date::from_days(days);
    // There is no year, century or millennium 0: the one before 1 is -1.
    let skip_zero = |number: i64| if number <= 0 { number - 1 } else { number };

    Some(match field {
        "day" => day,
        "month" => month,
        "quarter" => (month + 2) / 3,
        "year" => skip_zero(year),
        "decade" => year.div_euclid(10),
        "century" => skip_zero((year + 99).div_euclid(100)),
        "millennium" => skip_zero((year + 999).div_euclid(1000)),
        "week" => calendar::iso_week(days).1,
        "isoyear" => skip_zero(calendar::iso_week(days).0),
        "dow" => weekday(days + 1),
        "isodow" => weekday(days) + 1,
        "doy" => days - month_start(year, 1) + 1,
        "julian" => days + calendar::JULIAN_EPOCH,
        _ => return None,
    })
}

fn interval_field(interval: Interval, field: &str) -> Option<Decimal> {
    let months = i64::from(interval.months);
    Some(match field {
        // A year has 365.25 days here, which is 126 hours more than in a comparison.
        "epoch" => Decimal::new(
            interval.span() + i128::from(months / 12) * i128::from(126 * HOUR),
            6,
        ),
        "day" => i64::from(interval.days).into(),
        "month" => (months % 12).into(),
        "quarter" => (months % 12 / 3 + 1).into(),
        "year" | "decade" | "century" | "millennium" => {
            let (_, [months_per_unit, ..]) = interval::unit(field)?;
            (months / months_per_unit).into()
        }
        _ => time_field(interval.micros, field)?,
    })
}

fn date_trunc(call: &Call<'_>, unit: &str, source: Typed<'_>) -> Result<Value> {
    truncate(unit, source, &call.zone_for(source.kind))
}

fn date_trunc_in_zone(unit: &str, source: Typed<'_>, zone: &str) -> Result<Value> {
    truncate(unit, source, &Zone::in_query(zone)?)
}

fn truncate(name: &str, source: Typed<'_>, zone: &Zone) -> Result<Value> {
    let (unit, length) = interval::unit(name).ok_or_else(|| unrecognized(name, source.kind))?;
    let instant = match source.value {
        Value::Interval(_) if unit == "week" => return Err(unsupported(name, source.kind)),
        Value::Interval(interval) => return Ok(Value::Interval(interval.truncated(length))),
        value if is_infinite(value) => return Ok(value.clone()),
        value => value.as_int(),
    };

    let [unit_months, unit_days, unit_micros] = length;
    let (days, time) = calendar::split(zone.to_local(instant));
    if unit_months == 0 && unit_days == 0 {
        return Ok(Value::Timestamp(instant.saturating_sub(time % unit_micros)));
    }

    let first_day = match unit {
        "day" => days,
        "week" => days - weekday(days),
        // These begin with years such as 2001, while a decade begins with 2000.
        "century" | "millennium" => period_start(days, unit_months, 1),
        _ => period_start(days, unit_months, 0),
    };
    let midnight = calendar::timestamp(first_day, 0)?;
    Ok(Value::Timestamp(zone.to_instant(midnight)))
}

/// Returns the first day of the period that contains a day. Periods are counted from January of
/// `first_year`.
fn period_start(days: i64, period_months: i64, first_year: i64) -> i64 {
    let date = Date::from_days(days);
    let months = 12 * (date.year - first_year) + date.month - 1;
    let whole_periods = months.div_euclid(period_months);
    month_start(first_year, whole_periods * period_months + 1)
}

/// Rounds a timestamp down to a whole number of strides from `origin`.
fn date_bin(stride: Interval, source: &Value, origin: &Value) -> Result<Value> {
    if is_infinite(source) {
        return Ok(source.clone());
    }

    if stride.months != 0 {
        fail!(
            FEATURE_NOT_SUPPORTED,
            "timestamps cannot be binned into intervals containing months or years"
        );
    }

    if stride.span() <= 0 || is_infinite(origin) {
        fail!(
            DATETIME_FIELD_OVERFLOW,
            "the stride must be greater than zero, and the origin finite"
        );
    }

    let time = i128::from(source.as_int());
    let since_origin = time - i128::from(origin.as_int());

    // Windows call this for each event, and a division of 128 bits is several times slower.
    let within_bin = match (i64::try_from(since_origin), i64::try_from(stride.span())) {
        (Ok(since_origin), Ok(span)) => since_origin.rem_euclid(span).into(),
        _ => since_origin.rem_euclid(stride.span()),
    };
    let bin_start = time - within_bin;

    // The calendar reports the minimum as out of range.
    let micros = bin_start.try_into().unwrap_or(i64::MIN);
    calendar::timestamp(0, micros).map(Value::Timestamp)
}
