//! Stores as operators see them, with keys and values of their types.

use super::engine::{Engine, InitContext};
use crate::{
    model::{
        error::{Error, Failure},
        record::{Datum, Headers},
        windows::{Window, Windowed, split_session_key},
    },
    state::store::{
        Cause, EncodedKey, Format, Put, StoreId, StoreKind, Stores, Suffix, ValueAndTimestamp,
        Version, layout, too_short,
    },
};
use bytes::Bytes;

impl Engine {
    #[inline]
    pub(crate) fn cause(&mut self, store: StoreId) -> Cause {
        // An uncached store has already forwarded the change.
        if !self.stores.is_cached(store) {
            return Cause {
                timestamp: self.current.timestamp,
                headers: Headers::default(),
                origin: None,
            };
        }
        Cause {
            timestamp: self.current.timestamp,
            headers: self.current.headers.clone(),
            origin: self.keep_origin(),
        }
    }

    /// Makes the current record the cause of a change in a cached store. Mostly, only its time and
    /// its offset are new.
    #[inline]
    pub(crate) fn update_cause(&mut self, store: StoreId, cause: &mut Cause) {
        match (&mut cause.origin, self.current.position()) {
            (Some(origin), Some((partition, offset)))
                if !self.errors.policy.reads_records()
                    && origin.record.is_none()
                    && std::sync::Arc::ptr_eq(&origin.partition.topic, &partition.topic) =>
            {
                (origin.partition.partition, origin.offset) = (partition.partition, offset);
                (cause.timestamp, cause.headers) =
                    (self.current.timestamp, self.current.headers.clone());
            }
            _ => *cause = self.cause(store),
        }
    }

    /// Writes bytes to a store without windows.
    pub(crate) fn put(
        &mut self,
        store: StoreId,
        key: &Bytes,
        value: Option<Bytes>,
    ) -> Result<(), Failure> {
        let cause = self.cause(store);
        Ok(self.stores.put(store, key, value, cause)?)
    }
}

/// A value with its key and window.
type InWindow<K, V> = (Windowed<K>, ValueAndTimestamp<V>);

/// A store of one value for each key.
pub(crate) struct KeyValues<K, V> {
    pub(crate) id: StoreId,
    pub(crate) format: Format<K, V>,
}

impl<K: 'static, V: 'static> KeyValues<K, V> {
    pub(crate) fn open(init: &InitContext<'_>, format: &Format<K, V>) -> Result<Self, Error> {
        Ok(Self {
            id: init.store(&format.name)?,
            format: format.clone(),
        })
    }

    pub(crate) fn get(
        &self,
        stores: &Stores,
        key: &K,
    ) -> Result<Option<ValueAndTimestamp<V>>, Failure> {
        self.get_at(stores, key, None)
    }

    /// The value that a key had at a time, if the store has versions, and else the last one.
    pub(crate) fn get_at(
        &self,
        stores: &Stores,
        key: &K,
        at: Option<i64>,
    ) -> Result<Option<ValueAndTimestamp<V>>, Failure> {
        let key = self.format.key(key)?;
        if let StoreKind::Versioned { .. } = stores.kind(self.id) {
            let Some(Version {
                timestamp,
                value: Some(value),
                ..
            }) = stores.version(self.id, &key, at)?
            else {
                return Ok(None);
            };
            return Ok(Some(ValueAndTimestamp {
                value: self.format.read_value(&value)?,
                timestamp,
            }));
        }

        let bytes = stores.get(self.id, &key)?;
        bytes
            .map(|bytes| self.format.read_stamped(&bytes))
            .transpose()
    }

    /// As [`get_at`](Self::get_at), for a key that will probably be read again before it changes.
    pub(crate) fn look_up(
        &self,
        stores: &Stores,
        key: &K,
        at: i64,
    ) -> Result<Option<ValueAndTimestamp<V>>, Failure>
    where
        V: Datum,
    {
        match stores.kind(self.id) {
            StoreKind::Versioned { .. } => self.get_at(stores, key, Some(at)),
            _ => stores.look_up(self.id, key, &self.format),
        }
    }

