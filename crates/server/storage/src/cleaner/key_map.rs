//! The latest offset of each key, in a fixed amount of memory.
//!
//! The map is a hash table with open addressing. It does not store keys, only fingerprints of 96
//! bits: two keys that look the same would cost a record, and with a billion keys the chance of
//! that is less than one in 10^10. The hash has a secret key, so nobody can make such keys on
//! purpose. An entry takes 16 bytes (Kafka's takes 24).
//!
//! Most lookups find nothing, because most keys of an old segment were not written again. The table
//! is a Robin Hood table: entries that are far from their place push aside those that are near. So
//! a search for a key that is not there ends early, even in a table that is 90 % full.
use base::{ByteCount, Offset};
use siphasher::sip128::{Hasher128, SipHasher13};
use std::hash::Hasher;

/// Makes fingerprints of keys that come in pieces.
#[derive(Clone, Copy, Debug)]
pub(super) struct KeyHasher(SipHasher13);

/// What is known of a key: 96 bits, with zeros below.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Fingerprint(u128);

impl KeyHasher {
    /// `secret` is a random number.
    pub(super) fn new(secret: u128) -> Self {
        Self(SipHasher13::new_with_keys(
            (secret >> 64) as u64,
            secret as u64,
        ))
    }

    pub(super) fn write(&mut self, piece: &[u8]) {
        self.0.write(piece);
    }

    pub(super) fn finish(&self) -> Fingerprint {
        Fingerprint(self.0.finish128().as_u128() & !OFFSET_BITS)
    }
}

/// The part of an entry that has the offset: relative to the first one, plus one. An entry of zero
/// is free.
const OFFSET_BITS: u128 = u32::MAX as u128;

const ENTRY_BYTES: usize = size_of::<u128>();

/// How large a map may be.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Limits {
    pub(super) memory: ByteCount,
    /// The part of the entries that may be used, from 0 to 1.
    pub(super) load_factor: f64,
}

#[derive(Debug)]
pub(super) struct KeyMap {
    entries: Vec<u128>,
    /// Keys in the map.
    count: usize,
    /// Most keys that the map takes.
    room: usize,
    first: Offset,
}

/// Where a key is, or where it belongs.
enum Slot {
    Occupied(usize),
    Vacant(usize),
}

impl KeyMap {
    /// A map for keys at offsets from `first` on. There are at most `records` of them, so a short
    /// log needs little memory.
    pub(super) fn new(limits: Limits, first: Offset, records: u64) -> Self {
        let load_factor = limits.load_factor.clamp(0.01, 0.99);
        // One entry stays free, so that every search ends.
        let needed = ((records as f64 / load_factor) as usize).saturating_add(2);
        let length = needed.min(limits.memory.as_usize() / ENTRY_BYTES).max(2);
        let room = ((length as f64 * load_factor) as usize).clamp(1, length - 1);
        Self {
            entries: vec![0; length],
            count: 0,
            room,
            first,
        }
    }

    /// Notes the latest offset of a key. Returns false if there is no room for it; then nothing
    /// changes.
    #[must_use]
    pub(super) fn insert(&mut self, key: Fingerprint, offset: Offset) -> bool {
        let Ok(relative) = u32::try_from(offset - self.first + 1) else {
            return false;
        };
        let entry = key.0 | u128::from(relative);
        match self.find(key) {
            Slot::Occupied(at) => self.entries[at] = entry,
            Slot::Vacant(_) if self.count == self.room => return false,
            Slot::Vacant(at) => {
                self.push_aside(at, entry);
                self.count += 1;
            }
        }
        true
    }

    /// The latest offset of a key, if the key is in the map.
    pub(super) fn latest(&self, key: Fingerprint) -> Option<Offset> {
        match self.find(key) {
            Slot::Occupied(at) => {
                Some(self.first.plus((self.entries[at] & OFFSET_BITS) as i64 - 1))
            }
            Slot::Vacant(_) => None,
        }
    }

    /// Brings the places of some keys into the processor's cache, all at the same time. One after
    /// the other, waiting for them is a quarter of the work of a cleaning.
    pub(super) fn touch<T>(&self, keys: &[(Fingerprint, T)]) {
        let places = keys.iter().map(|(key, _)| self.entries[self.home(key.0)]);
        std::hint::black_box(places.fold(0, |all, entry| all ^ entry));
    }

    /// How much of the room is used, from 0 to 1.
    pub(super) fn utilization(&self) -> f64 {
        self.count as f64 / self.room as f64
    }

