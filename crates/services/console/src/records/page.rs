//! Pure: chooses the records of a page from those that match in a window of each partition.
//!
//! A page has the records that are first by time. Within a partition it keeps the order of offsets
//! and leaves no gap, so one range for each partition says what remains, whatever the timestamps
//! are.
//!
//! Windows have the same number of offsets, so they reach to different times. A record waits for a
//! later round if the unread part of another partition may have one that comes before it.
//!
//! Invariant: memory is bounded by the limits, however many records match.
use super::cursor::{Cursor, Direction};
use std::collections::{BTreeMap, VecDeque};

/// A page ends before its records take more than this, unless it has only one.
const MAX_BYTES: usize = 16 << 20;

#[derive(Debug)]
pub(super) struct Entry<T> {
    pub(super) offset: i64,
    pub(super) timestamp: i64,
    /// What [`Page::note`] has returned for the record.
    pub(super) ordinal: u64,
    pub(super) bytes: usize,
    pub(super) record: T,
}

/// The records that were read in the window of one partition, whether they match or not.
#[derive(Debug)]
struct Scan {
    count: u64,
    /// The timestamp of the record that is next to the unread part of the partition.
    edge: i64,
    /// The ordinal of the first record, in the direction of reading, that the page does not cover.
    dropped: Option<u64>,
}

#[derive(Debug)]
pub(super) struct Page<T> {
    direction: Direction,
    limit: usize,
    /// The part of the window that this page stands for. It shrinks when a record does not fit.
    covered: Cursor,
    /// By partition, in the direction of reading. None is empty.
    kept: BTreeMap<i32, VecDeque<Entry<T>>>,
    count: usize,
    bytes: usize,
    scans: BTreeMap<i32, Scan>,
    /// Whether a record was dropped for the limit of bytes.
    pub(super) is_too_large: bool,
}

impl<T> Page<T> {
    pub(super) fn new(window: Cursor, direction: Direction, limit: usize) -> Self {
        Self {
            direction,
            limit,
            covered: window,
            kept: BTreeMap::new(),
            count: 0,
            bytes: 0,
            scans: BTreeMap::new(),
            is_too_large: false,
        }
    }

    /// Counts a record before the filter sees it. Returns how many of its partition came before.
    pub(super) fn note(&mut self, partition: i32, timestamp: i64) -> u64 {
        let scan = self.scans.entry(partition).or_insert(Scan {
            count: 0,
            edge: timestamp,
            dropped: None,
        });
        if self.direction == Direction::Forward {
            scan.edge = timestamp;
        }
        scan.count += 1;
        scan.count - 1
    }

    /// Returns the number of records in the offsets that need not be read again.
    pub(super) fn searched(&self) -> u64 {
        let covered = |scan: &Scan| match (scan.dropped, self.direction) {
            (None, _) => scan.count,
            (Some(ordinal), Direction::Forward) => ordinal,
            (Some(ordinal), Direction::Backward) => scan.count - ordinal - 1,
        };
        self.scans.values().map(covered).sum()
    }

    /// Drops the records that an unread one may come before. `unread` is what lies beyond the
    /// window.
    pub(super) fn hold_back(&mut self, unread: &Cursor) {
        // A window of only markers or gaps says nothing about the times beyond it.
        let edges = unread.iter().map(|(partition, _)| {
            let scan = self.scans.get(&partition);
            (
                scan.map_or(i64::MIN, |scan| self.rank_of(scan.edge)),
                partition,
            )
        });
        let Some((edge, slowest)) = edges.min() else {
            return;
        };

        // Each round gets further, even if timestamps are out of order: the slowest partition
        // keeps what it has covered, or else the page keeps a record.
        let min_count = usize::from(self.covered.get(slowest).is_none());
        let others = Vec::from_iter(self.kept.keys().copied().filter(|it| *it != slowest));
        for partition in others {
            while self.count > min_count
                && self.rank(self.kept.get(&partition).and_then(VecDeque::back)) > Some(edge)
            {
                self.drop_last_of(partition);
            }
        }
    }

    /// Whether records from this offset on can still be a part of the page.
    pub(super) fn wants_from(&self, partition: i32, offset: i64) -> bool {
        self.covered
            .get(partition)
            .is_some_and(|range| offset < range.end)
    }

    /// Adds a record that matches. Those of a partition come in the order of their offsets.
    pub(super) fn add(&mut self, partition: i32, entry: Entry<T>) {
        self.count += 1;
        self.bytes += entry.bytes;
        let queue = self.kept.entry(partition).or_default();
        match self.direction {
            Direction::Forward => queue.push_back(entry),
            Direction::Backward => queue.push_front(entry),
        }
        while self.count > self.limit || (self.bytes > MAX_BYTES && self.count > 1) {
            self.is_too_large |= self.count <= self.limit;
            self.drop_last();
        }
    }

    /// Sorts in the direction of reading.
    fn rank(&self, entry: Option<&Entry<T>>) -> Option<i64> {
        entry.map(|entry| self.rank_of(entry.timestamp))
    }

    fn rank_of(&self, timestamp: i64) -> i64 {
        match self.direction {
            Direction::Forward => timestamp,
            Direction::Backward => !timestamp,
        }
    }

    fn drop_last(&mut self) {
        let last = self
            .kept
            .iter()
            .max_by_key(|(_, queue)| self.rank(queue.back()))
            .map(|(index, _)| *index);
        if let Some(partition) = last {
            self.drop_last_of(partition);
        }
    }

