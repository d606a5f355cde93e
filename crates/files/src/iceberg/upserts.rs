//! The keys that a table's next commit changes. Their old rows are looked up anew for each attempt, since a compaction moves rows.

use super::{
    batch::Batch,
    data_file::{Layout, upload_deletes},
    index::{self, Index, Key, RowAddress},
    rows::convert::Row,
    scan::{self, Deletes},
    spec::{
        bounds::detached,
        manifest::ContentFile,
        partition::Partition,
        types::{Column, Type},
    },
    table::Table,
};
use connect_api::{Error, Result, loss::AcceptedLosses};
use schema::data::Value;
use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
};

/// The memory of a change, apart from the bytes of its key.
const CHANGE_SIZE: usize = 112;

/// The id columns in one schema.
pub(super) struct Ids {
    pub(super) columns: Vec<Column>,
    indexes: Vec<usize>,
}

impl Ids {
    pub(super) fn new(schema: &Type, field_ids: &[i32]) -> Result<Self> {
        let all = schema.children();
        let is_exact = |kind: &Type| kind.is_primitive() && !matches!(kind, Type::Float | Type::Double);
        let indexes: Option<Vec<_>> =
            field_ids.iter().map(|id| all.iter().position(|it| it.id == *id && is_exact(&it.kind))).collect();
        let indexes = indexes.filter(|indexes| !indexes.is_empty()).ok_or_else(|| {
            Error::new("upserts need id columns at the top level, of primitive types other than float and double; set iceberg.tables.default-id-columns")
        })?;
        Ok(Self { columns: indexes.iter().map(|index| all[*index].clone()).collect(), indexes })
    }

    pub(super) fn field_ids(&self) -> Vec<i32> {
        self.columns.iter().map(|column| column.id).collect()
    }

    pub(super) fn key(&self, row: &[Value]) -> Result<Key, String> {
        index::key(self.indexes.iter().map(|index| &row[*index]))
    }
}

pub(super) struct Upserts {
    pub(super) ids: Ids,
    pub(super) memory: usize,
    index: Index,
    /// The last row of each key in the batch, or `None` after a delete.
    changes: BTreeMap<Key, Option<RowAddress>>,
    /// Rows of the batch that a later change has replaced.
    replaced: Vec<RowAddress>,
    /// Updates that still lack their unchanged values. They are newer than `changes`.
    partial: BTreeMap<Key, Row>,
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
        }
    }

    pub(super) fn set(&mut self, key: Key, row: Option<RowAddress>) {
        self.memory += key.len() + CHANGE_SIZE;
        self.partial.remove(&key);
        self.replaced.extend(self.changes.insert(key, row).flatten());
    }

    /// Keeps an update with unchanged values, so that each file is read only once for all of them.
    pub(super) fn defer(&mut self, key: Key, mut row: Row) {
        if let Some(mut earlier) = self.partial.remove(&key) {
            fill(&mut row, &mut earlier.values);
            row.unchanged.retain(|index| earlier.unchanged.contains(index));
        }
        self.memory += key.len() + CHANGE_SIZE + row.values.iter().map(size).sum::<usize>();
        let values = row.values.iter().map(detached).collect();
        self.partial.insert(key, Row { values, unchanged: row.unchanged, unknown: Vec::new() });
    }

    /// Completes the deferred updates from the earlier rows of their keys, and adds them to the batch.
    pub(super) fn complete(
        &mut self,
        table: &mut Table,
        batch: &mut Batch,
        accepted: &AcceptedLosses,
    ) -> Result<()> {
        if self.partial.is_empty() {
            return Ok(());
        }
        batch.upload(table)?;
        self.index.catch_up(table, &self.ids.columns)?;
        let mut wanted = BTreeMap::new();
        for key in self.partial.keys() {
            let earlier = match self.changes.get(key) {
                Some(row) => row.map(|row| (&batch.uploaded[row.file], row.position)),
                None => self.index.find(key)?.pop(),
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
                    let Some((key, mut row)) =
                        keys.remove(&position).and_then(|key| self.partial.remove_entry(&key))
                    else {
                        return Ok(());
                    };
                    fill(&mut row, &mut earlier);
                    self.write(key, &row, batch)
                },
            )?;
        }
        if let Some(index) = self.partial.values().find_map(|row| row.unchanged.first()) {
            let column = format!("{}.{}", table.name, layout.schema.children()[*index].name);
            let message = format!(
                "an update leaves out the value of {column}, and the table has no earlier row with its id; set REPLICA IDENTITY FULL \
                 in the database. If you accept the loss, such values become null"
            );
            accepted.check(&format!("unavailable values of {column}"), &message)?;
        }
        std::mem::take(&mut self.partial).into_iter().try_for_each(|(key, row)| self.write(key, &row, batch))
    }

    fn write(&mut self, key: Key, row: &Row, batch: &mut Batch) -> Result<()> {
        let partition = batch.spec.partition_of(&row.values).map_err(Error::new)?;
        self.set(key, Some(batch.write(&partition, &row.values)?));
        Ok(())
    }

    /// Uploads the deletes of all rows that the changes replace, in the table's newest snapshot and among the new files.
    pub(super) fn upload_deletes(
        &mut self,
        table: &mut Table,
        layout: &Arc<Layout>,
        new: &[ContentFile],
    ) -> Result<Vec<ContentFile>> {
        self.index.catch_up(table, &self.ids.columns)?;
        let mut rows: Vec<_> = self.replaced.iter().map(|row| (&new[row.file], row.position)).collect();
        for key in self.changes.keys() {
            rows.extend(self.index.find(key)?);
        }
        let mut partitions = HashMap::<&Partition, Deletes>::new();
        for (file, position) in rows {
            partitions
                .entry(&file.partition)
                .or_default()
                .entry(file.path.clone())
                .or_default()
                .push(position);
        }
        partitions.values_mut().for_each(scan::sort);
        partitions
            .iter()
            .map(|(partition, deletes)| upload_deletes(table, layout, partition, deletes))
            .collect()
    }

    pub(super) fn finish(&mut self, snapshot_id: i64, new: &[ContentFile]) -> Result<()> {
        (self.memory, self.replaced) = (0, Vec::new());
        self.index.apply(snapshot_id, new, &std::mem::take(&mut self.changes))
    }
}

fn fill(row: &mut Row, earlier: &mut [Value]) {
    for &index in &row.unchanged {
        row.values[index] = std::mem::take(&mut earlier[index]);
    }
}

fn size(value: &Value) -> usize {
    let content: usize = match value {
        Value::String(text) => text.as_utf8().len(),
        Value::Bytes(bytes) => bytes.len(),
        Value::Struct(values) | Value::Array(values) => values.iter().map(size).sum(),
        Value::Map(entries) => entries.iter().map(|(key, value)| size(key) + size(value)).sum(),
        _ => 0,
    };
    size_of::<Value>() + content
}
