//! Aggregates over sessions: records of a key that follow each other within a gap.

use super::{
    aggregate::Fold,
    multisets::Spiller,
    table::{Getter, View},
    windowed::{Emit, FinalResults, stored},
};
use crate::{
    model::{
        drops::DropReason,
        error::{Error, Failure, call},
        record::{Change, Datum, Headers, Record, StreamRecord, TableRecord},
        windows::{SessionWindows, Window, Windowed, session_key, split_session_key},
    },
    processing::{
        aggregate_cache::ChangedAggregates,
        engine::{
            ClockId, ClockKind, Context, EmitThrottle, Engine, InitContext, NodeFactory, Operator,
            factory,
        },
        typed_stores::Sessions,
    },
    state::store::{FlushedEntry, Format, StoreSpec, Suffix, ValueAndTimestamp},
};
use bytes::Bytes;
use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

/// A table whose keys are sessions.
pub(crate) struct SessionTable<K, A> {
    pub(crate) format: Format<K, A>,
    pub(crate) spec: StoreSpec,
    pub(crate) emit: Emit,
    pub(crate) old_values: AtomicBool,
}

impl<K: Datum, A: Datum> View<Windowed<K>, A> for SessionTable<K, A> {
    fn stores(&self) -> Vec<String> {
        vec![self.spec.name.to_string()]
    }

    fn getter(&self, init: &InitContext<'_>) -> Result<Box<dyn Getter<Windowed<K>, A>>, Error> {
        Ok(Box::new(Sessions::open(init, &self.format)?))
    }

    fn send_old_values(&self, _force: bool) -> bool {
        self.old_values.store(true, Ordering::Relaxed);
        true
    }
}

impl<K: Datum, A: Datum> Getter<Windowed<K>, A> for Sessions<K, A> {
    fn get(
        &self,
        engine: &Engine,
        key: &Windowed<K>,
    ) -> Result<Option<ValueAndTimestamp<A>>, Failure> {
        let value = self.get(&engine.stores, &key.key, key.window)?;
        Ok(value.map(|value| ValueAndTimestamp {
            value,
            timestamp: key.window.end,
        }))
    }

    fn identify(&self, key: &Windowed<K>) -> Result<Bytes, Failure> {
        Ok(session_key(
            &self.format.key(&key.key)?,
            key.window.start,
            key.window.end,
        ))
    }

    fn is_pending(&self, engine: &Engine, _key: &Windowed<K>) -> Result<bool, Failure> {
        Ok(engine.stores.is_cached(self.id))
    }
}

/// Makes one aggregate of two sessions that have become one. The first may be new.
pub(crate) type Merge<K, A> = Arc<dyn Fn(&K, Option<A>, A) -> A + Send + Sync>;

struct SessionAggregate<K, V, A> {
    windows: SessionWindows,
    fold: Arc<dyn Fold<K, V, A>>,
    merge: Merge<K, A>,
    store: Sessions<K, A>,
    /// A session is either here or in the store.
    changed: Option<ChangedAggregates<A>>,
    spiller: Option<Spiller<A>>,
    closing: FinalResults,
    cached: bool,
    old_values: bool,
    feeds_regroup: bool,
    clock: ClockId,
    /// Whether a session that only grows stays where it is.
    extends_in_place: bool,
    key_buffer: Vec<u8>,
}

/// Aggregates over sessions. Only a null key skips a record.
pub(crate) fn sessions<K: Datum, V: Datum, A: Datum>(
    windows: SessionWindows,
    table: Arc<SessionTable<K, A>>,
    fold: Arc<dyn Fold<K, V, A>>,
    merge: Merge<K, A>,
) -> NodeFactory {
    factory(move |init| {
        let store = Sessions::open(init, &table.format)?;
        let closing = FinalResults::new(table.emit, store.id, init.stores)?;
        let cached = !closing.is_on() && init.own(store.id);
        if !windows.may_reopen {
            init.stores.read_oldest(store.id);
        }

        Ok(SessionAggregate {
            windows,
            fold: Arc::clone(&fold),
            spiller: fold.spiller(init)?,
            merge: Arc::clone(&merge),
            extends_in_place: fold.is_in_place(),
            key_buffer: Vec::new(),
            changed: ChangedAggregates::open(init, store.id, &store.format).filter(|_| cached),
            store,
            closing,
            cached,
            old_values: table.old_values.load(Ordering::Relaxed),
            feeds_regroup: init.traits.feeds_regroup,
            clock: init.clock(&table.spec.name, ClockKind::Windows),
        })
    })
}

