//! Functions of dates, times and timestamps.
use super::{Call, Function, form, function};
use crate::eval::{DatePattern, RowError, days, zone};
use jiff::tz::{Offset, TimeZone};
use schema::data::Value;
use std::sync::Arc;

type Result = std::result::Result<Value, RowError>;

const DAY_MS: i64 = 86_400_000;

pub(super) fn functions() -> Vec<Function> {
    let define = |name, about, forms| function("DATE_TIME", name, about, forms);
    vec![
        define(
            "CONVERT_TZ",
            "Converts a timestamp from one time zone to another.",
            vec![form(
                "(timestamp TIMESTAMP, from STRING, to STRING) -> TIMESTAMP",
                |call| {
                    let at = timestamp(call, 0)?;
                    let instant =
                        jiff::Timestamp::from_millisecond(at).map_err(|error| error.to_string())?;
                    let offset =
                        |zone: TimeZone| i64::from(Offset::seconds(zone.to_offset(instant)));
                    let difference = offset(zone(call.text(2)?)?) - offset(zone(call.text(1)?)?);
                    Ok(Value::Timestamp(at + difference * 1000))
                },
            )],
        ),
        define(
            "dateadd",
            "Adds an interval to a date.",
            vec![form(
                "(unit UNIT, count INTEGER, date DATE) -> DATE",
                |call| move_date(call, 1),
            )],
        ),
        define(
            "datesub",
            "Subtracts an interval from a date.",
            vec![form(
                "(unit UNIT, count INTEGER, date DATE) -> DATE",
                |call| move_date(call, -1),
            )],
        ),
        define(
            "DATETOSTRING",
            "Formats days since 1970 with a pattern. Prefer FORMAT_DATE.",
            vec![form("(days INTEGER, pattern STRING) -> STRING", |call| {
                let days = i32::try_from(call.integer(0)?).map_err(|_| "date out of range")?;
                Ok(pattern(call, 1)?.print_date(days)?.into())
            })],
        ),
        define(
            "FORMAT_DATE",
            "Formats a date with a pattern such as yyyy-MM-dd.",
            vec![form(
                "(date DATE, pattern STRING) -> STRING",
                |call| match call.values[0] {
                    Value::Date(days) => Ok(pattern(call, 1)?.print_date(days)?.into()),
                    _ => Ok(Value::Null),
                },
            )],
        ),
        define(
            "FORMAT_TIME",
            "Formats a time with a pattern such as HH:mm:ss.",
            vec![form(
                "(time TIME, pattern STRING) -> STRING",
                |call| match call.values[0] {
                    Value::Time(time) => Ok(pattern(call, 1)?.print_time(time)?.into()),
                    _ => Ok(Value::Null),
                },
            )],
        ),
        define(
            "FORMAT_TIMESTAMP",
            "Formats a timestamp with a pattern, in UTC or another time zone.",
            vec![
                form(
                    "(timestamp TIMESTAMP, pattern STRING) -> STRING",
                    print_timestamp,
                ),
                form(
                    "(timestamp TIMESTAMP, pattern STRING, zone STRING) -> STRING",
                    print_timestamp,
                ),
            ],
        ),
        define(
            "FROM_DAYS",
            "Converts days since 1970-01-01 to a date.",
            vec![form("(days INTEGER) -> DATE", |call| {
                Ok(Value::Date(
                    i32::try_from(call.integer(0)?).map_err(|_| "date out of range")?,
                ))
            })],
        ),
        define(
            "FROM_UNIXTIME",
            "Converts milliseconds since 1970 to a timestamp.",
            vec![form("(milliseconds BIGINT) -> TIMESTAMP", |call| {
                Ok(Value::Timestamp(call.integer(0)?))
            })],
        ),
        define(
            "PARSE_DATE",
            "Parses a date with a pattern. Text after the date is ignored.",
            vec![form("(text STRING, pattern STRING) -> DATE", |call| {
                Ok(Value::Date(
                    pattern(call, 1)?.read_date_at_start(call.text(0)?)?,
                ))
            })],
        ),
        define(
            "PARSE_TIME",
            "Parses a time with a pattern.",
            vec![form("(text STRING, pattern STRING) -> TIME", |call| {
                Ok(Value::Time(pattern(call, 1)?.read_time(call.text(0)?)?))
            })],
        ),
        define(
            "PARSE_TIMESTAMP",
            "Parses a timestamp with a pattern, in UTC or another time zone.",
            vec![
                form("(text STRING, pattern STRING) -> TIMESTAMP", |call| {
                    read_timestamp(call).map(Value::Timestamp)
                }),
                form(
                    "(text STRING, pattern STRING, zone STRING) -> TIMESTAMP",
                    |call| read_timestamp(call).map(Value::Timestamp),
                ),
            ],
        ),
        define(
            "STRINGTODATE",
            "Parses a date with a pattern, to days since 1970. Prefer PARSE_DATE.",
            vec![form("(text STRING, pattern STRING) -> INTEGER", |call| {
                Ok(Value::Int32(pattern(call, 1)?.read_date(call.text(0)?)?))
            })],
        ),
        define(
            "STRINGTOTIMESTAMP",
            "Parses a timestamp with a pattern, to milliseconds since 1970. Prefer \
             PARSE_TIMESTAMP.",
            vec![
                form("(text STRING, pattern STRING) -> BIGINT", |call| {
                    read_timestamp(call).map(Value::Int64)
                }),
                form(
                    "(text STRING, pattern STRING, zone STRING) -> BIGINT",
                    |call| read_timestamp(call).map(Value::Int64),
                ),
            ],
        ),
        define(
            "timeadd",
            "Adds an interval to a time. The result wraps around at midnight.",
            vec![form(
                "(unit UNIT, count INTEGER, time TIME) -> TIME",
                |call| move_time(call, 1),
            )],
        ),
        define(
            "timestampadd",
            "Adds an interval to a timestamp.",
            vec![form(
                "(unit UNIT, count INTEGER, timestamp TIMESTAMP) -> TIMESTAMP",
                |call| {
                    Ok(Value::Timestamp(
                        timestamp(call, 2)?.saturating_add(interval_ms(call)?),
                    ))
                },
            )],
        ),
        define(
            "timestampsub",
            "Subtracts an interval from a timestamp.",
            vec![form(
                "(unit UNIT, count INTEGER, timestamp TIMESTAMP) -> TIMESTAMP",
                |call| {
                    Ok(Value::Timestamp(
                        timestamp(call, 2)?.saturating_sub(interval_ms(call)?),
                    ))
                },
            )],
        ),
        define(
            "TIMESTAMPTOSTRING",
            "Formats milliseconds since 1970 with a pattern. Prefer FORMAT_TIMESTAMP.",
            vec![
                form(
                    "(milliseconds BIGINT, pattern STRING) -> STRING",
                    print_timestamp,
                ),
                form(
                    "(milliseconds BIGINT, pattern STRING, zone STRING) -> STRING",
                    print_timestamp,
                ),
            ],
        ),
        define(
            "timesub",
            "Subtracts an interval from a time. The result wraps around at midnight.",
            vec![form(
                "(unit UNIT, count INTEGER, time TIME) -> TIME",
                |call| move_time(call, -1),
            )],
        ),
        define(
            "UNIX_DATE",
            "Days since 1970, of now or of a date.",
            vec![
                form("() -> INTEGER", |call| {
                    let now = jiff::Timestamp::from_millisecond(call.scratch.now_ms)
                        .map_err(|error| error.to_string())?;
                    Ok(Value::Int32(days(Offset::UTC.to_datetime(now).date())))
                }),
                form("(date DATE) -> INTEGER", |call| match call.values[0] {
                    Value::Date(days) => Ok(Value::Int32(days)),
                    _ => Ok(Value::Null),
                }),
            ],
        ),
        define(
            "UNIX_TIMESTAMP",
            "Milliseconds since 1970, of now or of a timestamp.",
            vec![
                form("() -> BIGINT", |call| Ok(Value::Int64(call.scratch.now_ms))),
                form("(timestamp TIMESTAMP) -> BIGINT", |call| {
                    timestamp(call, 0).map(Value::Int64)
                }),
            ],
        ),
    ]
}

