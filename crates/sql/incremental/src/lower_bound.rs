//! Finds the first key of a range without stepping over the deleted keys before it.
//!
//! A store keeps tombstones for a while. A range that is used as a queue, as for the latest ten
//! rows or the oldest open order, would otherwise get slower with each row that has left it.
use crate::{
    change::bytes_of,
    host::{Entry, Result, State},
    table::after_prefix,
};
use query::Value;

/// A lower bound of the keys with some prefix, without that prefix. `None` if there are no keys.
#[derive(Clone, Default, PartialEq)]
pub(crate) struct LowerBound(pub Option<Vec<u8>>);

impl LowerBound {
    pub(crate) fn from_value(value: &Value) -> Self {
        Self(bytes_of(value))
    }

    pub(crate) fn to_value(&self) -> Value {
        self.0
            .as_deref()
            .map(|bound| Value::Bytes(bound.into()))
            .into()
    }

    /// Takes note of a key that is added.
    pub(crate) fn include(&mut self, key: &[u8]) {
        if self.0.as_deref().is_none_or(|bound| key < bound) {
            self.0 = Some(key.to_vec());
        }
    }

    /// Moves to the first entry, and returns it without the prefix.
    pub(crate) fn first(&mut self, prefix: &[u8], state: &mut dyn State) -> Result<Option<Entry>> {
        let Some(bound) = self.0.take() else {
            return Ok(None);
        };

        let from = [prefix, &bound].concat();
        let first = match state.get(&from)? {
            Some(value) => Some((bound, value)),
            None => {
                let next = state.scan(&from, &after_prefix(prefix), 1)?.pop();
                next.map(|(mut key, value)| (key.split_off(prefix.len()), value))
            }
        };
        self.0 = first.as_ref().map(|(key, _)| key.clone());
        Ok(first)
    }
}