    /// Sets or deletes a value. `timestamp` is that of the value, or of the deletion.
    pub(crate) fn put(
        &self,
        engine: &mut Engine,
        key: &K,
        value: Option<&V>,
        timestamp: i64,
    ) -> Result<Put, Failure> {
        let key = self.format.key(key)?;
        if let StoreKind::Versioned { .. } = engine.stores.kind(self.id) {
            let value = value.map(|value| self.format.value(value)).transpose()?;
            return Ok(engine.stores.put_version(self.id, &key, timestamp, value)?);
        }
        let value = value
            .map(|value| self.format.stamped(ValueAndTimestamp { value, timestamp }))
            .transpose()?;
        let cause = engine.cause(self.id);
        engine.stores.put(self.id, &key, value, cause)?;
        Ok(Put::Latest)
    }
}

/// A store of windows that have a fixed size and are known by their start.
pub(crate) struct Windows<K, V> {
    pub(crate) id: StoreId,
    pub(crate) format: Format<K, V>,
    /// What lies between start and end.
    pub(crate) size: i64,
}

impl<K: 'static, V: 'static> Windows<K, V> {
    pub(crate) fn open(
        init: &InitContext<'_>,
        format: &Format<K, V>,
        size: i64,
    ) -> Result<Self, Error> {
        Ok(Self {
            id: init.store(&format.name)?,
            format: format.clone(),
            size,
        })
    }

    pub(crate) fn get(
        &self,
        stores: &Stores,
        key: &K,
        start: i64,
    ) -> Result<Option<ValueAndTimestamp<V>>, Failure> {
        let bytes = stores.window(self.id, &self.format.key(key)?, Suffix::window(start, 0))?;
        bytes
            .map(|bytes| self.format.read_stamped(&bytes))
            .transpose()
    }

    /// The same for a window that changes next.
    pub(crate) fn read(
        &self,
        stores: &mut Stores,
        key: &EncodedKey<'_, K>,
        start: i64,
    ) -> Result<Option<ValueAndTimestamp<V>>, Failure> {
        let bytes = stores.read_window(self.id, &key.bytes, Suffix::window(start, 0))?;
        bytes
            .map(|bytes| self.format.read_stamped(&bytes))
            .transpose()
    }

    pub(crate) fn put(
        &self,
        engine: &mut Engine,
        key: &EncodedKey<'_, K>,
        start: i64,
        value: Option<ValueAndTimestamp<&V>>,
    ) -> Result<(), Failure> {
        let value = value.map(|value| self.format.stamped(value)).transpose()?;
        let cause = engine.cause(self.id);
        Ok(engine
            .stores
            .put_window(self.id, &key.bytes, Suffix::window(start, 0), value, cause)?)
    }

    /// Keeps a value beside others with the same key and start, which have other numbers. A null is
    /// only logged.
    pub(crate) fn add(
        &self,
        engine: &mut Engine,
        key: &[u8],
        start: i64,
        sequence: i32,
        stamped: Option<Bytes>,
    ) -> Result<(), Failure> {
        let suffix = Suffix::window(start, sequence);
        let cause = engine.cause(self.id);
        match stamped {
            Some(value) => engine
                .stores
                .put_window(self.id, key, suffix, Some(value), cause)?,
            None => engine.stores.log_null(self.id, key, suffix, &cause),
        }
        Ok(())
    }

    /// The windows of a key that start in the range, by their start.
    pub(crate) fn of(
        &self,
        stores: &mut Stores,
        key: &K,
        from: i64,
        to: i64,
    ) -> Result<Vec<(i64, ValueAndTimestamp<V>)>, Failure> {
        let entries = stores.read_windows(self.id, &self.format.key(key)?, from, to)?;
        let read = |(suffix, value): (Suffix, Bytes)| {
            Ok((suffix.time(), self.format.read_stamped(&value)?))
        };
        entries.into_iter().map(read).collect()
    }