    fn find(&self, key: Fingerprint) -> Slot {
        let mut at = self.home(key.0);
        let mut distance = 0;
        loop {
            let resident = self.entries[at];
            if resident & !OFFSET_BITS == key.0 && resident != 0 {
                return Slot::Occupied(at);
            }
            // The key would have pushed this one aside.
            if resident == 0 || self.distance(at) < distance {
                return Slot::Vacant(at);
            }
            at = self.after(at);
            distance += 1;
        }
    }

    /// Puts an entry at its place. Whatever is there moves on, up to the next free place.
    fn push_aside(&mut self, mut at: usize, mut entry: u128) {
        while entry != 0 {
            // Entries of one run stand in the order of their homes, so each may take the place of
            // the next.
            std::mem::swap(&mut self.entries[at], &mut entry);
            at = self.after(at);
        }
    }

    /// Where an entry would be if there were no others.
    fn home(&self, entry: u128) -> usize {
        let hash = entry >> 64;
        ((hash * self.entries.len() as u128) >> 64) as usize
    }

    /// How far the entry at a place is from its home.
    fn distance(&self, at: usize) -> usize {
        let home = self.home(self.entries[at]);
        if at >= home {
            at - home
        } else {
            at + self.entries.len() - home
        }
    }

    fn after(&self, at: usize) -> usize {
        if at + 1 == self.entries.len() {
            0
        } else {
            at + 1
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::HashMap;

    fn fingerprint(key: u64) -> Fingerprint {
        let mut hasher = KeyHasher::new(7);
        hasher.write(&key.to_be_bytes());
        hasher.finish()
    }

    fn map(memory: u64, load_factor: f64, records: u64) -> KeyMap {
        KeyMap::new(
            Limits {
                memory: ByteCount(memory),
                load_factor,
            },
            Offset(1000),
            records,
        )
    }

    #[test]
    fn knows_the_latest_offset_of_each_key() {
        for (memory, load_factor) in [(1 << 20, 0.9), (1 << 12, 0.99), (1 << 12, 0.5), (320, 0.9)] {
            let mut map = map(memory, load_factor, u64::MAX);
            let mut expected = HashMap::new();
            let mut key = 1u64;
            let mut refused = 0;
            for offset in 1000..6000 {
                key = key
                    .wrapping_mul(6_364_136_223_846_793_005)
                    .wrapping_add(1_442_695_040_888_963_407);
                let key = (key >> 40) % 3000;
                let is_known = expected.contains_key(&key);
                if map.insert(fingerprint(key), Offset(offset)) {
                    expected.insert(key, offset);
                } else {
                    assert!(!is_known && map.utilization() == 1.0);
                    refused += 1;
                }
            }

            assert_eq!(map.count, expected.len());
            assert_eq!(refused > 0, memory < 1 << 20);
            assert!(map.count as f64 <= memory as f64 / 16.0 * load_factor);
            for key in 0..3000 {
                assert_eq!(
                    map.latest(fingerprint(key)),
                    expected.get(&key).map(|offset| Offset(*offset))
                );
            }
        }
    }

    #[test]
    fn a_short_log_needs_little_memory_and_all_its_keys_fit() {
        for records in [0, 1, 2, 10, 1000] {
            let mut map = map(1 << 30, 0.9, records);
            assert!(map.entries.len() as u64 <= records * 10 / 9 + 2);
            for key in 0..records {
                assert!(
                    map.insert(fingerprint(key), Offset(1000 + key as i64)),
                    "{key} of {records}"
                );
            }
        }
        // There is always room for one key, so that a round cleans something.
        assert!(map(0, 0.0, 100).insert(fingerprint(1), Offset(1000)));
    }

    #[test]
    fn an_offset_out_of_reach_is_refused() {
        let mut map = map(1 << 10, 0.9, 10);
        let last = 1000 + i64::from(u32::MAX) - 1;
        assert!(map.insert(fingerprint(1), Offset(last)));
        assert!(!map.insert(fingerprint(1), Offset(last + 1)));
        assert_eq!(map.latest(fingerprint(1)), Some(Offset(last)));
    }

    #[test]
    fn a_fingerprint_does_not_depend_on_the_pieces() {
        let key: Vec<u8> = (0..100).collect();
        let hash = |pieces: &[&[u8]]| {
            let mut hasher = KeyHasher::new(99);
            pieces.iter().for_each(|piece| hasher.write(piece));
            hasher.finish()
        };
        for at in 0..=key.len() {
            let (front, back) = key.split_at(at);
            assert_eq!(hash(&[front, back]), hash(&[&key]), "cut at {at}");
        }
        assert_ne!(hash(&[&key]), hash(&[&key[1..]]));
        assert_ne!(hash(&[&key]), fingerprint(1));
    }
}
