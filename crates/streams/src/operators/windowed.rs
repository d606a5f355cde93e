//! Aggregates over tumbling and hopping windows, and what all windowed aggregates share.

use super::{
    aggregate::Fold,
    multisets::Spiller,
    table::{Getter, View},
};
use crate::{
    model::{
        drops::DropReason,
        error::{Error, Failure, call},
        record::{Change, Datum, Headers, Record, StreamRecord, TableRecord},
        windows::{TimeWindows, Window, Windowed},
    },
    processing::{
        aggregate_cache::{ChangedAggregates, Combine},
        engine::{
            ClockId, ClockKind, Context, EmitThrottle, Engine, InitContext, NodeFactory, Operator,
            factory,
        },
        typed_stores::Windows,
    },
    state::store::{
        EncodedKey, FlushedEntry, Format, StoreId, StoreSpec, Stores, Suffix, ValueAndTimestamp,
        split_window_key,
    },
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

    fn getter(&self, init: &InitContext<'_>) -> Result<Box<dyn Getter<Windowed<K>, A>>, Error> {
        Ok(Box::new(Windows::open(init, &self.format, self.size)?))
    }

    fn send_old_values(&self, _force: bool) -> bool {
        self.old_values.store(true, Ordering::Relaxed);
        true
    }
}

impl<K: Datum, A: Datum> Getter<Windowed<K>, A> for Windows<K, A> {
    fn get(
        &self,
        engine: &Engine,
        key: &Windowed<K>,
    ) -> Result<Option<ValueAndTimestamp<A>>, Failure> {
        self.get(&engine.stores, &key.key, key.window.start)
    }

    fn identify(&self, key: &Windowed<K>) -> Result<Bytes, Failure> {
        Ok([
            &self.format.key(&key.key)?[..],
            &key.window.start.to_be_bytes(),
        ]
        .concat()
        .into())
    }

    fn is_pending(&self, engine: &Engine, _key: &Windowed<K>) -> Result<bool, Failure> {
        Ok(engine.stores.is_cached(self.id))
    }
}

/// The store of a windowed aggregate, with what sends its results.
pub(super) struct Output<K, A> {
    pub(super) store: Windows<K, A>,
    cached: bool,
    old_values: bool,
    feeds_regroup: bool,
    pub(super) closing: FinalResults,
    pub(super) clock: ClockId,
}

/// Sends final results: with each commit, and before it not more often than the task's options say,
/// by the wall clock.
pub(crate) struct FinalResults {
    emit: Emit,
    store: StoreId,
    pub(super) throttle: EmitThrottle,
}

impl FinalResults {
    pub(crate) fn new(emit: Emit, store: StoreId, stores: &mut Stores) -> Result<Self, Error> {
        if emit == Emit::OnClose {
            stores.index(store)?;
        }
        Ok(Self {
            emit,
            store,
            throttle: EmitThrottle::default(),
        })
    }

    pub(crate) fn is_on(&self) -> bool {
        self.emit == Emit::OnClose
    }

    /// Up to where windows have been sent, if there may be new ones that end before `close`.
    pub(crate) fn due(&mut self, engine: &Engine, close: i64) -> Option<Option<i64>> {
        if !self.is_on()
            || !self
                .throttle
                .admit(engine.clocks.wall_time, engine.clocks.emit_interval)
        {
            return None;
        }
        let last = engine.stores.operator_state(self.store);
        last.is_none_or(|last| last < close).then_some(last)
    }

    /// Tells a clock of the first window that is not sent. `first_open` is the least time that it
    /// can have in the store.
    pub(crate) fn note_pending(&mut self, engine: &mut Engine, clock: ClockId, first_open: i64) {
        self.throttle = EmitThrottle::default();
        engine.clocks.get(clock).pending = engine
            .stores
            .first_indexed(self.store, first_open)
            .unwrap_or(i64::MAX);
    }

