//! Keys and values as bytes. The built-in formats are those of Kafka's Java serializers.
//!
//! A null never reaches a [`Serde`]: it has no bytes in Kafka, and is `None` in a topology.

#[cfg(feature = "registry")]
mod registry;
pub(crate) mod waiting;

#[cfg(feature = "prost")]
pub use registry::generated::ProstSerde;
#[cfg(feature = "registry")]
pub use {
    registry::{SchemaError, SchemaRegistry, SchemaSerde},
    schema::registry::Format,
};

use super::{
    record::{Change, Datum},
    windows::{Window, Windowed, millis, session_key, split_session_key},
};
use ::serde::{Serialize, de::DeserializeOwned};
use base::varint::{to_zigzag, write_varint};
use bytes::Bytes;
use std::{fmt, marker::PhantomData, sync::Arc, time::Duration};

/// Why bytes could not be read, or a value not be written.
pub type SerdeError = Box<dyn std::error::Error + Send + Sync>;

/// The error of a serde that has failed for a reason outside the record, such as a schema registry
/// that is down.
///
/// It is also recognised inside other errors, such as those of `anyhow`. It never reaches the
/// [`ErrorPolicy`](crate::ErrorPolicy), so the record is neither skipped nor committed.
#[derive(Debug, thiserror::Error)]
#[error(transparent)]
pub struct Unavailable(client::Unavailable);

impl Unavailable {
    /// Marks an error as not being the fault of the record.
    pub fn new(cause: impl Into<SerdeError>) -> Self {
        Self(client::Unavailable::new(cause))
    }
}

/// Turns a type into bytes and back.
///
/// The topic is the one that the bytes are from or for; formats with a schema registry find their
/// subject by it.
///
/// ```
/// use mainstem_streams::serde::{Serde, SerdeError};
/// use bytes::Bytes;
///
/// /// A temperature as text, such as `21.5C`.
/// struct Celsius;
///
/// impl Serde<f64> for Celsius {
///     fn serialize(&self, _topic: &str, degrees: &f64) -> Result<Bytes, SerdeError> {
///         Ok(format!("{degrees}C").into())
///     }
///     fn deserialize(&self, _topic: &str, bytes: &Bytes) -> Result<f64, SerdeError> {
///         Ok(std::str::from_utf8(bytes)?.trim_end_matches('C').parse()?)
///     }
/// }
/// # assert_eq!(Celsius.deserialize("", &Celsius.serialize("", &21.5).unwrap()).unwrap(), 21.5);
/// ```
pub trait Serde<T>: Send + Sync + 'static {
    /// Returns the bytes of a value for this topic.
    fn serialize(&self, topic: &str, value: &T) -> Result<Bytes, SerdeError>;
    /// Reads a value from the bytes of a record of this topic.
    fn deserialize(&self, topic: &str, bytes: &Bytes) -> Result<T, SerdeError>;

    /// Appends the bytes of a value to a buffer, which spares an allocation. They must be those of
    /// [`serialize`](Self::serialize), for any topic. If it returns `false`, the buffer is
    /// discarded, and `serialize` is called.
    fn try_append(&self, _value: &T, _buffer: &mut Vec<u8>) -> bool {
        false
    }

    /// The part of a serialised key that chooses its partition: all of it, unless a window stands
    /// behind it.
    fn partition_bytes(&self, key: &Bytes) -> Bytes {
        key.clone()
    }

    /// Whether the bytes begin with the id of a schema, which a producer may have put into a header
    /// instead.
    ///
    /// A source then [moves that header](crate::InputRecord::with_schema_ids_in_front) to the front
    /// of the bytes.
    fn has_schema_id(&self) -> bool {
        false
    }

    /// Takes the id of the schema off serialised bytes, if it belongs into a header. Returns the
    /// header's value and the rest.
    ///
    /// A sink calls it for the topics that others read. Stores and internal topics keep the id in
    /// front.
    fn split_schema_id(&self, _bytes: &Bytes) -> Result<Option<(Bytes, Bytes)>, SerdeError> {
        Ok(None)
    }

    /// Returns a function that estimates the memory of a value in bytes, if stores may keep values
    /// decoded.
    ///
    /// An aggregate in a cached store is then serialized once for each commit, and a table that a
    /// stream is joined with deserializes each row once. Return it only if serializing never fails,
    /// and reading the bytes gives the same value.
    fn size_in_memory(&self) -> Option<fn(&T) -> usize> {
        None
    }
}

