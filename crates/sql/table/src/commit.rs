//! Pure: decides whether a transaction may commit, and what it adds to the journal.
use crate::{
    Difference, Draft, DroppedTable, Error, Moment, Result, RowRecord, TableId, TableState,
    TopicIdentity, Versions,
    draft::Totals,
    journal::{description_key, dropped_key, to_json},
};
use std::collections::{BTreeMap, BTreeSet};

/// What one transaction does to the tables of a journal.
#[derive(Debug, Default)]
pub struct Commit {
    /// The new tables, each with its empty topic.
    pub created: BTreeMap<TableId, TopicIdentity>,
    /// The descriptions of all new, altered and written tables. The journal gets those it lacks.
    pub described: BTreeMap<TableId, Versions>,
    /// The tables with changed rows.
    pub written: BTreeMap<TableId, Draft>,
    /// The tables with replaced rows. None of them is among `written`.
    pub replaced: BTreeMap<TableId, Difference>,
    /// The further tables that the changes depend on, as they were read.
    pub read: BTreeMap<TableId, TableState>,
    /// The tables that the journal forgets.
    pub dropped: BTreeSet<TableId>,
    /// The tables with records from a [`Survey`](crate::Survey). They have no other changes.
    pub rewritten: BTreeMap<TableId, Rewrite>,
    /// The dropped tables whose topics are deleted now.
    pub deleted: BTreeMap<TableId, DroppedTable>,
    /// The dropped tables that come back, unless another writer has been faster.
    pub returned: BTreeMap<TableId, TableState>,
}

/// Rows and tombstones that are written again.
#[derive(Debug)]
pub struct Rewrite {
    /// The state that they were computed from.
    pub base: TableState,
    /// No two have the same key.
    pub records: Vec<RowRecord>,
    pub(crate) totals: Totals,
    /// All rows before this offset count from now on, whoever has written them.
    pub(crate) accepted_end: Option<i64>,
}

impl Rewrite {
    /// Returns one that leaves the number of rows as it is.
    pub fn new(base: TableState, records: Vec<RowRecord>) -> Self {
        Self {
            totals: Totals::of(&base),
            base,
            records,
            accepted_end: None,
        }
    }

    /// Returns how many rows the table has afterwards.
    pub fn rows(&self) -> u64 {
        self.totals.rows
    }
}

/// The records that a commit adds to the journal.
#[derive(Debug)]
pub(crate) struct JournalEntries {
    /// Keys and values.
    pub descriptions: Vec<(String, Option<Vec<u8>>)>,
    /// It still has the old ends, because only the broker knows the offsets of the new rows.
    pub moment: Moment,
}

/// What a commit writes to the topic of one table.
pub(crate) struct TableWrite<'a> {
    pub id: &'a TableId,
    pub count: u64,
    pub records: Box<dyn Iterator<Item = Result<RowRecord>> + Send + 'a>,
    base: &'a TableState,
    totals: &'a Totals,
}

impl Commit {
    pub(crate) fn writes(&self) -> Vec<TableWrite<'_>> {
        let written = self.written.iter().map(|(id, draft)| TableWrite {
            id,
            count: draft.records.len() as u64,
            records: Box::new(draft.records.values().cloned().map(Ok)),
            base: draft.base(),
            totals: &draft.totals,
        });
        let replaced = self.replaced.iter().map(|(id, difference)| TableWrite {
            id,
            count: difference.spool.count(),
            records: Box::new(difference.records()),
            base: &difference.base,
            totals: &difference.totals,
        });
        let rewritten = self.rewritten.iter().map(|(id, rewrite)| TableWrite {
            id,
            count: rewrite.records.len() as u64,
            records: Box::new(rewrite.records.iter().cloned().map(Ok)),
            base: &rewrite.base,
            totals: &rewrite.totals,
        });
        written.chain(replaced).chain(rewritten).collect()
    }

    /// Fails with [`Error::Conflict`] if a table has changed since it was read.
    pub(crate) fn after(&self, last: &Moment) -> Result<JournalEntries> {
        let mut moment = Moment {
            number: last.number + 1,
            ..last.clone()
        };
        for (id, topic) in &self.created {
            moment.tables.insert(
                id.clone(),
                TableState {
                    topic: topic.clone(),
                    ..TableState::default()
                },
            );
        }
        for (id, state) in &self.returned {
            // Its descriptions went with it, so all are written again.
            let undescribed = TableState {
                version: 0,
                ..state.clone()
            };
            moment.tables.entry(id.clone()).or_insert(undescribed);
        }

        let writes = self.writes();
        let bases = writes.iter().map(|it| (it.id, it.base));
        for (id, seen) in bases.chain(&self.read) {
            let present = state_of(&mut moment, id)?;
            if present.partitions != seen.partitions || present.counters != seen.counters {
                return Err(Error::Conflict);
            }
        }

        for (id, rewrite) in &self.rewritten {
            if let Some(end) = rewrite.accepted_end {
                // No reader can have counted more records than offsets. One that has counted fewer
                // takes that for compaction, and checks the number of its rows.
                let partition = &mut state_of(&mut moment, id)?.partitions[0];
                partition.end = partition.end.max(end);
                partition.records = partition.end.unsigned_abs();
            }
        }
        for write in writes {
            let state = state_of(&mut moment, write.id)?;
            state.partitions[0].records += write.count;
            state.partitions[0].rows = write.totals.rows;
            state.counters.clone_from(&write.totals.counters);
        }

        let descriptions = self.describe(&mut moment)?;
        Ok(JournalEntries {
            descriptions,
            moment,
        })
    }

    fn describe(&self, moment: &mut Moment) -> Result<Vec<(String, Option<Vec<u8>>)>> {
        let mut records = Vec::new();
        for (id, versions) in &self.described {
            let state = state_of(moment, id)?;
            for (number, description) in (1..).zip(versions.iter()).skip(state.version as usize) {
                records.push((description_key(id, number), Some(to_json(description))));
                state.version = number;
            }
        }

        for id in &self.dropped {
            let versions = moment.tables.remove(id).map_or(0, |it| it.version);
            records.extend((1..=versions).map(|number| (description_key(id, number), None)));
        }
        for (id, table) in &self.deleted {
            records.push((dropped_key(id), Some(to_json(table))));
        }
        Ok(records)
    }
}

/// A table that is missing was dropped during the transaction.
fn state_of<'a>(moment: &'a mut Moment, id: &TableId) -> Result<&'a mut TableState> {
    moment.tables.get_mut(id).ok_or(Error::Conflict)
}
