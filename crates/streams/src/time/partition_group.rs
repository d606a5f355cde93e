//! Which record a task processes next: the one with the lowest timestamp among the heads of its partitions.
//!
//! Ties go as in Kafka Streams, where they follow from the layout of Java's `PriorityQueue`; so that is what [`Heap`] is.

use crate::record::{Decoded, InputRecord};
use client::TopicPartition;
use std::collections::VecDeque;

/// Records of one partition that lie before the next record of any other.
#[derive(Clone, Debug)]
pub(crate) struct InputRun {
    pub(crate) partition: usize,
    pub(crate) records: Vec<InputRecord>,
}

/// An input partition with the records that wait.
#[derive(Debug)]
pub(crate) struct Partition {
    pub(crate) at: TopicPartition,
    /// The source that reads it.
    pub(crate) source: usize,
    pub(crate) waiting: VecDeque<InputRecord>,
    /// One for each record that waits, if the source extracts timestamps.
    pub(crate) decoded: VecDeque<Decoded>,
    /// The size of the records that wait.
    pub(crate) waiting_bytes: usize,
    /// Largest timestamp of any record that was offered; -1 before the first.
    pub(crate) time: i64,
    /// The same of those that were processed.
    pub(crate) processed_time: i64,
    /// The offset after the last record that was processed or skipped.
    pub(crate) position: Option<i64>,
}

impl Partition {
    pub(crate) fn new(at: TopicPartition, source: usize) -> Self {
        let (waiting, decoded) = (VecDeque::new(), VecDeque::new());
        Self { at, source, waiting, decoded, waiting_bytes: 0, time: -1, processed_time: -1, position: None }
    }
}

/// The input partitions of a task.
#[derive(Debug, Default)]
pub(crate) struct PartitionGroup {
    pub(crate) partitions: Vec<Partition>,
    heap: Heap,
}

impl PartitionGroup {
    pub(crate) fn new(partitions: Vec<Partition>) -> Self {
        Self { partitions, heap: Heap::default() }
    }

    pub(crate) fn find(&self, at: &TopicPartition) -> Option<usize> {
        self.partitions.iter().position(|partition| partition.at == *at)
    }

    /// Adds records whose timestamps are already those of the source's extractor.
    pub(crate) fn offer(&mut self, partition: usize, records: impl IntoIterator<Item = InputRecord>) {
        let Partition { waiting, waiting_bytes, .. } = &mut self.partitions[partition];
        let was_empty = waiting.is_empty();
        waiting.extend(records.into_iter().inspect(|record| *waiting_bytes += record.size()));
        if let Some(head) = waiting.front().filter(|_| was_empty) {
            self.heap.push((head.timestamp, partition));
        }
    }

    /// The time of the next record.
    pub(crate) fn next_time(&self) -> Option<i64> {
        self.heap.peek().map(|(time, _)| time)
    }

    /// The time that the next `limit` records reach in every partition that has some.
    pub(crate) fn reach(&self, limit: usize) -> Option<i64> {
        let newest =
            |partition: &Partition| partition.waiting.iter().take(limit).map(|record| record.timestamp).max();
        self.partitions.iter().filter_map(newest).min()
    }

    /// Takes up to `limit` records that come next, all from one partition and none later than `up_to`.
    pub(crate) fn next(&mut self, limit: usize, up_to: i64) -> Option<InputRun> {
        self.next_time().filter(|time| *time <= up_to)?;
        let (_, partition) = self.heap.pop()?;
        let mut records =
            Vec::with_capacity(limit.min(self.partitions[partition].waiting.len()).min(if self.is_empty() {
                1024
            } else {
                8
            }));
        loop {
            let Partition { waiting, waiting_bytes, .. } = &mut self.partitions[partition];
            records.extend(waiting.pop_front().inspect(|record| *waiting_bytes -= record.size()));
            if let Some(head) = waiting.front() {
                self.heap.push((head.timestamp, partition));
            }
            let goes_on = self.heap.peek().is_some_and(|(time, next)| next == partition && time <= up_to);
            if !goes_on || records.len() >= limit {
                return Some(InputRun { partition, records });
            }
            self.heap.pop();
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.heap.peek().is_none()
    }

    pub(crate) fn waiting(&self) -> usize {
        self.partitions.iter().map(|partition| partition.waiting.len()).sum()
    }
}

/// A heap by timestamp that treats equal ones exactly as `java.util.PriorityQueue`.
#[derive(Clone, Debug, Default)]
struct Heap(Vec<(i64, usize)>);

impl Heap {
    fn peek(&self) -> Option<(i64, usize)> {
        self.0.first().copied()
    }