    /// Takes the windows of all keys that start up to a time, by start and key. See
    /// [`Stores::index`].
    pub(crate) fn take_until(
        &self,
        stores: &mut Stores,
        to: i64,
    ) -> Result<Vec<InWindow<K, V>>, Failure> {
        let read = |(key, value): (Bytes, Bytes)| {
            let (key, start) =
                layout::split_window_key(&key).ok_or_else(|| too_short(&self.format.name))?;
            let window = Window {
                start,
                end: start.saturating_add(self.size),
            };
            Ok((
                Windowed {
                    key: self.format.read_key(&key)?,
                    window,
                },
                self.format.read_stamped(&value)?,
            ))
        };
        stores
            .take_until(self.id, to)?
            .into_iter()
            .map(read)
            .collect()
    }
}

/// A store of sessions.
pub(crate) struct Sessions<K, V> {
    pub(crate) id: StoreId,
    pub(crate) format: Format<K, V>,
}

impl<K: 'static, V: 'static> Sessions<K, V> {
    pub(crate) fn open(init: &InitContext<'_>, format: &Format<K, V>) -> Result<Self, Error> {
        Ok(Self {
            id: init.store(&format.name)?,
            format: format.clone(),
        })
    }

    pub(crate) fn get(
        &self,
        stores: &Stores,
        key: &K,
        window: Window,
    ) -> Result<Option<V>, Failure> {
        let suffix = Suffix::session(window.start, window.end);
        let bytes = stores.window(self.id, &self.format.key(key)?, suffix)?;
        bytes
            .map(|bytes| self.format.read_value(&bytes))
            .transpose()
    }

    pub(crate) fn put(
        &self,
        engine: &mut Engine,
        key: &EncodedKey<'_, K>,
        window: Window,
        value: Option<&V>,
    ) -> Result<(), Failure> {
        let suffix = Suffix::session(window.start, window.end);
        let value = value.map(|value| self.format.value(value)).transpose()?;
        let cause = engine.cause(self.id);
        Ok(engine
            .stores
            .put_window(self.id, &key.bytes, suffix, value, cause)?)
    }

    /// The sessions of a key that end at `earliest_end` or later and start at `latest_start` or
    /// before. `None` if none ends so late.
    pub(crate) fn overlapping(
        &self,
        stores: &mut Stores,
        key: &EncodedKey<'_, K>,
        earliest_end: i64,
        latest_start: i64,
    ) -> Result<Option<Vec<(Window, V)>>, Failure> {
        let entries = stores.read_windows(self.id, &key.bytes, earliest_end, i64::MAX)?;
        let overlaps = |(suffix, _): &(Suffix, Bytes)| suffix.session_start() <= latest_start;
        let read = |(suffix, value): (Suffix, Bytes)| {
            let window = Window {
                start: suffix.session_start(),
                end: suffix.time(),
            };
            Ok((window, self.format.read_value(&value)?))
        };
        (!entries.is_empty())
            .then(|| entries.into_iter().filter(overlaps).map(read).collect())
            .transpose()
    }

    /// Takes the sessions of all keys that end up to a time, by end, start and key. See
    /// [`Stores::index`].
    pub(crate) fn take_until(
        &self,
        stores: &mut Stores,
        to: i64,
    ) -> Result<Vec<(Windowed<K>, V)>, Failure> {
        let mut entries = Vec::new();
        for (key, value) in stores.take_until(self.id, to)? {
            let (key, start, end) =
                split_session_key(&key).ok_or_else(|| too_short(&self.format.name))?;
            entries.push((end, start, key, value));
        }
        entries.sort();
        let read = |(end, start, key, value): (i64, i64, Bytes, Bytes)| {
            let key = Windowed {
                key: self.format.read_key(&key)?,
                window: Window { start, end },
            };
            Ok((key, self.format.read_value(&value)?))
        };
        entries.into_iter().map(read).collect()
    }
}
