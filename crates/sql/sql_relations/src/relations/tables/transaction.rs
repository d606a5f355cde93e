//! What one transaction has read of stored tables, and the rows that it has yet to commit.
//!
//! It takes no locks. Each statement reads the latest moment, except in the tables that the
//! transaction has written. The commit fails if a table of its journal has changed since the
//! transaction first read it, so transactions that write are serializable.
use query::Result;
use sql_catalog::catalog::{objects::Objects, stored_table::StoredTable};
use sql_runtime::runtime::row_memory::Reservation;
use std::collections::BTreeMap;
use table::{Changes, Commit, Draft, TableId, TableState, TopicIdentity, Undo};

#[derive(Default)]
pub struct TableTransaction {
    /// Each table as it was first read, with its journal.
    read: BTreeMap<TableId, (TopicIdentity, TableState)>,
    written: BTreeMap<TableId, WrittenTable>,
    steps: Vec<Step>,
    pub memory: HeldMemory,
}

/// The memory of all changes so far. A rollback to a savepoint does not return it.
#[derive(Default)]
pub struct HeldMemory {
    pub bytes: usize,
    pub reservation: Reservation,
}

struct WrittenTable {
    schema: String,
    /// Whether this transaction has created it.
    is_new: bool,
    draft: Draft,
}

/// One statement's changes of one table.
struct Step {
    table: TableId,
    /// `None` if they were the table's first.
    undo: Option<Undo>,
    /// The number of earlier steps of the transaction, including its changes of the catalog.
    position: usize,
}

/// What a statement has done to a table.
pub struct TableChanges {
    pub schema: String,
    pub table: StoredTable,
    /// The rows as the statement has found them.
    pub before: Draft,
    pub changes: Changes,
}

impl TableTransaction {
    pub fn note_read(&mut self, table: &TableId, journal: &TopicIdentity, state: &TableState) {
        self.read
            .entry(table.clone())
            .or_insert_with(|| (journal.clone(), state.clone()));
    }

    /// Returns the rows of a table that it has written.
    pub fn draft(&self, table: &TableId) -> Option<Draft> {
        Some(self.written.get(table)?.draft.clone())
    }

    /// Lets its only statement read and change a table with the uncommitted changes of others.
    pub fn build_on(&mut self, table: &TableId, schema: String, draft: Draft) {
        let written = WrittenTable {
            schema,
            is_new: false,
            draft,
        };
        self.written.insert(table.clone(), written);
    }

    /// Returns the schema in which it has written a table that others can see.
    pub fn written_schema(&self) -> Option<&str> {
        self.written
            .values()
            .find(|it| !it.is_new)
            .map(|it| it.schema.as_str())
    }

    pub fn step_count(&self) -> usize {
        self.steps.len()
    }

    /// Adds the changes of a statement, after so many steps that have changed the catalog.
    pub fn add(&mut self, statement: TableChanges, catalog_steps: usize) {
        let TableChanges {
            schema,
            table,
            before,
            changes,
        } = statement;
        let is_first = !self.written.contains_key(&table.id);
        let first = WrittenTable {
            schema,
            is_new: table.topics.is_none(),
            draft: before,
        };

        let undo = self
            .written
            .entry(table.id.clone())
            .or_insert(first)
            .draft
            .apply(changes);
        self.steps.push(Step {
            table: table.id,
            undo: (!is_first).then_some(undo),
            position: catalog_steps + self.steps.len(),
        });
    }

    /// Undoes all after the first `kept` steps. What they have read still counts.
    pub fn roll_back(&mut self, kept: usize) {
        while let Some(step) = self.steps.pop_if(|it| it.position >= kept) {
            match (step.undo, self.written.get_mut(&step.table)) {
                (Some(undo), Some(written)) => written.draft.undo(undo),
                _ => drop(self.written.remove(&step.table)),
            }
        }

        if self.steps.is_empty() {
            self.memory = HeldMemory::default();
        }
    }

    /// Returns the commit for each journal. `objects` must have the topics of the new tables.
    pub fn commits(&self, objects: &Objects) -> Result<BTreeMap<TopicIdentity, Commit>> {
        let mut commits = BTreeMap::<TopicIdentity, Commit>::new();
        for (id, written) in &self.written {
            let found = objects.stored_tables().find(|(_, table)| table.id == *id);
            let Some((topics, table)) =
                found.and_then(|(view, table)| Some((view.table_topics()?, table)))
            else {
                if written.is_new {
                    continue;
                }
                return Err(table::Error::Conflict.into());
            };

            let commit = commits.entry(topics.journal.clone()).or_default();
            commit.described.insert(id.clone(), table.versions.clone());
            commit.written.insert(id.clone(), written.draft.clone());
        }

        for (id, (journal, state)) in &self.read {
            if let Some(commit) = commits.get_mut(journal) {
                commit.read.insert(id.clone(), state.clone());
            }
        }
        Ok(commits)
    }
}
