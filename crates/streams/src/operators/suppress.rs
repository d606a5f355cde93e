//! Holds changes of a table back, until a time has passed or a window is closed, and sends only the last one.

use super::table::{Getter, View};
use crate::{
    backend::Order,
    error::{Error, Failure},
    record::{Change, Datum, Headers, InputRecord, Record, TableRecord},
    run::{Context, InitContext, NodeFactory, Operator, Origin, RecordOrigin, Run, factory},
    serde::SerdeError,
    store::{Format, StoreId, StoreSpec, ValueAndTimestamp},
};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use client::TopicPartition;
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
    fn getter(&self, opening: &InitContext<'_>) -> Result<Box<dyn Getter<K, V>>, Error> {
        let (store, parent) = (opening.store(&self.spec.name)?, self.parent.getter(opening)?);
        Ok(Box::new(SuppressedGetter { store, format: self.format.clone(), parent }))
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
    fn get(&self, run: &Run, key: &K) -> Result<Option<ValueAndTimestamp<V>>, Failure> {
        let Some(bytes) = run.stores.get(self.store, &self.format.key(key)?)? else {
            return self.parent.get(run, key);
        };
        let held = BufferedChange::read(&bytes)?;
        let prior = held.prior.map(|prior| self.format.read_value(&prior)).transpose()?;
        Ok(prior.map(|value| ValueAndTimestamp { value, timestamp: -1 }))
    }

    fn identify(&self, key: &K) -> Result<Bytes, Failure> {
        self.format.key(key)
    }

    fn is_pending(&self, run: &Run, key: &K) -> Result<bool, Failure> {
        self.parent.is_pending(run, key)
    }
}

/// A change that is held back, as Java keeps it in the changelog (format 3).
pub(crate) struct BufferedChange {
    pub(crate) timestamp: i64,
    offset: i64,
    topic: String,
    partition: i32,
    pub(crate) headers: Headers,
    /// The value before the first of the changes that this one stands for.
    prior: Option<Bytes>,
    old: Option<Bytes>,
    pub(crate) new: Option<Bytes>,
    /// When it counts from.
    time: i64,
}

const NULL: i32 = -1;
/// Stands for an old value that is the prior one.
const SAME: i32 = -2;

fn put(bytes: &mut BytesMut, part: &[u8]) {
    bytes.put_i32(i32::try_from(part.len()).unwrap_or(i32::MAX));
    bytes.put_slice(part);
}

fn put_nullable(bytes: &mut BytesMut, part: Option<&Bytes>) {
    match part {
        Some(part) => put(bytes, part),
        None => bytes.put_i32(NULL),
    }
}

fn take(bytes: &mut Bytes, length: i32) -> Result<Option<Bytes>, SerdeError> {
    let Ok(length) = usize::try_from(length) else { return Ok(None) };
    if length > bytes.len() {
        return Err("a held change is too short".into());
    }
    Ok(Some(bytes.split_to(length)))
}

impl BufferedChange {
    /// A record that is held back, with the values before the first and the last change.
    pub(crate) fn new(
        run: &Run,
        timestamp: i64,
        headers: Headers,
        [prior, old, new]: [Option<Bytes>; 3],
        time: i64,
    ) -> Self {
        let (topic, partition, offset) = match run.position() {
            Some((at, offset)) => (at.topic.to_string(), at.partition, offset),
            None => (String::new(), -1, -1),
        };
        Self { timestamp, offset, topic, partition, headers, prior, old, new, time }
    }

    /// Partition and offset of the record that has caused it.
    pub(crate) fn position(&self) -> Option<(TopicPartition, i64)> {
        (self.partition >= 0).then(|| (TopicPartition::new(self.topic.as_str(), self.partition), self.offset))
    }

    /// The change as a record, for the policy. The record that has caused it is gone.
    pub(crate) fn record(&self, key: Bytes) -> InputRecord {
        let (value, headers) = (self.new.clone(), self.headers.clone());
        InputRecord { offset: self.offset, timestamp: self.timestamp, key: Some(key), value, headers }
    }

    /// Both together.
    pub(crate) fn origin(&self, key: Bytes) -> Origin {
        let (partition, offset) = self.position()?;
        Some(RecordOrigin { partition, offset, record: Some(Arc::new(self.record(key))) })
    }

    pub(crate) fn write(&self) -> Bytes {
        let mut bytes = BytesMut::new();
        bytes.put_i64(self.timestamp);
        bytes.put_i64(self.offset);
        put(&mut bytes, self.topic.as_bytes());
        bytes.put_i32(self.partition);
        bytes.put_i32(i32::try_from(self.headers.iter().count()).unwrap_or(i32::MAX));
        for (name, value) in self.headers.iter() {
            put(&mut bytes, name.as_bytes());
            put_nullable(&mut bytes, value.as_ref());
        }
        put_nullable(&mut bytes, self.prior.as_ref());
        match &self.old {
            Some(old) if self.prior.as_ref() == Some(old) => bytes.put_i32(SAME),
            old => put_nullable(&mut bytes, old.as_ref()),
        }
        put_nullable(&mut bytes, self.new.as_ref());
        bytes.put_i64(self.time);
        bytes.freeze()
    }

    pub(crate) fn read(bytes: &Bytes) -> Result<Self, Error> {
        Self::parse(bytes.clone()).map_err(Error::State)
    }

