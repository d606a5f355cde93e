//! How the keys and values of a store become bytes, and back.

use super::{FlushedEntry, layout};
use crate::model::{
    error::{BoxError, Error, ErrorKind, Failure, guard},
    record::Change,
    serde::DynSerde,
};
use bytes::Bytes;
use std::sync::Arc;

/// A value with the time at which it was set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ValueAndTimestamp<V> {
    pub(crate) value: V,
    pub(crate) timestamp: i64,
}

/// A key with the bytes that its store has for it.
pub(crate) struct EncodedKey<'a, K> {
    pub(crate) key: &'a K,
    pub(crate) bytes: KeyBytes<'a>,
}

pub(crate) enum KeyBytes<'a> {
    Owned(Bytes),
    Borrowed(&'a [u8]),
}

impl std::ops::Deref for KeyBytes<'_> {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        match self {
            Self::Owned(bytes) => bytes,
            Self::Borrowed(bytes) => bytes,
        }
    }
}

/// How a store writes its keys and values.
pub(crate) struct Format<K, V> {
    pub(crate) name: Arc<str>,
    pub(crate) keys: DynSerde<K>,
    pub(crate) values: DynSerde<V>,
}

impl<K, V> Clone for Format<K, V> {
    fn clone(&self) -> Self {
        Self {
            name: Arc::clone(&self.name),
            keys: Arc::clone(&self.keys),
            values: Arc::clone(&self.values),
        }
    }
}

impl<K: 'static, V: 'static> Format<K, V> {
    pub(crate) fn key(&self, key: &K) -> Result<Bytes, Failure> {
        encode(&self.keys, &self.name, key)
    }

    pub(crate) fn value(&self, value: &V) -> Result<Bytes, Failure> {
        encode(&self.values, &self.name, value)
    }

    pub(crate) fn read_key(&self, bytes: &Bytes) -> Result<K, Failure> {
        decode(&self.keys, &self.name, bytes).map_err(|failure| unreadable(&self.name, failure))
    }

    pub(crate) fn read_value(&self, bytes: &Bytes) -> Result<V, Failure> {
        decode(&self.values, &self.name, bytes).map_err(|failure| unreadable(&self.name, failure))
    }

    /// Encodes a key, for all that a record needs it for.
    pub(crate) fn keyed<'a>(&self, key: &'a K) -> Result<EncodedKey<'a, K>, Failure> {
        Ok(EncodedKey {
            key,
            bytes: KeyBytes::Owned(self.key(key)?),
        })
    }

    /// The same without an allocation, if the serde can write into a buffer.
    #[inline]
    pub(crate) fn keyed_in<'a>(
        &self,
        key: &'a K,
        buffer: &'a mut Vec<u8>,
    ) -> Result<EncodedKey<'a, K>, Failure> {
        buffer.clear();
        if guard(ErrorKind::Serialize, || self.keys.try_append(key, buffer))? {
            Ok(EncodedKey {
                key,
                bytes: KeyBytes::Borrowed(buffer),
            })
        } else {
            self.keyed(key)
        }
    }

    /// Returns what is in the buffer, followed by the bytes of a value.
    pub(crate) fn value_behind(&self, buffer: &mut Vec<u8>, value: &V) -> Result<Bytes, Failure> {
        let start = buffer.len();
        if guard(ErrorKind::Serialize, || {
            self.values.try_append(value, buffer)
        })? {
            return Ok(Bytes::copy_from_slice(buffer));
        }
        let value = self.value(value)?;
        Ok(if start == 0 {
            value
        } else {
            [&buffer[..start], &value[..]].concat().into()
        })
    }

    pub(crate) fn stamped(&self, value: ValueAndTimestamp<&V>) -> Result<Bytes, Failure> {
        Ok(layout::stamped(value.timestamp, &self.value(value.value)?))
    }

    /// Returns the change that a flushed entry stands for, and its time.
    pub(crate) fn read_change(
        &self,
        entry: &FlushedEntry,
        with_old: bool,
    ) -> Result<(Change<V>, i64), Failure> {
        let mut change = Change::latest(None, None);
        let mut timestamp = entry.timestamp;
        if let Some(new) = &entry.new {
            let new = self.read_stamped(new)?;
            (change.new, timestamp) = (Some(new.value), new.timestamp);
        }
        if with_old && let Some(old) = &entry.old {
            change.old = Some(self.read_stamped(old)?.value);
        }
        Ok((change, timestamp))
    }

    pub(crate) fn read_stamped(&self, bytes: &Bytes) -> Result<ValueAndTimestamp<V>, Failure> {
        let (timestamp, value) =
            layout::split_stamped(bytes).ok_or_else(|| too_short(&self.name))?;
        Ok(ValueAndTimestamp {
            value: self.read_value(&value)?,
            timestamp,
        })
    }
}

#[derive(Debug, thiserror::Error)]
#[error(
    "the serde of store `{store}` cannot read one of its entries; if the format has changed, let \
     the serde read the old one too, or reset the application"
)]
struct UnreadableEntry {
    store: String,
    source: BoxError,
}

/// The current record is not to blame for what a store holds, so the policy must not skip it.
fn unreadable(store: &str, failure: Failure) -> Failure {
    match failure {
        Failure::Record(_, source) => Error::State(
            UnreadableEntry {
                store: store.to_owned(),
                source,
            }
            .into(),
        )
        .into(),
        fatal => fatal,
    }
}

pub(crate) fn too_short(store: &str) -> Failure {
    Error::State(format!("an entry of store `{store}` is too short").into()).into()
}

/// Calls a serde, which may be a user's.
#[inline]
pub(crate) fn encode<T: 'static>(
    serde: &DynSerde<T>,
    topic: &str,
    value: &T,
) -> Result<Bytes, Failure> {
    let bytes = guard(ErrorKind::Serialize, || serde.serialize(topic, value))?;
    bytes.map_err(|error| Failure::Record(ErrorKind::Serialize, error))
}

/// Calls a serde, which may be a user's.
#[inline]
pub(crate) fn decode<T: 'static>(
    serde: &DynSerde<T>,
    topic: &str,
    bytes: &Bytes,
) -> Result<T, Failure> {
    let value = guard(ErrorKind::Deserialize, || serde.deserialize(topic, bytes))?;
    value.map_err(|error| Failure::Record(ErrorKind::Deserialize, error))
}
