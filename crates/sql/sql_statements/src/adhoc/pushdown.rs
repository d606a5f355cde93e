//! Pure: turns the conditions of a query into the keys, partitions and offsets to read. It may
//! choose too much, never too little.
use super::tables::SourceTable;
use query::{Condition, Constraint, Value};
use schema::data::Value as SqlValue;
use sql_catalog::engine::{KeyCondition, KeyFilter};
use sql_plan::text::SqlType;
use std::ops::RangeInclusive;

fn conditions<'a>(
    table: &'a SourceTable,
    all: &'a [Constraint],
    name: &'a str,
) -> impl Iterator<Item = &'a Condition> {
    all.iter()
        .filter(move |it| table.fields[it.column].name == name)
        .map(|it| &it.condition)
}

pub(super) fn key_filter(table: &SourceTable, constraints: &[Constraint]) -> KeyFilter {
    KeyFilter::of_columns(&table.source, &|column| {
        let mut key = KeyCondition::default();
        let convert = |value| key_value(value, &column.kind);
        for condition in conditions(table, constraints, &column.name) {
            match condition {
                Condition::In(values) => key.one_of = values.iter().map(convert).collect(),
                Condition::Greater(value) | Condition::AtLeast(value) => {
                    key.at_least = convert(value);
                }
                Condition::Less(value) | Condition::AtMost(value) => key.at_most = convert(value),
            }
        }
        key
    })
}

/// Returns the only key that can be equal to a value.
fn key_value(value: &Value, kind: &SqlType) -> Option<SqlValue> {
    Some(match (value, kind) {
        (Value::Bool(value), SqlType::Boolean) => SqlValue::Boolean(*value),
        (Value::Int(number), SqlType::Integer) => {
            SqlValue::Int32((*number).clamp(i32::MIN.into(), i32::MAX.into()) as i32)
        }
        (Value::Int(number), SqlType::Bigint) => SqlValue::Int64(*number),
        // That character also stands for NUL.
        (Value::Text(text), SqlType::String) if !text.contains('\u{fffd}') => {
            SqlValue::String(text.clone())
        }
        (Value::Bytes(bytes), SqlType::Bytes) => SqlValue::Bytes(bytes.clone()),
        (Value::Date(days), SqlType::Date) => SqlValue::Date(*days),
        (Value::Time(micros), SqlType::Time) => SqlValue::Time((micros / 1000).try_into().ok()?),
        (Value::Timestamp(micros), SqlType::Timestamp) => SqlValue::Timestamp(micros / 1000),
        _ => return None,
    })
}

/// The records of a stream that can meet the conditions.
pub(super) struct StreamBounds {
    partitions: RangeInclusive<i64>,
    listed_partitions: Option<Vec<Value>>,
    pub offsets: RangeInclusive<i64>,
    /// Times are not ordered within a partition, so only the lower bound saves reading.
    pub min_time_ms: Option<i64>,
}

/// The columns of a table that have the time, the partition and the offset of its records.
pub(super) struct PositionColumns {
    pub time: Option<usize>,
    pub partition: Option<usize>,
    pub offset: Option<usize>,
}

impl PositionColumns {
    pub(super) fn of_stream(table: &SourceTable) -> Self {
        let named = |name| table.fields.iter().position(|it| it.name == name);
        Self {
            // The broker knows nothing of a time that is in a column.
            time: named("ROWTIME").filter(|_| table.source.timestamp.is_none()),
            partition: named("ROWPARTITION"),
            offset: named("ROWOFFSET"),
        }
    }
}

impl StreamBounds {
    pub(super) fn new(columns: &PositionColumns, constraints: &[Constraint]) -> Self {
        let of = |column: Option<usize>| {
            let own = constraints
                .iter()
                .filter(move |it| Some(it.column) == column);
            own.map(|it| &it.condition)
        };
        let min_time_ms = range(&mut of(columns.time)).start() / 1000;
        Self {
            partitions: range(&mut of(columns.partition)),
            listed_partitions: of(columns.partition).find_map(|it| {
                if let Condition::In(all) = it {
                    Some(all.clone())
                } else {
                    None
                }
            }),
            offsets: range(&mut of(columns.offset)),
            min_time_ms: (min_time_ms > 0).then_some(min_time_ms),
        }
    }

    pub(super) fn has_partition(&self, partition: i32) -> bool {
        let number = i64::from(partition);
        self.partitions.contains(&number)
            && self
                .listed_partitions
                .as_ref()
                .is_none_or(|all| all.contains(&Value::Int(number)))
    }
}

/// Returns the numbers from 0 on that can meet all conditions.
fn range(conditions: &mut dyn Iterator<Item = &Condition>) -> RangeInclusive<i64> {
    let number = |value: &Value| {
        if let Value::Timestamp(micros) = value {
            *micros
        } else {
            value.as_int()
        }
    };

    let mut min = 0;
    let mut max = i64::MAX;
    for condition in conditions {
        match condition {
            Condition::In(values) => {
                min = min.max(values.iter().map(number).min().unwrap_or(0));
                max = max.min(values.iter().map(number).max().unwrap_or(i64::MAX));
            }
            Condition::Greater(value) => min = min.max(number(value).saturating_add(1)),
            Condition::AtLeast(value) => min = min.max(number(value)),
            Condition::Less(value) => max = max.min(number(value).saturating_sub(1)),
            Condition::AtMost(value) => max = max.min(number(value)),
        }
    }
    min..=max
}
