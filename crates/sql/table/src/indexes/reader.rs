//! Reads a table by its key or by an index, with the changes of the reader's transaction.
use super::{StoredIndex, TableIndex, UNREADABLE, prefix};
use crate::{
    CopySpace, Draft, Error, Result, RowCodec, RowRecord,
    snapshot::{AFTER_ALL_KEYS, EntryCodec},
};
use bytes::Bytes;
use query::{IndexReader, KeyRange, Scan, ScanDirection, Value};
use std::{
    collections::{BTreeMap, VecDeque},
    ops::Range,
    sync::Arc,
};
use streams::backend::{Order, Snapshot};

/// Most reads by an index want few rows, so pages start small and then grow.
const FIRST_PAGE_ROWS: usize = 16;
const MAX_PAGE_ROWS: usize = 64;

impl Draft {
    /// Returns its rows in the order of their keys.
    pub fn by_key(&self, codec: Arc<RowCodec>) -> Arc<dyn IndexReader> {
        Arc::new(self.sorted_by_key(codec))
    }

    /// Returns its rows in the order of an index.
    ///
    /// The copy lacks one that is not committed, was just dropped, or is of other versions. That
    /// is built in a space of its own, and `check` can interrupt the build.
    pub fn by_index(
        &self,
        order: &TableIndex,
        open_space: &dyn Fn() -> query::Result<CopySpace>,
        check: &dyn Fn() -> query::Result<()>,
    ) -> query::Result<Arc<dyn IndexReader>> {
        let base = self.snapshot();
        let mut rows = self.sorted_by_key(Arc::clone(&order.codec));

        let known = base.indexes.complete(order).cloned();
        let mut index = known.unwrap_or_else(|| StoredIndex::new(order.clone(), 0));
        if let (Some(entries), Some(_)) = (&base.entries, &index.unbuilt_from) {
            let space = open_space()?;
            while let Some(from) = index.unbuilt_from.clone() {
                check()?;
                let unbuilt = entries.scan(from, AFTER_ALL_KEYS, Order::Ascending);
                index.build_step(unbuilt, &base.entry_codec, space.state.backend())?;
            }
            // The snapshot keeps the entries when their space is deleted.
            rows.committed = Some(space.state.backend().snapshot().into());
        }

        rows.prefix = prefix(index.number);
        rows.changes = Arc::new(self.changes_in(&index)?);

        let unreadable = rows.key(&[UNREADABLE])..prefix(index.number + 1);
        if let Some(record) = rows
            .pages(Some(unreadable), Order::Ascending, &[])
            .next_record()?
        {
            order.sort_key(&record)?;
        }
        Ok(Arc::new(rows))
    }

    fn sorted_by_key(&self, codec: Arc<RowCodec>) -> SortedRows {
        SortedRows {
            committed: self.snapshot().entries.clone(),
            changes: Arc::clone(&self.records),
            prefix: Bytes::new(),
            entry_codec: self.snapshot().entry_codec.clone(),
            codec,
            row_count: self.totals.rows,
        }
    }

    fn changes_in(&self, index: &StoredIndex) -> Result<BTreeMap<Bytes, RowRecord>> {
        let mut changes = BTreeMap::new();
        for (key, new) in self.records.iter() {
            if let Some(old) = self.snapshot().get(key)? {
                changes.insert(index.key(key, &old), RowRecord { value: None, ..old });
            }
            if new.value.is_some() {
                changes.insert(index.key(key, new), new.clone());
            }
        }
        Ok(changes)
    }
}

/// The rows in one order.
#[derive(Clone)]
struct SortedRows {
    /// `None` for a table that the transaction has created.
    committed: Option<Arc<dyn Snapshot>>,
    /// They replace or delete the committed entries with the same keys.
    changes: Arc<BTreeMap<Bytes, RowRecord>>,
    prefix: Bytes,
    entry_codec: EntryCodec,
    codec: Arc<RowCodec>,
    row_count: u64,
}

impl SortedRows {
    fn key(&self, key: &[u8]) -> Bytes {
        [&self.prefix[..], key].concat().into()
    }

