//! The aggregate functions whose state is a list of values.
use super::{Aggregation, Step, field};
use crate::text::SqlType;
use schema::data::Value;
use std::cmp::Ordering;

/// Maximum number of entries of HISTOGRAM.
const MAX_HISTOGRAM_ENTRIES: usize = 1000;

/// The elements of a state that is an array.
pub(super) fn items(state: Value) -> Vec<Value> {
    match state {
        Value::Array(items) => items.into_vec(),
        _ => Vec::new(),
    }
}

pub(super) fn collect(kind: &SqlType, distinct: bool, limit: usize) -> Aggregation {
    let push = move |items: &mut Vec<Value>, value: Value| {
        if items.len() < limit && !(distinct && items.iter().any(|item| is_same(item, &value))) {
            // The state has no spare capacity, so doubling it would copy the list for each row.
            items.reserve_exact(1);
            items.push(value);
        }
    };

    let undo: Step = Box::new(|state, arguments, _| {
        let mut items = items(state);
        if let Some(index) = items.iter().rposition(|item| is_same(item, &arguments[0])) {
            items.remove(index);
        }
        Ok(Value::Array(items.into()))
    });
    Aggregation {
        state: SqlType::array(kind.clone()),
        result: SqlType::array(kind.clone()),
        start: Value::Array([].into()),
        add: Box::new(move |state, arguments, _| {
            let mut items = items(state);
            push(&mut items, arguments[0].clone());
            Ok(Value::Array(items.into()))
        }),
        undo: (!distinct).then_some(undo),
        can_merge: true,
        merge: Box::new(move |left, right| {
            let mut all = items(left);
            items(right)
                .into_iter()
                .for_each(|value| push(&mut all, value));
            Ok(Value::Array(all.into()))
        }),
        finish: Box::new(|state| Ok(state.clone())),
    }
}

pub(super) fn histogram() -> Aggregation {
    fn change(state: Value, key: &Value, by: i64) -> Value {
        let mut entries = match state {
            Value::Map(entries) => entries.into_vec(),
            _ => Vec::new(),
        };
        match entries.iter().position(|(known, _)| known == key) {
            _ if key.is_null() => {}
            Some(index) => {
                let count = entries[index].1.as_i64().unwrap_or_default() + by;
                if count > 0 {
                    entries[index].1 = Value::Int64(count);
                } else {
                    drop(entries.remove(index));
                }
            }
            None if by > 0 && entries.len() < MAX_HISTOGRAM_ENTRIES => {
                entries.push((key.clone(), Value::Int64(by)));
            }
            None => {}
        }
        Value::Map(entries.into())
    }

    let map = SqlType::map(SqlType::String, SqlType::Bigint);
    Aggregation {
        state: map.clone(),
        result: map,
        start: Value::Map([].into()),
        add: Box::new(|state, arguments, _| Ok(change(state, &arguments[0], 1))),
        undo: Some(Box::new(|state, arguments, _| {
            Ok(change(state, &arguments[0], -1))
        })),
        can_merge: true,
        merge: Box::new(|left, right| {
            let entries = right.as_map().unwrap_or_default().iter();
            Ok(entries.fold(left, |state, (key, count)| {
                change(state, key, count.as_i64().unwrap_or_default())
            }))
        }),
        finish: Box::new(|state| Ok(state.clone())),
    }
}

/// Counts how many rows have each value, so that rows can go again.
pub(super) fn attr(kinds: &[SqlType], _: &[Value]) -> std::result::Result<Aggregation, String> {
    fn change(state: Value, value: &Value, by: i64) -> Value {
        let mut counts = items(state);
        let index = counts.iter().position(|count| {
            count
                .as_struct()
                .is_some_and(|parts| is_same(&parts[0], value))
        });
        let count = index
            .and_then(|index| counts[index].as_struct()?[1].as_i64())
            .unwrap_or_default()
            + by;
        if let Some(index) = index {
            counts.remove(index);
        }
        if count > 0 {
            counts.push(Value::Struct([value.clone(), Value::Int64(count)].into()));
        }
        Value::Array(counts.into())
    }

    let kind = kinds[0].clone();
    Ok(Aggregation {
        state: SqlType::array(SqlType::Struct(
            [
                field("VALUE", kind.clone()),
                field("COUNT", SqlType::Bigint),
            ]
            .into(),
        )),
        result: kind,
        start: Value::Array([].into()),
        add: Box::new(|state, arguments, _| Ok(change(state, &arguments[0], 1))),
        undo: Some(Box::new(|state, arguments, _| {
            Ok(change(state, &arguments[0], -1))
        })),
        can_merge: true,
        merge: Box::new(|left, right| {
            Ok(items(right)
                .iter()
                .filter_map(Value::as_struct)
                .fold(left, |state, parts| {
                    change(state, &parts[0], parts[1].as_i64().unwrap_or_default())
                }))
        }),
        finish: Box::new(|state| {
            Ok(match state.as_array() {
                Some([only]) => only
                    .as_struct()
                    .map(|parts| parts[0].clone())
                    .unwrap_or_default(),
                _ => Value::Null,
            })
        }),
    })
}