fn pattern(call: &mut Call<'_>, index: usize) -> std::result::Result<Arc<DatePattern>, RowError> {
    let text = call.text(index)?;
    call.scratch.date_pattern(text)
}

fn timestamp(call: &Call<'_>, index: usize) -> std::result::Result<i64, RowError> {
    match call.values[index] {
        Value::Timestamp(at) | Value::Int64(at) => Ok(at),
        _ => Err("expected a timestamp".into()),
    }
}

fn zone_of(call: &Call<'_>) -> std::result::Result<TimeZone, RowError> {
    if call.values.len() > 2 {
        Ok(zone(call.text(2)?)?)
    } else {
        Ok(TimeZone::UTC)
    }
}

fn print_timestamp(call: &mut Call<'_>) -> Result {
    let at = timestamp(call, 0)?;
    let zone = zone_of(call)?;
    Ok(pattern(call, 1)?.print(at, &zone)?.into())
}

fn read_timestamp(call: &mut Call<'_>) -> std::result::Result<i64, RowError> {
    let zone = zone_of(call)?;
    pattern(call, 1)?.read(call.text(0)?, &zone)
}

/// The milliseconds that a unit and a count make.
fn interval_ms(call: &Call<'_>) -> std::result::Result<i64, RowError> {
    Ok(call.integer(0)?.saturating_mul(call.integer(1)?))
}

fn move_date(call: &Call<'_>, sign: i64) -> Result {
    let Value::Date(days) = call.values[2] else {
        return Ok(Value::Null);
    };
    let at = (i64::from(days) * DAY_MS).saturating_add(sign * interval_ms(call)?);
    Ok(Value::Date(
        i32::try_from(at.div_euclid(DAY_MS)).map_err(|_| "date out of range")?,
    ))
}

fn move_time(call: &Call<'_>, sign: i64) -> Result {
    let Value::Time(time) = call.values[2] else {
        return Ok(Value::Null);
    };
    let at = i64::from(time)
        .saturating_add(sign * interval_ms(call)?)
        .rem_euclid(DAY_MS);
    Ok(Value::Time(
        i32::try_from(at).expect("a day has fewer milliseconds"),
    ))
}
