//! What a restore excuses: whatever was acknowledged after the restore point may be gone. A
//! transaction is still whole or absent, and no log has a gap.
use crate::{
    Event, History, Outcome,
    compaction::Write,
    transactions::{End, TransactionHistory},
};

/// How much the clients had seen at some time.
#[derive(Clone, Copy, Debug, Default)]
pub struct Moment {
    events: usize,
    transactions: usize,
    writes: usize,
}

impl Moment {
    pub fn of(history: &History, transactions: &TransactionHistory, writes: &[Write]) -> Self {
        Self {
            events: history.events.len(),
            transactions: transactions.transactions.len(),
            writes: writes.len(),
        }
    }

    /// Takes back what was promised since.
    pub fn go_back(
        self,
        history: &mut History,
        transactions: &mut TransactionHistory,
        writes: &mut [Write],
    ) {
        for mut event in history.events.split_off(self.events) {
            match &mut event {
                Event::Sent {
                    outcome: outcome @ Outcome::Acknowledged { .. },
                    ..
                } => {
                    *outcome = Outcome::Unknown;
                }
                Event::OffsetCommitted { acknowledged, .. } => *acknowledged = false,
                Event::Read { .. } | Event::OffsetFetched { .. } => continue,
                Event::Sent { .. } | Event::Deleted { .. } => {}
            }
            history.events.push(event);
        }

        for transaction in transactions.transactions[self.transactions..]
            .iter_mut()
            .filter(|later| later.end == End::Committed)
        {
            transaction.end = End::Unknown;
        }

        writes[self.writes..]
            .iter_mut()
            .for_each(|write| write.is_acknowledged = false);
    }
}
