//! Aggregates over tumbling, hopping and sliding windows.

use super::{
    aggregate::Fold,
    table::{Getter, View},
};
use crate::{
    drops::DropReason,
    error::{Error, Failure, call},
    record::{Change, Datum, Headers, Record, StreamRecord, TableRecord},
    run::{Context, InitContext, NodeFactory, Operator, Run, factory},
    store::{
        ChangedAggregates, EncodedKey, FlushedEntry, Format, StoreId, StoreSpec, Stores, Suffix,
        ValueAndTimestamp, Windows, split_window_key,
    },
    time::windows::{SlidingWindows, TimeWindows, Window, Windowed},
};
use bytes::Bytes;
use std::{
    ops::RangeInclusive,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

/// When a windowed aggregate sends its results.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Emit {
    /// With every change.
    #[default]
    OnUpdate,
    /// Once, when no more records are taken in.
    OnClose,
}

/// A table whose keys are windows of a fixed size.
pub(crate) struct WindowedTable<K, A> {
    pub(crate) format: Format<K, A>,
    pub(crate) spec: StoreSpec,
    /// What lies between start and end of a window.
    pub(crate) size: i64,
    pub(crate) emit: Emit,
    pub(crate) old_values: AtomicBool,
}

impl<K: Datum, A: Datum> View<Windowed<K>, A> for WindowedTable<K, A> {
    fn stores(&self) -> Vec<String> {
        vec![self.spec.name.to_string()]
    }

    fn getter(&self, opening: &InitContext<'_>) -> Result<Box<dyn Getter<Windowed<K>, A>>, Error> {
        Ok(Box::new(Windows::open(opening, &self.format, self.size)?))
    }

    fn send_old_values(&self, _force: bool) -> bool {
        self.old_values.store(true, Ordering::Relaxed);
        true
    }
}

impl<K: Datum, A: Datum> Getter<Windowed<K>, A> for Windows<K, A> {
    fn get(&self, run: &Run, key: &Windowed<K>) -> Result<Option<ValueAndTimestamp<A>>, Failure> {
        self.get(&run.stores, &key.key, key.window.start)
    }

    fn identify(&self, key: &Windowed<K>) -> Result<Bytes, Failure> {
        Ok([&self.format.key(&key.key)?[..], &key.window.start.to_be_bytes()].concat().into())
    }

    fn is_pending(&self, run: &Run, _key: &Windowed<K>) -> Result<bool, Failure> {
        Ok(run.stores.is_cached(self.id))
    }
}

/// The store of a windowed aggregate, with what sends its results.
struct Output<K, A> {
    store: Windows<K, A>,
    cached: bool,
    old_values: bool,
    feeds_regroup: bool,
    closing: FinalResults,
}

/// Sends final results: with each commit, and before it not more often than the task's options say, by the wall clock.
pub(crate) struct FinalResults {
    emit: Emit,
    store: StoreId,
    next_time: i64,
    /// Whether windows may have closed since the last look.
    put_off: bool,
}

impl FinalResults {
    pub(crate) fn new(emit: Emit, store: StoreId, stores: &mut Stores) -> Result<Self, Error> {
        if emit == Emit::OnClose {
            stores.index(store)?;
        }
        Ok(Self { emit, store, next_time: 0, put_off: false })
    }

    /// Makes the next look due if one was put off. Returns whether that is so.
    pub(crate) fn hurry(&mut self) -> bool {
        if self.put_off {
            self.next_time = i64::MIN;
        }
        self.put_off
    }

    pub(crate) fn is_on(&self) -> bool {
        self.emit == Emit::OnClose
    }

    /// Up to where windows have been sent, if there may be new ones that end before `close`.
    pub(crate) fn due(&mut self, run: &Run, close: i64) -> Option<Option<i64>> {
        // Not just `wall_time < next_time`, as the clock may jump back.
        let rests =
            (self.next_time.saturating_sub(run.emit_interval)..self.next_time).contains(&run.wall_time);
        self.put_off = self.is_on() && rests;
        if !self.is_on() || rests {
            return None;
        }
        self.next_time = run.wall_time.saturating_add(run.emit_interval);
        let last = run.stores.mark(self.store);
        last.is_none_or(|last| last < close).then_some(last)
    }

    /// Notes that all windows that end before `close` have been sent.
    pub(crate) fn sent(&self, run: &mut Run, close: i64) {
        run.stores.set_mark(self.store, close);
    }
}

type Out<K, A> = TableRecord<Windowed<K>, A>;

