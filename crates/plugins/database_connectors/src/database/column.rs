//! Pure: the types of columns, and the schemas that records get from them.
//!
//! They are those of Confluent's connector: a column that can be null is an optional field, numbers
//! with decimals are Connect's `Decimal` unless `numeric.mapping` says otherwise.

use super::cell::{self, Cell, Granularity, TypeMismatch, UNDECLARED_SCALE, Zone};
use schema::data::{Error, Schema, Value};
use std::{fmt, sync::Arc};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Column {
    pub(crate) name: String,
    pub(crate) kind: Kind,
    /// Whether it can be null.
    pub(crate) optional: bool,
}

/// What a column holds, whatever the database calls it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Boolean,
    Int8,
    Int16,
    Int32,
    Int64,
    /// Records have it as INT64.
    UnsignedInt64,
    Float32,
    Float64,
    /// A precision of 0 means that the column declares none.
    Numeric {
        precision: i32,
        scale: i32,
    },
    String,
    Json,
    Bytes,
    Date,
    /// MySQL's `YEAR`. Records have its first day.
    Year,
    Time,
    /// PostgreSQL's `timetz`. Its cells are in UTC.
    ZonedTime,
    /// `zoned`: it is an instant, and not the time that a clock shows.
    Timestamp {
        zoned: bool,
    },
    /// An array of PostgreSQL. A sink can write it, and a source reads its text.
    Array(Box<Kind>),
    /// A type that records have as text. The database's name for it.
    Other(String),
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Boolean => "boolean",
            Self::Int8 => "tinyint",
            Self::Int16 => "smallint",
            Self::Int32 => "integer",
            Self::Int64 => "bigint",
            Self::Float32 => "real",
            Self::Float64 => "double precision",
            Self::Numeric { precision: 0, .. } => "numeric",
            Self::Numeric { precision, scale } => return write!(f, "numeric({precision},{scale})"),
            Self::String => "text",
            Self::Json => "json",
            Self::Bytes => "bytes",
            Self::Date => "date",
            Self::Year => "year",
            Self::UnsignedInt64 => "bigint unsigned",
            Self::Array(element) => return write!(f, "{element}[]"),
            Self::Time | Self::ZonedTime => "time",
            Self::Timestamp { .. } => "timestamp",
            Self::Other(name) => name,
        })
    }
}

/// `numeric.mapping`: which decimal columns become primitive numbers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum NumericMapping {
    #[default]
    None,
    PrecisionOnly,
    BestFit,
    BestFitEagerDouble,
}

impl NumericMapping {
    pub(crate) const NAMES: &[&str] = &[
        "none",
        "precision_only",
        "best_fit",
        "best_fit_eager_double",
    ];

    pub(crate) fn parse(name: &str) -> Self {
        match name {
            "precision_only" => Self::PrecisionOnly,
            "best_fit" => Self::BestFit,
            "best_fit_eager_double" => Self::BestFitEagerDouble,
            _ => Self::None,
        }
    }

    fn schema(self, precision: i32, scale: i32) -> Schema {
        let declared = precision > 0;
        let integer = match precision {
            ..=2 => Schema::int8(),
            3..=4 => Schema::int16(),
            5..=9 => Schema::int32(),
            _ => Schema::int64(),
        };
        let small = declared && precision < 19;
        match self {
            Self::PrecisionOnly if small && scale == 0 => integer,
            Self::BestFit | Self::BestFitEagerDouble if small && scale < 1 => integer,
            Self::BestFit if small => Schema::float64(),
            Self::BestFitEagerDouble if !declared || scale > 0 => Schema::float64(),
            _ => Schema::decimal(if declared { scale } else { UNDECLARED_SCALE }),
        }
    }
}

/// How rows appear in records.
#[derive(Clone, Debug)]
pub(crate) struct Mapping {
    pub(crate) numeric: NumericMapping,
    pub(crate) granularity: Granularity,
    pub(crate) zone: Zone,
}

impl Column {
    /// The schema of the field.
    fn schema(&self, mapping: &Mapping) -> Schema {
        let schema = match &self.kind {
            Kind::Boolean => Schema::boolean(),
            Kind::Int8 => Schema::int8(),
            Kind::Int16 => Schema::int16(),
            Kind::Int32 => Schema::int32(),
            Kind::Int64 | Kind::UnsignedInt64 => Schema::int64(),
            Kind::Float32 => Schema::float32(),
            Kind::Float64 => Schema::float64(),
            Kind::Numeric { precision, scale } => mapping.numeric.schema(*precision, *scale),
            Kind::String | Kind::Json => Schema::string(),
            Kind::Bytes => Schema::bytes(),
            Kind::Date | Kind::Year => Schema::date(),
            Kind::Time | Kind::ZonedTime => Schema::time(),
            Kind::Timestamp { .. } => match mapping.granularity {
                Granularity::Logical => Schema::timestamp(),
                Granularity::Long { .. } => Schema::int64(),
                Granularity::String { .. } | Granularity::Iso { .. } => Schema::string(),
            },
            // Confluent's connector leaves these out. A schema can gain only optional fields.
            Kind::Array(_) | Kind::Other(_) => return Schema::string().optional(),
        };
        schema.with_optional(self.optional)
    }
}

/// The schema of a table's records, with a field for each column.
#[derive(Clone, Debug)]
pub(crate) struct RowSchema {
    pub(crate) schema: Arc<Schema>,
    /// For each field with timestamps, the time zone in which its column shows them.
    zones: Vec<Option<Zone>>,
}

