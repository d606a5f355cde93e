//! Pure: a range of keys, in the order of their bytes.

use bytes::Bytes;
use std::ops::{Bound, RangeBounds};

/// The keys with `from <= key < to`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct KeyRange {
    pub(crate) from: Bytes,
    /// `None` if the range has no end.
    pub(crate) to: Option<Bytes>,
}

impl KeyRange {
    pub(crate) fn new(from: Bound<Bytes>, to: Bound<Bytes>) -> Self {
        let from = match from {
            Bound::Included(key) => key,
            Bound::Excluded(key) => successor(&key),
            Bound::Unbounded => Bytes::new(),
        };
        let to = match to {
            Bound::Included(key) => Some(successor(&key)),
            Bound::Excluded(key) => Some(key),
            Bound::Unbounded => None,
        };
        Self { from, to }
    }

    /// Encodes the bounds of a range of typed keys.
    pub(crate) fn encode<K, E>(
        keys: &impl RangeBounds<K>,
        to_bytes: impl Fn(&K) -> Result<Bytes, E>,
    ) -> Result<Self, E> {
        let bound = |bound: Bound<&K>| match bound {
            Bound::Included(key) => to_bytes(key).map(Bound::Included),
            Bound::Excluded(key) => to_bytes(key).map(Bound::Excluded),
            Bound::Unbounded => Ok(Bound::Unbounded),
        };
        Ok(Self::new(
            bound(keys.start_bound())?,
            bound(keys.end_bound())?,
        ))
    }

    pub(crate) fn all() -> Self {
        Self {
            from: Bytes::new(),
            to: None,
        }
    }

    pub(crate) fn key(key: Bytes) -> Self {
        Self {
            to: Some(successor(&key)),
            from: key,
        }
    }

    /// The keys that begin with these bytes.
    pub(crate) fn prefix(prefix: Bytes) -> Self {
        let last = prefix.iter().rposition(|byte| *byte < u8::MAX);
        Self {
            to: last.map(|last| [&prefix[..last], &[prefix[last] + 1]].concat().into()),
            from: prefix,
        }
    }

    /// The key, if the range has exactly one.
    pub(crate) fn only_key(&self) -> Option<&Bytes> {
        (self.to.as_ref()?.strip_suffix(&[0])? == self.from).then_some(&self.from)
    }

    pub(crate) fn contains(&self, key: &[u8]) -> bool {
        *self.from <= *key && self.to.as_ref().is_none_or(|to| *key < **to)
    }

    /// The keys that are in both ranges.
    pub(super) fn intersect(self, other: &Self) -> Self {
        let to = [self.to, other.to.clone()].into_iter().flatten().min();
        Self {
            from: self.from.max(other.from.clone()),
            to,
        }
    }
}

/// The smallest key after this one.
fn successor(key: &[u8]) -> Bytes {
    [key, &[0]].concat().into()
}