/// The key and the aggregate of a final result, as bytes.
pub(super) fn stored<K: Datum, A: Datum>(
    format: &Format<K, A>,
    result: &Out<K, A>,
) -> Result<(Bytes, Option<Bytes>), Failure> {
    let value = result.value.new.as_ref().map(|value| format.value(value)).transpose()?;
    Ok((format.key(&result.key.key)?, value))
}

impl<K: Datum, A: Datum> Output<K, A> {
    fn open(opening: &mut InitContext<'_>, table: &WindowedTable<K, A>) -> Result<Self, Error> {
        let store = Windows::open(opening, &table.format, table.size)?;
        let closing = FinalResults::new(table.emit, store.id, opening.stores)?;
        // Final results are read from the store, so nobody waits for the cache.
        let cached = !closing.is_on() && opening.own(store.id);
        let old_values = table.old_values.load(Ordering::Relaxed);
        Ok(Self { store, cached, old_values, feeds_regroup: opening.plan.feeds_regroup, closing })
    }

    /// Writes the new aggregate of a window and sends it.
    fn put(
        &self,
        context: &mut Context<'_, Out<K, A>>,
        key: &EncodedKey<'_, K>,
        start: i64,
        old: Option<A>,
        new: Option<ValueAndTimestamp<A>>,
        record: (i64, &Headers),
    ) -> Result<(), Failure> {
        // Java sends the start as the old value of a new window. An aggregate behind it would subtract a row that never was.
        let is_new = self.feeds_regroup
            && !self.cached
            && self.store.read(&mut context.run.stores, key, start)?.is_none();
        let old = old.filter(|_| !is_new);
        let stamped =
            new.as_ref().map(|new| ValueAndTimestamp { value: &new.value, timestamp: new.timestamp });
        self.store.put(context.run, key, start, stamped)?;
        if self.cached || self.closing.is_on() {
            return Ok(());
        }
        let timestamp = new.as_ref().map_or(record.0, |new| new.timestamp);
        let value = Change::latest(new.map(|new| new.value), old.filter(|_| self.old_values));
        let key = Windowed { key: key.key.clone(), window: self.window(start) };
        context.forward(Record { key, value, timestamp, headers: record.1.clone() })
    }

    fn window(&self, start: i64) -> Window {
        Window { start, end: start.saturating_add(self.store.size) }
    }

    /// Sends the windows that start in a span of time. Those before it have been sent, perhaps by an earlier task.
    fn send_closed(
        &self,
        context: &mut Context<'_, Out<K, A>>,
        close: i64,
        starts: RangeInclusive<i64>,
        headers: &Headers,
    ) -> Result<(), Failure> {
        let closed = self.store.take_until(&mut context.run.stores, *starts.end())?;
        for (key, found) in closed.into_iter().filter(|(key, _)| starts.contains(&key.window.start)) {
            let value = Change::latest(Some(found.value), None);
            let record = Record { key, value, timestamp: found.timestamp, headers: headers.clone() };
            context.forward_stored(record, |record| stored(&self.store.format, record))?;
        }
        self.closing.sent(context.run, close);
        Ok(())
    }

    fn flushed(&self, context: &mut Context<'_, Out<K, A>>, entry: FlushedEntry) -> Result<(), Failure> {
        let format = &self.store.format;
        let Some((key, start)) = split_window_key(&entry.key) else { return Ok(()) };
        let new = entry.new.map(|new| format.read_stamped(&new)).transpose()?;
        let old = entry.old.filter(|_| self.old_values).map(|old| format.read_stamped(&old)).transpose()?;
        let timestamp = new.as_ref().map_or(entry.timestamp, |new| new.timestamp);
        let value = Change::latest(new.map(|new| new.value), old.map(|old| old.value));
        let key = Windowed { key: format.read_key(&key)?, window: self.window(start) };
        context.forward(Record { key, value, timestamp, headers: entry.headers })
    }
}

struct TimeWindowed<K, V, A> {
    windows: TimeWindows,
    table: Arc<WindowedTable<K, A>>,
    fold: Arc<dyn Fold<K, V, A>>,
    output: Option<Output<K, A>>,
    changed: Option<ChangedAggregates<A>>,
    /// Largest timestamp that the operators of the store had seen at this one's last record.
    observed: i64,
    clock: usize,
}

/// Aggregates over tumbling or hopping windows. Only a null key skips a record.
pub(crate) fn time_windowed<K: Datum, V: Datum, A: Datum>(
    windows: TimeWindows,
    table: Arc<WindowedTable<K, A>>,
    fold: Arc<dyn Fold<K, V, A>>,
) -> NodeFactory {
    factory(move || TimeWindowed {
        windows,
        changed: None,
        table: Arc::clone(&table),
        fold: Arc::clone(&fold),
        output: None,
        observed: -1,
        clock: 0,
    })
}

