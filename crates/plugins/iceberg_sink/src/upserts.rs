//! The keys that a table's next commit changes. Their old rows are looked up anew for each attempt,
//! since a compaction moves rows.

use super::{
    batch::Batch,
    data_file::{Layout, upload_deletes},
    index::{self, Index, Key, RowAddress},
    rows::{change::LogPosition, convert::Row},
    scan::{self, Deletes},
    spec::{
        bounds::detached,
        column::{Column, Type},
        manifest::ContentFile,
        partition::Partition,
    },
    table::Table,
};
use connect_api::{Error, Result, loss::AcceptedLosses, memory};
use schema::data::Value;
use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
};

/// The memory of a change, apart from the bytes of its key.
const CHANGE_SIZE: usize = 112;
/// A commit can come between the delete and the create of a changed key. So many of those deletes
/// outlive it.
const MAX_KEPT_KEY_CHANGES: usize = 100;

/// The id columns in one schema.
pub(super) struct Ids {
    pub(super) columns: Vec<Column>,
    indexes: Vec<usize>,
}

impl Ids {
    pub(super) fn new(schema: &Type, field_ids: &[i32]) -> Result<Self> {
        let all = schema.children();
        let is_exact =
            |kind: &Type| kind.is_primitive() && !matches!(kind, Type::Float | Type::Double);
        let indexes: Option<Vec<_>> = field_ids
            .iter()
            .map(|id| all.iter().position(|it| it.id == *id && is_exact(&it.kind)))
            .collect();
        let indexes = indexes
            .filter(|indexes| !indexes.is_empty())
            .ok_or_else(|| {
                Error::new(
                    "upserts need id columns at the top level, of primitive types other than float \
                 and double; set iceberg.tables.default-id-columns",
                )
            })?;
        Ok(Self {
            columns: indexes.iter().map(|index| all[*index].clone()).collect(),
            indexes,
        })
    }

    pub(super) fn field_ids(&self) -> Vec<i32> {
        self.columns.iter().map(|column| column.id).collect()
    }

    pub(super) fn key(&self, row: &[Value]) -> Result<Key, String> {
        index::key(self.indexes.iter().map(|index| &row[*index]))
    }
}

/// Where the last complete row of a key is.
enum Earlier {
    Batch(RowAddress),
    Table(Key),
    /// A row that a commit has deleted. Its file stays until the snapshot expires.
    Deleted(Box<ContentFile>, i64),
    Absent,
}

impl Earlier {
    fn find<'a>(
        &'a self,
        new: &'a [ContentFile],
        index: &'a Index,
    ) -> Result<Option<(&'a ContentFile, i64)>> {
        Ok(match self {
            Self::Batch(row) => Some((&new[row.file], row.position)),
            Self::Table(key) => index.find(key)?.pop(),
            Self::Deleted(file, position) => Some((&**file, *position)),
            Self::Absent => None,
        })
    }
}

/// An update that still lacks its unchanged values.
struct PartialRow {
    /// It has no values if this only leads to the earlier row.
    row: Row,
    earlier: Earlier,
    /// Leads to the row under its old key.
    key_change: Option<LogPosition>,
    /// If such an update finds no row, its delete was applied before, and is going to be repeated
    /// too.
    is_repeated: bool,
}

impl PartialRow {
    fn inherit(&mut self, mut older: Self) {
        if !older.row.values.is_empty() {
            fill(&mut self.row, &mut older.row.values);
            self.row
                .unchanged
                .retain(|index| older.row.unchanged.contains(index));
        }
        (self.earlier, self.key_change) = (older.earlier, older.key_change);
        self.is_repeated &= older.is_repeated;
    }
}

pub(super) struct Upserts {
    /// Whether the next commit removes all earlier files.
    pub(super) is_truncated: bool,
    pub(super) ids: Ids,
    pub(super) memory: usize,
    index: Index,
    /// The last row of each key in the batch, or `None` after a delete.
    changes: BTreeMap<Key, Option<RowAddress>>,
    /// Rows of the batch that a later change has replaced.
    replaced: Vec<RowAddress>,
    /// They are newer than `changes`.
    partial: BTreeMap<Key, PartialRow>,
    /// The rows whose key has changed lately, as they were before.
    moved: BTreeMap<LogPosition, PartialRow>,
}

