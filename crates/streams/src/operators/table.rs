//! Tables: where their changes come from, and how other operators read their values.
//!
//! A table is stored only if somebody needs its values. Which operators need them, and who wants
//! old values with each change, is known when the last method of the DSL has been called; so both
//! are switches that the operators read when a task starts.

use super::table_reader::TableReader;
use crate::{
    model::{
        drops::DropReason,
        error::{Error, Failure, call},
        record::{Change, Datum, Record, StreamRecord, TableRecord},
    },
    processing::{
        engine::{Context, Engine, InitContext, NodeFactory, Operator, factory},
        typed_stores::KeyValues,
    },
    state::store::{FlushedEntry, Format, Put, StoreKind, StoreSpec, ValueAndTimestamp},
};
use bytes::Bytes;
use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

/// Reads the current value of a key.
pub(crate) trait Getter<K, V>: Send {
    fn get(&self, engine: &Engine, key: &K) -> Result<Option<ValueAndTimestamp<V>>, Failure>;

    /// The value at a time, if the table has versions, and else the current one.
    fn get_at(
        &self,
        engine: &Engine,
        key: &K,
        _time: i64,
    ) -> Result<Option<ValueAndTimestamp<V>>, Failure> {
        self.get(engine, key)
    }

    /// Bytes that tell a key from all others.
    fn identify(&self, key: &K) -> Result<Bytes, Failure>;

    /// Whether [`get`](Self::get) may give a value that the table sends on only with the commit.
    fn is_pending(&self, engine: &Engine, key: &K) -> Result<bool, Failure>;
}

/// A table as the operators behind it see it.
pub(crate) trait View<K, V>: Send + Sync {
    /// Makes the table keep its values, and names the stores that a reader needs.
    fn stores(&self) -> Vec<String>;
    fn getter(&self, init: &InitContext<'_>) -> Result<Box<dyn Getter<K, V>>, Error>;
    /// Makes the table send old values with its changes. A table that is not stored does so only if
    /// `force` is set.
    fn send_old_values(&self, force: bool) -> bool;

    /// Whether the table knows earlier values, and sends changes that are not the latest.
    fn is_versioned(&self) -> bool {
        false
    }

    /// Whether the table is the result of a join by key.
    fn is_join(&self) -> bool {
        false
    }

    /// Reads the table from one key-value store, if that is possible.
    fn reader(&self) -> Option<TableReader<K, V>> {
        None
    }
}

/// A table with a store of its own.
pub(crate) struct StoredTable<K, V> {
    pub(crate) format: Format<K, V>,
    pub(crate) spec: StoreSpec,
    stored: AtomicBool,
    old_values: AtomicBool,
}

impl<K: Datum, V: Datum> StoredTable<K, V> {
    /// `stored` is false for a source that nobody has asked to keep its values yet.
    pub(crate) fn new(format: Format<K, V>, spec: StoreSpec, stored: bool) -> Arc<Self> {
        Arc::new(Self {
            format,
            spec,
            stored: stored.into(),
            old_values: false.into(),
        })
    }

    pub(crate) fn specs(&self) -> Vec<StoreSpec> {
        if self.stored.load(Ordering::Relaxed) {
            vec![self.spec.clone()]
        } else {
            Vec::new()
        }
    }

    /// The store with the duty to send on what is written to it.
    pub(crate) fn open(&self, init: &mut InitContext<'_>) -> Result<TableStore<K, V>, Error> {
        let store = KeyValues::open(init, &self.format)?;
        let cached = init.own(store.id);
        let feeds_regroup = init.traits.feeds_regroup;
        Ok(TableStore {
            store,
            cached,
            old_values: self.old_values.load(Ordering::Relaxed),
            feeds_regroup,
        })
    }
}

impl<K: Datum, V: Datum> View<K, V> for StoredTable<K, V> {
    fn stores(&self) -> Vec<String> {
        self.stored.store(true, Ordering::Relaxed);
        vec![self.spec.name.to_string()]
    }

    fn getter(&self, init: &InitContext<'_>) -> Result<Box<dyn Getter<K, V>>, Error> {
        Ok(Box::new(KeyValues::open(init, &self.format)?))
    }

