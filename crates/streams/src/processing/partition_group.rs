//! Which record a task processes next: the one with the lowest timestamp among the heads of its
//! partitions.
//!
//! Ties go as in Kafka Streams, where they follow from the layout of Java's `PriorityQueue`; so
//! that is what [`Heap`] is.

use super::{topology::Timestamps, worker::Feed};
use crate::model::{
    error::Error,
    record::{Decoded, InputRecord},
};
use client::TopicPartition;
use std::collections::VecDeque;

/// How many records of a partition are decoded to find out how far a step reaches.
const MAX_LOOKAHEAD: usize = 256;

/// Records of one partition that lie before the next record of any other.
#[derive(Debug)]
pub(crate) struct InputRun {
    pub(crate) partition: usize,
    pub(crate) records: Vec<InputRecord>,
    /// One for each record, if the source extracts timestamps.
    pub(crate) decoded: Vec<Decoded>,
}

/// An input partition with the records that wait.
pub(crate) struct Partition {
    pub(crate) at: TopicPartition,
    /// The source that reads it.
    pub(crate) source: usize,
    pub(crate) waiting: VecDeque<InputRecord>,
    pub(crate) feed: Feed,
    /// How the source finds the time of a record.
    pub(crate) timestamps: Timestamps,
    /// One for each of the first waiting records whose time has been extracted. That includes the
    /// head.
    decoded: VecDeque<Decoded>,
    /// The size of the records that wait.
    pub(crate) waiting_bytes: usize,
    /// Largest timestamp of any record whose time is known; -1 before the first.
    pub(crate) time: i64,
    /// The same of those that were processed.
    pub(crate) processed_time: i64,
    /// The offset after the last record that was processed or skipped.
    pub(crate) position: Option<i64>,
    /// Later records are from the future. They fail at once, and move no time.
    pub(crate) latest_allowed: i64,
    /// How far that is ahead of the wall clock.
    pub(crate) max_ahead_ms: i64,
    /// Whether the time of a record has differed from its timestamp in the topic.
    pub(crate) is_retimed: bool,
    /// Later records are ordered as if they had this time.
    pub(crate) max_order_time: i64,
}

impl Partition {
    pub(crate) fn new(at: TopicPartition, source: usize, timestamps: Timestamps) -> Self {
        Self {
            at,
            source,
            timestamps,
            waiting: VecDeque::new(),
            feed: Feed::Consumer,
            decoded: VecDeque::new(),
            waiting_bytes: 0,
            time: -1,
            processed_time: -1,
            position: None,
            latest_allowed: i64::MAX,
            is_retimed: false,
            max_order_time: i64::MAX,
            max_ahead_ms: i64::MAX,
        }
    }

    /// Extracts the times of the first `count` waiting records, and of all others unless the source
    /// keeps them decoded. Decoded records take memory, and are processed faster while the
    /// processor's cache still has them.
    #[inline]
    fn extract_times(&mut self, count: usize) -> Result<(), Error> {
        let Some(extract) = &self.timestamps else {
            return Ok(());
        };
        while (self.decoded.len() < count || self.decoded.back().is_none_or(Option::is_none))
            && let Some(record) = self.waiting.get_mut(self.decoded.len())
        {
            let (time, decoded) = extract(&self.at, record, self.time)?;
            self.is_retimed |= time != record.timestamp;
            record.timestamp = time;
            self.time = self.time.max(self.usable(time));
            self.decoded.push_back(decoded);
        }
        Ok(())
    }

    /// The time by which a record is ordered.
    #[inline]
    pub(crate) fn usable(&self, timestamp: i64) -> i64 {
        if timestamp > self.latest_allowed {
            -1
        } else {
            timestamp.min(self.max_order_time)
        }
    }

    /// How many of the waiting records have their time.
    fn with_times(&self) -> usize {
        if self.timestamps.is_some() {
            self.decoded.len()
        } else {
            self.waiting.len()
        }
    }
}

/// The input partitions of a task.
#[derive(Default)]
pub(crate) struct PartitionGroup {
    pub(crate) partitions: Vec<Partition>,
    heap: Heap,
}

