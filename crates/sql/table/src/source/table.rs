//! Reduces the changes and the snapshots of one table to whole rows and deletions.

use super::{MAX_ROW_BYTES, copy::TableCopy};
use crate::{
    Cell, Description, Error, Result, RowCodec, RowRecord, TableId, TableState, Versions,
    draft::ROW_COUNTER,
    rows::{check_size, row_number_key},
};
use bytes::Bytes;

/// About what a pending record takes in memory besides its bytes.
const RECORD_OVERHEAD_BYTES: usize = 128;

/// An insertion, an update or a deletion, with a cell for each column of the latest version.
#[derive(Clone, Copy, Debug)]
pub struct RowChange<'a> {
    /// The old row. With a primary key, only that is read.
    pub before: Option<&'a [Cell<'a>]>,
    /// The new row.
    pub after: Option<&'a [Cell<'a>]>,
}

/// How the table differs from its database for one row, with the row's key or content.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Mismatch {
    /// Only the database has it.
    Missing(Bytes),
    /// Only the table has it.
    Extra(Bytes),
    /// Both have its key, with other values.
    Different(Bytes),
}

/// One table of a source, with all that was written to it.
#[derive(Debug)]
pub struct SourceTable {
    pub(super) id: TableId,
    /// Its end, its number of records and its version are those of the last commit.
    pub(super) state: TableState,
    pub(super) codec: RowCodec,
    pub(super) pending: Vec<RowRecord>,
    /// The size of the records that the writer has not counted yet.
    pub(super) new_bytes: usize,
    pub(super) copy: Option<TableCopy>,
    /// Whether its topic has lost records, so that it needs another one.
    pub(super) is_damaged: bool,
}

impl SourceTable {
    pub(super) fn new(id: TableId, state: TableState, versions: &Versions) -> Self {
        Self {
            id,
            state: TableState {
                has_later_rows: false,
                ..state
            },
            codec: RowCodec::new(versions),
            pending: Vec::new(),
            new_bytes: 0,
            copy: None,
            is_damaged: false,
        }
    }

    /// Returns what the next moment will say of it, apart from its end.
    pub fn state(&self) -> &TableState {
        &self.state
    }

    /// Whether it needs another topic, which it gets with its next description.
    pub fn is_damaged(&self) -> bool {
        self.is_damaged
    }

    /// Returns its descriptions.
    pub fn versions(&self) -> &Versions {
        self.codec.versions()
    }

    /// Sets [`TableState::error`] for the next moment.
    pub fn set_error(&mut self, error: Option<String>) {
        self.state.error = error;
    }

    /// Sets [`TableState::warning`] for the next moment.
    pub fn set_warning(&mut self, warning: Option<String>) {
        self.state.warning = warning;
    }

    pub(super) fn describe(&mut self, description: Description) {
        let mut versions = self.versions().clone();
        versions.push(description);
        if versions.number() == self.versions().number() {
            return;
        }

        self.codec = RowCodec::new(&versions);
        if !self.has_key() {
            // Each row has another content now.
            self.copy = None;
        }
    }

    /// Whether a change can be applied only with the old rows at hand.
    pub(super) fn needs_copy(&self, change: RowChange<'_>) -> bool {
        if !self.has_key() {
            return change.before.is_some();
        }
        change
            .after
            .is_some_and(|row| row.iter().any(|it| matches!(it, Cell::Unchanged)))
    }

    pub(super) fn apply(&mut self, change: RowChange<'_>) -> Result<()> {
        if self.has_key() {
            self.apply_by_key(change)
        } else {
            self.apply_by_content(change)
        }
    }

    fn apply_by_key(&mut self, change: RowChange<'_>) -> Result<()> {
        let old_key = change
            .before
            .map(|it| self.codec.key_json(it))
            .transpose()?;
        let new_key = match change.after {
            Some(row) if change.before.is_some_and(|it| std::ptr::eq(it, row)) => old_key.clone(),
            row => row.map(|it| self.codec.key_json(it)).transpose()?,
        };

        let mut earlier = Vec::new();
        if let Some(key) = old_key {
            if let Some(copy) = &mut self.copy {
                let record = copy.take(&key)?.ok_or(Error::UnknownRow)?;
                if self.needs_copy(change) {
                    earlier = self.codec.texts(&record)?;
                }
            }
            self.count_removal()?;
            if new_key.as_ref() != Some(&key) {
                self.write(key, None)?;
            }
        }

        let Some((key, cells)) = new_key.zip(change.after) else {
            return Ok(());
        };
        let row = self.codec.row_json(cells, &earlier)?;
        let mut is_new = true;
        if let Some(copy) = &mut self.copy {
            is_new = copy.take(&key)?.is_none();
            copy.set(&key, self.codec.versions().number(), Some(&row))?;
        }
        self.state.partitions[0].rows += u64::from(is_new);
        self.write(key, Some(row))
    }

