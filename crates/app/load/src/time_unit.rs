//! Pure: the dates and times that Avro, ORC and Parquet store as numbers.

use crate::{Options, rows::Content};
use ksql_plan::text::SqlType;
use schema::{
    avro::LOGICAL_TYPE,
    data::{Kind, Logical, Schema},
    infer::WrittenTime,
};
use serde_json::value::{RawValue, to_raw_value};
use std::collections::BTreeMap;

const MILLISECOND: i128 = 1_000_000;
const DAY: i128 = 86_400_000 * MILLISECOND;

/// What a column counts since 1970, or since midnight.
#[derive(Clone, Copy)]
pub(crate) struct TimeUnit {
    nanos: i128,
    is_time_of_day: bool,
}

impl TimeUnit {
    pub(crate) fn of(schema: &Schema, options: &Options) -> Option<Self> {
        if options.table.is_some()
            && let Some(unit) = Self::only_in_tables(schema)
        {
            return Some(unit);
        }

        let nanos = match (schema.logical(), schema.parameter(LOGICAL_TYPE)) {
            (Some(Logical::Date), _) => DAY,
            (Some(Logical::Timestamp), _) | (_, Some("local-timestamp-millis")) => MILLISECOND,
            (_, Some("timestamp-micros" | "local-timestamp-micros")) => 1000,
            (_, Some("timestamp-nanos" | "local-timestamp-nanos")) => 1,
            _ => return None,
        };
        Some(Self {
            nanos,
            is_time_of_day: false,
        })
    }

    /// A stream keeps these as numbers. The reader of Parquet gives fine times Debezium's names.
    fn only_in_tables(schema: &Schema) -> Option<Self> {
        let (nanos, is_time_of_day) = match (schema.logical(), schema.name()) {
            (Some(Logical::Time), _) => (MILLISECOND, true),
            (_, Some("io.debezium.time.MicroTime")) => (1000, true),
            (_, Some("io.debezium.time.NanoTime")) => (1, true),
            (_, Some("io.debezium.time.MicroTimestamp")) => (1000, false),
            (_, Some("io.debezium.time.NanoTimestamp")) => (1, false),
            _ => return None,
        };
        Some(Self {
            nanos,
            is_time_of_day,
        })
    }

    pub(crate) fn is_finer_than_milliseconds(self) -> bool {
        self.nanos < MILLISECOND
    }

    pub(crate) fn sql_type(self) -> SqlType {
        if self.is_time_of_day {
            SqlType::Time
        } else if self.nanos == DAY {
            SqlType::Date
        } else {
            SqlType::Timestamp
        }
    }

    /// Returns a count in ISO 8601. Outside the years 1 to 9999, it is SQL's days or milliseconds.
    pub(crate) fn convert(self, content: &Content) -> Option<Content> {
        let count: i64 = content.cell()?.text().parse().ok()?;
        let nanos = i128::from(count) * self.nanos;
        if self.is_time_of_day {
            let time = query::Value::Time(i64::try_from(nanos / 1000).ok()?);
            let text = time.to_text(query::Type::Time, &query::Zone::utc());
            return Some(Content::String(text.as_str().into()));
        }

        let mut time = WrittenTime::from_nanos(nanos)?;
        time.has_time = self.nanos != DAY;

        Some(match time.to_iso() {
            Some(text) => Content::String(text.as_str().into()),
            None => {
                let number = nanos.div_euclid(self.nanos.max(MILLISECOND)).to_string();
                Content::Json(number.as_str().into())
            }
        })
    }
}

/// Writes the dates and times inside an array or an object as text, because `jsonb` keeps no type
/// that would explain their numbers. Returns `None` for anything else.
pub(crate) fn convert_nested(
    schema: &Schema,
    json: &str,
    options: &Options,
) -> Option<Box<RawValue>> {
    let convert = |schema: &Schema, part: &mut Box<RawValue>| {
        let converted = match TimeUnit::of(schema, options) {
            Some(unit) => unit
                .convert(&Content::Json(part.get().into()))
                .and_then(|time| to_raw_value(time.cell()?.text()).ok()),
            None => convert_nested(schema, part.get(), options),
        };
        if let Some(converted) = converted {
            *part = converted;
        }
    };

    match schema.kind() {
        Kind::Array(item_schema) => {
            let mut items: Vec<Box<RawValue>> = serde_json::from_str(json).ok()?;
            for item in &mut items {
                convert(item_schema, item);
            }
            to_raw_value(&items).ok()
        }
        Kind::Struct(_) | Kind::Map(..) => {
            let mut members: BTreeMap<String, Box<RawValue>> = serde_json::from_str(json).ok()?;
            for (name, member) in &mut members {
                match schema.kind() {
                    Kind::Map(_, value_schema) => convert(value_schema, member),
                    _ => convert(&schema.field(name)?.schema, member),
                }
            }
            to_raw_value(&members).ok()
        }
        _ => None,
    }
}
