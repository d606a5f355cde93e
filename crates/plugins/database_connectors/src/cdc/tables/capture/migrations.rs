//! Compares the catalog with the stored shapes, and classifies each migration once.
//!
//! The catalog is that of now, and so ahead of the log. A table with a new description is therefore
//! *unsettled* until the log has reached the time of that look, and there is no moment until then.
//! MySQL's catalog explains a statement only if no further one follows meanwhile.

use super::{
    Capture, MIN_REVIEW_INTERVAL, REVIEW_PAUSE_FACTOR, UPKEEP_INTERVAL,
    changes::{Binding, note_outcome},
    reads::VISIBILITY_INTERVAL,
    table::{Phase, fingerprint},
    within, write_failure,
};
use crate::cdc::{
    database::rows,
    names::TableId,
    shape::{Action, Alteration, Reach, Shape},
    tables::Source,
};
use connect_api::{Error, Result};
use std::{collections::BTreeMap, time::Duration};
use table::source::Goal;
use tokio::time::{Instant, sleep};

const VISIBILITY_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) type Shapes = BTreeMap<TableId, Shape>;

impl Capture<'_> {
    pub(super) async fn review_catalog(&mut self) -> Result<()> {
        let began = Instant::now();
        let shapes = self.publish_tables().await?;
        self.compare_catalog(shapes).await?;
        self.forget_leftovers();

        self.schedule.review = Instant::now()
            + (began.elapsed() * REVIEW_PAUSE_FACTOR).clamp(MIN_REVIEW_INTERVAL, UPKEEP_INTERVAL);
        Ok(())
    }

    async fn compare_catalog(&mut self, listed: Vec<Shape>) -> Result<()> {
        let mut shapes = Shapes::new();
        for shape in listed {
            self.discover(&shape.id());
            self.trace_rename(&shape);
            shapes.insert(shape.id(), shape);
        }

        let mut followed = Vec::new();
        for (id, table) in &mut self.tables {
            match table.phase {
                Phase::Stopped {
                    fingerprint: known, ..
                } if known != fingerprint(shapes.get(id)) => {
                    table.make_stale("it has changed since its error");
                }
                // MySQL's migrations are in its log.
                Phase::Following | Phase::Copying if table.shape.relation.is_some() => {
                    followed.push(id.clone());
                }
                Phase::Following | Phase::Copying => {
                    let found = shapes.get(id);
                    if found.is_some_and(|it| table.shape.take_collations(it)) {
                        table.store(&mut self.writer);
                    }
                }
                _ => {}
            }
        }
        for id in &followed {
            self.compare(id, shapes.get(id)).await?;
        }

        self.begin_preparations(shapes);
        Ok(())
    }

    /// Looks at the catalog, because PostgreSQL describes a table anew after each migration.
    pub(super) async fn check_logged(&mut self, number: u32) -> Result<()> {
        let logged = self.logged(number)?;
        logged.binding = Binding::Unbound;
        let id = logged.description.id.clone();

        for (own_id, table) in self.tables.iter_mut().filter(|(_, it)| it.takes_changes()) {
            if table
                .shape
                .oid()
                .is_some_and(|oid| (oid == number) != (*own_id == id))
            {
                table.make_stale("it was renamed or swapped");
            }
        }
        if !self
            .tables
            .get(&id)
            .is_some_and(|it| it.takes_changes() && it.shape.relation.is_some())
        {
            return Ok(());
        }

        let began = Instant::now();
        while !within(self.query_timeout(), self.database.sees_log()).await? {
            if began.elapsed() >= VISIBILITY_TIMEOUT {
                return Err(Error::retriable(
                    "a transaction in the log still waits for a synchronous standby",
                ));
            }
            sleep(VISIBILITY_INTERVAL).await;
        }
        self.compare_with_catalog(&id).await
    }

    pub(super) async fn follow_alteration(&mut self, alteration: &Alteration) -> Result<()> {
        let is_moved = |id: &TableId| {
            alteration
                .moved
                .iter()
                .any(|it| it == id || it.name.is_empty() && it.namespace == id.namespace)
        };
        for (_, table) in self.tables.iter_mut().filter(|(id, _)| is_moved(id)) {
            table.make_stale("a statement has moved its rows");
        }

        let settings = self.context.settings.clone();
        for [old, new] in &alteration.renamed_tables {
            self.change_exceptions(|it| it.rename(Source::of(&settings), old, new));
            self.note_rename(old, new);
        }

        let id = &alteration.table;
        if self.context.settings.reads(id) {
            self.schedule.review = Instant::now();
            self.read_cascades().await?;
        }
        let Some(table) = self.tables.get_mut(id) else {
            return Ok(());
        };

        table.shape.rename(&alteration.renamed);
        let is_explained = match alteration.reach {
            // It may drop that index, and the log can have duplicates until another one is added.
            _ if table.shape.has_implicit_key => false,
            Reach::Indexes => true,
            Reach::Columns => table.is_settled(),
            Reach::Rows => false,
        };
        if !is_explained || !table.takes_changes() {
            table.make_stale("a migration may have changed its rows");
            return Ok(());
        }

        table.earlier_layouts.push(table.shape.column_ids());
        self.compare_with_catalog(id).await?;
        within(self.query_timeout(), self.database.mark_end()).await
    }

    pub(super) async fn compare_with_catalog(&mut self, id: &TableId) -> Result<()> {
        let shapes = within(self.query_timeout(), self.database.shapes(Some(id))).await?;
        self.compare(id, shapes.first()).await
    }

    async fn compare(&mut self, id: &TableId, found: Option<&Shape>) -> Result<()> {
        let table = self.tables.get_mut(id).expect("the table is followed");
        let Some(new) = found.filter(|it| table.shape.classify(it) == Action::Describe) else {
            table.make_stale("a migration may have changed its rows");
            return Ok(());
        };
        let mut next = table.successor(new, &self.writer);
        if table
            .choice
            .apply(&mut next, &table.shape, &table.choice)
            .is_err()
            || table.shape.shows_more_than(&next)
        {
            table.make_stale("a migration has changed what is left out");
            return Ok(());
        }
        if next == table.shape {
            return Ok(());
        }

        let description = next.description();
        let earlier = table.shape.description();
        if !earlier.has_keys_of(&description) {
            table.make_stale("its key has another type");
            return Ok(());
        }
        if description != earlier {
            table.interrupt_read(&mut self.writer, "a migration has overtaken its query");
            if table.takes_changes() {
                let outcome = self.writer.finish_backlog(&table.name).await;
                note_outcome(table, outcome)?;
            }
            if table.is_stale() {
                return Ok(());
            }
        }

        let partitions = table.shape.added_partitions(&next);
        let has_same_labels = next.columns.iter().map(|it| &it.labels).eq(table
            .shape
            .columns
            .iter()
            .map(|it| &it.labels));
        let is_altered = description != earlier
            || !table.shape.has_names_of(&next)
            || !has_same_labels
            || !partitions.is_empty();
        table
            .earlier_layouts
            .extend(is_altered.then(|| table.shape.column_ids()));
        table.shape = next;
        table
            .describe(&mut self.writer)
            .await
            .map_err(write_failure)?;
        table.store(&mut self.writer);

        if is_altered {
            self.unbind();
            within(self.query_timeout(), self.database.mark_end()).await?;
        }
        self.add_partitions(id, partitions).await
    }

    /// Reads the rows that have come with new partitions.
    async fn add_partitions(&mut self, id: &TableId, partitions: Vec<u32>) -> Result<()> {
        if partitions.is_empty() {
            return Ok(());
        }

        // A file that is empty, and was never vacuumed, has never had a row.
        let list = Vec::from_iter(partitions.iter().map(u32::to_string)).join(",");
        let sql = format!(
            "SET LOCAL lock_timeout = 100; SELECT oid FROM pg_catalog.pg_class WHERE oid IN \
             ({list}) AND reltuples < 0 AND pg_catalog.pg_relation_size(oid) = 0"
        );
        let empty = within(self.query_timeout(), async {
            Ok(rows(&mut *self.database, &sql).await)
        })
        .await?;
        if empty.is_ok_and(|it| it.len() == partitions.len()) {
            return Ok(());
        }

        let table = self.table(id);
        if table.shape.key.is_empty() || table.phase == Phase::Copying {
            table.make_stale("it has got a partition with rows");
        } else {
            self.begin_read(id, Goal::Complete).partitions = partitions;
        }
        Ok(())
    }

    /// Notes that the log has reached the last look at the catalog.
    pub(super) fn settle(&mut self) {
        for table in self.tables.values_mut() {
            table.earlier_layouts.clear();
        }
    }
}
