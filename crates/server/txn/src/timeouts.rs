//! When the open transactions time out.
//!
//! The wall clock counts only once, for the time that a transaction has been open when it is
//! loaded. So a clock that is stepped neither aborts a transaction early nor keeps it open.
use crate::{State, Transaction};
use coordinator::Now;
use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};
use wire::Text;

#[derive(Debug, Default)]
pub(crate) struct Timeouts {
    by_id: BTreeMap<Text, Instant>,
    ordered: BTreeSet<(Instant, Text)>,
}

impl Timeouts {
    /// Starts the timeout of a transaction that is open, unless it runs, and cancels that of any
    /// other.
    pub(crate) fn update(&mut self, id: &Text, transaction: &Transaction, now: Now) {
        if transaction.state != State::Ongoing {
            if let Some(deadline) = self.by_id.remove(id) {
                self.ordered.remove(&(deadline, id.clone()));
            }
        } else if !self.by_id.contains_key(id) {
            let elapsed_ms = now.unix_ms.saturating_sub(transaction.started_ms).max(0);
            let left_ms =
                u64::try_from(i64::from(transaction.timeout_ms).saturating_sub(elapsed_ms))
                    .unwrap_or(0);
            let deadline = now.instant + Duration::from_millis(left_ms);
            self.by_id.insert(id.clone(), deadline);
            self.ordered.insert((deadline, id.clone()));
        }
    }

    /// The transaction that times out first.
    pub(crate) fn first(&self) -> Option<&(Instant, Text)> {
        self.ordered.first()
    }

    pub(crate) fn len(&self) -> usize {
        self.by_id.len()
    }
}
