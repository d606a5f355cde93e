//! Stops a task before its table can differ from the captured one. Each such case is a loss, which
//! a person can accept.

use super::{
    offsets::{self, Cursor},
    plan::Plan,
    rows::{
        change::{Change, Event},
        members,
    },
    source_columns::{PREFIX, SourceColumns},
    table::Table,
    upserts::Ids,
};
use client::TopicPartition;
use connect_api::{Result, config_def::Settings};
use std::collections::BTreeMap;
use terminal::word;

#[derive(Default)]
pub(super) struct CaptureChecks {
    /// By topic.
    sources: BTreeMap<String, SourceColumns>,
    /// The most fields that a row without a schema has had, by topic.
    widths: BTreeMap<String, usize>,
    /// Says that such rows have got another field.
    pub(super) new_column: Option<String>,
}

impl CaptureChecks {
    pub(super) fn check_columns(
        &mut self,
        event: &Event<'_>,
        topic: &str,
        cursors: &BTreeMap<TopicPartition, Cursor>,
        (table, plan): (&Table, &Plan),
    ) -> Result<()> {
        let Change::Write(row) = event.change else {
            return Ok(());
        };

        if row.schema.is_none() && event.source.is_some() {
            self.check_width(event, topic, members(row).count());
        }

        // Debezium names the rows of relational databases so.
        let Some(schema) = row
            .schema
            .filter(|it| it.name().is_some_and(|name| name.ends_with(".Value")))
        else {
            return Ok(());
        };

        if self
            .sources
            .get(topic)
            .is_some_and(|source| source.knows(schema))
        {
            return Ok(());
        }

        let stored = || {
            table
                .metadata()
                .property(&property(topic, table))
                .map(SourceColumns::parse)
                .unwrap_or_default()
        };

        let source = self.sources.entry(topic.to_owned()).or_insert_with(stored);
        if let Some(types) = event
            .record
            .key
            .schema
            .as_ref()
            .and_then(|key| source.observe_key(key))
            && cursors
                .keys()
                .any(|at| *at.topic == *topic && at.partition > 0)
        {
            let message = format!(
                "{topic} has keys of the types {types}, so the events of a row are in different \
                 partitions, and an older one can win; accept the loss, and if the sink was \
                 behind at that change, take an incremental snapshot"
            );
            plan.accepted
                .check(&format!("keys {types} in {topic}"), &message)?;
        }

        source.observe(schema, event.position(), &|column, cause| {
            if !plan.evolves_schemas && table.metadata().schema.named(column).is_none() {
                return Ok(());
            }
            let message = format!(
                "the column {column} of {topic} {cause}, and the database sends no events for \
                 the rows that {} already has; to send them again and go on, run `mainstem \
                 connect snapshot {} --accept-loss {}`",
                table.name,
                word(event.logical_name().as_deref().unwrap_or(topic)),
                word(&plan.name)
            );
            plan.accepted
                .check(&format!("{}.{column} {cause}", table.name), &message)
        })
    }

    /// Without a schema, nothing tells whether a new column has a default. So this only warns.
    fn check_width(&mut self, event: &Event<'_>, topic: &str, width: usize) {
        let known = self.widths.get(topic).copied();
        if Some(width) <= known {
            return;
        }

        self.widths.insert(topic.to_owned(), width);
        if let Some(name) = known.and(event.logical_name()) {
            self.new_column = Some(format!(
                "{name} has a new column, which is null in earlier rows; if it has a default, run \
                 `mainstem connect snapshot {}`",
                word(&name)
            ));
        }
    }

    pub(super) fn add_properties(&self, table: &Table, properties: &mut Settings) {
        properties.extend(
            self.sources
                .iter()
                .map(|(topic, source)| (property(topic, table), source.to_text())),
        );
    }
}

fn property(topic: &str, table: &Table) -> String {
    format!("{PREFIX}{topic}/{}", table.branch)
}

/// Returns whether the id columns are known to be the event's key. Otherwise an update can change
/// the id.
pub(super) fn check_key(event: &Event<'_>, ids: &Ids, table: &Table, plan: &Plan) -> Result<bool> {
    let (Change::Write(row) | Change::Delete(row)) = event.change else {
        return Ok(true);
    };

    // A transform may have renamed a field on one side only.
    let names = || {
        members(event.record.key.view())
            .map(|(name, _)| name)
            .filter(|name| row.get(name).is_some())
    };
    let count = names().count();
    if count == ids.columns.len()
        && names().all(|name| plan.rules.position(&ids.columns, name, 0).is_some())
    {
        return Ok(true);
    }

    // The key of a document is always called `id`.
    if count > 0 && event.source_table().is_some() {
        let message = format!(
            "the id columns of {} are not those of the events' key ({}), so updates and deletes \
             can miss their rows; make them the same, with id-columns or the source's \
             message.key.columns. Accept this only if the ids never change, and deletes have them",
            table.name,
            Vec::from_iter(names().map(|name| name.as_str())).join(", ")
        );
        plan.accepted
            .check(&format!("id columns of {}", table.name), &message)?;
    }
    Ok(false)
}

/// Returns whether a truncate applies to all rows that the table has, and to no later record.
pub(super) fn check_truncate(
    event: &Event<'_>,
    at: &TopicPartition,
    cursors: &BTreeMap<TopicPartition, Cursor>,
    (table, plan): (&Table, &Plan),
) -> Result<bool> {
    let source = event.source_table().unwrap_or_default();
    let is_alone = cursors.iter().all(|(other, cursor)| {
        other == at || (other.topic != at.topic && cursor.pending.is_none())
    }) && offsets::topics(table.metadata())
        .iter()
        .all(|topic| **topic == *at.topic)
        && at.topic.ends_with(&source);

    if !is_alone {
        let message = format!(
            "{source} was truncated, but {} gets rows from several partitions, or from a renamed \
             topic, so it is unknown which ones go; accept the loss, delete all rows with a query \
             engine, and take a snapshot",
            table.name
        );
        plan.accepted.check(
            &format!(
                "truncate in {at} at offset {}",
                event.record.offset.unwrap_or_default()
            ),
            &message,
        )?;
    }
    Ok(is_alone)
}