/// A serde that was chosen at run time. It is a [`Serde`] itself.
pub type DynSerde<T> = Arc<dyn Serde<T>>;

impl<T: 'static> Serde<T> for DynSerde<T> {
    fn serialize(&self, topic: &str, value: &T) -> Result<Bytes, SerdeError> {
        (**self).serialize(topic, value)
    }

    fn deserialize(&self, topic: &str, bytes: &Bytes) -> Result<T, SerdeError> {
        (**self).deserialize(topic, bytes)
    }

    fn try_append(&self, value: &T, buffer: &mut Vec<u8>) -> bool {
        (**self).try_append(value, buffer)
    }

    fn partition_bytes(&self, key: &Bytes) -> Bytes {
        (**self).partition_bytes(key)
    }

    fn has_schema_id(&self) -> bool {
        (**self).has_schema_id()
    }

    fn split_schema_id(&self, bytes: &Bytes) -> Result<Option<(Bytes, Bytes)>, SerdeError> {
        (**self).split_schema_id(bytes)
    }

    fn size_in_memory(&self) -> Option<fn(&T) -> usize> {
        (**self).size_in_memory()
    }
}

/// Text in UTF-8, as Java's `StringSerializer` writes it.
#[derive(Clone, Copy, Debug)]
pub struct Str;

impl Serde<String> for Str {
    fn serialize(&self, _topic: &str, value: &String) -> Result<Bytes, SerdeError> {
        Ok(Bytes::copy_from_slice(value.as_bytes()))
    }

    /// Replaces what is not UTF-8, as Java does.
    fn deserialize(&self, _topic: &str, bytes: &Bytes) -> Result<String, SerdeError> {
        Ok(String::from_utf8_lossy(bytes).into_owned())
    }
}

/// Bytes as they are.
#[derive(Clone, Copy, Debug)]
pub struct Raw;

impl Serde<Bytes> for Raw {
    fn serialize(&self, _topic: &str, value: &Bytes) -> Result<Bytes, SerdeError> {
        Ok(value.clone())
    }

    /// Copies the bytes: a slice would keep the whole response of the broker in memory.
    fn deserialize(&self, _topic: &str, bytes: &Bytes) -> Result<Bytes, SerdeError> {
        Ok(Bytes::copy_from_slice(bytes))
    }
}

