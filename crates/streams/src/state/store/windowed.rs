//! Windowed stores: the windows or sessions of each key, in segments that are dropped when their
//! time has passed.
//!
//! What was read since the last commit stays in memory, because most records read what the one
//! before them has read.

#[cfg(test)]
mod tests;

use super::{
    Cause, Store, StoreId, Stores, detached, groups::Suffix, kind::StoreKind, state::State,
};
use crate::{model::error::Error, state::backend::Order};
use bytes::{BufMut, Bytes, BytesMut};
use std::collections::BTreeSet;

/// How many entries of a key are read ahead at most, so that the next records find them in memory.
const READ_AHEAD: usize = 1000;
/// The same in bytes.
const READ_AHEAD_BYTES: usize = 256 << 10;

impl Store {
    fn segment(&self, time: i64) -> u64 {
        self.spec.kind.segment(time)
    }

    /// The first segment that the next commit leaves. Until then everything is kept, as results of
    /// windows that have closed since the last one may still have to be sent.
    pub(super) fn first_kept(&self) -> u64 {
        let retention = self.spec.kind.retention();
        retention.map_or(0, |retention| {
            self.segment(self.observed.min(self.watermark).saturating_sub(retention))
        })
    }

    /// The earliest time that is still read. Behind a cache Kafka goes on reading what it has not
    /// dropped yet.
    pub(super) fn horizon(&self) -> i64 {
        if self.spec.cached {
            i64::MIN
        } else {
            self.horizon_at(self.observed)
        }
    }

    /// The earliest time that is still kept at some stream time. Windows that are sent when they
    /// close are kept for one moment longer.
    pub(super) fn horizon_at(&self, time: i64) -> i64 {
        let is_sent_late =
            self.by_time.is_some() && matches!(self.spec.kind, StoreKind::Window { .. });
        let time = time.min(self.watermark);
        let more = i64::from(!is_sent_late && !self.reads_oldest);
        self.spec
            .kind
            .retention()
            .map_or(i64::MIN, |retention| time.saturating_sub(retention) + more)
    }

    /// Where an entry of a windowed store lies in the backend.
    fn backend_entry(&self, segment: u64, key: &[u8], suffix: Suffix) -> Bytes {
        backend_entry(self.number, self.spec.kind, segment, key, suffix)
    }

    /// The value that the backend has for an entry.
    fn get_below(
        &self,
        state: &State,
        segment: u64,
        key: &[u8],
        suffix: Suffix,
    ) -> Result<Option<Bytes>, Error> {
        if !self.segments.contains(&segment) || !self.segment_keys.may_have(segment, key) {
            return Ok(None);
        }
        state.get(&self.backend_entry(segment, key, suffix))
    }

    /// The entries of a key that the backend has from a time on, by time. Those after `to` may be
    /// missing if they are many. Returns whether it is all of them.
    fn read_below(
        &self,
        state: &State,
        segment: u64,
        key: &[u8],
        (from, to): (i64, i64),
    ) -> Result<(Vec<(Suffix, Bytes)>, bool), Error> {
        let mut below = Vec::new();
        let mut bytes = 0;
        if from > self.observed || !self.segment_keys.may_have(segment, key) {
            return Ok((below, true));
        }

        let [start, end] = [from, self.observed.saturating_add(1)]
            .map(|time| self.backend_entry(segment, key, Suffix(time.cast_unsigned(), 0)));
        for entry in state.backend.scan(start, end, Order::Ascending) {
            let (place, value) = entry.map_err(Error::State)?;
            // Longer keys may lie in between.
            let Some((_, suffix)) = self
                .spec
                .kind
                .split(&place)
                .filter(|(length, _)| *length == 12 + key.len())
            else {
                continue;
            };
            if (below.len() >= READ_AHEAD || bytes >= READ_AHEAD_BYTES) && suffix.time() > to {
                return Ok((below, false));
            }
            bytes += value.len();
            below.push((suffix, value));
        }
        Ok((below, true))
    }
}

pub(super) fn backend_entry(
    number: u32,
    kind: StoreKind,
    segment: u64,
    key: &[u8],
    suffix: Suffix,
) -> Bytes {
    let mut bytes = BytesMut::with_capacity(12 + key.len() + kind.suffix_len());
    bytes.put_u32(number);
    bytes.put_u64(segment);
    bytes.put_slice(key);
    kind.put_suffix(&mut bytes, suffix);
    bytes.freeze()
}

