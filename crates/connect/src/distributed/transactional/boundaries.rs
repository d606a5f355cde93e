//! Pure: when the transaction of a source task must be committed, and with which source offsets.
//!
//! A record without an offset is covered only by a later record of its source partition. A commit
//! before that would make the next task repeat the record. So the commit waits, if the connector
//! has declared that such a record will come.

use crate::{
    record::{SourceOffset, SourceOffsets, SourcePartition},
    settings::exactly_once::Boundary,
};
use std::{collections::HashMap, sync::Arc, time::Instant};

/// The source offsets of the open transaction.
#[derive(Debug)]
pub(super) struct Boundaries {
    boundary: Boundary,
    waits_for_offsets: bool,
    partitions: Vec<Partition>,
    indexes: HashMap<SourcePartition, usize>,
    /// The index of the last record's partition, which the next one probably has, too.
    last: usize,
    /// The number of partitions whose last record has no offset.
    uncovered: usize,
    is_due: bool,
    last_commit: Instant,
}

#[derive(Debug)]
struct Partition {
    name: SourcePartition,
    offset: Option<SourceOffset>,
    is_covered: bool,
}

impl Boundaries {
    pub(super) fn new(boundary: Boundary, waits_for_offsets: bool, now: Instant) -> Self {
        Self {
            boundary,
            waits_for_offsets,
            partitions: Vec::new(),
            indexes: HashMap::new(),
            last: 0,
            uncovered: 0,
            is_due: false,
            last_commit: now,
        }
    }

    /// Adds a record that was sent, dropped or skipped.
    pub(super) fn add(&mut self, name: &SourcePartition, offset: Option<SourceOffset>) {
        if !self
            .partitions
            .get(self.last)
            .is_some_and(|last| Arc::ptr_eq(&last.name, name))
        {
            self.last = *self.indexes.entry(name.clone()).or_insert_with(|| {
                self.partitions.push(Partition {
                    name: name.clone(),
                    offset: None,
                    is_covered: true,
                });
                self.partitions.len() - 1
            });
        }

        let partition = &mut self.partitions[self.last];
        self.uncovered =
            self.uncovered + usize::from(offset.is_none()) - usize::from(!partition.is_covered);
        partition.is_covered = offset.is_some();
        if offset.is_some() {
            partition.offset = offset;
        }
    }

    /// Whether no record was added since the last commit.
    pub(super) fn is_empty(&self) -> bool {
        self.partitions.is_empty()
    }

    pub(super) fn end_poll(&mut self, now: Instant) {
        if self.boundary == Boundary::Poll
            || self.deadline().is_some_and(|deadline| deadline <= now)
        {
            self.request_commit();
        }
    }

    /// Asks for a commit at the next possible point, unless the connector defines the boundaries.
    pub(super) fn request_commit(&mut self) {
        self.is_due = !self.is_empty() && self.boundary != Boundary::Connector;
    }

    /// Returns when the caller must call [`Boundaries::request_commit`] even if no poll ends.
    pub(super) fn deadline(&self) -> Option<Instant> {
        match self.boundary {
            Boundary::Interval(interval) if !self.is_empty() && !self.is_due => {
                self.last_commit.checked_add(interval)
            }
            _ => None,
        }
    }

    pub(super) fn must_commit(&self) -> bool {
        self.is_due && (self.uncovered == 0 || !self.waits_for_offsets)
    }

    /// Returns the offsets for a commit, and begins the next transaction.
    pub(super) fn take(&mut self, now: Instant) -> SourceOffsets {
        let ended = std::mem::replace(self, Self::new(self.boundary, self.waits_for_offsets, now));
        ended
            .partitions
            .into_iter()
            .filter_map(|partition| Some((partition.name, partition.offset?)))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    /// Plays polls, one each 40 ms. A capital letter is a record of that partition with an offset,
    /// a small one is without. Returns the polls with `|` at each commit.
    fn play(boundary: Boundary, waits_for_offsets: bool, polls: &str) -> String {
        let mut now = Instant::now();
        let mut boundaries = Boundaries::new(boundary, waits_for_offsets, now);
        let mut played = String::new();
        for letter in polls.chars() {
            if letter == ' ' {
                now += Duration::from_millis(40);
                boundaries.end_poll(now);
            } else {
                let name = Arc::new([(letter.to_lowercase().to_string(), 0.into())].into());
                boundaries.add(&name, letter.is_uppercase().then(SourceOffset::new));
            }
            played.push(letter);
            if boundaries.must_commit() {
                boundaries.take(now);
                played.push('|');
            }
        }
        played
    }

    #[test]
    fn transactions_end_at_their_boundary() {
        assert_eq!(play(Boundary::Poll, true, "AA  aA "), "AA | aA |");
        let interval = Boundary::Interval(Duration::from_millis(100));
        assert_eq!(play(interval, true, "A A A A     A "), "A A A |A   |  A |");
        assert_eq!(play(Boundary::Connector, true, "A A A A "), "A A A A ");
    }

    #[test]
    fn a_commit_waits_until_offsets_cover_all_records() {
        assert_eq!(play(Boundary::Poll, true, "Aa aAa A "), "Aa aA|a A| ");
        assert_eq!(play(Boundary::Poll, true, "ab B A "), "ab B A| ");
        assert_eq!(play(Boundary::Poll, false, "aa a "), "aa |a |");
    }
}
