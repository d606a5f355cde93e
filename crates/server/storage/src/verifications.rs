//! Keeps a transaction out of a log until its coordinator has confirmed that it will send a marker
//! there.
//!
//! The first batch of a transaction gets a [`Guard`] from [`Log::admit`](crate::Log::admit). The
//! caller asks the coordinator, passes the guard to [`Log::confirm`](crate::Log::confirm), and
//! appends. A marker of the producer removes the guard. So a batch is refused if its transaction
//! ends at any moment between the question and the append; it would otherwise open a transaction
//! that nobody ends.
//!
//! Only a leader has guards, and only in memory. Sources: KIP-890, KAFKA-14920 (the lowest
//! sequence).
use base::{ProducerEpoch, ProducerId};
use std::collections::BTreeMap;

/// Maximum number of guards of a log. Clients can invent producer ids, so the older half makes
/// room.
const MAX_GUARDS: usize = 16 << 10;

/// Whether a transactional batch can be appended without a request to its coordinator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Admission {
    /// The transaction is open in this log, in this epoch.
    Open,
    /// The coordinator must confirm that the partition is in the transaction.
    Ask(Guard),
}

/// Stands for the time since a log first saw a transaction that has not begun in it. The next
/// marker of the producer ends it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Guard {
    producer: (ProducerId, ProducerEpoch),
    number: u64,
}

#[derive(Debug)]
struct Verification {
    number: u64,
    lowest_sequence: i32,
    is_confirmed: bool,
    /// It was used since the last expiry.
    is_recent: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Verifications {
    /// Whether a transaction needs a confirmed guard to begin.
    pub(crate) is_required: bool,
    by_producer: BTreeMap<(ProducerId, ProducerEpoch), Verification>,
    next_number: u64,
}

impl Verifications {
    pub(crate) fn begin(&mut self, producer: (ProducerId, ProducerEpoch), sequence: i32) -> Guard {
        if self.by_producer.len() >= MAX_GUARDS {
            let oldest_kept = self.next_number - MAX_GUARDS as u64 / 2;
            self.by_producer
                .retain(|_, verification| verification.number >= oldest_kept);
        }

        let verification = self.by_producer.entry(producer).or_insert_with(|| {
            let number = self.next_number;
            self.next_number += 1;
            Verification {
                number,
                lowest_sequence: sequence,
                is_confirmed: false,
                is_recent: true,
            }
        });
        verification.lowest_sequence = verification.lowest_sequence.min(sequence);
        verification.is_recent = true;
        Guard {
            producer,
            number: verification.number,
        }
    }

    pub(crate) fn confirm(&mut self, guard: Guard) -> bool {
        let found = self
            .by_producer
            .get_mut(&guard.producer)
            .filter(|found| found.number == guard.number);
        let Some(verification) = found else {
            return false;
        };
        (verification.is_confirmed, verification.is_recent) = (true, true);
        true
    }

    /// The lowest sequence that the producer has tried, if its transaction is confirmed.
    pub(crate) fn confirmed(&self, producer: (ProducerId, ProducerEpoch)) -> Option<i32> {
        self.by_producer
            .get(&producer)
            .filter(|found| found.is_confirmed)
            .map(|found| found.lowest_sequence)
    }

    /// Removes the guards that a marker ends. One of version 2 ends the epoch before its own, and
    /// leaves the next transaction alone.
    pub(crate) fn end(
        &mut self,
        (id, epoch): (ProducerId, ProducerEpoch),
        transaction_version: i16,
    ) {
        let of_producer = (id, ProducerEpoch(i16::MIN))..=(id, ProducerEpoch(i16::MAX));
        let is_ended = |guarded: ProducerEpoch| transaction_version < 2 || guarded != epoch;
        self.by_producer
            .extract_if(of_producer, |(_, guarded), _| is_ended(*guarded))
            .for_each(drop);
    }

    /// Removes the guards that were not used since the last call.
    pub(crate) fn expire(&mut self) {
        self.by_producer
            .retain(|_, verification| std::mem::take(&mut verification.is_recent));
    }

    pub(crate) fn clear(&mut self) {
        self.by_producer.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invented_producers_take_bounded_memory() {
        let mut verifications = Verifications::default();
        let mut begin = |id| verifications.begin((ProducerId(id), ProducerEpoch(0)), 0);
        let guards: Vec<_> = (0..3 * MAX_GUARDS as i64).map(&mut begin).collect();
        assert!(verifications.by_producer.len() <= MAX_GUARDS);
        assert!(!verifications.confirm(guards[0]));
        verifications.expire();
        assert!(verifications.confirm(guards[guards.len() - 1]));
        verifications.expire();
        assert_eq!(verifications.by_producer.len(), 1);
    }
}