    fn send_old_values(&self, force: bool) -> bool {
        if !force && !self.stored.load(Ordering::Relaxed) {
            return false;
        }
        self.stored.store(true, Ordering::Relaxed);
        self.old_values.store(true, Ordering::Relaxed);
        true
    }

    fn is_versioned(&self) -> bool {
        matches!(self.spec.kind, StoreKind::Versioned { .. })
    }

    fn reader(&self) -> Option<TableReader<K, V>> {
        let is_readable =
            self.stored.load(Ordering::Relaxed) && self.spec.kind == StoreKind::KeyValue;
        is_readable.then(|| TableReader::new(&self.format))
    }
}

impl<K: Datum, V: Datum> Getter<K, V> for KeyValues<K, V> {
    fn get(&self, engine: &Engine, key: &K) -> Result<Option<ValueAndTimestamp<V>>, Failure> {
        self.get(&engine.stores, key)
    }

    fn get_at(
        &self,
        engine: &Engine,
        key: &K,
        time: i64,
    ) -> Result<Option<ValueAndTimestamp<V>>, Failure> {
        self.look_up(&engine.stores, key, time)
    }

    fn identify(&self, key: &K) -> Result<Bytes, Failure> {
        self.format.key(key)
    }

    fn is_pending(&self, engine: &Engine, key: &K) -> Result<bool, Failure> {
        Ok(engine.stores.is_cached(self.id)
            && (engine.held.flushing == Some(self.id)
                || engine.stores.is_dirty(self.id, &self.format.key(key)?)))
    }
}

/// The store of a table, which hands on what changes in it: at once, or with the commit if it is
/// cached.
pub(crate) struct TableStore<K, V> {
    pub(crate) store: KeyValues<K, V>,
    cached: bool,
    pub(crate) old_values: bool,
    pub(crate) feeds_regroup: bool,
}

impl<K: Datum, V: Datum> TableStore<K, V> {
    pub(crate) fn get(
        &self,
        engine: &Engine,
        key: &K,
    ) -> Result<Option<ValueAndTimestamp<V>>, Failure> {
        self.store.get(&engine.stores, key)
    }

    /// Writes the new value of a record and sends its change.
    pub(crate) fn put(
        &self,
        context: &mut Context<'_, TableRecord<K, V>>,
        mut record: TableRecord<K, V>,
    ) -> Result<(), Failure> {
        match self.store.put(
            context.engine,
            &record.key,
            record.value.new.as_ref(),
            record.timestamp,
        )? {
            Put::TooLate => {
                return context
                    .engine
                    .drop_late(context.engine.stores.latest_time(self.store.id));
            }
            put => record.value.is_latest = put == Put::Latest,
        }

        if self.cached {
            return Ok(());
        }
        if !self.old_values {
            record.value.old = None;
        }
        context.forward(record)
    }

    pub(crate) fn flushed(
        &self,
        context: &mut Context<'_, TableRecord<K, V>>,
        entry: FlushedEntry,
    ) -> Result<(), Failure> {
        let format = &self.store.format;
        let (value, timestamp) = format.read_change(&entry, self.old_values)?;
        let key = format.read_key(&entry.key)?;
        context.forward(Record {
            key,
            value,
            timestamp,
            headers: entry.headers,
        })
    }
}

/// Makes changes of a table from the records of a stream.
struct TableSource<K, V> {
    /// `None` if nobody needs the values of the table.
    store: Option<TableStore<K, V>>,
}

pub(crate) fn table_source<K: Datum, V: Datum>(table: Arc<StoredTable<K, V>>) -> NodeFactory {
    factory(move |init| {
        let store = if table.stored.load(Ordering::Relaxed) {
            Some(table.open(init)?)
        } else {
            None
        };
        Ok(TableSource { store })
    })
}

impl<K: Datum, V: Datum> Operator for TableSource<K, V> {
    type In = StreamRecord<K, V>;
    type Out = TableRecord<K, V>;

