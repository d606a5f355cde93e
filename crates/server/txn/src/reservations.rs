//! Lets a transaction add its usual partitions without a record, and so without a sync or a round
//! trip to the followers.
//!
//! The record that opens a transaction also names the partitions of the producer's previous one.
//! They are *reserved*: a request to add one finds it in the stored state, and only waits for that
//! record. Those that nobody has asked for get no marker.
//!
//! A partition that is told to take a transaction's batches always gets its marker:
//!
//! 1. It is told so only when a committed record names it, as without reservations. All later
//!    records of the transaction name it too, up to the decision.
//! 2. A shard that loads one of these records sends markers to all its partitions.
//! 3. The shard that reserved a partition leaves its marker out only if the decision was committed
//!    in the shard's own leader epoch. Then every later leader has the decision before it serves,
//!    and admits nothing. So this shard has seen all requests.
//!
//! The decision itself must not leave a partition out. While it is uncommitted, a leader without it
//! can admit that partition and write nothing, and a third leader can still commit it.
//!
//! So all state here may be lost at any time. That costs a record, or a marker in a partition
//! without batches, which the protocol allows.
//!
//! Version 1 reserves nothing. Its transactions share an epoch, so only the stored partitions keep
//! a late batch of the previous transaction out.
use crate::{Action, Inquiry, Partitions, Resolution, State, Transaction, Version};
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
    /// Adds the reserved partitions to a state that is about to be written in place of `stored`, if
    /// it opens a transaction.
    pub(crate) fn reserve(
        &mut self,
        id: &Text,
        stored: Option<&Transaction>,
        next: &mut Transaction,
    ) {
        let was_open = stored.is_some_and(|stored| stored.state == State::Ongoing);
        if was_open {
            return;
        }

        // Any other state forgets them: a new producer may write elsewhere, and have other rights.
        self.unused.remove(id);
        if let Some((id, mut reserved)) = self.previous.remove_entry(id)
            && next.state == State::Ongoing
            && next.version == Version::V2
        {
            reserved.remove_all(&next.partitions);
            next.partitions.extend(reserved.iter());
            self.unused.insert(id, reserved);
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

    /// Answers a leader that has batches of the stored transaction. After a lost tail, this shard
    /// may not have admitted them.
    pub(crate) fn promise_marker(
        &mut self,
        id: &Text,
        state: State,
        inquiry: &Inquiry,
    ) -> Resolution {
        let is_unused = self
            .unused
            .get(id)
            .is_some_and(|unused| unused.contains(&inquiry.topic, inquiry.partition));
        if is_unused {
            // The markers are requested already.
            if let State::Prepare(end) = state {
                return Resolution::End(end);
            }
            self.unused.remove(id);
        }
        Resolution::Pending
    }

    /// Returns those of a transaction's stored partitions that somebody has asked for.
    pub(crate) fn used(&self, id: &Text, stored: &Partitions) -> Partitions {
        let mut used = stored.clone();
        if let Some(unused) = self.unused.get(id) {
            used.remove_all(unused);
        }
        used
    }

    /// Takes note of a state that the log has taken.
    pub(crate) fn appended(&mut self, id: &Text, stored: &Transaction) {
        match stored.state {
            State::Empty | State::Complete(_) => drop(self.unused.remove(id)),
            State::Prepare(_) if stored.version == Version::V2 => self.remember(id, stored),
            State::Prepare(_) | State::Ongoing => {}
        }
    }

    fn remember(&mut self, id: &Text, ending: &Transaction) {
        // A transaction with a single partition has only one record to begin with.
        if ending.partitions.iter().nth(1).is_none() {
            return;
        }

        // Only ids between two transactions are here. Those in use come back with their next one.
        if self.previous.len() >= MAX_IDS {
            self.previous.clear();
        }
        let used = self.used(id, &ending.partitions);
        self.previous
            .insert(id.clone(), used.iter().take(MAX_PARTITIONS).collect());
    }
}
