//! Joins of two streams: records with the same key that lie close enough in time.
//!
//! Each side keeps its records for as long as a partner may come. A record that must be joined even without a partner also
//! waits in a store that both sides share, ordered by time, until none can come any more.

use crate::{
    backend::Order,
    drops::DropReason,
    error::{Error, Failure, call},
    record::{Datum, Headers, InputRecord, Record, StreamRecord},
    run::{Context, InitContext, NodeFactory, Operator, Run, factory},
    store::{Format, StoreId, ValueAndTimestamp, Windows, encode},
    time::windows::JoinWindows,
};
use bytes::{BufMut, Bytes, BytesMut};
use std::sync::Arc;

struct StoreOperator<K, V> {
    format: Format<K, V>,
    store: Option<Windows<K, V>>,
    sequence: i32,
}

/// Keeps the records of one side, after they have been joined.
pub(crate) fn keep<K: Datum, V: Datum>(format: Format<K, V>) -> NodeFactory {
    factory(move || StoreOperator { format: format.clone(), store: None, sequence: 0 })
}

impl<K: Datum, V: Datum> Operator for StoreOperator<K, V> {
    type In = StreamRecord<K, V>;
    type Out = StreamRecord<K, V>;

    fn open(&mut self, opening: &mut InitContext<'_>) -> Result<(), Error> {
        let store = Windows::open(opening, &self.format, 0)?;
        self.sequence = i32::try_from(opening.stores.mark(store.id).unwrap_or(0)).unwrap_or(0);
        self.store = Some(store);
        Ok(())
    }

    fn process(&mut self, context: &mut Context<'_, Self::Out>, record: Self::In) -> Result<(), Failure> {
        let (Some(key), Some(store)) = (&record.key, &self.store) else { return context.forward(record) };
        // With its bytes made first, the record need not be cloned.
        let (key, timestamp) = (store.format.key(key)?, record.timestamp);
        let value =
            record.value.as_ref().map(|value| store.format.stamped(ValueAndTimestamp { value, timestamp }));
        let value = value.transpose()?;
        context.forward(record)?;
        self.sequence = self.sequence.wrapping_add(1) & i32::MAX;
        store.add(context.run, &key, timestamp, self.sequence, value)?;
        context.run.stores.set_mark(store.id, i64::from(self.sequence));
        Ok(())
    }
}

/// What both sides of a join know of time.
#[derive(Clone, Debug)]
pub(crate) struct JoinClock {
    stream_time: i64,
    /// Time of the first record that waits for a partner.
    first_waiting: i64,
    next_time: i64,
    /// Whether records may have become due since the last look.
    put_off: bool,
}

impl Default for JoinClock {
    fn default() -> Self {
        Self { stream_time: -1, first_waiting: i64::MAX, next_time: 0, put_off: false }
    }
}

impl JoinClock {
    /// The largest timestamp so far, if there has been a record.
    pub(crate) fn stream_time(&self) -> Option<i64> {
        (self.stream_time >= 0).then_some(self.stream_time)
    }

    pub(crate) fn observe(&mut self, time: i64) -> i64 {
        self.stream_time = self.stream_time.max(time);
        self.stream_time
    }
}

/// Makes a joined value. At least one side is there.
pub(crate) type StreamJoiner<K, A, B, R> = Arc<dyn Fn(Option<&K>, Option<&A>, Option<&B>) -> R + Send + Sync>;

/// Records that wait for a partner: how both sides are written.
pub(crate) struct UnmatchedRecords<K, A, B> {
    pub(crate) name: Arc<str>,
    pub(crate) this: Format<K, A>,
    pub(crate) other: Format<K, B>,
}

impl<K, A, B> Clone for UnmatchedRecords<K, A, B> {
    fn clone(&self) -> Self {
        Self { name: Arc::clone(&self.name), this: self.this.clone(), other: self.other.clone() }
    }
}

/// What one side of a join is told.
pub(crate) struct SidePlan<K, A, B, R> {
    /// The join's name, by which both sides find their clock.
    pub(crate) join: Arc<str>,
    pub(crate) is_left: bool,
    pub(crate) windows: JoinWindows,
    /// The records of the other side.
    pub(crate) other: Format<K, B>,
    /// Present if the join is a left or outer one.
    pub(crate) waiting: Option<UnmatchedRecords<K, A, B>>,
    /// Whether a record of this side is joined even without a partner.
    pub(crate) outer: bool,
    pub(crate) other_is_outer: bool,
    pub(crate) joiner: StreamJoiner<K, A, B, R>,
}

struct Side<K, A, B, R> {
    plan: Arc<SidePlan<K, A, B, R>>,
    other: Option<Windows<K, B>>,
    waiting: Option<StoreId>,
    clock: usize,
}

pub(crate) fn side<K: Datum, A: Datum, B: Datum, R: Datum>(plan: SidePlan<K, A, B, R>) -> NodeFactory {
    let plan = Arc::new(plan);
    factory(move || Side { plan: Arc::clone(&plan), other: None, waiting: None, clock: 0 })
}

