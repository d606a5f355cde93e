//! Pure: chooses the records of a page from those that match in a window of each partition.
//!
//! A page has the records that are first by time. Within a partition it keeps the order of offsets
//! and leaves no gap, so one range for each partition says what remains, whatever the timestamps
//! are.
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
    pub(super) bytes: usize,
    pub(super) record: T,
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
            self.drop_last();
        }
    }

    /// Sorts in the direction of reading.
    fn rank(&self, entry: Option<&Entry<T>>) -> Option<i64> {
        entry.map(|entry| {
            if self.direction == Direction::Forward {
                entry.timestamp
            } else {
                !entry.timestamp
            }
        })
    }

    fn drop_last(&mut self) {
        let last = self
            .kept
            .iter()
            .max_by_key(|(_, queue)| self.rank(queue.back()))
            .map(|(index, _)| *index);
        let Some((partition, entry)) =
            last.and_then(|last| Some((last, self.pop(last, VecDeque::pop_back)?)))
        else {
            return;
        };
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
        let mut cursor = Cursor::default();
        (0..)
            .zip(partitions)
            .for_each(|(index, times)| cursor.set(index, 0..times.len() as i64));

        let mut all = Vec::new();
        while !cursor.is_empty() {
            let window = cursor.window(direction, width);
            let mut page = Page::new(window.clone(), direction, limit);
            for (partition, offset) in window
                .iter()
                .flat_map(|(index, range)| range.map(move |it| (index, it)))
            {
                let timestamp = partitions[partition as usize][offset as usize];
                if page.wants_from(partition, offset) {
                    page.add(
                        partition,
                        Entry {
                            offset,
                            timestamp,
                            bytes: 1,
                            record: (partition, offset),
                        },
                    );
                }
            }

            let (records, covered) = page.finish();
            assert!((1..=limit).contains(&records.len()));
            all.extend(records);
            cursor.advance(direction, &covered);
            cursor = cursor.to_string().parse().unwrap();
        }
        all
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
                    bytes: MAX_BYTES / 2,
                    record: offset,
                },
            );
        });
        assert_eq!(page.finish(), (vec![8, 7], "0_7_9".parse().unwrap()));
    }
}
