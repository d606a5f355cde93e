//! Pure: what a source connector says about exactly-once delivery, and where its transactions end
//! (KIP-618).
//!
//! A worker with `exactly.once.source.support=enabled` writes the records of a source and their
//! offsets in one transaction. A connector needs no code for that. It must resume exactly behind a
//! committed offset, and give each source partition to one task at a time. It declares this with
//! [`Connector::exactly_once_support`](crate::connector::Connector::exactly_once_support).

use crate::{Error, Result};
use std::collections::BTreeMap;

/// Whether a source connector can deliver each record exactly once with its configuration.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum ExactlyOnceSupport {
    /// The connector does not say.
    #[default]
    Unknown,
    /// It can. The worker ends a transaction only when each record in it is covered by an offset.
    Supported,
    /// It cannot, for example because its records have no offsets.
    Unsupported,
}

/// How a transaction ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransactionEnd {
    /// Its records become visible, and their offsets are committed.
    Commit,
    /// Its records never become visible. Their offsets are committed all the same, so the source
    /// does not read them again.
    Abort,
}

/// The ends of transactions that a task requests for the records of one poll.
///
/// A transaction without a request stays open, and takes the records of the next poll.
#[derive(Clone, Debug, Default)]
pub struct TransactionContext {
    /// The index of the last record, or `None` for the end of the poll.
    requests: Vec<(Option<usize>, TransactionEnd)>,
}

impl TransactionContext {
    /// Commits the transaction after all records of the poll.
    pub fn commit(&mut self) {
        self.requests.push((None, TransactionEnd::Commit));
    }

    /// Commits the transaction after the record with this index in the poll.
    pub fn commit_after(&mut self, index: usize) {
        self.requests.push((Some(index), TransactionEnd::Commit));
    }

    /// Aborts the transaction after all records of the poll.
    pub fn abort(&mut self) {
        self.requests.push((None, TransactionEnd::Abort));
    }

    /// Aborts the transaction after the record with this index in the poll.
    pub fn abort_after(&mut self, index: usize) {
        self.requests.push((Some(index), TransactionEnd::Abort));
    }

    /// Returns the requested ends of a poll with `count` records, each by the number of records
    /// before it.
    ///
    /// Fails for an index that no record has, and for a transaction that is both to be committed
    /// and aborted.
    pub fn into_ends(self, count: usize) -> Result<BTreeMap<usize, TransactionEnd>> {
        let mut ends = BTreeMap::new();
        for (index, end) in self.requests {
            if let Some(index) = index.filter(|index| *index >= count) {
                return Err(Error::new(format!(
                    "the task ends a transaction after the record with index {index}, but its \
                     poll has {count} records"
                )));
            }
            let before = index.map_or(count, |index| index + 1);
            if ends
                .insert(before, end)
                .is_some_and(|earlier| earlier != end)
            {
                return Err(Error::new(
                    "Connector requested both commit and abort of same transaction",
                ));
            }
        }
        Ok(ends)
    }
}

#[cfg(test)]
mod tests {
    use super::{TransactionEnd::*, *};

    fn ends(
        count: usize,
        request: impl FnOnce(&mut TransactionContext),
    ) -> Result<Vec<(usize, TransactionEnd)>> {
        let mut context = TransactionContext::default();
        request(&mut context);
        Ok(context.into_ends(count)?.into_iter().collect())
    }

    #[test]
    fn ends_are_ordered_and_checked() {
        let three = |context: &mut TransactionContext| {
            context.commit();
            context.abort_after(0);
            context.commit_after(2);
        };
        assert_eq!(
            ends(5, three).unwrap(),
            [(1, Abort), (3, Commit), (5, Commit)]
        );
        assert_eq!(ends(3, three).unwrap(), [(1, Abort), (3, Commit)]);
        assert!(
            ends(2, three)
                .unwrap_err()
                .to_string()
                .contains("index 2, but its poll has 2")
        );
        assert_eq!(ends(0, TransactionContext::abort).unwrap(), [(0, Abort)]);

        let both = |context: &mut TransactionContext| {
            context.commit_after(0);
            context.abort();
        };
        assert!(
            ends(1, both)
                .unwrap_err()
                .to_string()
                .contains("both commit and abort")
        );
    }
}