impl Upserts {
    pub(super) fn new(ids: Ids, index: Index) -> Self {
        Self {
            ids,
            memory: 0,
            index,
            changes: BTreeMap::new(),
            replaced: Vec::new(),
            partial: BTreeMap::new(),
            moved: BTreeMap::new(),
            is_truncated: false,
        }
    }

    pub(super) fn follow(&mut self, schema: &Type) -> Result<()> {
        self.moved.retain(|_, it| it.row.values.is_empty());
        self.ids = Ids::new(schema, &self.ids.field_ids())?;
        Ok(())
    }

    pub(super) fn set(&mut self, key: Key, row: Option<RowAddress>) {
        self.memory += key.len() + CHANGE_SIZE;
        self.partial.remove(&key);
        self.replaced
            .extend(self.changes.insert(key, row).flatten());
    }

    pub(super) fn delete(&mut self, key: Key, key_change: Option<LogPosition>) {
        if let Some(position) = key_change {
            let last = self
                .partial
                .remove(&key)
                .unwrap_or_else(|| self.partial_row(&key, Row::default()));
            self.memory += key.len() + 2 * size_of::<PartialRow>();
            self.moved.insert(position, last);
        }
        self.set(key, None);
    }

    pub(super) fn truncate(&mut self) {
        self.forget_changes();
        self.is_truncated = true;
    }

    pub(super) fn forget_changes(&mut self) {
        self.memory = 0;
        self.replaced = Vec::new();
        (self.changes, self.partial, self.moved) = Default::default();
    }

    /// Keeps an update with unchanged values, so that each file is read only once for all of them.
    pub(super) fn defer(
        &mut self,
        key: Key,
        row: Row,
        key_change: Option<LogPosition>,
        is_repeated: bool,
    ) {
        self.memory += 2 * (key.len() + size_of::<PartialRow>())
            + row.values.iter().map(memory::of_value).sum::<usize>();
        let row = Row {
            values: row.values.iter().map(detached).collect(),
            unchanged: row.unchanged,
            is_partial: row.is_partial,
            ..Row::default()
        };
        let is_repeated = is_repeated && key_change.is_none();
        let mut partial = PartialRow {
            key_change,
            is_repeated,
            ..self.partial_row(&key, row)
        };
        if let Some(older) = self.partial.remove(&key) {
            partial.inherit(older);
        }
        self.partial.insert(key, partial);
    }

    fn partial_row(&self, key: &Key, row: Row) -> PartialRow {
        let earlier = match self.changes.get(key) {
            Some(Some(address)) => Earlier::Batch(*address),
            None if !self.is_truncated => Earlier::Table(key.clone()),
            _ => Earlier::Absent,
        };
        PartialRow {
            row,
            earlier,
            key_change: None,
            is_repeated: false,
        }
    }

    /// Completes the deferred updates from the earlier rows of their keys, and adds them to the
    /// batch.
    pub(super) fn complete(
        &mut self,
        table: &mut Table,
        batch: &mut Batch,
        accepted: &AcceptedLosses,
    ) -> Result<()> {
        if !self.partial.is_empty() {
            self.read_earlier_rows(table, batch)?;
        }
        self.partial
            .retain(|_, it| !it.is_repeated || it.row.unchanged.is_empty());
        if let Some(index) = self
            .partial
            .values()
            .filter(|it| !it.row.is_partial)
            .find_map(|it| it.row.unchanged.first())
        {
            let column = format!(
                "{}.{}",
                table.name,
                batch.layout.schema.children()[*index].name
            );
            let message = format!(
                "an update leaves out the value of {column}, and the table has no earlier row \
                 with its id; set REPLICA IDENTITY FULL in the database. If you accept the loss, \
                 such values become null"
            );
            accepted.check(&format!("unavailable values of {column}"), &message)?;
        }

        std::mem::take(&mut self.partial)
            .into_iter()
            .try_for_each(|(key, it)| self.write(key, &it.row, batch))
    }

