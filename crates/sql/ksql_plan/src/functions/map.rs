//! Functions of maps.
use super::{Call, Function, form, function, lenient};
use crate::eval::RowError;
use schema::data::Value;
use std::cmp::Ordering;

type Result = std::result::Result<Value, RowError>;

/// The entries of the first argument as Java's `HashMap` lists them, so that equal maps give equal
/// arrays.
fn in_java_order(call: &Call<'_>) -> std::result::Result<Vec<(Value, Value)>, RowError> {
    let mut entries = call.entries(0)?.to_vec();
    java::sort_in_hash_order(&mut entries, |(key, _)| key.as_str().unwrap_or_default());
    Ok(entries)
}

pub(super) fn functions() -> Vec<Function> {
    let define = |name, about, forms| function("MAP", name, about, forms);
    let entries = ["INTEGER", "BIGINT", "DOUBLE", "BOOLEAN", "STRING"].map(|kind| {
        let signature = format!(
            "(map MAP<STRING, {kind}>, sorted BOOLEAN) -> ARRAY<STRUCT<K STRING, V {kind}>>"
        );
        form(&signature, |call| {
            let mut entries = in_java_order(call)?;
            if call.values[1] == Value::Boolean(true) {
                entries.sort_by(|(left, _), (right, _)| {
                    left.compare(right).unwrap_or(Ordering::Equal)
                });
            }
            Ok(Value::array(
                entries
                    .into_iter()
                    .map(|(key, value)| Value::Struct([key, value].into())),
            ))
        })
    });
    vec![
        define(
            "AS_MAP",
            "A map from an array of keys and one of values.",
            vec![form(
                "(keys ARRAY<STRING>, values ARRAY<T>) -> MAP<STRING, T>",
                |call| {
                    let values = call
                        .items(1)?
                        .iter()
                        .cloned()
                        .chain(std::iter::repeat(Value::Null));
                    let entries = call.items(0)?.iter().cloned().zip(values);
                    Ok(Value::unique_map(entries.collect()))
                },
            )],
        ),
        define(
            "ENTRIES",
            "The entries of a map as structs with the fields K and V.",
            entries.into(),
        ),
        define(
            "MAP_KEYS",
            "The keys of a map.",
            vec![form("(map MAP<STRING, T>) -> ARRAY<STRING>", |call| {
                Ok(Value::array(
                    in_java_order(call)?.into_iter().map(|(key, _)| key),
                ))
            })],
        ),
        define(
            "MAP_UNION",
            "The entries of both maps; for keys in both, the value of the second.",
            vec![lenient(
                "(left MAP<STRING, T>, right MAP<STRING, T>) -> MAP<STRING, T>",
                union,
            )],
        ),
        define(
            "MAP_VALUES",
            "The values of a map.",
            vec![form("(map MAP<STRING, T>) -> ARRAY<T>", |call| {
                Ok(Value::array(
                    in_java_order(call)?.into_iter().map(|(_, value)| value),
                ))
            })],
        ),
    ]
}

fn union(call: &mut Call<'_>) -> Result {
    Ok(match (call.values[0].as_map(), call.values[1].as_map()) {
        (Some(left), Some(right)) => Value::unique_map(left.iter().chain(right).cloned().collect()),
        (Some(_), None) => call.values[0].clone(),
        _ => call.values[1].clone(),
    })
}
