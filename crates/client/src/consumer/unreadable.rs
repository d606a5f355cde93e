//! Handles batches that cannot be read.
//!
//! Most damage happens during transfer, so the batch is fetched again. If that does not help, each
//! poll returns the error until the program seeks to another position, as in Java. A program that
//! logs errors and continues must not lose the records after the batch without noticing.
use super::position::Position;
use crate::{Error, TopicPartition};
use std::collections::BTreeMap;

/// The last failure of each partition.
#[derive(Debug, Default)]
pub(super) struct UnreadableBatches(BTreeMap<TopicPartition, BatchPosition>);

#[derive(Debug)]
struct BatchPosition {
    /// The position at that time. All records before it were returned.
    offset: i64,
    /// Set when the second attempt has failed.
    failed: Option<ReadFailure>,
}

#[derive(Debug)]
struct ReadFailure {
    error: Error,
    /// Where reading can continue, if that is known.
    after: Option<Position>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    FetchAgain,
    /// Stop fetching until a seek.
    Stop,
}

impl UnreadableBatches {
    /// Records that reading a partition failed at this offset.
    pub(super) fn add(
        &mut self,
        at: &TopicPartition,
        offset: i64,
        error: Error,
        after: Option<Position>,
    ) -> Verdict {
        match self.0.get_mut(at) {
            Some(place) if place.offset == offset => {
                place.failed = Some(ReadFailure { error, after });
                Verdict::Stop
            }
            _ => {
                self.0.insert(
                    at.clone(),
                    BatchPosition {
                        offset,
                        failed: None,
                    },
                );
                Verdict::FetchAgain
            }
        }
    }

    /// Records that the program has moved to another position, or no longer reads the partition.
    pub(super) fn forget(&mut self, at: &TopicPartition) {
        self.0.remove(at);
    }

    /// Returns the failures that remain.
    pub(super) fn errors(&self) -> impl Iterator<Item = (&TopicPartition, &Error)> {
        self.0
            .iter()
            .filter_map(|(at, place)| Some((at, &place.failed.as_ref()?.error)))
    }

    /// Returns the positions after these failures, if they are known.
    pub(super) fn ways_on(&self) -> Vec<(TopicPartition, Position)> {
        let way_on = |(at, place): (&TopicPartition, &BatchPosition)| {
            Some((at.clone(), place.failed.as_ref()?.after?))
        };
        self.0.iter().filter_map(way_on).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::{Verdict::*, *};

    #[test]
    fn the_same_place_is_tried_twice() {
        let at = |partition| TopicPartition::new("t", partition);
        let mut unreadable = UnreadableBatches::default();
        for (partition, offset, expected, failed) in [
            (0, 5, FetchAgain, 0),
            (0, 5, Stop, 1),
            (0, 5, Stop, 1),
            (1, 5, FetchAgain, 1),
            // The second attempt went well, and the next place is another.
            (1, 9, FetchAgain, 1),
            (1, 9, Stop, 2),
        ] {
            let after = (partition == 0).then(|| Position::from(offset + 1));
            let verdict = unreadable.add(&at(partition), offset, Error::Closed, after);
            assert_eq!(
                (verdict, unreadable.errors().count()),
                (expected, failed),
                "{partition} {offset}"
            );
        }

        assert_eq!(unreadable.ways_on(), [(at(0), Position::from(6))]);
        unreadable.forget(&at(0));
        assert_eq!(
            unreadable
                .errors()
                .map(|(at, _)| at.partition)
                .collect::<Vec<_>>(),
            [1]
        );
        assert_eq!(unreadable.add(&at(0), 5, Error::Closed, None), FetchAgain);
    }
}
