//! The tables that a task has open, and the limits that they share.

use super::{
    creation,
    data_file::OpenFile,
    index::{Index, IndexStore},
    offsets::Assignment,
    plan::{Plan, TIME_OFFSETS},
    rows::change::Change,
    table::Table,
    writer::{Rejection, Writer},
};
use base::ColdSort;
use client::TopicPartition;
use connect_api::{Error, Result, record::SinkRecord};
use schema::data::View;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::{Duration, Instant},
};

/// The memory for changed keys at which a commit comes early.
pub(super) const MAX_CHANGE_MEMORY: usize = 32 << 20;
/// After this time, upkeep begins nothing new until the next commit.
pub(super) const UPKEEP_TIME: Duration = Duration::from_secs(5);

pub(super) type Assignments = BTreeMap<TopicPartition, Assignment>;

#[derive(Default)]
pub(super) struct Writers {
    pub(super) open: BTreeMap<String, Writer>,
    /// Tables that did not exist, since the last commit.
    missing: BTreeSet<String>,
    index_store: Option<Arc<IndexStore>>,
    /// Says which table has last gone back to an older state.
    regression: Option<String>,
}

impl Writers {
    /// Opens a table if it exists. If it has lost records, their partitions are rewound.
    pub(super) fn load(
        &mut self,
        name: &str,
        plan: &Plan,
        assignments: &mut Assignments,
    ) -> Result<()> {
        if self.open.contains_key(name) || self.missing.contains(name) {
            return Ok(());
        }
        let Some(table) = Table::load(&plan.catalog, name, &plan.options(name).branch)? else {
            if !plan.is_dynamic() {
                self.rewind_for(name, None, assignments);
            }
            if self.missing.len() < plan.max_tables {
                self.missing.insert(name.to_owned());
            }
            return Ok(());
        };

        if plan.has_upserts && self.index_store.is_none() {
            self.index_store = Some(IndexStore::create()?.into());
        }
        let writer = Writer::new(
            table,
            plan,
            assignments,
            self.index_store.clone().map(Index::new),
        )?;
        self.rewind_for(name, Some(&writer), assignments);
        self.open.insert(name.to_owned(), writer);
        Ok(())
    }

    fn rewind_for(&mut self, name: &str, writer: Option<&Writer>, assignments: &mut Assignments) {
        for (at, assignment) in assignments {
            if let Some(offset) = assignment.observe(name, writer.map(|it| &it.cursors[at])) {
                let warning = format!(
                    "the table {name} was restored or dropped, so {at} is written again from \
                     offset {offset}"
                );
                tracing::warn!("{warning}");
                self.regression = Some(warning);
            }
        }
    }

    /// Opens or creates the table for a change, which has this key. A delete creates none.
    pub(super) fn prepare(
        &mut self,
        name: &str,
        (key, change): (View<'_>, Change<'_>),
        batch: &[SinkRecord],
        plan: &Plan,
        assignments: &mut Assignments,
    ) -> Result<Rejection> {
        if plan.is_dynamic() && self.open.len() >= plan.max_tables {
            return Ok(Some(format!(
                "the task has {} tables already; raise iceberg.tables.max-count",
                self.open.len()
            )));
        }

        self.load(name, plan, assignments)?;
        if self.open.contains_key(name) {
            return Ok(None);
        }

        if !plan.creates_tables {
            let error = missing_table(name);
            return if plan.is_dynamic() {
                Ok(Some(error.to_string()))
            } else {
                Err(error)
            };
        }

        let Change::Write(row) = change else {
            return Ok(None);
        };

        // One odd record of the batch can widen an id or a partition to a type that it cannot have.
        let defined = creation::define(plan, name, key, row, batch)
            .or_else(|_| creation::define(plan, name, key, row, &[]));
        match defined {
            Ok(definition) => plan.catalog.create(name, &definition)?,
            Err(error) => return Ok(Some(error.to_string())),
        }

        self.missing.remove(name);
        self.load(name, plan, assignments)?;
        self.open.get(name).map(|_| None).ok_or_else(|| {
            Error::retriable(format!(
                "the catalog does not show the new table {name} yet"
            ))
        })
    }

    pub(super) fn commit(&mut self, plan: &Plan, assignments: &mut Assignments) -> Result<()> {
        self.missing.clear();
        for (name, writer) in &mut self.open {
            writer.commit(plan)?;
            for (at, assignment) in &mut *assignments {
                assignment.observe(name, writer.cursors.get(at));
            }
        }
        Ok(())
    }

    /// Gives upkeep to the tables that have waited longest.
    pub(super) fn run_upkeep(&mut self, plan: &Plan) {
        let mut writers = Vec::from_iter(self.open.values_mut());
        let deadline = Instant::now() + UPKEEP_TIME;
        writers.cold_sort_by_key(|writer| writer.upkeep.due_ms);
        for writer in writers
            .into_iter()
            .take_while(|_| Instant::now() < deadline)
        {
            writer.upkeep.run(&mut writer.table, plan, deadline);
        }
    }

    /// Whether a commit must come early.
    pub(super) fn is_full(&self, plan: &Plan) -> bool {
        let files = || self.open.values().flat_map(|writer| &writer.batch.open);
        let memory: usize = self
            .open
            .values()
            .filter_map(|writer| writer.upserts.as_ref())
            .map(|upserts| upserts.memory)
            .sum();
        memory > MAX_CHANGE_MEMORY
            || files().count() > plan.max_open_files
            || files().any(OpenFile::is_full)
    }

    pub(super) fn warnings(&self) -> Vec<String> {
        let mut warnings = Vec::from_iter(self.regression.clone());
        for (name, writer) in &self.open {
            warnings.extend(writer.upkeep.failure.clone());
            warnings.extend(writer.tombstone_warning.clone());
            warnings.extend(writer.checks.new_column.clone());
            if writer.has_missed_nested_change {
                warnings.push(format!(
                    "an update of a nested value came without its document, so {name} may still \
                     have the old one; give the source a capture.mode with `update_full`, and take \
                     a snapshot"
                ));
            }
            if writer.has_shifted_times {
                warnings.push(format!(
                    "times with an offset are converted to UTC for columns of {name} that have no \
                     zone, whereas Apache's sink drops the offset; set {TIME_OFFSETS} to utc or drop"
                ));
            }
            warnings.extend(writer.altered.as_ref().map(|value| {
                format!(
                    "the table {name} changes values, because it converts {value}; \
                     iceberg.tables.column-types names the types of a new table"
                )
            }));
            if !writer.omitted.is_empty() {
                warnings.push(format!(
                    "the table {name} has no columns for the fields {:?}, so they are left out; \
                     iceberg.tables.evolve-schema-enabled adds those whose type is known",
                    writer.omitted
                ));
            }
        }
        warnings
    }
}

pub(super) fn missing_table(name: &str) -> Error {
    Error::new(format!(
        "the table {name} does not exist; create it, or set \
         iceberg.tables.auto-create-enabled=true"
    ))
}