impl PartitionGroup {
    pub(crate) fn new(partitions: Vec<Partition>) -> Self {
        Self {
            partitions,
            heap: Heap::default(),
        }
    }

    pub(crate) fn find(&self, at: &TopicPartition) -> Option<usize> {
        self.partitions
            .iter()
            .position(|partition| partition.at == *at)
    }

    /// Adds records. After an error, here and below, the group must not be used any more.
    pub(crate) fn offer(&mut self, index: usize, records: Vec<InputRecord>) -> Result<(), Error> {
        let partition = &mut self.partitions[index];
        let was_empty = partition.waiting.is_empty();
        partition.waiting_bytes += records.iter().map(InputRecord::size).sum::<usize>();
        if was_empty {
            partition.waiting = records.into();
        } else {
            partition.waiting.extend(records);
        }
        partition.extract_times(1)?;
        if let Some(head) = partition.waiting.front().filter(|_| was_empty) {
            self.heap.push((partition.usable(head.timestamp), index));
        }
        Ok(())
    }

    /// Forgets which partition comes next, in a task whose worker takes the records itself.
    pub(crate) fn forget_order(&mut self) {
        self.heap.0.clear();
    }

    /// The time of the next record.
    pub(crate) fn next_time(&self) -> Option<i64> {
        self.heap.peek().map(|(time, _)| time)
    }

    /// The time that the next records reach in every partition that has some. It looks at no more
    /// than `limit` of each.
    pub(crate) fn reach(&mut self, limit: usize) -> Result<Option<i64>, Error> {
        self.partitions
            .iter_mut()
            .try_for_each(|partition| partition.extract_times(limit.min(MAX_LOOKAHEAD)))?;
        let newest = |partition: &Partition| {
            partition
                .waiting
                .iter()
                .take(limit.min(partition.with_times()))
                .map(|record| partition.usable(record.timestamp))
                .max()
        };
        Ok(self.partitions.iter().filter_map(newest).min())
    }

    /// Takes up to `limit` records that come next, all from one partition and none later than
    /// `up_to`.
    pub(crate) fn next(&mut self, limit: usize, up_to: i64) -> Result<Option<InputRun>, Error> {
        let Some((_, index)) = self.heap.peek().filter(|(time, _)| *time <= up_to) else {
            return Ok(None);
        };
        self.heap.pop();

        let partition = &mut self.partitions[index];
        let mut count = 1;
        loop {
            partition.extract_times(count + 1)?;
            let Some(head) = partition.waiting.get(count) else {
                break;
            };
            let time = partition.usable(head.timestamp);
            let may_go_on = count < limit && time <= up_to;
            if !may_go_on || self.heap.peek().is_some() {
                self.heap.push((time, index));
                if !may_go_on || self.heap.peek() != Some((time, index)) {
                    break;
                }
                self.heap.pop();
            }
            count += 1;
        }

        partition.waiting_bytes -= partition
            .waiting
            .range(..count)
            .map(InputRecord::size)
            .sum::<usize>();

        let records = partition.waiting.drain(..count).collect();
        let decoded = partition
            .decoded
            .drain(..count.min(partition.decoded.len()))
            .collect();
        Ok(Some(InputRun {
            partition: index,
            records,
            decoded,
        }))
    }

    /// Whether records wait in another partition than this one.
    #[inline]
    pub(crate) fn has_others(&self, index: usize) -> bool {
        self.heap.0.len() > usize::from(!self.partitions[index].waiting.is_empty())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.heap.peek().is_none()
    }

