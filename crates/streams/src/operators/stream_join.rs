//! Joins of two streams: records with the same key that lie close enough in time.
//!
//! Each side keeps its records for as long as a partner may come. A record that must be joined even
//! without a partner also waits in a store that both sides share, ordered by time, until none can
//! come any more.
//!
//! With watermarks, both wait for the slower side. If each side has the order of its source
//! partition, a record is late by the time of its own side, and has no partner to wait for once the
//! other side has passed it.

mod unmatched;

use crate::{
    model::{
        drops::DropReason,
        error::{Failure, call},
        record::{Datum, Headers, InputRecord, Record, StreamRecord},
        windows::JoinWindows,
    },
    processing::{
        engine::{ClockId, ClockKind, Context, Engine, NodeFactory, Operator, factory},
        typed_stores::Windows,
    },
    state::store::{Format, StoreId, ValueAndTimestamp, encode},
};
use std::sync::Arc;
use unmatched::{Search, UnmatchedRecords, waiting_key};

struct StoreOperator<K, V> {
    store: Windows<K, V>,
    sequence: i32,
}

/// Keeps the records of one side, after they have been joined.
pub(crate) fn keep<K: Datum, V: Datum>(format: Format<K, V>) -> NodeFactory {
    factory(move |init| {
        let store = Windows::open(init, &format, 0)?;
        let sequence =
            i32::try_from(init.stores.operator_state(store.id).unwrap_or(0)).unwrap_or(0);
        Ok(StoreOperator { store, sequence })
    })
}

impl<K: Datum, V: Datum> Operator for StoreOperator<K, V> {
    type In = StreamRecord<K, V>;
    type Out = StreamRecord<K, V>;

    fn process(
        &mut self,
        context: &mut Context<'_, Self::Out>,
        record: Self::In,
    ) -> Result<(), Failure> {
        let store = &self.store;
        let Some(key) = &record.key else {
            return context.forward(record);
        };

        // With its bytes made first, the record need not be cloned.
        let key = store.format.key(key)?;
        let timestamp = record.timestamp;
        let value = record
            .value
            .as_ref()
            .map(|value| store.format.stamped(ValueAndTimestamp { value, timestamp }));
        let value = value.transpose()?;
        context.forward(record)?;

        if context
            .engine
            .clocks
            .has_expired(store.id, timestamp, &context.engine.stores)
        {
            return Ok(());
        }

        self.sequence = self.sequence.wrapping_add(1) & i32::MAX;
        store.add(context.engine, &key, timestamp, self.sequence, value)?;
        context
            .engine
            .stores
            .set_operator_state(store.id, i64::from(self.sequence));
        Ok(())
    }
}

/// Makes a joined value. At least one side is there.
pub(crate) type StreamJoiner<K, A, B, R> =
    Arc<dyn Fn(Option<&K>, Option<&A>, Option<&B>) -> R + Send + Sync>;

/// What one side of a join is told.
pub(crate) struct SidePlan<K, A, B, R> {
    /// The join's name, by which both sides find their clock.
    pub(crate) join: Arc<str>,
    pub(crate) is_left: bool,
    pub(crate) windows: JoinWindows,
    /// The stores of this side and of the other one.
    pub(crate) this: Format<K, A>,
    pub(crate) other: Format<K, B>,
    /// The store of the records that wait for a partner, if the join is a left or outer one.
    pub(crate) unmatched: Option<Arc<str>>,
    /// Whether a record of this side is joined even without a partner.
    pub(crate) outer: bool,
    pub(crate) other_is_outer: bool,
    pub(crate) joiner: StreamJoiner<K, A, B, R>,
}

impl<K: Datum, A: Datum, B: Datum, R: Datum> SidePlan<K, A, B, R> {
    /// Returns the plan of the other side.
    pub(crate) fn mirrored(&self) -> SidePlan<K, B, A, R> {
        let joiner = Arc::clone(&self.joiner);
        SidePlan {
            join: Arc::clone(&self.join),
            is_left: !self.is_left,
            windows: self.windows,
            this: self.other.clone(),
            other: self.this.clone(),
            unmatched: self.unmatched.clone(),
            outer: self.other_is_outer,
            other_is_outer: self.outer,
            joiner: Arc::new(move |key, this, other| joiner(key, other, this)),
        }
    }
}

