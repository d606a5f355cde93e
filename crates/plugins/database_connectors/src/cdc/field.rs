//! Pure: the field that a column becomes in a change event.
//!
//! Snapshots and logs both deliver a value in the text form of its database, so one conversion
//! serves both.

mod geometry;
pub(super) mod placeholder;
mod text;
mod time;
mod vector;

use base::hex::{from_hex, to_hex};
use base64::{
    Engine,
    engine::general_purpose::{STANDARD, URL_SAFE},
};
pub(super) use geometry::Shape;
use schema::data::{Decimal, Schema, Text, Value};
pub(crate) use time::parse_iso_timestamp;
pub(super) use time::{TimeMode, write_date, write_time};
pub(super) use vector::Vector;

/// The type of a column.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Boolean,
    Int8,
    Int16,
    Int32,
    Int64,
    Unsigned64,
    Float32,
    Float64,
    Decimal {
        precision: i32,
        scale: i32,
    },
    /// A decimal whose values each have their own scale.
    VariableDecimal,
    /// With the number of digits that the database shows behind the decimal point.
    Money(i32),
    /// Bits as the digits 0 and 1, with their maximum number.
    BitDigits(i32),
    /// Bits as big-endian bytes, with their number.
    BitBytes(i32),
    Text,
    /// A text whose schema has this name below `io.debezium.data`.
    Named(&'static str),
    /// With its labels, separated by commas.
    Enum(String),
    Set(String),
    /// Bytes as `\x` and hexadecimal digits.
    HexBytes,
    Bytes,
    Date,
    Year,
    /// These three have the number of digits in the fraction of a second.
    Time(u8),
    Timestamp(u8),
    ZonedTimestamp(u8),
    ZonedTime,
    Interval,
    Hstore,
    Shape(Shape),
    Vector(Vector),
    Array(Box<Kind>),
    /// A type without a mapping. Its text becomes bytes.
    Unknown,
}

