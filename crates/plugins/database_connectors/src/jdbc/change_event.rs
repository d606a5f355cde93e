//! Pure: reads the change events of Debezium's format for the sink: their operation, their row, and
//! the types of their fields.

use crate::{
    cdc::{Operation, parse_iso_timestamp},
    database::{
        address::Dialect,
        cell::{Cell, DAY, Zone, array_text, fit, items, parse_time},
        column::{Column, Kind},
        table::Table,
    },
};
use schema::data::{Decimal, Schema, Value, View};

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
        Some(Self {
            operation,
            row: value.get(row).filter(is_nested)?,
        })
    }
}

fn semantic_type(schema: &Schema) -> Option<&str> {
    schema.name()?.strip_prefix("io.debezium.")
}

/// Where a field is written.
#[derive(Clone, Copy)]
pub(crate) struct Target<'a> {
    pub(crate) table: &'a Table,
    pub(crate) dialect: Dialect,
    pub(crate) zone: &'a Zone,
    /// Whether the field is known to come from a change event, even without a schema.
    pub(crate) is_event: bool,
}

fn quoted(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""))
}

fn hstore<'a>(entries: impl Iterator<Item = (&'a str, Option<&'a str>)>) -> Cell {
    let entries = entries.map(|(key, value)| {
        format!(
            "{}=>{}",
            quoted(key),
            value.map_or("NULL".to_owned(), quoted)
        )
    });
    Cell::Text(entries.collect::<Vec<_>>().join(",").into())
}

