//! Keeps values decoded in front of a store, if their serde allows it ([`Serde::size_in_memory`]).
//!
//! A row that is looked up often is decoded once.

use super::{Format, StoreId, Stores, ValueAndTimestamp, groups::ReadCacheBudget};
use crate::model::{error::Failure, record::Datum, serde::Serde, sync::lock};
use bytes::Bytes;
use std::{
    any::Any,
    collections::HashMap,
    sync::{Mutex, PoisonError},
};

/// What an entry takes besides its key and value.
const ENTRY_SIZE: usize = 150;

/// The values of a store without windows that were looked up. A write takes its key out.
pub(super) struct LookupCache(Mutex<Lookups>);

struct Lookups {
    values: HashMap<Bytes, Box<dyn Any + Send>>,
    room: ReadCacheBudget,
}

impl LookupCache {
    pub(super) fn new(room: ReadCacheBudget) -> Self {
        Self(Mutex::new(Lookups { values: HashMap::new(), room }))
    }

    pub(super) fn remove(&mut self, key: &[u8]) {
        let values = &mut self.0.get_mut().unwrap_or_else(PoisonError::into_inner).values;
        if !values.is_empty() {
            values.remove(key);
        }
    }

    pub(super) fn clear(&self) {
        let mut lookups = lock(&self.0);
        lookups.values = HashMap::new();
        lookups.room.give_back();
    }

    /// A full cache begins anew.
    fn insert(&self, key: &[u8], value: Box<dyn Any + Send>, size: usize) {
        let has_room = lock(&self.0).room.take(ENTRY_SIZE + key.len() + size);
        if has_room {
            lock(&self.0).values.insert(Bytes::copy_from_slice(key), value);
        } else {
            self.clear();
        }
    }
}

impl Stores {
    /// Reads the value of a key that will probably be read again before it changes.
    pub(crate) fn look_up<K: 'static, V: Datum>(
        &self,
        id: StoreId,
        key: &[u8],
        format: &Format<K, V>,
    ) -> Result<Option<ValueAndTimestamp<V>>, Failure> {
        let cache = &self.stores[id.0].lookups;
        let read = || self.get(id, key)?.map(|bytes| format.read_stamped(&bytes)).transpose();
        let Some(size_of) = format.values.size_in_memory() else { return read() };
        let known = lock(&cache.0).values.get(key).and_then(|known| known.downcast_ref().cloned());
        if known.is_some() {
            return Ok(known);
        }
        let found = read()?;
        if let Some(found) = &found {
            cache.insert(key, Box::new(found.clone()), size_of(&found.value));
        }
        Ok(found)
    }
}
