//! One table of a sink: its creation, its migrations and its snapshots.

use super::{
    columns::{self, Fields},
    nested,
    state::{PROPERTY, State},
};
use crate::{
    batch::Batch,
    catalog, creation,
    data_file::{Layout, OpenFile},
    index::Index,
    plan::Plan,
    scan,
    snapshot::{self, Draft},
    spec::{column::Column, manifest::Content, metadata::Update},
    table::{ATTEMPTS, Table},
    upkeep::Upkeep,
    upserts::{Ids, Upserts},
    writers::{MAX_CHANGE_MEMORY, UPKEEP_TIME},
};
use connect_api::{
    Error, Result,
    table_sink::{RowOperation, TableLayout, TargetColumn, TargetRow, option_for},
};
use schema::data::Value;
use sql_values::Zone;
use std::time::Instant;

const PAGE_ROWS: usize = 100;

pub(super) struct TableCopy {
    pub upkeep: Upkeep,
    table: Table,
    layout: TableLayout,
    fields: Fields,
    /// What the table's property says.
    stored: State,
    batch: Batch,
    upserts: Upserts,
    /// Whether the batch has all rows.
    is_replacement: bool,
}

impl TableCopy {
    /// Creates the table if it is missing, and changes its schema if its rows can stay.
    pub(super) fn open(
        plan: &Plan,
        name: &str,
        layout: &TableLayout,
        index: Index,
    ) -> Result<Self> {
        let mut table = load_or_create(plan, name, layout)?;
        let stored = State::of_own(&table, |owner| owner == layout.owner)?;
        if stored.layout.name != layout.name {
            return Err(Error::new(format!(
                "the table {name} has the rows of {}; rename one of both, or drop that table",
                stored.layout.name
            )));
        }

        let metadata = table.metadata();
        let present = metadata.schema.children();

        // A catalog numbers the fields of a new table itself.
        let mut known = stored.clone();
        if known.field_ids.is_empty() {
            known.field_ids = present.iter().map(|it| it.id).collect();
        }
        let fields = Fields::plan(
            layout,
            &plan.column_types,
            &known,
            present,
            metadata.last_column_id,
        );

        // Readers keep the present schema until the rows for the new one are uploaded.
        let present = std::mem::replace(&mut table.version.metadata.schema, fields.schema.clone());
        let batch = Batch::new(&table, &plan.write_properties)?;
        table.version.metadata.schema = present;

        let mut copy = Self {
            upkeep: Upkeep::default(),
            table,
            layout: layout.clone(),
            upserts: Upserts::new(Ids::new(&fields.schema, &fields.key_ids)?, index),
            fields,
            stored,
            batch,
            is_replacement: false,
        };
        if copy.bookmark().is_some() && (copy.stored.layout != *layout || !copy.has_schema()) {
            copy.commit(plan, copy.bookmark())?;
        }
        Ok(copy)
    }

    /// Keeps the index of keys for the next round, unless somebody else has changed the table.
    pub(super) fn reuse(mut self, layout: &TableLayout) -> Result<Option<Self>> {
        match self.table.refresh() {
            _ if self.table.is_stale => return Ok(None),
            refreshed => refreshed?,
        }

        self.batch.clear();
        self.upserts.forget_changes();
        self.is_replacement = false;
        Ok((self.layout == *layout && self.has_schema() && self.has_state()).then_some(self))
    }

    pub(super) fn bookmark(&self) -> Option<String> {
        let metadata = self.table.metadata();
        let is_rolled_back = metadata
            .gap_around(metadata.reference(&self.table.branch), self.stored.sequence)
            .is_some();
        self.stored
            .bookmark
            .clone()
            .filter(|_| self.fields.keeps_rows && !is_rolled_back)
    }

    pub(super) fn begin_replacement(&mut self) {
        self.is_replacement = true;
    }

    /// Commits a snapshot without rows, and without a bookmark.
    pub(super) fn empty(mut self, plan: &Plan) -> Result<()> {
        self.begin_replacement();
        self.commit(plan, None)
    }

    pub(super) fn write(
        &mut self,
        plan: &Plan,
        operation: RowOperation,
        rows: &[TargetRow],
    ) -> Result<()> {
        let utc = Zone::utc();
        for row in rows {
            let values = self.values(row, &utc)?;
            let mut address = None;
            if operation == RowOperation::Upsert {
                let partition = self.batch.spec.partition_of(&values).map_err(Error::new)?;
                address = Some(self.batch.write(&partition, &values)?);
            }

            // The index reads the keys of a copy from its files when it first needs them.
            if !self.is_replacement {
                let key = self.upserts.ids.key(&values).map_err(Error::new)?;
                self.upserts.set(key, address);
            }
        }

        if self.upserts.memory > MAX_CHANGE_MEMORY {
            self.commit(plan, self.stored.bookmark.clone())
        } else if self.batch.open.len() > plan.max_open_files
            || self.batch.open.iter().any(OpenFile::is_full)
        {
            self.batch.upload(&self.table)
        } else {
            Ok(())
        }
    }

    pub(super) fn finish(&mut self, plan: &Plan, bookmark: String) -> Result<()> {
        self.commit(plan, Some(bookmark))?;
        if plan.has_upkeep {
            self.upkeep
                .run(&mut self.table, plan, Instant::now() + UPKEEP_TIME);
        }
        Ok(())
    }

