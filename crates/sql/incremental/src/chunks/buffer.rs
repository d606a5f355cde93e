//! The changes that are in no run yet, in the order of their keys.
//!
//! All keys and values share one allocation. Short sorted *leaves* point into it, and have the first
//! bytes of each key as a number, which decides most comparisons.
use super::block::{Span, Version};
use std::cmp::Ordering;

const MAX_LEAF_SLOTS: usize = if cfg!(test) { 4 } else { 128 };

/// Where a key is, or else where it belongs. It is valid until the next change.
pub(super) type Search = Result<Place, Place>;

#[derive(Clone, Copy, Default)]
pub(super) struct Place {
    leaf: usize,
    slot: usize,
}

#[derive(Default)]
pub(super) struct Buffer {
    bytes: Vec<u8>,
    /// None is empty.
    leaves: Vec<Vec<Slot>>,
    slot_count: usize,
}

struct Slot {
    head: [u64; 2],
    span: Span,
    wal: Logged,
}

/// What the WAL has of a key.
#[derive(Clone, Copy, PartialEq)]
enum Logged {
    Nothing,
    Outdated,
    Current,
}

impl Buffer {
    /// Returns the memory that it takes.
    pub(super) fn bytes(&self) -> usize {
        self.bytes.len() + self.slot_count * size_of::<Slot>()
    }

    pub(super) fn search(&self, key: &[u8]) -> Search {
        self.search_near(key, &mut Place::default())
    }

    /// Looks just after `hint` first, and sets that to the place of the key. Most batches are sorted.
    pub(super) fn search_near(&self, key: &[u8], hint: &mut Place) -> Search {
        let Some((_, later_leaves)) = self.leaves.split_first() else {
            return Err(Place::default());
        };

        let [high, low] = head_of(key);
        let compare = |slot: &Slot| -> Ordering {
            if slot.head[0] != high {
                slot.head[0].cmp(&high)
            } else if slot.head[1] != low {
                slot.head[1].cmp(&low)
            } else {
                slot.span.key(&self.bytes).cmp(key)
            }
        };

        let neighbours = self
            .leaves
            .get(hint.leaf)
            .and_then(|it| it.get(hint.slot..));
        if let Some([last, next, ..]) = neighbours
            && compare(next).is_gt()
            && compare(last).is_lt()
        {
            hint.slot += 1;
            return Err(*hint);
        }

        let begins_before = |slots: &Vec<Slot>| compare(&slots[0]).is_le();
        if later_leaves.get(hint.leaf).is_some_and(begins_before)
            || !self.leaves.get(hint.leaf).is_some_and(begins_before)
        {
            hint.leaf = later_leaves.partition_point(begins_before);
        }

        let found = self.leaves[hint.leaf].binary_search_by(compare);
        hint.slot = found.unwrap_or_else(|slot| slot);
        found.map(|_| *hint).map_err(|_| *hint)
    }

    pub(super) fn value_at(&self, place: Place) -> &[u8] {
        self.leaves[place.leaf][place.slot]
            .span
            .version(&self.bytes)
            .value
    }

    /// Stores a version where its key was searched. The first one of a key says whether it hides an
    /// older one.
    pub(super) fn set(&mut self, search: Search, version: Version<'_>) {
        match search {
            Ok(place) => self.replace(place, version),
            Err(place) => self.insert(place, version),
        }
    }

    /// Passes on the versions that the WAL lacks.
    pub(super) fn take_unsaved(&mut self, mut save: impl FnMut(Version<'_>)) {
        for leaf in &mut self.leaves {
            for slot in leaf.iter_mut().filter(|it| it.wal != Logged::Current) {
                slot.wal = Logged::Current;
                save(slot.span.version(&self.bytes));
            }
        }
    }

    pub(super) fn ascending_from(&self, key: &[u8]) -> impl Iterator<Item = Version<'_>> {
        let (Ok(place) | Err(place)) = self.search(key);
        let first = self.leaves.get(place.leaf).map(|it| &it[place.slot..]);
        let later = self.leaves.iter().skip(place.leaf + 1).flatten();
        let slots = first.unwrap_or_default().iter().chain(later);
        slots.map(|slot| slot.span.version(&self.bytes))
    }

    pub(super) fn descending_before(&self, key: &[u8]) -> impl Iterator<Item = Version<'_>> {
        let (Ok(place) | Err(place)) = self.search(key);
        let last = self.leaves.get(place.leaf).map(|it| &it[..place.slot]);
        let earlier = self.leaves[..place.leaf].iter().flatten();
        let slots = earlier.chain(last.unwrap_or_default()).rev();
        slots.map(|slot| slot.span.version(&self.bytes))
    }

    fn insert(&mut self, place: Place, version: Version<'_>) {
        if self.leaves.is_empty() {
            self.leaves.push(Vec::new());
        }

        let slot = Slot {
            head: head_of(version.key),
            span: append(version, &mut self.bytes),
            wal: Logged::Nothing,
        };
        let leaf = &mut self.leaves[place.leaf];
        leaf.insert(place.slot, slot);
        self.slot_count += 1;

        if leaf.len() == MAX_LEAF_SLOTS {
            let upper_half = leaf.split_off(MAX_LEAF_SLOTS / 2);
            leaf.shrink_to_fit();
            self.leaves.insert(place.leaf + 1, upper_half);
        }
    }

    fn replace(&mut self, place: Place, mut version: Version<'_>) {
        let slot = &mut self.leaves[place.leaf][place.slot];
        debug_assert!(
            slot.span.key(&self.bytes) == version.key,
            "a search is valid only until the buffer changes"
        );

        version.hides_older = slot.span.hides_older;
        if slot.wal != Logged::Nothing {
            slot.wal = Logged::Outdated;
        } else if version.is_void() {
            return self.remove(place);
        }

        let old_value = &mut self.bytes[slot.span.value_start as usize..slot.span.end as usize];
        if let Some(room) = old_value.get_mut(..version.value.len()) {
            room.copy_from_slice(version.value);
            slot.span.end = slot.span.value_start + room.len() as u32;
        } else {
            slot.span = append(version, &mut self.bytes);
        }
    }

    fn remove(&mut self, place: Place) {
        self.leaves[place.leaf].remove(place.slot);
        self.slot_count -= 1;
        if self.leaves[place.leaf].is_empty() {
            self.leaves.remove(place.leaf);
        }
    }
}

fn append(version: Version<'_>, bytes: &mut Vec<u8>) -> Span {
    let offset = |bytes: &[u8]| u32::try_from(bytes.len()).expect("a buffer is far below 4 GiB");

    let key_start = offset(bytes);
    bytes.extend_from_slice(version.key);
    let value_start = offset(bytes);
    bytes.extend_from_slice(version.value);
    Span {
        key_start,
        value_start,
        end: offset(bytes),
        hides_older: version.hides_older,
    }
}

/// Returns the first 16 bytes of a key, filled up with zeros.
fn head_of(key: &[u8]) -> [u64; 2] {
    let mut bytes = [0; 16];
    let length = key.len().min(bytes.len());
    bytes[..length].copy_from_slice(&key[..length]);

    let head = u128::from_be_bytes(bytes);
    [(head >> 64) as u64, head as u64]
}
