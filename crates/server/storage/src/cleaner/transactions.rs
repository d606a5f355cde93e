//! Follows transactions while segments are read from the oldest to the newest: which records were
//! aborted, and which markers have no records left.
//!
//! A marker must outlive the records of its transaction. Without it, a reader of committed data
//! would take aborted records for committed ones, or would skip what the producer committed later.
//!
//! Sources: KIP-98 (transactions), KIP-534 (markers without records).
use crate::AbortedTransaction;
use base::{Offset, ProducerId};
use records::{BatchHeader, control::EndTransactionMarker};
use std::collections::{BTreeMap, HashMap, HashSet};

#[derive(Clone, Debug, Default)]
pub(super) struct Transactions {
    /// Aborted transactions that begin further on.
    ahead: BTreeMap<(Offset, ProducerId), AbortedTransaction>,
    /// Aborted transactions that have begun.
    aborted: HashMap<ProducerId, Aborted>,
    /// Producers with records of a transaction that will be committed.
    committed: HashSet<ProducerId>,
}

#[derive(Clone, Copy, Debug)]
struct Aborted {
    transaction: AbortedTransaction,
    has_records: bool,
}

/// What is known about the transaction that a marker ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TransactionEnd {
    /// None of its batches is left, so nobody needs the marker.
    Empty,
    /// Some of its batches are left.
    HasBatches,
    /// The same for an aborted transaction, which readers must still find in the transaction index.
    AbortedWithBatches(AbortedTransaction),
}

impl Transactions {
    /// Adds the aborted transactions of the next segment. Some may be known.
    pub(super) fn add(&mut self, aborted: impl IntoIterator<Item = AbortedTransaction>) {
        for transaction in aborted {
            let open = self.aborted.get(&transaction.producer_id);
            if open.is_none_or(|open| open.transaction != transaction) {
                self.ahead.insert(
                    (transaction.first_offset, transaction.producer_id),
                    transaction,
                );
            }
        }
    }

    /// Takes note of a batch with data. Returns whether it was aborted.
    pub(super) fn note_data(&mut self, header: &BatchHeader) -> bool {
        if !header.is_transactional() {
            return false;
        }
        self.begin_up_to(header.last_offset());

        let aborted = self.aborted.get_mut(&header.producer_id);
        // If the marker of the aborted transaction is lost, this is one of a later transaction.
        match aborted.filter(|aborted| header.base_offset < aborted.transaction.last_offset) {
            Some(aborted) => {
                aborted.has_records = true;
                true
            }
            None => {
                self.committed.insert(header.producer_id);
                false
            }
        }
    }

    /// Takes note of a control batch. `marker` is what it says, if it ends a transaction.
    pub(super) fn note_control(
        &mut self,
        header: &BatchHeader,
        marker: Option<&EndTransactionMarker>,
    ) -> TransactionEnd {
        self.begin_up_to(header.last_offset());
        let Some(marker) = marker else {
            // An empty batch has been cleaned before. Any other says something else.
            return if header.record_count == 0 {
                TransactionEnd::Empty
            } else {
                TransactionEnd::HasBatches
            };
        };

        let aborted = if marker.committed {
            None
        } else {
            self.aborted.remove(&header.producer_id)
        };
        let has_others = self.committed.remove(&header.producer_id);
        match aborted.filter(|aborted| aborted.has_records) {
            Some(aborted) => TransactionEnd::AbortedWithBatches(aborted.transaction),
            None if has_others => TransactionEnd::HasBatches,
            None => TransactionEnd::Empty,
        }
    }