    fn process(
        &mut self,
        context: &mut Context<'_, Self::Out>,
        record: Self::In,
    ) -> Result<(), Failure> {
        let Record {
            key: Some(key),
            value: new,
            timestamp,
            headers,
        } = record
        else {
            context.engine.drop_record(DropReason::NullKey);
            return Ok(());
        };

        let Some(store) = &self.store else {
            return context.forward(Record {
                key,
                value: Change::latest(new, None),
                timestamp,
                headers,
            });
        };

        // A cache finds the old value itself.
        let old = if store.old_values && !store.cached {
            store.get(context.engine, &key)?
        } else {
            None
        };
        let old = old.map(|old| old.value);
        store.put(
            context,
            Record {
                key,
                value: Change::latest(new, old),
                timestamp,
                headers,
            },
        )
    }

    fn flushed(
        &mut self,
        context: &mut Context<'_, Self::Out>,
        entry: FlushedEntry,
    ) -> Result<(), Failure> {
        self.store
            .as_ref()
            .map_or(Ok(()), |store| store.flushed(context, entry))
    }
}

/// Gives the value that a table makes of its parent's, or none.
pub(crate) type Derive<K, V, V2> = Arc<dyn Fn(&K, &V) -> Option<V2> + Send + Sync>;

/// Tells from the old value of a key whether the readers of a filtered table may have a row that
/// the filter now rejects.
pub(crate) type WasSent<K, V> = Arc<dyn Fn(&K, Option<&V>) -> bool + Send + Sync>;

/// Whether a change from nothing to nothing is sent on.
pub(crate) enum Tombstones<K, V> {
    Always,
    /// Only for a row that was there, as `filter` does it.
    Needed(Option<WasSent<K, V>>),
}

/// A table whose values are made from those of another one: `filter` and `mapValues`.
pub(crate) struct DerivedTable<K, V, V2> {
    parent: Arc<dyn View<K, V>>,
    derive: Derive<K, V, V2>,
    store: Option<Arc<StoredTable<K, V2>>>,
    tombstones: Tombstones<K, V>,
    old_values: AtomicBool,
}

impl<K: Datum, V: Datum, V2: Datum> DerivedTable<K, V, V2> {
    pub(crate) fn new(
        parent: Arc<dyn View<K, V>>,
        derive: Derive<K, V, V2>,
        store: Option<Arc<StoredTable<K, V2>>>,
        tombstones: Tombstones<K, V>,
    ) -> Arc<Self> {
        let old_values =
            matches!(tombstones, Tombstones::Needed(_)) && parent.send_old_values(false);
        if old_values && let Some(store) = &store {
            store.send_old_values(true);
        }
        Arc::new(Self {
            parent,
            derive,
            store,
            tombstones,
            old_values: old_values.into(),
        })
    }

    pub(crate) fn specs(&self) -> Vec<StoreSpec> {
        self.store.iter().flat_map(|store| store.specs()).collect()
    }
}

impl<K: Datum, V: Datum, V2: Datum> View<K, V2> for DerivedTable<K, V, V2> {
    fn stores(&self) -> Vec<String> {
        self.store
            .as_ref()
            .map_or_else(|| self.parent.stores(), |store| store.stores())
    }

    fn getter(&self, init: &InitContext<'_>) -> Result<Box<dyn Getter<K, V2>>, Error> {
        match &self.store {
            Some(store) => store.getter(init),
            None => Ok(Box::new(DerivedGetter {
                parent: self.parent.getter(init)?,
                derive: Arc::clone(&self.derive),
            })),
        }
    }

    fn send_old_values(&self, force: bool) -> bool {
        let sends = match &self.store {
            Some(store) => store.send_old_values(true),
            None => self.parent.send_old_values(force),
        };
        self.old_values.fetch_or(sends, Ordering::Relaxed);
        self.old_values.load(Ordering::Relaxed)
    }

    fn is_versioned(&self) -> bool {
        self.store
            .as_ref()
            .map_or_else(|| self.parent.is_versioned(), |store| store.is_versioned())
    }

