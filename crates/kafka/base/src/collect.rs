//! Collects into ordered maps and sets by insertion.
//!
//! `collect()` into a `BTreeMap` sorts first, and each call compiles a copy of the sort of its own:
//! about 10 KB of machine code. Insertion is compiled once for each type of map.

use std::collections::{BTreeMap, BTreeSet};

/// Replaces `collect()` for `BTreeMap` and `BTreeSet`.
pub trait CollectOrdered: Iterator + Sized {
    /// Returns the pairs as a map. Of equal keys, the last value counts.
    fn collect_map<K: Ord, V>(self) -> BTreeMap<K, V>
    where
        Self: Iterator<Item = (K, V)>,
    {
        let mut map = BTreeMap::new();
        for (key, value) in self {
            map.insert(key, value);
        }
        map
    }

    /// Returns the pairs as a map, or the first error.
    fn try_collect_map<K: Ord, V, E>(self) -> Result<BTreeMap<K, V>, E>
    where
        Self: Iterator<Item = Result<(K, V), E>>,
    {
        let mut map = BTreeMap::new();
        for pair in self {
            let (key, value) = pair?;
            map.insert(key, value);
        }
        Ok(map)
    }

    /// Returns the items as a set.
    fn collect_set(self) -> BTreeSet<Self::Item>
    where
        Self::Item: Ord,
    {
        let mut set = BTreeSet::new();
        for item in self {
            set.insert(item);
        }
        set
    }
}

impl<I: Iterator> CollectOrdered for I {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_are_those_of_collect() {
        let pairs = [(2, 'a'), (1, 'b'), (2, 'c'), (1, 'b')].into_iter();
        assert_eq!(pairs.clone().collect_map(), pairs.clone().collect());
        assert_eq!(pairs.clone().collect_set(), pairs.clone().collect());
        assert_eq!(
            pairs.clone().map(Ok::<_, ()>).try_collect_map(),
            Ok(pairs.collect())
        );
        assert_eq!(
            [Ok((1, 1)), Err("first"), Err("second")]
                .into_iter()
                .try_collect_map(),
            Err("first")
        );
    }
}
