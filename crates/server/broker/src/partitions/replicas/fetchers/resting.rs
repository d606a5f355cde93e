//! Pure: the partitions that a fetcher leaves out for a while. No call costs more because there are
//! many.
use super::Key;
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Instant,
};

#[derive(Debug, Default)]
pub(super) struct Resting {
    until: BTreeMap<Key, Instant>,
    in_order: BTreeSet<(Instant, Key)>,
}

impl Resting {
    /// Lets a partition rest until a time, or ends its rest.
    pub(super) fn set(&mut self, partition: Key, until: Option<Instant>) {
        if let Some(before) = self.until.remove(&partition) {
            self.in_order.remove(&(before, partition));
        }
        if let Some(until) = until {
            self.until.insert(partition, until);
            self.in_order.insert((until, partition));
        }
    }

    /// When the first rest ends.
    pub(super) fn first_end(&self) -> Option<Instant> {
        self.in_order.first().map(|(until, _)| *until)
    }

    /// Takes a partition whose rest is over.
    pub(super) fn pop(&mut self, now: Instant) -> Option<Key> {
        let (_, partition) = *self.in_order.first().filter(|(until, _)| *until <= now)?;
        self.set(partition, None);
        Some(partition)
    }
}
