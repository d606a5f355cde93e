//! Pure: decides which records of a metadata log count (KIP-868).
//!
//! Kafka's controllers write a change that is too large for one batch between a BeginTransaction
//! and an EndTransaction. Its records count together, or not at all after an AbortTransaction.
use metadata::Record;

#[derive(Debug, Default)]
pub(crate) struct Transaction {
    /// The records of a transaction that has not ended.
    open: Option<Vec<Record>>,
}

impl Transaction {
    /// Takes the next record of the log, and returns those that count from now on.
    pub(crate) fn settle(&mut self, record: Record) -> Vec<Record> {
        match (record, &mut self.open) {
            (Record::BeginTransaction(_), open) => *open = Some(Vec::new()),
            (Record::AbortTransaction(_), open) => *open = None,
            (Record::EndTransaction(_), open) => return open.take().unwrap_or_default(),
            (record, Some(open)) => open.push(record),
            (record, None) => return vec![record],
        }
        Vec::new()
    }

    pub(crate) fn is_open(&self) -> bool {
        self.open.is_some()
    }
}
