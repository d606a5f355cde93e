//! Reads the rows and the indexes of one moment.
use super::{Error, Header, Result, RowFormat, StoredIndex, decode, index_prefix};
use bytes::Bytes;
use query::{Index, IndexColumn, IndexReader, KeyRange, Scan, ScanDirection, Value};
use std::{collections::VecDeque, ops::Range, sync::Arc};
use streams::{
    State,
    backend::{Order, Snapshot},
};

/// Most reads by an index want few rows, so pages start small and then grow.
const FIRST_PAGE_ROWS: usize = 16;
const MAX_PAGE_ROWS: usize = 256;
const MAX_PAGE_BYTES: usize = 1 << 20;

/// The rows of a relation as they were after some write.
#[derive(Clone)]
pub(crate) struct RowSnapshot {
    by_key: SortedRows,
    indexes: Vec<StoredIndex>,
}

/// The rows in one order.
#[derive(Clone)]
struct SortedRows {
    entries: Arc<dyn Snapshot>,
    prefix: Vec<u8>,
    columns: fn(&[u8]) -> Option<&[u8]>,
    row_count: u64,
}

impl RowSnapshot {
    pub(super) fn new<C>(state: &State, format: RowFormat, header: &Header<C>) -> Self {
        Self {
            by_key: SortedRows {
                entries: state.backend().snapshot().into(),
                prefix: vec![format.prefix],
                columns: format.columns,
                row_count: header.row_count,
            },
            indexes: header.indexes.clone(),
        }
    }

    /// Returns all that the owner has written, also what is no row.
    pub(crate) fn entries(&self) -> &dyn Snapshot {
        &*self.by_key.entries
    }

    /// Returns all rows.
    pub(crate) fn scan(&self) -> query::Result<Box<dyn Scan>> {
        self.by_key.scan(&KeyRange::all(), ScanDirection::Forward)
    }

    pub(crate) fn has_index(&self, columns: &[IndexColumn]) -> bool {
        self.indexes.iter().any(|it| it.serves(columns))
    }

    pub(crate) fn reader(&self, index: &Index) -> Result<Arc<dyn IndexReader>> {
        let mut rows = self.by_key.clone();
        if index.is_secondary() {
            let stored = self.indexes.iter().find(|it| it.serves(&index.columns));
            rows.prefix = index_prefix(stored.ok_or(Error::MissingIndex)?.number);
            rows.columns = |value| Some(value);
        }
        Ok(Arc::new(rows))
    }
}

impl IndexReader for SortedRows {
    fn scan(&self, range: &KeyRange, direction: ScanDirection) -> query::Result<Box<dyn Scan>> {
        let stored_key = |key: &[u8]| Bytes::from([&self.prefix[..], key].concat());
        let mut scan = PagedScan {
            rows: self.clone(),
            order: match direction {
                ScanDirection::Forward => Order::Ascending,
                ScanDirection::Backward => Order::Descending,
            },
            unread: None,
            page: VecDeque::new(),
            page_rows: FIRST_PAGE_ROWS,
        };

        match range {
            // The store's filters spare a lookup most of the files that a scan would open.
            KeyRange::Single(key) => {
                let found = self.entries.get(&stored_key(key));
                scan.page.extend(found.map_err(Error::Store)?);
            }
            KeyRange::Between(keys) => {
                scan.unread = Some(stored_key(&keys.start)..stored_key(&keys.end));
            }
        }
        Ok(Box::new(scan))
    }

    fn row_count(&self) -> query::Result<u64> {
        Ok(self.row_count)
    }
}

/// The store's iterators borrow their snapshot, so a scan cannot keep one between its rows.
struct PagedScan {
    rows: SortedRows,
    order: Order,
    unread: Option<Range<Bytes>>,
    page: VecDeque<Bytes>,
    page_rows: usize,
}

impl PagedScan {
    fn read_page(&mut self, Range { start, end }: Range<Bytes>) -> Result<()> {
        let mut bytes = 0;
        for entry in (self.rows.entries).scan(start.clone(), end.clone(), self.order) {
            let (key, value) = entry?;
            bytes += value.len();
            self.page.push_back(value);

            if self.page.len() == self.page_rows || bytes >= MAX_PAGE_BYTES {
                self.unread = Some(match self.order {
                    Order::Ascending => [&key[..], &[0]].concat().into()..end,
                    Order::Descending => start..key,
                });
                break;
            }
        }

        self.page_rows = MAX_PAGE_ROWS.min(4 * self.page_rows);
        Ok(())
    }
}

impl Scan for PagedScan {
    fn next(&mut self, row: &mut [Value]) -> query::Result<bool> {
        if self.page.is_empty()
            && let Some(unread) = self.unread.take()
        {
            self.read_page(unread)?;
        }
        let Some(value) = self.page.pop_front() else {
            return Ok(false);
        };

        let columns = (self.rows.columns)(&value).ok_or(Error::DamagedRow)?;
        for (slot, value) in row.iter_mut().zip(decode(columns)?) {
            *slot = value;
        }
        Ok(true)
    }
}