/// `timestamp i64 | side | key`, where the left side is 1.
fn waiting_key(time: i64, is_left: bool, key: &[u8]) -> Bytes {
    let mut bytes = BytesMut::with_capacity(9 + key.len());
    bytes.put_i64(time);
    bytes.put_u8(u8::from(is_left));
    bytes.put_slice(key);
    bytes.freeze()
}

/// Adds a value to a list in the format of Java's `ListSerializer`, where each entry has its length.
fn add_to_list(list: Option<&Bytes>, is_left: bool, value: &[u8]) -> Bytes {
    let count = list.and_then(|list| list.get(1..5)?.try_into().ok()).map_or(0, i32::from_be_bytes);
    let mut bytes = BytesMut::new();
    bytes.put_u8(1);
    bytes.put_i32(count + 1);
    bytes.put_slice(list.and_then(|list| list.get(5..)).unwrap_or_default());
    bytes.put_i32(i32::try_from(value.len() + 1).unwrap_or(i32::MAX));
    bytes.put_u8(u8::from(is_left));
    bytes.put_slice(value);
    bytes.freeze()
}

/// The values of a list, without the byte that tells their side.
fn list(bytes: &Bytes) -> Option<Vec<Bytes>> {
    let mut values = Vec::new();
    let mut at = 5;
    while at < bytes.len() {
        let length = usize::try_from(i32::from_be_bytes(bytes.get(at..at + 4)?.try_into().ok()?)).ok()?;
        bytes.get(at + 5..at + 4 + length)?;
        values.push(bytes.slice(at + 5..at + 4 + length));
        at += 4 + length;
    }
    Some(values)
}

type Out<K, R> = StreamRecord<K, R>;

impl<K: Datum, A: Datum, B: Datum, R: Datum> Side<K, A, B, R> {
    fn clock<'a>(&self, run: &'a mut Run) -> &'a mut JoinClock {
        &mut run.join_clocks[self.clock].1
    }

    fn join(&self, key: Option<&K>, this: Option<&A>, other: Option<&B>) -> Result<R, Failure> {
        call(|| (self.plan.joiner)(key, this, other))
    }

    /// The span of the other side's records that join with one of this side at `time`.
    fn span(&self, time: i64) -> (i64, i64) {
        let JoinWindows { before, after, .. } = self.plan.windows;
        let (before, after) = if self.plan.is_left { (before, after) } else { (after, before) };
        ((time - before).max(0), (time + after).max(0))
    }

    /// Sends the records that cannot find a partner any more.
    fn send_unjoined(
        &self,
        context: &mut Context<'_, Out<K, R>>,
        store: StoreId,
        waiting: &UnmatchedRecords<K, A, B>,
        headers: &Headers,
    ) -> Result<(), Failure> {
        let JoinWindows { before, after, grace, .. } = self.plan.windows;
        let own_after = if self.plan.is_left { after } else { before };
        let (wall_time, interval) = (context.run.wall_time, context.run.emit_interval);
        let clock = self.clock(context.run);
        if clock.first_waiting.saturating_add(own_after + grace) >= clock.stream_time {
            return Ok(());
        }
        // Not just `wall_time < next_time`, as the clock may jump back.
        clock.put_off = (clock.next_time.saturating_sub(interval)..clock.next_time).contains(&wall_time);
        if clock.put_off {
            return Ok(());
        }
        clock.next_time = wall_time.saturating_add(interval);
        clock.first_waiting = i64::MAX;
        let stream_time = clock.stream_time;
        let mut open = [false, false];
        let mut due = Vec::new();
        let mut first_waiting = i64::MAX;
        'entries: for entry in context.run.stores.scan(store, &Bytes::new(), None, Order::Ascending) {
            let (key, values) = entry.map_err(Error::State)?;
            let broken = || Error::State("a record that waits for a partner is broken".into());
            let (head, _) = key.split_first_chunk::<9>().ok_or_else(broken)?;
            let time = i64::from_be_bytes(head[..8].try_into().map_err(|_| broken())?);
            let is_left = head[8] == 1;
            let reach = if is_left { after } else { before };
            let is_open = time + reach + grace >= stream_time;
            // Kafka goes through the values of a list one by one, and notes the time before it stops.
            for value in list(&values).ok_or_else(broken)? {
                first_waiting = time;
                if open == [true, true] {
                    break 'entries;
                }
                open[usize::from(is_left)] |= is_open;
                if !is_open {
                    due.push((key.clone(), time, is_left, value));
                }
            }
        }
        self.clock(context.run).first_waiting = first_waiting;
        for (place, time, is_left, value) in due {
            let key = waiting.this.read_key(&place.slice(9..))?;
            let joined = if is_left == self.plan.is_left {
                self.join(Some(&key), Some(&waiting.this.read_value(&value)?), None)
            } else {
                self.join(Some(&key), None, Some(&waiting.other.read_value(&value)?))
            };
            match joined {
                Ok(joined) => {
                    let (key, headers) = (Some(key), headers.clone());
                    let joined = Record { key, value: Some(joined), timestamp: time, headers };
                    context.forward_stored(joined, |_| Ok((place.slice(9..), Some(value))))?;
                }
                // The record at hand is not to blame for one that has waited.
                Err(failure) => {
                    let (key, value) = (Some(place.slice(9..)), Some(value));
                    let record =
                        InputRecord { offset: -1, timestamp: time, key, value, headers: Headers::default() };
                    context.run.failed_record(context.node, failure, None, Some(&record))?;
                }
            }
            // Values of one list have one entry.
            if context.run.stores.get(store, &place)?.is_some() {
                context.run.put(store, &place, None)?;
            }
        }
        Ok(())
    }
}

