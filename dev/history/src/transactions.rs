//! Finds out whether consumers with `read_committed` got exactly the committed transactions, each
//! whole and once.
//!
//! A test notes every [`Transaction`] with what its producer knows about its end, and everything
//! that each such consumer got. When all nodes work again and no transaction is open, each consumer
//! reads on to the end of all partitions. Then [`check()`] compares.
//!
//! ```
//! use mainstem_history::{Record, transactions::{Anomaly, End, Transaction, TransactionHistory, check}};
//!
//! let [debit, credit] = [0, 1].map(|number| Record { producer: 7, number });
//! let mut history = TransactionHistory::default();
//! history.transactions.push(Transaction::new(vec![debit, credit], End::Unknown));
//! history.readers.insert(1, vec![debit]);
//! assert_eq!(check(&history), [Anomaly::Torn { reader: 1, read: debit, missing: credit }]);
//! ```
//!
//! Records of no transaction are ignored, and so are partitions and offsets: [`crate::check()`]
//! judges those. The names of the anomalies are those of Jepsen's reports on Kafka's protocol.

mod anomaly;
#[cfg(test)]
mod tests;

pub use anomaly::{Anomaly, summary};

use crate::Record;
use std::collections::{BTreeMap, HashMap, HashSet};

/// What transactional producers did, and what consumers with `read_committed` got.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct TransactionHistory {
    /// Those that commit offsets of one group are in the order in which they began.
    pub transactions: Vec<Transaction>,
    /// What each consumer got from all partitions, from their beginning to their end.
    pub readers: BTreeMap<u32, Vec<Record>>,
    /// Groups with an offset that the cluster named at some time.
    pub fetched_offsets: Vec<(u32, i64)>,
    /// The offset of each group after the last transaction has ended, if it has one.
    pub final_offsets: BTreeMap<u32, Option<i64>>,
}

/// A transaction as its producer knows it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Transaction {
    /// All that the producer tried to send. It asks for a commit only after all were acknowledged.
    pub records: Vec<Record>,
    /// A group and the offset that the transaction commits for it. No two transactions have the
    /// same, and each has a record, too.
    pub offset: Option<(u32, i64)>,
    /// How it ended.
    pub end: End,
}

impl Transaction {
    /// Returns a transaction that commits no offset.
    pub fn new(records: Vec<Record>, end: End) -> Self {
        Self {
            records,
            offset: None,
            end,
        }
    }
}

/// What a producer knows about the end of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// The coordinator confirmed the commit.
    Committed,
    /// The producer never asked for a commit, or the coordinator refused every request for one.
    Aborted,
    /// The producer asked for a commit and got no clear response.
    Unknown,
}

/// Returns every anomaly, in time proportional to the length of the history.
pub fn check(history: &TransactionHistory) -> Vec<Anomaly> {
    let mut found = Vec::new();
    // For each transaction, the first reader and whether it got any of the records.
    let mut first_views: Vec<Option<(u32, bool)>> = vec![None; history.transactions.len()];
    for (&reader, records) in &history.readers {
        let mut counts: HashMap<Record, usize> = HashMap::with_capacity(records.len());
        for record in records {
            *counts.entry(*record).or_default() += 1;
        }

        for (transaction, first_view) in history.transactions.iter().zip(&mut first_views) {
            let is_visible = check_view(transaction, reader, &counts, &mut found);
            let (first, was_visible) = *first_view.get_or_insert((reader, is_visible));
            if transaction.end == End::Unknown && was_visible != is_visible {
                let [read_by, missed_by] = if is_visible {
                    [reader, first]
                } else {
                    [first, reader]
                };
                found.push(Anomaly::ReadersDisagree {
                    record: transaction.records[0],
                    read_by,
                    missed_by,
                });
            }
        }
    }

    if history.readers.is_empty() && !history.transactions.is_empty() {
        found.push(Anomaly::NotRead);
        return found;
    }

    let took_effect =
        history.transactions.iter().zip(first_views).filter(
            |(transaction, view)| match transaction.end {
                End::Committed => true,
                End::Aborted => false,
                End::Unknown => view.is_some_and(|(_, is_visible)| is_visible),
            },
        );

    let committed: Vec<(u32, i64)> = took_effect
        .filter_map(|(transaction, _)| transaction.offset)
        .collect();
    check_offsets(history, &committed, &mut found);
    found
}

/// Checks what one reader got of one transaction. Returns whether it got anything.
fn check_view(
    transaction: &Transaction,
    reader: u32,
    counts: &HashMap<Record, usize>,
    found: &mut Vec<Anomaly>,
) -> bool {
    let records = || transaction.records.iter().copied();
    let read = records().find(|record| counts.contains_key(record));
    let missing = records().find(|record| !counts.contains_key(record));
    found.extend(match (transaction.end, read, missing) {
        (End::Aborted, Some(record), _) => Some(Anomaly::AbortedRead { reader, record }),
        (_, Some(read), Some(missing)) => Some(Anomaly::Torn {
            reader,
            read,
            missing,
        }),
        (End::Committed, None, Some(record)) => Some(Anomaly::LostCommit { reader, record }),
        _ => None,
    });

    let repeated = records().filter(|record| counts.get(record).is_some_and(|count| *count > 1));
    found.extend(repeated.map(|record| Anomaly::ReadTwice { reader, record }));
    read.is_some()
}

/// `committed` has the offsets of the transactions that took effect, in their order.
fn check_offsets(history: &TransactionHistory, committed: &[(u32, i64)], found: &mut Vec<Anomaly>) {
    let known: HashSet<&(u32, i64)> = committed.iter().collect();
    for &(group, offset) in history
        .fetched_offsets
        .iter()
        .filter(|fetched| !known.contains(fetched))
    {
        found.push(Anomaly::AbortedOffset { group, offset });
    }

    let last: HashMap<u32, i64> = committed.iter().copied().collect();
    for (&group, &fetched) in &history.final_offsets {
        let expected = last.get(&group).copied();
        if fetched != expected {
            found.push(Anomaly::TornOffset {
                group,
                expected,
                fetched,
            });
        }
    }
}
