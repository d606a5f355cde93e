//! Makes of a column's cell the value that Confluent's connector makes of it.

use super::{Cell, DAY, FOREVER, NEVER, SECOND, TypeMismatch, Zone, parse_time};
use java::calendar::date_from_days;
use schema::data::{Decimal, Schema, Value};

/// `timestamp.granularity`: how timestamps appear in records.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Granularity {
    /// Connect's own type, with milliseconds.
    #[default]
    Logical,
    Long {
        nanos: bool,
    },
    String {
        nanos: bool,
    },
    Iso {
        nanos: bool,
    },
}

impl Granularity {
    pub(crate) const NAMES: &[&str] = &[
        "connect_logical",
        "micros_long",
        "micros_string",
        "micros_iso_datetime_string",
        "nanos_long",
        "nanos_string",
        "nanos_iso_datetime_string",
    ];

    pub(crate) fn parse(name: &str) -> Self {
        let nanos = name.starts_with("nanos");
        match name.split_once('_').map(|(_, form)| form) {
            Some("long") => Self::Long { nanos },
            Some("string") => Self::String { nanos },
            Some("iso_datetime_string") => Self::Iso { nanos },
            _ => Self::Logical,
        }
    }

    /// `None` if nanoseconds do not fit 64 bits, as after the year 2262.
    fn value(self, instant: i64, zone: &Zone) -> Option<Value> {
        let is_infinite = matches!(instant, i64::MIN | i64::MAX);
        let count =
            |nanos: bool| i128::from(instant) * if nanos && !is_infinite { 1000 } else { 1 };
        Some(match self {
            Self::Logical if instant == i64::MAX => Value::Timestamp(FOREVER),
            Self::Logical if instant == i64::MIN => Value::Timestamp(NEVER),
            Self::Iso { .. } if is_infinite => Value::string(Cell::Instant(instant).to_string()),
            Self::Logical => Value::Timestamp(instant.div_euclid(1000)),
            Self::Long { nanos } => Value::Int64(count(nanos).try_into().ok()?),
            Self::String { nanos } => Value::string(count(nanos).to_string()),
            Self::Iso { nanos } => {
                let local = zone.to_local(instant);
                let (year, month, day) = date_from_days(local.div_euclid(DAY));
                let time = Cell::Time(local.rem_euclid(DAY) / SECOND * SECOND);
                let zeros = if nanos { "000" } else { "" };
                let fraction = local.rem_euclid(SECOND);
                Value::string(format!(
                    "{year:04}-{month:02}-{day:02}T{time}.{fraction:06}{zeros}"
                ))
            }
        })
    }
}

