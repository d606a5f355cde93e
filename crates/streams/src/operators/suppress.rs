//! Holds changes of a table back, until a time has passed or a window is closed, and sends only the
//! last one.

use super::{
    buffered_change::BufferedChange,
    table::{Getter, View},
};
use crate::{
    model::{
        error::{Error, Failure},
        record::{Change, Datum, Record, TableRecord},
    },
    processing::engine::{
        ClockId, ClockKind, Context, Engine, InitContext, NodeFactory, Operator, factory,
    },
    state::{
        backend::Order,
        store::{Format, StoreId, StoreSpec, Stores, ValueAndTimestamp},
    },
};
use bytes::Bytes;
use std::{collections::BTreeSet, sync::Arc};

/// When a change counts from: its own time, or the end of its window.
pub(crate) type TimeOf<K> = fn(&K, i64) -> i64;

/// How long changes are held back, and how many.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    pub(crate) wait: i64,
    /// The oldest changes go early if there are more.
    pub(crate) records: Option<usize>,
    /// Whether deletions are sent. Final results have none.
    pub(crate) deletions: bool,
}

pub(crate) struct SuppressedTable<K, V> {
    pub(crate) parent: Arc<dyn View<K, V>>,
    pub(crate) format: Format<K, V>,
    pub(crate) spec: StoreSpec,
    pub(crate) time_of: TimeOf<K>,
    pub(crate) limits: Limits,
}

impl<K: Datum, V: Datum> View<K, V> for SuppressedTable<K, V> {
    fn stores(&self) -> Vec<String> {
        let mut stores = vec![self.spec.name.to_string()];
        stores.extend(self.parent.stores());
        stores
    }

    /// The values before the changes that are held back.
    fn getter(&self, init: &InitContext<'_>) -> Result<Box<dyn Getter<K, V>>, Error> {
        let store = init.store(&self.spec.name)?;
        let parent = self.parent.getter(init)?;
        Ok(Box::new(SuppressedGetter {
            store,
            format: self.format.clone(),
            parent,
        }))
    }

    fn send_old_values(&self, force: bool) -> bool {
        self.parent.send_old_values(force)
    }
}

struct SuppressedGetter<K, V> {
    store: StoreId,
    format: Format<K, V>,
    parent: Box<dyn Getter<K, V>>,
}

impl<K: Datum, V: Datum> Getter<K, V> for SuppressedGetter<K, V> {
    fn get(&self, engine: &Engine, key: &K) -> Result<Option<ValueAndTimestamp<V>>, Failure> {
        let Some(bytes) = engine.stores.get(self.store, &self.format.key(key)?)? else {
            return self.parent.get(engine, key);
        };
        let held = BufferedChange::read(&bytes)?;
        let prior = held
            .prior
            .map(|prior| self.format.read_value(&prior))
            .transpose()?;
        Ok(prior.map(|value| ValueAndTimestamp {
            value,
            timestamp: -1,
        }))
    }

    fn identify(&self, key: &K) -> Result<Bytes, Failure> {
        self.format.key(key)
    }

    fn is_pending(&self, engine: &Engine, key: &K) -> Result<bool, Failure> {
        self.parent.is_pending(engine, key)
    }
}

struct Suppress<K, V> {
    table: Arc<SuppressedTable<K, V>>,
    store: StoreId,
    /// What is held back, by the time it counts from.
    waiting: BTreeSet<(i64, Bytes)>,
    /// How far a timestamp can be before that time.
    max_lead: i64,
    clock: ClockId,
    feeds_regroup: bool,
}

pub(crate) fn suppress<K: Datum, V: Datum>(table: Arc<SuppressedTable<K, V>>) -> NodeFactory {
    factory(move |init| {
        let store = init.store(&table.spec.name)?;
        let (waiting, max_lead) = index_by_time(init.stores, store)?;
        let kind = if table.limits.deletions {
            ClockKind::RateLimit
        } else {
            ClockKind::Buffer
        };
        Ok(Suppress {
            table: Arc::clone(&table),
            store,
            waiting,
            max_lead,
            clock: init.clock(&table.spec.name, kind),
            feeds_regroup: init.traits.feeds_regroup,
        })
    })
}

