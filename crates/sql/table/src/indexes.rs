//! The further orders in which a local copy keeps the rows of its table.
//!
//! An index has each entry once more: after all rows, under the index's number, the indexed columns
//! and the row's key. It follows all writes from the start of its build, so that can go in steps.
mod reader;

use crate::{
    Error, Result, RowCodec, RowRecord,
    snapshot::{AFTER_ALL_KEYS, EntryCodec},
};
use bytes::Bytes;
use query::{Index, IndexColumn, Value};
use std::{collections::BTreeMap, sync::Arc};
use streams::backend::{Backend, Entry, Order, WriteBatch};

/// Takes the place of indexed columns that SQL cannot read. Such a row fails the readers of the
/// index, as it would fail a scan of these columns, and nobody else.
const UNREADABLE: u8 = u8::MAX;
/// One step of a build writes about this much.
const BUILD_STEP_BYTES: usize = 1 << 20;

type Upserts = BTreeMap<Bytes, Option<Bytes>>;

/// An order of the rows of one version of a table.
#[derive(Clone, Debug)]
pub struct TableIndex {
    /// What the rows are sorted by.
    pub columns: Vec<IndexColumn>,
    /// Reads the rows.
    pub codec: Arc<RowCodec>,
}

/// A source can be a migration ahead of the catalog. The index of the catalog's version cannot place
/// the rows after that, so it must not serve a statement that can read them.
impl PartialEq for TableIndex {
    fn eq(&self, other: &Self) -> bool {
        self.columns == other.columns
            && self.codec.versions() == other.codec.versions()
            && self.codec.readable_versions() == other.codec.readable_versions()
    }
}

impl TableIndex {
    /// Returns the indexed columns of a row, as a key.
    fn sort_key(&self, record: &RowRecord) -> Result<Vec<u8>> {
        let positions = Vec::from_iter(self.columns.iter().map(IndexColumn::position));
        let values = self.codec.decode(record, &positions)?.unwrap_or_default();

        let mut row = vec![Value::Null; positions.iter().max().map_or(0, |last| last + 1)];
        for (position, value) in positions.into_iter().zip(values) {
            row[position] = value;
        }

        let mut key = Vec::new();
        Index::write_key(&self.columns, &row, &mut key);
        Ok(key)
    }
}

#[derive(Clone)]
struct StoredIndex {
    order: TableIndex,
    number: u32,
    /// The key of the row from which its build goes on. `None` once it has all rows.
    unbuilt_from: Option<Bytes>,
}

impl StoredIndex {
    fn new(order: TableIndex, number: u32) -> Self {
        Self {
            order,
            number,
            unbuilt_from: Some(Bytes::new()),
        }
    }

    fn key(&self, row_key: &[u8], record: &RowRecord) -> Bytes {
        let columns = self
            .order
            .sort_key(record)
            .unwrap_or_else(|_| vec![UNREADABLE]);
        [&prefix(self.number)[..], &columns, row_key]
            .concat()
            .into()
    }

    /// Adds the first of the rows that it lacks. An error changes nothing.
    fn build_step(
        &mut self,
        rows: impl Iterator<Item = Entry>,
        codec: &EntryCodec,
        backend: &dyn Backend,
    ) -> Result<()> {
        let mut entries = Upserts::new();
        let mut bytes = 0;
        let mut unbuilt_from = None;
        for row in rows {
            let (row_key, entry) = row.map_err(Error::Disk)?;
            if bytes >= BUILD_STEP_BYTES {
                unbuilt_from = Some(row_key);
                break;
            }

            let key = self.key(&row_key, &codec.decode(&entry)?);
            bytes += key.len() + entry.len();
            entries.insert(key, Some(entry));
        }

        let batch = WriteBatch {
            cleared: Vec::new(),
            entries: entries.into_iter().collect(),
        };
        backend.write(batch).map_err(Error::Disk)?;
        self.unbuilt_from = unbuilt_from;
        Ok(())
    }
}

/// The indexes of one copy.
#[derive(Clone, Default)]
pub(crate) struct Indexes {
    stored: Vec<StoredIndex>,
    /// No number is used twice, so that a new index has no tombstones in its range.
    last_number: u32,
}

impl Indexes {
    /// Returns some changes of rows together with those that they cause in the indexes.
    pub(crate) fn with_entries(
        &self,
        rows: &Upserts,
        codec: &EntryCodec,
        backend: &dyn Backend,
    ) -> Result<Upserts> {
        let mut all = rows.clone();
        if self.stored.is_empty() {
            return Ok(all);
        }

        for (key, new) in rows {
            if let Some(old) = backend.get(key).map_err(Error::Disk)? {
                let record = codec.decode(&old)?;
                all.extend(self.stored.iter().map(|it| (it.key(key, &record), None)));
            }
            if let Some(entry) = new {
                let record = codec.decode(entry)?;
                all.extend(
                    self.stored
                        .iter()
                        .map(|it| (it.key(key, &record), new.clone())),
                );
            }
        }
        Ok(all)
    }

    /// Does one step towards having just these indexes. Returns `false` if none was left.
    pub(crate) fn update(
        &mut self,
        wanted: &[TableIndex],
        codec: &EntryCodec,
        backend: &dyn Backend,
    ) -> Result<bool> {
        if let Some(unwanted) = self
            .stored
            .iter()
            .position(|it| !wanted.contains(&it.order))
        {
            let number = self.stored.remove(unwanted).number;
            let batch = WriteBatch {
                cleared: vec![(prefix(number), prefix(number + 1))],
                entries: Vec::new(),
            };
            backend.write(batch).map_err(Error::Disk)?;
            return Ok(true);
        }

        for order in wanted {
            if self.stored.iter().all(|it| it.order != *order) {
                self.last_number += 1;
                self.stored
                    .push(StoredIndex::new(order.clone(), self.last_number));
            }
        }

        for index in &mut self.stored {
            if let Some(from) = index.unbuilt_from.clone() {
                index.build_step(
                    backend.scan(from, AFTER_ALL_KEYS, Order::Ascending),
                    codec,
                    backend,
                )?;
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn complete(&self, order: &TableIndex) -> Option<&StoredIndex> {
        self.stored
            .iter()
            .find(|it| it.order == *order && it.unbuilt_from.is_none())
    }
}

fn prefix(number: u32) -> Bytes {
    [&[u8::MAX][..], &number.to_be_bytes()].concat().into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Versions;

    #[test]
    fn an_index_does_not_serve_a_reader_of_further_versions() {
        let description = r#"{"key":[1],"checks":[],"columns":[
            {"id":1,"name":"id","type":"int4","modifier":-1,"isRequired":true}]}"#;
        let known = Versions::new(serde_json::from_str(description).unwrap());
        let mut renamed = known.current().clone();
        renamed.columns[0].name = "number".to_owned();
        let mut all = known.clone();
        all.push(renamed);

        let order = |codec: RowCodec| TableIndex {
            columns: Vec::new(),
            codec: Arc::new(codec),
        };
        let stored = order(RowCodec::new(&known));
        assert_eq!(stored, order(RowCodec::pinned(&known, &known)));
        assert_ne!(stored, order(RowCodec::pinned(&known, &all)));
    }
}