/// Makes the record's value of a cell. `schema` is what the column has in records.
pub(crate) fn to_value(
    cell: &Cell,
    schema: &Schema,
    granularity: Granularity,
    zone: &Zone,
) -> Result<Value, TypeMismatch> {
    use schema::data::{Kind as Target, Logical, Rounding};
    let mismatch =
        |cell: &Cell| TypeMismatch::new(cell, schema.name().unwrap_or(schema.kind().name()));
    if let Some(logical) = schema.logical() {
        return Ok(match (logical, cell) {
            (_, Cell::Null) => Value::Null,
            (Logical::Decimal { scale }, _) => {
                let number = to_decimal(cell).ok_or_else(|| mismatch(cell))?;
                // Java's drivers round half up.
                Value::from(
                    number
                        .round(scale, Rounding::HalfUp)
                        .ok_or_else(|| mismatch(cell))?,
                )
            }
            (Logical::Date, Cell::Date(days)) => Value::Date(*days),
            (Logical::Date, Cell::Text(text)) if text.len() == 10 => match parse_time(text) {
                Some(Cell::Local(at)) => {
                    Value::Date(i32::try_from(at.div_euclid(DAY)).map_err(|_| mismatch(cell))?)
                }
                _ => return Err(mismatch(cell)),
            },
            (Logical::Date, _) => {
                let local = cell
                    .instant(zone)
                    .map(|at| zone.to_local(at))
                    .ok_or_else(|| mismatch(cell))?;
                Value::Date(i32::try_from(local.div_euclid(DAY)).map_err(|_| mismatch(cell))?)
            }
            (Logical::Time, _) => {
                let micros = cell.time().ok_or_else(|| mismatch(cell))?;
                Value::Time(i32::try_from(micros.div_euclid(1000)).map_err(|_| mismatch(cell))?)
            }
            (Logical::Timestamp, _) => cell
                .instant(zone)
                .and_then(|at| granularity.value(at, zone))
                .ok_or_else(|| mismatch(cell))?,
        });
    }

    let integer = |cell: &Cell| to_integer(cell).ok_or_else(|| mismatch(cell));
    Ok(match (schema.kind(), cell) {
        (_, Cell::Null) => Value::Null,
        (Target::Boolean, Cell::Boolean(value)) => Value::Boolean(*value),
        (Target::Boolean, cell) => Value::Boolean(integer(cell)? != 0),
        (Target::Int8, cell) => Value::Int8(integer(cell)?.try_into().map_err(|_| mismatch(cell))?),
        (Target::Int16, cell) => {
            Value::Int16(integer(cell)?.try_into().map_err(|_| mismatch(cell))?)
        }
        (Target::Int32, cell) => {
            Value::Int32(integer(cell)?.try_into().map_err(|_| mismatch(cell))?)
        }
        (Target::Int64 | Target::String, cell @ (Cell::Instant(_) | Cell::Local(_)))
            if granularity != Granularity::Logical =>
        {
            cell.instant(zone)
                .and_then(|at| granularity.value(at, zone))
                .ok_or_else(|| mismatch(cell))?
        }
        (Target::Int64, cell) => Value::Int64(integer(cell)?),
        #[expect(
            clippy::cast_possible_truncation,
            reason = "the column has single precision"
        )]
        (Target::Float32, cell) => {
            Value::Float32(to_float(cell).ok_or_else(|| mismatch(cell))? as f32)
        }
        (Target::Float64, cell) => Value::Float64(to_float(cell).ok_or_else(|| mismatch(cell))?),
        (Target::String, Cell::Text(text)) => Value::String(text.clone()),
        (Target::String, cell) => Value::string(cell.to_string()),
        (Target::Bytes, Cell::Bytes(bytes)) => Value::Bytes(bytes.clone()),
        (Target::Bytes, Cell::Text(text)) => Value::Bytes(text.clone().into_blob()),
        (_, cell) => return Err(mismatch(cell)),
    })
}

pub(super) fn to_integer(cell: &Cell) -> Option<i64> {
    match cell {
        Cell::Integer(value) => Some(*value),
        Cell::Boolean(value) => Some((*value).into()),
        Cell::Decimal(value) => value.with_scale(0)?.unscaled_i128()?.try_into().ok(),
        #[expect(
            clippy::cast_possible_truncation,
            reason = "the value is whole and small enough"
        )]
        Cell::Float(value) if value.fract() == 0.0 && value.abs() < 9e15 => Some(*value as i64),
        Cell::Text(text) => text.trim().parse().ok(),
        _ => None,
    }
}

pub(super) fn to_float(cell: &Cell) -> Option<f64> {
    match cell {
        #[expect(clippy::cast_precision_loss, reason = "the nearest double is meant")]
        Cell::Integer(value) => Some(*value as f64),
        Cell::Float(value) => Some(*value),
        Cell::Decimal(value) => Some(value.to_f64()),
        Cell::Text(text) => text.trim().parse().ok(),
        _ => None,
    }
}

pub(super) fn to_decimal(cell: &Cell) -> Option<Decimal> {
    match cell {
        Cell::Integer(value) => Some(Decimal::from(*value)),
        Cell::Float(value) if value.is_finite() => format!("{value}").parse().ok(),
        Cell::Decimal(value) => Some(value.clone()),
        Cell::Text(text) => text.trim().parse().ok(),
        _ => None,
    }
}
