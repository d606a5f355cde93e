//! Iceberg's columns and their types, in JSON and in Parquet.
//!
//! A value of a row has one form for each type: a date is `Int32`, times and timestamps are `Int64`
//! in microseconds, a UUID is `Bytes`, and a decimal has the scale of its column.

use super::{id, items, text};
use connect_api::{Error, Result};
use parquet::{
    basic::{LogicalType, Repetition, TimeUnit, Type as Physical},
    errors::ParquetError,
    schema::types::Type as ParquetType,
};
use schema::data::{Decimal, Value};
use serde_json::{Value as Json, json};
use std::sync::Arc;

pub(crate) const MAX_PRECISION: i32 = 38;
/// The maximum scale of PostgreSQL. It bounds the work of rescaling or printing a decimal.
pub(crate) const MAX_SOURCE_SCALE: u32 = 16_383;

#[derive(Clone, PartialEq)]
pub(crate) enum Type {
    Boolean,
    Int,
    Long,
    Float,
    Double,
    Decimal { precision: i32, scale: i32 },
    Date,
    Time,
    Timestamp,
    TimestampTz,
    String,
    Uuid,
    Fixed(i32),
    Binary,
    Struct(Vec<Column>),
    List(Box<[Column; 1]>),
    Map(Box<[Column; 2]>),
}

static NAMES: [(&str, Type); 12] = [
    ("boolean", Type::Boolean),
    ("int", Type::Int),
    ("long", Type::Long),
    ("float", Type::Float),
    ("double", Type::Double),
    ("date", Type::Date),
    ("time", Type::Time),
    ("timestamp", Type::Timestamp),
    ("timestamptz", Type::TimestampTz),
    ("string", Type::String),
    ("uuid", Type::Uuid),
    ("binary", Type::Binary),
];

/// A field of a struct, the element of a list, or the key or value of a map.
#[derive(Clone, PartialEq)]
pub(crate) struct Column {
    pub(crate) id: i32,
    pub(crate) name: String,
    pub(crate) is_required: bool,
    pub(crate) kind: Type,
    pub(crate) doc: Option<String>,
    /// Further names of its field in records.
    pub(crate) aliases: Vec<String>,
}

impl Type {
    pub(crate) fn parse(json: &Json) -> Result<Self> {
        let part = |name: &str| -> Result<Column> {
            let is_required = name == "key" || json[format!("{name}-required")] == true;
            Ok(Column::new(
                id(json, &format!("{name}-id"))?,
                name,
                is_required,
                Self::parse(&json[name])?,
            ))
        };
        Ok(match json["type"].as_str() {
            Some("struct") => Self::Struct(
                items(&json["fields"])
                    .iter()
                    .map(Column::parse)
                    .collect::<Result<_>>()?,
            ),
            Some("list") => Self::List(Box::new([part("element")?])),
            Some("map") => Self::Map(Box::new([part("key")?, part("value")?])),
            _ => json.as_str().and_then(Self::primitive).ok_or_else(|| {
                Error::new(format!(
                    "a column has the type {json}; the sink writes the types of format version 2"
                ))
            })?,
        })
    }

    pub(crate) fn primitive(name: &str) -> Option<Self> {
        if let Some(rest) = name.strip_prefix("decimal(") {
            let (precision, scale) = rest.strip_suffix(')')?.split_once(',')?;
            let precision = precision.trim().parse().ok()?;
            let scale = scale.trim().parse().ok()?;
            return (1..=MAX_PRECISION)
                .contains(&precision)
                .then_some(Self::Decimal { precision, scale });
        }
        if let Some(rest) = name.strip_prefix("fixed[") {
            return rest.strip_suffix(']')?.trim().parse().ok().map(Self::Fixed);
        }
        NAMES.iter().find(|it| it.0 == name).map(|it| it.1.clone())
    }

    pub(crate) fn name(&self) -> String {
        match self {
            Self::Decimal { precision, scale } => format!("decimal({precision}, {scale})"),
            Self::Fixed(length) => format!("fixed[{length}]"),
            Self::Struct(_) => "struct".to_owned(),
            Self::List(_) => "list".to_owned(),
            Self::Map(_) => "map".to_owned(),
            _ => NAMES
                .iter()
                .find(|it| it.1 == *self)
                .expect("all other types have a name")
                .0
                .to_owned(),
        }
    }