    fn push(&mut self, entry: (i64, usize)) {
        let mut at = self.0.len();
        self.0.push(entry);
        while at > 0 {
            let parent = (at - 1) / 2;
            if entry.0 >= self.0[parent].0 {
                break;
            }
            self.0.swap(at, parent);
            at = parent;
        }
    }

    fn pop(&mut self) -> Option<(i64, usize)> {
        let last = self.0.pop()?;
        let Some(first) = self.0.first_mut() else { return Some(last) };
        let top = std::mem::replace(first, last);
        let mut at = 0;
        while 2 * at + 1 < self.0.len() {
            let left = 2 * at + 1;
            let right = left + 1;
            let child = if right < self.0.len() && self.0[left].0 > self.0[right].0 { right } else { left };
            if last.0 <= self.0[child].0 {
                break;
            }
            self.0.swap(at, child);
            at = child;
        }
        Some(top)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Gives each partition records with these timestamps.
    fn group(partitions: &[&[i64]]) -> PartitionGroup {
        let partition = |number| Partition::new(TopicPartition::new("in", number), 0);
        let mut group = PartitionGroup::new((0..partitions.len() as i32).map(partition).collect());
        for (partition, times) in partitions.iter().enumerate() {
            let record = |timestamp: &i64| InputRecord { timestamp: *timestamp, ..InputRecord::default() };
            group.offer(partition, times.iter().map(record));
        }
        group
    }

    /// Takes runs until nothing is left.
    #[track_caller]
    fn check(partitions: &[&[i64]], limit: usize, expected: &[(usize, &[i64])]) {
        let mut group = group(partitions);
        let mut found = Vec::new();
        while let Some(run) = group.next(limit, i64::MAX) {
            found
                .push((run.partition, run.records.iter().map(|record| record.timestamp).collect::<Vec<_>>()));
        }
        let expected: Vec<_> =
            expected.iter().map(|(partition, times)| (*partition, times.to_vec())).collect();
        assert_eq!(found, expected);
        assert!(group.is_empty());
    }

    #[test]
    fn a_run_ends_where_another_partition_comes_first() {
        check(&[&[1, 2, 9], &[3, 4]], 100, &[(0, &[1, 2]), (1, &[3, 4]), (0, &[9])]);
        check(&[&[1, 2, 9], &[3, 4]], 1, &[(0, &[1]), (0, &[2]), (1, &[3]), (1, &[4]), (0, &[9])]);
    }

    #[test]
    fn no_record_is_later_than_asked_for() {
        let mut group = group(&[&[1, 2, 9], &[3, 4]]);
        assert_eq!((group.next_time(), group.reach(2), group.reach(9)), (Some(1), Some(2), Some(4)));
        let taken =
            std::iter::from_fn(|| group.next(100, 3)).map(|run| run.records.len()).collect::<Vec<_>>();
        assert_eq!((taken, group.waiting()), (vec![2, 1], 2));
    }

    #[test]
    fn partitions_take_turns_at_equal_times() {
        check(&[&[5, 5], &[5, 5]], 100, &[(0, &[5]), (1, &[5]), (0, &[5]), (1, &[5])]);
        check(&[&[5], &[5], &[5]], 100, &[(0, &[5]), (2, &[5]), (1, &[5])]);
    }

    #[test]
    fn records_out_of_order_keep_their_place_in_the_partition() {
        check(&[&[9, 1], &[5]], 100, &[(1, &[5]), (0, &[9, 1])]);
    }
}