    /// Notes that all windows that end before `close` have been sent.
    pub(crate) fn sent(&self, engine: &mut Engine, close: i64) {
        engine.stores.set_operator_state(self.store, close);
    }
}

pub(super) type Out<K, A> = TableRecord<Windowed<K>, A>;

/// The key and the aggregate of a final result, as bytes.
pub(super) fn stored<K: Datum, A: Datum>(
    format: &Format<K, A>,
    result: &Out<K, A>,
) -> Result<(Bytes, Option<Bytes>), Failure> {
    let value = result
        .value
        .new
        .as_ref()
        .map(|value| format.value(value))
        .transpose()?;
    Ok((format.key(&result.key.key)?, value))
}

impl<K: Datum, A: Datum> Output<K, A> {
    pub(super) fn open(
        init: &mut InitContext<'_>,
        table: &WindowedTable<K, A>,
    ) -> Result<Self, Error> {
        let store = Windows::open(init, &table.format, table.size)?;
        let closing = FinalResults::new(table.emit, store.id, init.stores)?;
        // Final results are read from the store, so nobody waits for the cache.
        let cached = !closing.is_on() && init.own(store.id);
        let old_values = table.old_values.load(Ordering::Relaxed);
        let clock = init.clock(&table.spec.name, ClockKind::Windows);
        Ok(Self {
            clock,
            store,
            cached,
            old_values,
            feeds_regroup: init.traits.feeds_regroup,
            closing,
        })
    }

    /// Writes the new aggregate of a window and sends it.
    pub(super) fn put(
        &self,
        context: &mut Context<'_, Out<K, A>>,
        key: &EncodedKey<'_, K>,
        start: i64,
        old: Option<A>,
        new: Option<ValueAndTimestamp<A>>,
        record: (i64, &Headers),
    ) -> Result<(), Failure> {
        // Java sends the start as the old value of a new window. An aggregate behind it would
        // subtract a row that never was.
        let is_new = self.feeds_regroup
            && !self.cached
            && self
                .store
                .read(&mut context.engine.stores, key, start)?
                .is_none();
        let old = old.filter(|_| !is_new);
        let stamped = new.as_ref().map(|new| ValueAndTimestamp {
            value: &new.value,
            timestamp: new.timestamp,
        });
        self.store.put(context.engine, key, start, stamped)?;
        if self.cached || self.closing.is_on() {
            return Ok(());
        }

        let timestamp = new.as_ref().map_or(record.0, |new| new.timestamp);
        let value = Change::latest(new.map(|new| new.value), old.filter(|_| self.old_values));
        let key = Windowed {
            key: key.key.clone(),
            window: self.window(start),
        };
        context.forward(Record {
            key,
            value,
            timestamp,
            headers: record.1.clone(),
        })
    }

    fn window(&self, start: i64) -> Window {
        Window {
            start,
            end: start.saturating_add(self.store.size),
        }
    }

    /// Sends the windows that start in a span of time. Those before it have been sent, perhaps by
    /// an earlier task.
    pub(super) fn send_closed(
        &self,
        context: &mut Context<'_, Out<K, A>>,
        close: i64,
        starts: RangeInclusive<i64>,
        headers: &Headers,
    ) -> Result<(), Failure> {
        let closed = self
            .store
            .take_until(&mut context.engine.stores, *starts.end())?;
        for (key, found) in closed
            .into_iter()
            .filter(|(key, _)| starts.contains(&key.window.start))
        {
            let value = Change::latest(Some(found.value), None);
            let record = Record {
                key,
                value,
                timestamp: found.timestamp,
                headers: headers.clone(),
            };
            context.forward_stored(record, |record| stored(&self.store.format, record))?;
        }

        self.closing.sent(context.engine, close);
        Ok(())
    }

