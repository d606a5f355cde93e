//! Pure: the type that the values of a Parquet column have in Connect.

use crate::format::{DECIMAL_PRECISION, Precision};
use parquet::{
    basic::{ConvertedType as Converted, LogicalType, TimeUnit, Type as Physical},
    data_type::Int96,
    schema::types::Type,
};
use schema::data::{Decimal, Schema, Value};

/// The Julian day number of 1970-01-01.
const EPOCH_DAY: i128 = 2_440_588;

#[derive(Clone, Copy, Debug)]
pub(super) enum Leaf {
    /// The physical type.
    Plain,
    Int8,
    Int16,
    Unsigned32,
    Unsigned64,
    Decimal(i32),
    Date,
    /// With the number of units in a millisecond.
    Time(i64),
    Timestamp(i64),
    /// INT96 in nanoseconds.
    Nanoseconds,
    String,
    Uuid,
    Float16,
}

impl Leaf {
    pub(super) fn of(column: &Type, precision: Precision) -> (Self, Schema) {
        let info = column.get_basic_info();
        let physical = column.get_physical_type();
        let units = |unit: &TimeUnit| match unit {
            TimeUnit::MILLIS => 1,
            TimeUnit::MICROS => 1000,
            TimeUnit::NANOS => 1_000_000,
        };
        let temporal = |is_timestamp: bool, units: i64| match (
            units == 1 || precision == Precision::Milliseconds,
            is_timestamp,
        ) {
            (true, true) => (Self::Timestamp(units), Schema::timestamp()),
            (true, false) => (Self::Time(units), Schema::time()),
            (false, _) => {
                let unit = if units == 1000 { "Micro" } else { "Nano" };
                let kind = if is_timestamp { "Timestamp" } else { "Time" };
                (
                    Self::Plain,
                    Schema::int64().with_name(format!("io.debezium.time.{unit}{kind}")),
                )
            }
        };

        let decimal = |scale, digits: i32| {
            Schema::decimal(scale).with_parameter(DECIMAL_PRECISION, digits.to_string())
        };
        match (info.logical_type_ref(), info.converted_type()) {
            (Some(LogicalType::Timestamp(it)), _) => temporal(true, units(&it.unit)),
            (Some(LogicalType::Time(it)), _) => temporal(false, units(&it.unit)),
            (Some(LogicalType::Uuid), _) => (Self::Uuid, Schema::string()),
            (Some(LogicalType::Float16), _) => (Self::Float16, Schema::float32()),
            (_, Converted::TIMESTAMP_MILLIS) => temporal(true, 1),
            (_, Converted::TIMESTAMP_MICROS) => temporal(true, 1000),
            (_, Converted::TIME_MILLIS) => temporal(false, 1),
            (_, Converted::TIME_MICROS) => temporal(false, 1000),
            (_, Converted::DATE) => (Self::Date, Schema::date()),
            (_, Converted::DECIMAL) => (
                Self::Decimal(column.get_scale()),
                decimal(column.get_scale(), column.get_precision()),
            ),
            (_, Converted::UTF8 | Converted::ENUM | Converted::JSON) => {
                (Self::String, Schema::string())
            }
            (_, Converted::INT_8) => (Self::Int8, Schema::int8()),
            (_, Converted::INT_16 | Converted::UINT_8) => (Self::Int16, Schema::int16()),
            (_, Converted::UINT_32) => (Self::Unsigned32, Schema::int64()),
            (_, Converted::UINT_64) => (Self::Unsigned64, decimal(0, 20)),
            _ => match physical {
                Physical::BOOLEAN => (Self::Plain, Schema::boolean()),
                Physical::INT32 => (Self::Plain, Schema::int32()),
                Physical::INT64 => (Self::Plain, Schema::int64()),
                Physical::INT96 if precision == Precision::Nanoseconds => {
                    (Self::Nanoseconds, precision.schema())
                }
                Physical::INT96 => temporal(true, 1000),
                Physical::FLOAT => (Self::Plain, Schema::float32()),
                Physical::DOUBLE => (Self::Plain, Schema::float64()),
                Physical::BYTE_ARRAY | Physical::FIXED_LEN_BYTE_ARRAY => {
                    (Self::Plain, Schema::bytes())
                }
            },
        }
    }

    /// Returns `None` for a number that its type does not have.
    pub(super) fn int32(self, number: i32) -> Option<Value> {
        Some(match self {
            Self::Plain => Value::Int32(number),
            Self::Int8 => Value::Int8(number.try_into().ok()?),
            Self::Int16 => Value::Int16(number.try_into().ok()?),
            Self::Unsigned32 => Value::Int64(number.cast_unsigned().into()),
            Self::Date => Value::Date(number),
            _ => self.int64(number.into())?,
        })
    }

    pub(super) fn int64(self, number: i64) -> Option<Value> {
        Some(match self {
            Self::Unsigned64 => Decimal::new(number.cast_unsigned().into(), 0).into(),
            Self::Decimal(scale) => Decimal::new(number.into(), scale).into(),
            Self::Time(units) => Value::Time((number / units).try_into().ok()?),
            Self::Timestamp(units) => Value::Timestamp(number.div_euclid(units)),
            _ => Value::Int64(number),
        })
    }

    /// Also returns whether digits were cut that no setting has asked to cut.
    pub(super) fn int96(self, time: &Int96) -> (Option<Value>, bool) {
        let words = time.data();
        let nanos = (i128::from(words[1].cast_signed()) << 32) + i128::from(words[0]);
        if let Self::Nanoseconds = self {
            let days = i128::from(words[2].cast_signed()) - EPOCH_DAY;
            return (
                Precision::Nanoseconds.timestamp(days * 86_400_000_000_000 + nanos),
                false,
            );
        }
        (
            self.int64(time.to_micros()),
            matches!(self, Self::Plain) && nanos % 1000 != 0,
        )
    }

    pub(super) fn bytes(self, bytes: &[u8]) -> Option<Value> {
        Some(match self {
            Self::String => str::from_utf8(bytes).ok()?.into(),
            Self::Decimal(scale) => (bytes.len() <= 512)
                .then(|| Decimal::from_signed_bytes(bytes, scale))?
                .into(),
            Self::Uuid => {
                let hex = format!("{:032x}", u128::from_be_bytes(bytes.try_into().ok()?));
                [
                    &hex[..8],
                    &hex[8..12],
                    &hex[12..16],
                    &hex[16..20],
                    &hex[20..],
                ]
                .join("-")
                .into()
            }
            Self::Float16 => {
                let bits = u16::from_le_bytes(bytes.try_into().ok()?);
                let fraction = f32::from(bits & 0x3ff) / 1024.0;
                let magnitude = match (bits >> 10) & 0x1f {
                    0 => fraction * 2_f32.powi(-14),
                    31 if fraction == 0.0 => f32::INFINITY,
                    31 => f32::NAN,
                    exponent => (1.0 + fraction) * 2_f32.powi(i32::from(exponent) - 15),
                };
                Value::Float32(if bits >> 15 == 1 {
                    -magnitude
                } else {
                    magnitude
                })
            }
            _ => bytes.into(),
        })
    }
}