impl<K: Datum, V: Datum, A: Datum> TimeWindowed<K, V, A> {
    fn send_closed(
        &mut self,
        context: &mut Context<'_, Out<K, A>>,
        close: i64,
        headers: &Headers,
    ) -> Result<(), Failure> {
        let Some(output) = &mut self.output else { return Ok(()) };
        let Some(last) = output.closing.due(context.run, close) else { return Ok(()) };
        let size = self.windows.size;
        let to = close - size;
        if to < 0 {
            return Ok(());
        }
        // No window closes between the two times.
        if last.is_some_and(|last| self.windows.starts(to).eq(self.windows.starts((last - size).max(0)))) {
            return Ok(());
        }
        let from = last.map_or(0, |last| last - size + 1);
        output.send_closed(context, close, from..=to, headers)
    }
}

impl<K: Datum, V: Datum, A: Datum> Operator for TimeWindowed<K, V, A> {
    type In = StreamRecord<K, V>;
    type Out = Out<K, A>;

    fn open(&mut self, opening: &mut InitContext<'_>) -> Result<(), Error> {
        self.clock = opening.join_clock(&self.table.spec.name);
        let output = Output::open(opening, &self.table)?;
        let changed = ChangedAggregates::open(opening, output.store.id, &self.table.format);
        (self.changed, self.output) = (changed.filter(|_| output.cached), Some(output));
        Ok(())
    }

    fn write_back(&mut self, run: &mut Run) -> Result<(), Failure> {
        self.changed.as_mut().map_or(Ok(()), |changed| changed.write_back(run, &self.table.format))
    }

    fn process(&mut self, context: &mut Context<'_, Self::Out>, record: Self::In) -> Result<(), Failure> {
        let Record { key: Some(key), value, timestamp, headers } = record else {
            context.run.drop_record(DropReason::NullKey);
            return Ok(());
        };
        self.observed = context.run.observe(self.clock, timestamp);
        let close = self.observed - self.windows.grace;
        let Some(output) = &self.output else { return Ok(()) };
        let keyed = output.store.format.keyed(&key)?;
        let (fold, mut index) = (&self.fold, None);
        for start in self.windows.starts(timestamp) {
            if start + self.windows.size <= close {
                context.run.drop_record(DropReason::Late);
                continue;
            }
            let suffix = Suffix::window(start, 0);
            let mut changed = self.changed.as_mut().map(|changed| {
                (*index.get_or_insert_with(|| changed.index(context.run, &keyed.bytes)), changed)
            });
            if let (Some((index, changed)), Some(value)) = (&mut changed, &value)
                && changed
                    .update(context.run, (*index, suffix), timestamp, |old| fold.add_to(&key, value, old))?
            {
                continue;
            }
            let found = match changed.as_ref().and_then(|(index, changed)| changed.get(*index, suffix)) {
                Some(found) => Some(found.clone()),
                None => output.store.read(&mut context.run.stores, &keyed, start)?,
            };
            let (old, time) = match found {
                Some(old) => (Some(old.value), timestamp.max(old.timestamp)),
                None => (call(|| fold.start())?, timestamp),
            };
            let sent = old.as_ref().filter(|_| !output.cached).cloned();
            let new = call(|| match value.clone() {
                Some(value) => Some(fold.add(&key, value, old)),
                None => fold.add_null(old),
            })?;
            match (new.map(|value| ValueAndTimestamp { value, timestamp: time }), changed) {
                (Some(new), Some((index, changed))) => changed.put(context.run, index, suffix, new),
                (new, _) => output.put(context, &keyed, start, sent, new, (timestamp, &headers))?,
            }
        }
        self.send_closed(context, close, &headers)
    }

    fn flushed(&mut self, context: &mut Context<'_, Self::Out>, entry: FlushedEntry) -> Result<(), Failure> {
        self.output.iter().try_for_each(|output| output.flushed(context, entry.clone()))
    }

    fn catch_up(&mut self, context: &mut Context<'_, Self::Out>) -> Result<(), Failure> {
        if !self.output.as_mut().is_some_and(|output| output.closing.hurry()) {
            return Ok(());
        }
        self.send_closed(context, self.observed - self.windows.grace, &Headers::default())
    }
}

