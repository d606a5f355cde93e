//! The rows of a relation in a server's state: under their keys, and once more for each index.
//!
//! It knows nothing of where the rows come from. Its owner writes batches of upserts together with
//! a checkpoint of its own, and takes snapshots for queries.
//!
//! Invariants: rows, indexes and checkpoint change in one write, so each snapshot and each restart
//! finds them in step. An index follows all writes from the moment that its build begins, so that
//! can go in steps between them. All keys that the owner has not written begin with `0xff`.
mod reader;
#[cfg(test)]
mod tests;

pub(crate) use reader::RowSnapshot;

use crate::cluster::interface::explain;
use bytes::Bytes;
use postgres_wire::codes;
use query::{Index, IndexColumn, Value};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::collections::BTreeMap;
use streams::{
    BoxError, State,
    backend::{Order, WriteBatch},
};

/// The key of the [`Header`]. A release with another layout takes another key, and so starts anew.
const HEADER: &[u8] = b"\xffh1";
/// Begins an entry of an index. Its number follows, then the indexed columns, then the row's key.
const INDEX_ENTRY: &[u8] = b"\xffi";
/// One step of a build writes about this much.
const BUILD_STEP_BYTES: usize = if cfg!(test) { 4 << 10 } else { 1 << 20 };

/// New values by key. `None` deletes.
pub(crate) type Upserts = BTreeMap<Bytes, Option<Bytes>>;
type Result<T> = std::result::Result<T, Error>;

#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error(transparent)]
    Store(#[from] BoxError),
    #[error("a stored row cannot be read")]
    DamagedRow,
    #[error("the index was not built before the statement began to read")]
    MissingIndex,
}

/// How the owner stores a row.
#[derive(Clone, Copy)]
pub(crate) struct RowFormat {
    /// The first byte of a row's key, before its `encode_key`. Other entries are only kept.
    pub prefix: u8,
    /// Finds the row's `encode_row` in its value.
    pub columns: fn(&[u8]) -> Option<&[u8]>,
}

pub(crate) struct IndexedRows<C> {
    state: State,
    format: RowFormat,
    header: Header<C>,
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Header<C> {
    checkpoint: C,
    row_count: u64,
    indexes: Vec<StoredIndex>,
    /// No number is used twice, so that a new index has no tombstones in its range.
    next_number: u32,
}

/// It has no name, so indexes with the same columns share one.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct StoredIndex {
    number: u32,
    columns: Vec<IndexColumn>,
    /// The key of the row from which its build goes on. `None` once it has all rows.
    unbuilt_from: Option<Vec<u8>>,
}

impl<C: Clone + Serialize + DeserializeOwned> IndexedRows<C> {
    /// Begins in a state that is empty.
    pub(crate) fn new(state: State, format: RowFormat, checkpoint: C) -> Self {
        let header = Header {
            checkpoint,
            row_count: 0,
            indexes: Vec::new(),
            next_number: 0,
        };
        Self {
            state,
            format,
            header,
        }
    }

    /// Returns what an earlier run has left in a state, if this release can read it.
    pub(crate) fn reopen(state: State, format: RowFormat) -> Result<Option<Self>> {
        let stored = state.backend().get(HEADER)?;
        let header = stored.and_then(|json| serde_json::from_slice(&json).ok());
        Ok(header.map(|header| Self {
            state,
            format,
            header,
        }))
    }

    /// Returns that of the last write.
    pub(crate) fn checkpoint(&self) -> &C {
        &self.header.checkpoint
    }

    /// Changes rows and their entries in all indexes. An error changes nothing.
    pub(crate) fn write(&mut self, mut upserts: Upserts, checkpoint: C) -> Result<()> {
        let mut header = Header {
            checkpoint,
            ..self.header.clone()
        };

        let mut entries = Upserts::new();
        for (key, new) in &upserts {
            if key.first() != Some(&self.format.prefix) {
                continue;
            }

            if let Some(old) = self.state.backend().get(key)? {
                let removed = self.index_entries(&header.indexes, key, &old)?;
                entries.extend(removed.into_iter().map(|(key, _)| (key, None)));
                header.row_count -= 1;
            }
            if let Some(new) = new {
                let added = self.index_entries(&header.indexes, key, new)?;
                entries.extend(added.into_iter().map(|(key, row)| (key, Some(row))));
                header.row_count += 1;
            }
        }

        upserts.append(&mut entries);
        self.commit(header, upserts, Vec::new())
    }

