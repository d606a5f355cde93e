//! Counts the members that have something, so that no request has to look at all members.

use std::{borrow::Borrow, collections::BTreeMap};
use wire::Text;

/// How many members have each key, such as the name of a topic. No count is zero.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Counts<K = Text>(BTreeMap<K, usize>);

impl<K> Default for Counts<K> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<K: Ord> Counts<K> {
    pub(crate) fn insert(&mut self, key: K) {
        *self.0.entry(key).or_default() += 1;
    }

    pub(crate) fn remove(&mut self, key: &K) {
        match self.0.get_mut(key) {
            Some(count @ 2..) => *count -= 1,
            _ => {
                let removed = self.0.remove(key);
                debug_assert!(removed.is_some(), "what is removed was counted before");
            }
        }
    }

    pub(crate) fn get<Q: Ord + ?Sized>(&self, key: &Q) -> usize
    where
        K: Borrow<Q>,
    {
        self.0.get(key).copied().unwrap_or(0)
    }

    /// Returns the keys that at least one member has, sorted.
    pub(crate) fn keys(&self) -> impl Iterator<Item = &K> {
        self.0.keys()
    }
}

impl Counts {
    /// Like [`Self::insert`]. A new name is copied, so that it does not keep its record in memory.
    pub(crate) fn add(&mut self, name: &Text) {
        match self.0.get_mut(name) {
            Some(count) => *count += 1,
            None => self.insert(name.detached()),
        }
    }
}