struct Side<K, A, B, R> {
    plan: Arc<SidePlan<K, A, B, R>>,
    this: StoreId,
    /// The largest timestamp of this side so far. Its store can be a batch ahead.
    latest: i64,
    other: Windows<K, B>,
    unmatched: Option<UnmatchedRecords>,
    clock: ClockId,
}

pub(crate) fn side<K: Datum, A: Datum, B: Datum, R: Datum>(
    plan: SidePlan<K, A, B, R>,
) -> NodeFactory {
    let plan = Arc::new(plan);
    factory(move |init| {
        let kind = if plan.unmatched.is_some() {
            ClockKind::OuterJoin
        } else {
            ClockKind::Windows
        };
        let clock = init.clock(&plan.join, kind);
        let sides = (plan.is_left, plan.outer && plan.other_is_outer);
        let open = |name| UnmatchedRecords::open(init, name, clock, plan.windows, sides);
        let unmatched = plan.unmatched.clone().map(open).transpose()?;
        let this = init.store(&plan.this.name)?;
        let other = Windows::open(init, &plan.other, 0)?;
        init.clocks.register_join_store(clock, this, other.id);

        let latest = init.stores.latest_time(this);
        Ok(Side {
            plan: Arc::clone(&plan),
            this,
            latest,
            other,
            unmatched,
            clock,
        })
    })
}

type Out<K, R> = StreamRecord<K, R>;

impl<K: Datum, A: Datum, B: Datum, R: Datum> Side<K, A, B, R> {
    fn join(&self, key: Option<&K>, this: Option<&A>, other: Option<&B>) -> Result<R, Failure> {
        call(|| (self.plan.joiner)(key, this, other))
    }

    /// The times of the other side's records that join with one of this side at `time`.
    fn partner_times(&self, time: i64) -> (i64, i64) {
        let JoinWindows { before, after, .. } = self.plan.windows;
        let (before, after) = if self.plan.is_left {
            (before, after)
        } else {
            (after, before)
        };
        ((time - before).max(0), (time + after).max(0))
    }

    /// Returns the time by which a record is late, because a partner may have expired or have been
    /// sent without it.
    fn late_time(&self, engine: &mut Engine, alone: bool) -> i64 {
        let clock = engine.clocks.get(self.clock);
        let stores = &engine.stores;
        if !alone {
            let sends_partners = self.unmatched.is_some() && self.plan.other_is_outer;
            return if sends_partners && clock.watermark.is_some() {
                clock.stream_time
            } else {
                -1
            };
        }

        let mut time = clock.stream_time;
        if self.unmatched.is_none() || !self.plan.outer {
            time = time.min(
                stores
                    .watermark(self.this)
                    .max(stores.watermark(self.other.id)),
            );
        }

        if clock.has_ordered_sides {
            time.max(self.latest)
        } else {
            time
        }
    }

    /// Sends the records that cannot find a partner any more.
    fn send_unjoined(
        &self,
        context: &mut Context<'_, Out<K, R>>,
        search: Search,
        headers: &Headers,
    ) -> Result<(), Failure> {
        let Some(unmatched) = &self.unmatched else {
            return Ok(());
        };
        for (place, time, is_left, value) in search(unmatched, context.engine)? {
            let key = self.plan.this.read_key(&place.slice(9..))?;
            let joined = if is_left == self.plan.is_left {
                self.join(Some(&key), Some(&self.plan.this.read_value(&value)?), None)
            } else {
                self.join(Some(&key), None, Some(&self.plan.other.read_value(&value)?))
            };

            match joined {
                Ok(joined) => {
                    let key = Some(key);
                    let headers = headers.clone();
                    let joined = Record {
                        key,
                        value: Some(joined),
                        timestamp: time,
                        headers,
                    };
                    context.forward_stored(joined, |_| Ok((place.slice(9..), Some(value))))?;
                }
                // The current record is not to blame for one that has waited.
                Err(failure) => {
                    let key = Some(place.slice(9..));
                    let value = Some(value);
                    let record = InputRecord {
                        offset: -1,
                        timestamp: time,
                        key,
                        value,
                        headers: Headers::default(),
                    };
                    context
                        .engine
                        .failed_record(context.node, failure, None, Some(&record))?;
                }
            }
            unmatched.remove(context.engine, &place)?;
        }
        Ok(())
    }
}

