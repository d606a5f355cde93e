//! Pure: turns the conditions of a query into the partitions and offsets to read. It may
//! choose too much, never too little.
use query::{Condition, Constraint, Value};
use std::ops::RangeInclusive;

/// The records of a stream that can meet the conditions.
pub(super) struct StreamBounds {
    partitions: RangeInclusive<i64>,
    listed_partitions: Option<Vec<Value>>,
    pub offsets: RangeInclusive<i64>,
    /// Times are not ordered within a partition, so only the lower bound saves reading.
    pub min_time_ms: Option<i64>,
}

/// The columns of a table that have the time, the partition and the offset of its records.
#[derive(Clone, Copy, Debug)]
pub struct PositionColumns {
    pub time: Option<usize>,
    pub partition: Option<usize>,
    pub offset: Option<usize>,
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