/// The settings that choose among the forms of a type.
#[derive(Clone, Debug, Default)]
pub(super) struct Modes {
    pub(super) decimal: DecimalMode,
    pub(super) time: TimeMode,
    pub(super) binary: BinaryMode,
    pub(super) hstore_as_map: bool,
    pub(super) interval_as_text: bool,
    pub(super) unsigned_as_decimal: bool,
    pub(super) money_scale: i32,
    /// What stands for a large value that an update did not change.
    pub(super) placeholder: Vec<u8>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum DecimalMode {
    #[default]
    Precise,
    Double,
    Text,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum BinaryMode {
    #[default]
    Bytes,
    Base64,
    Base64UrlSafe,
    Hex,
}

/// Gives a schema the name of a logical type.
pub fn named(schema: Schema, name: &str) -> Schema {
    schema
        .with_name(format!("io.debezium.{name}"))
        .with_version(1)
}

/// Builds a struct whose field names are known to differ.
pub fn structure(fields: impl IntoIterator<Item = (&'static str, Schema)>) -> Schema {
    let builder = fields
        .into_iter()
        .fold(Schema::structure(), |all, (name, schema)| {
            all.field(name, schema)
        });
    builder.build().expect("the names of the fields differ")
}

impl Kind {
    pub(super) fn schema(&self, modes: &Modes) -> Schema {
        let labels = |name, labels| named(Schema::string(), name).with_parameter("allowed", labels);
        match self {
            Self::Boolean | Self::BitDigits(1) | Self::BitBytes(1) => Schema::boolean(),
            Self::Int8 => Schema::int8(),
            Self::Int16 => Schema::int16(),
            Self::Int32 => Schema::int32(),
            Self::Unsigned64 if modes.unsigned_as_decimal => {
                Schema::decimal(0).with_parameter("connect.decimal.precision", "20")
            }
            Self::Int64 | Self::Unsigned64 => Schema::int64(),
            Self::Float32 => Schema::float32(),
            Self::Float64 => Schema::float64(),
            Self::Decimal { .. } | Self::VariableDecimal | Self::Money(_) => {
                self.decimal_schema(modes)
            }
            Self::BitDigits(length) | Self::BitBytes(length) => {
                named(Schema::bytes(), "data.Bits").with_parameter("length", length.to_string())
            }
            Self::Text => Schema::string(),
            Self::Named(name) => named(Schema::string(), &format!("data.{name}")),
            Self::Enum(allowed) => labels("data.Enum", allowed),
            Self::Set(allowed) => labels("data.EnumSet", allowed),
            Self::HexBytes | Self::Bytes | Self::Unknown => match modes.binary {
                BinaryMode::Bytes => Schema::bytes(),
                _ => Schema::string(),
            },
            Self::Date => modes.time.date_schema(),
            Self::Year => named(Schema::int32(), "time.Year"),
            Self::Time(digits) => modes.time.time_schema(*digits),
            Self::Timestamp(digits) => modes.time.timestamp_schema(*digits),
            Self::ZonedTimestamp(_) => named(Schema::string(), "time.ZonedTimestamp"),
            Self::ZonedTime => named(Schema::string(), "time.ZonedTime"),
            Self::Interval if modes.interval_as_text => named(Schema::string(), "time.Interval"),
            Self::Interval => named(Schema::int64(), "time.MicroDuration"),
            Self::Hstore if modes.hstore_as_map => {
                Schema::map(Schema::string(), Schema::string().optional())
            }
            Self::Hstore => named(Schema::string(), "data.Json"),
            Self::Shape(shape) => shape.schema(),
            Self::Vector(vector) => vector.schema(),
            Self::Array(item) => {
                Schema::array(item.schema(modes).with_optional(item.can_be_null_item()))
            }
        }
    }

    fn decimal_schema(&self, modes: &Modes) -> Schema {
        match (modes.decimal, self) {
            (DecimalMode::Double, _) => Schema::float64(),
            (DecimalMode::Text, _) => Schema::string(),
            (_, Self::Decimal { precision, scale }) => Schema::decimal(*scale)
                .with_parameter("connect.decimal.precision", precision.to_string()),
            (_, Self::Money(_)) => Schema::decimal(modes.money_scale),
            _ => {
                let parts = structure([("scale", Schema::int32()), ("value", Schema::bytes())]);
                named(parts, "data.VariableScaleDecimal").with_doc("Variable scaled decimal")
            }
        }
    }

    /// Debezium declares the items of these arrays as required.
    fn can_be_null_item(&self) -> bool {
        !matches!(self, Self::Enum(_))
    }

    /// Converts a value. `None` if the field cannot hold it, and null for MySQL's zero dates.
    pub(super) fn value(&self, raw: &[u8], modes: &Modes) -> Option<Value> {
        match self {
            Self::Bytes | Self::Unknown => return Some(modes.binary.value(raw)),
            Self::BitBytes(1) => return Some(Value::Boolean(raw.iter().any(|byte| *byte != 0))),
            Self::BitBytes(_) => return Some(bytes(raw.iter().rev().copied().collect())),
            Self::Shape(shape) => return shape.value(raw),
            Self::Vector(vector) => return vector.value(raw),
            _ => {}
        }

        let text = str::from_utf8(raw).ok()?;
        Some(match self {
            Self::Boolean | Self::BitDigits(1) => {
                Value::Boolean(matches!(text, "t" | "true" | "1"))
            }
            Self::Int8 => Value::Int8(text.parse().ok()?),
            Self::Int16 => Value::Int16(text.parse().ok()?),
            Self::Int32 | Self::Year => Value::Int32(text.parse().ok()?),
            Self::Unsigned64 if modes.unsigned_as_decimal => {
                decimal(Decimal::new(text.parse().ok()?, 0))
            }
            Self::Int64 | Self::Unsigned64 => Value::Int64(text.parse().ok()?),
            Self::Float32 => Value::Float32(text.parse().ok()?),
            Self::Float64 => Value::Float64(text.parse().ok()?),
            Self::Decimal { scale, .. } => modes.decimal.value(text, Some(*scale))?,
            Self::VariableDecimal => modes.decimal.value(text, None)?,
            Self::Money(shown) => {
                let scale = if modes.decimal == DecimalMode::Precise {
                    modes.money_scale
                } else {
                    *shown
                };
                modes
                    .decimal
                    .value(&text::money(text, *shown)?.to_plain_string(), Some(scale))?
            }
            Self::BitDigits(_) => bytes(text::bits(text)),
            Self::HexBytes => modes.binary.value(&from_hex(text.strip_prefix("\\x")?)?),
            Self::Date | Self::Timestamp(_) | Self::ZonedTimestamp(_)
                if time::is_zero_date(text) =>
            {
                Value::Null
            }
            Self::Date => modes.time.date(text)?,
            Self::Time(digits) => modes.time.time(text, *digits)?,
            Self::Timestamp(digits) => modes.time.timestamp(text, *digits)?,
            Self::ZonedTimestamp(digits) => Value::string(time::zoned_timestamp(text, *digits)?),
            Self::ZonedTime => Value::string(time::zoned_time(text)?),
            Self::Interval => time::interval(text, modes.interval_as_text)?,
            Self::Hstore => hstore(text::hstore(text)?, modes),
            Self::Array(item) => {
                let convert = |text: Option<String>| match text {
                    Some(text) => item.value(text.as_bytes(), modes),
                    None => item.can_be_null_item().then_some(Value::Null),
                };
                Value::Array(
                    text::array(text)?
                        .into_iter()
                        .map(convert)
                        .collect::<Option<_>>()?,
                )
            }
            _ => Value::string(text),
        })
    }

    /// Returns the text of the value that a required field has where the log has none.
    pub(super) fn zero(&self) -> &'static [u8] {
        match self {
            Self::Text | Self::Named(_) | Self::Enum(_) | Self::Set(_) | Self::Hstore => b"",
            Self::Bytes | Self::BitBytes(_) | Self::Unknown => b"",
            Self::HexBytes => b"\\x",
            Self::Date | Self::Timestamp(_) | Self::ZonedTimestamp(_) => b"1970-01-01",
            Self::Time(_) | Self::ZonedTime | Self::Interval => b"00:00:00",
            Self::Shape(shape) => shape.zero(),
            Self::Vector(vector) => vector.zero(),
            Self::Array(_) => b"{}",
            _ => b"0",
        }
    }

    /// Returns how to capture a value that [`Kind::value`] refuses.
    pub(super) fn advice(&self) -> &'static str {
        match self {
            Self::Decimal { .. } | Self::VariableDecimal => {
                "set decimal.handling.mode to string or double"
            }
            Self::Money(_) => "raise money.fraction.digits",
            Self::Unsigned64 => "set bigint.unsigned.handling.mode=precise",
            Self::Time(_) | Self::Timestamp(_) => "choose another time.precision.mode",
            Self::Interval => "set interval.handling.mode=string",
            _ => "name the column in column.exclude.list",
        }
    }
}

fn bytes(bytes: Vec<u8>) -> Value {
    Value::Bytes(bytes.into())
}

fn decimal(number: Decimal) -> Value {
    Value::Decimal(Box::new(number))
}

fn hstore(mut entries: Vec<(String, Option<String>)>, modes: &Modes) -> Value {
    java::sort_in_hash_order(&mut entries, |(key, _)| key);
    if modes.hstore_as_map {
        return Value::map(entries);
    }
    let entry = |(key, value): (String, Option<String>)| {
        format!(
            "{}:{}",
            serde_json::Value::from(key),
            serde_json::Value::from(value)
        )
    };
    Value::string(format!(
        "{{{}}}",
        entries.into_iter().map(entry).collect::<Vec<_>>().join(",")
    ))
}

impl DecimalMode {
    fn value(self, text: &str, scale: Option<i32>) -> Option<Value> {
        let number = |text: &str| {
            // No database writes an exponent, and a large one would take much memory.
            let number: Decimal = Some(text)
                .filter(|text| !text.contains(['e', 'E']))?
                .parse()
                .ok()?;
            match scale {
                Some(scale) if scale != number.scale() => number.with_scale(scale),
                _ => Some(number),
            }
        };
        Some(match (self, text) {
            (Self::Double, _) => Value::Float64(text.parse().ok()?),
            (Self::Text, "NaN") => Value::string("NAN"),
            (Self::Text, "Infinity") => Value::string("POSITIVE_INFINITY"),
            (Self::Text, "-Infinity") => Value::string("NEGATIVE_INFINITY"),
            (Self::Text, _) => Value::string(number(text)?.to_plain_string()),
            (Self::Precise, _) if scale.is_some() => decimal(number(text)?),
            (Self::Precise, _) => {
                let short = text
                    .contains('.')
                    .then(|| text.trim_end_matches('0').trim_end_matches('.'));
                let number = number(short.unwrap_or(text))?;
                Value::Struct(
                    [
                        Value::Int32(number.scale()),
                        bytes(number.to_signed_bytes()),
                    ]
                    .into(),
                )
            }
        })
    }
}

impl BinaryMode {
    fn value(self, raw: &[u8]) -> Value {
        let text: Text = match self {
            Self::Bytes => return Value::Bytes(raw.into()),
            Self::Base64 => STANDARD.encode(raw).into(),
            Self::Base64UrlSafe => URL_SAFE.encode(raw).into(),
            Self::Hex => to_hex(raw).into(),
        };
        Value::String(text)
    }
}
