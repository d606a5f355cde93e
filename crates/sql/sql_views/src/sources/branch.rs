//! Reads the log of a trunk, which is the only source of a branch.
use super::Sources;
use crate::{
    encoding::Area,
    error::{Error, Result},
    exchange::{Exchange, unpack},
    report::BadRecords,
    results::{Failure, ROW, ResultChange, failure_change},
    stages::Stage,
    store::Context,
    trunk_log::{Action, BranchPosition, Positions, TABLES_HEADER, TrunkMarker},
};
use bytes::Bytes;
use client::TopicPartition;
use incremental::{MissingValue, State};
use streams::WorkerContext;

impl Sources {
    /// Reads one record, and returns the number of its rows, but at least 1.
    pub(super) fn read_trunk(
        &mut self,
        index: usize,
        context: &mut Context<'_, '_>,
        stage: &mut Stage,
        exchange: &mut Exchange,
    ) -> Result<usize> {
        let record = context.task.sources[index]
            .take()
            .expect("the input may be read");
        let value = record.value.unwrap_or_default();

        let position = self.states[0].branch.get_or_insert_default();
        let action = position.advance(record.key.as_deref().unwrap_or_default())?;
        let value = match action {
            Action::KeepFragment => value,
            _ => whole_value(value, position, context)?,
        };

        let rows = match action {
            Action::ApplyRows => unpack(&value)?,
            Action::Skip => return Ok(1),
            Action::KeepFragment if value.is_empty() => return Err(Error::Damaged),
            Action::KeepFragment => {
                context.put(&fragment_key(position.fragments), &value)?;
                position.fragments += 1;
                return Ok(1);
            }
            Action::NoteMarker => {
                let marker: TrunkMarker = serde_json::from_slice(&value)?;
                commit_positions(marker.positions, context.task);

                let tables = record
                    .headers
                    .last(TABLES_HEADER)
                    .map(|it| serde_json::from_slice(it));
                let coverage = marker
                    .coverage
                    .with_tables(tables.transpose()?.unwrap_or_default());
                self.alignment.note_marker(index, record.offset, coverage);
                return Ok(1);
            }
        };

        for &(change, weight) in &rows {
            match ResultChange::read(change).ok_or(Error::Damaged)?.key {
                [ROW, row @ ..] => {
                    for missing in
                        stage
                            .subtask
                            .push_shared(row, weight, &self.job.branch_columns)?
                    {
                        self.note_missing(missing, weight, exchange)?;
                    }
                }
                // The readers of each view learn of the records that the trunk could not read.
                _ if self.job.skips_errors => exchange.add_result(&as_warning(change)?),
                _ => exchange.add_result(change),
            }
        }
        stage.run(context, exchange)?;
        Ok(rows.len().max(1))
    }

    fn note_missing(
        &mut self,
        missing: MissingValue,
        weight: i64,
        exchange: &mut Exchange,
    ) -> Result<()> {
        let topic = match missing {
            MissingValue::Unreadable(topic) => topic,
            MissingValue::ChangedColumn(name) => {
                return Err(table::Error::ChangedColumn(name.to_string()).into());
            }
            MissingValue::BadRecord {
                topic,
                partition,
                offset,
            } => {
                let mut topics = self.job.source_topics.iter();
                let rows = BadRecords {
                    source: topics.position(|it| **it == *topic).ok_or(Error::Damaged)?,
                    partition,
                    last_offset: offset,
                    count: weight,
                };
                self.note_bad_rows(rows, exchange);
                return Ok(());
            }
        };

        let stored = self.states[0]
            .unreadable_counts
            .entry(topic.to_string())
            .or_default();
        *stored += weight;
        let count = *stored;
        exchange.add_result(&self.unreadable_rows(&topic, &topic, count));
        Ok(())
    }
}

fn commit_positions(positions: Positions, task: &mut WorkerContext<'_>) {
    for (topic, offsets) in positions {
        for (partition, offset) in offsets {
            task.commit_upstream_offset(TopicPartition::new(topic.as_str(), partition), offset);
        }
    }
}

/// Puts the stored fragments before the end of their value, and deletes them.
fn whole_value(end: Bytes, position: &mut BranchPosition, state: &mut dyn State) -> Result<Bytes> {
    if position.fragments == 0 {
        return Ok(end);
    }

    let mut value = Vec::new();
    for key in (0..std::mem::take(&mut position.fragments)).map(fragment_key) {
        value.extend(state.get(&key)?.ok_or(Error::Damaged)?);
        state.delete(&key)?;
    }
    value.extend_from_slice(&end);
    Ok(value.into())
}

fn fragment_key(number: u32) -> Vec<u8> {
    Area::Table.key(0, &number.to_be_bytes())
}

/// A view can have begun to skip errors after its trunk was made.
fn as_warning(change: &[u8]) -> Result<Vec<u8>> {
    let ResultChange { key, value, .. } = ResultChange::read(change).ok_or(Error::Damaged)?;
    if value.is_empty() {
        return Ok(change.to_vec());
    }

    let failure = Failure {
        is_warning: true,
        ..serde_json::from_slice(value)?
    };
    Ok(failure_change(key, Some(&failure)))
}