/// Whether two values are the same, with the entries of maps in any order.
pub(super) fn is_same(left: &Value, right: &Value) -> bool {
    match (left, right) {
        (Value::Map(left), Value::Map(right)) => {
            let is_in_right = |(key, value): &(Value, Value)| {
                right
                    .iter()
                    .any(|it| is_same(&it.0, key) && is_same(&it.1, value))
            };
            left.len() == right.len() && left.iter().all(is_in_right)
        }
        (Value::Array(left), Value::Array(right)) | (Value::Struct(left), Value::Struct(right)) => {
            left.len() == right.len()
                && left
                    .iter()
                    .zip(right.iter())
                    .all(|(left, right)| is_same(left, right))
        }
        (Value::Float64(left), Value::Float64(right)) => {
            left == right || (left.is_nan() && right.is_nan())
        }
        _ => left == right,
    }
}

/// EARLIEST_BY_OFFSET and LATEST_BY_OFFSET: values with the sequence that they came in.
pub(super) fn by_order(
    kind: &SqlType,
    constants: &[Value],
    earliest: bool,
) -> std::result::Result<Aggregation, String> {
    let many = constants.first().and_then(Value::as_i64);
    let count = match many.map(usize::try_from) {
        None => 1,
        Some(Ok(count @ 1..)) => count,
        Some(_) => {
            let name = if earliest { "earliestN" } else { "latestN" };
            return Err(format!("{name} must be 1 or greater"));
        }
    };

    let ignore_nulls = constants.last().and_then(Value::as_bool).unwrap_or(true);
    let sequence = |entry: &Value| {
        entry
            .as_struct()
            .and_then(|parts| parts[0].as_i64())
            .unwrap_or_default()
    };
    let trimmed = move |mut entries: Vec<Value>| {
        entries.sort_by_key(sequence);
        let surplus = entries.len().saturating_sub(count);
        if earliest {
            entries.truncate(count);
        } else {
            drop(entries.drain(..surplus));
        }
        Value::Array(entries.into())
    };

    let result = if many.is_some() {
        SqlType::array(kind.clone())
    } else {
        kind.clone()
    };
    Ok(Aggregation {
        state: SqlType::array(SqlType::Struct(
            [field("SEQ", SqlType::Bigint), field("VAL", kind.clone())].into(),
        )),
        result,
        start: Value::Array([].into()),
        add: Box::new(move |state, arguments, given| {
            if ignore_nulls && arguments[0].is_null() {
                return Ok(state);
            }
            let mut entries = items(state);
            // Another server may have written the state, with higher numbers.
            let next = entries
                .last()
                .map_or(given, |last| given.max(sequence(last).saturating_add(1)));
            entries.push(Value::Struct(
                [Value::Int64(next), arguments[0].clone()].into(),
            ));
            Ok(trimmed(entries))
        }),
        undo: None,
        can_merge: true,
        merge: Box::new(move |left, right| {
            Ok(trimmed(
                items(left).into_iter().chain(items(right)).collect(),
            ))
        }),
        finish: Box::new(move |state| {
            let values = state
                .as_array()
                .unwrap_or_default()
                .iter()
                .filter_map(Value::as_struct);
            let mut values = values.map(|parts| parts[1].clone());
            Ok(if many.is_some() {
                Value::array(values)
            } else {
                values.next().unwrap_or_default()
            })
        }),
    })
}

pub(super) fn top(
    kinds: &[SqlType],
    constants: &[Value],
    distinct: bool,
) -> std::result::Result<Aggregation, String> {
    let count = constants
        .last()
        .and_then(Value::as_i64)
        .and_then(|count| usize::try_from(count).ok());
    let count = count
        .filter(|count| *count > 0)
        .ok_or("the number of values must be 1 or greater")?;
    let alone = kinds.len() == 1;
    let item = if alone {
        kinds[0].clone()
    } else {
        let others = kinds[1..]
            .iter()
            .enumerate()
            .map(|(index, kind)| field(&format!("col{index}"), kind.clone()));
        SqlType::Struct(
            std::iter::once(field("sort_col", kinds[0].clone()))
                .chain(others)
                .collect(),
        )
    };

    let order = move |left: &Value, right: &Value| {
        let key = |value: &Value| {
            if alone {
                value.clone()
            } else {
                value.as_struct().unwrap_or_default()[0].clone()
            }
        };
        key(right).compare(&key(left)).unwrap_or(Ordering::Equal)
    };

    let insert = move |entries: &mut Vec<Value>, value: Value| {
        if distinct && entries.contains(&value) {
            return;
        }
        let index = entries.partition_point(|known| order(known, &value) != Ordering::Greater);
        entries.insert(index, value);
        entries.truncate(count);
    };
    Ok(Aggregation {
        state: SqlType::array(item.clone()),
        result: SqlType::array(item),
        start: Value::Array([].into()),
        add: Box::new(move |state, arguments, _| {
            if arguments[0].is_null() {
                return Ok(state);
            }
            let mut entries = items(state);
            let value = if alone {
                arguments[0].clone()
            } else {
                Value::Struct(arguments.into())
            };
            insert(&mut entries, value);
            Ok(Value::Array(entries.into()))
        }),
        undo: None,
        can_merge: true,
        merge: Box::new(move |left, right| {
            let mut entries = items(left);
            items(right)
                .into_iter()
                .for_each(|value| insert(&mut entries, value));
            Ok(Value::Array(entries.into()))
        }),
        finish: Box::new(|state| Ok(state.clone())),
    })
}
