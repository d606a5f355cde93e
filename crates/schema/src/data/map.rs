//! Builds maps from entries that may repeat a key, as every format allows.
use super::Value;
use std::collections::{HashMap, HashSet};

/// Up to this many keys, comparing all pairs is faster than hashing.
const MAX_COMPARED_KEYS: usize = 24;

impl Value {
    /// Returns a map that has each key once: at its first position, with its last value.
    ///
    /// ```
    /// use mainstem_schema::data::Value;
    ///
    /// let entries = [("a", 1), ("b", 2), ("a", 3)].map(|(key, value)| (key.into(), value.into()));
    /// assert_eq!(Value::unique_map(entries.into()), Value::map([("a", 3), ("b", 2)]));
    /// ```
    pub fn unique_map(entries: Box<[(Self, Self)]>) -> Self {
        if !repeats_key(&entries) {
            return Self::Map(entries);
        }
        let mut indexes = HashMap::new();
        let mut unique = Vec::new();
        for entry in entries {
            let index = *indexes.entry(entry.0.clone()).or_insert(unique.len());
            match unique.get_mut(index) {
                Some(earlier) => *earlier = entry,
                None => unique.push(entry),
            }
        }
        Self::Map(unique.into())
    }
}

fn repeats_key(entries: &[(Value, Value)]) -> bool {
    if entries.len() <= MAX_COMPARED_KEYS {
        return (1..entries.len())
            .any(|index| entries[..index].iter().any(|it| it.0 == entries[index].0));
    }
    let mut seen = HashSet::with_capacity(entries.len());
    !entries.iter().all(|(key, _)| seen.insert(key))
}
