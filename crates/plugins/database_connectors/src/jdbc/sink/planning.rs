//! Turns a batch of records into the rows of one transaction.

use super::{Failure, Result, Task};
use crate::{
    database::{cell::Cell, column::Kind, driver::Database, names::TableName},
    jdbc::{
        change_event::ChangeEvent,
        group::{Group, append},
        plan::{Coordinates, InsertMode, KeyMode},
        stored_row::{Comparison, StoredRow},
        write::Shape,
    },
};
use base::CollectOrdered;
use client::TopicPartition;
use connect_api::record::SinkRecord;
use std::{
    collections::{BTreeMap, BTreeSet, btree_map::Entry},
    sync::Arc,
};

const MAX_COMPARISONS: u32 = 20;

/// What some records do.
pub(super) struct Plan<'a> {
    pub(super) groups: Vec<Group>,
    pub(super) tables: BTreeSet<TableName>,
    /// The records that do not fit, each with the reason.
    pub(super) refused: Vec<(&'a SinkRecord, String)>,
    /// How many records the settings leave out.
    pub(super) skipped: u64,
    /// The partition of the record that the last row comes from.
    pub(super) last_partition: Option<&'a TopicPartition>,
}

impl Task {
    /// Decides what the records do, and makes tables and columns that they need.
    pub(super) async fn plan<'a>(
        &mut self,
        database: &mut dyn Database,
        batch: &[&'a SinkRecord],
    ) -> Result<Plan<'a>, Failure> {
        let mut refused = Vec::new();
        let mut skipped = 0;
        let mut last_partition = None;
        let mut groups = Vec::<Group>::new();
        let rules = Arc::clone(&self.settings.rules);
        let mut names = BTreeMap::new();
        let names_by_source = rules.names_by_source();
        for &record in batch {
            // A tombstone has no source, and only repeats the delete event before it.
            if names_by_source && record.record.value.value.is_null() {
                continue;
            }

            let topic = &*record.record.topic;
            let format = rules
                .format_for(record)
                .map_err(|reason| Failure::Settings(reason.to_string()))?;
            let table = &*match names.entry((topic, format.clone())) {
                Entry::Occupied(known) => known.into_mut(),
                Entry::Vacant(new) => new.insert(
                    rules
                        .table_by(&format, topic)
                        .map_err(|reason| Failure::Settings(reason.to_string()))?,
                ),
            };

            let coordinates = Coordinates::new(record, rules.key_mode);
            let value = record.record.value.view();
            let is_event = ChangeEvent::of(value).is_some();
            if (value.value.is_null() || is_event) && !self.tables.contains_key(table) {
                self.tables.extend(
                    database
                        .describe(table)
                        .await?
                        .map(|found| (table.clone(), found)),
                );
            }

            let event = if is_event {
                rules.event(record, self.tables.get(table))
            } else {
                None
            };
            if let Some(setting) = rules.skips(record, event) {
                skipped += 1;
                if self.skipping.insert(setting) {
                    tracing::warn!(
                        "records of `{topic}` that remove rows are skipped, because {setting} is \
                         false"
                    );
                }
                continue;
            }

            let fitted = match rules.row(table, record, event, &coordinates) {
                // A table that the sink has yet to create has no rows. The key of a delete does not
                // say which columns it needs.
                Ok(row)
                    if row.is_delete()
                        && self.settings.auto_create
                        && !self.tables.contains_key(table) =>
                {
                    continue;
                }
                Ok(row) => {
                    self.fit_exactly(
                        database,
                        record,
                        &row,
                        groups.last().map(|group| &group.shape),
                    )
                    .await?
                }
                Err(reason) => Err(reason),
            };

            match fitted {
                Ok((shape, parameters)) => {
                    if rules.key_mode == KeyMode::Kafka
                        && let Some(shape) =
                            shape.as_ref().or(groups.last().map(|group| &group.shape))
                    {
                        self.compare_offset(database, record, shape, &parameters)
                            .await?;
                    }
                    append(&mut groups, shape, parameters);
                    last_partition = Some(&record.at);
                }
                Err(reason) => refused.push((record, reason.to_string())),
            }

            if self.has_changed || !self.is_tolerant && !refused.is_empty() {
                break;
            }
        }

        Ok(Plan {
            groups,
            tables: names.into_values().collect_set(),
            refused,
            skipped,
            last_partition,
        })
    }

    /// Makes sure that a row with the offset of a record is that record, and not one of another
    /// topic with the same name.
    async fn compare_offset(
        &mut self,
        database: &mut dyn Database,
        record: &SinkRecord,
        shape: &Shape,
        parameters: &[Cell],
    ) -> Result<(), Failure> {
        let left = self
            .comparisons
            .get(&record.at)
            .copied()
            .unwrap_or(MAX_COMPARISONS);
        let table = self
            .tables
            .get(&shape.table)
            .filter(|table| left > 0 && table.is_unique(&shape.keys));
        let Some(table) = table else { return Ok(()) };
        let Some(row) = StoredRow::new(self.settings.access.quoting, shape, parameters) else {
            return Ok(());
        };

        let has_text: Vec<_> = shape
            .others
            .iter()
            .map(|name| table.column(name).is_some_and(|it| it.kind == Kind::String))
            .collect();
        let comparison = row.compare(database, &has_text).await?;

        if comparison == Comparison::Different {
            let problem = format!(
                "`{}` has other values for the offset {} of {}, as from a topic that was created \
                 again or from another cluster",
                shape.table, record.offset, record.at
            );
            if self.settings.rules.insert_mode == InsertMode::Insert {
                return Err(Failure::Settings(format!(
                    "{problem}; write to another table, or replace such rows with \
                     insert.mode=upsert"
                )));
            }
            self.warn(format!("{problem}; such rows are replaced"));
        }

        self.comparisons.insert(
            record.at.clone(),
            if comparison == Comparison::Equal {
                left - 1
            } else {
                0
            },
        );
        Ok(())
    }
}
