//! Brings a stale table to the point from which the log has all its changes, in a known shape.
//!
//! The catalog is ahead of the log, so the log must first reach the time at which the shape was
//! read. A migration on the way makes the table stale anew. Before that, a table that was just
//! published waits for its open writers, whose earlier changes the log will never have.

use super::{
    Capture,
    migrations::Shapes,
    table::{Phase, fingerprint},
    within, write_failure,
};
use crate::cdc::{
    database::OpenWriter,
    names::TableId,
    shape::Shape,
    watermark::{Commits, Watermark},
};
use connect_api::Result;
use std::{collections::BTreeSet, time::Duration};
use table::source::Goal;
use tokio::time::Instant;

const WRITERS_INTERVAL: Duration = Duration::from_millis(250);

pub(super) struct Preparation {
    /// `None` for a table that is gone.
    shape: Option<Shape>,
    is_newly_published: bool,
    step: Step,
}

enum Step {
    New,
    AwaitsWriters(BTreeSet<String>),
    AwaitsLog(Watermark),
    Ready,
}

impl Preparation {
    pub(super) fn is_ready(&self) -> bool {
        matches!(self.step, Step::Ready)
    }

    /// Whether its table can be read.
    pub(super) fn has_rows(&self) -> bool {
        self.shape.as_ref().is_some_and(|it| it.error.is_none())
    }

    pub(super) fn wait(&self) -> Option<String> {
        let Step::AwaitsWriters(transactions) = &self.step else {
            return None;
        };
        Some(format!(
            "the transaction {} is open, and may have written it before it was published",
            transactions.first()?
        ))
    }

    fn note_writers(&mut self, open: &[OpenWriter], end: &Watermark) {
        let relation = self.shape.as_ref().and_then(|it| it.relation.as_ref());
        let is_own =
            |oid: u32| relation.is_some_and(|it| it.oid == oid || it.members.contains(&oid));
        let own = open
            .iter()
            .filter(|it| self.is_newly_published && it.table.is_none_or(is_own));
        let mut writers = BTreeSet::from_iter(own.map(|it| it.transaction.clone()));

        match &self.step {
            Step::New => {}
            Step::AwaitsWriters(earlier) => writers.retain(|it| earlier.contains(it)),
            Step::AwaitsLog(_) | Step::Ready => return,
        }
        self.step = if writers.is_empty() {
            Step::AwaitsLog(end.clone())
        } else {
            Step::AwaitsWriters(writers)
        };
    }
}

