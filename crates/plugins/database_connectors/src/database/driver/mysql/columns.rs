//! Pure: the types of MySQL and MariaDB, and their values.

use super::super::{Error, Row};
use crate::database::{
    address::Address,
    cell::{Cell, DAY},
    column::{Column, Kind},
};
use jiff::civil;
use mysql_async::{
    Params, Value,
    consts::{ColumnFlags, ColumnType},
};
use schema::data::Decimal;

/// `zeroDateTimeBehavior`: what becomes of the day 0000-00-00, which is no day.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ZeroDay {
    /// The row cannot become a record.
    Exception,
    Null,
    /// 0001-01-01
    Round,
}

impl ZeroDay {
    pub(super) fn new(address: &Address) -> Result<Self, Error> {
        let written = address
            .parameter("zeroDateTimeBehavior")
            .unwrap_or("EXCEPTION");
        Ok(
            match written.to_ascii_lowercase().replace('_', "").as_str() {
                "exception" => Self::Exception,
                "converttonull" => Self::Null,
                "round" => Self::Round,
                _ => {
                    let known = "EXCEPTION, CONVERT_TO_NULL or ROUND";
                    let message = format!("zeroDateTimeBehavior=`{written}` is not one of {known}");
                    return Err(Error::permanent(message));
                }
            },
        )
    }

    /// Describes a column whose rows are read.
    pub(super) fn column(self, found: &mysql_async::Column) -> Column {
        let column = column(found);
        let becomes_null =
            self == Self::Null && matches!(column.kind, Kind::Date | Kind::Timestamp { .. });
        Column {
            optional: column.optional || becomes_null,
            ..column
        }
    }
}

pub(super) fn values(cells: &[Cell]) -> Params {
    if cells.is_empty() {
        Params::Empty
    } else {
        Params::Positional(cells.iter().map(value).collect())
    }
}

fn value(cell: &Cell) -> Value {
    match cell {
        Cell::Null => Value::NULL,
        Cell::Boolean(value) => Value::Int((*value).into()),
        Cell::Integer(value) => Value::Int(*value),
        Cell::Float(value) => Value::Double(*value),
        Cell::Bytes(bytes) => Value::Bytes(bytes.to_vec()),
        Cell::Text(text) => Value::Bytes(text.as_utf8().to_vec()),
        other => Value::Bytes(other.to_string().into_bytes()),
    }
}

/// The number of the character set that means bytes.
const BINARY: u16 = 63;

fn column(column: &mysql_async::Column) -> Column {
    let flags = column.flags();
    let unsigned = flags.contains(ColumnFlags::UNSIGNED_FLAG);
    let binary = column.character_set() == BINARY;
    let kind = match column.column_type() {
        ColumnType::MYSQL_TYPE_TINY if unsigned => Kind::Int16,
        ColumnType::MYSQL_TYPE_TINY => Kind::Int8,
        ColumnType::MYSQL_TYPE_SHORT if unsigned => Kind::Int32,
        ColumnType::MYSQL_TYPE_SHORT => Kind::Int16,
        ColumnType::MYSQL_TYPE_LONG if unsigned => Kind::Int64,
        ColumnType::MYSQL_TYPE_LONG | ColumnType::MYSQL_TYPE_INT24 => Kind::Int32,
        ColumnType::MYSQL_TYPE_LONGLONG if unsigned => Kind::UnsignedInt64,
        ColumnType::MYSQL_TYPE_LONGLONG => Kind::Int64,
        ColumnType::MYSQL_TYPE_FLOAT => Kind::Float32,
        ColumnType::MYSQL_TYPE_DOUBLE => Kind::Float64,
        ColumnType::MYSQL_TYPE_DECIMAL | ColumnType::MYSQL_TYPE_NEWDECIMAL => {
            // The length counts the point and the sign.
            let scale = i32::from(column.decimals());
            let length = i32::try_from(column.column_length()).unwrap_or(i32::MAX);
            Kind::Numeric {
                precision: length - i32::from(scale > 0) - i32::from(!unsigned),
                scale,
            }
        }
        ColumnType::MYSQL_TYPE_DATE | ColumnType::MYSQL_TYPE_NEWDATE => Kind::Date,
        ColumnType::MYSQL_TYPE_YEAR => Kind::Year,
        ColumnType::MYSQL_TYPE_TIME | ColumnType::MYSQL_TYPE_TIME2 => Kind::Time,
        ColumnType::MYSQL_TYPE_TIMESTAMP | ColumnType::MYSQL_TYPE_TIMESTAMP2 => {
            Kind::Timestamp { zoned: true }
        }
        ColumnType::MYSQL_TYPE_DATETIME | ColumnType::MYSQL_TYPE_DATETIME2 => {
            Kind::Timestamp { zoned: false }
        }
        ColumnType::MYSQL_TYPE_JSON => Kind::Json,
        ColumnType::MYSQL_TYPE_BIT if column.column_length() == 1 => Kind::Int8,
        ColumnType::MYSQL_TYPE_BIT => Kind::Bytes,
        ColumnType::MYSQL_TYPE_GEOMETRY => Kind::Other("geometry".to_owned()),
        _ if binary && !flags.intersects(ColumnFlags::ENUM_FLAG | ColumnFlags::SET_FLAG) => {
            Kind::Bytes
        }
        _ => Kind::String,
    };
    Column {
        name: column.name_str().into_owned(),
        kind,
        optional: !flags.contains(ColumnFlags::NOT_NULL_FLAG),
    }
}