    fn reader(&self) -> Option<TableReader<K, V2>> {
        if let Some(store) = &self.store {
            return store.reader();
        }
        let derive = Arc::clone(&self.derive);
        Some(
            self.parent
                .reader()?
                .then(move |key, value| derive(key, value)),
        )
    }
}

struct DerivedGetter<K, V, V2> {
    parent: Box<dyn Getter<K, V>>,
    derive: Derive<K, V, V2>,
}

impl<K: Datum, V: Datum, V2: Datum> DerivedGetter<K, V, V2> {
    fn derived(
        &self,
        key: &K,
        found: Option<ValueAndTimestamp<V>>,
    ) -> Result<Option<ValueAndTimestamp<V2>>, Failure> {
        let Some(ValueAndTimestamp { value, timestamp }) = found else {
            return Ok(None);
        };
        Ok(
            call(|| (self.derive)(key, &value))?
                .map(|value| ValueAndTimestamp { value, timestamp }),
        )
    }
}

impl<K: Datum, V: Datum, V2: Datum> Getter<K, V2> for DerivedGetter<K, V, V2> {
    fn get(&self, engine: &Engine, key: &K) -> Result<Option<ValueAndTimestamp<V2>>, Failure> {
        self.derived(key, self.parent.get(engine, key)?)
    }

    fn get_at(
        &self,
        engine: &Engine,
        key: &K,
        time: i64,
    ) -> Result<Option<ValueAndTimestamp<V2>>, Failure> {
        self.derived(key, self.parent.get_at(engine, key, time)?)
    }

    fn identify(&self, key: &K) -> Result<Bytes, Failure> {
        self.parent.identify(key)
    }

    fn is_pending(&self, engine: &Engine, key: &K) -> Result<bool, Failure> {
        self.parent.is_pending(engine, key)
    }
}

struct DeriveOperator<K, V, V2> {
    table: Arc<DerivedTable<K, V, V2>>,
    store: Option<TableStore<K, V2>>,
    old_values: bool,
}

pub(crate) fn deriving<K: Datum, V: Datum, V2: Datum>(
    table: Arc<DerivedTable<K, V, V2>>,
) -> NodeFactory {
    factory(move |init| {
        let store = table
            .store
            .as_ref()
            .map(|store| store.open(init))
            .transpose()?;
        let old_values = table.old_values.load(Ordering::Relaxed);
        Ok(DeriveOperator {
            table: Arc::clone(&table),
            store,
            old_values,
        })
    })
}

impl<K: Datum, V: Datum, V2: Datum> Operator for DeriveOperator<K, V, V2> {
    type In = TableRecord<K, V>;
    type Out = TableRecord<K, V2>;

    fn process(
        &mut self,
        context: &mut Context<'_, Self::Out>,
        record: Self::In,
    ) -> Result<(), Failure> {
        let Record {
            key,
            value: change,
            timestamp,
            headers,
        } = record;
        let derive = |value: Option<V>| match value {
            Some(value) => call(|| (self.table.derive)(&key, &value)),
            None => Ok(None),
        };
        let new = derive(change.new)?;
        let skips_nothing = match &self.table.tombstones {
            Tombstones::Needed(Some(was_sent)) if new.is_none() => {
                !call(|| was_sent(&key, change.old.as_ref()))?
            }
            Tombstones::Needed(_) => true,
            Tombstones::Always => false,
        };

        let old = match &self.store {
            _ if !self.old_values => None,
            Some(store) => store.get(context.engine, &key)?.map(|old| old.value),
            None => derive(change.old)?,
        };
        let skips_nothing = skips_nothing && !self.table.parent.is_versioned();
        if skips_nothing && self.old_values && old.is_none() && new.is_none() {
            return Ok(());
        }

        let value = Change {
            new,
            old,
            is_latest: change.is_latest,
        };
        let record = Record {
            key,
            value,
            timestamp,
            headers,
        };
        match &self.store {
            Some(store) => store.put(context, record),
            None => context.forward(record),
        }
    }

    fn flushed(
        &mut self,
        context: &mut Context<'_, Self::Out>,
        entry: FlushedEntry,
    ) -> Result<(), Failure> {
        self.store
            .as_ref()
            .map_or(Ok(()), |store| store.flushed(context, entry))
    }
}