impl<K: Datum, V: Datum> Suppress<K, V> {
    fn hold(&mut self, engine: &mut Engine, record: &TableRecord<K, V>) -> Result<(), Failure> {
        let format = &self.table.format;
        let key = format.key(&record.key)?;
        let write = |value: &Option<V>| value.as_ref().map(|value| format.value(value)).transpose();
        let new = write(&record.value.new)?;
        let old = write(&record.value.old)?;
        let before = engine
            .stores
            .get(self.store, &key)?
            .map(|bytes| BufferedChange::read(&bytes))
            .transpose()?;
        let (prior, time) = match before {
            Some(before) => (before.prior, before.time),
            None => (
                old.clone(),
                (self.table.time_of)(&record.key, record.timestamp),
            ),
        };

        let held = BufferedChange::new(
            engine,
            record.timestamp,
            record.headers.clone(),
            [prior, old, new],
            time,
        );
        self.max_lead = self.max_lead.max(time - record.timestamp);
        self.waiting.insert((time, key.clone()));
        engine.put(self.store, &key, Some(held.write()))
    }

    fn send_first(&mut self, context: &mut Context<'_, TableRecord<K, V>>) -> Result<(), Failure> {
        let Some((_, key)) = self.waiting.pop_first() else {
            return Ok(());
        };
        let Some(bytes) = context.engine.stores.get(self.store, &key)? else {
            return Ok(());
        };

        let held = BufferedChange::read(&bytes)?;
        let format = &self.table.format;
        if held.new.is_some() || self.table.limits.deletions {
            let read =
                |value: Option<Bytes>| value.map(|value| format.read_value(&value)).transpose();
            let origin = held.origin(key.clone());

            // Java sends the value before the last change, which an aggregate behind it has never
            // added.
            let old = if self.feeds_regroup {
                held.prior
            } else {
                held.old
            };
            let value = Change::latest(read(held.new)?, read(old)?);
            let timestamp = held.timestamp;
            let headers = held.headers;
            context.forward_from(
                origin,
                Record {
                    key: format.read_key(&key)?,
                    value,
                    timestamp,
                    headers,
                },
            )?;
        }
        context.engine.put(self.store, &key, None)
    }
}

impl<K: Datum, V: Datum> Operator for Suppress<K, V> {
    type In = TableRecord<K, V>;
    type Out = TableRecord<K, V>;

    fn process(
        &mut self,
        context: &mut Context<'_, Self::Out>,
        record: Self::In,
    ) -> Result<(), Failure> {
        context.engine.clocks.observe(self.clock, record.timestamp);
        self.hold(context.engine, &record)?;
        self.close_windows(context)
    }

    fn close_windows(&mut self, context: &mut Context<'_, Self::Out>) -> Result<(), Failure> {
        let limits = self.table.limits;
        let due = context.engine.clocks.get(self.clock).stream_time - limits.wait;
        while self.waiting.first().is_some_and(|(time, _)| *time <= due) {
            self.send_first(context)?;
        }

        while limits
            .records
            .is_some_and(|records| self.waiting.len() > records)
        {
            self.send_first(context)?;
        }

        context.engine.clocks.get(self.clock).pending = self
            .waiting
            .first()
            .map_or(i64::MAX, |(time, _)| time - self.max_lead);
        Ok(())
    }
}

/// Returns [`Suppress::waiting`] and [`Suppress::max_lead`].
fn index_by_time(stores: &Stores, store: StoreId) -> Result<(BTreeSet<(i64, Bytes)>, i64), Error> {
    let mut index = BTreeSet::new();
    let mut max_lead = 0;
    for entry in stores.scan(store, &Bytes::new(), None, Order::Ascending) {
        let (key, value) = entry.map_err(Error::State)?;
        let held = BufferedChange::read(&value)?;
        max_lead = max_lead.max(held.time - held.timestamp);
        index.insert((held.time, key));
    }
    Ok((index, max_lead))
}
