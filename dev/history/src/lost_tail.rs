//! What an unclean election excuses: records from before it may be gone. Aborted records stay
//! invisible, and later records keep all their promises.
use crate::{
    Event, History, Outcome, Record,
    transactions::{End, TransactionHistory},
};
use std::collections::BTreeSet;

/// The records that were sent before an unclean election.
#[derive(Clone, Debug)]
pub struct LostTail(BTreeSet<Record>);

impl LostTail {
    /// Takes back what was promised about the records so far.
    pub fn begin(history: &mut History) -> Self {
        history
            .events
            .retain(|event| !matches!(event, Event::Read { .. }));
        let mut records = BTreeSet::new();
        for event in &mut history.events {
            if let Event::Sent {
                record,
                outcome: outcome @ Outcome::Acknowledged { .. },
                ..
            } = event
            {
                *outcome = Outcome::Unknown;
                records.insert(*record);
            }
        }
        Self(records)
    }

    /// Allows readers to get any part of the transactions with such records, unless those were
    /// aborted.
    pub fn excuse(&self, history: &mut TransactionHistory) {
        for transaction in history
            .transactions
            .iter_mut()
            .filter(|transaction| transaction.end != End::Aborted)
        {
            if !transaction
                .records
                .iter()
                .any(|record| self.0.contains(record))
            {
                continue;
            }
            if let Some((group, _)) = transaction
                .offset
                .filter(|_| transaction.end == End::Unknown)
            {
                // Only its records could tell whether it took effect.
                history.final_offsets.remove(&group);
            }
            (transaction.records, transaction.end) = (Vec::new(), End::Committed);
        }
    }
}