    pub(crate) fn to_json(&self) -> Json {
        let mut json = json!({ "type": self.name() });
        match self {
            Self::Struct(columns) => json["fields"] = columns.iter().map(Column::to_json).collect(),
            Self::List(_) | Self::Map(_) => {
                for Column {
                    id,
                    name,
                    is_required,
                    kind,
                    ..
                } in self.children()
                {
                    json[format!("{name}-id")] = (*id).into();
                    json[name] = kind.to_json();
                    if name != "key" {
                        json[format!("{name}-required")] = (*is_required).into();
                    }
                }
            }
            _ => return self.name().into(),
        }
        json
    }

    pub(crate) fn children(&self) -> &[Column] {
        match self {
            Self::Struct(columns) => columns,
            Self::List(parts) => &parts[..],
            Self::Map(parts) => &parts[..],
            _ => &[],
        }
    }

    pub(crate) fn children_mut(&mut self) -> &mut [Column] {
        match self {
            Self::Struct(columns) => columns,
            Self::List(parts) => &mut parts[..],
            Self::Map(parts) => &mut parts[..],
            _ => &mut [],
        }
    }

    /// Takes the aliases of the columns from a name mapping.
    pub(super) fn map_names(&mut self, mapping: &Json) {
        for column in self.children_mut() {
            if let Some(field) = items(mapping)
                .iter()
                .find(|field| field["field-id"] == column.id)
            {
                column.aliases = items(&field["names"])
                    .iter()
                    .filter_map(Json::as_str)
                    .map(str::to_owned)
                    .collect();
                column.kind.map_names(&field["fields"]);
            }
        }
    }

    pub(crate) fn is_primitive(&self) -> bool {
        !matches!(self, Self::Struct(_) | Self::List(_) | Self::Map(_))
    }

    /// Finds a column in nested structs, and returns it with the indexes that lead to it.
    pub(crate) fn find(&self, id: i32) -> Option<(Vec<usize>, &Column)> {
        let Self::Struct(columns) = self else {
            return None;
        };
        columns.iter().enumerate().find_map(|(index, column)| {
            let (mut path, found) = if column.id == id {
                (Vec::new(), column)
            } else {
                column.kind.find(id)?
            };
            path.insert(0, index);
            Some((path, found))
        })
    }

    /// Finds a column by its name, with dots between nested structs.
    pub(crate) fn named(&self, name: &str) -> Option<&Column> {
        let Self::Struct(columns) = self else {
            return None;
        };
        columns
            .iter()
            .find(|column| column.name == name)
            .or_else(|| {
                let (parent, rest) = name.split_once('.')?;
                self.named(parent)?.kind.named(rest)
            })
    }

    /// Gives a primitive value from a file its form in a row. The file may be older than a
    /// promotion of the type.
    pub(crate) fn promote(&self, value: Value) -> Option<Value> {
        Some(match (self, value) {
            (_, Value::Null) => Value::Null,
            (Self::Int | Self::Date, Value::Date(days)) => Value::Int32(days),
            (Self::Int | Self::Date, value) => Value::Int32(value.as_i64()?.try_into().ok()?),
            (Self::Time, Value::Time(millis)) => Value::Int64(i64::from(millis) * 1000),
            (Self::Timestamp | Self::TimestampTz, Value::Timestamp(millis)) => {
                Value::Int64(millis.checked_mul(1000)?)
            }
            (Self::Long | Self::Time | Self::Timestamp | Self::TimestampTz, value) => {
                Value::Int64(value.as_i64()?)
            }
            (Self::Double, Value::Float32(number)) => Value::Float64(number.into()),
            (Self::Decimal { scale, .. }, Value::Bytes(bytes)) => {
                self.promote(Decimal::from_signed_bytes(&bytes, *scale).into())?
            }
            (Self::Decimal { precision, scale }, value) => {
                let number = value
                    .to_decimal()
                    .filter(|it| it.scale().unsigned_abs() <= MAX_SOURCE_SCALE)?
                    .with_scale(*scale)?;
                (number.unscaled_i128()?.unsigned_abs() < 10_u128.pow(precision.unsigned_abs()))
                    .then_some(number)?
                    .into()
            }
            (Self::Uuid, Value::String(text)) => uuid::Uuid::try_parse(&text)
                .ok()?
                .as_bytes()
                .as_slice()
                .into(),
            (Self::Boolean, value @ Value::Boolean(_))
            | (Self::Float, value @ Value::Float32(_))
            | (Self::Double, value @ Value::Float64(_))
            | (Self::String, value @ Value::String(_))
            | (Self::Uuid | Self::Fixed(_) | Self::Binary, value @ Value::Bytes(_)) => value,
            _ => return None,
        })
    }

    pub(crate) fn parquet_fields(&self) -> Result<Vec<Arc<ParquetType>>, ParquetError> {
        self.children()
            .iter()
            .map(|column| column.to_parquet().map(Arc::new))
            .collect()
    }
}

