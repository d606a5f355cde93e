//! Aggregates of streams and of tables, without windows.

use super::{
    multisets::{SpillFunction, Spiller},
    table::{StoredTable, TableStore},
};
use crate::{
    model::{
        drops::DropReason,
        error::{Error, Failure, call},
        record::{Change, Datum, Record, StreamRecord, TableRecord},
    },
    processing::{
        aggregate_cache::ChangedAggregates,
        engine::{Context, Engine, InitContext, NodeFactory, Operator, factory},
    },
    state::store::{FlushedEntry, ValueAndTimestamp},
};
use std::sync::Arc;

/// How an aggregate takes a value in. `None` stands for an aggregate that does not exist yet.
pub(crate) trait Fold<K, V, A>: Send + Sync + 'static {
    /// What a new aggregate starts from. `None` if it starts with the first value itself.
    fn start(&self) -> Option<A>;
    fn add(&self, key: &K, value: V, aggregate: Option<A>) -> A;

    /// As [`add`](Self::add), for an aggregate that stays where it is.
    fn add_to(&self, key: &K, value: &V, aggregate: &mut A)
    where
        V: Clone,
        A: Clone,
    {
        *aggregate = self.add(key, value.clone(), Some(aggregate.clone()));
    }

    /// Whether it changes aggregates where they are. A session that only grows is then not merged
    /// with a new aggregate.
    fn is_in_place(&self) -> bool {
        false
    }

    /// Takes in a null, which only windowed aggregates see. It leaves all but counts as they are.
    fn add_null(&self, aggregate: Option<A>) -> Option<A> {
        aggregate.or_else(|| self.start())
    }

    /// Opens the store for the sets of its aggregates, if they have any.
    fn spiller(&self, _init: &InitContext<'_>) -> Result<Option<Spiller<A>>, Error> {
        Ok(None)
    }
}

impl<K: Datum, V: Datum, A: Datum> dyn Fold<K, V, A> {
    /// Adds a value or a null. A panic is a failure of the record.
    pub(super) fn add_nullable(
        &self,
        key: &K,
        value: Option<V>,
        to: Option<A>,
    ) -> Result<Option<A>, Failure> {
        call(|| match value {
            Some(value) => Some(self.add(key, value, to)),
            None => self.add_null(to),
        })
    }
}

/// `count`.
pub(crate) struct Counter;

impl<K, V> Fold<K, V, i64> for Counter {
    fn start(&self) -> Option<i64> {
        Some(0)
    }

    fn add(&self, _key: &K, _value: V, count: Option<i64>) -> i64 {
        count.unwrap_or_default() + 1
    }

    fn add_null(&self, count: Option<i64>) -> Option<i64> {
        Some(count.unwrap_or_default() + 1)
    }
}

/// `aggregate` and `count`.
pub(crate) struct FunctionAggregator<I, F> {
    pub(crate) start: I,
    pub(crate) add: F,
}

impl<K, V, A, I, F> Fold<K, V, A> for FunctionAggregator<I, F>
where
    I: Fn() -> A + Send + Sync + 'static,
    F: Fn(&K, &V, A) -> A + Send + Sync + 'static,
{
    fn start(&self) -> Option<A> {
        Some((self.start)())
    }

    fn add(&self, key: &K, value: V, aggregate: Option<A>) -> A {
        (self.add)(key, &value, aggregate.unwrap_or_else(&self.start))
    }
}

/// `aggregate_in_place`.
pub(crate) struct InPlaceAggregator<I, F> {
    pub(crate) start: I,
    pub(crate) add: F,
}

impl<K, V, A, I, F> Fold<K, V, A> for InPlaceAggregator<I, F>
where
    I: Fn() -> A + Send + Sync + 'static,
    F: Fn(&K, &V, &mut A) + Send + Sync + 'static,
{
    fn start(&self) -> Option<A> {
        Some((self.start)())
    }

    fn add(&self, key: &K, value: V, aggregate: Option<A>) -> A {
        let mut aggregate = aggregate.unwrap_or_else(&self.start);
        (self.add)(key, &value, &mut aggregate);
        aggregate
    }

    fn add_to(&self, key: &K, value: &V, aggregate: &mut A) {
        (self.add)(key, value, aggregate);
    }

    fn is_in_place(&self) -> bool {
        true
    }
}