    /// Makes the index complete for all keys that the next commit can look up.
    fn catch_up(&mut self, table: &mut Table) -> Result<()> {
        let mut wanted: Vec<_> = self
            .changes
            .keys()
            .chain(self.partial.keys())
            .map(Vec::as_slice)
            .collect();
        for row in self.partial.values().chain(self.moved.values()) {
            if let Earlier::Table(key) = &row.earlier {
                wanted.push(key);
            }
        }

        wanted.sort_unstable();
        wanted.dedup();
        self.index.catch_up(table, &self.ids.columns, &wanted)
    }

    fn read_earlier_rows(&mut self, table: &mut Table, batch: &mut Batch) -> Result<()> {
        batch.upload(table)?;
        self.catch_up(table)?;
        let mut wanted = BTreeMap::new();
        for (key, partial) in &mut self.partial {
            let earlier = loop {
                let found = partial.earlier.find(&batch.uploaded, &self.index)?;
                match partial
                    .key_change
                    .filter(|_| found.is_none())
                    .and_then(|it| self.moved.remove(&it))
                {
                    Some(older) => partial.inherit(older),
                    None => break found,
                }
            };

            if let Some((file, position)) = earlier {
                wanted
                    .entry(file.path.clone())
                    .or_insert_with(|| (file.clone(), BTreeMap::new()))
                    .1
                    .insert(position, key.clone());
            }
        }

        let layout = batch.layout.clone();
        for (file, mut keys) in wanted.into_values() {
            scan::rows(
                table,
                &file,
                layout.schema.children(),
                &Deletes::new(),
                &mut |position, mut earlier| {
                    let Some((key, PartialRow { mut row, .. })) = keys
                        .remove(&position)
                        .and_then(|key| self.partial.remove_entry(&key))
                    else {
                        return Ok(());
                    };
                    fill(&mut row, &mut earlier);
                    self.write(key, &row, batch)
                },
            )?;
        }
        Ok(())
    }

    fn write(&mut self, key: Key, row: &Row, batch: &mut Batch) -> Result<()> {
        let partition = batch.spec.partition_of(&row.values).map_err(Error::new)?;
        self.set(key, Some(batch.write(&partition, &row.values)?));
        Ok(())
    }

    /// Uploads the deletes of all rows that the changes replace, in the table's newest snapshot and
    /// among the new files.
    pub(super) fn upload_deletes(
        &mut self,
        table: &mut Table,
        layout: &Arc<Layout>,
        new: &[ContentFile],
    ) -> Result<Vec<ContentFile>> {
        self.catch_up(table)?;
        let mut rows: Vec<_> = self
            .replaced
            .iter()
            .map(|row| (&new[row.file], row.position))
            .collect();
        for key in self.changes.keys().filter(|_| !self.is_truncated) {
            rows.extend(self.index.find(key)?);
        }

        let mut partitions = HashMap::<&Partition, Deletes>::new();
        for (file, position) in rows {
            scan::add_delete(
                partitions.entry(&file.partition).or_default(),
                &file.path,
                position,
            );
        }

        partitions.values_mut().for_each(scan::sort);
        partitions
            .iter()
            .map(|(partition, deletes)| upload_deletes(table, layout, partition, deletes))
            .collect()
    }

    pub(super) fn finish(&mut self, snapshot_id: i64, new: &[ContentFile]) -> Result<()> {
        (self.memory, self.replaced, self.is_truncated) = (0, Vec::new(), false);
        while self.moved.len() > MAX_KEPT_KEY_CHANGES {
            self.moved.pop_first();
        }
        for PartialRow { earlier, .. } in self.moved.values_mut() {
            let found = earlier.find(new, &self.index)?;
            *earlier = found.map_or(Earlier::Absent, |(file, position)| {
                Earlier::Deleted(file.clone().into(), position)
            });
        }
        self.index
            .apply(snapshot_id, new, &std::mem::take(&mut self.changes))
    }
}

fn fill(row: &mut Row, earlier: &mut [Value]) {
    for &index in &row.unchanged {
        row.values[index] = std::mem::take(&mut earlier[index]);
    }
}
