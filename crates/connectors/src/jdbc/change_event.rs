//! Pure: reads the change events of Debezium's format for the sink: their operation, their row, and the types of their fields.

use crate::{
    cdc::{Operation, PLACEHOLDER_UUID},
    database::{
        address::Dialect,
        cell::{Cell, parse_time},
        column::{Column, Kind},
    },
};
use schema::data::{Decimal, Schema, Value, View};

/// What the source sends in place of a large value that an update did not change.
const PLACEHOLDER: &str = "__debezium_unavailable_value";
const PLACEHOLDER_IN_BASE64: &str = "X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ==";

#[derive(Clone, Copy, Debug)]
pub(crate) struct ChangeEvent<'a> {
    pub(crate) operation: Operation,
    /// The row after the change, or before a delete.
    pub(crate) row: View<'a>,
}

impl<'a> ChangeEvent<'a> {
    /// Returns `None` for any other value.
    pub(crate) fn of(value: View<'a>) -> Option<Self> {
        let operation = Operation::parse(value.get("op")?.value.as_str()?)?;
        let row = match operation {
            Operation::Create | Operation::Update => "after",
            Operation::Delete => "before",
            Operation::Truncate => "source",
        };
        let is_nested = |part: &View<'_>| matches!(part.value, Value::Struct(_) | Value::Map(_));
        value.get("source").filter(is_nested)?;
        Some(Self { operation, row: value.get(row).filter(is_nested)? })
    }
}

pub(crate) fn is_placeholder(value: &Value) -> bool {
    match value {
        Value::String(text) => {
            [PLACEHOLDER, PLACEHOLDER_IN_BASE64, PLACEHOLDER_UUID].contains(&text.as_str())
        }
        Value::Bytes(bytes) => bytes.as_slice() == PLACEHOLDER.as_bytes(),
        Value::Array(items) if items.len() == 1 => is_placeholder(&items[0]),
        Value::Array(items) => {
            items.iter().map(Value::as_f64).eq(PLACEHOLDER.bytes().map(|byte| Some(f64::from(byte))))
        }
        Value::Map(entries) => matches!(&**entries, [(key, _)] if is_placeholder(key)),
        _ => false,
    }
}

fn semantic_type(schema: &Schema) -> Option<&str> {
    schema.name()?.strip_prefix("io.debezium.")
}

/// Returns what a value of one of Debezium's types means, where its plain form would be misread.
pub(crate) fn meaning(field: View<'_>, column: &Column, dialect: Dialect) -> Option<Cell> {
    let schema = field.schema?;
    Some(match (semantic_type(schema)?, field.value, &column.kind) {
        ("data.VariableScaleDecimal", Value::Struct(_), kind) if *kind != Kind::Json => {
            let scale = i32::try_from(field.get("scale")?.value.as_i64()?).ok()?;
            let number = Decimal::from_signed_bytes(field.get("value")?.value.as_bytes()?, scale);
            if *kind == Kind::String {
                Cell::Text(number.to_plain_string().into())
            } else {
                Cell::Decimal(number)
            }
        }
        ("time.MicroDuration", Value::Int64(micros), Kind::Other(_)) => {
            Cell::Text(format!("{micros} microseconds").into())
        }
        ("time.IsoDate" | "time.IsoTime", Value::String(text), Kind::Date | Kind::Time) => {
            Cell::Text(text.trim_end_matches('Z').into())
        }
        ("time.IsoTimestamp", Value::String(text), Kind::Timestamp { .. }) => {
            parse_time(text.trim_end_matches('Z'))?
        }
        ("time.ZonedTimestamp", Value::String(text), Kind::Timestamp { .. })
            if text.ends_with("infinity") =>
        {
            Cell::Instant(if text.starts_with('-') { i64::MIN } else { i64::MAX })
        }
        ("data.Bits", Value::Bytes(bytes), Kind::Other(_)) if dialect == Dialect::Postgres => {
            let digits: String = bytes.iter().rev().map(|byte| format!("{byte:08b}")).collect();
            let length = schema.parameter("length")?.parse::<u16>().unwrap_or(1).into();
            Cell::Text(format!("{:0>length$}", digits.trim_start_matches('0')).into())
        }
        ("data.Bits", Value::Bytes(bytes), _) if dialect == Dialect::Mysql => {
            Cell::Bytes(bytes.iter().rev().copied().collect::<Vec<_>>().into())
        }
        _ => return None,
    })
}

/// Returns the type of a new column for one of Debezium's types, if its plain type would lose the meaning.
pub(crate) fn column_type(schema: &Schema, dialect: Dialect) -> Option<&'static str> {
    use Dialect::{Mysql, Postgres, Sqlite};
    Some(match (semantic_type(schema)?, dialect) {
        ("time.Date" | "time.IsoDate", _) => "DATE",
        ("time.Time" | "time.MicroTime" | "time.NanoTime" | "time.IsoTime", Mysql) => "TIME(6)",
        ("time.Time" | "time.MicroTime" | "time.NanoTime" | "time.IsoTime", _) => "TIME",
        ("time.ZonedTimestamp", Postgres) => "TIMESTAMPTZ",
        (name, Mysql) if name.ends_with("Timestamp") => "DATETIME(6)",
        (name, _) if name.ends_with("Timestamp") => "TIMESTAMP",
        ("time.ZonedTime", Postgres) => "TIMETZ",
        ("time.MicroDuration" | "time.Interval", Postgres) => "INTERVAL",
        ("data.VariableScaleDecimal", Postgres) => "DECIMAL",
        ("data.VariableScaleDecimal", Mysql) => "DECIMAL(65,30)",
        ("data.VariableScaleDecimal", Sqlite) => "TEXT",
        ("data.Uuid", Postgres) => "UUID",
        ("data.Json", Postgres | Mysql) => "JSON",
        ("data.Bits", Postgres) => "VARBIT",
        _ => return None,
    })
}
