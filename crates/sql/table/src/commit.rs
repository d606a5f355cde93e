//! Pure: decides whether a transaction may commit, and what it adds to the journal.
use crate::{
    Difference, Draft, Error, Moment, Result, RowRecord, TableId, TableState, TopicIdentity,
    Versions,
    draft::Totals,
    journal::{description_key, to_json},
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
        written.chain(replaced).collect()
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

        let writes = self.writes();
        let bases = writes.iter().map(|it| (it.id, it.base));
        for (id, seen) in bases.chain(&self.read) {
            let present = state_of(&mut moment, id)?;
            if present.partitions != seen.partitions || present.counters != seen.counters {
                return Err(Error::Conflict);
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
        Ok(records)
    }
}

/// A table that is missing was dropped during the transaction.
fn state_of<'a>(moment: &'a mut Moment, id: &TableId) -> Result<&'a mut TableState> {
    moment.tables.get_mut(id).ok_or(Error::Conflict)
}