    fn get(&self, key: &[u8]) -> Result<Option<RowRecord>> {
        match (self.changes.get(key), &self.committed) {
            (None, Some(committed)) => {
                let entry = committed.get(key).map_err(Error::Disk)?;
                entry.map(|it| self.entry_codec.decode(&it)).transpose()
            }
            (changed, _) => Ok(changed.cloned()),
        }
    }

    /// Returns the first records of a range, with the deletions among them.
    fn first(
        &self,
        keys: &Range<Bytes>,
        order: Order,
        count: usize,
    ) -> Result<Vec<(Bytes, RowRecord)>> {
        // The first keys of both together are among the first of each.
        let mut both = BTreeMap::new();
        if let Some(committed) = &self.committed {
            for entry in committed
                .scan(keys.start.clone(), keys.end.clone(), order)
                .take(count)
            {
                let (key, entry) = entry.map_err(Error::Disk)?;
                both.insert(key, self.entry_codec.decode(&entry)?);
            }
        }
        for (key, record) in first_of(self.changes.range(keys.clone()), order, count) {
            both.insert(key.clone(), record.clone());
        }
        Ok(first_of(both.into_iter(), order, count))
    }

    fn pages(&self, unread: Option<Range<Bytes>>, order: Order, columns: &[usize]) -> PagedScan {
        PagedScan {
            rows: self.clone(),
            columns: columns.to_vec(),
            order,
            unread,
            page: VecDeque::new(),
            page_rows: FIRST_PAGE_ROWS,
        }
    }
}

impl IndexReader for SortedRows {
    fn scan(&self, range: &KeyRange, direction: ScanDirection) -> query::Result<Box<dyn Scan>> {
        let width = self.codec.versions().current().columns.len();
        self.scan_columns(range, direction, &Vec::from_iter(0..width))
    }

    fn scan_columns(
        &self,
        range: &KeyRange,
        direction: ScanDirection,
        columns: &[usize],
    ) -> query::Result<Box<dyn Scan>> {
        let order = match direction {
            ScanDirection::Forward => Order::Ascending,
            ScanDirection::Backward => Order::Descending,
        };

        let mut scan = self.pages(None, order, columns);
        match range {
            KeyRange::Single(key) => scan.page.extend(self.get(&self.key(key))?),
            KeyRange::Between(keys) => {
                scan.unread = Some(self.key(&keys.start)..self.key(&keys.end));
            }
        }
        Ok(Box::new(scan))
    }

    fn row_count(&self) -> query::Result<u64> {
        Ok(self.row_count)
    }
}

struct PagedScan {
    rows: SortedRows,
    columns: Vec<usize>,
    order: Order,
    unread: Option<Range<Bytes>>,
    page: VecDeque<RowRecord>,
    page_rows: usize,
}

impl PagedScan {
    /// Leaves deletions out.
    fn next_record(&mut self) -> Result<Option<RowRecord>> {
        loop {
            while let Some(record) = self.page.pop_front() {
                if record.value.is_some() {
                    return Ok(Some(record));
                }
            }

            let Some(keys) = self.unread.take().filter(|keys| !keys.is_empty()) else {
                return Ok(None);
            };
            let page = self.rows.first(&keys, self.order, self.page_rows)?;
            self.unread = page
                .get(self.page_rows - 1)
                .map(|(last, _)| match self.order {
                    Order::Ascending => Bytes::from([&last[..], &[0]].concat())..keys.end,
                    Order::Descending => keys.start..last.clone(),
                });
            self.page.extend(page.into_iter().map(|(_, record)| record));
            self.page_rows = MAX_PAGE_ROWS;
        }
    }
}

impl Scan for PagedScan {
    fn next(&mut self, row: &mut [Value]) -> query::Result<bool> {
        let Some(record) = self.next_record()? else {
            return Ok(false);
        };
        let values = self
            .rows
            .codec
            .decode(&record, &self.columns)?
            .unwrap_or_default();
        for (column, value) in self.columns.iter().zip(values) {
            row[*column] = value;
        }
        Ok(true)
    }
}

fn first_of<T>(
    ascending: impl DoubleEndedIterator<Item = T>,
    order: Order,
    count: usize,
) -> Vec<T> {
    match order {
        Order::Ascending => ascending.take(count).collect(),
        Order::Descending => ascending.rev().take(count).collect(),
    }
}