impl<K: Datum, A: Datum, B: Datum, R: Datum> Operator for Side<K, A, B, R> {
    type In = StreamRecord<K, A>;
    type Out = Out<K, R>;

    fn process(
        &mut self,
        context: &mut Context<'_, Self::Out>,
        record: Self::In,
    ) -> Result<(), Failure> {
        let time = record.timestamp;
        let stream_time = context.engine.clocks.observe(self.clock, time);
        let (key, value) = match (&record.key, &record.value) {
            (Some(key), Some(value)) => (key, value),
            (None, Some(value)) if self.plan.outer => {
                let joined = self.join(None, Some(value), None)?;
                return context.forward(record.with_value(Some(joined)));
            }
            _ => {
                context
                    .engine
                    .drop_record(DropReason::null(record.key.is_some()));
                return Ok(());
            }
        };
        self.latest = self.latest.max(time);
        if time == stream_time {
            self.send_unjoined(context, UnmatchedRecords::expired, &record.headers)?;
        }

        let (from, to) = self.partner_times(time);
        let partners = self.other.of(&mut context.engine.stores, key, from, to)?;
        let alone = partners.is_empty();

        // Only the records of an outer side wait.
        let waiting = self
            .unmatched
            .as_ref()
            .filter(|_| !alone && self.plan.other_is_outer);
        let waiting_as = waiting
            .map(|waiting| encode(&self.plan.this.keys, &waiting.name, key))
            .transpose()?;

        for (at, partner) in partners {
            if let (Some(waiting), Some(key)) = (waiting, &waiting_as) {
                waiting.remove(context.engine, &waiting_key(at, !self.plan.is_left, key))?;
            }
            let joined = self.join(Some(key), Some(value), Some(&partner.value))?;
            let key = record.key.clone();
            let headers = record.headers.clone();
            context.forward(Record {
                key,
                value: Some(joined),
                timestamp: time.max(at),
                headers,
            })?;
        }

        let late_time = self.late_time(context.engine, alone);
        if to + self.plan.windows.grace < late_time {
            context.engine.drop_late(late_time)?;
        }
        if !alone || !self.plan.outer {
            return Ok(());
        }

        let grace = if self.plan.windows.is_eager_in_grace {
            0
        } else {
            self.plan.windows.grace
        };
        let clock = context.engine.clocks.get(self.clock);
        let passed = if clock.has_ordered_sides {
            clock.latest
        } else {
            stream_time
        };
        let Some(waiting) = self.unmatched.as_ref().filter(|_| to + grace >= passed) else {
            let joined = self.join(Some(key), Some(value), None)?;
            return context.forward(record.with_value(Some(joined)));
        };

        let key = encode(&self.plan.this.keys, &waiting.name, key)?;
        waiting.add(
            context.engine,
            time,
            &key,
            &encode(&self.plan.this.values, &waiting.name, value)?,
        )
    }

    fn close_windows(&mut self, context: &mut Context<'_, Self::Out>) -> Result<(), Failure> {
        self.send_unjoined(context, UnmatchedRecords::all_expired, &Headers::default())
    }

    fn emit_deferred(&mut self, context: &mut Context<'_, Self::Out>) -> Result<(), Failure> {
        if !context
            .engine
            .clocks
            .get(self.clock)
            .throttle
            .admit_deferred()
        {
            return Ok(());
        }
        self.send_unjoined(context, UnmatchedRecords::expired, &Headers::default())
    }
}