pub(super) fn place_in(segment: u64, key: &[u8]) -> Bytes {
    let mut place = BytesMut::with_capacity(8 + key.len());
    place.put_u64(segment);
    place.put_slice(key);
    place.freeze()
}

impl Stores {
    /// Tells the changelog of a null that was never kept, as Kafka does.
    pub(crate) fn log_null(&mut self, id: StoreId, key: &[u8], suffix: Suffix, cause: &Cause) {
        let store = &self.stores[id.0];
        store.log(
            store.spec.kind.windowed_key(key, suffix),
            None,
            cause,
            &mut self.log,
            self.partition,
        );
    }

    /// The value of a window or a session.
    pub(crate) fn window(
        &self,
        id: StoreId,
        key: &[u8],
        suffix: Suffix,
    ) -> Result<Option<Bytes>, Error> {
        if suffix.time() < self.stores[id.0].horizon() {
            return Ok(None);
        }
        self.kept_window(id, key, suffix)
    }

    /// The same, also for one that is too old to be read.
    fn kept_window(&self, id: StoreId, key: &[u8], suffix: Suffix) -> Result<Option<Bytes>, Error> {
        let store = &self.stores[id.0];
        let segment = store.segment(suffix.time());
        match store.groups.get(segment, key, suffix) {
            Some(known) => Ok(known.cloned()),
            None => store.get_below(&self.state, segment, key, suffix),
        }
    }

    /// The same for one that will be read or written again soon.
    pub(crate) fn read_window(
        &mut self,
        id: StoreId,
        key: &[u8],
        suffix: Suffix,
    ) -> Result<Option<Bytes>, Error> {
        let store = &mut self.stores[id.0];
        let segment = store.segment(suffix.time());
        if suffix.time() < store.horizon() {
            return Ok(None);
        }
        if let Some(known) = store.groups.read(segment, key, suffix) {
            return Ok(known.cloned());
        }
        let found = store.get_below(&self.state, segment, key, suffix)?;
        store.groups.note(segment, key, suffix, found.clone());
        Ok(found)
    }

    /// The windows or sessions of a key whose time is in the range, by time.
    pub(crate) fn read_windows(
        &mut self,
        id: StoreId,
        key: &[u8],
        from: i64,
        to: i64,
    ) -> Result<Vec<(Suffix, Bytes)>, Error> {
        let store = &mut self.stores[id.0];
        let from = from.max(store.horizon()).max(0);
        let mut found = Vec::new();
        if to < from {
            return Ok(found);
        }

        let times = from.cast_unsigned()..=to.cast_unsigned();
        let mut next = store.segment(from);
        let last = store.segment(to);
        while let Some(segment) = store.segments.range(next..=last).next().copied() {
            if let Some(entries) = store.groups.range(segment, key, &times) {
                found.extend(entries);
            } else {
                let (mut below, is_all) =
                    store.read_below(&self.state, segment, key, (from, to))?;
                if is_all {
                    store.groups.complete(segment, key, *times.start(), &below);
                }
                below.retain(|(suffix, _)| suffix.time() <= to);
                found.extend(store.groups.over(segment, key, &times, below));
            }
            if segment == last {
                break;
            }
            next = segment + 1;
        }
        Ok(found)
    }

    /// Sets or deletes a window or a session.
    pub(crate) fn put_window(
        &mut self,
        id: StoreId,
        key: &[u8],
        suffix: Suffix,
        value: Option<Bytes>,
        cause: Cause,
    ) -> Result<(), Error> {
        let value = value.map(detached);
        let store = &mut self.stores[id.0];
        let time = suffix.time();
        let kind = store.spec.kind;
        store.observed = store.observed.max(time);

        let segment = store.segment(time);
        if !store.spec.cached {
            if store.changelog.is_some() {
                let key = kind.windowed_key(key, suffix);
                store.log(key, value.as_ref(), &cause, &mut self.log, self.partition);
            }
            if segment < store.first_kept() {
                return Ok(());
            }
        }

        if store.segments.insert(segment) {
            store
                .segment_keys
                .begin(segment, self.state.room_for_hashes());
        }

        if let Some(index) = &mut store.by_time {
            let entry = (time, kind.windowed_key(key, suffix));
            if value.is_some() {
                index.insert(entry);
            } else {
                index.remove(&entry);
            }
        }

        let unsent = if !store.spec.cached {
            None
        } else if store.groups.get(segment, key, suffix).is_some() {
            Some((None, cause))
        } else {
            Some((store.get_below(&self.state, segment, key, suffix)?, cause))
        };
        store.groups.put(segment, key, suffix, value, unsent);
        Ok(())
    }