    pub(super) fn flushed(
        &self,
        context: &mut Context<'_, Out<K, A>>,
        entry: FlushedEntry,
    ) -> Result<(), Failure> {
        let format = &self.store.format;
        let Some((key, start)) = split_window_key(&entry.key) else {
            return Ok(());
        };
        let (value, timestamp) = format.read_change(&entry, self.old_values)?;
        let key = Windowed {
            key: format.read_key(&key)?,
            window: self.window(start),
        };
        context.forward(Record {
            key,
            value,
            timestamp,
            headers: entry.headers,
        })
    }
}

struct TimeWindowed<K, V, A> {
    windows: TimeWindows,
    fold: Arc<dyn Fold<K, V, A>>,
    output: Output<K, A>,
    changed: Option<ChangedAggregates<A>>,
    spiller: Option<Spiller<A>>,
    /// Set if records are aggregated in slices.
    combine: Option<Combine<A>>,
    key_buffer: Vec<u8>,
}

/// Aggregates over tumbling or hopping windows. Only a null key skips a record.
pub(crate) fn time_windowed<K: Datum, V: Datum, A: Datum>(
    windows: TimeWindows,
    table: Arc<WindowedTable<K, A>>,
    fold: Arc<dyn Fold<K, V, A>>,
    combine: Option<Combine<A>>,
) -> NodeFactory {
    factory(move |init| {
        let output = Output::open(init, &table)?;
        let changed =
            ChangedAggregates::open(init, output.store.id, &table.format).filter(|_| output.cached);
        let spiller = fold.spiller(init)?;
        let combine = combine
            .clone()
            .filter(|_| spiller.is_none() && windows.advance < windows.size);
        Ok(TimeWindowed {
            windows,
            fold: Arc::clone(&fold),
            output,
            changed,
            spiller,
            combine,
            key_buffer: Vec::new(),
        })
    })
}

impl<K: Datum, V: Datum, A: Datum> TimeWindowed<K, V, A> {
    fn send_closed(
        &mut self,
        context: &mut Context<'_, Out<K, A>>,
        close: i64,
        headers: &Headers,
    ) -> Result<(), Failure> {
        let Some(last) = self.output.closing.due(context.engine, close) else {
            return Ok(());
        };
        let size = self.windows.size;
        let to = close - size;
        if to < 0 {
            return Ok(());
        }

        // No window closes between the two times.
        if last.is_some_and(|last| {
            self.windows
                .starts(to)
                .eq(self.windows.starts((last - size).max(0)))
        }) {
            return Ok(());
        }

        let from = last.map_or(0, |last| last - size + 1);
        self.output.send_closed(context, close, from..=to, headers)
    }
}

impl<K: Datum, V: Datum, A: Datum> Operator for TimeWindowed<K, V, A> {
    type In = StreamRecord<K, V>;
    type Out = Out<K, A>;

    fn write_back(&mut self, engine: &mut Engine) -> Result<(), Failure> {
        let Some(changed) = &mut self.changed else {
            return Ok(());
        };
        if let Some(combine) = &self.combine {
            changed.close_slices(engine, combine)?;
        }
        changed.write_back(engine, &self.output.store.format)
    }

