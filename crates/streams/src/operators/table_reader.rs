//! Reads the rows of a table from the entries of a store.

use crate::{
    model::{error::BoxError, record::Datum, serde::DynSerde},
    state::store::Format,
};
use bytes::Bytes;
use std::{fmt, sync::Arc};

type ReadValue<K, V> = Arc<dyn Fn(&K, &Bytes) -> Result<Option<V>, BoxError> + Send + Sync>;

/// Makes the rows of a table from the entries of the store that it has, or that it is filtered and
/// mapped from. So a query needs no second store. Made by
/// [`KTable::reader`](crate::KTable::reader), for
/// [`Queries::raw_store`](crate::Queries::raw_store).
pub struct TableReader<K, V> {
    store: Arc<str>,
    keys: DynSerde<K>,
    values: ReadValue<K, V>,
}

impl<K: Datum, V: Datum> TableReader<K, V> {
    pub(crate) fn new(format: &Format<K, V>) -> Self {
        let Format { name, keys, values } = format.clone();
        let store = Arc::clone(&name);
        Self {
            store,
            keys,
            values: Arc::new(move |_, bytes| values.deserialize(&name, bytes).map(Some)),
        }
    }

    pub(crate) fn then<V2>(
        self,
        derive: impl Fn(&K, &V) -> Option<V2> + Send + Sync + 'static,
    ) -> TableReader<K, V2> {
        let Self {
            store,
            keys,
            values,
        } = self;
        let derived = move |key: &K, bytes: &Bytes| {
            Ok(values(key, bytes)?.and_then(|value| derive(key, &value)))
        };
        TableReader {
            store,
            keys,
            values: Arc::new(derived),
        }
    }

    /// The name of the store.
    pub fn store(&self) -> &str {
        &self.store
    }

    /// Returns the bytes under which the store has a key.
    pub fn key_bytes(&self, key: &K) -> Result<Bytes, BoxError> {
        self.keys.serialize(&self.store, key)
    }

    /// Returns the row of an entry, or `None` if a filter leaves it out.
    pub fn row(&self, key: &Bytes, value: &Bytes) -> Result<Option<(K, V)>, BoxError> {
        let key = self.keys.deserialize(&self.store, key)?;
        Ok((self.values)(&key, value)?.map(|value| (key, value)))
    }
}

impl<K, V> fmt::Debug for TableReader<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "TableReader({})", self.store)
    }
}