macro_rules! numbers {
    ($($(#[$doc:meta])* $name:ident: $type:ty;)*) => {$(
        $(#[$doc])*
        #[derive(Clone, Copy, Debug)]
        pub struct $name;

        impl Serde<$type> for $name {
            fn serialize(&self, _topic: &str, value: &$type) -> Result<Bytes, SerdeError> {
                Ok(Bytes::copy_from_slice(&value.to_be_bytes()))
            }

            fn deserialize(&self, _topic: &str, bytes: &Bytes) -> Result<$type, SerdeError> {
                let exact = bytes.as_ref().try_into();
                let exact = exact.map_err(|_| format!("{} bytes are no {}", bytes.len(), stringify!($type)))?;
                Ok(<$type>::from_be_bytes(exact))
            }
        }
    )*};
}

numbers! {
    /// Java's `Short`.
    I16: i16;
    /// Java's `Integer`.
    I32: i32;
    /// Java's `Long`.
    I64: i64;
    /// Java's `Float`.
    F32: f32;
    /// Java's `Double`.
    F64: f64;
}

/// Stands where the DSL was given no serde. The builder has noted the problem, so nothing is ever
/// read by it.
pub(crate) struct MissingSerde;

impl<T> Serde<T> for MissingSerde {
    fn serialize(&self, _topic: &str, _value: &T) -> Result<Bytes, SerdeError> {
        Err("there is no serde".into())
    }

    fn deserialize(&self, _topic: &str, _bytes: &Bytes) -> Result<T, SerdeError> {
        Err("there is no serde".into())
    }
}

/// Keys of windowed tables in a topic, as Java's `TimeWindowedSerializer` writes them: the key and
/// the window's start.
pub struct TimeWindowed<K> {
    inner: DynSerde<K>,
    size: i64,
}

impl<K: 'static> TimeWindowed<K> {
    /// Windows of this size. For sliding windows it is the time difference.
    pub fn new(key: impl Serde<K>, size: Duration) -> Self {
        Self::with_millis(Arc::new(key), millis(size))
    }

    pub(crate) fn with_millis(inner: DynSerde<K>, size: i64) -> Self {
        Self { inner, size }
    }
}

impl<K: 'static> Serde<Windowed<K>> for TimeWindowed<K> {
    fn serialize(&self, topic: &str, value: &Windowed<K>) -> Result<Bytes, SerdeError> {
        let key = self.inner.serialize(topic, &value.key)?;
        Ok([key.as_ref(), &value.window.start.to_be_bytes()]
            .concat()
            .into())
    }

    fn deserialize(&self, topic: &str, bytes: &Bytes) -> Result<Windowed<K>, SerdeError> {
        let (key, start) = bytes
            .split_last_chunk::<8>()
            .ok_or("a windowed key is too short")?;
        let start = i64::from_be_bytes(*start);
        let window = Window {
            start,
            end: start.saturating_add(self.size),
        };
        Ok(Windowed {
            key: self.inner.deserialize(topic, &bytes.slice(..key.len()))?,
            window,
        })
    }

    fn partition_bytes(&self, key: &Bytes) -> Bytes {
        key.slice(..key.len().saturating_sub(8))
    }

    fn has_schema_id(&self) -> bool {
        self.inner.has_schema_id()
    }

    fn split_schema_id(&self, bytes: &Bytes) -> Result<Option<(Bytes, Bytes)>, SerdeError> {
        self.inner.split_schema_id(bytes)
    }
}

/// Keys of session tables in a topic, as Java's `SessionWindowedSerializer` writes them: key, end
/// and start.
pub struct SessionWindowed<K> {
    inner: DynSerde<K>,
}

impl<K: 'static> SessionWindowed<K> {
    /// Wraps the serde of the keys.
    pub fn new(key: impl Serde<K>) -> Self {
        Self {
            inner: Arc::new(key),
        }
    }
}

impl<K: 'static> Serde<Windowed<K>> for SessionWindowed<K> {
    fn serialize(&self, topic: &str, value: &Windowed<K>) -> Result<Bytes, SerdeError> {
        let key = self.inner.serialize(topic, &value.key)?;
        Ok(session_key(&key, value.window.start, value.window.end))
    }

    fn deserialize(&self, topic: &str, bytes: &Bytes) -> Result<Windowed<K>, SerdeError> {
        let (key, start, end) = split_session_key(bytes).ok_or("a windowed key is too short")?;
        Ok(Windowed {
            key: self.inner.deserialize(topic, &key)?,
            window: Window { start, end },
        })
    }

    fn partition_bytes(&self, key: &Bytes) -> Bytes {
        key.slice(..key.len().saturating_sub(16))
    }

    fn has_schema_id(&self) -> bool {
        self.inner.has_schema_id()
    }

    fn split_schema_id(&self, bytes: &Bytes) -> Result<Option<(Bytes, Bytes)>, SerdeError> {
        self.inner.split_schema_id(bytes)
    }
}

/// Changes of a table on their way through a repartition topic, as Java's `ChangedSerializer`
/// writes them: the new value, the old one, or both, and a byte that tells which.
pub(crate) struct ChangeSerde<V>(pub(crate) DynSerde<V>);