    fn process(
        &mut self,
        context: &mut Context<'_, Self::Out>,
        record: Self::In,
    ) -> Result<(), Failure> {
        let Record {
            key: Some(key),
            value,
            timestamp,
            headers,
        } = record
        else {
            context.engine.drop_record(DropReason::NullKey);
            return Ok(());
        };

        let watermark = context
            .engine
            .observe_for_lateness(self.output.clock, timestamp);
        let close = context.engine.clocks.get(self.output.clock).stream_time - self.windows.grace;
        let mut is_late = false;
        let keyed = self
            .output
            .store
            .format
            .keyed_in(&key, &mut self.key_buffer)?;
        let fold = &self.fold;
        let mut index = None;
        let mut slice = None;

        if let (Some(changed), Some(combine)) = (&mut self.changed, &self.combine)
            && let starts = self.windows.first_and_last_start(timestamp)
            && let last_closed = watermark - self.windows.grace - self.windows.size
            && starts.1 > last_closed
        {
            let index = *index.insert(changed.index(context.engine, &keyed.bytes));
            if let Some(value) = value.as_ref().filter(|_| starts.0 > last_closed) {
                let first = || fold.add(&key, value.clone(), None);
                if changed.add_to_slice(context.engine, (index, starts), first, |old| {
                    fold.add_to(&key, value, old);
                })? {
                    return Ok(());
                }
                slice = Some((index, starts));
            }
            changed.close_slice(context.engine, index, combine)?;
        }

        for start in self.windows.starts(timestamp) {
            if start + self.windows.size <= watermark - self.windows.grace {
                // Each window counts, as in Kafka Streams, but the policy decides once.
                if std::mem::replace(&mut is_late, true) {
                    context.engine.drop_record(DropReason::Late);
                } else {
                    context.engine.drop_late(watermark)?;
                }
                continue;
            }

            let suffix = Suffix::window(start, 0);
            let mut changed = self.changed.as_mut().map(|changed| {
                (
                    *index.get_or_insert_with(|| changed.index(context.engine, &keyed.bytes)),
                    changed,
                )
            });

            if let (Some((index, changed)), Some(value)) = (&mut changed, &value)
                && changed.update(context.engine, (*index, suffix), timestamp, |old| {
                    fold.add_to(&key, value, old);
                })?
            {
                if let Some(spiller) = &mut self.spiller {
                    spiller.spill(
                        context.engine,
                        &keyed.bytes,
                        Some((start + self.windows.size, close)),
                        changed.get_mut(*index, suffix),
                    )?;
                }
                continue;
            }

            let found = match changed
                .as_ref()
                .and_then(|(index, changed)| changed.get(*index, suffix))
            {
                Some(found) => Some(found.clone()),
                None => self
                    .output
                    .store
                    .read(&mut context.engine.stores, &keyed, start)?,
            };

            let (old, time) = match found {
                Some(old) => (Some(old.value), timestamp.max(old.timestamp)),
                None => (call(|| fold.start())?, timestamp),
            };
            let sent = old.as_ref().filter(|_| !self.output.cached).cloned();
            let mut new = fold.add_nullable(&key, value.clone(), old)?;

            if let Some(spiller) = &mut self.spiller {
                spiller.spill(
                    context.engine,
                    &keyed.bytes,
                    Some((start + self.windows.size, close)),
                    new.as_mut(),
                )?;
            }

            match (
                new.map(|value| ValueAndTimestamp {
                    value,
                    timestamp: time,
                }),
                changed,
            ) {
                (Some(new), Some((index, changed))) => {
                    changed.put(context.engine, index, suffix, new);
                }
                (new, _) => {
                    self.output
                        .put(context, &keyed, start, sent, new, (timestamp, &headers))?;
                }
            }
        }

        if let (Some(changed), Some((index, starts))) = (&mut self.changed, slice) {
            changed.open_slice(index, starts);
        }
        if self.output.closing.is_on() {
            self.send_closed(context, close, &headers)
        } else {
            Ok(())
        }
    }

    fn flushed(
        &mut self,
        context: &mut Context<'_, Self::Out>,
        entry: FlushedEntry,
    ) -> Result<(), Failure> {
        self.output.flushed(context, entry)
    }

    fn close_windows(&mut self, context: &mut Context<'_, Self::Out>) -> Result<(), Failure> {
        let close = context.engine.clocks.get(self.output.clock).stream_time - self.windows.grace;
        self.output.closing.throttle = EmitThrottle::default();
        self.send_closed(context, close, &Headers::default())?;
        self.output.closing.note_pending(
            context.engine,
            self.output.clock,
            close - self.windows.size + 1,
        );
        Ok(())
    }

    fn emit_deferred(&mut self, context: &mut Context<'_, Self::Out>) -> Result<(), Failure> {
        if !self.output.closing.throttle.admit_deferred() {
            return Ok(());
        }
        let close = context.engine.clocks.get(self.output.clock).stream_time - self.windows.grace;
        self.send_closed(context, close, &Headers::default())
    }
}
