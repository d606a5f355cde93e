//! Puts a dropped table into the catalog again when undo has brought its topic back.
//!
//! The catalog remembers its definition, and its journal remembers its last state. As for a new
//! table, the journal gets it first, so the next round can finish after a crash.
use super::{job::Job, problems::Problem};
use crate::running::Relations;
use client::{Admin, Topic, restores::highest_epoch};
use query::Result;
use sql_catalog::{
    catalog::{
        errors::system_error, objects::Objects, relation::Relation, stored_table::StoredTable,
    },
    engine::object_changes::Edit,
};
use sql_runtime::commands::objects;
use std::{collections::BTreeMap, sync::Arc};
use table::{Commit, Inspector, TopicIdentity, log_id};

/// Most mistakes are noticed within this time, and so the rounds are more frequent then.
const RECENT_MS: i64 = 600_000;
const RECENT_INTERVAL_MS: i64 = 2000;
const INTERVAL_MS: i64 = 15_000;

#[derive(Default)]
pub(super) struct TableReturn {
    journals: BTreeMap<TopicIdentity, Inspector>,
}

impl Job for TableReturn {
    const PURPOSE: &'static str = "look for tables that undo has brought back";

    fn interval_ms(&self, relations: &Relations) -> i64 {
        let engine = relations.service.engine.current();
        let since_ms = relations.service.environment.now() - RECENT_MS;
        let mut dropped = engine.objects().dropped_tables.values();
        if dropped.any(|(_, time_ms)| *time_ms > since_ms) {
            RECENT_INTERVAL_MS
        } else {
            INTERVAL_MS
        }
    }

    async fn round(&mut self, relations: &Relations) -> Result<Vec<Problem>> {
        let engine = relations.service.engine.current();
        let dropped = &engine.objects().dropped_tables;
        let mut problems = Vec::new();
        if dropped.is_empty() {
            return Ok(problems);
        }

        let admin = Admin::new(relations.sources.cluster()?);
        for topic in admin.list_topics().await.map_err(system_error)? {
            if let Some((relation, _)) = dropped.get(&log_id::of(&topic))
                && let Err(error) = Box::pin(self.bring_back(relations, relation, &topic)).await
            {
                problems.push(Problem::of(
                    relation,
                    format!(
                        "cannot come back with its topic {}: {}",
                        topic.name,
                        error.message()
                    ),
                    "create its schema or free its name; or delete the topic again",
                ));
            }
        }
        Ok(problems)
    }
}

impl TableReturn {
    async fn bring_back(
        &mut self,
        relations: &Relations,
        relation: &Relation,
        topic: &Topic,
    ) -> Result<()> {
        let Some((table, topics)) = relation.written_table() else {
            return Ok(());
        };
        let cluster = relations.sources.cluster()?;
        let inspector = self
            .journals
            .entry(topics.journal.clone())
            .or_insert_with(|| Inspector::new(cluster, &topics.journal));
        let Some(mut dropped) = inspector.dropped(&table.id).await? else {
            return Ok(());
        };

        let mut writer = relations.tables.writer(&topics.journal).await?;
        let engine = relations.service.engine.current();
        let last_drop = engine.objects().dropped_tables.get(&topics.rows.id);
        if last_drop.is_none_or(|(_, time_ms)| *time_ms != dropped.dropped_at_ms)
            || highest_epoch(topic) <= dropped.leader_epoch
        {
            return Ok(());
        }

        let returned = with_topic(engine.objects(), relation, table, &topic.name);
        let summary = format!("-- Undo has brought back {}", returned.full_name());
        let mut changed = engine.objects().clone();
        changed.put(returned);
        let edits = [Edit::new(&summary, engine.objects(), &changed)];
        // The journal must not get a table that the catalog refuses.
        Arc::clone(&engine).with_edits(&edits)?;

        dropped.state.topic.name = topic.name.to_string();
        let commit = Commit {
            returned: [(table.id.clone(), dropped.state)].into(),
            described: [(table.id.clone(), table.versions.clone())].into(),
            ..Commit::default()
        };
        Box::pin(writer.commit(&commit)).await?;
        drop(writer);

        objects::commit(
            &relations.service.engine,
            &relations.service.commands,
            &edits,
        )
        .await?;
        tracing::info!("the topic {} is back, and so is its table", topic.name);
        Ok(())
    }
}

/// If the topic has come back under another name, the table is named after it.
fn with_topic(
    objects: &Objects,
    relation: &Relation,
    table: &StoredTable,
    topic: &str,
) -> Relation {
    let mut returned = relation.clone();
    let mut table = table.clone();
    if let Some(topics) = table.topics.as_mut().filter(|it| it.rows.name != topic) {
        let prefix = objects.prefix_of(&relation.schema);
        returned.name = topic
            .strip_prefix(&prefix)
            .unwrap_or(topic)
            .replace(['-', '.'], "_");
        // Its successor is likely to have indexes of the same names.
        returned.notes.indexes.clear();
        topic.clone_into(&mut topics.rows.name);
    }

    returned.set_stored(table);
    returned
}