impl<V: 'static> Serde<Change<V>> for ChangeSerde<V> {
    fn serialize(&self, topic: &str, change: &Change<V>) -> Result<Bytes, SerdeError> {
        let write = |value: &Option<V>| {
            value
                .as_ref()
                .map(|value| self.0.serialize(topic, value))
                .transpose()
        };
        let bytes = match (write(&change.new)?, write(&change.old)?) {
            (Some(new), Some(old)) => {
                [&zigzag(new.len()), new.as_ref(), old.as_ref(), &[2]].concat()
            }
            (Some(new), None) => [new.as_ref(), &[1]].concat(),
            (None, Some(old)) => [old.as_ref(), &[0]].concat(),
            (None, None) => return Err("a change has neither an old nor a new value".into()),
        };
        Ok(bytes.into())
    }

    fn deserialize(&self, topic: &str, bytes: &Bytes) -> Result<Change<V>, SerdeError> {
        let Some((kind, rest)) = bytes.split_last() else {
            return Err("a change is empty".into());
        };
        let rest = bytes.slice(..rest.len());

        // Kinds 3 to 5 are those of versioned tables, with one more byte that tells whether the
        // change is the latest.
        let (kind, rest, is_latest) = match kind {
            0..=2 => (*kind, rest, true),
            3..=5 => {
                let Some((latest, body)) = rest.split_last() else {
                    return Err("a change is too short".into());
                };
                (kind - 3, rest.slice(..body.len()), *latest == 1)
            }
            _ => return Err(format!("a change has the unknown kind {kind}").into()),
        };

        let read = |bytes: Bytes| self.0.deserialize(topic, &bytes).map(Some);
        let (new, old) = match kind {
            0 => (None, read(rest)?),
            1 => (read(rest)?, None),
            _ => {
                let (length, header) = read_zigzag(&rest).ok_or("a change has no length")?;
                let end = header.checked_add(length).filter(|end| *end <= rest.len());
                let end = end.ok_or("a change is shorter than it says")?;
                (read(rest.slice(header..end))?, read(rest.slice(end..))?)
            }
        };
        Ok(Change {
            new,
            old,
            is_latest,
        })
    }
}

/// Kafka's variable-length integer.
fn zigzag(number: usize) -> Vec<u8> {
    let mut bytes = Vec::new();
    write_varint(to_zigzag(number as i64), &mut bytes);
    bytes
}

/// The number, and how many bytes it took.
fn read_zigzag(bytes: &[u8]) -> Option<(usize, usize)> {
    let mut number = 0;
    for (index, byte) in bytes.iter().take(5).enumerate() {
        number |= usize::from(byte & 0x7f) << (7 * index);
        if byte & 0x80 == 0 {
            return (number & 1 == 0).then_some((number >> 1, index + 1));
        }
    }
    None
}

macro_rules! opaque {
    ($($name:ident)*) => {$(
        impl<K> fmt::Debug for $name<K> {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(stringify!($name))
            }
        }
    )*};
}
opaque!(TimeWindowed SessionWindowed);

/// JSON of any type that [`::serde`] can read and write.
pub struct Json<T>(PhantomData<fn() -> T>);

impl<T> Json<T> {
    /// Creates the serde.
    pub fn new() -> Self {
        Self(PhantomData)
    }
}

impl<T> Default for Json<T> {
    fn default() -> Self {
        Self::new()
    }
}

impl<T> Clone for Json<T> {
    fn clone(&self) -> Self {
        Self::new()
    }
}

impl<T> fmt::Debug for Json<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Json")
    }
}

impl<T: Serialize + DeserializeOwned + Datum> Serde<T> for Json<T> {
    fn serialize(&self, _topic: &str, value: &T) -> Result<Bytes, SerdeError> {
        Ok(serde_json::to_vec(value)?.into())
    }

    fn deserialize(&self, _topic: &str, bytes: &Bytes) -> Result<T, SerdeError> {
        Ok(serde_json::from_slice(bytes)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_have_the_bytes_of_java() {
        assert_eq!(
            I64.serialize("", &-2).unwrap().as_ref(),
            [0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xfe]
        );
        assert_eq!(
            I32.deserialize("", &Bytes::from_static(&[0, 0, 1, 0]))
                .unwrap(),
            256
        );
        assert_eq!(
            F64.serialize("", &1.0).unwrap().as_ref(),
            [0x3f, 0xf0, 0, 0, 0, 0, 0, 0]
        );
    }

    #[test]
    fn a_number_of_the_wrong_length_is_an_error() {
        assert!(I64.deserialize("", &Bytes::from_static(b"abc")).is_err());
    }
}
