//! Makes what a column can hold of a record's value, or says why it cannot.

use super::{
    Cell, DAY, FOREVER, NEVER, TypeMismatch, Zone, parse_time, plain,
    read::{to_decimal, to_float, to_integer},
};
use crate::database::{
    address::Dialect,
    column::{Column, Kind},
};
use java::calendar::date_from_days;
use jiff::civil;
use schema::data::{Decimal, Kind as SchemaKind, Value, View};

/// Makes what a column can hold of a record's value.
///
/// Numbers in columns of times are read as Connect writes times without a schema: milliseconds, or
/// days for a date. Beyond the year 9999, they probably count something else, and do not fit.
/// Debezium's schemas say what their numbers count.
pub(crate) fn fit(value: View<'_>, column: &Column, zone: &Zone) -> Result<Cell, TypeMismatch> {
    if let (Kind::Array(_) | Kind::Other(_), Value::Array(_)) = (&column.kind, value.value) {
        return Ok(Cell::Text(
            array_text(value, column, &|item, element| fit(item, element, zone))?.into(),
        ));
    }

    let cell = fit_untimed(value, column)?;
    match (&column.kind, &cell) {
        (Kind::Timestamp { zoned: false }, Cell::Local(_)) => Ok(cell),
        (Kind::Timestamp { zoned }, _) => Ok(cell
            .instant(zone)
            .map_or(cell, |at| timestamp(at, *zoned, zone))),
        (Kind::Date, Cell::Instant(at)) => {
            let days = i32::try_from(zone.to_local(*at).div_euclid(DAY));
            days.map(Cell::Date)
                .map_err(|_| TypeMismatch::new(&value, &column.kind.to_string()))
        }
        (Kind::Date, Cell::Local(at)) => {
            let days = i32::try_from(at.div_euclid(DAY));
            days.map(Cell::Date)
                .map_err(|_| TypeMismatch::new(&value, &column.kind.to_string()))
        }
        // Without a zone, the server would take that of the session.
        (Kind::ZonedTime, Cell::Time(_)) => Ok(Cell::Text(format!("{cell}+00").into())),
        _ => Ok(cell),
    }
}

/// Makes what a column can hold of a number or text that counts the time since 1970.
/// `per_microsecond` is its unit.
pub(crate) fn fit_epoch(
    value: View<'_>,
    per_microsecond: i64,
    column: &Column,
    zone: &Zone,
) -> Result<Cell, TypeMismatch> {
    let count = match value.value {
        Value::Int64(count) => Some(i128::from(*count)),
        Value::String(text) => text.trim().parse().ok(),
        _ => return fit(value, column, zone),
    };
    let micros =
        count.and_then(|count: i128| i64::try_from(count.div_euclid(per_microsecond.into())).ok());
    let micros = micros.ok_or_else(|| TypeMismatch::new(&value, &column.kind.to_string()))?;

    match column.kind {
        Kind::Timestamp { zoned } => Ok(timestamp(micros, zoned, zone)),
        _ => fit(
            View {
                schema: None,
                value: &Value::Timestamp(micros.div_euclid(1000)),
            },
            column,
            zone,
        ),
    }
}

/// Fails if a column would lose digits of a number although it declares no fewer. SQLite keeps 15
/// digits, and MySQL at most 30 places behind the point. A column with fewer places rounds, as it
/// does for everybody.
pub(crate) fn keep_digits(
    cell: Cell,
    column: &Column,
    dialect: Dialect,
) -> Result<Cell, TypeMismatch> {
    const MAX_SCALE: i32 = 30;
    let (Kind::Numeric { scale, .. }, Cell::Decimal(number)) = (&column.kind, &cell) else {
        return Ok(cell);
    };
    if dialect == Dialect::Postgres {
        return Ok(cell);
    }

    let text = number.to_plain_string();
    let (whole, places) = text.split_once('.').unwrap_or((&text, ""));
    let places = places.trim_end_matches('0');
    let is_kept = if dialect == Dialect::Mysql {
        *scale < MAX_SCALE || places.len() <= MAX_SCALE as usize
    } else {
        let digits = format!("{}{places}", whole.trim_start_matches('-'));
        let digits = digits.trim_start_matches('0');
        let is_integer = places.is_empty() && whole.parse::<i64>().is_ok();
        is_integer || digits.trim_end_matches('0').len() <= 15
    };

    if is_kept {
        Ok(cell)
    } else {
        Err(TypeMismatch::new(&plain(number), &column.kind.to_string()))
    }
}