    fn apply_by_content(&mut self, change: RowChange<'_>) -> Result<()> {
        let key = match change.before.zip(self.copy.as_mut()) {
            Some((cells, copy)) => {
                let key = copy.pop(&self.codec.row_json(cells, &[])?)?;
                self.count_removal()?;
                key.ok_or(Error::UnknownRow)?
            }
            None => self.next_row_key(),
        };

        let row = change
            .after
            .map(|it| self.codec.row_json(it, &[]))
            .transpose()?;
        if let Some((copy, row)) = self.copy.as_mut().zip(row.as_ref()) {
            copy.push(row, &key)?;
        }
        self.state.partitions[0].rows += u64::from(row.is_some());
        self.write(key, row)
    }

    /// Takes a row of a snapshot out of the old rows, and writes it if it differs and `repairs`.
    pub(super) fn compare(
        &mut self,
        old: &mut TableCopy,
        cells: &[Cell<'_>],
        repairs: bool,
    ) -> Result<Option<Mismatch>> {
        let row = self.codec.row_json(cells, &[])?;
        self.state.partitions[0].rows += u64::from(repairs);

        if !self.has_key() {
            if old.pop(&row)?.is_some() {
                return Ok(None);
            }
            if repairs {
                let key = self.next_row_key();
                self.write(key, Some(row.clone()))?;
            }
            return Ok(Some(Mismatch::Missing(row)));
        }

        let key = self.codec.key_json(cells)?;
        let mismatch = match old.take(&key)? {
            Some(record) if self.codec.latest_json(&record)? == row => return Ok(None),
            Some(_) => Mismatch::Different(key.clone()),
            None => Mismatch::Missing(key.clone()),
        };
        if repairs {
            self.write(key, Some(row))?;
        }
        Ok(Some(mismatch))
    }

    pub(super) fn write(&mut self, key: Bytes, value: Option<Bytes>) -> Result<()> {
        let record = RowRecord {
            version: self.versions().number(),
            key,
            value,
        };
        check_size("row", record.size(), MAX_ROW_BYTES)?;

        self.new_bytes += record.size() + RECORD_OVERHEAD_BYTES;
        self.pending.push(record);
        Ok(())
    }

    fn count_removal(&mut self) -> Result<()> {
        let rows = &mut self.state.partitions[0].rows;
        *rows = rows.checked_sub(1).ok_or(Error::UnknownRow)?;
        Ok(())
    }

    fn next_row_key(&mut self) -> Bytes {
        let number = self.state.counters.entry(ROW_COUNTER).or_default();
        *number += 1;
        row_number_key(*number).into()
    }

    fn has_key(&self) -> bool {
        !self.versions().current().key.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::TableColumn;
    use sql_values::Type;
    use std::collections::BTreeMap;

    fn cells(id: u32, text: &str) -> [Cell<'_>; 2] {
        [Cell::Text(id.to_string().into()), Cell::Text(text.into())]
    }

    /// Inserts rows, and replaces them with as many that overlap. Returns the texts in the topic.
    fn texts_after_replacement(key: Vec<u32>) -> Result<(Vec<String>, usize)> {
        let columns = vec![
            TableColumn::new(1, "id", Type::Int4),
            TableColumn::new(2, "n", Type::Numeric),
        ];
        let versions = Versions::new(Description {
            columns,
            key,
            checks: Vec::new(),
        });
        let mut table = SourceTable::new(1.into(), TableState::default(), &versions);
        table.copy = Some(TableCopy::default());
        for id in 10..40 {
            table.apply(RowChange {
                before: None,
                after: Some(&cells(id, "NaN")),
            })?;
        }

        let mut old = table.copy.take().unwrap();
        for id in 15..45 {
            table.compare(&mut old, &cells(id, "NaN"), true)?;
        }
        for key in old.next_keys()? {
            table.write(key, None)?;
        }

        let mut texts = Vec::<String>::new();
        let latest: BTreeMap<_, _> = table.pending.iter().map(|it| (&it.key, it)).collect();
        for record in latest.values().filter(|it| it.value.is_some()) {
            texts.push(table.codec.texts(record)?.into_iter().flatten().collect());
        }
        texts.sort();
        Ok((texts, table.pending.len()))
    }

    #[test]
    fn a_replacement_writes_only_the_difference_also_from_the_disk() {
        let expected = (Vec::from_iter((15..45).map(|id| format!("{id}NaN"))), 40);
        assert_eq!(texts_after_replacement(vec![1]).unwrap(), expected);
        assert_eq!(texts_after_replacement(Vec::new()).unwrap(), expected);
    }
}
