//! Functions that take lambdas.
use super::{Call, Function, form, function, lenient};
use crate::eval::RowError;
use schema::data::Value;
use std::collections::HashSet;

pub(super) fn functions() -> Vec<Function> {
    let define = |name, about, forms| function("LAMBDA", name, about, forms);
    vec![
        define(
            "FILTER",
            "The elements for which a lambda is true.",
            vec![
                form(
                    "(array ARRAY<T>, keep (T) => BOOLEAN) -> ARRAY<T>",
                    |call| {
                        let mut kept = Vec::new();
                        for item in call.items(0)? {
                            if call.lambda(0, [item.clone()])? == Value::Boolean(true) {
                                kept.push(item.clone());
                            }
                        }
                        Ok(Value::array(kept))
                    },
                ),
                form(
                    "(map MAP<K, V>, keep (K, V) => BOOLEAN) -> MAP<K, V>",
                    |call| {
                        let mut kept = Vec::new();
                        for (key, value) in call.entries(0)? {
                            if call.lambda(0, [key.clone(), value.clone()])? == Value::Boolean(true)
                            {
                                kept.push((key.clone(), value.clone()));
                            }
                        }
                        Ok(Value::Map(kept.into()))
                    },
                ),
            ],
        ),
        define(
            "REDUCE",
            "Folds a collection into one value. The lambda computes the next state from the \
             state and an element.",
            vec![
                lenient("(array ARRAY<T>, start S, next (S, T) => S) -> S", |call| {
                    let mut state = call.values[1].clone();
                    let Some(items) = call.values[0].as_array().filter(|_| !state.is_null()) else {
                        return Ok(state);
                    };
                    for item in items {
                        state = next_state(call, state, [item.clone()])?;
                    }
                    Ok(state)
                }),
                lenient(
                    "(map MAP<K, V>, start S, next (S, K, V) => S) -> S",
                    |call| {
                        let mut state = call.values[1].clone();
                        let Some(entries) = call.values[0].as_map().filter(|_| !state.is_null())
                        else {
                            return Ok(state);
                        };
                        for (key, value) in entries {
                            state = next_state(call, state, [key.clone(), value.clone()])?;
                        }
                        Ok(state)
                    },
                ),
            ],
        ),
        define(
            "TRANSFORM",
            "Applies a lambda to each element. A map takes one lambda for its keys and one for \
             its values.",
            vec![
                form("(array ARRAY<T>, change (T) => R) -> ARRAY<R>", |call| {
                    let mut changed = Vec::new();
                    for item in call.items(0)? {
                        changed.push(call.lambda(0, [item.clone()])?);
                    }
                    Ok(Value::array(changed))
                }),
                form(
                    "(map MAP<K, V>, key (K, V) => R, value (K, V) => S) -> MAP<R, S>",
                    |call| {
                        let mut changed = Vec::new();
                        for (key, value) in call.entries(0)? {
                            let new_key = call.lambda(0, [key.clone(), value.clone()])?;
                            let new_value = call.lambda(1, [key.clone(), value.clone()])?;
                            changed.push((new_key, new_value));
                        }
                        let mut keys = HashSet::with_capacity(changed.len());
                        if let Some(key) = changed
                            .iter()
                            .map(|(key, _)| key)
                            .find(|key| !keys.insert(*key))
                        {
                            return Err(format!("Duplicate key {key:?}").into());
                        }
                        Ok(Value::Map(changed.into()))
                    },
                ),
            ],
        ),
    ]
}

/// Runs one step of REDUCE. Earlier states take nothing of the budget.
fn next_state(
    call: &mut Call<'_>,
    state: Value,
    element: impl IntoIterator<Item = Value>,
) -> Result<Value, RowError> {
    let mark = call.scratch.budget.mark();
    call.scratch.budget.hold(&state)?;
    let next = call.lambda(0, std::iter::once(state).chain(element));
    call.scratch.budget.release(mark);
    next
}
