//! What flows through a topology: records, changes of tables, and their bytes at the edges.

use bytes::Bytes;
use client::TopicPartition;
use std::{any::Any, fmt, sync::Arc};

/// What keys and values of a topology must be able to do. Every fitting type has it by itself.
///
/// A record that goes to several operators is cloned, so large values are best put into an [`Arc`].
pub trait Datum: Clone + Send + Sync + 'static {}
impl<T: Clone + Send + Sync + 'static> Datum for T {}

/// A record inside a topology: typed key and value, with time and headers beside them.
///
/// In a stream both may be null, so its records are `Record<Option<K>, Option<V>>`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record<K, V> {
    /// The key of the record.
    pub key: K,
    /// The value of the record.
    pub value: V,
    /// Milliseconds since 1970.
    pub timestamp: i64,
    /// The headers, in their order.
    pub headers: Headers,
}

impl<K, V> Record<K, V> {
    /// A record without headers.
    pub fn new(key: K, value: V, timestamp: i64) -> Self {
        Self {
            key,
            value,
            timestamp,
            headers: Headers::default(),
        }
    }

    /// The same record with another key.
    pub fn with_key<K2>(self, key: K2) -> Record<K2, V> {
        Record {
            key,
            value: self.value,
            timestamp: self.timestamp,
            headers: self.headers,
        }
    }

    /// The same record with another value.
    pub fn with_value<V2>(self, value: V2) -> Record<K, V2> {
        Record {
            key: self.key,
            value,
            timestamp: self.timestamp,
            headers: self.headers,
        }
    }

    /// The same record at another time.
    #[must_use]
    pub fn at(self, timestamp: i64) -> Self {
        Self { timestamp, ..self }
    }
}

/// A record of a stream: key and value may be null.
pub type StreamRecord<K, V> = Record<Option<K>, Option<V>>;

/// A record of a table: what became of a key.
pub(crate) type TableRecord<K, V> = Record<K, Change<V>>;

/// Headers of a record. A record without headers costs nothing, and copies share theirs.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Headers(Option<Arc<Vec<Header>>>);

/// Name and value of a header.
pub type Header = (String, Option<Bytes>);

impl Headers {
    /// The headers in their order.
    pub fn iter(&self) -> impl Iterator<Item = &Header> {
        self.0.iter().flat_map(|headers| headers.iter())
    }

    /// The value of the last header with this name.
    pub fn last(&self, name: &str) -> Option<&Bytes> {
        self.iter()
            .filter(|(found, _)| found == name)
            .last()?
            .1
            .as_ref()
    }

    /// Adds a header. Other records that share these headers do not see it.
    pub fn push(&mut self, name: impl Into<String>, value: impl Into<Bytes>) {
        let headers = self.0.get_or_insert_default();
        Arc::make_mut(headers).push((name.into(), Some(value.into())));
    }

    /// Whether there are none.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.0.as_ref().is_none_or(|headers| headers.is_empty())
    }
}

impl FromIterator<Header> for Headers {
    fn from_iter<I: IntoIterator<Item = Header>>(headers: I) -> Self {
        let headers: Vec<Header> = headers.into_iter().collect();
        Self((!headers.is_empty()).then(|| Arc::new(headers)))
    }
}

impl fmt::Debug for Headers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}

/// What became of a key in a table. `None` means that there is no value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change<V> {
    /// The value after the change. `None` if the key was deleted.
    pub new: Option<V>,
    /// The value before. Only sent where an operator behind the table needs it.
    pub old: Option<V>,
    /// Whether no later value is known. Only versioned tables see records that are not the latest.
    pub is_latest: bool,
}

impl<V> Change<V> {
    /// A change that is the latest of its key.
    pub fn latest(new: Option<V>, old: Option<V>) -> Self {
        Self {
            new,
            old,
            is_latest: true,
        }
    }
}

/// A record as it came from a partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct InputRecord {
    /// The offset of the record in its partition.
    pub offset: i64,
    /// The time of the record, in milliseconds since 1970.
    pub timestamp: i64,
    /// The key. `None` is Kafka's null.
    pub key: Option<Bytes>,
    /// The value. `None` is Kafka's null, which marks a tombstone.
    pub value: Option<Bytes>,
    /// The headers, in their order.
    pub headers: Headers,
}

impl InputRecord {
    /// Moves the headers `__key_schema_id` and `__value_schema_id` in front of the key and the
    /// value, where chosen.
    ///
    /// The bytes then stand for themselves in a store, and no record that is made from this one
    /// names the wrong schema.
    #[must_use]
    pub fn with_schema_ids_in_front(mut self, of_key: bool, of_value: bool) -> Self {
        for (is_chosen, name, part) in [
            (of_key, "__key_schema_id", &mut self.key),
            (of_value, "__value_schema_id", &mut self.value),
        ] {
            if is_chosen && let Some(id) = self.headers.last(name) {
                *part = part.as_ref().map(|bytes| [&id[..], bytes].concat().into());
                self.headers = self
                    .headers
                    .iter()
                    .filter(|(key, _)| key != name)
                    .cloned()
                    .collect();
            }
        }
        self
    }

    /// The bytes of its key, value and headers.
    #[inline]
    pub(crate) fn size(&self) -> usize {
        let length = |bytes: &Option<Bytes>| bytes.as_ref().map_or(0, Bytes::len);
        let headers: usize = self
            .headers
            .iter()
            .map(|(name, value)| name.len() + length(value))
            .sum();
        length(&self.key) + length(&self.value) + headers
    }
}

/// The [`StreamRecord`] of an input record, if it was kept when its time was extracted.
pub(crate) type Decoded = Option<Box<dyn Any + Send + Sync>>;

/// A record that a task wants to have sent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OutputRecord {
    /// The name of the topic.
    pub topic: Arc<str>,
    /// How the partition is chosen.
    pub partition: Partitioning,
    /// The time of the record, in milliseconds since 1970.
    pub timestamp: i64,
    /// The key. `None` is Kafka's null.
    pub key: Option<Bytes>,
    /// The value. `None` is Kafka's null, which marks a tombstone.
    pub value: Option<Bytes>,
    /// The headers, in their order.
    pub headers: Headers,
}

/// How an [`OutputRecord`] finds its partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Partitioning {
    /// By its key, as Kafka's producers do.
    ByKey,
    /// As a record with this key: that of a window is behind the key that counts.
    As(Bytes),
    /// To this one.
    To(i32),
}

/// The input record that has caused something; `None` in a punctuation.
pub(crate) type Origin = Option<RecordOrigin>;

/// An input record, for results that go on after its batch has ended.
#[derive(Clone, Debug)]
pub(crate) struct RecordOrigin {
    pub(crate) partition: TopicPartition,
    pub(crate) offset: i64,
    /// Only kept if the policy may look at it.
    pub(crate) record: Option<Arc<InputRecord>>,
}

impl RecordOrigin {
    /// The bytes that it keeps in memory.
    #[inline]
    pub(crate) fn size(&self) -> usize {
        self.record
            .as_ref()
            .map_or(0, |record| size_of::<InputRecord>() + record.size())
    }
}
