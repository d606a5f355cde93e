//! The transactional ids of a shard, as replay leaves them, with an index of the ending
//! transactions.
use crate::{Filter, Listing, Page, State, Transaction, history::History};
use base::Offset;
use coordinator::Producer;
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Bound,
};
use wire::Text;

/// Maximum number of ids that one turn goes through.
const PAGE_IDS: usize = 2000;
/// The same in bytes. The tombstones of a page fit the smallest segment.
const PAGE_BYTES: usize = 256 << 10;

#[derive(Debug)]
pub(crate) struct Entry {
    pub transaction: Transaction,
    pub history: History,
    /// The end of the id's last record.
    pub written_to: Offset,
    /// The producer that sent the InitProducerId behind that record, if it named itself. No record
    /// has this.
    pub initialized_by: Option<Producer>,
}

#[derive(Debug, Default)]
pub(crate) struct Table {
    /// Boxed, because the nodes of the tree are half empty.
    pub entries: BTreeMap<Text, Box<Entry>>,
    /// The prepared transactions.
    pub ending: BTreeSet<Text>,
    /// The end of the last tombstone.
    removed_to: Offset,
}

impl Table {
    pub(crate) fn replay(
        &mut self,
        id: &Text,
        transaction: Option<Transaction>,
        written_to: Offset,
    ) {
        let id = self
            .entries
            .get_key_value(id)
            .map_or_else(|| id.detached(), |(id, _)| id.clone());
        self.ending.remove(&id);

        let Some(transaction) = transaction else {
            self.entries.remove(&id);
            self.removed_to = written_to;
            return;
        };

        if matches!(transaction.state, State::Prepare(_)) {
            self.ending.insert(id.clone());
        }
        if let Some(entry) = self.entries.get_mut(&id) {
            entry.history.advance(&entry.transaction, &transaction);
            (entry.transaction, entry.written_to, entry.initialized_by) =
                (transaction, written_to, None);
        } else {
            let history = History::new(&transaction);
            self.entries.insert(
                id,
                Box::new(Entry {
                    transaction,
                    history,
                    written_to,
                    initialized_by: None,
                }),
            );
        }
    }

    pub(crate) fn get(&self, id: &str) -> Option<&Transaction> {
        self.entries.get(id).map(|entry| &entry.transaction)
    }

    /// The high watermark at which the state of an id, or its absence, cannot be undone.
    pub(crate) fn read_to(&self, id: &str) -> Offset {
        self.entries
            .get(id)
            .map_or(self.removed_to, |entry| entry.written_to)
    }

    /// Returns a page of matches, and the high watermark at which they cannot be undone.
    pub(crate) fn list(
        &self,
        filter: &Filter,
        after: Option<&Text>,
        now_ms: i64,
    ) -> (Page, Offset) {
        let mut listings = Vec::new();
        let mut read_to = Offset::ZERO;
        let next = self.visit_page(
            after,
            |id,
             Entry {
                 transaction,
                 written_to,
                 ..
             }| {
                if filter.matches(transaction, now_ms) {
                    let producer_id = transaction.producer.id;
                    let state = transaction.state;
                    listings.push(Listing {
                        id: id.clone(),
                        producer_id,
                        state,
                    });
                    read_to = read_to.max(*written_to);
                }
            },
        );
        (Page { listings, next }, read_to)
    }

    /// Visits one page of ids. Returns the last one if more follow.
    pub(crate) fn visit_page(
        &self,
        after: Option<&Text>,
        mut visit: impl FnMut(&Text, &Entry),
    ) -> Option<Text> {
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        let mut bytes = 0;
        for (count, (id, entry)) in
            (1..).zip(self.entries.range::<Text, _>((from, Bound::Unbounded)))
        {
            visit(id, entry);
            bytes += id.len();
            if count == PAGE_IDS || bytes >= PAGE_BYTES {
                return Some(id.clone());
            }
        }
        None
    }
}
