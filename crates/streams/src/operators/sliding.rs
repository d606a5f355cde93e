//! Aggregates over sliding windows (KIP-450).

use super::{
    aggregate::Fold,
    windowed::{Out, Output, WindowedTable},
};
use crate::{
    model::{
        drops::DropReason,
        error::{Failure, call},
        record::{Datum, Headers, Record, StreamRecord},
        windows::SlidingWindows,
    },
    processing::engine::{Context, EmitThrottle, NodeFactory, Operator, factory},
    state::store::{EncodedKey, FlushedEntry, ValueAndTimestamp},
};
use std::{cell::Cell, sync::Arc};

/// Sliding windows: one ends at each record, and one begins right behind it if others follow within
/// the time difference.
struct Sliding<K, V, A> {
    windows: SlidingWindows,
    fold: Arc<dyn Fold<K, V, A>>,
    output: Output<K, A>,
}

/// Aggregates over sliding windows. A null key or value skips a record.
pub(crate) fn sliding<K: Datum, V: Datum, A: Datum>(
    windows: SlidingWindows,
    table: Arc<WindowedTable<K, A>>,
    fold: Arc<dyn Fold<K, V, A>>,
) -> NodeFactory {
    factory(move |init| {
        Ok(Sliding {
            windows,
            fold: Arc::clone(&fold),
            output: Output::open(init, &table)?,
        })
    })
}

/// The current record, while its windows are looked for.
struct NewRecord<'a, K, V> {
    key: EncodedKey<'a, K>,
    value: &'a V,
    timestamp: i64,
    headers: &'a Headers,
    /// Windows that end before this take nothing in.
    close: i64,
    /// Whether one of its windows has closed, so that the policy has decided about it.
    is_late: Cell<bool>,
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
        record: &NewRecord<'_, K, V>,
        start: i64,
        old: Option<ValueAndTimestamp<A>>,
    ) -> Result<(), Failure> {
        if start + self.windows.difference < record.close {
            if !record.is_late.replace(true) {
                return context.engine.drop_late(record.close + self.windows.grace);
            }
            context.engine.drop_record(DropReason::Late);
            return Ok(());
        }

        let timestamp = old
            .as_ref()
            .map_or(record.timestamp, |old| record.timestamp.max(old.timestamp));
        let old = old.map(|old| old.value);
        let new = call(|| {
            self.fold
                .add(record.key.key, record.value.clone(), old.clone())
        })?;
        let new = Some(ValueAndTimestamp {
            value: new,
            timestamp,
        });
        self.output.put(
            context,
            &record.key,
            start,
            old,
            new,
            (record.timestamp, record.headers),
        )
    }

    fn empty(&self, timestamp: i64) -> Result<Option<ValueAndTimestamp<A>>, Failure> {
        Ok(call(|| self.fold.start())?.map(|value| ValueAndTimestamp { value, timestamp }))
    }

    /// Makes the window behind the record, if it would not be empty.
    fn make_right(
        &self,
        context: &mut Context<'_, Out<K, A>>,
        record: &NewRecord<'_, K, V>,
        around: Neighbours<A>,
    ) -> Result<(), Failure> {
        let right = around
            .right
            .filter(|right| !around.right_exists && right.timestamp > record.timestamp);
        let Some(right) = right else { return Ok(()) };
        let start = record.timestamp + 1;
        self.output.put(
            context,
            &record.key,
            start,
            None,
            Some(right),
            (record.timestamp, record.headers),
        )
    }

    fn process_record(
        &self,
        context: &mut Context<'_, Out<K, A>>,
        record: &NewRecord<'_, K, V>,
    ) -> Result<(), Failure> {
        let time = record.timestamp;
        let difference = self.windows.difference;
        let from = (time - 2 * difference).max(0);
        let mut around = Neighbours::default();
        let found =
            self.output
                .store
                .of(&mut context.engine.stores, record.key.key, from, time + 1)?;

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
            let reaches_back = around
                .previous
                .is_some_and(|previous| time - difference <= previous);
            let left = around.left.take().filter(|_| reaches_back);
            let old = match left {
                Some(left) => Some(ValueAndTimestamp {
                    value: left.value,
                    timestamp: time,
                }),
                None => self.empty(time)?,
            };
            self.update(context, record, time - difference, old)?;
        }
        self.make_right(context, record, around)
    }

    /// A record before the first full time difference. Its own window begins at 0, as there is no
    /// time before.
    fn process_early(
        &self,
        context: &mut Context<'_, Out<K, A>>,
        record: &NewRecord<'_, K, V>,
    ) -> Result<(), Failure> {
        let time = record.timestamp;
        let mut around = Neighbours::default();
        let mut first = None;
        for (start, window) in
            self.output
                .store
                .of(&mut context.engine.stores, record.key.key, 0, time + 1)?
        {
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
        let missing = around
            .previous
            .map(|previous| previous + 1)
            .filter(|start| !around.starts.contains(start));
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

    fn send_closed(
        &mut self,
        context: &mut Context<'_, Out<K, A>>,
        close: i64,
        headers: &Headers,
    ) -> Result<(), Failure> {
        let Some(last) = self.output.closing.due(context.engine, close) else {
            return Ok(());
        };
        let difference = self.windows.difference;
        let to = close - difference - 1;
        if to < 0 {
            return Ok(());
        }
        let from = last.map_or(0, |last| last - difference);
        self.output.send_closed(context, close, from..=to, headers)
    }
}

impl<K: Datum, V: Datum, A: Datum> Operator for Sliding<K, V, A> {
    type In = StreamRecord<K, V>;
    type Out = Out<K, A>;

    fn process(
        &mut self,
        context: &mut Context<'_, Self::Out>,
        record: Self::In,
    ) -> Result<(), Failure> {
        let has_key = record.key.is_some();
        let Record {
            key: Some(key),
            value: Some(value),
            timestamp,
            headers,
        } = record
        else {
            context.engine.drop_record(DropReason::null(has_key));
            return Ok(());
        };

        let difference = self.windows.difference;
        let watermark = context
            .engine
            .observe_for_lateness(self.output.clock, timestamp);
        let close = context.engine.clocks.get(self.output.clock).stream_time - self.windows.grace;
        if timestamp + difference < watermark - self.windows.grace {
            return context.engine.drop_late(watermark);
        }

        let arriving = NewRecord {
            key: self.output.store.format.keyed(&key)?,
            value: &value,
            timestamp,
            headers: &headers,
            close,
            is_late: Cell::new(false),
        };

        if timestamp < difference {
            return self.process_early(context, &arriving);
        }
        self.process_record(context, &arriving)?;
        self.send_closed(context, close, &headers)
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
            close - self.windows.difference,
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
