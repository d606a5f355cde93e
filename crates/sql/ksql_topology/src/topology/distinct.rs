//! Moves the values of COUNT(DISTINCT) from the state of a large group into a set with one store
//! entry for each value.
//!
//! A long list that an earlier release has stored moves in the same way, with the next row of its
//! group.
use super::rows::value_size;
use crate::functions::DistinctEntry;
use base::ColdSort;
use schema::data::Value;
use streams::{Error, MultisetId, Multisets};

/// A state of up to this size in memory keeps its values. That is about 40 numbers.
const MAX_STATE_BYTES: usize = 5 << 10;

/// Leaves a state that has either a few values, or one set.
pub(super) fn spill(sets: &mut Multisets<'_>, column: u32, state: &mut Value) -> Result<(), Error> {
    let set = |entry| {
        if let DistinctEntry::Set { id, size } = entry {
            Some((size, id))
        } else {
            None
        }
    };

    // When sessions are merged, the largest set takes the others in.
    let target = match DistinctEntry::all(state).filter_map(set).max() {
        Some((_, number)) => MultisetId { column, number },
        None if value_size(state) > MAX_STATE_BYTES => sets.new_id(column),
        None => return Ok(()),
    };
    let mut values = Vec::new();

    for entry in DistinctEntry::all(state) {
        match entry {
            DistinctEntry::Set { id, .. } => {
                sets.merge(MultisetId { column, number: id }, target)?;
            }
            DistinctEntry::Value(value, count) => values.push((encoded(value).into(), count)),
        }
    }

    let size = sets.add(target, &values)?;
    *state = Value::array((size > 0).then(|| {
        DistinctEntry::Set {
            id: target.number,
            size,
        }
        .to_value()
    }));
    Ok(())
}

/// Returns the same bytes for equal values of a type, and only for those. They are stored, and must
/// never change.
pub(super) fn encoded(value: &Value) -> Vec<u8> {
    match value {
        Value::Boolean(value) => vec![u8::from(*value)],
        Value::String(text) => text.as_utf8().into(),
        Value::Bytes(bytes) => bytes.to_vec(),
        Value::Float64(number) if number.is_nan() => Vec::new(),
        // The addition turns -0 into 0.
        Value::Float64(number) => (number + 0.0).to_be_bytes().into(),
        Value::Decimal(number) => number.to_plain_string().into(),
        Value::Date(number) | Value::Time(number) => number.to_be_bytes().into(),
        Value::Timestamp(number) => number.to_be_bytes().into(),
        Value::Array(items) | Value::Struct(items) => items.iter().flat_map(with_length).collect(),
        Value::Map(entries) => {
            let mut entries: Vec<_> = entries
                .iter()
                .map(|(key, value)| [with_length(key), with_length(value)].concat())
                .collect();
            entries.cold_sort();
            entries.concat()
        }
        other => other
            .as_i64()
            .map_or_else(Vec::new, |number| number.to_be_bytes().into()),
    }
}

fn with_length(value: &Value) -> Vec<u8> {
    let bytes = encoded(value);
    let length = u32::try_from(bytes.len())
        .ok()
        .filter(|_| !value.is_null())
        .unwrap_or(u32::MAX);
    [&length.to_be_bytes()[..], &bytes].concat()
}
