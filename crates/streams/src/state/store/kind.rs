//! What a store is, and how Kafka writes the keys of its kind.

use super::groups::Suffix;
use bytes::{Buf as _, BufMut, Bytes, BytesMut};
use std::sync::Arc;

/// What a store is and how it is kept.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct StoreSpec {
    pub(crate) name: Arc<str>,
    pub(crate) kind: StoreKind,
    /// Whether changes go to a changelog topic.
    pub(crate) logged: bool,
    /// Whether changes go downstream at the commit only.
    pub(crate) cached: bool,
}

impl StoreSpec {
    /// The store of a global table.
    pub(crate) fn global(name: &str) -> Self {
        Self {
            name: name.into(),
            kind: StoreKind::KeyValue,
            logged: false,
            cached: false,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StoreKind {
    /// One value for each key, with its timestamp.
    KeyValue,
    /// The same without timestamps.
    Plain,
    /// Changes that `suppress` holds back. Each commit logs what has changed.
    Buffer,
    /// The values that a key had, with their timestamps, as far back as `history`.
    Versioned { history: i64 },
    /// Windows are kept while their start is less than this before the largest one.
    Window { retention: i64 },
    /// The same by the end of the session.
    Session { retention: i64 },
}

impl StoreKind {
    pub(crate) fn retention(self) -> Option<i64> {
        match self {
            Self::KeyValue | Self::Plain | Self::Buffer | Self::Versioned { .. } => None,
            Self::Window { retention } | Self::Session { retention } => Some(retention),
        }
    }

    /// Whether old entries are dropped as time goes on.
    pub(crate) fn expires(self) -> bool {
        !matches!(self, Self::KeyValue | Self::Plain | Self::Buffer)
    }

    /// The length of a segment. Kafka drops whole segments: half a retention long, and a minute at
    /// least.
    pub(crate) fn segment_interval(self) -> i64 {
        self.retention()
            .map_or(i64::MAX, |retention| (retention / 2).max(60_000))
    }

    /// The segment that has the entries of a time.
    pub(super) fn segment(self, time: i64) -> u64 {
        u64::try_from(time / self.segment_interval()).unwrap_or(0)
    }

    /// Whether values have their timestamp before them.
    pub(crate) fn is_stamped(self) -> bool {
        matches!(self, Self::KeyValue | Self::Window { .. })
    }

    /// Tells stores apart whose entries have different forms.
    pub(super) fn form(self) -> u8 {
        match self {
            Self::KeyValue => 1,
            Self::Plain | Self::Buffer => 2,
            Self::Versioned { .. } => 3,
            Self::Window { .. } => 4,
            Self::Session { .. } => 5,
        }
    }

    /// Kafka's bytes for a key of a windowed store.
    pub(super) fn windowed_key(self, key: &[u8], suffix: Suffix) -> Bytes {
        let mut bytes = BytesMut::with_capacity(key.len() + self.suffix_len());
        bytes.put_slice(key);
        self.put_suffix(&mut bytes, suffix);
        bytes.freeze()
    }

    pub(super) fn put_suffix(self, bytes: &mut BytesMut, Suffix(first, second): Suffix) {
        bytes.put_u64(first);
        match self {
            Self::Session { .. } => bytes.put_u64(second),
            // The number has four bytes.
            _ => bytes.put_uint(second, 4),
        }
    }

    pub(super) fn suffix_len(self) -> usize {
        if let Self::Session { .. } = self {
            16
        } else {
            12
        }
    }

    /// The length of the key itself, and what follows it.
    pub(super) fn split(self, bytes: &[u8]) -> Option<(usize, Suffix)> {
        let length = bytes.len().checked_sub(self.suffix_len())?;
        let (first, mut second) = bytes[length..].split_at_checked(8)?;
        let first = u64::from_be_bytes(first.try_into().ok()?);
        Some((length, Suffix(first, second.get_uint(second.len()))))
    }
}