impl Column {
    pub(crate) fn new(id: i32, name: &str, is_required: bool, kind: Type) -> Self {
        Self {
            id,
            name: name.to_owned(),
            is_required,
            kind,
            doc: None,
            aliases: Vec::new(),
        }
    }

    fn parse(json: &Json) -> Result<Self> {
        let name = text(json, "name")?;
        if !json["write-default"].is_null() || !json["initial-default"].is_null() {
            return Err(Error::new(format!(
                "the column {name} has a default, which the sink cannot apply; use a table \
                 without defaults"
            )));
        }

        let column = Self::new(
            id(json, "id")?,
            name,
            json["required"] == true,
            Type::parse(&json["type"])?,
        );
        Ok(Self {
            doc: json["doc"].as_str().map(str::to_owned),
            ..column
        })
    }

    fn to_json(&self) -> Json {
        let mut json = json!({ "id": self.id, "name": self.name, "required": self.is_required, "type": self.kind.to_json() });
        if let Some(doc) = &self.doc {
            json["doc"] = doc.as_str().into();
        }
        json
    }

    fn to_parquet(&self) -> Result<ParquetType, ParquetError> {
        let repetition = if self.is_required {
            Repetition::REQUIRED
        } else {
            Repetition::OPTIONAL
        };
        let group = || {
            ParquetType::group_type_builder(&self.name)
                .with_repetition(repetition)
                .with_id(Some(self.id))
        };
        let repeated = |name: &str, logical| {
            let inner = ParquetType::group_type_builder(name).with_repetition(Repetition::REPEATED);
            let inner = inner.with_fields(self.kind.parquet_fields()?).build()?;
            group()
                .with_logical_type(Some(logical))
                .with_fields(vec![Arc::new(inner)])
                .build()
        };

        let leaf = |physical, logical| {
            let builder = ParquetType::primitive_type_builder(&self.name, physical)
                .with_logical_type(logical);
            builder.with_repetition(repetition).with_id(Some(self.id))
        };
        let builder = match self.kind {
            Type::Struct(_) => return group().with_fields(self.kind.parquet_fields()?).build(),
            Type::List(_) => return repeated("list", LogicalType::List),
            Type::Map(_) => return repeated("key_value", LogicalType::Map),
            Type::Boolean => leaf(Physical::BOOLEAN, None),
            Type::Int => leaf(Physical::INT32, None),
            Type::Long => leaf(Physical::INT64, None),
            Type::Float => leaf(Physical::FLOAT, None),
            Type::Double => leaf(Physical::DOUBLE, None),
            Type::Date => leaf(Physical::INT32, Some(LogicalType::Date)),
            Type::Time => leaf(
                Physical::INT64,
                Some(LogicalType::time(false, TimeUnit::MICROS)),
            ),
            Type::Timestamp => leaf(
                Physical::INT64,
                Some(LogicalType::timestamp(false, TimeUnit::MICROS)),
            ),
            Type::TimestampTz => leaf(
                Physical::INT64,
                Some(LogicalType::timestamp(true, TimeUnit::MICROS)),
            ),
            Type::String => leaf(Physical::BYTE_ARRAY, Some(LogicalType::String)),
            Type::Binary => leaf(Physical::BYTE_ARRAY, None),
            Type::Uuid => {
                leaf(Physical::FIXED_LEN_BYTE_ARRAY, Some(LogicalType::Uuid)).with_length(16)
            }
            Type::Fixed(length) => leaf(Physical::FIXED_LEN_BYTE_ARRAY, None).with_length(length),
            Type::Decimal { precision, scale } => {
                let logical = Some(LogicalType::decimal(scale, precision));
                let builder = match precision {
                    ..=9 => leaf(Physical::INT32, logical),
                    10..=18 => leaf(Physical::INT64, logical),
                    _ => leaf(Physical::FIXED_LEN_BYTE_ARRAY, logical)
                        .with_length(decimal_size(precision) as i32),
                };
                builder.with_precision(precision).with_scale(scale)
            }
        };
        builder.build()
    }
}

/// Returns the fewest bytes that hold all decimals of a precision, with their sign.
pub(crate) fn decimal_size(precision: i32) -> usize {
    (10_u128.pow(precision.unsigned_abs()).ilog2() as usize + 2).div_ceil(8)
}

/// Returns the digits of a decimal in a row.
pub(crate) fn unscaled(number: &Decimal) -> i128 {
    number
        .unscaled_i128()
        .expect("a decimal in a row has at most 38 digits")
}