    fn parse(mut bytes: Bytes) -> Result<Self, SerdeError> {
        let (timestamp, offset) = (bytes.try_get_i64()?, bytes.try_get_i64()?);
        let length = bytes.try_get_i32()?;
        let topic = take(&mut bytes, length)?.unwrap_or_default();
        let partition = bytes.try_get_i32()?;
        let mut headers = Vec::new();
        for _ in 0..bytes.try_get_i32()? {
            let length = bytes.try_get_i32()?;
            let name = take(&mut bytes, length)?.unwrap_or_default();
            let length = bytes.try_get_i32()?;
            headers.push((String::from_utf8_lossy(&name).into_owned(), take(&mut bytes, length)?));
        }
        let length = bytes.try_get_i32()?;
        let prior = take(&mut bytes, length)?;
        let old = match bytes.try_get_i32()? {
            SAME => prior.clone(),
            length => take(&mut bytes, length)?,
        };
        let length = bytes.try_get_i32()?;
        let new = take(&mut bytes, length)?;
        let (topic, headers) = (String::from_utf8_lossy(&topic).into_owned(), headers.into_iter().collect());
        Ok(Self { timestamp, offset, topic, partition, headers, prior, old, new, time: bytes.try_get_i64()? })
    }
}

struct Suppress<K, V> {
    table: Arc<SuppressedTable<K, V>>,
    store: Option<StoreId>,
    /// What is held back, by the time it counts from.
    waiting: BTreeSet<(i64, Bytes)>,
    clock: usize,
    feeds_regroup: bool,
}

pub(crate) fn suppress<K: Datum, V: Datum>(table: Arc<SuppressedTable<K, V>>) -> NodeFactory {
    factory(move || Suppress {
        table: Arc::clone(&table),
        store: None,
        waiting: BTreeSet::new(),
        clock: 0,
        feeds_regroup: false,
    })
}

impl<K: Datum, V: Datum> Suppress<K, V> {
    fn hold(&mut self, run: &mut Run, store: StoreId, record: &TableRecord<K, V>) -> Result<(), Failure> {
        let format = &self.table.format;
        let key = format.key(&record.key)?;
        let write = |value: &Option<V>| value.as_ref().map(|value| format.value(value)).transpose();
        let (new, old) = (write(&record.value.new)?, write(&record.value.old)?);
        let before = run.stores.get(store, &key)?.map(|bytes| BufferedChange::read(&bytes)).transpose()?;
        let (prior, time) = match before {
            Some(before) => (before.prior, before.time),
            None => (old.clone(), (self.table.time_of)(&record.key, record.timestamp)),
        };
        let held =
            BufferedChange::new(run, record.timestamp, record.headers.clone(), [prior, old, new], time);
        self.waiting.insert((time, key.clone()));
        run.put(store, &key, Some(held.write()))
    }

    fn send_first(
        &mut self,
        context: &mut Context<'_, TableRecord<K, V>>,
        store: StoreId,
    ) -> Result<(), Failure> {
        let Some((_, key)) = self.waiting.pop_first() else { return Ok(()) };
        let Some(bytes) = context.run.stores.get(store, &key)? else { return Ok(()) };
        let held = BufferedChange::read(&bytes)?;
        let format = &self.table.format;
        if held.new.is_some() || self.table.limits.deletions {
            let read = |value: Option<Bytes>| value.map(|value| format.read_value(&value)).transpose();
            let origin = held.origin(key.clone());
            // Java sends the value before the last change, which an aggregate behind it has never added.
            let old = if self.feeds_regroup { held.prior } else { held.old };
            let value = Change::latest(read(held.new)?, read(old)?);
            let (timestamp, headers) = (held.timestamp, held.headers);
            context
                .forward_from(origin, Record { key: format.read_key(&key)?, value, timestamp, headers })?;
        }
        context.run.put(store, &key, None)
    }
}

impl<K: Datum, V: Datum> Operator for Suppress<K, V> {
    type In = TableRecord<K, V>;
    type Out = TableRecord<K, V>;

    fn open(&mut self, opening: &mut InitContext<'_>) -> Result<(), Error> {
        let store = opening.store(&self.table.spec.name)?;
        for entry in opening.stores.scan(store, &Bytes::new(), None, Order::Ascending) {
            let (key, value) = entry.map_err(Error::State)?;
            self.waiting.insert((BufferedChange::read(&value)?.time, key));
        }
        self.feeds_regroup = opening.plan.feeds_regroup;
        self.clock = opening.join_clock(&self.table.spec.name);
        self.store = Some(store);
        Ok(())
    }

    fn process(&mut self, context: &mut Context<'_, Self::Out>, record: Self::In) -> Result<(), Failure> {
        let Some(store) = self.store else { return Ok(()) };
        let stream_time = context.run.observe(self.clock, record.timestamp);
        self.hold(context.run, store, &record)?;
        let limits = self.table.limits;
        let due = stream_time - limits.wait;
        while self.waiting.first().is_some_and(|(time, _)| *time <= due) {
            self.send_first(context, store)?;
        }
        while limits.records.is_some_and(|records| self.waiting.len() > records) {
            self.send_first(context, store)?;
        }
        Ok(())
    }
}
