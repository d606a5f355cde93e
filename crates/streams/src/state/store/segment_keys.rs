//! Pure: which keys the backend may have in the segments of a windowed store.
//!
//! Joins and sessions look for the entries of a key in a range of times. The backend's filters do
//! not help with ranges, and most keys of a busy stream are new. So a store remembers the hashes of
//! the keys that it has written to each segment that it has begun itself, while there is memory for
//! them.

use super::groups::ReadCacheBudget;
use foldhash::quality::RandomState;
use std::{
    collections::{BTreeMap, HashSet},
    hash::{BuildHasher as _, BuildHasherDefault, Hasher},
};

/// What a hash takes in a table that is half full.
const BYTES_PER_KEY: usize = 20;
/// Memory is taken for this many keys at a time.
const KEYS_PER_STEP: usize = 256;

/// The keys of the segments whose keys are all known.
#[derive(Default)]
pub(super) struct SegmentKeys {
    segments: BTreeMap<u64, Keys>,
    hasher: RandomState,
}

struct Keys {
    hashes: HashSet<u64, BuildHasherDefault<Unchanged>>,
    room: ReadCacheBudget,
}

impl SegmentKeys {
    /// Notes that the backend has nothing in a segment.
    pub(super) fn begin(&mut self, segment: u64, room: ReadCacheBudget) {
        self.segments.insert(
            segment,
            Keys {
                hashes: HashSet::default(),
                room,
            },
        );
    }

    /// Notes that a key is written to the backend.
    pub(super) fn add(&mut self, segment: u64, key: &[u8]) {
        let Some(Keys { hashes, room }) = self.segments.get_mut(&segment) else {
            return;
        };
        let needs_room =
            hashes.insert(self.hasher.hash_one(key)) && hashes.len() % KEYS_PER_STEP == 1;
        if needs_room && !room.take(KEYS_PER_STEP * BYTES_PER_KEY) {
            self.segments.remove(&segment);
        }
    }

    /// Whether the backend may have an entry of a key.
    pub(super) fn may_have(&self, segment: u64, key: &[u8]) -> bool {
        let has = |keys: &Keys| {
            !keys.hashes.is_empty() && keys.hashes.contains(&self.hasher.hash_one(key))
        };
        self.segments.get(&segment).is_none_or(has)
    }

    /// Forgets the segments before `first`.
    pub(super) fn keep_from(&mut self, first: u64) {
        self.segments = self.segments.split_off(&first);
    }
}

/// Hashes a hash to itself.
#[derive(Default)]
struct Unchanged(u64);

impl Hasher for Unchanged {
    fn write(&mut self, bytes: &[u8]) {
        self.0 = bytes
            .iter()
            .fold(self.0, |hash, byte| hash << 8 | u64::from(*byte));
    }

    fn write_u64(&mut self, hash: u64) {
        self.0 = hash;
    }

    fn finish(&self) -> u64 {
        self.0
    }
}