    pub(super) fn read_back(&mut self, send: &dyn Fn(Vec<TargetRow>) -> Result<()>) -> Result<()> {
        let live = self.table.live_files()?;
        if live
            .iter()
            .any(|file| file.content == Content::EqualityDeletes)
        {
            return Err(Error::new(
                "another writer has added equality deletes; REFRESH SINK removes them",
            ));
        }

        let utc = Zone::utc();
        let fields = self.fields.schema.children();
        let mut page = Vec::new();
        let mut visit = |_: i64, values: Vec<Value>| {
            let cells = values.iter().zip(&self.layout.columns).zip(fields);
            page.push(
                cells
                    .map(|((value, column), field)| match &column.shape {
                        Some(shape) => nested::to_sql(value, shape, &field.kind, &utc),
                        None => columns::to_sql(value, column.kind(), &field.kind, &utc),
                    })
                    .collect(),
            );
            if page.len() >= PAGE_ROWS {
                send(std::mem::take(&mut page))?;
            }
            Ok(())
        };

        for files in scan::by_partition(&live) {
            let deletes = scan::deletes(&self.table, &files)?;
            for file in files.iter().filter(|file| file.content == Content::Data) {
                scan::rows(&self.table, file, fields, &deletes, &mut visit)?;
            }
        }
        send(page)
    }

    fn values(&self, row: &TargetRow, utc: &Zone) -> Result<Vec<Value>> {
        let fields = self.fields.schema.children();
        let mut values = Vec::with_capacity(row.len());
        for ((value, column), field) in row.iter().zip(&self.layout.columns).zip(fields) {
            let converted = match &column.shape {
                Some(shape) => nested::from_sql(value, shape, &field.kind, utc),
                None => columns::from_sql(value, column.kind(), &field.kind, utc),
            };
            values.push(converted.ok_or_else(|| misfit(value, column, field))?);
        }
        Ok(values)
    }

    fn commit(&mut self, plan: &Plan, bookmark: Option<String>) -> Result<()> {
        self.batch.upload(&self.table)?;
        let id = snapshot::new_id();
        let mut next = State {
            layout: self.layout.clone(),
            field_ids: self.fields.ids(),
            bookmark,
            sequence: 0,
        };

        for _ in 0..ATTEMPTS {
            if !self.has_state() {
                return Err(self.table.mark_stale("has got a commit of another task"));
            }
            if !self.has_schema() {
                self.propose_schema()?;
                continue;
            }

            next.sequence = snapshot::next_sequence(&self.table);
            self.propose_snapshot(plan, id, &next)?;
            if self.table.metadata().snapshots.contains_key(&id) {
                self.stored = next;
                self.fields.keeps_rows = true;
                let files = std::mem::take(&mut self.batch.uploaded);
                return if self.is_replacement {
                    Ok(())
                } else {
                    self.upserts.finish(id, &files)
                };
            }
        }
        Err(self.table.contention())
    }

    fn propose_schema(&mut self) -> Result<()> {
        let metadata = self.table.metadata();
        let mut update = metadata.schema_update(
            &self.fields.schema,
            self.fields.last_id.max(metadata.last_column_id),
        );
        if let Update::Schema { schema, .. } = &mut update {
            schema["identifier-field-ids"] = self.fields.key_ids.clone().into();
        }
        self.table.propose(&update)
    }

    fn propose_snapshot(&mut self, plan: &Plan, id: i64, state: &State) -> Result<()> {
        let mut added = self.batch.uploaded.clone();
        let mut removed = Vec::new();
        if self.is_replacement {
            removed = self.table.live_files()?;
        } else {
            let layout = Layout::new(
                &self.table,
                Content::PositionDeletes,
                &plan.write_properties,
            )?;
            added.extend(self.upserts.upload_deletes(
                &mut self.table,
                &layout,
                &self.batch.uploaded,
            )?);
        }

        let draft = Draft {
            id,
            added: &added,
            removed: &removed,
            is_compaction: false,
            properties: [(PROPERTY.to_owned(), state.to_text())].into(),
            merges_manifests: plan.has_upkeep,
        };
        draft.propose(&mut self.table)
    }

    fn has_schema(&self) -> bool {
        self.table.metadata().schema.to_json() == self.fields.schema.to_json()
    }

    fn has_state(&self) -> bool {
        State::read(self.table.metadata()).as_ref() == Some(&self.stored)
    }
}

fn misfit(value: &sql_values::Value, column: &TargetColumn, field: &Column) -> Error {
    let kind = column.kind();
    let text = match &column.shape {
        Some(shape) => shape.json(value),
        None => value.to_text(kind, &Zone::utc()),
    };
    let as_string = format!("\"iceberg.tables.column-types\" = '{}=string'", field.name);
    let option = option_for(kind, value)
        .filter(|_| !field.is_required)
        .unwrap_or(&as_string);

    Error::new(format!(
        "the value {text:.100} of {} does not fit the type {}; correct the row, \
         or create the sink again with {option}",
        field.name,
        field.kind.name()
    ))
}

fn load_or_create(plan: &Plan, name: &str, layout: &TableLayout) -> Result<Table> {
    catalog::check_name(name, &*plan.catalog).map_err(Error::new)?;
    let load = || Table::load(&plan.catalog, name, &plan.options(name).branch);
    if let Some(table) = load()? {
        return Ok(table);
    }

    let state = State {
        layout: layout.clone(),
        ..State::default()
    };
    let fields = Fields::plan(layout, &plan.column_types, &state, &[], 0);
    let mut definition =
        creation::with_schema(plan, name, &fields.schema, fields.key_ids, fields.last_id)?;
    definition
        .properties
        .insert(PROPERTY.to_owned(), state.to_text());

    plan.catalog.create(name, &definition)?;
    load()?.ok_or_else(|| {
        Error::retriable(format!(
            "the catalog does not show the new table {name} yet"
        ))
    })
}