/// A number that counts what its schema of Debezium says. Its timestamps are what a clock showed.
fn debezium_time(schema: &str, number: i64) -> Option<Cell> {
    Some(match schema.strip_prefix("io.debezium.time.")? {
        "Timestamp" => Cell::Local(number.checked_mul(1000)?),
        "MicroTimestamp" => Cell::Local(number),
        "NanoTimestamp" if matches!(number, i64::MIN | i64::MAX) => Cell::Local(number),
        "Date" => Cell::Date(number.try_into().ok()?),
        "NanoTimestamp" => Cell::Local(number.div_euclid(1000)),
        "Time" => Cell::Time(number.checked_mul(1000)?),
        "MicroTime" => Cell::Time(number),
        "NanoTime" => Cell::Time(number.div_euclid(1000)),
        _ => return None,
    })
}

/// An instant as a column holds it: `zoned` columns hold instants, the others what a clock shows.
fn timestamp(instant: i64, zoned: bool, zone: &Zone) -> Cell {
    if zoned {
        Cell::Instant(instant)
    } else {
        Cell::Local(zone.to_local(instant))
    }
}

fn fit_untimed(value: View<'_>, column: &Column) -> Result<Cell, TypeMismatch> {
    let mismatch = || TypeMismatch::new(&value, &column.kind.to_string());
    let plain = match value.value {
        Value::Null => return Ok(Cell::Null),
        Value::Boolean(value) => Cell::Boolean(*value),
        Value::Float32(value) => Cell::Float(value.to_string().parse().map_err(|_| mismatch())?),
        Value::Float64(value) => Cell::Float(*value),
        Value::String(text) => Cell::Text(text.clone()),
        Value::Bytes(bytes) => Cell::Bytes(bytes.clone()),
        Value::Decimal(value) => Cell::Decimal((**value).clone()),
        Value::Date(days) => Cell::Date(*days),
        Value::Time(millis) => Cell::Time(i64::from(*millis) * 1000),
        Value::Timestamp(millis) => Cell::Instant(millis.saturating_mul(1000)),
        Value::Array(_) | Value::Map(_) | Value::Struct(_) => match column.kind {
            Kind::String | Kind::Json => Cell::Text(to_json(value).into()),
            _ => return Err(mismatch()),
        },
        integer => {
            let number = integer.as_i64().ok_or_else(mismatch)?;
            let schema = value.schema.and_then(|schema| schema.name());
            let has_times = matches!(
                column.kind,
                Kind::Date | Kind::Time | Kind::ZonedTime | Kind::Timestamp { .. }
            );
            let time = schema
                .filter(|_| has_times)
                .and_then(|name| debezium_time(name, number));
            time.unwrap_or(Cell::Integer(number))
        }
    };

    let within = |least: i64, most: i64| {
        let number = to_integer(&plain).filter(|number| (least..=most).contains(number));
        number.map(Cell::Integer).ok_or_else(mismatch)
    };
    match (&column.kind, &plain) {
        (Kind::Boolean, Cell::Boolean(_)) => Ok(plain),
        (Kind::Boolean, Cell::Text(text)) => match text.to_ascii_lowercase().as_str() {
            "true" | "t" | "1" => Ok(Cell::Boolean(true)),
            "false" | "f" | "0" => Ok(Cell::Boolean(false)),
            _ => Err(mismatch()),
        },
        (Kind::Boolean, _) => match within(0, 1)? {
            Cell::Integer(value) => Ok(Cell::Boolean(value != 0)),
            _ => Err(mismatch()),
        },
        (Kind::Int8, _) => within(i8::MIN.into(), i8::MAX.into()),
        (Kind::Int16, _) => within(i16::MIN.into(), i16::MAX.into()),
        (Kind::Int32, _) => within(i32::MIN.into(), i32::MAX.into()),
        (Kind::Int64, _) => within(i64::MIN, i64::MAX),
        (Kind::UnsignedInt64, _) => within(0, i64::MAX).or_else(|error| {
            let number = to_decimal(&plain).and_then(|number| number.with_scale(0));
            let fits = |number: &Decimal| {
                number
                    .unscaled_i128()
                    .is_some_and(|number| u64::try_from(number).is_ok())
            };
            number.filter(fits).map(Cell::Decimal).ok_or(error)
        }),
        (Kind::Year, Cell::Date(days)) => Ok(Cell::Integer(date_from_days((*days).into()).0)),
        (Kind::Year, _) => within(0, 2155),
        (Kind::Float32 | Kind::Float64, Cell::Float(_)) => Ok(plain),
        // PostgreSQL's `money` has more digits than a double.
        (Kind::Float64, Cell::Decimal(number)) if number.scale() == 2 => Ok(plain),
        (Kind::Float32 | Kind::Float64, _) => {
            to_float(&plain).map(Cell::Float).ok_or_else(mismatch)
        }
        (Kind::Numeric { .. }, Cell::Instant(micros)) => Ok(Cell::Integer(micros.div_euclid(1000))),
        (Kind::Numeric { .. }, Cell::Date(days)) => Ok(Cell::Integer((*days).into())),
        (Kind::Numeric { .. }, Cell::Time(micros)) => Ok(Cell::Integer(micros.div_euclid(1000))),
        (Kind::Numeric { .. }, Cell::Integer(_)) => Ok(plain),
        (Kind::Numeric { .. }, Cell::Boolean(value)) => Ok(Cell::Integer((*value).into())),
        (Kind::Numeric { .. }, _) => to_decimal(&plain).map(Cell::Decimal).ok_or_else(mismatch),
        (Kind::Bytes, Cell::Bytes(_)) => Ok(plain),
        (Kind::Bytes, Cell::Text(text)) => Ok(Cell::Bytes(text.clone().into_blob())),
        (Kind::Bytes, _) => Err(mismatch()),
        (Kind::Json, Cell::Text(text))
            if serde_json::from_str::<serde_json::Value>(text).is_err() =>
        {
            Ok(Cell::Text(
                serde_json::Value::from(text.as_str()).to_string().into(),
            ))
        }
        (Kind::String | Kind::Json, Cell::Bytes(bytes)) => {
            let text = std::str::from_utf8(bytes).map_err(|_| mismatch())?;
            Ok(Cell::Text(text.into()))
        }
        (Kind::String | Kind::Json, Cell::Text(_)) => Ok(plain),
        (Kind::String | Kind::Json, _) => Ok(Cell::Text(plain.to_string().into())),
        (Kind::Date, Cell::Integer(_)) => match within(-4_371_222, 2_932_896)? {
            Cell::Integer(days) => Ok(Cell::Date(i32::try_from(days).map_err(|_| mismatch())?)),
            _ => Err(mismatch()),
        },
        (Kind::Time | Kind::ZonedTime, Cell::Integer(millis)) => {
            Ok(Cell::Time(millis.saturating_mul(1000)))
        }
        (Kind::Timestamp { .. }, Cell::Integer(FOREVER)) => Ok(Cell::Instant(i64::MAX)),
        (Kind::Timestamp { .. }, Cell::Integer(NEVER)) => Ok(Cell::Instant(i64::MIN)),
        (Kind::Timestamp { .. }, Cell::Integer(_)) => {
            match within(-377_673_580_800_000, 253_402_300_799_999)? {
                Cell::Integer(millis) => Ok(Cell::Instant(millis * 1000)),
                _ => Err(mismatch()),
            }
        }
        (Kind::Timestamp { .. }, Cell::Text(text)) => parse_time(text).ok_or_else(mismatch),
        (Kind::Date, Cell::Text(text)) => match text.parse::<civil::Date>() {
            Ok(_) => Ok(plain),
            Err(_) => Err(mismatch()),
        },
        (Kind::Date, Cell::Date(_) | Cell::Instant(_) | Cell::Local(_))
        | (Kind::Time | Kind::ZonedTime, Cell::Time(_) | Cell::Text(_))
        | (Kind::Timestamp { .. }, Cell::Instant(_) | Cell::Local(_) | Cell::Date(_)) => Ok(plain),
        (Kind::Date | Kind::Time | Kind::ZonedTime | Kind::Timestamp { .. }, _) => Err(mismatch()),
        (Kind::Array(_) | Kind::Other(_), _) => Ok(plain),
    }
}