/// `reduce`.
pub(crate) struct Reducer<F>(pub(crate) F);

impl<K, V, F: Fn(V, &V) -> V + Send + Sync + 'static> Fold<K, V, V> for Reducer<F> {
    fn start(&self) -> Option<V> {
        None
    }

    fn add(&self, _key: &K, value: V, aggregate: Option<V>) -> V {
        match aggregate {
            Some(aggregate) => (self.0)(aggregate, &value),
            None => value,
        }
    }
}

/// A fold whose aggregates have sets.
pub(crate) struct SpillingFold<K, V, A> {
    pub(crate) fold: Arc<dyn Fold<K, V, A>>,
    pub(crate) store: Arc<str>,
    pub(crate) spill: SpillFunction<A>,
    /// For how long after its close a window can still be merged into another, in milliseconds.
    pub(crate) retention: i64,
}

impl<K: 'static, V: 'static, A: 'static> Fold<K, V, A> for SpillingFold<K, V, A> {
    fn start(&self) -> Option<A> {
        self.fold.start()
    }

    fn add(&self, key: &K, value: V, aggregate: Option<A>) -> A {
        self.fold.add(key, value, aggregate)
    }

    fn add_to(&self, key: &K, value: &V, aggregate: &mut A)
    where
        V: Clone,
        A: Clone,
    {
        self.fold.add_to(key, value, aggregate);
    }

    fn add_null(&self, aggregate: Option<A>) -> Option<A> {
        self.fold.add_null(aggregate)
    }

    fn spiller(&self, init: &InitContext<'_>) -> Result<Option<Spiller<A>>, Error> {
        let store = init.store(&self.store)?;
        let spill = Arc::clone(&self.spill);
        Ok(Some(Spiller::new(store, spill, self.retention)))
    }
}

struct StreamAggregate<K, V, A> {
    fold: Arc<dyn Fold<K, V, A>>,
    store: TableStore<K, A>,
    spiller: Option<Spiller<A>>,
    changed: Option<ChangedAggregates<A>>,
    key_buffer: Vec<u8>,
}

/// Aggregates the records of a stream by key. Records with a null key or value are skipped.
pub(crate) fn stream_aggregate<K: Datum, V: Datum, A: Datum>(
    table: Arc<StoredTable<K, A>>,
    fold: Arc<dyn Fold<K, V, A>>,
) -> NodeFactory {
    factory(move |init| {
        let store = table.open(init)?;
        let changed = ChangedAggregates::open(init, store.store.id, &table.format);
        Ok(StreamAggregate {
            fold: Arc::clone(&fold),
            spiller: fold.spiller(init)?,
            store,
            changed,
            key_buffer: Vec::new(),
        })
    })
}

impl<K: Datum, V: Datum, A: Datum> Operator for StreamAggregate<K, V, A> {
    type In = StreamRecord<K, V>;
    type Out = TableRecord<K, A>;

    fn write_back(&mut self, engine: &mut Engine) -> Result<(), Failure> {
        self.changed.as_mut().map_or(Ok(()), |changed| {
            changed.write_back(engine, &self.store.store.format)
        })
    }

