//! Pure: caches that threads share, and that are emptied when they are full.

use std::{
    collections::{BTreeMap, HashMap},
    hash::Hash,
    sync::{Arc, Mutex, PoisonError},
};

const MAX_ENTRIES: usize = 10_000;
/// The values of a topic are searched one by one.
const MAX_PER_TOPIC: usize = 200;

#[derive(Debug)]
pub(crate) struct Cache<K, V, const CAPACITY: usize = MAX_ENTRIES>(Mutex<HashMap<K, V>>);

impl<K, V, const CAPACITY: usize> Default for Cache<K, V, CAPACITY> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<K: Eq + Hash, V: Clone, const CAPACITY: usize> Cache<K, V, CAPACITY> {
    pub(crate) fn get(&self, key: &K) -> Option<V> {
        self.0
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .get(key)
            .cloned()
    }

    pub(crate) fn retain(&self, keeps: impl Fn(&K) -> bool) {
        self.0
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .retain(|key, _| keeps(key));
    }

    pub(crate) fn put(&self, key: K, value: V) {
        let mut entries = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if entries.len() >= CAPACITY {
            entries.clear();
        }
        entries.insert(key, value);
    }
}

/// Some values for each topic. Finding one neither hashes nor allocates.
#[derive(Debug)]
pub(crate) struct TopicCache<V>(Mutex<BTreeMap<String, Vec<Arc<V>>>>);

impl<V> Default for TopicCache<V> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<V> TopicCache<V> {
    /// Returns the newest value that matches.
    pub(crate) fn find(&self, topic: &str, matches: impl Fn(&V) -> bool) -> Option<Arc<V>> {
        let topics = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        topics
            .get(topic)?
            .iter()
            .rfind(|value| matches(value))
            .cloned()
    }

    pub(crate) fn put(&self, topic: &str, value: V) -> Arc<V> {
        let mut topics = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if topics.values().map(Vec::len).sum::<usize>() >= MAX_ENTRIES {
            topics.clear();
        }
        let values = topics.entry(topic.to_owned()).or_default();
        let value = Arc::new(value);
        if values.len() >= MAX_PER_TOPIC {
            values.remove(0);
        }
        values.push(Arc::clone(&value));
        value
    }
}