/// An array as PostgreSQL reads it: `{"1",NULL,"a b"}`. Its elements are fitted as a column of
/// their type would have them.
pub(crate) fn array_text(
    array: View<'_>,
    column: &Column,
    fit: &dyn Fn(View<'_>, &Column) -> Result<Cell, TypeMismatch>,
) -> Result<String, TypeMismatch> {
    let kind = match &column.kind {
        Kind::Array(element) => (**element).clone(),
        other => other.clone(),
    };
    let element = Column {
        name: String::new(),
        kind,
        optional: true,
    };
    let text = |item: View<'_>| match item.value {
        Value::Null => Ok("NULL".to_owned()),
        Value::Array(_) if element.kind != Kind::Json => array_text(item, column, fit),
        _ => {
            let text = fit(item, &element)?.to_string();
            Ok(format!(
                "\"{}\"",
                text.replace('\\', "\\\\").replace('"', "\\\"")
            ))
        }
    };
    Ok(format!(
        "{{{}}}",
        items(array)
            .map(text)
            .collect::<Result<Vec<_>, _>>()?
            .join(",")
    ))
}

pub(crate) fn items(array: View<'_>) -> impl Iterator<Item = View<'_>> {
    let schema = match array.schema.map(|schema| schema.kind()) {
        Some(SchemaKind::Array(items)) => Some(items),
        _ => None,
    };
    array
        .value
        .as_array()
        .into_iter()
        .flatten()
        .map(move |value| View { schema, value })
}

/// A nested value as JSON, for columns of text.
fn to_json(value: View<'_>) -> String {
    use serde_json::Value as Json;
    let object = |entries: Vec<(String, View<'_>)>| {
        let entries: Vec<_> = entries
            .into_iter()
            .map(|(key, value)| format!("{}:{}", Json::from(key), to_json(value)))
            .collect();
        format!("{{{}}}", entries.join(","))
    };

    let plain = match value.value {
        Value::Null => Json::Null,
        Value::Boolean(value) => Json::from(*value),
        Value::Float32(value) => Json::from(*value),
        Value::Float64(value) => Json::from(*value),
        // It was a number of plain JSON, with more digits than a double has.
        Value::Decimal(number) if value.schema.is_none() => return number.to_string(),
        Value::Array(_) => {
            return format!(
                "[{}]",
                items(value).map(to_json).collect::<Vec<_>>().join(",")
            );
        }
        Value::Map(entries) => {
            let schema = match value.schema.map(|schema| schema.kind()) {
                Some(SchemaKind::Map(_, values)) => Some(values),
                _ => None,
            };
            return object(
                entries
                    .iter()
                    .map(|(key, value)| (key.to_string(), View { schema, value }))
                    .collect(),
            );
        }
        Value::Struct(_) => {
            return object(
                value
                    .fields()
                    .map(|(name, value)| (name.to_string(), value))
                    .collect(),
            );
        }
        other => other
            .as_i64()
            .map_or_else(|| Json::from(other.to_string()), Json::from),
    };
    plain.to_string()
}