impl<K: Datum, A: Datum, B: Datum, R: Datum> Operator for Side<K, A, B, R> {
    type In = StreamRecord<K, A>;
    type Out = Out<K, R>;

    fn open(&mut self, opening: &mut InitContext<'_>) -> Result<(), Error> {
        self.other = Some(Windows::open(opening, &self.plan.other, 0)?);
        self.clock = opening.join_clock(&self.plan.join);
        if let Some(waiting) = &self.plan.waiting {
            let store = opening.store(&waiting.name)?;
            // After a restart somebody may wait already.
            if let Some(entry) = opening.stores.scan(store, &Bytes::new(), None, Order::Ascending).next() {
                let (key, _) = entry.map_err(Error::State)?;
                let time = key.first_chunk::<8>().map_or(0, |time| i64::from_be_bytes(*time));
                opening.join_clocks[self.clock].1.first_waiting = time;
            }
            self.waiting = Some(store);
        }
        Ok(())
    }

    fn process(&mut self, context: &mut Context<'_, Self::Out>, record: Self::In) -> Result<(), Failure> {
        let time = record.timestamp;
        let stream_time = context.run.observe(self.clock, time);
        let (key, value) = match (&record.key, &record.value) {
            (Some(key), Some(value)) => (key, value),
            (None, Some(value)) if self.plan.outer => {
                let joined = self.join(None, Some(value), None)?;
                return context.forward(record.with_value(Some(joined)));
            }
            _ => {
                context.run.drop_record(DropReason::null(record.key.is_some()));
                return Ok(());
            }
        };
        if let (Some(store), Some(waiting)) = (self.waiting, &self.plan.waiting)
            && time == stream_time
        {
            self.send_unjoined(context, store, waiting, &record.headers)?;
        }
        let Some(other) = &self.other else { return Ok(()) };
        let (from, to) = self.span(time);
        let partners = other.of(&mut context.run.stores, key, from, to)?;
        let alone = partners.is_empty();
        // Only the records of an outer side wait.
        let waiting = self.plan.waiting.as_ref().filter(|_| !alone && self.plan.other_is_outer);
        let waiting_as = waiting.map(|waiting| encode(&waiting.this.keys, &waiting.name, key)).transpose()?;
        for (at, partner) in partners {
            if let (Some(store), Some(key)) = (self.waiting, &waiting_as) {
                let place = waiting_key(at, !self.plan.is_left, key);
                if context.run.stores.get(store, &place)?.is_some() {
                    context.run.put(store, &place, None)?;
                }
            }
            let joined = self.join(Some(key), Some(value), Some(&partner.value))?;
            let (key, headers) = (record.key.clone(), record.headers.clone());
            context.forward(Record { key, value: Some(joined), timestamp: time.max(at), headers })?;
        }
        if alone && to + self.plan.windows.grace < stream_time {
            // It may have had partners that have expired.
            context.run.drop_record(DropReason::Late);
        }
        if !alone || !self.plan.outer {
            return Ok(());
        }
        let (Some(store), Some(waiting), true) = (self.waiting, &self.plan.waiting, to >= stream_time) else {
            let joined = self.join(Some(key), Some(value), None)?;
            return context.forward(record.with_value(Some(joined)));
        };
        let clock = self.clock(context.run);
        clock.first_waiting = clock.first_waiting.min(time);
        let place = waiting_key(time, self.plan.is_left, &encode(&waiting.this.keys, &waiting.name, key)?);
        let before = context.run.stores.get(store, &place)?;
        let value = encode(&waiting.this.values, &waiting.name, value)?;
        context.run.put(store, &place, Some(add_to_list(before.as_ref(), self.plan.is_left, &value)))
    }

    fn catch_up(&mut self, context: &mut Context<'_, Self::Out>) -> Result<(), Failure> {
        let (Some(store), Some(waiting)) = (self.waiting, &self.plan.waiting) else { return Ok(()) };
        let clock = self.clock(context.run);
        if !clock.put_off {
            return Ok(());
        }
        clock.next_time = i64::MIN;
        self.send_unjoined(context, store, waiting, &Headers::default())
    }
}