    fn begin_up_to(&mut self, offset: Offset) {
        while let Some(first) = self
            .ahead
            .first_entry()
            .filter(|first| first.key().0 <= offset)
        {
            let transaction = first.remove();
            self.aborted.insert(
                transaction.producer_id,
                Aborted {
                    transaction,
                    has_records: false,
                },
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::{LeaderEpoch, ProducerEpoch};
    use records::{BatchBuilder, Compression, control};

    fn data(producer: i64, offset: i64) -> BatchHeader {
        let builder = BatchBuilder::new(Compression::None)
            .base_offset(Offset(offset))
            .transactional();
        let batch = builder
            .producer(ProducerId(producer), ProducerEpoch(0), 0)
            .build();
        BatchHeader::read(&batch).unwrap()
    }

    fn end(
        transactions: &mut Transactions,
        producer: i64,
        offset: i64,
        committed: bool,
    ) -> TransactionEnd {
        let marker = EndTransactionMarker {
            committed,
            coordinator_epoch: 0,
        };
        let placement = control::Placement {
            base_offset: Offset(offset),
            partition_leader_epoch: LeaderEpoch(0),
            timestamp: 0,
        };
        let batch =
            control::end_transaction(placement, ProducerId(producer), ProducerEpoch(0), marker);
        transactions.note_control(&BatchHeader::read(&batch).unwrap(), Some(&marker))
    }

    fn aborted(producer: i64, first: i64, last: i64) -> AbortedTransaction {
        AbortedTransaction {
            producer_id: ProducerId(producer),
            first_offset: Offset(first),
            last_offset: Offset(last),
            last_stable_offset: Offset(last + 1),
        }
    }

    #[test]
    fn tells_aborted_records_from_others_of_the_same_producer() {
        let mut transactions = Transactions::default();
        transactions.add([aborted(1, 10, 15), aborted(2, 11, 30), aborted(1, 20, 25)]);
        assert!(!transactions.note_data(&data(1, 5)));
        assert_eq!(
            end(&mut transactions, 1, 6, true),
            TransactionEnd::HasBatches
        );
        assert!(transactions.note_data(&data(1, 10)));
        assert!(transactions.note_data(&data(2, 11)));
        assert!(!transactions.note_data(&data(3, 12)));
        assert_eq!(
            end(&mut transactions, 1, 15, false),
            TransactionEnd::AbortedWithBatches(aborted(1, 10, 15))
        );

        // The next segment tells of one that is open.
        transactions.add([aborted(2, 11, 30)]);
        assert!(!transactions.note_data(&data(1, 16)));
        assert_eq!(
            end(&mut transactions, 1, 17, true),
            TransactionEnd::HasBatches
        );
        assert!(transactions.note_data(&data(1, 20)));
        assert_eq!(
            end(&mut transactions, 3, 22, true),
            TransactionEnd::HasBatches
        );
        assert_eq!(
            end(&mut transactions, 1, 25, false),
            TransactionEnd::AbortedWithBatches(aborted(1, 20, 25))
        );
        assert_eq!(
            end(&mut transactions, 2, 30, false),
            TransactionEnd::AbortedWithBatches(aborted(2, 11, 30))
        );
    }

    #[test]
    fn a_marker_without_records_is_not_needed() {
        let mut transactions = Transactions::default();
        transactions.add([aborted(1, 10, 15)]);
        assert_eq!(end(&mut transactions, 2, 9, true), TransactionEnd::Empty);
        assert_eq!(end(&mut transactions, 1, 15, false), TransactionEnd::Empty);
        assert_eq!(end(&mut transactions, 1, 18, false), TransactionEnd::Empty);
        assert_eq!(
            transactions.note_control(&data(1, 20), None),
            TransactionEnd::Empty,
            "cleaned before"
        );
    }

    #[test]
    fn what_follows_a_lost_marker_is_not_aborted() {
        let mut transactions = Transactions::default();
        transactions.add([aborted(1, 10, 15)]);
        assert!(transactions.note_data(&data(1, 10)));
        assert!(!transactions.note_data(&data(1, 16)));
        assert_eq!(
            end(&mut transactions, 1, 17, true),
            TransactionEnd::HasBatches
        );
    }
}