/// Sliding windows: one ends at each record, and one begins right behind it if others follow within the time difference.
struct Sliding<K, V, A> {
    windows: SlidingWindows,
    table: Arc<WindowedTable<K, A>>,
    fold: Arc<dyn Fold<K, V, A>>,
    output: Option<Output<K, A>>,
    observed: i64,
    clock: usize,
}

/// Aggregates over sliding windows. A null key or value skips a record.
pub(crate) fn sliding<K: Datum, V: Datum, A: Datum>(
    windows: SlidingWindows,
    table: Arc<WindowedTable<K, A>>,
    fold: Arc<dyn Fold<K, V, A>>,
) -> NodeFactory {
    factory(move || Sliding {
        windows,
        table: Arc::clone(&table),
        fold: Arc::clone(&fold),
        output: None,
        observed: -1,
        clock: 0,
    })
}

/// The record at hand, while its windows are looked for.
struct CurrentRecord<'a, K, V> {
    key: EncodedKey<'a, K>,
    value: &'a V,
    timestamp: i64,
    headers: &'a Headers,
    /// Windows that end before this take nothing in.
    close: i64,
}

/// What the windows around a record tell.
struct Neighbours<A> {
    starts: Vec<i64>,
    /// The window before the record's own one.
    left: Option<ValueAndTimestamp<A>>,
    /// The first window that holds records behind this one.
    right: Option<ValueAndTimestamp<A>>,
    left_exists: bool,
    right_exists: bool,
    /// Time of the record before.
    previous: Option<i64>,
}

impl<A> Default for Neighbours<A> {
    fn default() -> Self {
        Self {
            starts: Vec::new(),
            left: None,
            right: None,
            left_exists: false,
            right_exists: false,
            previous: None,
        }
    }
}

impl<K: Datum, V: Datum, A: Datum> Sliding<K, V, A> {
    /// Takes the record into a window that has this aggregate.
    fn update(
        &self,
        context: &mut Context<'_, Out<K, A>>,
        record: &CurrentRecord<'_, K, V>,
        start: i64,
        old: Option<ValueAndTimestamp<A>>,
    ) -> Result<(), Failure> {
        let Some(output) = &self.output else { return Ok(()) };
        if start + self.windows.difference < record.close {
            context.run.drop_record(DropReason::Late);
            return Ok(());
        }
        let timestamp = old.as_ref().map_or(record.timestamp, |old| record.timestamp.max(old.timestamp));
        let old = old.map(|old| old.value);
        let new = call(|| self.fold.add(record.key.key, record.value.clone(), old.clone()))?;
        let new = Some(ValueAndTimestamp { value: new, timestamp });
        output.put(context, &record.key, start, old, new, (record.timestamp, record.headers))
    }

    fn empty(&self, timestamp: i64) -> Result<Option<ValueAndTimestamp<A>>, Failure> {
        Ok(call(|| self.fold.start())?.map(|value| ValueAndTimestamp { value, timestamp }))
    }

    /// Makes the window behind the record, if it would not be empty.
    fn make_right(
        &self,
        context: &mut Context<'_, Out<K, A>>,
        record: &CurrentRecord<'_, K, V>,
        around: Neighbours<A>,
    ) -> Result<(), Failure> {
        let right = around.right.filter(|right| !around.right_exists && right.timestamp > record.timestamp);
        let (Some(right), Some(output)) = (right, &self.output) else { return Ok(()) };
        let start = record.timestamp + 1;
        output.put(context, &record.key, start, None, Some(right), (record.timestamp, record.headers))
    }

    fn process_record(
        &self,
        context: &mut Context<'_, Out<K, A>>,
        record: &CurrentRecord<'_, K, V>,
    ) -> Result<(), Failure> {
        let (time, difference) = (record.timestamp, self.windows.difference);
        let Some(output) = &self.output else { return Ok(()) };
        let from = (time - 2 * difference).max(0);
        let mut around = Neighbours::default();
        let found = output.store.of(&mut context.run.stores, record.key.key, from, time + 1)?;
        for (start, window) in found.into_iter().rev() {
            around.starts.push(start);
            let end = start + difference;
            let newest = window.timestamp;
            if start == time + 1 {
                around.right_exists = true;
            } else if end > time {
                around.right.get_or_insert_with(|| window.clone());
                self.update(context, record, start, Some(window))?;
            } else if end == time {
                around.left_exists = true;
                self.update(context, record, start, Some(window))?;
                if newest >= time {
                    // Another record has the same time, so all windows exist.
                    return Ok(());
                }
                around.previous = Some(newest);
            } else {
                around.previous = Some(newest);
                around.left = Some(window);
                break;
            }
        }
        if let Some(start) = around.previous.map(|previous| previous + 1)
            && !around.starts.contains(&start)
            && start + difference >= time
        {
            self.update(context, record, start, self.empty(time)?)?;
        }
        if !around.left_exists {
            let reaches_back = around.previous.is_some_and(|previous| time - difference <= previous);
            let left = around.left.take().filter(|_| reaches_back);
            let old = match left {
                Some(left) => Some(ValueAndTimestamp { value: left.value, timestamp: time }),
                None => self.empty(time)?,
            };
            self.update(context, record, time - difference, old)?;
        }
        self.make_right(context, record, around)
    }

