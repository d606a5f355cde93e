//! Collects ordered maps with little generated code.
//!
//! `collect` into a `BTreeMap` compiles a sort of its own for each type of iterator. The maps of tasks and partitions are
//! small, so they gain nothing from it.

use std::collections::BTreeMap;

pub(crate) trait CollectMap<K: Ord, V>: Iterator<Item = (K, V)> + Sized {
    /// As `collect`, by inserting one entry after the other.
    fn collect_map(self) -> BTreeMap<K, V> {
        let mut map = BTreeMap::new();
        for (key, value) in self {
            map.insert(key, value);
        }
        map
    }
}

impl<K: Ord, V, I: Iterator<Item = (K, V)>> CollectMap<K, V> for I {}