    /// Whether snapshots have a complete index with these columns.
    pub(crate) fn has_index(&self, columns: &[IndexColumn]) -> bool {
        self.header.indexes.iter().any(|it| it.serves(columns))
    }

    /// Adds some more rows to the index with these columns, and creates it first if it is new.
    pub(crate) fn build_index(&mut self, columns: &[IndexColumn]) -> Result<()> {
        let mut header = self.header.clone();
        let index = header.find_or_add(columns, self.format);
        let Some(from) = index.unbuilt_from.take() else {
            return Ok(());
        };

        let end = vec![self.format.prefix + 1];
        let mut entries = Upserts::new();
        let mut bytes = 0;
        for entry in (self.state.backend()).scan(from.into(), end.into(), Order::Ascending) {
            let (key, value) = entry?;
            if bytes >= BUILD_STEP_BYTES {
                index.unbuilt_from = Some(key.into());
                break;
            }

            for (key, row) in self.index_entries(std::slice::from_ref(index), &key, &value)? {
                bytes += key.len() + row.len();
                entries.insert(key, Some(row));
            }
        }
        self.commit(header, entries, Vec::new())
    }

    /// Deletes the indexes that are not wanted. Snapshots keep theirs.
    pub(crate) fn retain_indexes(
        &mut self,
        is_wanted: impl Fn(&[IndexColumn]) -> bool,
    ) -> Result<()> {
        let mut header = self.header.clone();
        let unwanted = header.indexes.extract_if(.., |it| !is_wanted(&it.columns));
        let cleared: Vec<_> = unwanted
            .map(|it| {
                (
                    index_prefix(it.number).into(),
                    index_prefix(it.number + 1).into(),
                )
            })
            .collect();

        if cleared.is_empty() {
            return Ok(());
        }
        self.commit(header, Upserts::new(), cleared)
    }

    pub(crate) fn snapshot(&self) -> RowSnapshot {
        RowSnapshot::new(&self.state, self.format, &self.header)
    }

    /// Returns the key and the value that a row has in each of some indexes.
    fn index_entries(
        &self,
        indexes: &[StoredIndex],
        row_key: &[u8],
        value: &Bytes,
    ) -> Result<Vec<(Bytes, Bytes)>> {
        if indexes.is_empty() {
            return Ok(Vec::new());
        }

        let columns = (self.format.columns)(value).ok_or(Error::DamagedRow)?;
        let row = decode(columns)?;
        let entry = |index: &StoredIndex| {
            let mut key = index_prefix(index.number);
            Index::write_key(&index.columns, &row, &mut key);
            key.extend_from_slice(row_key);
            (key.into(), value.slice_ref(columns))
        };
        Ok(indexes.iter().map(entry).collect())
    }

    fn commit(
        &mut self,
        header: Header<C>,
        mut entries: Upserts,
        cleared: Vec<(Bytes, Bytes)>,
    ) -> Result<()> {
        let json = serde_json::to_vec(&header).map_err(BoxError::from)?;
        entries.insert(Bytes::from_static(HEADER), Some(json.into()));

        let entries = entries.into_iter().collect();
        self.state
            .backend()
            .write(WriteBatch { cleared, entries })?;
        self.header = header;
        Ok(())
    }
}

impl<C> Header<C> {
    fn find_or_add(&mut self, columns: &[IndexColumn], format: RowFormat) -> &mut StoredIndex {
        let known = self.indexes.iter().position(|it| it.columns == columns);
        let position = known.unwrap_or(self.indexes.len());
        if known.is_none() {
            self.indexes.push(StoredIndex {
                number: self.next_number,
                columns: columns.to_vec(),
                unbuilt_from: Some(vec![format.prefix]),
            });
            self.next_number += 1;
        }
        &mut self.indexes[position]
    }
}

impl StoredIndex {
    fn serves(&self, columns: &[IndexColumn]) -> bool {
        self.columns == columns && self.unbuilt_from.is_none()
    }
}

impl From<Error> for query::Error {
    fn from(error: Error) -> Self {
        Self::new(codes::SYSTEM_ERROR, explain(&error))
    }
}

fn index_prefix(number: u32) -> Vec<u8> {
    [INDEX_ENTRY, &number.to_be_bytes()].concat()
}

fn decode(columns: &[u8]) -> Result<Vec<Value>> {
    query::algebra::decode_row(columns).ok_or(Error::DamagedRow)
}