    fn process(
        &mut self,
        context: &mut Context<'_, Self::Out>,
        record: Self::In,
    ) -> Result<(), Failure> {
        let has_key = record.key.is_some();
        let (Some(key), Some(value)) = (record.key, record.value) else {
            context.engine.drop_record(DropReason::null(has_key));
            return Ok(());
        };

        let suffix = ChangedAggregates::<A>::NO_WINDOW;
        let format = &self.store.store.format;
        let mut changed = match &mut self.changed {
            Some(changed) => Some((
                changed.index(
                    context.engine,
                    &format.keyed_in(&key, &mut self.key_buffer)?.bytes,
                ),
                changed,
            )),
            None => None,
        };

        let add = |aggregate: &mut A| self.fold.add_to(&key, &value, aggregate);
        if let Some((index, changed)) = &mut changed
            && changed.update(context.engine, (*index, suffix), record.timestamp, add)?
        {
            if let Some(spiller) = &mut self.spiller {
                spiller.spill(
                    context.engine,
                    &format.key(&key)?,
                    None,
                    changed.get_mut(*index, suffix),
                )?;
            }
            return Ok(());
        }

        let found = self.store.get(context.engine, &key)?;
        // Java sends the start as the old value of a new key. An aggregate behind it would subtract
        // a row that never was.
        let sends_old = self.store.old_values && (found.is_some() || !self.store.feeds_regroup);
        let (old, timestamp) = match found {
            Some(old) => (Some(old.value), record.timestamp.max(old.timestamp)),
            None => (call(|| self.fold.start())?, record.timestamp),
        };
        let sent = old.as_ref().filter(|_| sends_old).cloned();
        let mut new = call(|| self.fold.add(&key, value, old))?;

        if let Some(spiller) = &mut self.spiller {
            spiller.spill(
                context.engine,
                &self.store.store.format.key(&key)?,
                None,
                Some(&mut new),
            )?;
        }

        if let Some((index, changed)) = changed {
            changed.put(
                context.engine,
                index,
                suffix,
                ValueAndTimestamp {
                    value: new,
                    timestamp,
                },
            );
            return Ok(());
        }

        let value = Change::latest(Some(new), sent);
        self.store.put(
            context,
            Record {
                key,
                value,
                timestamp,
                headers: record.headers,
            },
        )
    }

    fn flushed(
        &mut self,
        context: &mut Context<'_, Self::Out>,
        entry: FlushedEntry,
    ) -> Result<(), Failure> {
        self.store.flushed(context, entry)
    }
}

/// Takes a value out of an aggregate.
pub(crate) type Subtract<K, V, A> = Arc<dyn Fn(&K, &V, A) -> A + Send + Sync>;

struct TableAggregate<K, V, A> {
    fold: Arc<dyn Fold<K, V, A>>,
    subtract: Subtract<K, V, A>,
    store: TableStore<K, A>,
    spiller: Option<Spiller<A>>,
}

/// Aggregates the rows of a table by another key: the old value is taken out, the new one added.
pub(crate) fn table_aggregate<K: Datum, V: Datum, A: Datum>(
    table: Arc<StoredTable<K, A>>,
    fold: Arc<dyn Fold<K, V, A>>,
    subtract: Subtract<K, V, A>,
) -> NodeFactory {
    factory(move |init| {
        let store = table.open(init)?;
        Ok(TableAggregate {
            fold: Arc::clone(&fold),
            spiller: fold.spiller(init)?,
            subtract: Arc::clone(&subtract),
            store,
        })
    })
}

impl<K: Datum, V: Datum, A: Datum> Operator for TableAggregate<K, V, A> {
    type In = StreamRecord<K, Change<V>>;
    type Out = TableRecord<K, A>;

    fn process(
        &mut self,
        context: &mut Context<'_, Self::Out>,
        record: Self::In,
    ) -> Result<(), Failure> {
        let has_key = record.key.is_some();
        let (Some(key), Some(change)) = (record.key, record.value) else {
            context.engine.drop_record(DropReason::null(has_key));
            return Ok(());
        };

        let before = self.store.get(context.engine, &key)?;
        let mut timestamp = record.timestamp;
        let old = before.as_ref().map(|before| before.value.clone());
        let mut aggregate = old.clone();
        if let (Some(removed), Some(from), Some(before)) = (&change.old, &old, &before) {
            aggregate = Some(call(|| (self.subtract)(&key, removed, from.clone()))?);
            timestamp = timestamp.max(before.timestamp);
        }

        if let Some(added) = change.new {
            aggregate = Some(call(|| self.fold.add(&key, added, aggregate))?);
            timestamp = before.map_or(timestamp, |before| timestamp.max(before.timestamp));
        }

        if let Some(spiller) = &mut self.spiller {
            spiller.spill(
                context.engine,
                &self.store.store.format.key(&key)?,
                None,
                aggregate.as_mut(),
            )?;
        }

        let value = Change {
            new: aggregate,
            old,
            is_latest: true,
        };
        self.store.put(
            context,
            Record {
                key,
                value,
                timestamp,
                headers: record.headers,
            },
        )
    }

    fn flushed(
        &mut self,
        context: &mut Context<'_, Self::Out>,
        entry: FlushedEntry,
    ) -> Result<(), Failure> {
        self.store.flushed(context, entry)
    }
}
