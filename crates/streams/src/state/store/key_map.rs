//! A hash map by the bytes of keys. Short keys lie in the table itself, so that a lookup misses the
//! processor's cache only once.

use std::{
    borrow::Borrow,
    collections::HashMap,
    hash::{Hash, Hasher},
    ops::Deref,
};

pub(crate) type KeyMap<V> = HashMap<CompactKey, V, foldhash::fast::RandomState>;

const MAX_INLINE: usize = 22;

#[derive(Clone, Debug)]
pub(crate) enum CompactKey {
    Inline(u8, [u8; MAX_INLINE]),
    Heap(std::sync::Arc<[u8]>),
}

impl From<&[u8]> for CompactKey {
    fn from(key: &[u8]) -> Self {
        let mut bytes = [0; MAX_INLINE];
        let Some(start) = bytes.get_mut(..key.len()) else {
            return Self::Heap(key.into());
        };
        start.copy_from_slice(key);
        Self::Inline(key.len() as u8, bytes)
    }
}

impl Deref for CompactKey {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        match self {
            Self::Inline(length, bytes) => &bytes[..usize::from(*length)],
            Self::Heap(bytes) => bytes,
        }
    }
}

impl Borrow<[u8]> for CompactKey {
    #[inline]
    fn borrow(&self) -> &[u8] {
        self
    }
}

impl PartialEq for CompactKey {
    fn eq(&self, other: &Self) -> bool {
        **self == **other
    }
}

impl Eq for CompactKey {}

impl Hash for CompactKey {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (**self).hash(state);
    }
}