    /// Keeps the keys of a windowed store by time, so that [`take_until`](Self::take_until) finds
    /// them. Comes before the first change.
    pub(crate) fn index(&mut self, id: StoreId) -> Result<(), Error> {
        let store = &mut self.stores[id.0];
        let mut index = BTreeSet::new();
        for entry in self.state.backend.scan(
            store.backend_key(&[]),
            store.backend_end(),
            Order::Ascending,
        ) {
            let key = entry.map_err(Error::State)?.0.slice(12..);
            let time = store.spec.kind.split(&key).map(|(_, suffix)| suffix.time());
            index.extend(time.filter(|time| *time >= 0).map(|time| (time, key)));
        }
        store.by_time = Some(index);
        Ok(())
    }

    /// Lets entries be read in the last moment of their retention, too.
    pub(crate) fn read_oldest(&mut self, id: StoreId) {
        self.stores[id.0].reads_oldest = true;
    }

    /// The first time in the index that is not before `from`.
    pub(crate) fn first_indexed(&self, id: StoreId, from: i64) -> Option<i64> {
        Some(
            self.stores[id.0]
                .by_time
                .as_ref()?
                .range((from, Bytes::new())..)
                .next()?
                .0,
        )
    }

    /// Takes the entries up to a time out of the index, by time and key. They stay in the store.
    pub(crate) fn take_until(
        &mut self,
        id: StoreId,
        to: i64,
    ) -> Result<Vec<(Bytes, Bytes)>, Error> {
        let Some(index) = &mut self.stores[id.0].by_time else {
            return Ok(Vec::new());
        };
        let later = index.split_off(&(to.saturating_add(1), Bytes::new()));
        let mut found = Vec::new();
        for (_, key) in std::mem::replace(index, later) {
            let Some((length, suffix)) = self.kind(id).split(&key) else {
                continue;
            };
            if let Some(value) = self.kept_window(id, &key[..length], suffix)? {
                found.push((key, value));
            }
        }
        Ok(found)
    }
}

/// Reads which segments a store has in the backend, by one look at each.
pub(super) fn find_segments(state: &State, store: &mut Store, partition: i32) -> Result<(), Error> {
    if store.spec.kind.retention().is_none() {
        return Ok(());
    }
    let mut from = store.backend_key(&[]);
    while let Some(entry) = state
        .backend
        .scan(from, store.backend_end(), Order::Ascending)
        .next()
    {
        let (key, _) = entry.map_err(Error::State)?;
        let segment = key
            .get(4..12)
            .and_then(|bytes| Some(u64::from_be_bytes(bytes.try_into().ok()?)));
        let segment =
            segment.ok_or_else(|| Error::State("a key of a windowed store is too short".into()))?;
        store.segments.insert(segment);
        from = store.backend_key(&place_in(segment + 1, &[]));
    }

    // This spares the scan when a standby becomes active.
    if let Some([observed, _]) = state
        .observed(&store.spec.name, partition)?
        .filter(|row| row[1] == state.session)
    {
        (store.observed, store.saved_observed) = (observed, Some(observed));
        return Ok(());
    }

    // The newest entry tells how far time has come.
    let Some(last) = store.segments.last() else {
        return Ok(());
    };

    let from = store.backend_key(&place_in(*last, &[]));
    for entry in state
        .backend
        .scan(from, store.backend_end(), Order::Ascending)
    {
        let (key, _) = entry.map_err(Error::State)?;
        let time = store
            .spec
            .kind
            .split(&key)
            .map_or(-1, |(_, suffix)| suffix.time());
        store.observed = store.observed.max(time);
    }
    Ok(())
}
