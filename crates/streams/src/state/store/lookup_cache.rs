//! Keeps values decoded in front of a store, if their serde allows it ([`Serde::size_in_memory`]).
//!
//! A row that is looked up often is decoded once.

use super::{Format, KeyMap, StoreId, Stores, ValueAndTimestamp, groups::ReadCacheBudget};
use crate::model::{error::Failure, record::Datum, serde::Serde, sync::lock};
use std::{
    any::Any,
    sync::{Mutex, PoisonError},
};

/// What an entry takes besides its key and value.
const ENTRY_SIZE: usize = 150;

/// The values of a store without windows that were looked up. A write takes its key out.
pub(super) struct LookupCache(Mutex<Lookups>);

struct Lookups {
    values: KeyMap<Box<dyn Any + Send>>,
    key_buffer: Vec<u8>,
    room: ReadCacheBudget,
}

impl LookupCache {
    pub(super) fn new(room: ReadCacheBudget) -> Self {
        Self(Mutex::new(Lookups {
            values: KeyMap::default(),
            key_buffer: Vec::new(),
            room,
        }))
    }

    pub(super) fn remove(&mut self, key: &[u8]) {
        let values = &mut self
            .0
            .get_mut()
            .unwrap_or_else(PoisonError::into_inner)
            .values;
        if !values.is_empty() {
            values.remove(key);
        }
    }

    pub(super) fn clear(&self) {
        let mut lookups = lock(&self.0);
        lookups.values = KeyMap::default();
        lookups.room.give_back();
    }

    /// A full cache begins anew.
    fn insert(&self, key: &[u8], value: Box<dyn Any + Send>, size: usize) {
        let has_room = lock(&self.0).room.take(ENTRY_SIZE + key.len() + size);
        if has_room {
            lock(&self.0).values.insert(key.into(), value);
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
        key: &K,
        format: &Format<K, V>,
    ) -> Result<Option<ValueAndTimestamp<V>>, Failure> {
        let cache = &self.stores[id.0].lookups;
        let read = |key: &[u8]| {
            self.get(id, key)?
                .map(|bytes| format.read_stamped(&bytes))
                .transpose()
        };
        let Some(size_of) = format.values.size_in_memory() else {
            return read(&format.key(key)?);
        };

        let key = {
            let mut lookups = lock(&cache.0);
            let Lookups {
                values, key_buffer, ..
            } = &mut *lookups;
            let key = format.keyed_in(key, key_buffer)?.bytes;
            if let Some(known) = values
                .get(&*key)
                .and_then(|known| known.downcast_ref::<ValueAndTimestamp<V>>())
            {
                return Ok(Some(known.clone()));
            }
            super::CompactKey::from(&*key)
        };

        let found = read(&key)?;
        if let Some(found) = &found {
            cache.insert(&key, Box::new(found.clone()), size_of(&found.value));
        }
        Ok(found)
    }
}