/// Returns what a value of one of Debezium's types means, where its plain form would be misread.
pub(crate) fn meaning(field: View<'_>, column: &Column, target: Target<'_>) -> Option<Cell> {
    let Target {
        table,
        dialect,
        zone,
        is_event,
    } = target;
    let name = field.schema.and_then(|schema| semantic_type(schema));
    if name.is_none() && !is_event && !matches!(field.value, Value::Array(_)) {
        return None;
    }

    Some(
        match (name.unwrap_or_default(), field.value, &column.kind) {
            (_, Value::Array(items), Kind::Other(kind))
                if kind == "vector" || kind == "halfvec" =>
            {
                Cell::Text(
                    format!(
                        "[{}]",
                        items
                            .iter()
                            .map(Value::to_string)
                            .collect::<Vec<_>>()
                            .join(",")
                    )
                    .into(),
                )
            }
            (_, Value::Array(_), Kind::Array(_) | Kind::Other(_)) => {
                let element = |item: View<'_>, column: &Column| {
                    meaning(item, column, target).map_or_else(|| fit(item, column, zone), Ok)
                };
                Cell::Text(array_text(field, column, &element).ok()?.into())
            }
            (_, Value::Array(_), Kind::Json | Kind::String) => json_array(field, target)?,
            (_, Value::Map(entries), Kind::Other(kind))
                if kind.ends_with("hstore") && field.schema.is_some() =>
            {
                let is_text = |value: &Value| value.is_null() || value.as_str().is_some();
                let texts = entries.iter().map(|(key, value)| {
                    Some((key.as_str().filter(|_| is_text(value))?, value.as_str()))
                });
                hstore(texts.collect::<Option<Vec<_>>>()?.into_iter())
            }
            ("data.Json", Value::String(text), Kind::Other(kind)) if kind.ends_with("hstore") => {
                let json: serde_json::Value = serde_json::from_str(text).ok()?;
                let entries = json.as_object().filter(|it| {
                    it.values()
                        .all(|value| value.is_null() || value.is_string())
                })?;
                hstore(
                    entries
                        .iter()
                        .map(|(key, value)| (key.as_str(), value.as_str())),
                )
            }
            ("", Value::String(text), Kind::Numeric { .. }) if dialect == Dialect::Postgres => {
                Cell::Float(match text.as_str() {
                    "NAN" => f64::NAN,
                    "POSITIVE_INFINITY" => f64::INFINITY,
                    "NEGATIVE_INFINITY" => f64::NEG_INFINITY,
                    _ => return None,
                })
            }
            ("", Value::Float64(number), Kind::Numeric { .. })
                if dialect == Dialect::Postgres && !number.is_finite() =>
            {
                Cell::Float(*number)
            }
            ("" | "time.ZonedTimestamp", Value::String(text), Kind::Timestamp { .. })
                if table.instants.contains(&column.name) =>
            {
                parse_time(text)?
            }
            ("time.IsoDate", Value::String(text), Kind::Date)
                if text.starts_with("0000")
                    || text.starts_with(['+', '-']) && text.ends_with('Z') =>
            {
                Cell::Date(parse_iso_timestamp(text)?.div_euclid(DAY).try_into().ok()?)
            }
            ("data.VariableScaleDecimal", Value::Struct(_), kind) if *kind != Kind::Json => {
                let scale = i32::try_from(field.get("scale")?.value.as_i64()?).ok()?;
                let number =
                    Decimal::from_signed_bytes(field.get("value")?.value.as_bytes()?, scale);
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
                parse_time(text.trim_end_matches('Z'))
                    .or_else(|| parse_iso_timestamp(text).map(Cell::Local))?
            }
            ("time.ZonedTimestamp", Value::String(text), Kind::Timestamp { .. })
                if text.ends_with("infinity") =>
            {
                Cell::Instant(if text.starts_with('-') {
                    i64::MIN
                } else {
                    i64::MAX
                })
            }
            ("time.ZonedTimestamp", Value::String(text), Kind::Timestamp { zoned: true })
                if text.starts_with(['+', '-']) =>
            {
                Cell::Instant(parse_iso_timestamp(text)?)
            }
            // Of the columns with these kinds, only `bytea` has an element type.
            ("data.Bits", Value::Bytes(bytes), Kind::Other(_) | Kind::Int8 | Kind::Bytes)
                if dialect == Dialect::Postgres
                    && !table.element_types.contains_key(&column.name) =>
            {
                let digits: String = bytes
                    .iter()
                    .rev()
                    .map(|byte| format!("{byte:08b}"))
                    .collect();
                let length = field
                    .schema?
                    .parameter("length")?
                    .parse::<u16>()
                    .unwrap_or(1)
                    .into();
                Cell::Text(format!("{:0>length$}", digits.trim_start_matches('0')).into())
            }
            ("data.Bits", Value::Bytes(bytes), _) if dialect == Dialect::Mysql => {
                Cell::Bytes(bytes.iter().rev().copied().collect::<Vec<_>>().into())
            }
            _ => return None,
        },
    )
}

/// Writes the decimals or times of an array as texts in JSON. Their plain forms, such as a count of
/// days, mean nothing without the schema. Returns `None` for other elements.
fn json_array(array: View<'_>, target: Target<'_>) -> Option<Cell> {
    let kind = match semantic_type(items(array).next()?.schema?)? {
        "data.VariableScaleDecimal" => Kind::String,
        "time.Date" => Kind::Date,
        "time.Time" | "time.MicroTime" | "time.NanoTime" => Kind::Time,
        "time.Timestamp" | "time.MicroTimestamp" | "time.NanoTimestamp" => {
            Kind::Timestamp { zoned: false }
        }
        _ => return None,
    };
    let element = Column {
        name: String::new(),
        kind,
        optional: true,
    };

    let mut texts = Vec::new();
    for item in items(array) {
        let cell =
            meaning(item, &element, target).or_else(|| fit(item, &element, target.zone).ok())?;
        texts.push((cell != Cell::Null).then(|| cell.to_string()));
    }
    Some(Cell::Text(
        serde_json::Value::from(texts).to_string().into(),
    ))
}

/// Returns the type of a new column for one of Debezium's types, if its plain type would lose the
/// meaning.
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
