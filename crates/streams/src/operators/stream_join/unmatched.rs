//! The records of a left or outer join that wait for a partner, in the bytes of Kafka Streams.

use crate::{
    model::{
        error::{Error, Failure},
        windows::JoinWindows,
    },
    processing::engine::{ClockId, Engine, InitContext},
    state::{backend::Order, store::StoreId},
};
use bytes::{BufMut as _, Bytes, BytesMut};
use std::sync::Arc;

/// The store that both sides of a join share, as one of them sees it.
pub(super) struct UnmatchedRecords {
    pub(super) name: Arc<str>,
    store: StoreId,
    clock: ClockId,
    windows: JoinWindows,
    is_left: bool,
    has_both_sides: bool,
}

/// The key in the store, the time, whether the record is of the left side, and its value.
type UnmatchedRecord = (Bytes, i64, bool, Bytes);

/// A way to find the records that cannot find a partner any more.
pub(super) type Search = fn(&UnmatchedRecords, &mut Engine) -> Result<Vec<UnmatchedRecord>, Error>;

impl UnmatchedRecords {
    pub(super) fn open(
        init: &mut InitContext<'_>,
        name: Arc<str>,
        clock: ClockId,
        windows: JoinWindows,
        (is_left, has_both_sides): (bool, bool),
    ) -> Result<Self, Error> {
        let store = init.store(&name)?;
        // After a restart, records may wait already.
        if let Some(entry) = init
            .stores
            .scan(store, &Bytes::new(), None, Order::Ascending)
            .next()
        {
            let (key, _) = entry.map_err(Error::State)?;
            let clock = init.clocks.get(clock);
            clock.first_unmatched = split(&key)?.0;
            clock.pending = clock.first_unmatched;
        }

        Ok(Self {
            name,
            store,
            clock,
            windows,
            is_left,
            has_both_sides,
        })
    }

    pub(super) fn add(
        &self,
        engine: &mut Engine,
        time: i64,
        key: &[u8],
        value: &[u8],
    ) -> Result<(), Failure> {
        let clock = engine.clocks.get(self.clock);
        clock.first_unmatched = clock.first_unmatched.min(time);
        clock.pending = clock.pending.min(time);
        let place = waiting_key(time, self.is_left, key);
        let before = engine.stores.get(self.store, &place)?;
        engine.put(
            self.store,
            &place,
            Some(add_to_list(before.as_ref(), self.is_left, value)),
        )
    }

    /// Removes all values under a key of the store. Only the first call for a key reaches the
    /// changelog.
    pub(super) fn remove(&self, engine: &mut Engine, place: &Bytes) -> Result<(), Failure> {
        if engine.stores.get(self.store, place)?.is_some() {
            engine.put(self.store, place, None)?;
        }
        Ok(())
    }

    /// Returns the records of both sides that cannot find a partner any more, unless the search is
    /// deferred.
    pub(super) fn expired(&self, engine: &mut Engine) -> Result<Vec<UnmatchedRecord>, Error> {
        let JoinWindows {
            before,
            after,
            grace,
            ..
        } = self.windows;
        let own_after = if self.is_left { after } else { before };
        let wall_time = engine.clocks.wall_time;
        let interval = engine.clocks.emit_interval;
        let clock = engine.clocks.get(self.clock);
        let stream_time = clock.stream_time;
        if clock.first_unmatched.saturating_add(own_after + grace) >= stream_time
            || !clock.throttle.admit(wall_time, interval)
        {
            return Ok(Vec::new());
        }

        let mut open = [false, false];
        let mut due = Vec::new();
        let mut first_waiting = i64::MAX;
        'entries: for entry in engine
            .stores
            .scan(self.store, &Bytes::new(), None, Order::Ascending)
        {
            let (key, values) = entry.map_err(Error::State)?;
            let (time, is_left) = split(&key)?;
            let reach = if is_left { after } else { before };
            let is_open = time + reach + grace >= stream_time;
            // Kafka goes through the values of a list one by one, and notes the time before it
            // stops.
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

        engine.clocks.get(self.clock).first_unmatched = first_waiting;
        Ok(due)
    }

    /// The same before a commit. Kafka's search can overlook records until later ones have expired,
    /// and this one does not.
    pub(super) fn all_expired(&self, engine: &mut Engine) -> Result<Vec<UnmatchedRecord>, Error> {
        let JoinWindows {
            before,
            after,
            grace,
            ..
        } = self.windows;
        let clock = engine.clocks.get(self.clock);
        let close = clock.stream_time - grace;
        let from = waiting_key(clock.pending, false, &[]);
        let mut due = Vec::new();
        let mut pending = i64::MAX;

        for entry in engine
            .stores
            .scan(self.store, &from, None, Order::Ascending)
        {
            let (key, values) = entry.map_err(Error::State)?;
            let (time, is_left) = split(&key)?;
            if time + if is_left { after } else { before } < close {
                let values = list(&values).ok_or_else(broken)?;
                due.extend(
                    values
                        .into_iter()
                        .map(|value| (key.clone(), time, is_left, value)),
                );
                continue;
            }

            pending = pending.min(time);
            // In a left join, all that wait are of the same side.
            if !self.has_both_sides || time + before.min(after) >= close {
                break;
            }
        }

        engine.clocks.get(self.clock).pending = pending;
        Ok(due)
    }
}

fn broken() -> Error {
    Error::State("a record that waits for a partner is broken".into())
}

/// The time and the side in a [`waiting_key`].
fn split(key: &[u8]) -> Result<(i64, bool), Error> {
    let (time, rest) = key.split_first_chunk().ok_or_else(broken)?;
    Ok((
        i64::from_be_bytes(*time),
        *rest.first().ok_or_else(broken)? == 1,
    ))
}

/// `timestamp i64 | side | key`, where the left side is 1.
pub(super) fn waiting_key(time: i64, is_left: bool, key: &[u8]) -> Bytes {
    let mut bytes = BytesMut::with_capacity(9 + key.len());
    bytes.put_i64(time);
    bytes.put_u8(u8::from(is_left));
    bytes.put_slice(key);
    bytes.freeze()
}

/// Adds a value to a list in the format of Java's `ListSerializer`, where each entry has its
/// length.
fn add_to_list(list: Option<&Bytes>, is_left: bool, value: &[u8]) -> Bytes {
    let count = list
        .and_then(|list| list.get(1..5)?.try_into().ok())
        .map_or(0, i32::from_be_bytes);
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
        let length =
            usize::try_from(i32::from_be_bytes(bytes.get(at..at + 4)?.try_into().ok()?)).ok()?;
        bytes.get(at + 5..at + 4 + length)?;
        values.push(bytes.slice(at + 5..at + 4 + length));
        at += 4 + length;
    }
    Some(values)
}