impl Capture<'_> {
    /// Keeps the rows of all stale tables from the readers. It must precede each moment.
    pub(super) fn hold_stale_tables(&mut self) {
        for table in self
            .tables
            .values()
            .filter(|it| it.is_stale() && it.preparation.is_none())
        {
            self.schedule.review = Instant::now();
            if self.writer.tables().contains_key(&table.name) {
                self.writer.table_mut(&table.name).abandon();
                table.store(&mut self.writer);
            }
        }
    }

    /// Gives each stale table the shape that was just read.
    pub(super) fn begin_preparations(&mut self, mut shapes: Shapes) {
        self.hold_stale_tables();
        for (id, table) in self.tables.iter_mut().filter(|(_, it)| it.is_stale()) {
            let shape = shapes.remove(id);
            if table
                .preparation
                .as_ref()
                .is_none_or(|it| it.shape != shape)
            {
                table.preparation = Some(Preparation {
                    is_newly_published: shape.as_ref().is_some_and(|it| {
                        it.error.is_none()
                            && (it.oid(), it.entry()) != (table.shape.oid(), table.shape.entry())
                    }),
                    shape,
                    step: Step::New,
                });
            }
        }
    }

    pub(super) async fn advance_preparations(&mut self) -> Result<()> {
        let limit = self.query_timeout();
        let mut all = Vec::from_iter(
            self.tables
                .values_mut()
                .filter_map(|it| it.preparation.as_mut()),
        );

        let is_due = all.iter().any(|it| match it.step {
            Step::New => true,
            Step::AwaitsWriters(_) => self.schedule.writers <= Instant::now(),
            Step::AwaitsLog(_) | Step::Ready => false,
        });
        if is_due {
            let open = within(limit, self.database.open_writers()).await?;
            let end = within(limit, self.database.watermark(Commits::Visible)).await?;
            for preparation in &mut all {
                preparation.note_writers(&open, &end);
            }
            self.schedule.writers = Instant::now() + WRITERS_INTERVAL;
        }

        let mut has_new_entry = false;
        for preparation in all {
            if matches!(&preparation.step, Step::AwaitsLog(end) if self.database.has_reached(end)) {
                preparation.step = Step::Ready;
                has_new_entry |= preparation.is_newly_published;
            }
        }
        if has_new_entry && within(limit, self.database.needs_new_stream()).await? {
            Box::pin(self.reconnect()).await?;
        }
        Ok(())
    }

    /// Begins to replace a table whose preparation is ready, or stops it.
    pub(super) async fn adopt(&mut self, id: &TableId) -> Result<()> {
        let Some(found) = self.table(id).preparation.take().and_then(|it| it.shape) else {
            return self.note_dropped(id).await;
        };
        if let Some(error) = found.error.clone() {
            return self.stop(id, Some(&found), error).await;
        }

        let choice = self.source().choice_of(id);
        let table = self.tables.get_mut(id).expect("the table is followed");
        let mut shape = table.successor(&found, &self.writer);
        if let Err(misfit) = choice.apply(&mut shape, &table.shape, &table.choice) {
            table.is_misfit = true;
            let error = format!("the table {id} {misfit}; choose again with ALTER SOURCE");
            return self.stop(id, Some(&found), error).await;
        }

        // What is left out from now on must not stay in the topic's history.
        let has_new_condition =
            choice.condition.is_some() && choice.condition != table.choice.condition;
        if self.writer.tables().contains_key(&table.name)
            && (has_new_condition || table.shape.shows_more_than(&shape))
        {
            self.writer.table_mut(&table.name).discard_topic();
        }
        table.shape = shape;
        table.choice = choice;
        table
            .describe(&mut self.writer)
            .await
            .map_err(write_failure)?;

        let is_first_copy =
            self.writer.tables()[&table.name].is_unwritten() && !table.shape.key.is_empty();
        self.recheck(id);
        self.begin_read(
            id,
            if is_first_copy {
                Goal::Complete
            } else {
                Goal::Replace
            },
        );
        Ok(())
    }

    async fn note_dropped(&mut self, id: &TableId) -> Result<()> {
        // Nobody has seen a table that has come and gone between two moments.
        let name = &self.tables[id].name;
        if self.requests.refreshes(id)
            || self
                .writer
                .moment()
                .tables
                .values()
                .all(|it| it.name != *name)
        {
            self.forget(id);
            return Ok(());
        }

        let name = self.source().qualified(name);
        let error = format!(
            "the table {id} is gone from the database; to forget it, run: REFRESH TABLE {name};"
        );
        self.stop(id, None, error).await
    }

    /// Gives a table an error until the catalog has another shape than `found` for it.
    pub(super) async fn stop(
        &mut self,
        id: &TableId,
        found: Option<&Shape>,
        error: String,
    ) -> Result<()> {
        tracing::warn!(connector = self.context.settings.name, "{error}");
        let choice = self.source().choice_of(id);
        let table = self.tables.get_mut(id).expect("the table is followed");
        table.phase = Phase::Stopped {
            error,
            fingerprint: fingerprint(found),
        };
        table.read = None;
        table.progress = None;
        table.failures = 0;

        // SQL lists a new table all the same, so that a query of it gets the error.
        if !self.writer.tables().contains_key(&table.name) {
            table.shape = table.successor(found.unwrap_or(&table.shape), &self.writer);
            let mut chosen = table.shape.clone();
            if choice
                .apply(&mut chosen, &Shape::default(), &table.choice)
                .is_ok()
            {
                table.shape = chosen;
                table.choice = choice;
            }
            // It has yet to wait for its writers.
            if let Some(relation) = &mut table.shape.relation {
                relation.entry = None;
            }
            table
                .describe(&mut self.writer)
                .await
                .map_err(write_failure)?;
        }
        self.writer.table_mut(&table.name).abandon();
        table.store(&mut self.writer);
        Ok(())
    }

    /// Removes a table with its topic.
    pub(super) fn forget(&mut self, id: &TableId) {
        if let Some(table) = self.tables.remove(id) {
            self.writer.remove(&table.name);
        }
    }
}
