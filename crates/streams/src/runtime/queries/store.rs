//! A store as queries see it: with the types of its keys and values, and over all instances.

use super::{
    Queries, QueryError, Scan, StoreEntry,
    local::QueriedStore,
    scan::{Partitions, Source, decode_entry},
};
use crate::{
    model::{ids::Host, record::Datum, serde::waiting::without_waiting},
    state::store::{Format, KeyRange, StoreKind, encode},
};
use bytes::Bytes;
use std::{fmt, ops::RangeBounds};

/// A store of the application, wherever its partitions are. Made by [`Queries::store`]; clones are
/// cheap.
///
/// Ranges and prefixes compare the bytes of keys. That is the order of text for
/// [`Str`](crate::serde::Str), and of numbers for [`I64`](crate::serde::I64) as long as none is
/// negative.
pub struct QueryStore<K, V> {
    source: Source,
    format: Format<K, V>,
}

/// What a store has for each key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum StoreType {
    /// One value.
    KeyValue,
    /// One value, and every instance has all keys.
    Global,
    /// The values that the key had, with their times.
    Versioned,
    /// A value for each window.
    Window,
    /// A value for each session.
    Session,
}

/// Which instances have a key, as far as they have set [`Config::host`](crate::Config::host).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct KeyLocation {
    /// The partition of the key; -1 in a global table.
    pub partition: i32,
    /// The instance with the active task.
    pub active: Option<Host>,
    /// The instances with a standby.
    pub standbys: Vec<Host>,
}

impl<K: Datum, V: Datum> QueryStore<K, V> {
    pub(super) fn new(queries: Queries, store: QueriedStore, format: Format<K, V>) -> Self {
        Self {
            source: Source {
                queries,
                store,
                partitions: Partitions::ByKey,
                max_lag: None,
            },
            format,
        }
    }

    /// What the store has for each key.
    pub fn store_type(&self) -> StoreType {
        match self.source.store.spec.kind {
            _ if self.source.store.subtopology.is_none() => StoreType::Global,
            StoreKind::KeyValue | StoreKind::Plain | StoreKind::Buffer => StoreType::KeyValue,
            StoreKind::Versioned { .. } => StoreType::Versioned,
            StoreKind::Window { .. } => StoreType::Window,
            StoreKind::Session { .. } => StoreType::Session,
        }
    }

    /// Lets a standby respond if it lacks at most `max_lag` records of its task's changelogs. So
    /// reads go on while the active instance is dead, and one that has a standby does not ask
    /// another.
    ///
    /// The lag is measured against the ends of the changelogs at most three seconds ago. A standby
    /// that cannot reach the brokers does not respond.
    #[must_use]
    pub fn with_standbys(mut self, max_lag: u64) -> Self {
        self.source.max_lag = Some(max_lag);
        self
    }

    /// Reads this partition only, whatever the key is.
    #[must_use]
    pub fn in_partition(mut self, partition: i32) -> Self {
        self.source.partitions = Partitions::One(partition);
        self
    }

    /// Looks for a key in every partition, and not only in that of its murmur2 hash. It is for
    /// stores whose input has another partitioner, and for a processor's store whose keys are not
    /// those of its records.
    #[must_use]
    pub fn in_all_partitions(mut self) -> Self {
        self.source.partitions = Partitions::All;
        self
    }

    /// Reads only the partitions whose active tasks are on this instance when the read begins.
    #[must_use]
    pub fn in_local_partitions(mut self) -> Self {
        self.source.partitions = Partitions::Local;
        self
    }

    /// Returns the value of a key, or the latest one in a versioned store. Windows and sessions
    /// need [`key`](Self::key).
    pub async fn get(&self, key: &K) -> Result<Option<V>, QueryError> {
        if let StoreType::Window | StoreType::Session = self.store_type() {
            return Err(self
                .source
                .store
                .invalid("it has windows, so a key has many values; use `key` or `get_at`"));
        }
        Ok(self.entry(key).await?.map(|entry| entry.value))
    }

    /// Returns the first entry that [`key`](Self::key) would give. In a key-value store, it costs
    /// less than that scan.
    pub async fn entry(&self, key: &K) -> Result<Option<StoreEntry<K, V>>, QueryError> {
        let key = self.encode(key)?;
        if let Some(found) = self.source.look_up_here(key.clone()) {
            return found?
                .map(|found| without_waiting(|| decode_entry(&self.format, &found)))
                .transpose();
        }
        self.scan(Ok(KeyRange::key(key))).next().await
    }

    /// Returns the value that a key of a versioned store had at a time, that of its window which
    /// starts at that time, or that of its session which includes it.
    pub async fn get_at(&self, key: &K, time: i64) -> Result<Option<V>, QueryError> {
        Ok(self
            .key(key)
            .times(time..=time)
            .next()
            .await?
            .map(|entry| entry.value))
    }

    /// Scans the entries of one key. Its windows, sessions or versions come by time.
    pub fn key(&self, key: &K) -> Scan<K, V> {
        self.scan(self.encode(key).map(KeyRange::key))
    }

    /// Scans a range of keys on all instances.
    pub fn range(&self, keys: impl RangeBounds<K>) -> Scan<K, V> {
        self.scan(KeyRange::encode(&keys, |key| self.encode(key)))
    }

    /// Scans the keys whose bytes begin with `prefix`, on all instances.
    pub fn prefix(&self, prefix: impl AsRef<[u8]>) -> Scan<K, V> {
        self.scan(Ok(KeyRange::prefix(Bytes::copy_from_slice(
            prefix.as_ref(),
        ))))
    }

    /// Scans all keys on all instances.
    pub fn all(&self) -> Scan<K, V> {
        self.scan(Ok(KeyRange::all()))
    }

    /// Tells where a key is, as of the last rebalance.
    pub fn locate(&self, key: &K) -> Result<KeyLocation, QueryError> {
        let shared = self.source.queries.shared()?;
        let store = &self.source.store;
        let partition = match self.source.partitions {
            Partitions::One(partition) => partition,
            _ => store.partition_of(&shared, &self.encode(key)?),
        };
        let (active, standbys) = match store.task(partition) {
            Some(task) => (shared.host_of(task), shared.standby_hosts_of(task)),
            None => (shared.config.host.clone(), Vec::new()),
        };
        Ok(KeyLocation {
            partition,
            active,
            standbys,
        })
    }

    fn encode(&self, key: &K) -> Result<Bytes, QueryError> {
        let name = &self.format.name;
        without_waiting(|| encode(&self.format.keys, name, key))
            .map_err(|failure| QueryError::serde(name, failure))
    }

    fn scan(&self, keys: Result<KeyRange, QueryError>) -> Scan<K, V> {
        Scan::new(self.source.clone(), keys, self.format.clone())
    }
}

impl<K, V> Clone for QueryStore<K, V> {
    fn clone(&self) -> Self {
        Self {
            source: self.source.clone(),
            format: self.format.clone(),
        }
    }
}

impl<K, V> fmt::Debug for QueryStore<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "QueryStore({})", self.format.name)
    }
}