/// Describes a column for writing. A `TIMESTAMP` takes what the session's clock shows, as a
/// `DATETIME` does.
pub(super) fn written_column(found: &mysql_async::Column) -> Column {
    match column(found) {
        column @ Column {
            kind: Kind::Timestamp { .. },
            ..
        } => Column {
            kind: Kind::Timestamp { zoned: false },
            ..column
        },
        column => column,
    }
}

pub(super) fn kinds(columns: &[mysql_async::Column]) -> Vec<Kind> {
    columns.iter().map(|found| column(found).kind).collect()
}

pub(super) fn cells(row: mysql_async::Row, kinds: &[Kind], zero: ZeroDay) -> Row {
    row.unwrap_raw()
        .into_iter()
        .zip(kinds)
        .map(|(value, kind)| cell(value.unwrap_or(Value::NULL), kind, zero))
        .collect()
}

fn cell(value: Value, kind: &Kind, zero: ZeroDay) -> Cell {
    match (value, kind) {
        (Value::NULL, _) => Cell::Null,
        (Value::Int(year), Kind::Year) => days(i16::try_from(year).unwrap_or_default(), 1, 1)
            .map_or(Cell::Integer(year), Cell::Date),
        (Value::Int(value), _) => Cell::Integer(value),
        (Value::UInt(value), _) => match i64::try_from(value) {
            Ok(value) => Cell::Integer(value),
            Err(_) => Cell::Decimal(Decimal::new(value.into(), 0)),
        },
        (Value::Float(value), _) => Cell::Float(value.into()),
        (Value::Double(value), _) => Cell::Float(value),
        // A single bit.
        (Value::Bytes(bytes), Kind::Int8) => {
            Cell::Integer(bytes.last().copied().unwrap_or_default().into())
        }
        (Value::Bytes(bytes), Kind::Bytes | Kind::Other(_)) => Cell::Bytes(bytes.into()),
        (Value::Bytes(bytes), _) => match String::from_utf8(bytes) {
            Ok(text) if matches!(kind, Kind::Numeric { .. }) => text
                .parse()
                .map_or_else(|_| Cell::Text(text.as_str().into()), Cell::Decimal),
            Ok(text) => Cell::Text(text.into()),
            Err(error) => Cell::Bytes(error.into_bytes().into()),
        },
        (Value::Date(year, month, day, hour, minute, second, micros), _) => {
            let days = match (
                days(year.cast_signed(), month.cast_signed(), day.cast_signed()),
                zero,
            ) {
                (Some(days), _) => days,
                (None, ZeroDay::Null) => return Cell::Null,
                (None, ZeroDay::Round) => days(1, 1, 1).unwrap_or_default(),
                (None, ZeroDay::Exception) => {
                    return Cell::Text(format!("{year:04}-{month:02}-{day:02}").into());
                }
            };

            let seconds = (i64::from(hour) * 60 + i64::from(minute)) * 60 + i64::from(second);
            let at = i64::from(days) * DAY + seconds * 1_000_000 + i64::from(micros);
            match kind {
                Kind::Date => Cell::Date(days),
                _ => Cell::Local(at),
            }
        }
        (Value::Time(negative, days, hours, minutes, seconds, micros), _) => {
            let hours = i64::from(days) * 24 + i64::from(hours);
            let seconds = (hours * 60 + i64::from(minutes)) * 60 + i64::from(seconds);
            let time = seconds * 1_000_000 + i64::from(micros);
            Cell::Time(if negative { -time } else { time })
        }
    }
}

fn days(year: i16, month: i8, day: i8) -> Option<i32> {
    let day = civil::Date::new(year, month, day).ok()?;
    Some(civil::date(1970, 1, 1).until(day).ok()?.get_days())
}
