//! Lets a transaction add its usual partitions without a record, and so without a sync or a round
//! trip to the followers.
//!
//! The record that opens a transaction also names the partitions of the producer's previous one.
//! They are *reserved*: a request to add one finds it in the stored state, and only waits for that
//! record. The record that ends the transaction leaves out those that nobody has asked for.
//!
//! A partition that is told to take a transaction's batches always gets its marker:
//!
//! 1. It is told so only when a committed record names it, as without reservations.
//! 2. Only the shard that reserved a partition leaves it out. Until its record of the end, no other
//!    shard has served this transaction, so it knows all requests. After that record it admits none.
//! 3. A shard that loads an open transaction takes all its partitions for used. That also covers
//!    what a former leader admits before it learns of its replacement.
//!
//! So all state here may be lost at any time. That costs a record, or a marker in a partition
//! without batches, which the protocol allows.
//!
//! Version 1 reserves nothing. Its transactions share an epoch, so only the stored partitions keep
//! a late batch of the previous transaction out.
use crate::{Action, Partitions, State, Transaction, Version};
use planted::TransactionBug;
use std::collections::BTreeMap;
use wire::Text;

/// Maximum number of ids whose previous partitions a shard remembers.
const MAX_IDS: usize = 256;
/// Maximum number of partitions that a transaction reserves.
const MAX_PARTITIONS: usize = 100;

#[derive(Debug, Default)]
pub(crate) struct Reservations {
    /// What the next transaction of an id will reserve.
    previous: BTreeMap<Text, Partitions>,
    /// What the current transaction of an id has reserved, and not asked for.
    unused: BTreeMap<Text, Partitions>,
}

impl Reservations {
    /// Changes a state that is about to be written in place of `stored`.
    pub(crate) fn adjust(
        &mut self,
        id: &Text,
        stored: Option<&Transaction>,
        next: &mut Transaction,
    ) {
        let is_open = stored.is_some_and(|stored| stored.state == State::Ongoing);
        match next.state {
            State::Ongoing if !is_open => self.reserve(id, next),
            State::Prepare(_) if is_open => self.remove_unused(id, next),
            // A new producer may write elsewhere, and have other rights.
            State::Empty => drop(self.previous.remove(id)),
            State::Ongoing | State::Prepare(_) | State::Complete(_) => {}
        }
    }

    /// Takes note of the partitions that an accepted action lets the producer write to.
    pub(crate) fn note_use(&mut self, id: &Text, action: &Action) {
        if let Action::Add(_, partitions, _) | Action::Verify(_, partitions) = action
            && let Some(unused) = self.unused.get_mut(id)
            && !TransactionBug::ReservedPartitionUnmarked.is_planted()
        {
            unused.remove_all(partitions);
        }
    }

    /// Returns a stored transaction with only the partitions that would get a marker now.
    pub(crate) fn without_unused(&self, id: &Text, stored: &Transaction) -> Transaction {
        let mut transaction = stored.clone();
        if transaction.state == State::Ongoing {
            self.remove_unused(id, &mut transaction);
        }
        transaction
    }

    /// Takes note of a state that the log has taken.
    pub(crate) fn appended(&mut self, id: &Text, stored: &Transaction) {
        if stored.state != State::Ongoing {
            self.unused.remove(id);
        }

        // A transaction with a single partition has only one record to begin with.
        let has_several = stored.partitions.iter().nth(1).is_some();
        if matches!(stored.state, State::Prepare(_)) && stored.version == Version::V2 && has_several
        {
            // Ids that are still in use come back with their next transaction.
            if self.previous.len() >= MAX_IDS {
                self.previous.clear();
            }
            let partitions = stored.partitions.iter().take(MAX_PARTITIONS).collect();
            self.previous.insert(id.clone(), partitions);
        }
    }

    fn reserve(&mut self, id: &Text, opened: &mut Transaction) {
        // The log may have refused an earlier attempt.
        self.unused.remove(id);

        if let Some((id, mut reserved)) = self.previous.remove_entry(id)
            && opened.version == Version::V2
        {
            reserved.remove_all(&opened.partitions);
            opened.partitions.extend(reserved.iter());
            self.unused.insert(id, reserved);
        }
    }

    fn remove_unused(&self, id: &Text, transaction: &mut Transaction) {
        if let Some(unused) = self.unused.get(id) {
            transaction.partitions.remove_all(unused);
        }
    }
}