    /// A record before the first full time difference. Its own window begins at 0, as there is no time before.
    fn process_early(
        &self,
        context: &mut Context<'_, Out<K, A>>,
        record: &CurrentRecord<'_, K, V>,
    ) -> Result<(), Failure> {
        let time = record.timestamp;
        let Some(output) = &self.output else { return Ok(()) };
        let mut around = Neighbours::default();
        let mut first = None;
        for (start, window) in output.store.of(&mut context.run.stores, record.key.key, 0, time + 1)? {
            around.starts.push(start);
            if start == 0 {
                around.previous = (window.timestamp < time).then_some(window.timestamp);
                first = Some(window);
            } else if start <= time {
                around.right = Some(window.clone());
                self.update(context, record, start, Some(window))?;
            } else {
                around.right_exists = true;
            }
        }
        if around.right.is_none() {
            around.right = first.clone().filter(|first| first.timestamp > time);
        }
        let missing =
            around.previous.map(|previous| previous + 1).filter(|start| !around.starts.contains(start));
        self.make_right(context, record, around)?;
        if let Some(start) = missing {
            self.update(context, record, start, self.empty(time)?)?;
        }
        let old = match first {
            Some(first) => Some(first),
            None => self.empty(time)?,
        };
        self.update(context, record, 0, old)
    }
}

impl<K: Datum, V: Datum, A: Datum> Sliding<K, V, A> {
    fn send_closed(
        &mut self,
        context: &mut Context<'_, Out<K, A>>,
        close: i64,
        headers: &Headers,
    ) -> Result<(), Failure> {
        let Some(output) = &mut self.output else { return Ok(()) };
        let Some(last) = output.closing.due(context.run, close) else { return Ok(()) };
        let difference = self.windows.difference;
        let to = close - difference - 1;
        if to < 0 {
            return Ok(());
        }
        let from = last.map_or(0, |last| last - difference);
        output.send_closed(context, close, from..=to, headers)
    }
}

impl<K: Datum, V: Datum, A: Datum> Operator for Sliding<K, V, A> {
    type In = StreamRecord<K, V>;
    type Out = Out<K, A>;

    fn open(&mut self, opening: &mut InitContext<'_>) -> Result<(), Error> {
        self.clock = opening.join_clock(&self.table.spec.name);
        self.output = Some(Output::open(opening, &self.table)?);
        Ok(())
    }

    fn process(&mut self, context: &mut Context<'_, Self::Out>, record: Self::In) -> Result<(), Failure> {
        let has_key = record.key.is_some();
        let Record { key: Some(key), value: Some(value), timestamp, headers } = record else {
            context.run.drop_record(DropReason::null(has_key));
            return Ok(());
        };
        self.observed = context.run.observe(self.clock, timestamp);
        let difference = self.windows.difference;
        let close = self.observed - self.windows.grace;
        if timestamp + difference < close {
            context.run.drop_record(DropReason::Late);
            return Ok(());
        }
        let Some(output) = &self.output else { return Ok(()) };
        let arriving = CurrentRecord {
            key: output.store.format.keyed(&key)?,
            value: &value,
            timestamp,
            headers: &headers,
            close,
        };
        if timestamp < difference {
            return self.process_early(context, &arriving);
        }
        self.process_record(context, &arriving)?;
        self.send_closed(context, close, &headers)
    }

    fn flushed(&mut self, context: &mut Context<'_, Self::Out>, entry: FlushedEntry) -> Result<(), Failure> {
        self.output.iter().try_for_each(|output| output.flushed(context, entry.clone()))
    }

    fn catch_up(&mut self, context: &mut Context<'_, Self::Out>) -> Result<(), Failure> {
        if !self.output.as_mut().is_some_and(|output| output.closing.hurry()) {
            return Ok(());
        }
        self.send_closed(context, self.observed - self.windows.grace, &Headers::default())
    }
}