type Out<K, A> = TableRecord<Windowed<K>, A>;

impl<K: Datum, V: Datum, A: Datum> SessionAggregate<K, V, A> {
    /// Sends what became of a session. Its time is the session's end.
    fn update(
        &self,
        context: &mut Context<'_, Out<K, A>>,
        key: Windowed<K>,
        old: Option<A>,
        new: Option<A>,
    ) -> Result<(), Failure> {
        if self.cached || self.closing.is_on() {
            return Ok(());
        }
        let timestamp = key.window.end;
        let value = Change::latest(new, old.filter(|_| self.old_values));
        context.forward(Record {
            key,
            value,
            timestamp,
            headers: Headers::default(),
        })
    }

    fn send_closed(
        &mut self,
        context: &mut Context<'_, Out<K, A>>,
        close: i64,
        headers: &Headers,
    ) -> Result<(), Failure> {
        let Self { store, closing, .. } = self;
        let Some(last) = closing.due(context.engine, close) else {
            return Ok(());
        };

        let to = close - 1;
        let from = last.unwrap_or(0).max(0);
        if to < from {
            return Ok(());
        }

        // Sessions before these have been sent, perhaps by an earlier task.
        let closed = store.take_until(&mut context.engine.stores, to)?;
        for (key, found) in closed.into_iter().filter(|(key, _)| key.window.end >= from) {
            let timestamp = key.window.end;
            let headers = headers.clone();
            let record = Record {
                key,
                value: Change::latest(Some(found), None),
                timestamp,
                headers,
            };
            context.forward_stored(record, |record| stored(&store.format, record))?;
        }

        closing.sent(context.engine, close);
        Ok(())
    }
}

impl<K: Datum, V: Datum, A: Datum> Operator for SessionAggregate<K, V, A> {
    type In = StreamRecord<K, V>;
    type Out = Out<K, A>;

