//! State in memory: for tests, and for state that its changelog can bring back quickly.

use super::{Backend, Entry, Order, Snapshot, WriteBatch};
use crate::model::error::BoxError;
use bytes::Bytes;
use std::{
    collections::{BTreeMap, VecDeque},
    ops::Bound,
    sync::{PoisonError, RwLock},
};

/// How many entries a scan copies out at once, so that it holds no lock while its user thinks. It
/// begins with few, because most scans end early.
const FIRST_CHUNK: usize = 4;
const MAX_CHUNK: usize = 256;

/// A [`Backend`] that forgets everything when the program ends.
#[derive(Debug, Default)]
pub struct Memory(RwLock<BTreeMap<Bytes, Bytes>>);

impl Backend for Memory {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, BoxError> {
        Ok(self
            .0
            .read()
            .unwrap_or_else(PoisonError::into_inner)
            .get(key)
            .cloned())
    }

    fn scan(&self, from: Bytes, to: Bytes, order: Order) -> Box<dyn Iterator<Item = Entry> + '_> {
        Box::new(Scan {
            map: &self.0,
            from: Bound::Included(from),
            to: Bound::Excluded(to),
            order,
            chunk: VecDeque::new(),
            size: FIRST_CHUNK,
            finished: false,
        })
    }

    fn write(&self, batch: WriteBatch) -> Result<(), BoxError> {
        let mut map = self.0.write().unwrap_or_else(PoisonError::into_inner);
        for (from, to) in batch.cleared {
            let cleared: Vec<Bytes> = map.range(from..to).map(|(key, _)| key.clone()).collect();
            for key in cleared {
                map.remove(&key);
            }
        }
        for (key, value) in batch.entries {
            match value {
                Some(value) => map.insert(key, value),
                None => map.remove(&key),
            };
        }
        Ok(())
    }

    fn snapshot(&self) -> Box<dyn Snapshot> {
        let map = self
            .0
            .read()
            .unwrap_or_else(PoisonError::into_inner)
            .clone();
        Box::new(MemorySnapshot(Self(RwLock::new(map))))
    }
}

/// A copy of the map. The bytes are shared with it.
struct MemorySnapshot(Memory);

impl Snapshot for MemorySnapshot {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, BoxError> {
        self.0.get(key)
    }

    fn scan(&self, from: Bytes, to: Bytes, order: Order) -> Box<dyn Iterator<Item = Entry> + '_> {
        self.0.scan(from, to, order)
    }
}

struct Scan<'a> {
    map: &'a RwLock<BTreeMap<Bytes, Bytes>>,
    from: Bound<Bytes>,
    to: Bound<Bytes>,
    order: Order,
    chunk: VecDeque<(Bytes, Bytes)>,
    size: usize,
    finished: bool,
}

impl Scan<'_> {
    fn fill(&mut self) {
        if is_empty(&self.from, &self.to) {
            self.finished = true;
            return;
        }

        let map = self.map.read().unwrap_or_else(PoisonError::into_inner);
        let range = map.range((self.from.clone(), self.to.clone()));
        let copy = |(key, value): (&Bytes, &Bytes)| (key.clone(), value.clone());
        self.chunk = match self.order {
            Order::Ascending => range.take(self.size).map(copy).collect(),
            Order::Descending => range.rev().take(self.size).map(copy).collect(),
        };
        self.finished = self.chunk.len() < self.size;
        self.size = (self.size * 4).min(MAX_CHUNK);

        if let Some((last, _)) = self.chunk.back() {
            match self.order {
                Order::Ascending => self.from = Bound::Excluded(last.clone()),
                Order::Descending => self.to = Bound::Excluded(last.clone()),
            }
        }
    }
}

/// Whether no key can be in between. `BTreeMap::range` panics on some of these.
fn is_empty(from: &Bound<Bytes>, to: &Bound<Bytes>) -> bool {
    match (from, to) {
        (Bound::Included(from) | Bound::Excluded(from), Bound::Excluded(to)) => from >= to,
        _ => false,
    }
}

impl Iterator for Scan<'_> {
    type Item = Entry;

    fn next(&mut self) -> Option<Entry> {
        if self.chunk.is_empty() && !self.finished {
            self.fill();
        }
        self.chunk.pop_front().map(Ok)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(number: u32) -> Bytes {
        Bytes::copy_from_slice(&number.to_be_bytes())
    }

    fn scan(memory: &Memory, from: u32, to: u32, order: Order) -> Vec<u32> {
        let number =
            |entry: Entry| u32::from_be_bytes(entry.unwrap().0.as_ref().try_into().unwrap());
        memory.scan(key(from), key(to), order).map(number).collect()
    }

    #[test]
    fn scans_go_both_ways_over_many_chunks() {
        let memory = Memory::default();
        let entries = (0..200)
            .map(|number| (key(number), Some(key(number))))
            .collect();
        memory
            .write(WriteBatch {
                cleared: Vec::new(),
                entries,
            })
            .unwrap();
        assert_eq!(
            scan(&memory, 5, 195, Order::Ascending),
            (5..195).collect::<Vec<_>>()
        );
        assert_eq!(
            scan(&memory, 5, 195, Order::Descending),
            (5..195).rev().collect::<Vec<_>>()
        );
        assert!(scan(&memory, 7, 7, Order::Ascending).is_empty());
        assert!(scan(&memory, 9, 7, Order::Descending).is_empty());
    }

    #[test]
    fn a_snapshot_does_not_see_later_writes() {
        let memory = Memory::default();
        let write = |number| WriteBatch {
            cleared: Vec::new(),
            entries: vec![(key(number), Some(key(number)))],
        };
        memory.write(write(1)).unwrap();

        let snapshot = memory.snapshot();
        memory.write(write(2)).unwrap();
        assert_eq!(snapshot.scan(key(0), key(9), Order::Descending).count(), 1);
        assert_eq!(
            (
                snapshot.get(&key(1)).unwrap(),
                snapshot.get(&key(2)).unwrap()
            ),
            (Some(key(1)), None)
        );
    }

    #[test]
    fn ranges_are_cleared_before_entries_are_written() {
        let memory = Memory::default();
        let entries = (0..10)
            .map(|number| (key(number), Some(key(number))))
            .collect();
        memory
            .write(WriteBatch {
                cleared: Vec::new(),
                entries,
            })
            .unwrap();

        let entries = vec![(key(4), Some(key(4))), (key(9), None)];
        memory
            .write(WriteBatch {
                cleared: vec![(key(2), key(8))],
                entries,
            })
            .unwrap();
        assert_eq!(scan(&memory, 0, 100, Order::Ascending), [0, 1, 4, 8]);
    }
}