impl RowSchema {
    pub(crate) fn new(
        name: Option<&str>,
        columns: &[Column],
        mapping: &Mapping,
    ) -> Result<Self, Error> {
        let mut fields = Schema::structure();
        let mut zones = Vec::new();
        for column in columns {
            fields = fields.field(&column.name, column.schema(mapping));
            let has_timestamps = matches!(column.kind, Kind::Timestamp { .. });
            zones.push(has_timestamps.then(|| mapping.zone.clone()));
        }

        let schema = fields.build()?;
        let schema = match name {
            Some(name) => schema.with_name(name),
            None => schema,
        };
        Ok(Self {
            schema: schema.into(),
            zones,
        })
    }

    /// Reads the instants among these columns in another zone than local times, as MySQL's session
    /// shows them.
    pub(crate) fn with_instants_in(mut self, zone: &Zone, columns: &[Column]) -> Self {
        for (own, column) in self.zones.iter_mut().zip(columns) {
            if column.kind == (Kind::Timestamp { zoned: true }) {
                *own = Some(zone.clone());
            }
        }
        self
    }

    /// Makes the record's value of a row.
    pub(crate) fn value(&self, row: &[Cell], mapping: &Mapping) -> Result<Value, FieldMismatch> {
        let fields = self.schema.fields().map_or(&[][..], |fields| fields);
        let mut values = Vec::with_capacity(fields.len());
        for (position, (field, zone)) in fields.iter().zip(&self.zones).enumerate() {
            let cell = row.get(position).unwrap_or(&Cell::Null);
            if matches!(row.get(position), Some(Cell::Null)) && !field.schema.is_optional() {
                let mismatch = TypeMismatch::new(cell, "that it declares, which is NOT NULL");
                return Err(FieldMismatch {
                    column: field.name.to_string(),
                    mismatch,
                });
            }

            let instant = zone.as_ref().and_then(|zone| cell.instant(zone));
            let instant = instant.map(Cell::Instant);
            let cell = instant.as_ref().unwrap_or(cell);
            let value = cell::to_value(cell, &field.schema, mapping.granularity, &mapping.zone);
            values.push(value.map_err(|mismatch| FieldMismatch {
                column: field.name.to_string(),
                mismatch,
            })?);
        }
        Ok(Value::Struct(values.into()))
    }
}

/// A column whose value cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("column `{column}`: {mismatch}")]
pub(crate) struct FieldMismatch {
    pub(crate) column: String,
    pub(crate) mismatch: TypeMismatch,
}

#[cfg(test)]
mod tests {
    use super::*;
    use schema::data::Decimal;

    fn mapping(numeric: &str) -> Mapping {
        Mapping {
            numeric: NumericMapping::parse(numeric),
            granularity: Granularity::Logical,
            zone: Zone::new(jiff::tz::TimeZone::UTC),
        }
    }

    #[test]
    fn numbers_with_decimals_follow_the_setting() {
        let check = |precision, scale, expected: [&str; 4]| {
            for (name, expected) in NumericMapping::NAMES.iter().zip(expected) {
                let schema = mapping(name).numeric.schema(precision, scale);
                let parameter = schema
                    .parameter("scale")
                    .map(|scale| format!("({scale})"))
                    .unwrap_or_default();
                let found = format!("{}{parameter}", schema.kind().name());
                assert_eq!(found, expected, "numeric({precision},{scale}) with {name}");
            }
        };
        check(2, 0, ["BYTES(0)", "INT8", "INT8", "INT8"]);
        check(9, 0, ["BYTES(0)", "INT32", "INT32", "INT32"]);
        check(18, 0, ["BYTES(0)", "INT64", "INT64", "INT64"]);
        check(20, 0, ["BYTES(0)", "BYTES(0)", "BYTES(0)", "BYTES(0)"]);
        check(10, 2, ["BYTES(2)", "BYTES(2)", "FLOAT64", "FLOAT64"]);
        check(30, 2, ["BYTES(2)", "BYTES(2)", "BYTES(2)", "FLOAT64"]);
        check(0, 0, ["BYTES(127)", "BYTES(127)", "BYTES(127)", "FLOAT64"]);
    }

    #[test]
    fn rows_get_a_schema() {
        let column = |name: &str, kind, optional| Column {
            name: name.to_owned(),
            kind,
            optional,
        };
        let columns = [
            column("id", Kind::Int32, false),
            column("place", Kind::Other("point".to_owned()), true),
            column(
                "price",
                Kind::Numeric {
                    precision: 6,
                    scale: 2,
                },
                true,
            ),
        ];

        let mapping = mapping("none");
        let rows = RowSchema::new(Some("orders"), &columns, &mapping).expect("the names differ");
        let field = |name| {
            rows.schema
                .field(name)
                .expect("it is there")
                .schema
                .is_optional()
        };
        assert_eq!((field("id"), field("price")), (false, true));

        let value = rows.value(
            &[
                Cell::Integer(1),
                Cell::Text("(1,2)".into()),
                Cell::Decimal(Decimal::new(5, 0)),
            ],
            &mapping,
        );
        assert_eq!(
            value,
            Ok(Value::Struct(
                [1.into(), "(1,2)".into(), Decimal::new(500, 2).into()].into()
            ))
        );

        let mismatch = rows
            .value(&[Cell::Text("x".into())], &mapping)
            .map_err(|error| error.to_string());
        assert_eq!(
            mismatch,
            Err("column `id`: the value `x` does not fit the type INT32".to_owned())
        );
    }
}