    fn write_back(&mut self, engine: &mut Engine) -> Result<(), Failure> {
        self.changed.as_mut().map_or(Ok(()), |changed| {
            changed.write_back(engine, &self.store.format)
        })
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

        let store = &self.store;
        let SessionWindows {
            gap,
            grace,
            may_reopen,
        } = self.windows;
        let watermark = context.engine.observe_for_lateness(self.clock, timestamp);
        let close = context.engine.clocks.get(self.clock).stream_time - grace - gap;
        let first_open = watermark - grace - gap;
        let mut key_buffer = std::mem::take(&mut self.key_buffer);
        let keyed = store.format.keyed_in(&key, &mut key_buffer)?;
        let mut changed = self
            .changed
            .as_mut()
            .map(|changed| (changed.index(context.engine, &keyed.bytes), changed));

        if self.extends_in_place
            && let (Some((index, changed)), Some(value)) = (&mut changed, &value)
            && changed.extend_session(context.engine, *index, (gap, first_open), |old| {
                self.fold.add_to(&key, value, old);
            })?
        {
            self.key_buffer = key_buffer;
            return Ok(());
        }

        let mut found = Vec::new();
        if changed
            .as_ref()
            .is_none_or(|(index, changed)| changed.may_be_stored(*index, timestamp - gap))
        {
            match (
                store.overlapping(
                    &mut context.engine.stores,
                    &keyed,
                    timestamp - gap,
                    timestamp + gap,
                )?,
                &mut changed,
            ) {
                (Some(stored), _) => found = stored,
                (None, Some((index, changed))) => changed.note_store_end(*index, timestamp - gap),
                (None, None) => {}
            }
        }

        if let Some((index, changed)) = &changed {
            // Sessions do not overlap, so their starts are in order, too.
            let near = changed
                .since(*index, timestamp - gap)
                .take_while(|(at, _)| at.session_start() <= timestamp + gap);
            found.extend(near.map(|(at, value)| {
                (
                    Window {
                        start: at.session_start(),
                        end: at.time(),
                    },
                    value.clone(),
                )
            }));
            found.sort_by_key(|(session, _)| (session.end, session.start));
        }

        if !may_reopen && timestamp - gap < first_open {
            found.retain(|(session, _)| session.end >= first_open);
        }
        let own = Window {
            start: timestamp,
            end: timestamp,
        };
        let mut window = own;
        let mut aggregate = call(|| self.fold.start())?;

        for (session, value) in &found {
            aggregate = Some(call(|| (self.merge)(&key, aggregate, value.clone()))?);
            window = Window {
                start: window.start.min(session.start),
                end: window.end.max(session.end),
            };
        }

        if window.end < first_open {
            context.engine.drop_late(watermark)?;
        } else if let Some((index, changed)) = changed {
            let mut new = self.fold.add_nullable(&key, value, aggregate)?;
            if let Some(spiller) = &mut self.spiller {
                spiller.spill(
                    context.engine,
                    &keyed.bytes,
                    Some((window.end, close)),
                    new.as_mut(),
                )?;
            }

            for (session, _) in found {
                if !changed.remove(
                    context.engine,
                    index,
                    Suffix::session(session.start, session.end),
                ) {
                    store.put(context.engine, &keyed, session, None)?;
                }
            }

            if let Some(value) = new {
                let suffix = Suffix::session(window.start, window.end);
                changed.put(
                    context.engine,
                    index,
                    suffix,
                    ValueAndTimestamp {
                        value,
                        timestamp: window.end,
                    },
                );
            }
        } else {
            // Java sends no old value for a session that keeps its window, so an aggregate behind
            // it would count it twice.
            let replaced = found
                .first()
                .filter(|_| self.feeds_regroup && window == own);
            let old = replaced.map(|(_, value)| value.clone());
            if window != own {
                for (session, value) in found {
                    store.put(context.engine, &keyed, session, None)?;
                    self.update(
                        context,
                        Windowed {
                            key: key.clone(),
                            window: session,
                        },
                        Some(value),
                        None,
                    )?;
                }
            }

            let mut new = self.fold.add_nullable(&key, value, aggregate)?;
            if let Some(spiller) = &mut self.spiller {
                spiller.spill(
                    context.engine,
                    &keyed.bytes,
                    Some((window.end, close)),
                    new.as_mut(),
                )?;
            }

            store.put(context.engine, &keyed, window, new.as_ref())?;
            self.update(context, Windowed { key, window }, old, new)?;
        }

        self.key_buffer = key_buffer;
        self.send_closed(context, close, &headers)
    }

    fn flushed(
        &mut self,
        context: &mut Context<'_, Self::Out>,
        entry: FlushedEntry,
    ) -> Result<(), Failure> {
        let Some((key, start, end)) = split_session_key(&entry.key) else {
            return Ok(());
        };
        let store = &self.store;
        let read = |value: Option<Bytes>| {
            value
                .map(|value| store.format.read_value(&value))
                .transpose()
        };
        let value = Change::latest(
            read(entry.new)?,
            read(entry.old.filter(|_| self.old_values))?,
        );
        let key = Windowed {
            key: store.format.read_key(&key)?,
            window: Window { start, end },
        };
        context.forward(Record {
            key,
            value,
            timestamp: end,
            headers: entry.headers,
        })
    }

    fn close_windows(&mut self, context: &mut Context<'_, Self::Out>) -> Result<(), Failure> {
        let close = context.engine.clocks.get(self.clock).stream_time
            - self.windows.grace
            - self.windows.gap;
        self.closing.throttle = EmitThrottle::default();
        self.send_closed(context, close, &Headers::default())?;
        self.closing.note_pending(context.engine, self.clock, close);
        Ok(())
    }

    fn emit_deferred(&mut self, context: &mut Context<'_, Self::Out>) -> Result<(), Failure> {
        if !self.closing.throttle.admit_deferred() {
            return Ok(());
        }
        let SessionWindows { gap, grace, .. } = self.windows;
        let close = context.engine.clocks.get(self.clock).stream_time - grace - gap;
        self.send_closed(context, close, &Headers::default())
    }
}
