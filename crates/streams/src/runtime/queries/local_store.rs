//! Reads the tables of this instance without awaiting anything.

use super::local::{PageRequest, PageResponse, QueriedStore};
use crate::{
    instance::shared::Shared,
    model::{
        error::{Error, Failure},
        record::Datum,
        serde::Serde,
    },
    state::{
        backend::Order,
        store::{Format, KeyRange, Selection, StoreKind, decode},
    },
};
use std::{fmt, sync::Arc};

const PAGE_BYTES: usize = 256 << 10;

/// A store of this instance with one value for each key: a table, a global table, or a processor's
/// store. Made by [`Application::store`](crate::Application::store). [`Queries`](crate::Queries)
/// also reads windows, ranges and other instances.
///
/// It has what was committed last, so it is up to a commit interval behind.
pub struct LocalStore<K, V> {
    shared: Arc<Shared>,
    store: QueriedStore,
    format: Format<K, V>,
}

impl<K, V> fmt::Debug for LocalStore<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "LocalStore({})", self.format.name)
    }
}

impl<K: Datum, V: Datum> LocalStore<K, V> {
    pub(crate) fn open(
        shared: &Arc<Shared>,
        name: &str,
        keys: impl Serde<K>,
        values: impl Serde<V>,
    ) -> Result<Self, Error> {
        let has_no_windows = |store: &QueriedStore| {
            !matches!(
                store.spec.kind,
                StoreKind::Window { .. } | StoreKind::Session { .. }
            )
        };
        let store = QueriedStore::find(shared, name).ok().filter(has_no_windows);
        Ok(Self {
            store: store.ok_or_else(|| Error::UnknownStore(name.to_owned()))?,
            format: Format {
                name: name.into(),
                keys: Arc::new(keys),
                values: Arc::new(values),
            },
            shared: Arc::clone(shared),
        })
    }

    /// The value of a key. Fails with [`Error::Elsewhere`] if another instance has it, and says
    /// which one if that has given its address.
    pub fn get(&self, key: &K) -> Result<Option<V>, Error> {
        let key = self
            .format
            .key(key)
            .map_err(|failure| self.error(failure))?;
        let partition = self.store.partition_of(&self.shared, &key);
        Ok(self
            .read(partition, KeyRange::key(key))?
            .pop()
            .map(|(_, value)| value))
    }

    /// All entries that this instance has, partition by partition. A table's are in the order of
    /// their keys' bytes, and a versioned store gives its latest values. All are in memory at once;
    /// a [`Scan`](crate::Scan) reads them page by page.
    pub fn entries(&self) -> Result<Vec<(K, V)>, Error> {
        let mut entries = Vec::new();
        for partition in self.store.partitions(&self.shared) {
            match self.read(partition, KeyRange::all()) {
                Err(Error::Elsewhere { .. }) => {}
                read => entries.extend(read?),
            }
        }
        Ok(entries)
    }

    fn read(&self, partition: i32, keys: KeyRange) -> Result<Vec<(K, V)>, Error> {
        let selection = Selection {
            keys,
            times: i64::MAX..=i64::MAX,
            order: Order::Ascending,
        };
        let store = self.store.clone();
        let mut request = PageRequest {
            store,
            partition,
            selection,
            after: None,
            max_bytes: PAGE_BYTES,
            max_lag: None,
        };

        let Format { name, keys, values } = &self.format;
        let mut entries = Vec::new();
        loop {
            let PageResponse::Page { page, .. } = request.read(&self.shared)? else {
                let host = self
                    .store
                    .task(partition)
                    .and_then(|task| self.shared.host_of(task));
                return Err(Error::Elsewhere {
                    store: name.to_string(),
                    host,
                });
            };

            for entry in page.entries {
                let read = decode(keys, name, &entry.key)
                    .and_then(|key| Ok((key, decode(values, name, &entry.value)?)));
                entries.push(read.map_err(|failure| self.error(failure))?);
            }

            if page.next.is_none() {
                return Ok(entries);
            }
            request.after = page.next;
        }
    }

    fn error(&self, failure: Failure) -> Error {
        failure.into_error("a query", &format!("the store `{}`", self.format.name))
    }
}
