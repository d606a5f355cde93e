//! Removes deleted rows from this server's state folder.
//!
//! A local copy follows its topic only while it is read. So each round brings all copies up to
//! date, and then has the files written again without what was deleted.
use super::{job::Job, problems::Problem};
use crate::{relations::tables::journals::namespace, running::Relations};
use query::Result;
use sql_catalog::catalog::{errors::system_error, relation::Relation};
use sql_runtime::context::erasure::Deadline;
use std::{sync::Arc, thread, time::Duration};
use tokio::{sync::oneshot, time::timeout};

/// A copy that waits must not hold up the others. The next round goes on with it.
const COPY_TIMEOUT: Duration = Duration::from_secs(600);

pub(super) struct LocalErasure(pub Deadline);

impl Job for LocalErasure {
    const PURPOSE: &'static str = "remove deleted rows from its state folder";

    fn interval_ms(&self, _: &Relations) -> i64 {
        self.0.interval_ms()
    }

    async fn round(&mut self, relations: &Relations) -> Result<Vec<Problem>> {
        let ids = Vec::from_iter(
            relations
                .service
                .engine
                .current()
                .objects()
                .relations
                .keys()
                .copied(),
        );

        let mut problems = Vec::new();
        for id in ids {
            let Some(relation) = relations
                .service
                .engine
                .current()
                .objects()
                .relations
                .get(&id)
                .cloned()
            else {
                continue;
            };
            let updated = timeout(COPY_TIMEOUT, Box::pin(update_copy(relations, &relation))).await;
            if let Err(error) = updated.map_err(system_error).flatten() {
                // The error can quote a row.
                tracing::warn!(
                    "cannot update the copy of {}: {}",
                    relation.full_name(),
                    error.code().0
                );
                problems.push(Problem::of(
                    &relation,
                    "may keep deleted rows in a server's copy, which cannot be updated".to_owned(),
                    "read it to see why; mend it, or drop it",
                ));
            }
        }

        // A runtime that stops would wait for one of its own threads.
        let storage = Arc::clone(&relations.service.services.storage);
        let (sender, outcome) = oneshot::channel();
        thread::Builder::new()
            .name("purge".to_owned())
            .spawn(move || sender.send(storage.purge()))
            .map_err(system_error)?;
        outcome.await.map_err(system_error)?.map_err(system_error)?;
        Ok(problems)
    }
}

async fn update_copy(relations: &Relations, relation: &Relation) -> Result<()> {
    if let Some(view) = relation.definition() {
        return relations.views.update_copy(view).await;
    }

    if let Some((table, topics)) = relation.stored().zip(relation.table_topics())
        && relations
            .service
            .services
            .storage
            .has(&namespace(&table.id))
    {
        return relations.tables.update_copy(table, &topics.journal).await;
    }

    // The copy of a source also has deleted keys and a bad record, so the next query fills it anew.
    if let Some(source) = relation.source() {
        relations
            .sources
            .clear_copy(relation.id, &source.rows)
            .await?;
    }
    Ok(())
}
