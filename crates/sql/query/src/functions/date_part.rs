//! Takes dates and times apart, and rounds them down.
use super::{Body::Strict, Call, Entries};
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
        Strict(extract),
    ),
    (
        "date_part(text, T) float8 for date time timestamp timestamptz interval",
        Strict(extract),
    ),
    (
        "date_trunc(text, T) T for timestamp timestamptz interval",
        Strict(|c| truncate(c, &c.zone_of(1))),
    ),
    (
        "date_trunc(text, timestamptz, text) timestamptz",
        Strict(|c| truncate(c, &Zone::in_query(c.text(2))?)),
    ),
    (
        "date_bin(interval, T, T) T for timestamp timestamptz",
        Strict(bin),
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

fn unrecognized(call: &Call<'_>) -> Error {
    error!(
        INVALID_PARAMETER_VALUE,
        "unit \"{}\" not recognized for type {}",
        call.text(0),
        call.kind(1)
    )
}

fn unsupported(call: &Call<'_>) -> Error {
    error!(
        FEATURE_NOT_SUPPORTED,
        "unit \"{}\" not supported for this {}",
        call.text(0),
        call.kind(1)
    )
}

fn extract(call: &Call<'_>) -> Result<Value> {
    let field = FIELDS
        .into_iter()
        .find(|field| field.eq_ignore_ascii_case(call.text(0)));
    let field = field
        .or_else(|| Some(interval::unit(call.text(0))?.0))
        .ok_or_else(|| unrecognized(call))?;
    let number = call.int(1);
    let is_exact = call.expr.kind == Type::Numeric;
    let result = match (&call[1], field) {
        (value, _) if is_infinite(value) => None,
        (Value::Interval(interval), _) => interval_field(*interval, field),
        (Value::Date(_), "epoch") => Some((number * (DAY / SECOND)).into()),
        (_, "epoch") => Some(Decimal::new(number.into(), 6)),
        (Value::Date(_), _) => date_field(number, field)
            .map(Decimal::from)
            .or_else(|| time_field(0, field).filter(|_| !is_exact)),
        (Value::Time(_), _) => time_field(number, field),
        _ => timestamp_field(
            number,
            (call.kind(1) == Type::TimestampTz).then(|| call.zone().offset(number)),
            field,
        ),
    };

    let result = result.ok_or_else(|| unsupported(call))?;
    Ok(if is_exact {
        Value::numeric(result)
    } else {
        Value::Float(result.to_f64())
    })
}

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

pub(super) fn date_field(days: i64, field: &str) -> Option<i64> {
    let Date { year, month, day } = Date::from_days(days);
    let skip_zero = |number: i64| number - i64::from(number <= 0);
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
            (months / interval::unit(field)?.1[0]).into()
        }
        _ => time_field(interval.micros, field)?,
    })
}

fn truncate(call: &Call<'_>, zone: &Zone) -> Result<Value> {
    let (unit, length) = interval::unit(call.text(0)).ok_or_else(|| unrecognized(call))?;
    match &call[1] {
        Value::Interval(_) if unit == "week" => return Err(unsupported(call)),
        Value::Interval(interval) => return Ok(Value::Interval(interval.truncated(length))),
        value if is_infinite(value) => return Ok(value.clone()),
        _ => {}
    }

    let (days, time) = calendar::split(zone.to_local(call.int(1)));
    let days = match length {
        [0, 0, micros] => return Ok(Value::Timestamp(call.int(1).saturating_sub(time % micros))),
        [0, 1, _] => days,
        [0, ..] => days - weekday(days),
        [months, ..] => {
            let date = Date::from_days(days);
            let first_year = i64::from(matches!(unit, "century" | "millennium"));
            month_start(
                first_year,
                (12 * (date.year - first_year) + date.month - 1).div_euclid(months) * months + 1,
            )
        }
    };
    Ok(Value::Timestamp(
        zone.to_instant(calendar::timestamp(days, 0)?),
    ))
}

fn bin(call: &Call<'_>) -> Result<Value> {
    let stride = call[0].as_interval();
    if is_infinite(&call[1]) {
        return Ok(call[1].clone());
    }

    if stride.months != 0 {
        fail!(
            FEATURE_NOT_SUPPORTED,
            "timestamps cannot be binned into intervals containing months or years"
        );
    }

    if stride.span() <= 0 || is_infinite(&call[2]) {
        fail!(
            DATETIME_FIELD_OVERFLOW,
            "the stride must be greater than zero, and the origin finite"
        );
    }

    let [time, origin] = [1, 2].map(|index| i128::from(call.int(index)));
    calendar::timestamp(
        0,
        (time - (time - origin).rem_euclid(stride.span()))
            .try_into()
            .unwrap_or(i64::MIN),
    )
    .map(Value::Timestamp)
}
