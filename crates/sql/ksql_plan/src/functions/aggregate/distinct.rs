//! COUNT(DISTINCT). Its state is a list of values with their counts.
//!
//! Whoever stores the state can move the values of a long list into a set elsewhere, and leave one
//! entry that names the set. From then on the other entries are changes to that set, which must be
//! moved before the result is computed.
use super::{
    Aggregation, Step,
    collections::{is_same, items},
    field,
};
use crate::text::SqlType;
use schema::data::Value;

/// An entry in the state of COUNT(DISTINCT).
#[derive(Clone, Copy, Debug)]
pub enum DistinctEntry<'a> {
    /// A value, and the number of rows that have it.
    Value(&'a Value, i64),
    /// A set outside the state.
    Set {
        /// Its positive id.
        id: i64,
        /// The number of its values.
        size: i64,
    },
}

impl<'a> DistinctEntry<'a> {
    /// Returns the entries of a state.
    pub fn all(state: &'a Value) -> impl Iterator<Item = Self> {
        state
            .as_array()
            .unwrap_or_default()
            .iter()
            .filter_map(Self::read)
    }

    /// Earlier releases wrote no id, and also counted NULL.
    fn read(entry: &'a Value) -> Option<Self> {
        match entry.as_struct()? {
            [_, Value::Int64(size), Value::Int64(id @ 1..)] => Some(Self::Set {
                id: *id,
                size: *size,
            }),
            [value, Value::Int64(count), ..] if !value.is_null() => {
                Some(Self::Value(value, *count))
            }
            _ => None,
        }
    }

    /// Returns the entry as an element of the state.
    pub fn to_value(self) -> Value {
        Value::Struct(Box::new(match self {
            Self::Value(value, count) => [value.clone(), Value::Int64(count), Value::Int64(0)],
            Self::Set { id, size } => [Value::Null, Value::Int64(size), Value::Int64(id)],
        }))
    }
}

fn added(state: Value, mut entry: DistinctEntry<'_>) -> Value {
    let has_set =
        DistinctEntry::all(&state).any(|entry| matches!(entry, DistinctEntry::Set { .. }));
    let mut entries = items(state);
    if let DistinctEntry::Value(value, count) = &mut entry {
        let known =
            entries.iter().enumerate().find_map(|(index, entry)| {
                match DistinctEntry::read(entry)? {
                    DistinctEntry::Value(known, count) if is_same(known, value) => {
                        Some((index, count))
                    }
                    _ => None,
                }
            });

        if let Some((index, earlier)) = known {
            entries.swap_remove(index);
            *count += earlier;
        }

        if value.is_null() || *count == 0 || (*count < 0 && !has_set) {
            return Value::Array(entries.into());
        }
    }

    entries.push(entry.to_value());
    Value::Array(entries.into())
}

pub(super) fn count_distinct_exact(kinds: &[SqlType], _: &[Value]) -> Result<Aggregation, String> {
    let step = |by: i64| -> Step {
        Box::new(move |state, arguments, _| {
            Ok(added(state, DistinctEntry::Value(&arguments[0], by)))
        })
    };
    let size = |entry: DistinctEntry<'_>| {
        if let DistinctEntry::Set { size, .. } = entry {
            size
        } else {
            1
        }
    };

    let entry = [
        field("VALUE", kinds[0].clone()),
        field("COUNT", SqlType::Bigint),
        field("SET_ID", SqlType::Bigint),
    ];
    Ok(Aggregation {
        state: SqlType::array(SqlType::Struct(entry.into())),
        result: SqlType::Bigint,
        start: Value::Array([].into()),
        add: step(1),
        undo: Some(step(-1)),
        can_merge: true,
        merge: Box::new(|left, right| {
            Ok(match left.as_array() {
                Some([]) => right,
                _ => DistinctEntry::all(&right).fold(left, added),
            })
        }),
        finish: Box::new(move |state| Ok(Value::Int64(DistinctEntry::all(state).map(size).sum()))),
    })
}
