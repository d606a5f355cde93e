//! The indexes of materialized views and stored tables, as one query reads them.
use super::Execution;
use crate::catalog::{relation::Relation, stored_table::StoredTable};
use query::{Error, Index, IndexReader, KeyRange, Result, Scan, ScanDirection, SqlState, Table};
use std::sync::{Arc, OnceLock};
use table::TableIndex;

/// It takes the view's snapshot only for its first row. By then the query has opened all its
/// indexes, and a view that it never reads cannot fail it.
pub(super) struct ViewIndex {
    execution: Arc<Execution>,
    view: Arc<Relation>,
    index: Index,
    reader: OnceLock<Arc<dyn IndexReader>>,
}

impl ViewIndex {
    pub(super) fn open(execution: Arc<Execution>, table: &Table, index: &Index) -> Result<Self> {
        let Some(view) = execution.view_of(table).filter(|it| it.has_row_log()) else {
            let message = format!("{} has just changed; try again", table.name);
            return Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, message));
        };
        if index.is_secondary() {
            let mut needed = execution.views.needed_indexes.lock();
            needed
                .entry(view.id)
                .or_default()
                .push(index.columns.clone());
        }

        Ok(Self {
            view: Arc::clone(&execution.engine.objects().relations[&view.id]),
            execution,
            index: index.clone(),
            reader: OnceLock::new(),
        })
    }

    fn reader(&self) -> Result<&Arc<dyn IndexReader>> {
        if let Some(reader) = self.reader.get() {
            return Ok(reader);
        }

        if let Some(table) = self.view.stored() {
            let reader = self.table_reader(table)?;
            return Ok(self.reader.get_or_init(|| reader));
        }

        let definition = self.view.definition().expect("`open` has checked it");
        self.execution.access.caller.audit_read(&definition.topic);
        let snapshot = self.execution.snapshot(self.view.id)?;
        let reader = snapshot.rows.reader(&self.index)?;
        Ok(self.reader.get_or_init(|| reader))
    }

    fn table_reader(&self, table: &StoredTable) -> Result<Arc<dyn IndexReader>> {
        let execution = &self.execution;
        if let Some(topics) = &table.topics {
            execution.access.caller.audit_read(&topics.rows.name);
        }

        let rows = execution.rows_to_scan(table)?;
        let codec = table.codec_for(rows.snapshot());
        if !self.index.is_secondary() {
            return Ok(rows.by_key(codec));
        }

        let columns = self.index.columns.clone();
        let open_space = || execution.adhoc.stored.temporary_space();
        rows.by_index(&TableIndex { columns, codec }, &open_space, &|| {
            execution.check().map(drop)
        })
    }
}

impl IndexReader for ViewIndex {
    fn scan(&self, range: &KeyRange, direction: ScanDirection) -> Result<Box<dyn Scan>> {
        self.reader()?.scan(range, direction)
    }

    fn scan_columns(
        &self,
        range: &KeyRange,
        direction: ScanDirection,
        columns: &[usize],
    ) -> Result<Box<dyn Scan>> {
        self.reader()?.scan_columns(range, direction, columns)
    }

    fn row_count(&self) -> Result<u64> {
        self.reader()?.row_count()
    }
}