    fn drop_last_of(&mut self, partition: i32) {
        let Some(entry) = self.pop(partition, VecDeque::pop_back) else {
            return;
        };
        if let Some(scan) = self.scans.get_mut(&partition) {
            scan.dropped = Some(entry.ordinal);
        }

        let range = self.covered.get(partition).unwrap_or_default();
        match self.direction {
            Direction::Forward => self.covered.set(partition, range.start..entry.offset),
            Direction::Backward => self.covered.set(partition, entry.offset + 1..range.end),
        }
    }

    fn pop(
        &mut self,
        partition: i32,
        end: fn(&mut VecDeque<Entry<T>>) -> Option<Entry<T>>,
    ) -> Option<Entry<T>> {
        let queue = self.kept.get_mut(&partition)?;
        let entry = end(queue)?;
        if queue.is_empty() {
            self.kept.remove(&partition);
        }
        self.count -= 1;
        self.bytes -= entry.bytes;
        Some(entry)
    }

    /// Returns the records in their order, and the offsets that need not be read again.
    pub(super) fn finish(mut self) -> (Vec<T>, Cursor) {
        let mut records = Vec::with_capacity(self.count);
        while let Some((&first, _)) = self
            .kept
            .iter()
            .min_by_key(|(_, queue)| self.rank(queue.front()))
        {
            records.extend(
                self.pop(first, VecDeque::pop_front)
                    .map(|entry| entry.record),
            );
        }
        (records, self.covered)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads partitions, which are lists of timestamps, page by page. Returns partition and offset
    /// of each record.
    fn read(
        partitions: &[&[i64]],
        direction: Direction,
        limit: usize,
        width: i64,
    ) -> Vec<(i32, i64)> {
        search(partitions, direction, limit, width, |_| true)
    }

    /// Like [`read`], for the records whose timestamps match.
    fn search(
        partitions: &[&[i64]],
        direction: Direction,
        limit: usize,
        width: i64,
        matches: fn(i64) -> bool,
    ) -> Vec<(i32, i64)> {
        let mut cursor = Cursor::default();
        (0..)
            .zip(partitions)
            .for_each(|(index, times)| cursor.set(index, 0..times.len() as i64));

        let total = cursor.len();
        let mut searched = 0_u64;
        let mut all = Vec::new();
        while !cursor.is_empty() {
            let window = cursor.window(direction, width);
            let mut page = Page::new(window.clone(), direction, limit);
            for (partition, offset) in window
                .iter()
                .flat_map(|(index, range)| range.map(move |it| (index, it)))
            {
                let timestamp = partitions[partition as usize][offset as usize];
                if !page.wants_from(partition, offset) {
                    continue;
                }
                let ordinal = page.note(partition, timestamp);
                if matches(timestamp) {
                    page.add(
                        partition,
                        Entry {
                            offset,
                            timestamp,
                            ordinal,
                            bytes: 1,
                            record: (partition, offset),
                        },
                    );
                }
            }

            page.hold_back(&cursor.beyond(direction, &window));
            searched += page.searched();
            let (records, covered) = page.finish();
            assert!(records.len() <= limit);
            assert!(!covered.is_empty(), "each round gets further");
            all.extend(records);
            cursor.advance(direction, &covered);
            cursor = cursor.to_string().parse().unwrap();
        }
        assert_eq!(searched.cast_signed(), total, "each record counts once");
        all
    }

    #[test]
    fn matches_wait_for_a_busier_partition() {
        let partitions: [&[i64]; 2] = [&[20, 21, 23, 25, 26, 27, 29, 31], &[2, 4, 40]];
        let is_even = |time: i64| time % 2 == 0;
        let mut expected = [(1, 0), (1, 1), (0, 0), (0, 4), (1, 2)];
        for direction in [Direction::Forward, Direction::Backward] {
            for (limit, width) in [(9, 1), (9, 3), (1, 3), (2, 9)] {
                assert_eq!(
                    search(&partitions, direction, limit, width, is_even),
                    expected
                );
            }
            expected.reverse();
        }
    }

    #[test]
    fn partitions_are_merged_by_time() {
        let partitions: [&[i64]; 2] = [&[1, 4, 5], &[2, 3, 6]];
        let mut expected = [(0, 0), (1, 0), (1, 1), (0, 1), (0, 2), (1, 2)];
        assert_eq!(read(&partitions, Direction::Forward, 2, 2), expected);
        expected.reverse();
        assert_eq!(read(&partitions, Direction::Backward, 2, 2), expected);
    }

    #[test]
    fn pages_have_each_record_once_whatever_the_timestamps_are() {
        let partitions: [&[i64]; 4] = [
            &[9, 1, 8, 2, 7, -1, 3],
            &[],
            &[5, 5, 5, 5],
            &[i64::MAX, 0, i64::MIN],
        ];

        for direction in [Direction::Forward, Direction::Backward] {
            for (limit, width) in (1..8).flat_map(|limit| (1..8).map(move |width| (limit, width))) {
                let all = read(&partitions, direction, limit, width);
                for (index, times) in (0..).zip(partitions) {
                    let mut offsets: Vec<_> = all
                        .iter()
                        .filter(|it| it.0 == index)
                        .map(|it| it.1)
                        .collect();
                    if direction == Direction::Backward {
                        offsets.reverse();
                    }
                    assert_eq!(
                        offsets,
                        Vec::from_iter(0..times.len() as i64),
                        "{direction:?} {limit} {width}"
                    );
                }
            }
        }
    }

    #[test]
    fn large_records_end_a_page_early() {
        let mut page = Page::new("0_0_9".parse().unwrap(), Direction::Backward, 9);
        (0..9).for_each(|offset| {
            page.add(
                0,
                Entry {
                    offset,
                    timestamp: 0,
                    ordinal: 0,
                    bytes: MAX_BYTES / 2,
                    record: offset,
                },
            );
        });
        assert_eq!(page.finish(), (vec![8, 7], "0_7_9".parse().unwrap()));
    }
}
