//! Builds ordered maps with little code.
//!
//! `collect` sorts the entries of a `BTreeMap` first, and each call gets its own copy of the sort, of about 7 kB. That pays only for
//! large maps on a hot path.
use std::collections::BTreeMap;

pub(crate) trait CollectMap<K: Ord, V>: Iterator<Item = (K, V)> + Sized {
    /// Inserts the entries one by one. As with `collect`, the last value of a key counts.
    fn collect_map(self) -> BTreeMap<K, V> {
        let mut map = BTreeMap::new();
        map.extend(self);
        map
    }
}

impl<K: Ord, V, I: Iterator<Item = (K, V)>> CollectMap<K, V> for I {}