    pub(crate) fn waiting(&self) -> usize {
        self.partitions
            .iter()
            .map(|partition| partition.waiting.len())
            .sum()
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
        let Some(first) = self.0.first_mut() else {
            return Some(last);
        };

        let top = std::mem::replace(first, last);
        let mut at = 0;
        while 2 * at + 1 < self.0.len() {
            let left = 2 * at + 1;
            let right = left + 1;
            let child = if right < self.0.len() && self.0[left].0 > self.0[right].0 {
                right
            } else {
                left
            };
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
        let partition = |number| Partition::new(TopicPartition::new("in", number), 0, None);
        let mut group = PartitionGroup::new((0..partitions.len() as i32).map(partition).collect());
        for (partition, times) in partitions.iter().enumerate() {
            let record = |timestamp: &i64| InputRecord {
                timestamp: *timestamp,
                ..InputRecord::default()
            };
            group
                .offer(partition, times.iter().map(record).collect())
                .unwrap();
        }
        group
    }

    /// Takes runs until nothing is left.
    #[track_caller]
    fn check(partitions: &[&[i64]], limit: usize, expected: &[(usize, &[i64])]) {
        let mut group = group(partitions);
        let mut found = Vec::new();
        while let Some(run) = group.next(limit, i64::MAX).unwrap() {
            found.push((
                run.partition,
                run.records
                    .iter()
                    .map(|record| record.timestamp)
                    .collect::<Vec<_>>(),
            ));
        }

        let expected: Vec<_> = expected
            .iter()
            .map(|(partition, times)| (*partition, times.to_vec()))
            .collect();
        assert_eq!(found, expected);
        assert!(group.is_empty());
    }

    #[test]
    fn a_run_ends_where_another_partition_comes_first() {
        check(
            &[&[1, 2, 9], &[3, 4]],
            100,
            &[(0, &[1, 2]), (1, &[3, 4]), (0, &[9])],
        );
        check(
            &[&[1, 2, 9], &[3, 4]],
            1,
            &[(0, &[1]), (0, &[2]), (1, &[3]), (1, &[4]), (0, &[9])],
        );
    }

    #[test]
    fn no_record_is_later_than_asked_for() {
        let mut group = group(&[&[1, 2, 9], &[3, 4]]);
        assert_eq!(
            (
                group.next_time(),
                group.reach(2).unwrap(),
                group.reach(9).unwrap()
            ),
            (Some(1), Some(2), Some(4))
        );
        let taken = std::iter::from_fn(|| group.next(100, 3).unwrap())
            .map(|run| run.records.len())
            .collect::<Vec<_>>();
        assert_eq!((taken, group.waiting()), (vec![2, 1], 2));
    }

    #[test]
    fn records_that_stay_decoded_are_decoded_when_they_are_needed() {
        let extract = |_: &TopicPartition, record: &InputRecord, _| {
            let decoded: Decoded = Some(Box::new(record.offset));
            Ok((record.offset * 10, decoded))
        };
        let partition = Partition::new(
            TopicPartition::new("in", 0),
            0,
            Some(std::sync::Arc::new(extract)),
        );
        let mut group = PartitionGroup::new(vec![partition]);
        group
            .offer(
                0,
                (1..=500)
                    .map(|offset| InputRecord {
                        offset,
                        ..InputRecord::default()
                    })
                    .collect(),
            )
            .unwrap();
        assert_eq!(
            (group.partitions[0].with_times(), group.next_time()),
            (1, Some(10))
        );

        let run = group.next(100, 30).unwrap().unwrap();
        let decoded: Vec<i64> = run
            .decoded
            .into_iter()
            .map(|it| *it.unwrap().downcast().unwrap())
            .collect();
        assert_eq!((decoded, group.next_time()), (vec![1, 2, 3], Some(40)));
        assert_eq!(
            (group.reach(2).unwrap(), group.reach(1000).unwrap()),
            (Some(50), Some(2590))
        );
    }

    #[test]
    fn partitions_take_turns_at_equal_times() {
        check(
            &[&[5, 5], &[5, 5]],
            100,
            &[(0, &[5]), (1, &[5]), (0, &[5]), (1, &[5])],
        );
        check(&[&[5], &[5], &[5]], 100, &[(0, &[5]), (2, &[5]), (1, &[5])]);
    }

    #[test]
    fn records_out_of_order_keep_their_place_in_the_partition() {
        check(&[&[9, 1], &[5]], 100, &[(1, &[5]), (0, &[9, 1])]);
    }
}
